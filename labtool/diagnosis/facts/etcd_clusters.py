"""Groups the observed etcd members into clusters, and matches member lists to nodes.

A member that responds is matched by its ID. Names and URLs serve only for one that does not,
because etcd ignores its bootstrap flags once it has data.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from labtool.clients.etcd.responses import Member, Status, members_of
from labtool.diagnosis.facts.model import API, ETCD
from labtool.diagnosis.facts.observation import NodeFacts, Observation
from labtool.model.plan import etcd_access
from labtool.model.plan.etcd_urls import endpoints, remote_endpoints
from labtool.model.plan.node import Node, peer_url
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import is_loopback

_NO_ID = "0"


@dataclass(frozen=True, slots=True)
class Cluster:
    """One etcd cluster.

    Attributes:
        statuses: the status of each member that responds, by node.
        members: the member list. Empty if it is unknown.
        by_node: the entries of that list that belong to a known node.
    """

    statuses: dict[str, Status]
    members: tuple[Member, ...]
    by_node: dict[str, Member]

    @property
    def nodes(self) -> set[str]:
        """The nodes that respond as its members, or are in its member list."""
        return {*self.statuses, *self.by_node}

    @property
    def voters(self) -> list[str]:
        """The node of each voting member, or else the member's name."""
        nodes = {member: node for node, member in self.by_node.items()}
        return [nodes.get(member, str(member)) for member in self.members if not member.learner]


@dataclass(frozen=True, slots=True)
class Clusters:
    """All clusters of an observation.

    Attributes:
        main: the cluster that stores Kubernetes' objects. It is empty if no member responds.
        separate: the status of each member that should belong to it but does not, by node.
        others: the clusters with another purpose, such as storing Events.
    """

    main: Cluster
    separate: dict[str, Status]
    others: tuple[Cluster, ...]

    def of_node(self, node: str) -> Cluster:
        """Return the cluster that a node's member should belong to."""
        return next((cluster for cluster in self.others if node in cluster.nodes), self.main)


def status_of(facts: NodeFacts) -> Status | None:
    """Return the status of a node's etcd member, or None if it did not respond."""
    return Status.read(facts.etcd["status"]) if facts.etcd and "status" in facts.etcd else None


def find(topology: Topology, observation: Observation) -> Clusters:
    """Return the clusters that the responding members form."""
    clusters = [_cluster(topology, observation, statuses) for statuses in _groups(observation)]
    in_use = nodes_in_use(topology)
    # An alias or a load balancer can hide which members the API servers use.
    expected = in_use or {node.name for node in topology.etcd_members}
    main = max(
        (cluster for cluster in clusters if cluster.nodes & expected),
        key=lambda cluster: (len(cluster.nodes & expected), len(cluster.statuses)),
        default=Cluster({}, (), {}),
    )
    separate: dict[str, Status] = {}
    others = []
    for cluster in (cluster for cluster in clusters if cluster is not main):
        if cluster.statuses.keys() & (in_use | main.nodes):
            separate |= cluster.statuses
        else:
            others.append(cluster)
    return Clusters(main, separate, tuple(others))


def nodes_in_use(topology: Topology) -> set[str]:
    """Return the nodes whose member is known to be in an API server's `--etcd-servers`."""
    if topology.is_lab:
        return {node.name for node in topology.etcd_members}
    nodes = set()
    for server in topology.masters:
        urls = topology.flags(server, API).get("etcd-servers", "")
        used = {(server.address if is_loopback(h) else h, port) for h, port in endpoints(urls)}
        nodes |= {
            n.name for n in topology.etcd_members if used & etcd_access.etcd_endpoints(topology, n)
        }
    return nodes


def advertised_peer_urls(topology: Topology, node: Node) -> str:
    """Return the peer URLs in a member's configuration, or "" if they are unknown."""
    if topology.is_lab:
        return peer_url(node)
    return topology.flags(node, ETCD).get("initial-advertise-peer-urls", "")


def _member_list(facts: NodeFacts) -> tuple[Member, ...]:
    return members_of((facts.etcd or {}).get("members", {}))


def _groups(observation: Observation) -> Iterator[dict[str, Status]]:
    """Yield the statuses of each cluster's responding members, by node."""
    groups: dict[tuple[str, str], dict[str, Status]] = {}
    for node, facts in observation.nodes.items():
        status = status_of(facts)
        if status is None or status.cluster == _NO_ID:
            continue
        # --force-new-cluster keeps the cluster ID, but removes the other members from the list.
        is_alone = len(_member_list(facts)) == 1
        groups.setdefault((status.cluster, node if is_alone else ""), {})[node] = status
    yield from groups.values()


def _cluster(topology: Topology, observation: Observation, statuses: dict[str, Status]) -> Cluster:
    newest_first = sorted(statuses, key=lambda node: -statuses[node].applied)
    lists = (_member_list(observation.nodes[node]) for node in newest_first)
    members = next(filter(None, lists), ())
    by_id = {member.id: member for member in members}
    by_node = {node: by_id[s.member] for node, s in statuses.items() if s.member in by_id}
    for node in topology.etcd_members:
        if node.name in by_node:
            continue
        unclaimed = [member for member in members if member not in by_node.values()]
        matches = [member for member in unclaimed if _has_address_of(topology, node, member)]
        # The members of two clusters can have the same names.
        if status_of(observation.nodes.get(node.name, NodeFacts())) is None:
            name = topology.flags(node, ETCD).get("name", node.name)
            matches += [member for member in unclaimed if member.name == name]
        if matches:
            by_node[node.name] = matches[0]
    return Cluster(statuses, members, by_node)


def _has_address_of(topology: Topology, node: Node, member: Member) -> bool:
    own = etcd_access.etcd_endpoints(topology, node) | endpoints(
        advertised_peer_urls(topology, node)
    )
    return bool(own & remote_endpoints(*member.peer_urls, *member.client_urls))


def members_without_node(topology: Topology, cluster: Cluster) -> Iterator[Member]:
    """Yield the members that are known to run on none of the nodes."""
    servers = (topology.flags(node, API).get("etcd-servers", "") for node in topology.masters)
    hosts_in_use = {host for host, _ in remote_endpoints(*servers)}
    are_nodes_matched = all(node.name in cluster.by_node for node in topology.etcd_members)
    for member in cluster.members:
        if member in cluster.by_node.values():
            continue
        if any(host in hosts_in_use for host, _ in endpoints(*member.peer_urls, member.client)):
            continue  # the inventory omits this external member
        # Otherwise, it may run on a node that could not be queried.
        if not member.name or topology.is_lab or are_nodes_matched:
            yield member


def former_node(topology: Topology, observation: Observation) -> str:
    """Return the name of a member whose node is gone, or ""."""
    members = members_without_node(topology, find(topology, observation).main)
    return next((member.name for member in members if member.name), "")
