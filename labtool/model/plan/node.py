"""Defines `Node`, and how node names, addresses and etcd URLs are derived."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from labtool.model.plan.component_types import Role
from labtool.model.spec import networks, node_names

API_PORT = 6443
# Without a load balancer host, each node proxies this address to all API servers.
NODE_PROXY_PORT = 6444
NODE_PROXY_ENDPOINT = f"127.0.0.1:{NODE_PROXY_PORT}"
PEER_PORT = 2380
ETCD_DATA = "/var/lib/etcd"
CLIENT_PORT = 2379
# Each role's name prefix and address offset in the node subnet. Nodes are sorted in this order.
ROLE_LAYOUT = {
    Role.LOAD_BALANCER: (node_names.BALANCER, 5),
    Role.ETCD: (node_names.ETCD, 20),
    Role.MASTER: (node_names.MASTER, 10),
    Role.WORKER: (node_names.WORKER, 30),
}


@dataclass(frozen=True, slots=True)
class Node:
    """A node of a lab. The field names are keys in topology.json.

    Attributes:
        name: its hostname and Kubernetes node name, such as `m1` or a name from `node_names`.
        machine: its container or inventory host name, such as `3-master-m1`.
        address: its static address in the primary IP family.
        secondary: its static address in the other IP family, in a dual-stack lab.
        hostname: the host's actual hostname, if it differs from `name`. SSH only.
        become: whether commands on it need sudo. SSH only.
        listeners: ports that were in use before the lab was created, such as `tcp 22`. SSH only.
        joins: the `--initial-cluster` value that its etcd member joined with. Empty if it has no
            member, or if its member is one of the original ones.
        schedulable: whether a control-plane node runs workloads although the lab has workers.
    """

    name: str
    role: Role
    machine: str
    address: str
    secondary: str = ""
    hostname: str = ""
    become: bool = False
    listeners: tuple[str, ...] = ()
    joins: str = ""
    schedulable: bool = False

    @property
    def effective_hostname(self) -> str:
        """The hostname that its components identify themselves by, such as in leader election."""
        return self.hostname or self.name

    @property
    def addresses(self) -> tuple[str, ...]:
        """All of its static addresses, primary first."""
        return (self.address, self.secondary) if self.secondary else (self.address,)

    @property
    def url_host(self) -> str:
        """Its primary address in URL form, with brackets for IPv6."""
        return networks.in_url(self.address)


def build_node(
    lab: str, role: Role, number: int, subnets: Sequence[str], custom_names: Mapping[str, str]
) -> Node:
    """Build a node, deriving its name and addresses from its role and number."""
    prefix, offset = ROLE_LAYOUT[role]
    addresses = networks.host_addresses(subnets, offset + number)
    name = node_names.resolve(custom_names, f"{prefix}{number}")
    return Node(name, role, f"{lab}-{name}", addresses[0], "".join(addresses[1:]))


def default_name_at(node: Node, subnet: str) -> str:
    """Return the default name that belongs to a container node's role and address."""
    prefix, offset = ROLE_LAYOUT[node.role]
    before_first = ipaddress.ip_address(networks.host_addresses(networks.parts(subnet), offset)[0])
    return f"{prefix}{int(ipaddress.ip_address(node.address)) - int(before_first)}"


def initial_cluster(members: Iterable[Node]) -> str:
    """Format etcd members as the value of `--initial-cluster`."""
    return ",".join(f"{m.name}={peer_url(m)}" for m in members)


def peer_url(node: Node) -> str:
    """Return the peer URL of a node's etcd member."""
    return f"https://{node.url_host}:{PEER_PORT}"


def client_url(node: Node) -> str:
    """Return the client URL of a node's etcd member."""
    return f"https://{node.url_host}:{CLIENT_PORT}"
