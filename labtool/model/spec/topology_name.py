"""Parses and validates topology names such as `3-master-2-worker`."""

from __future__ import annotations

import re
from typing import NamedTuple

from labtool.model.spec.quorum import failure_tolerance, quorum_size

# N-master[-M-worker][-K-etcd] or N-node. Plurals are accepted.
_TOPOLOGY = re.compile(r"(\d+)-(master|node)s?(?:-(\d+)-workers?)?(?:-(\d+)-etcds?)?")
MASTERS_MAX = 7
ETCD_MAX = 7
NODES_MAX = 20


class Counts(NamedTuple):
    """The number of nodes of each role in a topology, excluding load balancers."""

    masters: int
    workers: int = 0
    etcd: int = 0


def quorum_arithmetic(members: int) -> str:
    """Explain why an even number of etcd members is no better than one fewer."""
    return (
        f"{members} etcd members need {quorum_size(members)} for quorum and tolerate the loss of "
        f"{failure_tolerance(members)}, the same as a cluster of {members - 1}: "
        f"use {members - 1} or {members + 1}"
    )


def count_nodes(text: str) -> Counts:
    """Return the numbers in a name without checking the limits, which an inventory may exceed.

    Raises:
        ValueError: the name is invalid.
    """
    match = _TOPOLOGY.fullmatch(text)
    if not match:
        raise ValueError(
            f"invalid topology {text!r}: use 1-node, 3-master, 3-master-2-worker or 3-master-3-etcd"
        )
    masters, noun, workers, etcd = match.groups()
    counts = Counts(int(masters), int(workers or 0), int(etcd or 0))
    is_single_node = counts.masters == 1 and not workers and not etcd
    if noun == "node" and not is_single_node:
        raise ValueError(f"{text!r}: -node is valid only in 1-node; use {counts.masters}-master")
    if etcd and not counts.etcd:
        raise ValueError(f"{text!r}: for stacked etcd, omit -{etcd}-etcd")
    return counts


def parse_topology(text: str) -> Counts:
    """Parse a name such as `3-master-2-worker`, `3-master-3-etcd` or `1-node`.

    Raises:
        ValueError: the name is invalid or exceeds a limit.
    """
    counts = count_nodes(text)
    if counts.masters < 1:
        raise ValueError(f"{text!r}: a cluster needs at least one control-plane node")
    if counts.masters > MASTERS_MAX or counts.etcd > ETCD_MAX:
        raise ValueError(
            f"{text!r}: at most {MASTERS_MAX} control-plane nodes and {ETCD_MAX} etcd members"
        )
    # With external etcd, the control-plane nodes need no quorum, so any number is valid.
    members = counts.etcd or counts.masters
    if members % 2 == 0:
        raise ValueError(f"{text!r}: {quorum_arithmetic(members)}")
    if sum(counts) > NODES_MAX:
        raise ValueError(f"{text!r}: at most {NODES_MAX} nodes per lab")
    return counts
