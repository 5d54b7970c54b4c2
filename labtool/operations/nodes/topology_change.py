"""Computes the `Topology` (a lab's node list and settings) after a node is added or removed.

It also rejects changes that the lab cannot support. Nothing here touches the running lab.

Every node has a *default name*, such as `w2`, whose number determines its address. The mapping
`custom` gives some default names another name, as in `{"w2": "gpu"}`.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from labtool.errors import UsageError
from labtool.model.plan.components import Role
from labtool.model.plan.node import ROLE_LAYOUT, Node, build_node, default_name_at, initial_cluster
from labtool.model.plan.planning import with_spec
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml, networks, node_names
from labtool.model.spec.topology_name import NODES_MAX, parse_topology
from labtool.operations.nodes import voter_change


def runs_etcd(topology: Topology, node: Node) -> bool:
    """Return whether nodes with this node's role run an etcd member in this lab."""
    return node.role is (Role.ETCD if topology.etcd_external else Role.MASTER)


def next_nodes(topology: Topology, role: Role, count: int, names: Sequence[str] = ()) -> list[Node]:
    """Plan new nodes of a role, using the lowest free numbers and their addresses.

    Args:
        topology: the lab.
        role: the role of the new nodes.
        count: the number of new nodes.
        names: a name for each new node. By default, names continue those of the role.

    Raises:
        UsageError: the lab does not support the role, a node limit would be exceeded, or a name
            is not valid.
    """
    _check_role(topology, role)
    prefix = ROLE_LAYOUT[role][0]
    limit = node_names.LIMITS[prefix]
    taken = {topology.default_name(n) for n in topology.nodes}
    numbered = [f"{prefix}{number}" for number in range(1, limit + 1)]
    free = [name for name in numbered if name not in taken]
    capacity = NODES_MAX - len([n for n in topology.nodes if n.role is not Role.LOAD_BALANCER])
    room = min(len(free), capacity)
    if count > room:
        raise UsageError(
            f"lab {topology.name} has room for {room} more: the limits are "
            f"{limit} {role.value} nodes and {NODES_MAX} nodes in total"
        )
    custom = topology.node_names
    nodes = []
    # The original nodes keep their names, so that the lab still matches its lab.yaml.
    original = node_names.defaults(parse_topology(topology.spec.topology))
    for name in names or [""] * count:
        if name:
            default = _default_name_for(topology, name, free, custom, original)
            custom[default] = name
        else:
            default = free[0]
            if default not in original:
                custom[default] = node_names.for_added_node(custom, default, topology.name)
        free.remove(default)
        number = int(default.removeprefix(prefix))
        subnets = networks.parts(topology.subnet)
        nodes.append(build_node(topology.name, role, number, subnets, custom))
    return nodes


def _default_name_for(
    topology: Topology,
    name: str,
    free: Sequence[str],
    custom: Mapping[str, str],
    original: Collection[str],
) -> str:
    """Choose the free default name, and so the address, of a node with a requested name."""
    for default in free:
        if node_names.resolve(custom, default) == name:
            return default
    # No free address is reserved for this name, so take one that is reserved for none.
    taken = [*custom.values(), *(n.name for n in topology.nodes)]
    if error := node_names.name_error(name, topology.name, taken):
        raise UsageError(error, next_step="choose another name, or omit --name")
    for default in free:
        if default not in custom and default not in original:
            return default
    available = ", ".join(node_names.resolve(custom, default) for default in free)
    raise UsageError(
        f"cannot add a node named {name}: every free address in lab {topology.name} is reserved "
        "for another name",
        next_step=f"omit --name, or use one of these names: {available}",
    )


def _check_role(topology: Topology, role: Role) -> None:
    if role is Role.MASTER and not (topology.balancers or topology.has_kube_vip):
        raise UsageError(
            f"cannot add a control-plane node: lab {topology.name} has no load balancer",
            next_step="labtool create 3-master --name another",
        )
    if role is Role.ETCD and not topology.etcd_external:
        raise UsageError(
            f"lab {topology.name} uses stacked etcd, which runs on the control-plane nodes",
            next_step="labtool node add control-plane",
        )


def with_node(topology: Topology, node: Node) -> Topology:
    """Return the topology with a node added in sort order."""
    if runs_etcd(topology, node):
        node = replace(node, joins=initial_cluster(_sort_nodes([*topology.etcd_members, node])))
    if node.name != (default := default_name_at(node, topology.subnet)):
        custom = topology.node_names | {default: node.name}
        topology = replace(topology, spec=replace(topology.spec, node_names=custom))
    return _with_nodes(topology, [*topology.nodes, node])


def without_node(topology: Topology, node: Node) -> Topology:
    """Return the topology with a node removed."""
    return _with_nodes(topology, [n for n in topology.nodes if n.name != node.name])


def _with_nodes(topology: Topology, nodes: Sequence[Node]) -> Topology:
    """Return the topology with these nodes and with matching API server certificate SANs."""
    spec = lab_yaml.build(topology.spec.as_dict(), f"the configuration of lab {topology.name}")
    return with_spec(replace(topology, nodes=_sort_nodes(nodes)), spec)


def _sort_nodes(nodes: Sequence[Node]) -> tuple[Node, ...]:
    """Sort nodes by role, then by number, as in a newly created lab."""
    roles = list(ROLE_LAYOUT)
    return tuple(
        sorted(nodes, key=lambda n: (roles.index(n.role), int(ipaddress.ip_address(n.address))))
    )


def check_removal(topology: Topology, node: Node, alive: Sequence[str]) -> None:
    """Check that a node can be removed.

    Args:
        topology: the lab.
        node: the node to remove.
        alive: the names of the etcd members that respond.

    Raises:
        UsageError: the lab cannot run without the node.
    """
    if node.role is Role.LOAD_BALANCER:
        raise UsageError(f"{node.name} is a load balancer and cannot be removed")
    if topology.masters == (node,):
        raise UsageError(
            f"cannot remove {node.name}, the last control-plane node of lab {topology.name}",
            next_step=f"to delete the whole lab: labtool delete {topology.name}",
        )
    if runs_etcd(topology, node):
        voters = [m.name for m in topology.etcd_members]
        if reason := voter_change.removal_error(voters, alive, node.name):
            raise UsageError(reason, next_step=f"labtool start {topology.name}")
