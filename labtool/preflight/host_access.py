"""Checks that the host ports in lab.yaml's `ports` are free, and that its `mounts` exist."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterable

from labtool.model.plan.topology import Topology
from labtool.preflight.findings import Finding, Level


def check(topology: Topology, replaces: Topology | None = None) -> list[Finding]:
    """Return the failures. Ports of the lab that this one replaces count as free."""
    ports = _ports(topology) - (_ports(replaces) if replaces else set())
    paths = {mount["host_path"] for node in topology.nodes for mount in topology.mounts(node)}
    return check_ports(ports) + [
        Finding(Level.FAIL, "mounts", f"mount source {path} does not exist", "create it")
        for path in sorted(paths)
        if not os.access(path, os.F_OK)
    ]


def check_ports(ports: Iterable[tuple[int, str]]) -> list[Finding]:
    """Return a failure for each (port, protocol) that is in use on 127.0.0.1."""
    fix = "choose another host port, or stop the process that uses it"
    return [
        Finding(Level.FAIL, "ports", f"127.0.0.1:{port}/{protocol} is already in use", fix)
        for port, protocol in sorted(ports)
        if _in_use(port, protocol)
    ]


def _ports(topology: Topology) -> set[tuple[int, str]]:
    return {(port["host_port"], port["protocol"]) for port in topology.published_ports}


def _in_use(port: int, protocol: str) -> bool:
    tcp = protocol == "tcp"
    with socket.socket(type=socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, tcp)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError as error:
            if error.errno != errno.EACCES:
                return True
            # The daemon can bind ports below 1024, although this user cannot.
            probe.settimeout(1)
            return tcp and probe.connect_ex(("127.0.0.1", port)) == 0
    return False
