"""Identifies the node behind a step of a trace. An empty name means that there is no evidence."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from urllib.parse import urlsplit

from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import is_loopback


def etcd_member(topology: Topology, api_node: str, endpoints: Sequence[str]) -> str:
    """Return the member that receives the writes of an API server with these --etcd-servers.

    The etcd client balances requests over several endpoints, and nothing records its choice.
    """
    members = set()
    for endpoint in endpoints:
        url = endpoint if "//" in endpoint else f"//{endpoint}"
        host = urlsplit(url).hostname or ""
        members.add(_node_at(host, api_node, topology.etcd_members))
    return members.pop() if len(members) == 1 else ""


def client_node(topology: Topology, api_node: str, source_ips: Sequence[str]) -> str:
    """Return the control-plane node that sent an audited request. A load balancer hides it."""
    return _node_at(source_ips[-1], api_node, topology.masters) if source_ips else ""


def _node_at(host: str, local_node: str, nodes: Iterable[Node]) -> str:
    """Return the node that `local_node` reaches at this address or host name."""
    for node in nodes:
        is_local = is_loopback(host) and node.name == local_node
        if is_local or host in {*node.addresses, node.effective_hostname}:
            return node.name
    return ""
