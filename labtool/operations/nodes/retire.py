"""Gracefully stops the components of a node that is being removed from a lab or replaced.

It also has small queries that adding and removing nodes share: whether a node is running, whether
it has etcd data, and what its etcd logged last.
"""

from __future__ import annotations

from dataclasses import replace

from labtool.errors import ProviderError
from labtool.model.plan.components import CLUSTER, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state.redaction import Redactor
from labtool.operations.restart import leader, pods_and_units
from labtool.provision.providers import Provider

_DATA_DIR = "/var/lib/etcd/member"
# Prints the last five lines of the newest log file of the etcd static pod.
_POD_LOG = "tail -qn 5 $(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log 2>/dev/null | head -1)"
_UNIT_LOG = "journalctl --no-pager -q -o cat -u etcd -n 5"


def state(provider: Provider, topology: Topology, node: Node) -> str:
    """Return a node's state: `running`, `missing` or a provider-specific value."""
    return provider.states(replace(topology, nodes=(node,)))[node.name]


def has_data(provider: Provider, topology: Topology, node: Node) -> bool:
    """Return whether a node has an etcd data directory."""
    return provider.execute(topology, node, ["test", "-d", _DATA_DIR]).code == 0


def etcd_log_tail(provider: Provider, topology: Topology, node: Node) -> str:
    """Return the last lines of a node's etcd log."""
    script = _POD_LOG if node.role in CLUSTER else _UNIT_LOG
    try:
        log = provider.execute(topology, node, ["sh", "-c", script]).output
    except ProviderError:
        return ""
    return Redactor(topology).text(log.strip())


def stop_components(provider: Provider, topology: Topology, node: Node, *, member: bool) -> None:
    """Stop a running node's components in an order that does not disrupt clients.

    Args:
        provider: the provider of the lab's nodes.
        topology: the lab, including this node.
        node: the node to stop.
        member: also stop its etcd member. If false, only transfer leadership away from it.
    """
    if node.role in CLUSTER:
        components = topology.components(node)
        pods = [c.name for c in components if c.runs_as is RunsAs.STATIC_POD and c.name != "etcd"]
        provider.execute(topology, node, ["sh", "-c", pods_and_units.stop_script(*pods)])
    if member:
        stop_member(provider, topology, node)
    elif node in topology.etcd_members:
        leader.transfer_leadership(provider, topology, node)


def stop_member(provider: Provider, topology: Topology, node: Node) -> None:
    """Transfer leadership away from a running node's etcd member, then stop the member."""
    leader.transfer_leadership(provider, topology, node)
    script = pods_and_units.stop_script("etcd") if node.role in CLUSTER else "systemctl stop etcd"
    provider.execute(topology, node, ["sh", "-c", script])
