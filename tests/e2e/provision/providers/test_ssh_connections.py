"""Tests that labtool connects to stock Debian hosts over SSH wherever Ansible can."""

from __future__ import annotations

import hashlib
import random
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from labtool.errors import ProviderError
from labtool.provision.providers.remote import (
    facts,
    host_checks,
    hosts,
    ssh_config,
    without_greeting,
)
from labtool.provision.providers.remote.connection import START_MARKER, SshConnection, ssh_command
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import Labs

sys.path.insert(0, str(ROOT / "molecule" / "ssh"))
import machines

from tests.helpers.e2e.ssh_hosts import SshHosts

pytestmark = [pytest.mark.e2e, pytest.mark.ssh, pytest.mark.feature("ssh-hosts")]


class Connector:
    """Two SSH hosts and a factory for connections to `m1`. Tests can use `w1` as a jump host."""

    def __init__(self, ssh_hosts: SshHosts, directory: Path) -> None:
        self._hosts = ssh_hosts
        self._directory = directory
        self.inventory = yaml.safe_load(ssh_hosts.inventory.read_text(encoding="utf-8"))["all"]
        groups = self.inventory["children"].values()
        self.address = {
            name.rpartition("-")[2]: host["ansible_host"]
            for group in groups
            for name, host in group["hosts"].items()
        }
        # The other address of w1, which serves as a second jump host.
        self.second = next(
            host["node_address"]
            for group in groups
            for name, host in group["hosts"].items()
            if name.endswith("-w1")
        )
        self.config = directory / "ssh_config"

    def on(self, machine: str, script: str) -> str:
        """Run a shell script as root without SSH, and return its output."""
        return self._hosts.on(f"{self._hosts.name}-{machine}", script)

    def connect(
        self, known: str = "", *, accept_new: bool = True, **variables: str
    ) -> SshConnection:
        """Return a connection to `m1` that uses the ssh_config that a lab would get."""
        host = {"ansible_host": self.address["m1"], **variables}
        inventory = {
            "all": {"vars": self.inventory["vars"], "children": {"masters": {"hosts": {}}}}
        }
        inventory["all"]["children"]["masters"]["hosts"]["m1"] = host
        file = self._directory / "hosts.yml"
        file.write_text(yaml.safe_dump(inventory), encoding="utf-8")
        host_options = [(h.machine, h.options) for h in hosts.read(file).hosts]
        keys = self._directory / "known_hosts"
        keys.write_text(known, encoding="utf-8")
        text = ssh_config.render(host_options, keys, (), accept_new=accept_new)
        self.config.write_text(text, encoding="utf-8")
        return SshConnection("m1", self.config)


@pytest.fixture(scope="module")
def stock_hosts(labs: Labs, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SshHosts]:
    """Two stock Debian hosts."""
    name = labs.name("ways")
    ssh_hosts = SshHosts(name, machines.up(name, tmp_path_factory.mktemp("m"), {"m": 1, "w": 1}))
    for machine in ssh_hosts.containers:  # until then, only root can log in
        ssh_hosts.on(machine, "systemctl is-system-running --wait")
    yield ssh_hosts
    machines.down(name)


@pytest.fixture
def connector(stock_hosts: SshHosts, tmp_path: Path) -> Connector:
    """A new connection factory for each test."""
    return Connector(stock_hosts, tmp_path)


def test_ssh_login_greeting_is_stripped_from_command_output(connector: Connector) -> None:
    """Many .bashrc files print a greeting even for commands, which would corrupt an archive."""
    connector.on("m1", "sed -i '1i echo Welcome to the lab; echo beware >&2' /home/ops/.bashrc")
    try:
        connection = connector.connect()
        assert connection.run(["id", "-u"]).output == "0\n"
        line = f"echo {START_MARKER}; head -c 70000 /dev/zero; exit 3"
        argv = [sys.executable, "-m", without_greeting.__name__]
        argv += [*ssh_command(connector.config), "m1", line]
        result = subprocess.run(argv, capture_output=True, check=False)
        assert (result.returncode, result.stdout) == (3, bytes(70000))
    finally:
        connector.on("m1", "sed -i 1d /home/ops/.bashrc")


def test_interrupted_ssh_file_transfer_resumes(connector: Connector, tmp_path: Path) -> None:
    """The transfer resumes even if the login shell prints a greeting."""
    file, target = tmp_path / "archive", "/var/lib/labtool-trial/archive"
    file.write_bytes(random.Random(1).randbytes(9_000_000))  # noqa: S311 - not a secret
    connector.on("m1", "sed -i '1i echo Welcome to the lab' /home/ops/.bashrc")
    connection, progress = connector.connect(), []
    try:
        connection.run(["mkdir", "-p", "/var/lib/labtool-trial"])
        part = file.read_bytes()[:4_000_000]
        connection.run(["sh", "-c", f"cat > {target}.partial"], stdin=part)
        connection.send(file, target, progress.append)
        assert progress[0] > len(part)
        assert progress[-1] == 9_000_000
        digest = hashlib.sha256(file.read_bytes()).hexdigest()
        assert connection.run(["sha256sum", target]).output.startswith(digest)
        with pytest.raises(ProviderError, match=r"the transfer failed after \d MiB"):
            connection.send(file, "/sys/none", progress.append)
    finally:
        connector.on("m1", "sed -i 1d /home/ops/.bashrc; rm -rf /var/lib/labtool-trial")


def test_ssh_error_quotes_a_cloud_images_login_message(connector: Connector) -> None:
    """Cloud images accept root's login only to print which user to log in as."""
    message = "Please login as the user ops rather than the user root."
    connector.on(
        "m1",
        "mkdir -p -m 0700 /root/.ssh; "
        f"echo 'command=\"echo {message}; exit 142\" '$(cat /home/ops/.ssh/authorized_keys) "
        "> /root/.ssh/authorized_keys",
    )
    with pytest.raises(ProviderError, match=message) as caught:
        connector.connect(ansible_user="root").run(["true"])
    assert "set ansible_user" in caught.value.next_step


# The test must not use the user's known_hosts.
_PROXY_COMMAND = (
    "ssh -i {key} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -W %h:%p ops@{gate}"
)


@pytest.mark.parametrize(
    "ssh_args",
    [f'-o ProxyCommand="{_PROXY_COMMAND}"', "-J ops@{gate}:22", "-J ops@{gate},ops@{second}:22"],
    ids=["command", "jump", "jumps"],
)
def test_ssh_connection_works_through_a_proxy_command_or_jump_hosts(
    connector: Connector, ssh_args: str, tmp_path: Path
) -> None:
    key = connector.inventory["vars"]["ansible_ssh_private_key_file"]
    common_args = ssh_args.format(key=key, gate=connector.address["w1"], second=connector.second)
    connection = connector.connect(ansible_ssh_common_args=common_args)
    # Jump hosts get their identity files from the user's SSH configuration.
    with connector.config.open("a", encoding="utf-8") as file:
        file.write(f"Host {connector.address['w1']} {connector.second}\n  IdentityFile {key}\n")
    assert connection.run(["true"]).code == 0
    peers = connector.on("m1", "cat /proc/net/tcp")
    jump_address = "".join(
        f"{int(part):02X}" for part in reversed(connector.address["w1"].split("."))
    )
    assert jump_address in peers, "the connection bypassed the jump host"


def test_ssh_host_key_signed_by_a_known_authority_is_accepted(
    connector: Connector, tmp_path: Path
) -> None:
    """Larger sites list a certificate authority in known_hosts."""
    authority = tmp_path / "authority"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", authority], check=True)
    public = tmp_path / "host.pub"
    public.write_text(connector.on("m1", "cat /etc/ssh/ssh_host_ed25519_key.pub"))
    argv = ["ssh-keygen", "-q", "-s", authority, "-I", "m1", "-h", "-n", connector.address["m1"]]
    subprocess.run([*argv, public], check=True)
    certificate = (tmp_path / "host-cert.pub").read_text().strip()
    known = f"@cert-authority * {authority.with_suffix('.pub').read_text()}"
    with pytest.raises(ProviderError, match="is not known"):
        connector.connect(known, accept_new=False).run(["true"])
    connector.on(
        "m1",
        f"echo '{certificate}' > /etc/ssh/host-cert.pub; "
        "echo HostCertificate /etc/ssh/host-cert.pub > /etc/ssh/sshd_config.d/ca.conf; "
        "systemctl reload ssh",
    )
    assert connector.connect(known, accept_new=False).run(["true"]).code == 0


def test_changed_ssh_host_key_is_rejected_with_the_removal_command(connector: Connector) -> None:
    """A different host might be responding at that address."""
    other = connector.on("w1", "cat /etc/ssh/ssh_host_ed25519_key.pub")
    with pytest.raises(ProviderError, match="the host key has changed") as caught:
        connector.connect(f"{connector.address['m1']} {other}").run(["true"])
    assert "ssh-keygen -f" in caught.value.next_step


def test_concurrent_ssh_commands_work_with_a_low_max_sessions(connector: Connector) -> None:
    """ssh opens more connections once the shared one has reached its session limit."""
    connector.on(
        "m1", "echo MaxSessions 2 > /etc/ssh/sshd_config.d/few.conf; systemctl reload ssh; sleep 1"
    )
    connection = connector.connect()
    with ThreadPoolExecutor(8) as pool:
        results = list(
            pool.map(lambda n: connection.run(["sh", "-c", f"sleep 1; echo {n}"]), range(8))
        )
    assert [d.output for d in results] == [f"{n}\n" for n in range(8)]


def test_ssh_commands_do_not_inherit_the_hosts_proxy(connector: Connector) -> None:
    """/etc/environment sets the proxy for every login."""
    connector.on("m1", "echo https_proxy=http://proxy.test:3128 >> /etc/environment")
    connection = connector.connect()
    assert "proxy.test" in connection.run_as_user("env").output
    assert "proxy.test" not in connection.run(["env"]).output


def test_slow_sudo_on_ssh_host_is_reported_and_not_mistaken_for_clock_skew(connector, tmp_path):
    connection = connector.connect()
    inventory_hosts = hosts.read(tmp_path / "hosts.yml").hosts
    connection.run_as_user("true")
    assert "sudo" not in str(host_checks.warnings(facts.gather([connection], inventory_hosts)))
    slow = "/usr/local/bin/sudo"
    script = '#!/bin/sh\nsleep 10; exec /usr/bin/sudo "$@"'
    connector.on("m1", f"echo '{script}' >{slow}; chmod +x {slow}")
    try:
        (machine,) = facts.gather([connection], inventory_hosts)
    finally:
        connector.on("m1", f"rm {slow}")
    assert "m1: sudo takes" in str(host_checks.warnings([machine]))
    assert abs(machine.facts.clock) < 3
