"""Tests for an upgrade's step order, target validation and progress record."""

from __future__ import annotations

import pytest

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.planning import with_versions
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import DEFAULT, NEWEST, RELEASES
from labtool.model.state import lab
from labtool.operations.upgrade import plan
from labtool.operations.upgrade.plan import StepKind, steps
from labtool.operations.upgrade.record import Record
from tests.helpers import plans
from tests.helpers.pinned import (
    DEFAULT_MINOR,
    PREVIOUS,
    PREVIOUS_MINOR,
    minor_from_default,
    patch_of,
)

NEW = RELEASES[DEFAULT]


def planned(shape: str, release: str = PREVIOUS_MINOR) -> Topology:
    """Plan a lab on the previous release."""
    return plans.plan(shape, kubernetes=release)


def ids(shape: str) -> list[str]:
    """Return the IDs of the steps for upgrading a topology."""
    return [step.id for step in steps(planned(shape), NEW)]


def test_upgrade_step_order_follows_kubeadm() -> None:
    masters = ("m1", "m2", "m3")
    assert ids("3-master-1-worker") == [
        *(f"bring:{n}" for n in (*masters, "w1")),
        "snapshot",
        *(f"{kind}:{n}" for n in masters for kind in ("etcd", "kube-apiserver", "controllers")),
        *(f"node:{n}" for n in (*masters, "w1")),
        "add-ons",
        "settle",
        "verify",
    ]


def test_upgrade_plans_external_etcd_nodes_first_and_without_a_kubelet_step() -> None:
    step_ids = ids("1-master-3-etcd")
    assert step_ids[:3] == ["bring:e1", "bring:e2", "bring:e3"]
    assert [i for i in step_ids if i.startswith("etcd")] == ["etcd:e1", "etcd:e2", "etcd:e3"]
    assert "node:e1" not in step_ids


def test_upgrade_plan_does_not_drain_a_single_node_cluster() -> None:
    (step,) = [s for s in steps(planned("1-node"), NEW) if s.kind is StepKind.NODE]
    assert "drain" not in step.title
    (step,) = [s for s in steps(planned("1-master-1-worker"), NEW) if s.id == "node:w1"]
    assert step.title.startswith("drain")


def test_upgrade_skips_etcd_step_if_its_version_is_unchanged() -> None:
    """Kubernetes 1.35 and 1.36 use the same etcd."""
    planned_steps = list(steps(planned("3-master", "1.35"), RELEASES[patch_of("1.36")]))
    assert not [s for s in planned_steps if s.kind is StepKind.ETCD]


def test_upgrade_step_ids_are_unique() -> None:
    """The upgrade record tracks completed steps by ID."""
    step_ids = ids("3-master-2-worker")
    assert len(step_ids) == len(set(step_ids))


@pytest.mark.parametrize(
    ("current", "requested", "message"),
    [
        (minor_from_default(-2), DEFAULT_MINOR, "one minor version at a time"),
        (DEFAULT_MINOR, PREVIOUS_MINOR, "is a downgrade"),
        (PREVIOUS_MINOR, "1.99", "one minor version at a time"),
        (PREVIOUS_MINOR, "2.0", "'2.0' is not supported"),
    ],
)
def test_invalid_upgrade_target_error_cites_the_rule_and_a_next_step(
    current: str, requested: str, message: str
) -> None:
    with pytest.raises(UsageError) as caught:
        plan.target(planned("1-node", current), requested, Console())
    error = str(caught.value)
    assert message in error
    assert "labtool upgrade 1-node --to v1.3" in error or "labtool create --kubernetes" in error
    if "supported" not in message:
        assert "version-skew-policy" in error
        assert "policy.go" in error


def test_next_release_is_the_newest_valid_upgrade_target() -> None:
    assert plan.next_release(PREVIOUS) == DEFAULT
    assert plan.next_release(NEWEST) == ""


def test_upgraded_lab_still_matches_its_original_topology() -> None:
    """The Docker network's label is immutable, so it keeps the original release."""
    original = planned("3-master")
    after = with_versions(original, NEW)
    assert after.spec.kubernetes == DEFAULT
    assert after.immutable_fields() == original.immutable_fields()
    lab.save(after)
    assert lab.current(original) == after


def test_unfinished_upgrade_resumes_to_same_version_and_rejects_another() -> None:
    topology = planned("3-master")
    lab.save(topology)
    assert Record.load(topology) is None
    record = Record.begin(topology, NEW, lambda: ["m2"])
    record.done.append("snapshot")
    record.save(topology)
    resumed = Record.begin(topology, NEW, lambda: ["m3"])
    assert (resumed.done, resumed.cordoned) == (["snapshot"], ["m2"])
    with pytest.raises(UsageError, match="unfinished upgrade to v1"):
        Record.begin(topology, RELEASES[PREVIOUS], list)
    Record.clear(topology)
    assert Record.load(topology) is None
