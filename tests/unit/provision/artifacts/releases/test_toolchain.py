"""Tests the download of Go from a module proxy, for hosts whose Go is missing or too old."""

from __future__ import annotations

import base64
import io
import zipfile

import pytest

from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.provision import artifacts
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.binaries import builder, toolchain
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.digests import rootfs_entry
from tests.fakes.loopback import Upstream, digest, login_page, only_mirror, wrong_content

QUIET = Console(quiet=True)
VERSION = toolchain._module_version()
PATH = f"golang.org/toolchain/@v/{VERSION}.zip"
GO = """#!/bin/sh
[ "$1" = build ] || { echo "go version downloaded in $GOROOT"; exit; }
while [ "$1" != -o ]; do shift; done
"$GOROOT/pkg/tool/linux/compile" >"$2/crictl"
"""
FILES = {"bin/go": GO, "pkg/tool/linux/compile": "#!/bin/sh\necho built\n", "src/_go.mod": "std"}


def module(files: dict[str, str]) -> bytes:
    """Return a module archive, without file modes and in reverse order."""
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as target:
        for name, text in reversed(files.items()):
            target.writestr(f"golang.org/toolchain@{VERSION}/{name}", text)
    return archive.getvalue()


@pytest.fixture
def proxy(monkeypatch):
    """Serve a toolchain from the second of two module proxies, on a host without Go."""
    server = Upstream()
    server.files[PATH] = module(FILES)
    summary = "".join(
        f"{digest(text.encode())}  golang.org/toolchain@{VERSION}/{name}\n"
        for name, text in FILES.items()
    )
    h1 = base64.b64encode(bytes.fromhex(digest(summary.encode()))).decode()
    monkeypatch.setitem(toolchain._SUMS, VERSION, f"h1:{h1}")
    monkeypatch.setenv("PATH", "/nowhere")
    with only_mirror(server, monkeypatch):
        home = f"http://127.0.0.1:{server.port}"
        monkeypatch.setenv("GOPROXY", f"{home}/empty,{home}/files/,direct")
        monkeypatch.setenv("LABTOOL_SOURCE", "build")
        yield server


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_the_go_version_that_the_modules_require_has_a_pinned_hash(architecture):
    assert f"v0.0.1-go{toolchain.required_version()}.linux-{architecture}" in toolchain._SUMS


@pytest.mark.parametrize("installed", ["", "go1.19", "go1.26.0"])
def test_build_downloads_go_if_it_is_missing_or_too_old(
    proxy, fake_go, versions, installed, monkeypatch
):
    if installed:
        fake_go("exit 1", version=installed)
    else:
        monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setenv("GOROOT", "/usr/lib/old-go")
    rootfs_entry().create(lambda _: {})
    (crictl,) = (part for part in parts(versions) if part.name == "crictl")
    entry = builder.entry(crictl)
    missing_parts.obtain_parts([crictl], QUIET)
    assert (entry.path / "crictl").read_text() == "built\n"
    assert entry.manifest()["compiler"] == f"go version downloaded in {toolchain.entry().path}"
    assert (toolchain.entry().path / "src/go.mod").exists()


def test_sufficient_go_is_not_downloaded(proxy, fake_go):
    fake_go("exit 1", version=f"go{toolchain.required_version()}")
    toolchain.ensure(QUIET)
    assert (proxy.requests, toolchain.environment()) == ([], {})


def test_downloaded_go_is_kept_until_everything_is_cleaned(proxy, monkeypatch):
    monkeypatch.setattr(
        "labtool.provision.artifacts.container_images.engine_images.node_tags", list
    )
    toolchain.ensure(QUIET)
    proxy.requests.clear()
    toolchain.ensure(QUIET)
    assert proxy.requests == []
    assert toolchain.entry().path not in artifacts.removable()[0]
    assert toolchain.entry().path in artifacts.removable(everything=True)[0]


def altered(handler):
    handler.send(module({**FILES, "bin/go": "altered"}), "application/zip")


@pytest.mark.parametrize(
    ("fault", "reason"),
    [(altered, "checksum mismatch"), (wrong_content, "not a valid ZIP"), (login_page, "web page")],
)
def test_go_that_differs_from_the_pinned_hash_is_rejected(proxy, fault, reason):
    proxy.faults[f"/files/{PATH}"] = [fault, fault]
    with pytest.raises(ArtifactError, match=f"(?s)failed to download Go.*{reason}.*GOPROXY"):
        toolchain.ensure(QUIET)
    assert not toolchain.entry().path.exists()


@pytest.mark.parametrize(
    ("variable", "stored", "expected"),
    [
        ("", "", ["https://proxy.golang.org"]),
        ("", "GOPROXY=https://stored.test,direct\n", ["https://stored.test"]),
        ("a.test/go|http://b.test,off,c.test", "GOPROXY=x", ["https://a.test/go", "http://b.test"]),
        ("https://private.test", "", ["https://me:p%40ss@private.test"]),
    ],
)
def test_go_is_downloaded_from_the_proxies_that_go_would_use(
    variable, stored, expected, tmp_path, monkeypatch
):
    monkeypatch.setenv("GOPROXY", variable)
    for name, text in {
        "GOENV": stored,
        "NETRC": "machine private.test login me password p@ss",
    }.items():
        (tmp_path / name).write_text(text)
        monkeypatch.setenv(name, str(tmp_path / name))
    assert toolchain.download_urls() == [f"{base}/{PATH}" for base in expected]


@pytest.mark.parametrize("goproxy", ["off", "direct", "file:///modules"])
def test_goproxy_without_an_http_proxy_is_reported(goproxy, monkeypatch):
    monkeypatch.setenv("GOPROXY", goproxy)
    with pytest.raises(ArtifactError, match="next: export GOPROXY=https://"):
        toolchain.download_urls()
