"""Tests what `etcd check` reports and advises if members are down, or differ."""

from dataclasses import replace

import pytest

from labtool.clients.etcd import quorum
from labtool.clients.etcd.cluster_status import ClusterStatus, ReadProbe
from labtool.clients.etcd.responses import Hash
from labtool.etcd.health import checks, inventory_target
from labtool.etcd.health.check_report import Report
from labtool.etcd.health.checks import audit, members
from tests.fakes.etcd_fakes import (
    NODES,
    certificate,
    cluster_status,
    evidence,
    fake_node,
    member_status,
    target,
    unreachable,
)
from tests.helpers.plans import plan

SURVIVOR = member_status(1, leader="0", linear=ReadProbe(4, "timed out"))
REFUSING = [replace(unreachable(i), error="Connection refused") for i in (2, 3)]


def test_lost_quorum_is_the_only_urgent_problem():
    url = SURVIVOR.url
    survivor = fake_node(1, etcd={"advertise-client-urls": url}, apiserver={"etcd-servers": url})
    nodes = (survivor, *(fake_node(i, etcd={}) for i in (2, 3)))
    facts = evidence(cluster=cluster_status(SURVIVOR, *REFUSING, topology=None), machines=nodes)
    report = Report.of(facts, checks.select((), (), audit=True))
    assert report.alert.startswith("Urgent: 1 problem ")
    assert report.problems[0].what.startswith("quorum is LOST: 1 of 3")
    assert report.problems[0].advice.startswith("take a snapshot of m1")
    assert not [problem for problem in report.problems if "API server on m2" in problem.what]


def test_stock_lab_is_not_advised_a_command_that_it_rejects():
    stock = plan("3-master", name="lab", stock=True)
    lines = quorum.describe(cluster_status(SURVIVOR, *REFUSING, topology=stock))
    assert lines[-1].endswith("labtool etcd recover -i INVENTORY")


@pytest.mark.parametrize(("error", "is_lost"), [("", True), ("SSH timed out", False)])
def test_quorum_is_lost_if_the_inspected_nodes_run_no_member(error, is_lost):
    hosts = tuple(fake_node(i, etcd={}, apiserver={}, error=error) for i in (1, 2, 3))
    audited = replace(target(None), urls=(), nodes=inventory_target.Nodes(hosts, {}))
    assert quorum.quorum(ClusterStatus(audited, ())).lost == is_lost


def test_api_server_needs_no_san_for_another_one_that_is_down():
    own, other = ({"tls_name": n.address, "addresses": [n.address]} for n in NODES[:2])
    serving = [certificate((NODES[0].address, "kubernetes.default.svc"))]
    flags = {"advertise-address": NODES[0].address}
    nodes = (
        fake_node(1, apiserver=flags, serving=serving, endpoint=own),
        fake_node(2, apiserver={}, endpoint=other),
    )
    findings = audit.serving_certificates(evidence(machines=nodes))
    assert [finding.level for finding in findings] == ["skipped", "ok", "ok"]


@pytest.mark.parametrize(
    ("values", "step"),
    [
        ((7, 8, 7), "labtool etcd snapshot lab && labtool etcd replace lab m2"),
        ((7, 8, 9), "keep every data directory"),
        ((7, 8), "keep every data directory"),
    ],
)
def test_member_is_replaced_only_if_a_quorum_shares_another_hash(values, step):
    hashes = {f"m{i}": Hash(value, 100, 1) for i, value in enumerate(values, 1)}
    (finding,) = members.data_consistency(evidence(hashes=hashes))
    assert finding.advice.startswith(step)


def test_audit_leaves_out_a_cluster_for_events_and_says_so():
    main, events = "https://10.0.0.1:2379", "https://10.0.0.2:2379"
    flags = {"etcd-servers": main, "etcd-servers-overrides": f"/events#{events}"}
    nodes = [
        fake_node(1, etcd={"advertise-client-urls": main}, apiserver=flags),
        fake_node(2, etcd={"advertise-client-urls": events}, apiserver={}),
    ]
    warnings = []
    kept = inventory_target.without_second_cluster(nodes, warnings.append)
    assert list(inventory_target.Nodes(kept, {}).origins) == [main]
    assert warnings[0].startswith("etcd on m2 is not checked")
