"""Gives each host of an Ansible inventory exactly one role in a lab.

An inventory may list a host under several roles, or describe a cluster that labtool cannot build.
The resulting `HostRoles` therefore includes a message for each unused host and each deviation.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from labtool.errors import UsageError
from labtool.model.plan.component_types import Role
from labtool.model.plan.node import ROLE_LAYOUT
from labtool.model.plan.topology import Topology
from labtool.model.spec.topology_name import quorum_arithmetic
from labtool.provision.providers.remote.groups import (
    ROLE_VARIABLES,
    Groups,
    describe_unused,
    standard_roles,
)

# The host variables that a layout depends on.
VARIABLES = ("ansible_host", "node_address", "node_name", "ip", *ROLE_VARIABLES)


class MissingRoleError(UsageError):
    """The inventory has no host for a required role, such as `control-plane`."""

    def __init__(self, groups: Groups, role: str) -> None:
        names = ", ".join(name for name, hosts in groups.hosts.items() if hosts)
        option = groups.option.format("NAME").replace("ROLE", role)
        super().__init__(
            f"no {role} hosts found; the inventory has the groups {names or '(none)'}",
            next_step=f"select a group or a host with {option} (docs/labs/ssh.md)",
        )


@dataclass(frozen=True, slots=True)
class HostRoles:
    """The use of each host in an inventory.

    Attributes:
        roles: the role of each host of the lab, sorted by role.
        unused: the reason why each other host is not part of the lab.
        notices: the ways in which the lab differs from the inventory.
        schedulable: the control-plane hosts that run workloads although the lab has workers.
        addresses: the node IPs that the inventory sets.
    """

    roles: Mapping[str, Role]
    unused: Mapping[str, str]
    notices: tuple[str, ...] = ()
    schedulable: frozenset[str] = frozenset()
    addresses: Mapping[str, str] = field(default_factory=dict)

    @property
    def warnings(self) -> tuple[str, ...]:
        """The messages for the user."""
        return (*describe_unused(self.unused), *self.notices)


def of_cluster(groups: Groups, existing: Topology | None = None) -> HostRoles:
    """Return the layout of a Kubernetes cluster.

    Raises:
        UsageError: the groups are ambiguous, or have no control-plane host.
    """
    if original := _existing_layout(groups, existing, standard_roles(groups.hosts)):
        return original
    members = groups.members()
    masters, etcd, workers = (members[role] for role in (Role.MASTER, Role.ETCD, Role.WORKER))
    if not masters:
        raise MissingRoleError(groups, "control-plane")
    roles, unused, notices = _place_etcd(masters, etcd, workers)
    roles |= {host: Role.WORKER for host in workers if host not in roles}
    notices += _even_etcd_notices(roles)
    balancers = members[Role.LOAD_BALANCER]
    if len(balancers) == 1 and balancers[0] not in roles:
        roles[balancers[0]] = Role.LOAD_BALANCER
    elif balancers:
        reason = "only a single, dedicated load balancer is supported; a lab also works without one"
        unused |= {host: reason for host in balancers if host not in roles}
        if shared := [host for host in balancers if host in roles]:
            notices.append(f"not using {', '.join(shared)} as a load balancer: {reason}")
    schedulable: frozenset[str] = frozenset()
    if Role.WORKER in roles.values():
        schedulable = frozenset(host for host in workers if roles[host] is Role.MASTER)
    # The specific reasons from above replace general ones, such as "not in any group".
    reasons = {host: unused.get(host, general) for host, general in groups.unused(roles).items()}
    layout = HostRoles(roles, unused=reasons, notices=tuple(notices), schedulable=schedulable)
    return _with_addresses(layout, groups, existing)


def of_etcd(groups: Groups, existing: Topology | None = None) -> HostRoles:
    """Return the layout of an etcd cluster without Kubernetes."""
    standard = dict.fromkeys(groups.hosts.get("etcd", ()), Role.ETCD)
    if original := _existing_layout(groups, existing, standard):
        return original
    members = groups.members()
    roles = dict.fromkeys(members[Role.ETCD], Role.ETCD)
    if not roles:
        raise MissingRoleError(groups, "etcd")
    others = (host for hosts in members.values() for host in hosts if host not in roles)
    unused = groups.unused(roles) | dict.fromkeys(others, "not in an etcd group")
    return _with_addresses(HostRoles(roles, unused), groups, existing)


def _even_etcd_notices(roles: Mapping[str, Role]) -> list[str]:
    """Point out an even number of etcd members, which tolerates no more failures than one fewer."""
    etcd_role = Role.ETCD if Role.ETCD in roles.values() else Role.MASTER
    member_count = list(roles.values()).count(etcd_role)
    return [quorum_arithmetic(member_count)] if member_count % 2 == 0 else []


class _Placement(NamedTuple):
    """The control-plane and etcd hosts, with fields as in `HostRoles`."""

    roles: dict[str, Role]
    unused: dict[str, str]
    notices: list[str]


def _place_etcd(masters: list[str], etcd: list[str], workers: list[str]) -> _Placement:
    """Put etcd on its listed hosts if none has another role, or else on the control plane."""
    roles = dict.fromkeys(masters, Role.MASTER)
    if {*masters, *workers}.isdisjoint(etcd):
        return _Placement(roles | dict.fromkeys(etcd, Role.ETCD), unused={}, notices=[])
    reason = "etcd runs either on all control-plane nodes or on dedicated hosts"
    outside_control_plane, notices = [host for host in etcd if host not in masters], []
    # Kubespray often has two control-plane hosts and three members. Two would tolerate no failure.
    if outside_control_plane and len(masters) % 2 == 0:
        notices.append(
            f"also running the control plane on {outside_control_plane[0]}, an etcd host: "
            f"{reason}, and an even number of members ({len(masters)}) tolerates no more failures "
            f"than {len(masters) - 1}"
        )
        roles[outside_control_plane.pop(0)] = Role.MASTER
    if added := [host for host in masters if host not in etcd]:
        notices.append(f"also running etcd on {', '.join(added)}: {reason}")
    if skipped := [host for host in outside_control_plane if host in workers]:
        notices.append(f"not running etcd on {', '.join(skipped)}: {reason}")
    return _Placement(roles, unused=dict.fromkeys(outside_control_plane, reason), notices=notices)


def _existing_layout(
    groups: Groups, existing: Topology | None, roles: Mapping[str, Role]
) -> HostRoles | None:
    """Return the layout of an existing lab, if the standard groups describe exactly that lab.

    Earlier releases ignored all other groups, and their labs must not gain hosts from them.
    """
    if not existing or roles != {node.machine: node.role for node in existing.nodes}:
        return None
    unused = dict.fromkeys(groups.unused(roles), f"not part of the existing lab {existing.name}")
    return _with_addresses(HostRoles(roles, unused), groups, existing)


def _with_addresses(layout: HostRoles, groups: Groups, existing: Topology | None) -> HostRoles:
    """Sort the hosts and add their addresses. `node_address` takes precedence over `ip`."""
    assigned = {node.machine: node.address for node in existing.nodes} if existing else {}
    addresses, notices = {}, list(layout.notices)
    for host in layout.roles:
        variables = groups.variables.get(host, {})
        ip = variables.get("ip", "")
        if address := variables.get("node_address"):
            addresses[host] = address
        elif ip and not _is_ipv4(ip):
            notices.append(f"{host}: ignoring ip={ip}, which is not an IPv4 address")
        elif ip:
            addresses[host] = assigned.get(host, ip)
            if addresses[host] != ip:
                notices.append(f"{host}: ignoring ip={ip}, because the lab uses {assigned[host]}")
    order = list(ROLE_LAYOUT)
    roles = dict(sorted(layout.roles.items(), key=lambda item: order.index(item[1])))
    return HostRoles(roles, layout.unused, tuple(notices), layout.schedulable, addresses)


def _is_ipv4(text: str) -> bool:
    try:
        ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return True
