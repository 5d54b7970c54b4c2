"""Tests the registered checks, their rows, and selection by name."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from labtool.errors import UsageError
from labtool.model.plan.components import COMPONENTS
from labtool.model.plan.topology import Topology
from labtool.verify import check_registry
from labtool.verify.model import POD_NETWORK, POLICY_ENFORCER, RUNTIME, once
from labtool.verify.resources import manifests
from labtool.verify.running import logs
from tests.helpers.plans import plan

REQUIRED_AREAS = (
    "APISERVER", "APISERVER-ADMISSION", "APISERVER-AUDIT", "APISERVER-ENCRYPTION", "ETCD",
    "SCHEDULER", "KCM", "LB", "KUBELET", "RUNTIME", "PROXY", "HOST", "PORTS", "CNI-FLANNEL",
    "CNI", "NETPOL", "DNS", "PKI", "KUBEADM", "OBJECTS",
)  # fmt: skip
OBJECTS = (
    "POD", "SERVICE", "CONFIGMAP", "SECRET", "DEPLOYMENT", "STATEFULSET", "DAEMONSET", "JOB",
    "CRONJOB", "RESOURCEQUOTA", "LIMITRANGE",
)  # fmt: skip


def ids(lab: Topology, *selectors: str) -> set[str]:
    """Return the IDs of the rows that these selectors match."""
    return {row.id for row in check_registry.select(check_registry.rows(lab), selectors)}


@pytest.mark.parametrize("area", REQUIRED_AREAS)
def test_every_required_area_has_verify_checks(three_masters: Topology, area: str) -> None:
    assert ids(three_masters, area)


@pytest.mark.parametrize("kind", OBJECTS)
def test_every_object_kind_has_a_verify_check(three_masters: Topology, kind: str) -> None:
    assert f"V-OBJECTS-{kind}" in ids(three_masters, "OBJECTS")


def test_verify_checks_every_component_and_port(three_masters: Topology) -> None:
    """A new entry in the component table must not go unchecked."""
    rows = check_registry.rows(three_masters)
    ids, checked = {row.id for row in rows}, {logs.component(three_masters, row) for row in rows}
    for node in three_masters.nodes:
        for component in three_masters.components(node):
            assert component.name in checked
            assert {
                f"V-PORTS-OPEN[{node.name}:{p.number}]" for p in component.ports if p.number
            } <= ids


def test_every_verify_check_has_valid_name_description_component_and_objects() -> None:
    components = {c.name for c in COMPONENTS} | {POD_NETWORK, POLICY_ENFORCER, RUNTIME}
    for check in check_registry.checks():
        assert re.fullmatch(r"[A-Z0-9]+(-[A-Z0-9]+)+", check.name), check.name
        assert 20 < len(check.claim) < 100, check.name
        assert not check.claim.endswith("."), check.name
        assert check.component in components, check.name
        assert set(check.uses) <= set(manifests.SETS), check.name


def test_probe_jobs_of_a_verify_check_run_only_on_nodes_that_it_targets(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The jobs of a cluster-wide check run on all nodes."""
    lab = plan("3-master-3-etcd")
    (runc,) = (check for check in check_registry.checks() if check.name == "RUNTIME-RUNC")
    for where, nodes in ((runc.where, lab.cluster_nodes), (once, lab.nodes)):
        monkeypatch.setitem(check_registry._CHECKS, runc.name, replace(runc, where=where))
        assert [n for n in lab.nodes if "runc" in check_registry.declared_jobs(lab, n)] == [*nodes]


def test_probe_on_selects_the_nodes_that_run_the_jobs_of_a_cluster_wide_check() -> None:
    lab = plan("3-master-3-etcd")
    assert "V-ETCD-ALARM" in ids(lab)
    nodes = [n.name for n in lab.nodes if "etcd_alarms" in check_registry.declared_jobs(lab, n)]
    assert nodes == ["e1", "e2", "e3"]


def test_probe_jobs_of_a_check_that_does_not_apply_do_not_run() -> None:
    for mode, runs in (("iptables", True), ("none", False)):
        lab = plan("1-node", cni="none", proxy_mode=mode)
        assert ("V-PROXY-MODE[m1]" in ids(lab)) == runs
        assert ("proxy_mode" in check_registry.declared_jobs(lab, lab.node("m1"))) == runs


def test_checks_that_declare_the_same_key_declare_the_same_probe_job(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise one check would silently read the result of another check's request."""
    lab = plan("3-master", lb=2, addons=["tools"])
    jobs: dict[tuple[str, str], object] = {}
    for check in check_registry.checks():
        monkeypatch.setattr(check_registry, "_CHECKS", {check.name: check})
        for node in lab.nodes:
            for key, job in check_registry.declared_jobs(lab, node).items():
                assert jobs.setdefault((node.name, key), job) == job, f"{check.name}: {key}"


def test_verify_check_ids_are_unique_per_target(three_masters: Topology) -> None:
    rows = check_registry.rows(three_masters)
    assert len({row.id for row in rows}) == len(rows)


def test_duplicate_verify_check_name_is_rejected() -> None:
    with pytest.raises(ValueError, match="duplicate check name ETCD-HEALTH"):
        check_registry.check("ETCD-HEALTH", "another one", component="etcd")(lambda: None)


def test_empty_verify_selection_selects_all_checks(three_masters: Topology) -> None:
    assert ids(three_masters) == {row.id for row in check_registry.rows(three_masters)}


@pytest.mark.parametrize(
    ("selector", "included", "excluded"),
    [
        ("ETCD", "V-ETCD-HEALTH[m2]", "V-APISERVER-READYZ[m2]"),
        ("etcd-health", "V-ETCD-HEALTH[m2]", "V-ETCD-MEMBERS[m2]"),
        ("V-ETCD-HEALTH", "V-ETCD-HEALTH[m1]", "V-ETCD-HASH"),
        ("V-ETCD-HEALTH[m2]", "V-ETCD-HEALTH[m2]", "V-ETCD-HEALTH[m1]"),
        ("etcd-health[m2]", "V-ETCD-HEALTH[m2]", "V-ETCD-HEALTH[m3]"),
        ("m2", "V-CNI-TCP[m1>m2]", "V-CNI-TCP[m1>m3]"),
        ("lb1", "V-PORTS-OPEN[lb1:6443]", "V-PORTS-OPEN[m1:6443]"),
        ("CNI-TCP[m1>m2]", "V-CNI-TCP[m1>m2]", "V-CNI-TCP[m2>m1]"),
    ],
)
def test_verify_selector_matches_area_id_or_node_ignoring_case(
    three_masters: Topology, selector: str, included: str, excluded: str
) -> None:
    chosen = ids(three_masters, selector)
    assert included in chosen
    assert excluded not in chosen


def test_several_verify_selectors_select_their_union(three_masters: Topology) -> None:
    both = ids(three_masters, "ETCD", "SCHEDULER")
    assert both == ids(three_masters, "ETCD") | ids(three_masters, "SCHEDULER")


@pytest.mark.parametrize(
    ("selector", "suggestion"),
    [
        ("ETDC", "ETCD"),
        ("APISERVER-REDYZ", "V-APISERVER-READYZ"),
        ("ETCD-HEALTH[m9]", "V-ETCD-HEALTH[m1]"),
        ("READYZ", "V-APISERVER-READYZ"),
    ],
)
def test_unknown_verify_selector_suggests_similar_names(
    three_masters: Topology, selector: str, suggestion: str
) -> None:
    with pytest.raises(UsageError) as error:
        ids(three_masters, selector)
    assert selector in error.value.what
    assert suggestion in error.value.what
    assert "--list" in error.value.next_step


def test_single_node_lab_has_no_load_balancer_or_node_to_node_checks() -> None:
    """Checks that do not apply are omitted, not skipped."""
    chosen = ids(plan("1-node"))
    assert not {i for i in chosen if i.startswith("V-LB-") and i != "V-LB-HTTPS"}
    assert not {i for i in chosen if ">" in i}
    assert "V-ETCD-HEALTH[m1]" in chosen


def test_verify_runs_node_checks_but_no_control_plane_checks_on_workers() -> None:
    chosen = ids(plan("3-master-2-worker"), "w1")
    assert "V-KUBELET-HEALTHZ[w1]" in chosen
    assert "V-CNI-TCP[m1>w1]" in chosen
    assert not {i for i in chosen if i.startswith(("V-ETCD", "V-SCHEDULER"))}


def test_verify_pairs_each_node_of_a_large_lab_with_two_others() -> None:
    """Twenty nodes have 380 ordered pairs, with four checks each."""
    large = plan("1-master-19-worker")
    pairs = ids(large, "CNI-TCP")
    assert len(pairs) == 2 * 20
    for node in large.cluster_nodes:
        assert len([pair for pair in pairs if f"[{node.name}>" in pair]) == 2
        assert len([pair for pair in pairs if f">{node.name}]" in pair]) == 2


def test_verify_etcd_checks_run_on_nodes_that_host_members() -> None:
    """External etcd nodes have no kubelet checks, and control-plane nodes no etcd checks."""
    lab = plan("3-master-3-etcd")
    chosen = ids(lab)
    rows = {i for i in chosen if i.startswith("V-ETCD-") and "[" in i}
    assert {i.partition("[")[2] for i in rows} == {"e1]", "e2]", "e3]"}
    assert {"V-ETCD-UNIT[e1]", "V-PORTS-OPEN[e1:2379]", "V-PKI-KEY-MODES[e1]"} <= chosen
    assert {"V-HOST-TIME[e1]", "V-PORTS-KNOWN[e1]", "V-APISERVER-ENCRYPTION-AT-REST[e1]"} <= chosen
    assert "V-PORTS-OPEN[m1:2379]" not in chosen
    assert not {i for i in ids(lab, "e1") if i.startswith(("V-KUBELET", "V-RUNTIME", "V-PROXY"))}
    stacked = ids(plan("3-master"))
    assert "V-ETCD-UNIT[m1]" not in stacked
    assert "V-PORTS-OPEN[m1:2379]" in stacked


def test_verify_failure_log_falls_back_to_component_on_the_node() -> None:
    lab = plan("3-master-3-etcd")
    components = {row.id: logs.component(lab, row) for row in check_registry.rows(lab)}
    assert components["V-HOST-UNITS[e1]"] == "etcd"
    assert components["V-HOST-UNITS[lb1]"] == "haproxy"
    assert components["V-HOST-UNITS[m1]"] == "kubelet"
    assert components["V-ETCD-ODD"] == "etcd"
    assert "journalctl" in logs.command("etcd", lab.node("e1"))
    assert "/var/log/pods" in logs.command("etcd", plan("3-master").node("m1"))


def test_lab_without_cni_omits_pod_network_checks() -> None:
    lab = plan("3-master", cni="none")
    chosen = ids(lab)
    assert {i for i in chosen if i.startswith(("V-CNI-", "V-DNS-"))} == {"V-CNI-INSTALLED"}
    assert "V-SCHEDULER-POD" not in chosen or "V-PROXY-MODE[m1]" in chosen
    used = {name for row in check_registry.rows(lab) for name in row.check.uses}
    assert "probes" not in used
    assert "8472" not in " ".join(chosen)


def test_every_verify_check_targets_only_nodes_of_the_lab(three_masters: Topology) -> None:
    names = {n.name for n in three_masters.nodes}
    for row in check_registry.rows(three_masters):
        assert set(row.nodes) <= names, row.id
    assert replace(check_registry.rows(three_masters)[0], label="m1>m2").nodes == ("m1", "m2")
    assert replace(check_registry.rows(three_masters)[0], label="m1:6443").nodes == ("m1",)
