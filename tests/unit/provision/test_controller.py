"""Which commands use the controller container, and what the container gets."""

import io
import json
import os
import platform
import socket
import tarfile
import tempfile

import pytest

from labtool import cli, paths
from labtool.cli import dispatch
from labtool.console import Console
from labtool.preflight import inspection, root_step
from labtool.preflight.findings import Finding, Level
from labtool.provision.in_container import agent, image, shares, vm


@pytest.mark.parametrize(
    ("line", "linux", "macos"),
    [
        ("create 3-master", True, True),
        ("list", True, True),
        ("kubectl containers -- --help", True, True),
        ("create --help", False, False),
        ("etcd status --endpoints=127.0.0.1:2379", False, False),
        ("etcd check --inventory hosts.ini --drill", False, False),
        ("etcd check -ihosts.ini", False, False),
        ("plan renew-certs -i hosts.ini", False, False),
        ("etcd check containers --drill", True, True),
        ("etcd drill --local", False, True),
        ("etcd drill --list", False, False),
        ("verify containers --list", True, True),
        ("create --dry-run", False, False),
        ("upgrade containers --dry-run", True, True),
        ("create --inventory hosts.yml", False, True),
        ("-q verify servers", False, True),
    ],
)
def test_platform_and_lab_provider_decide_if_a_command_runs_in_the_controller(
    line, linux, macos, monkeypatch
):
    monkeypatch.setenv("LABTOOL_CONTROLLER", "always")
    for name, provider in (("containers", "docker"), ("servers", "ssh")):
        state = paths.private_dir(paths.lab_dir(name)) / "topology.json"
        state.write_text(json.dumps({"spec": {"provider": provider}}))
    assert dispatch.uses_controller(line.split()) == linux
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    assert dispatch.uses_controller(line.split()) == macos


def test_etcdctl_endpoints_runs_natively_unless_a_lab_takes_precedence(monkeypatch):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", "127.0.0.1:2379")
    assert not dispatch.uses_controller(["etcd", "snapshot"])
    assert dispatch.uses_controller(["etcd", "drill", "--local"])
    (paths.private_dir(paths.lab_dir("mine")) / "topology.json").write_text('{"spec": {}}')
    assert dispatch.uses_controller(["etcd", "snapshot"])
    assert not dispatch.uses_controller(["etcd", "snapshot", "--cacert=ca.crt"])


def test_ssh_control_socket_fits_the_limit_of_macos_despite_a_long_tmpdir(tmp_path, monkeypatch):
    temporary = paths.private_dir(tmp_path / ("T" * 20))
    monkeypatch.setattr(tempfile, "tempdir", str(temporary))
    directory = paths.control_dir(temporary / "audit")
    directory.rmdir()
    assert len(f"{directory}/{'c' * 40}.{'r' * 16}") < 104


def test_macos_without_a_daemon_suggests_starting_docker_desktop(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    assert cli.run(["create"]) == 1
    assert "start Docker Desktop" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "shared"),
    [
        ("verify --report=DIR/new/report.html", True),
        ("bundle create ../other/file", True),
        ("kubectl lab -- apply -f link/pod.yaml", True),
        ("create --set mounts=DIR:/mnt", True),
        ("kubectl -- exec web -- ls DIR", False),
        ("shell m1 ls DIR", False),
        ("kubectl get --raw /readyz /etc/passwd /var", False),
    ],
)
def test_directories_in_arguments_are_mounted_in_the_controller_container(
    line, shared, tmp_path, monkeypatch
):
    home, other = (paths.private_dir(tmp_path / name) for name in ("home", "other"))
    (home / "link").symlink_to(other)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("LABTOOL_HOME", str(home))
    monkeypatch.chdir(home)
    named = dispatch.host_paths(line.replace("DIR", str(other)).split())
    assert shares.directories(named) == ([home, other] if shared else [home])


def test_unrelated_environment_variables_are_not_passed_to_the_controller(monkeypatch):
    names = {"CLOUD_TOKEN", "DOCKER_HOST", "https_proxy", "LABTOOL_MIRRORS"}
    for name in names:
        monkeypatch.setenv(name, "x")
    assert names & shares.environment().keys() == {"https_proxy", "LABTOOL_MIRRORS"}


def test_controller_image_has_only_runtime_dependencies():
    with tarfile.open(fileobj=io.BytesIO(image._inputs())) as tar:
        lines = tar.extractfile("labtool/requirements.txt").read().decode().splitlines()
    names = {line.partition("==")[0] for line in lines}
    assert {"ansible-core", "pydantic-core", "cffi"} <= names
    assert not {"mypy", "molecule"} & names


def test_controller_forwards_only_the_commands_own_listening_ports():
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert port in agent.listening_ports(os.getpid())
        assert port not in agent.listening_ports(os.getppid())


@pytest.mark.parametrize(
    ("client_kernel", "fixed"), [("24.1.0", True), (platform.release(), False)]
)
def test_sysctls_are_fixed_in_a_docker_vm_but_not_in_the_hosts_kernel(
    client_kernel, fixed, monkeypatch
):
    applied = []
    monkeypatch.setenv("LABTOOL_CLIENT_KERNEL", client_kernel)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(vm, "run_as_root", applied.append)
    findings = root_step.collect([Finding(Level.FAIL, "inotify", "too low", "", ("true",))])
    levels = [finding.level for finding in inspection.apply_fixes(findings, Console(quiet=True))]
    assert (applied, levels) == (
        ([("true",)], [Level.OK]) if fixed else ([], [Level.WARN, Level.FAIL])
    )
