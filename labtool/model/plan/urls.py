"""Returns the addresses of a node's ports, which `extra_args` may have moved or disabled."""

from __future__ import annotations

from labtool.model.plan.components import Bind, Port
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import IPV4, LOOPBACK, in_url


def port(topology: Topology, node: Node, default: int) -> Port | None:
    """Look up a node's port by its default number. Return None if it is disabled."""
    ports = (p for component in topology.components(node) for p in component.ports)
    return next((p for p in ports if (p.default or p.number) == default), None)


def port_number(topology: Topology, node: Node, default: int) -> int:
    """Return the current number of the port with this default number."""
    target = port(topology, node, default)
    return target.number if target else default


def node_url(topology: Topology, node: Node, default: int) -> str:
    """Return the HTTPS URL at which other nodes reach the port with this default number."""
    return f"https://{node.url_host}:{port_number(topology, node, default)}"


def url_host(topology: Topology, node: Node, target: Port) -> str:
    """Return the address at which a node reaches one of its own ports."""
    if target.addresses:
        return in_url(target.addresses[0])
    if target.bind in {Bind.LOOPBACK, Bind.EACH_LOOPBACK, Bind.NODE}:
        return in_url(topology.loopback)
    return LOOPBACK[IPV4] if target.bind is Bind.LOOPBACK_IPV4 else node.url_host


def url(topology: Topology, node: Node, default: int) -> str:
    """Return the base URL of the port with this default number, or "" if it is disabled."""
    target = port(topology, node, default)
    if target is None:
        return ""
    return (
        f"{'https' if target.tls else 'http'}://{url_host(topology, node, target)}:{target.number}"
    )
