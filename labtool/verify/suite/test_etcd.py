"""Checks the etcd cluster: health, membership, leader, alarms and data consistency."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from labtool.clients.etcd import responses
from labtool.clients.nodes.probe_job import (
    ETCD_CLIENT,
    ETCD_PKI,
    RETRY_UNTIL_OK,
    Jobs,
    etcdctl,
    web,
)
from labtool.model.plan.components import ETCD_READY
from labtool.model.plan.node import Node
from labtool.model.plan.skew import is_patch
from labtool.model.plan.topology import Topology
from labtool.model.plan.urls import node_url
from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import ProbeTarget, etcd_members, expect
from labtool.verify.node.http_assertions import expect_response, is_ok
from labtool.verify.node.node_jobs import expect_success
from labtool.verify.node.node_view import Lab, NodeView

etcd_check = partial(check, component="etcd")


def _query(node: ProbeTarget, *argv: str) -> dict[str, Any]:
    """Return a job that runs etcdctl against the node's member, with JSON output."""
    return etcdctl(node.topology, node.node, "etcdctl", *argv, "-w", "json", seconds=3)


def _members_job(node: ProbeTarget) -> Jobs:
    return {"etcd_members": _query(node, "member", "list")}


def members(node: NodeView) -> dict[str, tuple[str, ...]]:
    """Return the peer and client URLs of each member, as this member lists them."""
    listed = responses.members_of(node.json("etcd_members"))
    return {m.name: (*m.peer_urls, *m.client_urls) for m in listed}


def _status_job(node: ProbeTarget) -> Jobs:
    return {"etcd_status": _query(node, "endpoint", "status")}


def status(node: NodeView) -> responses.Status:
    """Return this member's endpoint status."""
    return responses.Status.read(node.json("etcd_status")[0]["Status"])


@etcd_check(
    "ETCD-HEALTH",
    "the etcd member serves linearizable reads",
    on=etcd_members,
    health=True,
    probe_jobs=lambda node: {
        "etcd_health": web(
            f"{node.url(2379)}{ETCD_READY}",
            ca=f"{ETCD_PKI}/ca.crt",
            **ETCD_CLIENT,
            **RETRY_UNTIL_OK,
        )
    },
)
def test_health(node: NodeView) -> None:
    response = node["etcd_health"]
    expect_response(
        is_ok(response),
        f"the etcd member on {node.name} is not healthy",
        tried=f"GET {node.url(2379)}{ETCD_READY}",
        got=response,
    )


@etcd_check(
    "ETCD-MEMBERS",
    "the member list contains exactly the expected voting members and URLs",
    on=etcd_members,
    probe_jobs=_members_job,
)
def test_members(node: NodeView) -> None:
    actual = members(node)
    expected = {}
    for member in node.topology.etcd_members:
        urls = _urls(node.topology, member)
        if member.name in actual and actual[member.name] != urls:
            # The user may have moved the ports, so use the flags that the member runs with.
            urls = _urls(node.running_on(member), member)
        expected[member.name] = urls
    evidence: dict[str, Any] = {
        "tried": "etcdctl member list",
        "got": "\n".join(f"{name}: {' '.join(urls)}" for name, urls in actual.items()),
    }
    expect(
        actual.keys() == expected.keys(),
        f"the member list on {node.name} is {', '.join(sorted(actual)) or 'empty'}, "
        f"not {', '.join(sorted(expected))}",
        **evidence,
    )
    wrong_urls = [
        f"{name} has {' '.join(actual[name])}, expected {' '.join(urls)}"
        for name, urls in expected.items()
        if actual[name] != urls
    ]
    # This happens after `etcdutl snapshot restore` without --initial-advertise-peer-urls.
    expect(
        not wrong_urls,
        f"the member list on {node.name} has unexpected URLs: {'; '.join(wrong_urls)}",
        **evidence,
    )
    learners = [str(m) for m in responses.members_of(node.json("etcd_members")) if m.learner]
    expect(not learners, f"{', '.join(learners)} is still a learner", tried="etcdctl member list")


def _urls(topology: Topology, member: Node) -> tuple[str, ...]:
    """Return the peer and client URLs on which a member listens."""
    return tuple(node_url(topology, member, port) for port in (2380, 2379))


@etcd_check(
    "ETCD-ODD",
    "the number of etcd members is odd, or matches the lab's topology",
    probe_jobs=_members_job,
    probe_on=etcd_members,
)
def test_odd(lab: Lab) -> None:
    listed = members(lab.etcd_members[0])
    # Allow a planned even count: it is a step between odd ones, and `labtool node` warns about it.
    expect(
        len(listed) % 2 == 1 or len(listed) == len(lab.topology.etcd_members),
        f"etcd has {len(listed)} members, which tolerate no more failures than {len(listed) - 1}",
        tried="etcdctl member list",
        got=", ".join(listed),
    )


@etcd_check(
    "ETCD-LEADER",
    "all etcd members agree on the leader and the Raft term",
    probe_jobs=_status_job,
    probe_on=etcd_members,
)
def test_leader(lab: Lab) -> None:
    statuses = {node.name: status(node) for node in lab.etcd_members}
    leaders = {name: s.leader for name, s in statuses.items()}
    expect(
        len(set(leaders.values())) == 1 and all(s.has_leader for s in statuses.values()),
        "the etcd members disagree on the leader",
        tried="etcdctl endpoint status on each member",
        got="\n".join(f"{name}: leader {leader}" for name, leader in leaders.items()),
    )
    terms = {name: s.term for name, s in statuses.items()}
    expect(
        len(set(terms.values())) == 1,
        "the etcd members are in different Raft terms",
        tried="etcdctl endpoint status on each member",
        got="\n".join(f"{name}: term {term}" for name, term in terms.items()),
    )


@etcd_check(
    "ETCD-VERSION",
    "the etcd member runs the expected version",
    on=etcd_members,
    probe_jobs=_status_job,
)
def test_version(node: NodeView) -> None:
    actual = status(node).version
    expected = node.topology.versions.etcd.lstrip("v")
    expect(
        is_patch(actual, expected),
        f"etcd on {node.name} is {actual}, not {expected}",
        tried="etcdctl endpoint status",
        got=actual,
    )


@etcd_check(
    "ETCD-ALARM",
    "etcd has no active alarms (NOSPACE, CORRUPT)",
    probe_jobs=lambda node: {"etcd_alarms": _query(node, "alarm", "list")},
    probe_on=etcd_members,
)
def test_alarm(lab: Lab) -> None:
    # Alarms are cluster-wide, so any member that responds lists all of them.
    results = [node["etcd_alarms"] for node in lab.etcd_members]
    result = next((a for a in results if a["code"] == 0), results[0])
    expect_success(result, "failed to list alarms on any etcd member", "etcdctl alarm list")
    alarms = json.loads(result["out"]).get("alarms")
    expect(
        not alarms,
        "etcd has raised an alarm and rejects writes",
        tried="etcdctl alarm list",
        got=alarms,
        fix=f"labtool etcd alarm {lab.topology.name}",
    )


@etcd_check(
    "ETCD-HASH", "all etcd members have the same HashKV at the same revision", uses=["secret"]
)
def test_hash(cluster: Cluster, lab: Lab) -> None:
    for member in lab.topology.etcd_members:
        cluster.expect_running(member.name, f"the etcd member on {member.name} is off")
    # Compare all members at one revision, so that concurrent writes have no effect.
    print_revision = "etcdctl endpoint status -w fields | sed -n 's/^\"Revision\" : //p'"
    line = f'etcdctl endpoint hashkv --cluster --rev "$({print_revision})" -w json'
    first = lab.etcd_members[0]
    job = etcdctl(first.running, first.node, "sh", "-c", line, seconds=4)
    result = cluster.probe_from(first.node, "hash", job)
    tried = "etcdctl endpoint hashkv --cluster --rev REVISION"
    expect_success(result, "failed to query all etcd members", tried)
    hashes = parse_hashes(result["out"])
    count = len(cluster.topology.etcd_members)
    expect(
        len(hashes) == count,
        f"only {len(hashes)} of {count} etcd members responded",
        tried=tried,
        got=result["out"],
    )
    expect(
        len(set(hashes.values())) == 1,
        "the etcd members have different data",
        tried=tried,
        got="\n".join(f"{endpoint}: {value}" for endpoint, value in hashes.items()),
    )


def parse_hashes(text: str) -> dict[str, tuple[int, int]]:
    """Return each endpoint's hash and compaction revision from etcdctl's JSON."""
    hashes = {row["Endpoint"]: responses.Hash.read(row["HashKV"]) for row in json.loads(text)}
    return {
        endpoint: (member_hash.value, member_hash.compacted)
        for endpoint, member_hash in hashes.items()
    }
