"""What a component is: the words in which `labtool.plan.components` has its table."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from enum import StrEnum


class Role(StrEnum):
    """What a machine is for."""

    MASTER = "master"
    WORKER = "worker"
    ETCD = "etcd"
    LOAD_BALANCER = "load_balancer"


CLUSTER = frozenset({Role.MASTER, Role.WORKER})
MASTERS = frozenset({Role.MASTER})
ETCD_NODES = frozenset({Role.ETCD})
BALANCERS = frozenset({Role.LOAD_BALANCER})
EVERYWHERE = frozenset(Role)


class RunsAs(StrEnum):
    """Who starts a component and keeps it alive."""

    STATIC_POD = "static pod"
    SYSTEMD_UNIT = "systemd unit"
    DAEMON_SET = "DaemonSet"
    DEPLOYMENT = "Deployment"
    ENGINE = "container engine"


class Bind(StrEnum):
    """Which addresses a port listens on."""

    ANY = "every address"
    # Of a family that the lab lacks, too.
    ANY_FAMILY = "every address of both families"
    NODE = "the node's address and loopback"
    NODE_ONLY = "the node's address"
    ANY_AND_NODE = "every address, and the node's by itself"
    LOOPBACK = "loopback"
    EACH_LOOPBACK = "loopback of each family"
    # Of programs that know no other, in labs with IPv6 alone too.
    LOOPBACK_IPV4 = "127.0.0.1"
    LINK_LOCAL = "the node's link-local addresses"


@dataclass(frozen=True, slots=True)
class Port:
    """One listening port.

    Attributes:
        number: the port; 0 where the program takes any free one.
        client_certificate: a client without a certificate of the right CA gets nowhere.
        in_kernel: the kernel itself listens, so no process owns the socket.
        family: the address family without which nobody listens; empty for either.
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
    """One program of a lab.

    Attributes:
        name: its upstream name, and the static pod's, unit's or workload's name; once a role.
        check: the first word of its check ids.
        process: the process name that owns its ports (15 characters, as the kernel cuts it);
            empty where the kernel itself or the engine listens.
        where: the folder of the manifest or the unit's file on the node.
        calls: names of components it opens connections to.
        health: a URL that answers 200, or a socket; `{address}` is the node's and `{loopback}` the
            lab's (labtool.plan.topology.Topology.health).
    """

    name: str
    check: str
    roles: frozenset[Role]
    runs_as: RunsAs
    process: str
    where: str
    ports: tuple[Port, ...] = ()
    calls: tuple[str, ...] = ()
    health: str = ""

    def among(self, families: Collection[str]) -> Component:
        """The same, with the ports that it has in a lab with these address families."""
        ports = tuple(port for port in self.ports if port.family in {"", *families})
        return self if ports == self.ports else replace(self, ports=ports)
