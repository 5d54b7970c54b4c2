"""setup-host.sh gives the user access to the daemon's socket, or says why it cannot.

The script runs in a mount namespace with its own /etc and /run. Accounts and permissions are real;
the commands that would change the kernel or a service are replaced.
"""

import os
import shlex
import shutil
import subprocess
import sys

import pytest

from labtool.preflight import root_step
from labtool.provision.host import endpoint, location, packages

SOCKET = "/run/docker.sock"
COMMANDS = {
    "modprobe": "",
    "apparmor_parser": "",
    "sysctl": "echo 1",
    "systemctl": "exit 1",
    "docker": "",
    "snap": '[ -n "$SNAP" ] || exit 1; [ "$1" = list ] || eval "$SNAP"',
}
NAMESPACE = """
cp -a /etc "$0/etc"
mount --bind "$0/etc" /etc
mount -t tmpfs -o mode=755 tmpfs /run
for daemon in /usr/bin/dockerd /usr/sbin/dockerd; do
  [ ! -e $daemon ] || mount --bind /dev/null $daemon
done
sed -i '/^docker:/d' /etc/group /etc/gshadow
echo student:x:54321:54321::/:/bin/sh >>/etc/passwd
"""


def listen(path=SOCKET):
    code = f"import socket; socket.socket(socket.AF_UNIX).bind({path!r})"
    return f"{shlex.join([sys.executable, '-c', code])} && chmod 660 {path}"


@pytest.fixture
def setup(tmp_path):
    """Run the script twice, then print whether the user can open the socket."""
    if os.geteuid() != 0 or not shutil.which("runuser"):
        pytest.skip("requires root and runuser")
    for name, body in COMMANDS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)

    def run(before, snap=""):
        script = f"""{NAMESPACE}{before}
            {packages.setup_command()}
            {packages.setup_command()}
            runuser -u student -- test -w {SOCKET} && echo allowed || echo denied"""
        env = {"PATH": f"{tmp_path}:/usr/bin:/usr/sbin", "SUDO_USER": "student", "SNAP": snap}
        argv = ["unshare", "--mount", "sh", "-ec", script, tmp_path]
        return subprocess.run(argv, env=env, capture_output=True, text=True, check=False)

    return run


def test_setup_host_script_grants_access_to_snap_docker_without_a_docker_group(setup):
    result = setup(listen(), snap="true")
    assert result.stdout.endswith("allowed\n"), result.stderr
    assert result.stdout.count("Log in again") == 1


def test_setup_host_script_starts_stopped_snap_docker(setup):
    result = setup("", snap=f"[ -S {SOCKET} ] || {{ {listen()}; }}")
    assert result.stdout.endswith("allowed\n"), result.stderr


def test_setup_host_script_starts_docker_without_systemd(setup, tmp_path):
    for name, body in {"dockerd": "", "pidof": f"[ -S {SOCKET} ]", "init": listen()}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    result = setup(f"mkdir -p /etc/init.d; cp {tmp_path}/init /etc/init.d/docker")
    assert result.stdout.endswith("Run the labtool command again.\nallowed\n"), result.stderr


def test_setup_host_script_fails_if_docker_socket_belongs_to_another_group(setup):
    result = setup(f"{listen()}; chgrp adm {SOCKET}")
    assert result.returncode == 1
    assert "student still cannot open /var/run/docker.sock (srw-rw---- root:adm)" in result.stderr


def test_setup_host_script_leaves_podman_socket_alone_and_links_to_podman_docs(setup):
    podman = "/run/podman/podman.sock"
    result = setup(f"mkdir /run/podman; {listen(podman)}; ln -s {podman} {SOCKET}")
    assert result.stdout.endswith("docs/engines.md#podman\ndenied\n"), result.stderr


def test_denied_access_to_podman_socket_does_not_suggest_the_setup_host_script(
    tmp_path_factory, monkeypatch
):
    directory = tmp_path_factory.mktemp("run")
    (directory / "docker.sock").symlink_to(directory / "podman/podman.sock")
    url = f"unix://{directory}/docker.sock"
    monkeypatch.setattr(endpoint, "SYSTEM_URLS", {url})
    assert root_step.denied(url)[1].endswith("(docs/engines.md#podman)")


def test_controller_prints_the_setup_host_script_path_as_seen_on_the_users_host(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(packages, "in_controller", lambda: True)  # it always suggests sudo
    (tmp_path / "labtool").symlink_to(location.package())  # as mounted in the container
    code = "from labtool.provision.host import packages\n"
    code += "print(packages.setup_command(), packages.__file__)"
    env = location.controller_environment()
    output = subprocess.check_output([sys.executable, "-c", code], env=env, cwd=tmp_path, text=True)
    assert output == f"{packages.setup_command()} {tmp_path}/labtool/provision/host/packages.py\n"
    assert os.access(shlex.split(packages.setup_command())[-1], os.R_OK)
