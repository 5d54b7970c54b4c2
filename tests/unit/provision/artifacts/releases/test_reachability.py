"""Tests that one failed request does not turn a download into a source build."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import pytest

from labtool.provision.artifacts.releases import reachability
from labtool.provision.artifacts.releases.sources import Source
from tests.fakes.loopback import Handler, Upstream, busy, login_page, only_mirror

ADDRESS = "dl.k8s.io/release/v1/kubelet"
Fault = Callable[[Handler], None]


@pytest.fixture
def upstream(monkeypatch: pytest.MonkeyPatch) -> Iterator[Upstream]:
    """Serve one file as the only download source."""
    server = Upstream()
    server.files[ADDRESS] = b"kubelet"
    with only_mirror(server, monkeypatch):
        yield server


def probe(upstream: Upstream, *faults: Fault) -> dict[str, str]:
    """Return the unreachable hosts, after these faults are injected."""
    upstream.faults["kubelet"] = list(faults)
    return reachability.unreachable([Source(ADDRESS, sums=ADDRESS)])


def error_page(code: int) -> Fault:
    """Return a fault that responds with an HTML error page."""
    return lambda handler: handler.send_status(code, {"Content-Type": "text/html"}, b"<html>")


@pytest.mark.parametrize("code", [404, 408, 429, 500, 502, 503])
def test_download_host_with_an_error_page_is_reachable(upstream: Upstream, code: int) -> None:
    assert probe(upstream, error_page(code), error_page(code)) == {}


def test_reachability_probe_is_retried_after_a_dropped_connection(upstream: Upstream) -> None:
    assert probe(upstream, lambda handler: setattr(handler, "close_connection", True)) == {}
    assert len(upstream.requests) == 2


def test_slow_download_host_is_reachable_even_if_go_is_installed(
    upstream: Upstream, fake_go: Callable[[str], None]
) -> None:
    def respond_late(handler: Handler) -> None:
        time.sleep(5.2)
        handler.respond()

    fake_go("exit 0")
    assert probe(upstream, respond_late) == {}


def test_download_host_behind_a_captive_portal_is_unreachable(upstream: Upstream) -> None:
    assert "returned a web page" in probe(upstream, login_page, login_page)["dl.k8s.io"]


@pytest.mark.parametrize("response", [busy, error_page])
@pytest.mark.parametrize("code", [400, 401, 403, 407, 451, 511])
def test_download_host_that_a_proxy_blocks_is_unreachable(upstream, response, code) -> None:
    assert f"returned {code}" in probe(upstream, response(code), response(code))["dl.k8s.io"]
