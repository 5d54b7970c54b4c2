"""Validates an upgrade's target version, and lists its steps as plain data.

The order follows kubeadm
(https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/) and the version skew
policy: external etcd, then each control-plane node's static pods, then the kubelets, and finally
the add-ons.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from itertools import groupby

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan import skew
from labtool.model.plan.topology import Topology
from labtool.model.spec import removed, versions
from labtool.model.spec.versions import RELEASES, Versions, is_later, resolve, same_minor
from labtool.operations.restart.pods_and_units import restart_order
from labtool.operations.upgrade.record import Record
from labtool.provision.artifacts import patch_releases


class StepKind(StrEnum):
    """The type of an upgrade step. The values are stored in the upgrade record."""

    COPY = "bring"
    SNAPSHOT = "snapshot"
    ETCD = "etcd"
    API_SERVER = "kube-apiserver"
    CONTROLLERS = "controllers"
    NODE = "node"
    ADD_ONS = "add-ons"
    FINALIZE = "settle"
    VERIFY = "verify"


@dataclass(frozen=True, slots=True)
class UpgradeStep:
    """An upgrade step on one node, or on the whole cluster if `node` is empty."""

    kind: StepKind
    node: str
    title: str

    @property
    def id(self) -> str:
        """The step's ID in the upgrade record, such as `etcd:m2`."""
        return f"{self.kind}:{self.node}" if self.node else self.kind.value


def target(topology: Topology, requested: str, console: Console) -> Versions:
    """Resolve the requested version and check that the lab can be upgraded to it.

    Raises:
        UsageError: the release is not supported or cannot be obtained, or the upgrade would violate
            the skew policy, or the release rejects a setting of the lab.
    """
    release = resolve(requested)
    current = topology.versions.kubernetes
    if current.removeprefix("v") == requested.removeprefix("v"):
        return topology.versions  # even if this patch is no longer available
    if release is None:
        raise UsageError(
            f"Kubernetes {requested!r} is not supported; available versions: {', '.join(RELEASES)}",
            next_step=f"labtool upgrade {topology.name} --to {next_release(current) or current}",
        )
    # An earlier patch of the current minor version is a downgrade only if the user named that patch
    # and the lab is not on the pinned one, which labtool may have installed in its place.
    named_this_patch = release == f"v{requested.removeprefix('v')}" and current not in RELEASES
    if not named_this_patch and same_minor(release, current) and not is_later(release, current):
        return topology.versions
    # `skew.upgrade` returns how the upgrade violates the skew policy, if it does.
    if violation := skew.upgrade(current, release):
        suggested = next_release(current)
        raise UsageError(
            f"lab {topology.name}: {violation}",
            cause=f"see {skew.POLICY}; {skew.KUBEADM}",
            next_step=f"labtool upgrade {topology.name} --to {suggested}"
            if suggested
            else f"labtool create --kubernetes {release} --name ANOTHER",
        )
    if rejected := removed.problems(topology.spec.as_dict(), release):
        raise UsageError(
            f"Kubernetes {release} does not start with these settings of lab {topology.name}",
            cause="\n".join(rejected),
            next_step=f"change them with labtool create --name {topology.name} and --set or "
            "--unset, such as --unset feature_gates.NAME, then upgrade",
        )
    return patch_releases.select(release, console)


def resumed(topology: Topology, record: Record) -> Versions:
    """Return the target of an unfinished upgrade, without contacting upstream.

    Raises:
        UsageError: its minor version is no longer supported.
    """
    if versions.pinned(record.to):
        return versions.release(record.to, record.checksums)
    return target(topology, record.to, Console(quiet=True))


def next_release(current: str) -> str:
    """Return the newest valid upgrade target, or "" if there is none."""
    candidates = [r for r in RELEASES if r != current and not skew.upgrade(current, r)]
    return candidates[-1] if candidates else ""


def batches(pending: Iterable[UpgradeStep]) -> list[tuple[UpgradeStep, ...]]:
    """Group the steps that run at the same time: all copies, and each node's static pods."""

    def batch_of(step: UpgradeStep) -> tuple[StepKind, str]:
        if step.kind is StepKind.COPY:
            return StepKind.COPY, ""
        if step.kind in {StepKind.ETCD, StepKind.CONTROLLERS}:
            return StepKind.API_SERVER, step.node
        return step.kind, step.node

    return [tuple(batch) for _, batch in groupby(pending, batch_of)]


def steps(topology: Topology, new: Versions) -> Iterator[UpgradeStep]:
    """Yield all steps of an upgrade, in order."""
    old, release = topology.versions, new.kubernetes
    single_node = len(topology.cluster_nodes) == 1
    for node in restart_order(topology):
        yield UpgradeStep(StepKind.COPY, node.name, f"copy the {release} binaries and images")
    yield UpgradeStep(StepKind.SNAPSHOT, "", "take an etcd snapshot")
    for node in restart_order(topology):
        if node in topology.etcd_members and old.etcd != new.etcd:
            yield UpgradeStep(StepKind.ETCD, node.name, f"etcd {new.etcd}")
        if node in topology.masters:
            controllers = f"kube-controller-manager and kube-scheduler {release}"
            yield UpgradeStep(StepKind.API_SERVER, node.name, f"kube-apiserver {release}")
            yield UpgradeStep(StepKind.CONTROLLERS, node.name, controllers)
    for node in topology.cluster_nodes:
        drain = "" if single_node else "drain, "
        uncordon = "" if single_node else ", uncordon"
        yield UpgradeStep(StepKind.NODE, node.name, f"{drain}binaries, kubelet {release}{uncordon}")
    network = dict.fromkeys(filter(None, (topology.pod_network, topology.policy_enforcer)))
    parts = ("kubeadm's objects", f"kube-proxy {release}", f"CoreDNS {new.coredns}", *network)
    yield UpgradeStep(StepKind.ADD_ONS, "", ", ".join(parts))
    yield UpgradeStep(StepKind.FINALIZE, "", f"record the lab's version as {release}")
    yield UpgradeStep(StepKind.VERIFY, "", "run all checks")
