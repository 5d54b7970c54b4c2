"""One step of an upgrade on one machine, and the checks that prove it before the next one.

Each step can be interrupted and repeated at any moment: what is there already is written again
as it is, and what runs from it already isn't restarted.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import httpx2
from lightkube.core.exceptions import ApiError
from lightkube.resources.core_v1 import Node as KubeNode

from labtool import verify
from labtool.ansible import inventory
from labtool.ansible.playbook import Playbook
from labtool.artifacts.node_archive import Bundle
from labtool.certs import install
from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.kube import api_client, drain, readiness
from labtool.machines import Provider
from labtool.pki import Store
from labtool.plan.components import ELECTED, Role
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.restart import after_kubelet, leader, pods_and_units
from labtool.spec.versions import images
from labtool.state import lab
from labtool.upgrade.node_binaries import NodeBinaries
from labtool.verify import check_registry
from labtool.wait import poll

KUBELET_SECONDS = 180
_POLL_SECONDS = 0.5
# What of `labtool verify` concerns a machine after a step.
_ETCD = ("ETCD",)
_CONTROL_PLANE = ("APISERVER", "KCM", "SCHEDULER")
_NODE = ("KUBELET", "RUNTIME", "SKEW")

Say = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Change:
    """From what to what, and with what it is done.

    Attributes:
        now: the lab as it was.
        then: the lab as it will be.
        bundles: the archive for each kind of machine.
        draining: how nodes are drained.
        cordoned: the nodes that stay without pods.
    """

    now: Topology
    then: Topology
    provider: Provider
    store: Store
    bundles: Mapping[Role, Bundle]
    draining: drain.DrainOptions
    cordoned: Sequence[str] = ()

    def cargo(self, node: Node) -> NodeBinaries:
        """What is brought to a machine."""
        return NodeBinaries(self.provider, self.then, node, self.bundles[node.role])

    def play(self, tag: str, nodes: Sequence[Node], say: Say, **image: str) -> None:
        """Run one play of playbooks/upgrade.yml on these machines.

        Args:
            tag: which.
            nodes: where; all it names if empty.
            say: called with each task's name.
            image: images of components that stay for now, `_` for `-` in their names.

        Raises:
            AnsibleError: a task failed; names it, its machine and the cause.
        """
        state = lab.state(self.then)
        inventory.write(self.then, state, {k.replace("_", "-"): v for k, v in image.items()})
        limit = [n.machine for n in nodes]
        Playbook("upgrade", state, limit=limit, tags=[tag]).start().follow(say)


def bring(change: Change, node: Node, say: Say) -> None:
    """Have programs and images there."""
    cargo = change.cargo(node)
    say(f"{cargo.bundle.path.stat().st_size >> 20} MiB")
    cargo.send()


def etcd(change: Change, node: Node, say: Say) -> None:
    """Have the machine's member be of the new release, and lead no more meanwhile."""
    say("transferring leadership")
    leader.move_away(change.provider, change.now, node)
    if node.role is Role.ETCD:
        say("programs")
        change.cargo(node).place()
        change.play("etcd", [node], say)
        change.cargo(node).restart()
    else:
        change.play("etcd", [node], say)
    prove(change, node, _ETCD, say)


def api_server(change: Change, node: Node, say: Say) -> None:
    """Have the machine's API server be of the new release, and behind the balancers again."""
    older = images(change.now.versions)
    kept = {name.replace("-", "_"): older[name] for name in ELECTED}
    change.play("control_plane", [node], say, **kept)
    say("the load balancer")
    pods_and_units.wait_for_balancers(change.provider, change.then, node)


def controllers(change: Change, node: Node, say: Say) -> None:
    """Have the controller manager and the scheduler be as their API server."""
    change.play("control_plane", [node], say)
    prove(change, node, _CONTROL_PLANE, say)


def kubelet(change: Change, node: Node, say: Say) -> None:
    """Have programs and kubelet be of the new release; pods go elsewhere meanwhile."""
    alone = len(change.now.cluster_nodes) == 1
    if not alone:
        drain.drain(change.now, node.name, change.draining, say)
    if node in change.now.etcd_members:
        # A kubelet of another minor restarts its static pods (labtool.restart.after_kubelet).
        leader.move_away(change.provider, change.now, node)
    say("programs")
    cargo = change.cargo(node)
    cargo.place()
    change.play("node", [node], say)
    cargo.restart()
    say("the kubelet")
    _wait_for_kubelet(change, node)
    if node.role is Role.MASTER:
        say("static pods")
        after_kubelet.wait(change.provider, change.then, node)
        say("the load balancer")
        pods_and_units.wait_for_balancers(change.provider, change.then, node)
    if not alone and node.name not in change.cordoned:
        drain.uncordon(change.now, node.name)
    prove(change, node, _NODE if node.role is Role.WORKER else (*_NODE, *_CONTROL_PLANE), say)
    cargo.remove()


def add_ons(change: Change, say: Say) -> None:
    """Give the cluster the objects of the new release, and see them rolled out."""
    change.play("addons", change.now.masters[:1], say)
    readiness.wait_ready(change.then, say)


def settle(change: Change, say: Say) -> None:
    """Have machines and state folder say what the lab is now."""
    lab.save(change.then)
    change.play("settled", (), say)
    # Certificates that were due have been renewed.
    step = install.InstallStep(change.provider, change.then, change.store, "certs", patient=True)
    install.restart_stale(step, say)


def prove(change: Change, node: Node, areas: Sequence[str], say: Say) -> None:
    """Run the checks of these areas on a machine, but for those that make objects.

    Raises:
        LabtoolError: one failed; says what.
    """
    say("verify")
    rows = [
        row.id
        for row in check_registry.rows(change.then)
        if row.label == node.name and row.check.name.split("-")[0] in areas and not row.check.uses
    ]
    report = verify.run(change.then, rows, Console(quiet=True))
    if not report.passed:
        raise LabtoolError(
            f"checks failed on {node.name} after this step",
            cause="\n".join(f"{r.id}: {r.failure.what}" for r in report.failed if r.failure),
            next_step=f"fix it, then: labtool upgrade {change.now.name}",
        )


def unschedulable(topology: Topology) -> list[str]:
    """The nodes that take no pods."""
    with api_client.client(topology) as api:
        found = list(api.list(KubeNode))
    return [n.metadata.name or "" for n in found if n.metadata and n.spec and n.spec.unschedulable]


def _wait_for_kubelet(change: Change, node: Node) -> None:
    """Wait until the API has the node Ready with its new kubelet."""
    wanted = change.then.versions.kubernetes
    seconds = KUBELET_SECONDS * change.then.patience
    with api_client.client(change.then, again=0) as api:
        for _ in poll(seconds, every=_POLL_SECONDS):
            version, ready = _seen(api.get, node.name)
            if ready and version == wanted:
                return
    raise WaitTimeoutError(
        f"node {node.name} was not Ready with kubelet {wanted} within {seconds} s",
        cause=f"current state: {version or 'unknown'}, {'Ready' if ready else 'not Ready'}",
        next_step=f"labtool logs {change.now.name} {node.name} kubelet",
    )


def _seen(get: Callable[..., KubeNode], name: str) -> tuple[str, bool]:
    """The kubelet's release and the node's readiness, as the API has them."""
    try:
        status = get(KubeNode, name).status
    except (ApiError, httpx2.HTTPError):
        return "", False
    info = status.nodeInfo if status else None
    return (info.kubeletVersion if info else ""), readiness.node_is_ready(status)
