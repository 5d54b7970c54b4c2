"""Tests locating the Docker daemon and rejecting daemons that cannot run labs."""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path

import pytest

from labtool.console import Console
from labtool.errors import PreflightError
from labtool.preflight import host_setup, software_checks
from labtool.provision.host import endpoint, engine, suitability
from labtool.provision.host.engine import EngineFacts, PingResult


@pytest.fixture
def docker_config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A Docker CLI configuration directory that defines the context `colima`."""
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    directory = tmp_path / "contexts/meta" / hashlib.sha256(b"colima").hexdigest()
    directory.mkdir(parents=True)
    metadata = {"Name": "colima", "Endpoints": {"docker": {"Host": "unix:///colima.sock"}}}
    (directory / "meta.json").write_text(json.dumps(metadata))
    return tmp_path


def test_docker_daemon_url_follows_docker_cli_precedence(
    docker_config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The order is DOCKER_HOST, DOCKER_CONTEXT, then `docker context use`."""
    assert endpoint.url() == endpoint.DEFAULT_URL
    (docker_config / "config.json").write_text('{"currentContext": "colima"}')
    assert endpoint.url() == "unix:///colima.sock"
    assert not engine.is_default()
    monkeypatch.setenv("DOCKER_CONTEXT", "default")
    assert endpoint.url() == endpoint.DEFAULT_URL
    monkeypatch.setenv("DOCKER_CONTEXT", "colima")
    assert endpoint.url() == "unix:///colima.sock"
    monkeypatch.setenv("DOCKER_HOST", "unix:///mine.sock")
    assert endpoint.url() == "unix:///mine.sock"


def test_missing_docker_context_fails_instead_of_using_default(
    docker_config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Falling back would create labs on a daemon that the user does not expect."""
    del docker_config
    monkeypatch.setenv("DOCKER_CONTEXT", "gone")
    with pytest.raises(PreflightError, match="Docker context, gone") as caught:
        endpoint.url()
    assert "docker context use default" in caught.value.next_step


@pytest.mark.parametrize(
    ("info", "gateway", "expected"),
    [
        ({"SecurityOptions": ["name=seccomp,profile=default"]}, "", ""),
        ({"Name": "host-of-a-dev-container"}, "127.0.0.1", ""),
        ({"SecurityOptions": ["name=seccomp", "name=rootless"]}, "", "rootless"),
        ({"SecurityOptions": ["name=userns"]}, "", "userns-remap"),
        ({"OperatingSystem": "Docker Desktop"}, "127.0.0.1", "in a VM"),
        ({"KernelVersion": "6.8.0-colima"}, "", "in a VM"),
        ({"Name": "podman-machine"}, "", "in a VM"),
        ({}, "198.51.100.1", "another network namespace"),
    ],
)
def test_rootless_remapped_and_vm_docker_daemons_are_rejected(info, gateway, expected):
    local = {"KernelVersion": os.uname().release, "Name": os.uname().nodename}
    bridge = {
        "Options": {"com.docker.network.bridge.default_bridge": "true"},
        "IPAM": {"Config": [{"Gateway": gateway}]},
    }
    reason = suitability.rejection_reason(local | info, [bridge] if gateway else [])
    assert bool(reason) == bool(expected)
    assert expected in reason


@pytest.mark.parametrize(
    ("address", "reason"),
    [
        ("ssh://ops@build.example", "another host"),
        ("tcp://198.51.100.1:2375", "another host"),
        ("npipe:////./pipe/docker_engine", "WSL"),
    ],
)
def test_remote_docker_daemon_is_rejected_without_being_contacted(
    address: str, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(endpoint, "request", lambda *_, **__: pytest.fail("asked"))
    monkeypatch.setenv("DOCKER_HOST", address)
    with pytest.raises(PreflightError, match=reason) as caught:
        engine.require_supported()
    assert "unset DOCKER_HOST" in caught.value.next_step


def test_another_users_docker_socket_suggests_unsetting_docker_host(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """After `su`, DOCKER_HOST may still point to the previous user's rootless daemon."""
    monkeypatch.setenv("DOCKER_HOST", "unix:///run/user/1000/docker.sock")
    denied = EngineFacts(endpoint.url(), PingResult.DENIED)
    finding = software_checks.check_engine(denied)
    assert finding.what == "permission denied on /run/user/1000/docker.sock"
    assert "unset DOCKER_HOST" in finding.advice
    monkeypatch.setattr(engine, "facts", lambda **_: denied)
    with pytest.raises(PreflightError, match="unset DOCKER_HOST"):
        host_setup.ensure_engine(Console(), install=True)


@pytest.mark.docker
def test_local_docker_daemon_can_run_labs() -> None:
    """The other tests that use Docker depend on this."""
    facts = engine.facts()
    if facts.answer is not PingResult.READY:
        pytest.skip("the Docker daemon is not reachable")
    assert facts.unsuited == ""
