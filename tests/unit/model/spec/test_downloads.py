"""Tests for download settings: precedence, mirror URLs and proxies."""

from __future__ import annotations

import httpx2
import pytest

from labtool.errors import SpecError
from labtool.model.spec import downloads, lab_yaml
from labtool.model.spec.downloads import Downloads
from labtool.provision.artifacts.releases.http_client import proxy_for


@pytest.fixture(autouse=True)
def _clean_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clear all download and proxy settings."""
    for name in ("SOURCE", "MIRRORS", "MIRRORS_ONLY", "CA"):
        monkeypatch.delenv(f"LABTOOL_{name}", raising=False)
    for name in ("http", "https", "all", "no"):
        monkeypatch.delenv(f"{name}_proxy", raising=False)
        monkeypatch.delenv(f"{name}_PROXY".upper(), raising=False)


def test_download_options_override_environment_variables_per_field(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert downloads.effective() == Downloads()
    monkeypatch.setenv("LABTOOL_SOURCE", "release")
    monkeypatch.setenv("LABTOOL_MIRRORS", "https://files.test, ghcr.io=https://b.test/ghcr")
    downloads.use(Downloads(source="build"))
    assert downloads.effective().source == "build"
    assert downloads.effective().mirrors == ("https://files.test", "ghcr.io=https://b.test/ghcr")


def test_download_mirrors_are_tried_before_upstream() -> None:
    """A catch-all mirror has a directory per host, as in kubespray, and excludes registries."""
    settings = Downloads(mirrors=("https://files.test", "ghcr.io=https://b.test/ghcr"))
    assert settings.base_urls("dl.k8s.io", files=True) == [
        "https://files.test/dl.k8s.io",
        "https://dl.k8s.io",
    ]
    assert settings.base_urls("ghcr.io", files=False) == ["https://b.test/ghcr", "https://ghcr.io"]
    mirrors_only = settings.model_copy(update={"mirrors_only": True})
    assert mirrors_only.base_urls("quay.io", files=False) == []


def test_invalid_mirror_error_shows_the_valid_format() -> None:
    with pytest.raises(SpecError, match=r"invalid mirror 'ghcr.io:https://b': use https://"):
        lab_yaml.build({"downloads": {"mirrors": "ghcr.io:https://b"}})


@pytest.mark.parametrize(
    ("proxy", "no_proxy", "url", "expected"),
    [
        ("http://p.test:3128", "", "https://github.com/a", "http://p.test:3128"),
        ("p.test:3128", "", "https://github.com/a", "http://p.test:3128"),
        ("me:w%40rd@p.test:3128", "", "https://github.com/a", "http://me:w%40rd@p.test:3128"),
        ("p.test:3128", "", "https://localhost:5000/a", ""),
        ("p.test:3128", "", "https://127.1.2.3/a", ""),
        ("p.test:3128", "", "https://[::1]:5000/a", ""),
        ("p.test:3128", ".corp.test, 10.0.0.0/8", "https://10.9.8.7/a", ""),
        ("p.test:3128", ".corp.test,10.0.0.0/8", "https://files.corp.test/a", ""),
        ("p.test:3128", "corp.test:443", "https://corp.test:443/a", ""),
        ("p.test:3128", "corp.test", "https://notcorp.test/a", "http://p.test:3128"),
        ("p.test:3128", "*", "https://github.com/a", ""),
    ],
)
def test_download_proxy_selection_honors_no_proxy_and_bypasses_loopback(
    monkeypatch: pytest.MonkeyPatch, proxy: str, no_proxy: str, url: str, expected: str
) -> None:
    monkeypatch.setenv("HTTPS_PROXY", proxy)
    monkeypatch.setenv("no_proxy", no_proxy)
    assert proxy_for(httpx2.URL(url)) == expected


def test_download_mirrors_variable_accepts_spaces_and_commas(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("LABTOOL_MIRRORS", "https://a.test, k8s.test=https://b.test https://c.test")
    assert downloads.effective().mirrors == (
        "https://a.test",
        "k8s.test=https://b.test",
        "https://c.test",
    )
