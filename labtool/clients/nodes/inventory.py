"""Reaches the hosts of an Ansible inventory over SSH, for clusters that labtool did not create."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from labtool import parallel, process
from labtool.clients.nodes.hosts import Hosts
from labtool.errors import ProviderError
from labtool.model.plan.components import Role
from labtool.node_scripts.loader import PYTHON, program
from labtool.provision.providers.remote import (
    ansible_inventory,
    connection,
    ssh_config,
    without_greeting,
)
from labtool.provision.providers.remote.ansible_inventory import Host
from labtool.provision.providers.remote.groups import describe_unused
from labtool.provision.providers.remote.layout import MissingRoleError

_CHUNK_BYTES = 1 << 18


def read_hosts(
    path: Path, mapping: Mapping[str, str], warn: Callable[[str], None], *, balancers: bool
) -> list[tuple[Host, set[Role]]]:
    """Return the cluster's hosts, each with its roles in the inventory.

    `mapping` has the user's roles for groups and hosts. `warn` reports the hosts without one.
    """
    inventory = ansible_inventory.read(path, mapping, ("zone", "node_labels"))
    groups = inventory.groups
    members = groups.members()
    # Other groups may be hosts that have nothing to do with the cluster.
    grouped = [*members[Role.ETCD], *members[Role.MASTER], *members[Role.WORKER]]
    if not (names := dict.fromkeys(grouped or groups.ungrouped())):
        raise MissingRoleError(groups, "control-plane")
    with_role = names | dict.fromkeys(members[Role.LOAD_BALANCER])
    undecided = groups.unused({*with_role, *groups.excluded()})
    for warning in (*inventory.warnings, *describe_unused(undecided)):
        warn(warning)
    return [
        (host, {role for role in Role if host.name in members[role]})
        for host in inventory.select(with_role if balancers else names)
    ]


class Connections(Hosts):
    """The SSH connections to some hosts, by their names in the inventory."""

    def __init__(self, names: Sequence[str], config: Path, inventory: Path) -> None:
        super().__init__(names)
        self.ssh = {name: connection.SshConnection(name, config, inventory) for name in names}

    def run(self, name: str, argv: Sequence[str]) -> process.ExecResult:
        """Run a command. A script goes through stdin, because sudo logs arguments."""
        if tuple(argv[-4:-1]) == (*PYTHON, "-c"):
            *python, _, script = argv
            return self.ssh[name].run([*python, "-"], script.encode())
        return self.ssh[name].run(argv)

    def argv(self, name: str, argv: Sequence[str]) -> list[str]:
        return [*without_greeting.COMMAND, *self.ssh[name].command(argv)]

    def stream(self, name: str, function: Callable[..., None], *arguments: Any) -> Iterator[bytes]:
        """Yield the output of a script's function as it arrives.

        Raises:
            ProviderError: the function failed, or the connection was lost.
        """
        with tempfile.TemporaryFile() as source, tempfile.TemporaryFile() as errors:
            source.write(program(function, *arguments).encode())
            source.seek(0)
            argv = self.argv(name, [*PYTHON, "-"])
            with subprocess.Popen(argv, stdin=source, stdout=subprocess.PIPE, stderr=errors) as ssh:
                assert ssh.stdout  # noqa: S101 - stdout is a pipe
                yield from iter(partial(ssh.stdout.read, _CHUNK_BYTES), b"")
            if ssh.returncode:
                errors.seek(0)
                reason = errors.read().decode(errors="replace").strip().rpartition("\n")[2]
                raise ProviderError(
                    f"the download from {name} failed: {reason or 'the connection was lost'}",
                    next_step="run the command again",
                )


@contextmanager
def connect(inventory: Path, hosts: list[Host], *, accept_new: bool) -> Iterator[Connections]:
    """Keep the hosts' SSH connections open for the block.

    Raises:
        UsageError: the inventory has invalid SSH options.
    """
    with tempfile.TemporaryDirectory(prefix="labtool-") as directory:
        config = Path(directory) / "ssh_config"
        names = [host.name for host in hosts]
        _write_config(config, inventory, hosts, accept_new=accept_new)
        connections = Connections(names, config, inventory)
        connections.logins = {h.name: ssh_config.login_command(h, inventory) for h in hosts}
        try:
            yield connections
        finally:
            close = connection.ssh_command(config, "-O", "exit", persistent=True)
            parallel.each(lambda name: process.run([*close, name], check=False), names)


def _write_config(config: Path, inventory: Path, hosts: list[Host], *, accept_new: bool) -> None:
    try:
        options = [(host.name, ssh_config.host_options(host, inventory)) for host in hosts]
    except ValueError as error:
        raise ansible_inventory.inventory_error(
            inventory, [f"invalid SSH options: {error}"]
        ) from error
    included = dict.fromkeys(path for host in hosts for path in ssh_config.user_config_files(host))
    known_hosts = config.with_name("known_hosts")
    text = ssh_config.render(options, known_hosts, included, accept_new=accept_new)
    config.write_text(text, encoding="utf-8")
