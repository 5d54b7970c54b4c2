"""Rules about comparing what each etcd member reports about itself."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

from labtool.clients.etcd import advice
from labtool.clients.etcd.responses import Status
from labtool.diagnosis import commands
from labtool.diagnosis.facts import etcd_clusters, etcd_data
from labtool.diagnosis.facts.etcd_clusters import Cluster, Clusters
from labtool.diagnosis.facts.model import API, ETCD, EVERYTHING, Part
from labtool.diagnosis.facts.observation import NodeFacts, Observation
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.model.plan.etcd_urls import endpoints
from labtool.model.plan.topology import Topology
from labtool.provision.providers import join_names

_MIB = 1 << 20
# A busy member can apply some entries between reading its revision and its index.
_REVISION_SKEW = 20
_ALARM_TERMS = ("database space exceeded", "corrupt cluster")
_AUTH_TERMS = ("etcdserver: permission denied", "etcdserver: user name is empty")


def findings(topology: Topology, observation: Observation) -> Iterator[Finding]:
    """Yield the findings about the etcd cluster as a whole."""
    clusters = etcd_clusters.find(topology, observation)
    main = clusters.main
    for node in clusters.separate:
        yield _separate_cluster(topology, observation, clusters, node)
    for cluster in (main, *clusters.others):
        yield from _alarms(topology, cluster.statuses)
    # A single member works with any peer URL, such as the default of a restore.
    is_single = len(main.members) == len(topology.etcd_members) == 1
    if main.members and topology.creates_cluster and not is_single:
        yield from _unlisted_nodes(topology, observation, clusters)
        yield from _members_without_node(topology, main)
        yield from _changed_peer_urls(topology, observation, main)
        yield from _former_data(topology, observation, clusters)
    yield from _diverged_members(topology, main)
    yield from _denied_requests(topology, observation)
    yield from _lost_data(topology, observation)
    yield from _damaged_data(topology, observation, clusters)


def _separate_cluster(
    topology: Topology, observation: Observation, clusters: Clusters, node: str
) -> Finding:
    status, names = clusters.separate[node], join_names(list(clusters.main.statuses))
    peer, peer_status = next(iter(clusters.main.statuses.items()))
    difference = f"its cluster ID is {status.cluster}, but that of {names} is {peer_status.cluster}"
    reason = "a snapshot is restored on only one member"
    if status.cluster == peer_status.cluster:
        difference = f"its member list lacks {names}"
        reason = "a member is started with --force-new-cluster"
    fix = advice.keep_data(topology)
    if repair := etcd_data.repair(topology, observation, clusters, node):
        fix = f"to keep the data of {names}: {repair}"
    return Finding(
        "etcd-separate-cluster",
        Weight.FAULT,
        f"{node} runs a separate etcd cluster: {difference}",
        (Part(ETCD, node), EVERYTHING),
        node,
        commands.etcd(topology, "status"),
        details=(
            f"{node} is at revision {status.revision}, and {peer} at {peer_status.revision}.",
            f"This happens if {reason}.",
        ),
        down=True,
        advice=fix,
        actual=status.cluster,
        expected=peer_status.cluster,
    )


def _alarms(topology: Topology, statuses: dict[str, Status]) -> Iterator[Finding]:
    for alarm in dict.fromkeys(alarm for status in statuses.values() for alarm in status.alarms):
        node, status = max(statuses.items(), key=lambda item: item[1].size / (item[1].quota or 1))
        what = f"etcd has raised the {alarm} alarm, and rejects writes"
        if alarm == "NOSPACE":
            quota = f" of --quota-backend-bytes={status.quota}" if status.quota else ""
            what += f": the database on {node} has {status.size / _MIB:.1f} MiB{quota}"
        command = commands.etcd(topology, "alarm")
        parts = (Part(ETCD, node if len(topology.etcd_members) == 1 else ""), EVERYTHING)
        yield Finding(
            "etcd-alarm",
            Weight.FAULT,
            what,
            parts,
            "",
            command,
            terms=_ALARM_TERMS,
            details=status.errors[:1],
            advice=command if topology.is_lab else advice.runbook(topology),
            actual=alarm,
        )


def _unlisted_nodes(
    topology: Topology, observation: Observation, clusters: Clusters
) -> Iterator[Finding]:
    main = clusters.main
    # A member with an unknown name and address could be running on any node that is down.
    is_list_matched = topology.is_lab or len(main.by_node) == len(main.members)
    unlisted = etcd_clusters.nodes_in_use(topology) - {*main.by_node, *clusters.separate}
    for node in sorted(unlisted):
        if not (is_list_matched or etcd_data.was_removed(observation.nodes.get(node, NodeFacts()))):
            continue
        listed = join_names(sorted(map(str, main.members)))
        yield Finding(
            "etcd-member-unlisted",
            Weight.FAULT,
            f"the etcd member list lacks {node}: it has only {listed}",
            (Part(ETCD, node),),
            node,
            commands.etcd(topology, "status"),
            down=True,
            advice=etcd_data.repair(topology, observation, clusters, node),
            expected=node,
        )


def _members_without_node(topology: Topology, cluster: Cluster) -> Iterator[Finding]:
    for member in etcd_clusters.members_without_node(topology, cluster):
        yield Finding(
            "etcd-member-unknown",
            Weight.DEFECT,
            f"etcd has a member {member} at {member.peer}, which is not one of the nodes",
            (Part(ETCD),),
            "",
            commands.etcd(topology, "status"),
            terms=member.peer_urls,
            outlook="" if member.learner else "it counts towards the quorum",
            actual=member.peer,
        )


def _changed_peer_urls(
    topology: Topology, observation: Observation, cluster: Cluster
) -> Iterator[Finding]:
    configured_urls = {
        node.name: etcd_clusters.advertised_peer_urls(topology, node)
        for node in topology.etcd_members
    }
    for node, member in cluster.by_node.items():
        configured = configured_urls.get(node)
        if not configured or endpoints(configured) & endpoints(*member.peer_urls):
            continue
        if etcd_data.is_damaged(observation.nodes.get(node, NodeFacts())):
            continue  # correcting the URL would not bring its data back
        # Both URLs may lead to the same port.
        yield Finding(
            "etcd-peer-url",
            Weight.CHANGE,
            f"the etcd member list has {member.peer} for {node}, whose flags have {configured}",
            (Part(ETCD, node),),
            node,
            commands.etcd(topology, "status"),
            terms=member.peer_urls,
            actual=member.peer,
            expected=configured,
        )


def _former_data(
    topology: Topology, observation: Observation, clusters: Clusters
) -> Iterator[Finding]:
    """Yield the nodes that were added to etcd again, but kept the data of their removed member."""
    for node in clusters.main.by_node:
        facts = observation.nodes.get(node, NodeFacts())
        if etcd_data.has_started(clusters.main, node) or not etcd_data.was_removed(facts):
            continue
        what = (
            f"{node} was added to etcd again, but its data directory belongs to the removed member"
        )
        repair = etcd_data.repair(topology, observation, clusters, node)
        yield _unusable_data(topology, "etcd-former-data", what, node, repair)


def _unusable_data(topology: Topology, id_: str, what: str, node: str, repair: str) -> Finding:
    """Return the finding for a member that cannot start with its data directory."""
    return Finding(
        id_,
        Weight.DEFECT,
        what,
        (Part(ETCD, node),),
        node,
        commands.logs(topology, node, ETCD),
        advice=repair or advice.keep_data(topology),
    )


def _diverged_members(topology: Topology, cluster: Cluster) -> Iterator[Finding]:
    """Yield two members with different data. The same log entries give the same revision."""
    pairs = itertools.permutations(cluster.statuses.items(), 2)
    for (node, status), (other, ahead) in pairs:
        if status.applied < ahead.applied or ahead.revision - status.revision <= _REVISION_SKEW:
            continue
        yield Finding(
            "etcd-data-differs",
            Weight.DEFECT,
            f"etcd on {node} and {other} has different data: {node} has applied every log entry "
            f"that {other} has, but is at revision {status.revision} instead of {ahead.revision}",
            (Part(ETCD), Part(API), EVERYTHING),
            "",
            commands.etcd(topology, "status"),
            details=("This happens if the members are restored from different snapshots.",),
            outlook="the API servers give different answers",
            advice=f"compare their hashes: labtool etcd check {topology.selector}",
        )
        return


def _damaged_data(
    topology: Topology, observation: Observation, clusters: Clusters
) -> Iterator[Finding]:
    for node, facts in observation.nodes.items():
        if not etcd_data.is_damaged(facts):
            continue
        what = f"the data directory of etcd on {node} was emptied or damaged"
        repair = etcd_data.repair(topology, observation, clusters, node)
        yield _unusable_data(topology, "etcd-data-damaged", what, node, repair)


def _denied_requests(topology: Topology, observation: Observation) -> Iterator[Finding]:
    error = observation.api.error if observation.api else ""
    if not any(term in error for term in _AUTH_TERMS):
        return
    yield Finding(
        "etcd-denies-api-server",
        Weight.FAULT,
        "etcd has authentication enabled, and no role allows the requests of the API server",
        (Part(API), EVERYTHING),
        "",
        commands.logs(topology, topology.masters[0].name, API),
        terms=_AUTH_TERMS,
        details=("etcd's user is the common name of the API server's --etcd-certfile.",),
    )


def _lost_data(topology: Topology, observation: Observation) -> Iterator[Finding]:
    all_objects = (observation.api and observation.api.objects) or ()
    # The API server itself recreates a few of them, such as its `system:` roles.
    objects = [obj for obj in all_objects if obj["deleted"] or "/system:" not in obj["name"]]
    if objects and 4 * sum(obj["deleted"] for obj in objects) > 3 * len(objects):
        node = (topology.etcd_members or topology.masters)[0].name
        yield Finding(
            "etcd-data-lost",
            Weight.FAULT,
            "the cluster's objects are gone: etcd started with an empty data directory, or the API "
            "server reads another etcd or prefix",
            (Part(ETCD, node), EVERYTHING),
            node,
            commands.kubectl(topology, "get all --all-namespaces"),
            details=(f"If the old data is gone, {advice.from_backup(topology)}",),
            advice=(
                "look for the old data: check etcd's --data-dir and its volume, and the API "
                "server's --etcd-servers and --etcd-prefix"
            ),
            comes_first=True,
        )
