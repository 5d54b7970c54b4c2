"""Recognizes features that the user has disabled by hand, whose checks are skipped."""

from __future__ import annotations

from contextlib import suppress

from labtool.model.plan.cni.pod_network import Tunnel
from labtool.verify import configuration
from labtool.verify.model import CheckFailed, Row
from labtool.verify.running.arguments import CheckArguments


def is_disabled(row: Row, arguments: CheckArguments) -> bool:
    """Return whether the user has disabled the feature that a check tests."""
    name, topology = row.check.name, arguments.topology
    tunnel = topology.cni.tunnel
    if tunnel and configuration.needs_default_backend(tunnel, name, row.label):
        return _has_other_backend(tunnel, arguments)
    if name.endswith("-LEADER") and len(topology.masters) > 1:
        return False  # without leader election, all instances would be active at once
    nodes = _deciding_nodes(row, arguments)
    if not nodes:
        return False
    return all(name in configuration.inapplicable(arguments.nodes[node].running) for node in nodes)


def _deciding_nodes(row: Row, arguments: CheckArguments) -> list[str]:
    """Return the nodes whose settings can disable a check's feature."""
    if row.check.name in configuration.OPTIONAL_PER_NODE:
        return list(row.nodes)
    if row.check.name in configuration.OPTIONAL_PER_CLUSTER:
        return [master.name for master in arguments.running_topology().masters]
    return []


def _has_other_backend(tunnel: Tunnel, arguments: CheckArguments) -> bool:
    """Return whether the user has changed the tunnel's backend. The traffic checks test it."""
    with suppress(CheckFailed, KeyError, TypeError, ValueError):
        text = arguments.api.get(tunnel.config)["data"]["net-conf.json"]
        return not configuration.is_default_backend(tunnel, text)
    return False
