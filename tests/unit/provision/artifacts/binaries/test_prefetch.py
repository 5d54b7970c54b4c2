"""Tests the background work of a build: the root file system and Go module downloads."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from labtool.console import Console
from labtool.errors import ArtifactError, PreflightError
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.spec.versions import Versions
from labtool.preflight import host_setup
from labtool.provision.artifacts.binaries import builder, prefetch
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.node import base_image
from labtool.provision.host import resources
from labtool.wait import poll

QUIET = Console(quiet=True)
ENTRY = Entry("rootfs", "x", "0" * 64)


@pytest.fixture
def mmdebstrap(
    tmp_path: Path, cached_mirror: None, monkeypatch: pytest.MonkeyPatch
) -> Callable[[str], None]:
    """Return a function that installs a shell script as a fake mmdebstrap."""
    directory = tmp_path / "bin"
    directory.mkdir(exist_ok=True)
    monkeypatch.setenv("PATH", f"{directory}:/usr/bin:/bin")

    def write(script: str) -> None:
        (directory / "mmdebstrap").write_text(f"#!/bin/sh\n{script}\n")
        (directory / "mmdebstrap").chmod(0o755)

    return write


def fail_once_written(path: Path) -> None:
    """Simulate a compiler failure once the file has content."""
    while not path.exists() or not path.read_text():
        time.sleep(0.01)
    raise ArtifactError("the compiler failed")


def poll_for_errors(build: prefetch.RootfsBuild) -> None:
    """Poll the build for errors, as is done between parts."""
    for _ in poll(60, every=0.01):
        build.check()


def test_missing_mmdebstrap_error_suggests_install_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    with pytest.raises(ArtifactError) as caught, prefetch.RootfsBuild(ENTRY):
        pytest.fail("the build started without mmdebstrap")
    assert "apt-get install -y mmdebstrap" in caught.value.next_step


@pytest.fixture
def blocked_layers(monkeypatch):
    """Serve the API of a Docker daemon that reaches a registry, but not the host of its layers."""

    class Daemon(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def respond(self, status, body):
            self.send_response(status)
            self.send_header("Api-Version", "1.41")
            self.send_header("Transfer-Encoding", "chunked")
            self.send_header("Connection", "close")
            self.end_headers()
            data = json.dumps(body).encode()
            self.wfile.write(b"%x\r\n%s\r\n0\r\n\r\n" % (len(data), data))

        def do_GET(self):
            self.respond(404 if "/images/" in self.path else 200, {"Descriptor": {"digest": "1"}})

        def do_POST(self):
            self.respond(200, {"error": "error pulling image configuration: blobs.test: Forbidden"})

        def log_message(self, *_):
            pass

    monkeypatch.setenv(base_image.VARIABLE, "registry.test/blocked:12")
    monkeypatch.setattr(base_image, "_pull_errors", {})
    with ThreadingHTTPServer(("127.0.0.1", 0), Daemon) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{server.server_port}")
        yield
        server.shutdown()


@pytest.mark.usefixtures("blocked_layers")
def test_failed_pull_of_the_base_image_falls_back_to_mmdebstrap(mmdebstrap, tmp_path):
    status = tmp_path / "root/var/lib/dpkg/status"
    status.parent.mkdir(parents=True)
    status.write_text("Package: vim\nVersion: 2:9.0-2\n\nPackage: jq\nVersion: 1.6-2.1\n\n")
    mmdebstrap(f'for a; do case $a in *.tar) tar -C {tmp_path}/root -cf "$a" .;; esac; done')
    assert base_image.available()
    with prefetch.RootfsBuild(ENTRY) as build, QUIET.step("Build") as step:
        build.finish(step)
    assert ENTRY.manifest()["packages"] == {"vim": "2:9.0-2", "jq": "1.6-2.1"}


@pytest.mark.usefixtures("blocked_layers")
def test_failed_pull_without_mmdebstrap_names_the_blocked_host_and_the_command(monkeypatch):
    monkeypatch.setenv("PATH", "/nowhere")
    with (
        pytest.raises(ArtifactError, match=r"(?s)blobs.test: Forbidden.*install -y mmdebstrap"),
        prefetch.RootfsBuild(ENTRY) as build,
    ):
        poll_for_errors(build)


@pytest.mark.usefixtures("blocked_layers")
def test_host_setup_requires_mmdebstrap_after_a_failed_pull(monkeypatch):
    monkeypatch.setattr(resources, "missing_packages", lambda: ("mmdebstrap",))
    with pytest.raises(PreflightError, match=r"(?s)requires mmdebstrap.*blobs.test: Forbidden"):
        host_setup.ensure_packages(QUIET, LabSpec(), install=False)


def test_unreachable_debian_mirror_fails_build_early_without_leftovers(
    mmdebstrap: Callable[[str], None],
) -> None:
    mmdebstrap("echo E: Unable to fetch from the mirror >&2; exit 25")
    with (
        pytest.raises(ArtifactError, match="root file system") as caught,
        prefetch.RootfsBuild(ENTRY) as build,
    ):
        poll_for_errors(build)
    assert "Unable to fetch" in caught.value.cause
    assert not ENTRY.present
    assert not [path for path in store.parts_dir().iterdir() if path.is_dir()]


def test_missing_subuid_range_is_not_blamed_on_the_debian_mirror(mmdebstrap, monkeypatch):
    monkeypatch.setattr(resources, "missing_packages", tuple)
    mmdebstrap("echo E: unable to pick chroot mode automatically; exit 25")
    with (
        pytest.raises(ArtifactError, match="/etc/subuid"),
        prefetch.RootfsBuild(ENTRY) as build,
    ):
        poll_for_errors(build)


def test_compiler_failure_stops_mmdebstrap_and_its_children(
    mmdebstrap: Callable[[str], None], tmp_path: Path
) -> None:
    mmdebstrap(f"sleep 60 & echo $! >{tmp_path}/pid; wait")
    started = time.monotonic()
    with pytest.raises(ArtifactError, match="compiler"), prefetch.RootfsBuild(ENTRY):
        fail_once_written(tmp_path / "pid")
    assert time.monotonic() - started < 10
    child = Path("/proc", (tmp_path / "pid").read_text().strip(), "stat")
    with suppress(FileNotFoundError, ProcessLookupError):  # already reaped
        assert any(" Z " in child.read_text() for _ in poll(10, every=0.05))


def test_go_modules_are_prefetched_in_build_order_skipping_c_components(
    fake_go: Callable[..., None], versions: Versions, tmp_path: Path
) -> None:
    fake_go("exit 1")
    log = tmp_path / "bin" / "listed"
    wanted = [part for part in parts(versions) if part.name in {"etcd", "coredns", "pause"}]
    with prefetch.downloading_modules(wanted):
        while not log.exists() or len(log.read_text().split()) < 2:
            time.sleep(0.01)
    directories = [Path(line).parent.name for line in log.read_text().split()]
    assert directories == ["etcd", "coredns"]


def test_compiling_ahead_has_low_priority_and_stops_with_the_block(versions, tmp_path, monkeypatch):
    log, go = tmp_path / "log", tmp_path / "go"
    go.write_text(f"#!/bin/sh\necho $$ $(nice) $* >{log}.new; mv {log}.new {log}; exec sleep 99\n")
    go.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    part = parts(versions)[0]
    with prefetch.compiling(part):
        assert any(log.exists() for _ in poll(60, every=0.01))
        pid, niceness, arguments = log.read_text().split(maxsplit=2)
        if (autogroup := Path("/proc", pid, "autogroup")).exists():
            assert autogroup.read_text().split()[1:] == ["nice", "19"]
    assert niceness == "19"
    # Other flags would fill the cache with entries that the build cannot use.
    assert arguments.strip().endswith(" ".join(builder.compile_arguments(part)))
    assert not Path("/proc", pid).exists()
