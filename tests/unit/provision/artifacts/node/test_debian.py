"""Tests package queries on a root file system, and the use of the host's apt settings."""

from __future__ import annotations

import hashlib
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from labtool import process
from labtool.errors import ArtifactError
from labtool.provision.artifacts.node import debian
from labtool.provision.artifacts.node.debian import Rootfs, debian_sources


def test_debian_package_closure_resolves_provides_and_skips_config_only_packages(
    rootfs: Rootfs,
) -> None:
    assert rootfs.closure(["iptables"]) == ["iptables", "libc6", "libxt12"]


def test_debian_package_closure_rejects_unknown_package(rootfs: Rootfs) -> None:
    with pytest.raises(ArtifactError, match="no package conntrack"):
        rootfs.closure(["conntrack"])


def test_debian_package_files_use_merged_usr_paths_and_include_alternatives(rootfs: Rootfs) -> None:
    files = rootfs.files(["iptables", "libc6", "libxt12"])
    assert files == {
        "bin",
        "sbin",
        "lib",
        "usr",
        "usr/sbin",
        "usr/sbin/iptables",
        "usr/sbin/iptables-nft",
        "usr/lib/libc.so",
        "usr/lib/libxt.so",
        "etc/alternatives/iptables",
    }


@pytest.mark.skipif(not Path("/usr/bin/apt-get").exists(), reason="requires apt")
@pytest.mark.parametrize("mirror_list", [False, True])
def test_debian_sources_use_only_debian_mirrors(tmp_path, monkeypatch, mirror_list):
    """Another vendor's URL can look like Debian's, and the host may run another release."""
    for name, origin in (("a-vendor", "Vendor"), ("mirror", "Debian")):
        release = tmp_path / name / "debian/dists/trixie/Release"
        index = release.with_name("main") / "binary-amd64/Packages"
        index.parent.mkdir(parents=True)
        index.write_text("Package: x\n")
        digest = hashlib.sha256(index.read_bytes()).hexdigest()
        release.write_text(
            f"Origin: {origin}\nLabel: {origin}\nSHA256:\n {digest} 11 main/binary-amd64/Packages\n"
        )
    url = f"file://{tmp_path}/mirror/debian/"
    (tmp_path / "mirrors").write_text(f"# comment\n{url}\tpriority:1\n")
    urls = (
        f"file://{tmp_path}/a-vendor/debian",
        f"mirror+file://{tmp_path}/mirrors" if mirror_list else url,
    )
    (tmp_path / "sources.list").write_text(
        "".join(f"deb [trusted=yes arch=amd64] {source} trixie main\n" for source in urls)
    )
    (tmp_path / "lists/partial").mkdir(parents=True)
    settings = "".join(f'Dir::{key} "{tmp_path}";\n' for key in ("Etc", "State", "Cache"))
    (tmp_path / "config").write_text(f'{settings}APT::Sandbox::User "root";\n')
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "config"))
    monkeypatch.setattr(debian, "SUPPORTED_UNTIL", "9999-12-31")
    assert debian_sources() == []
    process.run(["apt-get", "update"])
    (line,) = debian_sources()
    assert line.endswith(f"{tmp_path}/mirror/debian/ bookworm main")


def test_apt_proxies_are_read_from_host_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = tmp_path / "apt.conf"
    config.write_text(
        'Acquire::HTTP::Proxy "http://me:word@cache.test:3142";\nAcquire::https::Proxy "DIRECT";\n'
    )
    monkeypatch.setenv("APT_CONFIG", str(config))
    assert debian.apt_proxies() == {"http_proxy": "http://me:word@cache.test:3142"}


@pytest.fixture
def server(tmp_path, monkeypatch):
    """Serve `tmp_path` as the host's mirror and as Debian's archive, after the end of support."""
    handler = partial(SimpleHTTPRequestHandler, directory=tmp_path)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as httpd:
        threading.Thread(target=httpd.serve_forever, args=(0.05,), daemon=True).start()
        url = f"http://127.0.0.1:{httpd.server_port}"
        archive = f"{url}/archive".replace("//", "//me:secret@")
        monkeypatch.setenv("LABTOOL_MIRRORS", f"archive.debian.org={archive}")
        monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
        monkeypatch.setattr(debian, "SUPPORTED_UNTIL", "2020-01-01")
        monkeypatch.setattr(debian, "_mirror", lambda _: f"{url}/mirror/")
        yield url
        httpd.shutdown()


def publish_expired(repository: Path, suite: str) -> None:
    """Write a suite whose Release file is no longer valid."""
    index = repository / "dists" / suite / "main/binary-amd64/Packages"
    index.parent.mkdir(parents=True)
    index.write_text("Package: x\n")
    (repository / "dists" / suite / "Release").write_text(
        f"Codename: {suite}\nDate: Mon, 01 Jan 2018 00:00:00 UTC\n"
        "Valid-Until: Mon, 08 Jan 2018 00:00:00 UTC\nSHA256:\n"
        f" {hashlib.sha256(index.read_bytes()).hexdigest()} 11 main/binary-amd64/Packages\n"
    )


MIRROR, ARCHIVE = "mirror/ bookworm", "archive/debian bookworm"
SECURITY = "archive/debian-security bookworm-security"


@pytest.mark.skipif(not Path("/usr/bin/apt-get").exists(), reason="requires apt")
@pytest.mark.parametrize(
    ("published", "expected"),
    [
        ([MIRROR, ARCHIVE, "mirror/ bookworm-security"], [MIRROR]),
        ([ARCHIVE], [ARCHIVE]),
        ([ARCHIVE, SECURITY], [ARCHIVE, SECURITY]),
    ],
)
def test_apt_accepts_the_sources_of_an_archived_release(
    server, tmp_path, monkeypatch, published, expected
):
    for directory, suite in map(str.split, published):
        publish_expired(tmp_path / directory, suite)
    lines = debian_sources()
    assert [line.partition("] ")[2] for line in lines] == [f"{server}/{e} main" for e in expected]

    (tmp_path / "lists/partial").mkdir(parents=True)
    settings = [f'Dir::{key} "{tmp_path}"' for key in ("Etc", "State", "Cache")]
    settings += ['APT::Sandbox::User "root"', 'Acquire::AllowInsecureRepositories "true"']
    settings += ['APT::Architecture "amd64"', 'APT::Architectures "amd64"']
    (tmp_path / "config").write_text("".join(f"{setting};\n" for setting in settings))
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "config"))
    update = ["apt-get", "--error-on=any", "update"]
    (tmp_path / "sources.list").write_text("\n".join(lines).replace("[check-valid-until=no]", ""))
    assert "is expired" in process.run(update, check=False).stderr
    (tmp_path / "sources.list").write_text("\n".join(lines))
    process.run(update)


def test_supported_debian_releases_use_the_mirror_without_a_request(server, monkeypatch):
    assert debian_sources("trixie")[0] == f"deb {server}/mirror/ trixie main"
    monkeypatch.setattr(debian, "SUPPORTED_UNTIL", "9999-12-31")
    assert debian_sources()[0] == f"deb {server}/{MIRROR} main"
