"""The `node_names` of lab.yaml, and the rules for the names of container nodes.

Every node has a default name, such as `m1`, which stands for its role and number and determines
its address. `node_names` maps default names to the names that the nodes have instead.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any

from labtool.model.spec import names
from labtool.model.spec.topology_name import ETCD_MAX, MASTERS_MAX, NODES_MAX, Counts

# The prefixes of default names.
MASTER, WORKER, ETCD, BALANCER = "m", "w", "e", "lb"
# The highest number of each prefix.
LIMITS = {MASTER: MASTERS_MAX, WORKER: NODES_MAX, ETCD: ETCD_MAX, BALANCER: 2}
_DEFAULT = re.compile(rf"({'|'.join(LIMITS)})([1-9]\d?)")
_NAME = re.compile(r"[a-z]([a-z0-9-]*[a-z0-9])?")
_RESERVED = {
    name: reason
    for reason, reserved in {
        "it resolves to a special address": "localhost ip6-localhost ip6-loopback ip6-localnet "
        "ip6-mcastprefix ip6-allnodes ip6-allrouters",
        "it selects a group of nodes": "all balancers bootstrap cluster etcd masters nodes workers",
        "YAML does not read it as a string": "y n yes no on off true false null",
        "`labtool certs` uses it for your computer": "host",
        "saves use a container with this name": "files",
    }.items()
    for name in reserved.split()
}


def prefix_of(name: str) -> str:
    """Return the prefix of a default name, or "" for any other name.

    >>> prefix_of("lb1"), prefix_of("node01")
    ('lb', '')
    """
    match = _DEFAULT.fullmatch(name)
    return match[1] if match else ""


def defaults(counts: Counts, balancers: int = 0) -> list[str]:
    """Return the default names of a new lab, in the order in which a list names the nodes.

    >>> defaults(Counts(masters=3, workers=1), balancers=1)
    ['m1', 'm2', 'm3', 'w1', 'lb1']
    """
    totals = {MASTER: counts.masters, WORKER: counts.workers, ETCD: counts.etcd}
    totals[BALANCER] = balancers if counts.masters > 1 else 0
    return [f"{prefix}{n + 1}" for prefix, total in totals.items() for n in range(total)]


def resolve(custom: Mapping[str, str], name: str) -> str:
    """Return a node's actual name, given that name or its default name."""
    return custom.get(name, name)


def default_of(custom: Mapping[str, str], name: str) -> str:
    """Return a node's default name, given that name or its actual name."""
    return next((default for default, actual in custom.items() if actual == name), name)


def parse(value: Any, nodes: list[str]) -> Any:
    """Convert `a,b`, `m1=a,w1=b` or a list of either into a mapping. Other values are unchanged.

    Args:
        value: the user's input.
        nodes: the lab's default names, in the order of `defaults`.

    Raises:
        ValueError: the entries cannot be assigned to the nodes.
    """
    if isinstance(value, str):
        value = value.split(",") if value.strip() else []
    if not isinstance(value, list | tuple) or not all(isinstance(item, str) for item in value):
        return value
    entries = [item.strip() for item in value]
    pairs = [
        (key.strip(), name) for key, equals, name in (e.partition("=") for e in entries) if equals
    ]
    if len(pairs) == len(entries):
        if len(dict(pairs)) < len(pairs):
            raise ValueError("a node is listed twice; give each node one name")
        return dict(pairs)
    if pairs:
        raise ValueError("use either NAME,NAME or m1=NAME,w1=NAME, not both")
    # Names for the load balancers are optional, because a topology does not list them.
    required = [node for node in nodes if prefix_of(node) != BALANCER]
    if not len(required) <= len(entries) <= len(nodes):
        raise ValueError(
            f"the list has {len(entries)} {'name' if len(entries) == 1 else 'names'}, but the "
            f"nodes are {', '.join(nodes)}; list one name for each, or name only some as in m1=NAME"
        )
    return dict(zip(nodes, entries, strict=False))


def validate(custom: Mapping[str, str], lab: str) -> dict[str, str]:
    """Return the entries that change a name. An entry may be for a node that is added later.

    Raises:
        ValueError: a key is not a default name, or a name is invalid or ambiguous.
    """
    for default in custom:
        match = _DEFAULT.fullmatch(default)
        if not match or int(match[2]) > LIMITS[match[1]]:
            raise ValueError(
                f"unknown node {default[:80]!r}; use default names as keys, as in "
                "{m1: controlplane, w1: node01}"
            )
    changed = {default: name for default, name in custom.items() if name != default}
    for default, name in changed.items():
        others = [other for key, other in changed.items() if key != default]
        if error := name_error(name, lab, others):
            raise ValueError(f"{default}: {error}")
    return changed


def name_error(name: str, lab: str, taken: Collection[str]) -> str:
    """Return the reason why a node cannot have this custom name, or "" if it can.

    Args:
        name: the requested name.
        lab: the lab's name.
        taken: the names of the lab's other nodes.
    """
    # The container's name, `<lab>-<node>`, is a DNS label too.
    limit = min(names.KUBELET_NAME_MAX, names.LABEL_MAX - len(f"{lab}-"))
    if len(name) > limit:
        return f"the name has {len(name)} characters; in lab {lab}, use at most {limit}"
    if not _NAME.fullmatch(name):
        better = names.suggestion(name)
        return (
            f"invalid node name {name!r}: use lowercase letters a-z, digits and hyphens, starting "
            "with a letter and ending with a letter or digit"
            + (f"; try {better!r}" if _NAME.fullmatch(better) else "")
        )
    if reason := _conflict(name, lab, taken):
        return f"cannot name a node {name!r}: {reason}"
    return ""


def _conflict(name: str, lab: str, taken: Collection[str]) -> str:
    """Return what else a well-formed name already means, or ""."""
    if name in _RESERVED:
        return _RESERVED[name]
    if prefix_of(name):
        return "it is the default name of another node"
    if name in taken:
        return "another node has the same name"
    if name == lab:
        return "it is the lab's name, and commands accept both in the same position"
    unprefixed = name.removeprefix(f"{lab}-")
    if prefix_of(unprefixed) or unprefixed in taken or f"{lab}-{name}" in taken:
        return f"commands also accept {lab}-NODE, so the name would refer to two nodes"
    return ""


def for_added_node(custom: Mapping[str, str], default: str, lab: str) -> str:
    """Choose the name of a node that is added to a lab.

    It is the name in `node_names`, or else continues the custom names of the node's role.

    >>> for_added_node({"m1": "controlplane", "w1": "node01"}, "w2", "lab")
    'node02'
    >>> for_added_node({"m1": "controlplane"}, "m4", "lab")
    'controlplane4'
    >>> for_added_node({"m1": "controlplane"}, "w1", "lab")
    'w1'
    """
    prefix = prefix_of(default)
    number = int(default.removeprefix(prefix))
    peers = {int(k.removeprefix(prefix)): v for k, v in custom.items() if prefix_of(k) == prefix}
    if default in custom or not peers:
        return resolve(custom, default)
    last = peers[max(peers)]
    stem = last.rstrip("0123456789")
    digits = last.removeprefix(stem)
    first = int(digits) + 1 if digits else number
    taken = list(custom.values())
    for suffix in range(first, first + len(taken) + 1):  # one more than can be taken
        candidate = stem + str(suffix).zfill(len(digits))
        if not name_error(candidate, lab, taken):
            return candidate
    return default
