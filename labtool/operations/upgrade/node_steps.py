"""Implements the steps of `labtool upgrade`, and the checks that run after each one.

Every step is idempotent and can be interrupted at any point. Repeating one rewrites the same files,
and does not restart components that already run the new version.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from labtool.clients.kube import drain, json_client, readiness, workloads
from labtool.clients.kube.retries import RequestError
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.plan.components import CONTROL_PLANE, Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import same_minor
from labtool.model.state import lab
from labtool.operations import timed_faults
from labtool.operations.certs import install
from labtool.operations.etcd import start
from labtool.operations.lifecycle.crash_watch import CrashWatch
from labtool.operations.restart import after_kubelet, leader, leases, pods_and_units
from labtool.operations.upgrade.node_binaries import NodeBinaries
from labtool.provision.ansible.playbook import Playbook
from labtool.provision.artifacts.node.node_archive import Bundle
from labtool.provision.providers import Provider
from labtool.verify import check_registry
from labtool.verify.running import runner
from labtool.wait import poll

KUBELET_SECONDS = 180
# After an API server restarts, clients such as kube-proxy back off for up to a minute.
SETTLE_SECONDS = 90
_POLL_SECONDS = 0.5
# How long a kubelet stays stopped if labtool is killed. A resumed upgrade waits longer than this.
_PAUSE_SECONDS = 30
_API_SERVER_MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
# The prefixes of the check IDs to run on a node after each kind of step.
_ETCD_CHECKS = ("ETCD",)
_CONTROL_PLANE_CHECKS = ("APISERVER", "KCM", "SCHEDULER")
_NODE_CHECKS = ("KUBELET", "RUNTIME", "SKEW")

ProgressCallback = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class UpgradeContext:
    """The state that all steps of an upgrade share.

    Attributes:
        before: the topology before the upgrade.
        after: the topology after the upgrade.
        bundles: the archive of the new release for each node, by name.
        draining: the options for draining nodes.
        cordoned: nodes that were cordoned before the upgrade, and must stay cordoned.
    """

    before: Topology
    after: Topology
    provider: Provider
    bundles: Mapping[str, Bundle]
    draining: drain.DrainOptions
    cordoned: Sequence[str] = ()

    def installer(self, node: Node) -> NodeBinaries:
        """Return the installer of the new release for a node."""
        return NodeBinaries(self.provider, self.after, node, self.bundles[node.name])

    def play(
        self,
        tags: Sequence[str],
        nodes: Sequence[Node],
        progress: ProgressCallback,
        *,
        wait: bool = True,
    ) -> None:
        """Run plays of playbooks/upgrade.yml.

        Args:
            tags: the plays' tags.
            nodes: the nodes to run on. If empty, all nodes that the plays target.
            progress: called with each task's name.
            wait: whether the roles wait for the static pods.

        Raises:
            AnsibleError: a task failed. The error includes the task, host and cause.
        """
        limit, skipped = [n.machine for n in nodes], () if wait else ("existing",)
        Playbook("upgrade", lab.state(self.after), limit, tags, skipped).start().follow(progress)


def copy_release(context: UpgradeContext, node: Node, progress: ProgressCallback) -> None:
    """Copy the new binaries and images to a node."""
    installer = context.installer(node)
    progress(f"{installer.bundle.path.stat().st_size >> 20} MiB")
    installer.send()


def upgrade_etcd(context: UpgradeContext, node: Node, progress: ProgressCallback) -> None:
    """Upgrade a node's etcd member. A stacked one is upgraded with the node's control plane."""
    if node.role is Role.MASTER:
        upgrade_control_plane(context, node, progress)
        return
    progress("transferring leadership")
    leader.transfer_leadership(context.provider, context.before, node)
    progress("installing binaries")
    context.installer(node).install()
    context.play(["etcd"], [node], progress)
    context.installer(node).restart()
    verify_node(context, node, _ETCD_CHECKS, progress)


def upgrade_control_plane(context: UpgradeContext, node: Node, progress: ProgressCallback) -> None:
    """Upgrade a node's static pods together, while its kubelet is stopped.

    Each depends only on the local ones: the controller manager and the scheduler on the API server,
    and that on a stacked etcd member. They would therefore have to restart together anyway.
    """
    is_stacked = node in context.before.etcd_members
    with_etcd = is_stacked and context.before.versions.etcd != context.after.versions.etcd
    if with_etcd:
        progress("transferring leadership")
        leader.transfer_leadership(context.provider, context.before, node)
    progress("stopping static pods")
    pause = _kubelet_pause(context.after, with_etcd=with_etcd)
    seconds = _PAUSE_SECONDS * context.after.patience
    with timed_faults.injected(context.before, context.provider, [node], pause, seconds):
        tags = ["etcd", "control_plane"] if with_etcd else ["control_plane"]
        context.play(tags, [node], progress, wait=False)
    _wait_for_control_plane(context, node, progress)
    prefixes = (*_ETCD_CHECKS, *_CONTROL_PLANE_CHECKS) if with_etcd else _CONTROL_PLANE_CHECKS
    verify_node(context, node, prefixes, progress)


def _kubelet_pause(after: Topology, *, with_etcd: bool) -> timed_faults.NodeFault:
    """Return scripts that stop the kubelet with an outdated control plane, and start it again.

    The node runs the second script by itself if labtool is killed. If the first one fails, the
    roles replace the pods, only more slowly.
    """
    release = shlex.quote(f":{after.versions.kubernetes}$")
    names = (*CONTROL_PLANE, "etcd") if with_etcd else CONTROL_PLANE
    removal = shlex.quote(pods_and_units.remove_script(*names))
    reject_peers = shlex.join(start.REJECT_PEERS) if with_etcd else "true"
    return timed_faults.NodeFault(
        inject=f"grep -q {release} {_API_SERVER_MANIFEST} || sh -c {removal} || true",
        revert=f"systemctl -q is-active kubelet || {{ {reject_peers}; systemctl start kubelet; }}",
        unit="labtool-upgrade",
    )


def _wait_for_control_plane(
    context: UpgradeContext, node: Node, progress: ProgressCallback
) -> None:
    progress("waiting for static pods")
    watch = CrashWatch(context.after, context.provider)
    after_kubelet.wait(context.provider, context.after, node, watch.check)
    progress("waiting for the load balancer")
    pods_and_units.wait_for_balancers(context.provider, context.after, node)
    leases.release_abandoned(context.provider, context.after)


def upgrade_kubelet(context: UpgradeContext, node: Node, progress: ProgressCallback) -> None:
    """Drain a node, upgrade its binaries and kubelet, and uncordon it."""
    single_node = len(context.before.cluster_nodes) == 1
    if not single_node:
        drain.drain(context.before, node.name, context.draining, progress)
    if node in context.before.etcd_members:
        # A kubelet restarts its static pods after a minor upgrade
        # (labtool.operations.restart.after_kubelet).
        leader.transfer_leadership(context.provider, context.before, node)
    progress("installing binaries")
    installer = context.installer(node)
    installer.install()
    context.play(["node"], [node], progress)
    installer.restart(before_kubelet=_static_pod_removal(context, node))
    progress("waiting for the kubelet")
    _wait_for_kubelet(context, node)
    if node.role is Role.MASTER:
        _wait_for_control_plane(context, node, progress)
    if not single_node and node.name not in context.cordoned:
        drain.uncordon(context.before, node.name)
    prefixes = _NODE_CHECKS if node.role is Role.WORKER else (*_NODE_CHECKS, *_CONTROL_PLANE_CHECKS)
    verify_node(context, node, prefixes, progress)
    installer.remove()


def upgrade_addons(context: UpgradeContext, progress: ProgressCallback) -> None:
    """Apply the new release's cluster objects and wait for the rollout."""
    context.play(["addons"], context.before.masters[:1], progress)
    readiness.wait_ready(context.after, progress)


def finalize(context: UpgradeContext, progress: ProgressCallback) -> None:
    """Record the new version in the state directory and on the nodes."""
    lab.save(context.after)
    context.play(["settled"], (), progress)
    # The play may have renewed certificates that were about to expire.
    install.restart_stale(context.after, context.provider, progress, wait_for_ready=True)


def verify_node(
    context: UpgradeContext, node: Node, prefixes: Sequence[str], progress: ProgressCallback
) -> None:
    """Run a node's checks that have these ID prefixes, except those that create objects.

    Raises:
        LabtoolError: a check still fails after SETTLE_SECONDS.
    """
    progress("verify")
    # A row is one check applied to one target, and its label names that target.
    check_ids = [
        row.id
        for row in check_registry.rows(context.after)
        if row.label == node.name
        and row.check.name.split("-")[0] in prefixes
        and not row.check.uses
    ]
    for _ in poll(SETTLE_SECONDS * context.after.patience, every=_POLL_SECONDS):
        if not (failed := runner.failed_checks(context.after, check_ids)):
            return
        progress(f"verify: waiting for {', '.join(row.id for row in failed)}")
    raise LabtoolError(
        f"checks failed on {node.name} after this step",
        cause="\n".join(f"{r.id}: {r.failure.what}" for r in failed if r.failure),
        next_step=f"fix it, then: labtool upgrade {context.before.name}",
    )


def _static_pod_removal(context: UpgradeContext, node: Node) -> str:
    """Return a script that removes the static pods that the new kubelet would replace.

    It would start their successors while the ports are still in use, and then back off. Without the
    old pods, it starts the control plane as after a reboot.
    """
    old, new = context.before.versions.kubernetes, context.after.versions.kubernetes
    if node.role is not Role.MASTER or same_minor(old, new):
        return ""
    if node not in context.before.etcd_members:
        return pods_and_units.remove_script(*CONTROL_PLANE)
    return pods_and_units.remove_script(*CONTROL_PLANE, "etcd") + shlex.join(start.REJECT_PEERS)


def unschedulable(topology: Topology) -> list[str]:
    """Return the names of the cordoned nodes."""
    with json_client.connect(topology, retry=True) as api:
        nodes = api.objects("v1", "nodes")
    return [node["metadata"]["name"] for node in nodes if node["spec"].get("unschedulable")]


def _wait_for_kubelet(context: UpgradeContext, node: Node) -> None:
    """Wait until the API reports the node as Ready with the new kubelet version."""
    wanted = context.after.versions.kubernetes
    seconds = KUBELET_SECONDS * context.after.patience
    with json_client.connect(context.after) as api:
        for _ in poll(seconds, every=_POLL_SECONDS):
            current = {}
            with suppress(RequestError):
                current = api.get(json_client.node_path(node.name))
            version = current.get("status", {}).get("nodeInfo", {}).get("kubeletVersion", "")
            ready = workloads.is_ready(current)
            if ready and version == wanted:
                return
    raise WaitTimeoutError(
        f"node {node.name} was not Ready with kubelet {wanted} within {seconds} s",
        cause=f"current state: {version or 'unknown'}, {'Ready' if ready else 'not Ready'}",
        next_step=f"labtool logs {context.before.name} {node.name} kubelet",
    )
