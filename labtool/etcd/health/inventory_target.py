"""Reaches an existing etcd cluster over SSH, through the hosts of an Ansible inventory.

This lets labtool audit a cluster that it did not create. `connect` inspects each host, and yields a
`Target` whose etcd requests are sent from those hosts by short Python scripts.
"""

from __future__ import annotations

import re
import shlex
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import httpx2

from labtool import parallel, process
from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.etcd.target import NodeRelay, Target
from labtool.clients.etcd.tls import PortProbe
from labtool.clients.nodes.remote_call import Python, call
from labtool.errors import LabtoolError
from labtool.etcd.health import node_facts
from labtool.etcd.health.node_facts import ZONE_LABEL, NodeFacts
from labtool.model.plan.components import Role
from labtool.node_scripts import etcd_probe, port_probe
from labtool.node_scripts.loader import PYTHON
from labtool.provision.providers.remote import ansible_inventory, connection, ssh_config
from labtool.provision.providers.remote.ansible_inventory import Host
from labtool.provision.providers.remote.groups import describe_unused
from labtool.provision.providers.remote.layout import MissingRoleError


class Nodes(NodeRelay):
    """An HTTP transport that sends each request from a node, so client keys stay on the nodes.

    `pythons` has, for each node name, a function that runs Python source on that node.
    """

    def __init__(self, machines: tuple[NodeFacts, ...], pythons: Mapping[str, Python]) -> None:
        self.machines = machines
        self._pythons = pythons
        # `origins` maps each etcd URL to the node that sends requests to it: the member's own node
        # or, if no member was found, a node whose API server uses that URL.
        members = {m.client_urls[0]: m for m in machines if m.client_urls}
        self.origins = members or {url: m for m in machines for url in m.etcd_servers}

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Relay one request."""
        url, body = str(request.url), request.read().decode()
        node, seconds = self._origin(url), request.extensions["timeout"]["read"]
        python = self._pythons[node.name]
        reply = call(python, etcd_probe.request, url, body, node.credentials, seconds)
        if "error" in reply:
            raise httpx2.ReadError(f"{reply['error']} (from {node.name})")
        return httpx2.Response(
            reply["status"],
            headers=reply["headers"],
            text=reply["text"],
            extensions={"seconds": reply["seconds"]},
        )

    def inspect(self, url: str) -> PortProbe:
        """Probe a port from inside the cluster."""
        return PortProbe.read(call(self._pythons[self._origin(url).name], port_probe.inspect, url))

    def _origin(self, url: str) -> NodeFacts:
        """Return the node from which to send a request to this URL."""
        own = (m for base, m in self.origins.items() if f"{url}/".startswith(f"{base}/"))
        return next(own, next(iter(self.origins.values())))


@contextmanager
def connect(
    inventory: Path,
    mapping: Mapping[str, str],
    warn: Callable[[str], None],
    *,
    accept_new: bool = False,
) -> Iterator[Target]:
    """Inspect the inventory's nodes, and keep their SSH connections open for the block.

    `mapping` has the user's roles for groups and hosts. `warn` reports those that are left out.

    Raises:
        UsageError: the inventory is invalid.
        ProviderError: none of the nodes could be inspected.
    """
    hosts = read_hosts(inventory, mapping, warn)
    with tempfile.TemporaryDirectory(prefix="labtool-") as directory:
        config = Path(directory) / "ssh_config"
        _write_config(config, inventory, [host for host, _ in hosts], accept_new=accept_new)
        pythons = {host.name: _python(host.name, config) for host, _ in hosts}
        try:
            nodes = Nodes(_collect([known for _, known in hosts], pythons, config), pythons)
            yield Target(str(inventory), tuple(nodes.origins), ClientTLS(), nodes=nodes)
        finally:
            close = connection.ssh_command(config, "-O", "exit", persistent=True)
            parallel.each(lambda name: process.run([*close, name], check=False), pythons)


def read_hosts(
    path: Path, mapping: Mapping[str, str], warn: Callable[[str], None]
) -> list[tuple[Host, NodeFacts]]:
    """Return the cluster's nodes, each with what the inventory expects to run on it."""
    inventory = ansible_inventory.read(path, mapping, ("zone", "node_labels"))
    groups = inventory.groups
    members = groups.members()
    etcd, masters = members[Role.ETCD], members[Role.MASTER]
    # Other groups may be hosts that have nothing to do with the cluster.
    names = dict.fromkeys([*etcd, *masters, *members[Role.WORKER]] or groups.ungrouped())
    if not names:
        raise MissingRoleError(groups, "control-plane")
    balancers = [host for host in members[Role.LOAD_BALANCER] if host not in names]
    unused = groups.unused(names) | dict.fromkeys(balancers, "load balancers are not audited")
    for warning in (*inventory.warnings, *describe_unused(unused)):
        warn(warning)
    return [
        (host, NodeFacts(host.name, "", host.name in etcd, host.name in masters, zone=_zone(host)))
        for host in inventory.select(names)
    ]


def _zone(host: Host) -> str:
    # Find the zone label's value, whether `node_labels` is written as a mapping or as key=value.
    label = re.search(rf"{ZONE_LABEL}\W+([\w.-]+)", host.variables.get("node_labels", ""))
    return str(host.variables.get("zone", label[1] if label else ""))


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


def _python(name: str, config: Path) -> Python:
    ssh = connection.SshConnection(name, config)
    return lambda source: ssh.run([*PYTHON, "-"], source.encode())


def _collect(
    expected: list[NodeFacts], pythons: Mapping[str, Python], config: Path
) -> tuple[NodeFacts, ...]:
    errors = []

    def inspect(known: NodeFacts) -> NodeFacts:
        try:
            return node_facts.collect(pythons[known.name], known, audit=True)
        except LabtoolError as error:
            if str(config) in error.next_step:  # deleted before the user could try it
                error.next_step = f"ansible -i INVENTORY {shlex.quote(known.name)} -m ping"
            errors.append(error)
            return replace(known, error="; ".join(map(str.strip, str(error).splitlines())))

    machines = tuple(parallel.each(inspect, expected))
    if len(errors) == len(machines):
        raise errors[0]
    return machines
