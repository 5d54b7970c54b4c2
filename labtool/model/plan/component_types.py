"""Defines the types that describe a lab's components: where they run, how, and on which ports.

A component is a service such as etcd or the kubelet. `labtool.model.plan.components` lists them
all.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

# The default port of the kubelet's API.
KUBELET_PORT = 10250


class Role(StrEnum):
    """The role of a node."""

    MASTER = "master"
    WORKER = "worker"
    ETCD = "etcd"
    LOAD_BALANCER = "load_balancer"


# Sets of roles. CLUSTER has the roles that run a kubelet.
CLUSTER = frozenset({Role.MASTER, Role.WORKER})
MASTERS = frozenset({Role.MASTER})
ETCD_NODES = frozenset({Role.ETCD})
BALANCERS = frozenset({Role.LOAD_BALANCER})
EVERYWHERE = frozenset(Role)


class RunsAs(StrEnum):
    """How a component is started and supervised."""

    STATIC_POD = "static pod"
    SYSTEMD_UNIT = "systemd unit"
    DAEMON_SET = "DaemonSet"
    DEPLOYMENT = "Deployment"
    ENGINE = "container engine"


class Bind(StrEnum):
    """Which addresses a port listens on."""

    ANY = "every address"
    # Includes an IP family that the lab does not use.
    ANY_FAMILY = "every address of both families"
    NODE = "the node's address and loopback"
    NODE_ONLY = "the node's address"
    ANY_AND_NODE = "every address, and the node's by itself"
    LOOPBACK = "loopback"
    EACH_LOOPBACK = "loopback of each family"
    # For components that always bind to 127.0.0.1, even in IPv6-only labs.
    LOOPBACK_IPV4 = "127.0.0.1"
    LINK_LOCAL = "the node's link-local addresses"


@dataclass(frozen=True, slots=True)
class Port:
    """A port that a component listens on.

    Attributes:
        number: the port number, or 0 if the component picks a free one.
        client_certificate: clients must present a certificate signed by the right CA.
        in_kernel: the kernel itself listens, so no process owns the socket.
        family: the IP family that the lab must have for the port to be open, or "" for any.
        addresses: the addresses that `extra_args` binds it to, in place of `bind`.
        default: its number in the component table, if `extra_args` changed it.
    """

    number: int
    purpose: str
    bind: Bind
    protocol: str = "tcp"
    tls: bool = True
    client_certificate: bool = False
    in_kernel: bool = False
    family: str = ""
    addresses: tuple[str, ...] = ()
    default: int = 0


@dataclass(frozen=True, slots=True)
class Component:
    """A service that runs on a lab's nodes.

    Attributes:
        name: the upstream name, also used for its static pod, unit or workload. Unique per role.
        process: the name of the process that owns its ports, truncated to 15 characters as in the
            kernel. Empty if the kernel or the Docker daemon listens.
        where: the path of its manifest or configuration, or its workload as namespace/kind/name.
        calls: the names of the components that it connects to.
        health: a URL that returns 200 if it is healthy, or a socket. `Topology.health` fills in the
            `{address}` and `{loopback}` placeholders.
    """

    name: str
    roles: frozenset[Role]
    runs_as: RunsAs
    process: str
    where: str
    ports: tuple[Port, ...] = ()
    calls: tuple[str, ...] = ()
    health: str = ""

    def for_families(self, families: Collection[str]) -> Component:
        """Return the component with only the ports that are open for these IP families."""
        ports = tuple(port for port in self.ports if port.family in {"", *families})
        return self if ports == self.ports else replace(self, ports=ports)

    def without_calls(self, names: Collection[str]) -> Component:
        """Return the component without its connections to these components."""
        calls = tuple(name for name in self.calls if name not in names)
        return self if calls == self.calls else replace(self, calls=calls)


def workload(name: str, where: str, roles: frozenset[Role] = CLUSTER, **fields: Any) -> Component:
    """Return a component that runs as the DaemonSet or Deployment that `where` names."""
    kinds = {"daemonset": RunsAs.DAEMON_SET, "deployment": RunsAs.DEPLOYMENT}
    match = re.fullmatch(f"[^/]+/({'|'.join(kinds)})/[^/]+", where)
    if not match:
        forms = " or ".join(f"NAMESPACE/{kind}/NAME" for kind in kinds)
        raise ValueError(f"components.{name}.where must be {forms}")
    return Component(name, roles, kinds[match[1]], where=where, **fields)
