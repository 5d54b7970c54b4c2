"""Tests that each injected fault fails exactly the expected checks, with the expected messages.

Independent faults from `breaks/` are injected together, so one verify run covers many. An
unexpected failure is as much an error as a missing one.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import pytest

from labtool.diagnosis.facts.observation import Observation
from labtool.model.plan import planning
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.verify import check_registry
from tests.helpers.e2e.breaks import (
    ADD_ONS,
    BGP,
    CALICO,
    CILIUM,
    CLOUD,
    CORE_BATCH,
    DUAL_STACK,
    EXTERNAL_ETCD,
    HA_BATCHES,
    IPVS,
    KUBE_VIP,
    NO_CNI,
    ONLY_IPV6,
    TWO_BALANCERS,
    WORKER,
    Batch,
)
from tests.helpers.e2e.breaks.expected_causes import EXPECTED_CAUSES
from tests.helpers.e2e.breaks.injection import injected
from tests.helpers.e2e.harness import Lab
from tests.helpers.e2e.variants import VARIANT
from tests.helpers.plans import HOST
from tests.helpers.recordings import SUFFIX, Recording

ALL_BATCHES = (
    CORE_BATCH,
    *HA_BATCHES,
    WORKER,
    EXTERNAL_ETCD,
    TWO_BALANCERS,
    KUBE_VIP,
    *DUAL_STACK,
    ONLY_IPV6,
    CALICO,
    BGP,
    *CILIUM,
    NO_CNI,
    IPVS,
    *ADD_ONS,
    *CLOUD,
)
# The lab settings for each batch that does not run on `3-master`.
_LABS: dict[str, dict[str, Any]] = {
    WORKER.name: {"topology": "1-master-1-worker"},
    EXTERNAL_ETCD.name: {"topology": "1-master-3-etcd"},
    TWO_BALANCERS.name: {"topology": "2-master-1-etcd", "lb": 2},
    KUBE_VIP.name: {"topology": "2-master-1-etcd", "addons": ["kube-vip"]},
    **{
        batch.name: {"topology": "1-master-1-worker", "network": {"family": "dual"}}
        for batch in DUAL_STACK
    },
    CALICO.name: {"topology": "1-master-1-worker", "cni": "calico"},
    BGP.name: {"topology": "1-master-1-worker", "cni": "calico", "calico": {"routing": "bgp"}},
    **{batch.name: {"topology": "1-master-1-worker", "cni": "cilium"} for batch in CILIUM},
    IPVS.name: {"topology": "1-node", "proxy_mode": "ipvs"},
    NO_CNI.name: {"topology": "1-node", "cni": "none"},
    **{
        batch.name: {"topology": "1-master-1-worker", "addons": batch.name.split()[:1]}
        for batch in (*ADD_ONS, *CLOUD)
    },
    ONLY_IPV6.name: {"topology": "1-master-1-worker", "network": {"family": "ipv6"}},
}
_ADDON_MARKS = {
    **dict.fromkeys(("gateway", "load-balancer", "metrics", "monitoring", "storage"), VARIANT),
    "cloud-controller": [pytest.mark.feature("cloud-controller"), VARIANT],
    "dashboard": pytest.mark.feature("dashboard"),
}


def _with_addon_marks(batches):
    """Return batches as parameters. The first word of a batch's name is its add-on."""
    return [
        pytest.param(batch, marks=_ADDON_MARKS.get(batch.name.split()[0], ())) for batch in batches
    ]


# -- the fault catalog -----------------------------------------------------------------


def test_every_verify_check_has_an_injected_fault_that_fails_it() -> None:
    # test_addon_directories.py makes every script of an addon.yaml fail.
    checks = {check.id for check in check_registry.checks() if not check.script}
    covered = {row.partition("[")[0] for batch in ALL_BATCHES for row in batch.expects}
    assert checks - covered == set(), (
        "add a fault to tests/helpers/e2e/breaks/ for each of these checks"
    )


@pytest.mark.parametrize("batch", [CORE_BATCH, *HA_BATCHES], ids=lambda batch: batch.name)
def test_every_injected_verify_fault_has_an_expected_cause(batch: Batch) -> None:
    """test_recorded_faults.py needs the expected cause to score verify's headline."""
    names = {fault.name for fault in batch.faults if fault.expects}
    assert EXPECTED_CAUSES[batch.name].keys() == names, (
        "update tests/helpers/e2e/breaks/expected_causes.py"
    )


@pytest.mark.parametrize("batch", ALL_BATCHES, ids=lambda batch: batch.name)
def test_verify_check_ids_expected_by_each_fault_batch_exist_and_are_selected(batch: Batch) -> None:
    spec = lab_yaml.build(_LABS.get(batch.name, {"topology": "3-master"}))
    planned = planning.plan(spec, HOST, used_subnets=(), api_port=6443)
    rows = check_registry.rows(planning.with_addons(planned, spec.addons))
    selected = {row.id for row in check_registry.select(rows, batch.only)}
    assert batch.expects.keys() - selected == set()
    assert batch.also - {row.id for row in rows} - {row.check.id for row in rows} == set()


# -- comparing reports -------------------------------------------------------------------


def _mismatches(batch: Batch, report: dict[str, Any]) -> list[str]:
    """Return how a verify report differs from what the batch expects."""
    failed = {r["id"]: r["failure"] for r in report["results"] if r["failure"]}
    problems = []
    for row, patterns in batch.expects.items():
        if row not in failed:
            problems.append(f"{row} passed, and should fail with {patterns}")
            continue
        message = failed[row]["what"]
        problems += [
            f"{row}: {message!r} does not match {p!r}"
            for p in patterns
            if not re.search(p, message)
        ]
    for row, failure in failed.items():
        if row not in batch.expects and not {row, row.partition("[")[0]} & batch.also:
            got = " ".join(failure["got"].split())[:160]
            problems.append(f"{row} failed too: {failure['what']} ({got})")
        if row not in failure["next_step"]:
            problems.append(f"{row} has no next step: {failure['next_step']!r}")
        if "internal error in the check" in failure["what"]:
            problems.append(f"{row} crashed: {failure['what']}")
    return problems


# -- on a real lab -----------------------------------------------------------------------


def _record(lab: Lab, batch: Batch, report: dict[str, Any]) -> None:
    """Save a report for replay without a lab, if LABTOOL_RECORD names a directory."""
    if directory := os.environ.get("LABTOOL_RECORD"):
        Path(directory).mkdir(parents=True, exist_ok=True)
        recording = Recording.of(Topology.from_dict(lab.topology), Observation({}), report)
        recording.save(Path(directory, batch.name.replace(" ", "-") + SUFFIX))


def _assert_detected(lab: Lab, batch: Batch) -> None:
    """Inject a batch, run verify, revert the batch, and assert that the report is as expected."""
    with injected(lab, batch):
        report = lab.run("verify", *batch.only, "--json", code=None).data
    _record(lab, batch, report)
    problems = _mismatches(batch, report)
    assert not problems, "\n".join(["", *problems])


@pytest.mark.e2e
@pytest.mark.feature("verify-faults")
@pytest.mark.parametrize(
    "batch",
    [
        pytest.param(CORE_BATCH, marks=pytest.mark.core),
        *(pytest.param(batch, marks=[pytest.mark.verify, VARIANT]) for batch in HA_BATCHES),
    ],
    ids=lambda batch: batch.name.replace(" ", "-"),
)
def test_verify_detects_faults_on_an_ha_lab(ha_lab: Lab, batch: Batch) -> None:
    _assert_detected(ha_lab, batch)


@pytest.mark.e2e
@pytest.mark.verify
@pytest.mark.feature("verify-faults")
def test_verify_detects_faults_on_a_worker(worker_lab: Lab) -> None:
    _assert_detected(worker_lab, WORKER)


@pytest.mark.e2e
@pytest.mark.etcd
@pytest.mark.feature("external-etcd")
def test_verify_detects_faults_on_external_etcd_nodes(etcd_lab: Lab) -> None:
    _assert_detected(etcd_lab, EXTERNAL_ETCD)


@pytest.mark.e2e
@pytest.mark.cni
@pytest.mark.feature("ip-families")
@pytest.mark.release("variant")
@pytest.mark.parametrize("batch", DUAL_STACK, ids=lambda batch: batch.name.replace(" ", "-"))
def test_verify_detects_ipv6_faults_in_a_dual_stack_lab(dual_lab: Lab, batch: Batch) -> None:
    """Only IPv6 is broken, so the IPv4 checks must keep passing."""
    _assert_detected(dual_lab, batch)


@pytest.mark.e2e
@pytest.mark.cni
@pytest.mark.feature("ip-families")
@pytest.mark.release("variant")
def test_verify_detects_ipv4_traffic_in_an_ipv6_lab(ipv6_lab: Lab) -> None:
    _assert_detected(ipv6_lab, ONLY_IPV6)


@pytest.mark.e2e
@pytest.mark.cni
@pytest.mark.feature("calico")
@pytest.mark.release("temporary build")
def test_verify_detects_calico_faults(calico_lab: Lab) -> None:
    _assert_detected(calico_lab, CALICO)


@pytest.mark.e2e
@pytest.mark.cni
@pytest.mark.feature("calico")
@pytest.mark.release("temporary build")
def test_verify_detects_calico_bgp_faults(bgp_lab: Lab) -> None:
    _assert_detected(bgp_lab, BGP)


@pytest.mark.e2e
@pytest.mark.cni
@pytest.mark.feature("cilium")
@pytest.mark.release("variant")
@pytest.mark.parametrize("batch", CILIUM, ids=lambda batch: batch.name.replace(" ", "-"))
def test_verify_detects_cilium_faults(cilium_lab: Lab, batch: Batch) -> None:
    _assert_detected(cilium_lab, batch)


@pytest.mark.e2e
@pytest.mark.verify
@pytest.mark.feature("two-load-balancers")
def test_verify_detects_faults_on_two_load_balancers(pair_lab: Lab) -> None:
    _assert_detected(pair_lab, TWO_BALANCERS)


@pytest.mark.e2e
@pytest.mark.verify
@pytest.mark.feature("kube-vip")
def test_verify_detects_faults_of_kube_vip(kube_vip_lab: Lab) -> None:
    _assert_detected(kube_vip_lab, KUBE_VIP)


@pytest.mark.e2e
@pytest.mark.addons
@pytest.mark.feature("addons")
@pytest.mark.parametrize("batch", _with_addon_marks(ADD_ONS), ids=lambda batch: batch.name)
def test_verify_detects_addon_faults(batch: Batch, addons_lab: Lab) -> None:
    _assert_detected(addons_lab, batch)


@pytest.mark.e2e
@pytest.mark.addons
@pytest.mark.parametrize("batch", _with_addon_marks(CLOUD), ids=lambda batch: batch.name)
def test_verify_detects_cloud_controller_and_dashboard_faults(batch, cloud_lab):
    _assert_detected(cloud_lab, batch)


@pytest.mark.e2e
@pytest.mark.core
@pytest.mark.feature("verify-faults")
def test_lab_passes_verify_after_all_faults_are_reverted(ha_lab: Lab) -> None:
    rows = ha_lab.verified()
    assert len({r["id"] for r in rows}) == len(rows) > 300
