"""Runs a private Docker daemon for a test, alongside the host's."""

from __future__ import annotations

import os
import shutil
import signal
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from labtool.preflight import host_setup

needs_dockerd = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("dockerd"), reason="needs root and dockerd"
)


def daemon_arguments(directory: Path, name: str) -> tuple[str, list[str]]:
    """Return the socket URL and arguments of a daemon that shares nothing with others."""
    url = f"unix://{directory}/{name}.sock"
    no_networking = ["--bridge", "none", "--iptables=false", "--ip6tables=false"]
    paths = [
        f"--{part}={directory}/{name}-{part}" for part in ("data-root", "exec-root", "pidfile")
    ]
    return url, ["--host", url, *paths, *no_networking]


@pytest.fixture
def socket_dir() -> Iterator[Path]:
    """A temporary directory with a short path. Socket paths are limited to 107 characters."""
    with tempfile.TemporaryDirectory(prefix="labtool-") as directory:
        yield Path(directory)


@pytest.fixture
def isolated_dockerd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run dockerd in its own network namespace, or `--bridge none` would delete docker0."""
    wrapper = tmp_path / "bin" / "dockerd"
    wrapper.parent.mkdir()
    wrapper.write_text(f'#!/bin/sh\nexec unshare --net {shutil.which("dockerd")} "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", f"{wrapper.parent}:{os.environ['PATH']}")


@contextmanager
def running(directory: Path, *options: str) -> Iterator[str]:
    """Start a private daemon with extra options, and yield its socket URL."""
    url, arguments = daemon_arguments(directory, "e")
    pid = host_setup.start_dockerd(directory / "log", [*arguments, *options])
    try:
        host_setup.wait_for_engine(url, hint="none", log=directory / "log", pid=pid)
        yield url
    finally:
        os.kill(pid, signal.SIGTERM)
        os.waitpid(pid, 0)
