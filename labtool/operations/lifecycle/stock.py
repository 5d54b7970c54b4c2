"""Checks that the cluster which kubeadm created in a stock lab is usable.

The `stock` role runs kubeadm. `blank.py` then connects to the cluster, as in a blank lab.
"""

from __future__ import annotations

from collections.abc import Callable

from labtool import parallel
from labtool.clients.kube.node_kubectl import kubectl
from labtool.console import Console
from labtool.errors import WaitTimeoutError
from labtool.model.plan.components import RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider
from labtool.wait import poll

# A kubelet may report a static pod only at its next sync, which is a minute later by default.
_SECONDS = 120


def wait_until_usable(
    topology: Topology,
    provider: Provider,
    console: Console,
    check: Callable[[], None] = lambda: None,
) -> None:
    """Wait until pods can be created, the static pods are Ready, and DNS works on every node.

    `check` is called while something is pending, and can end the wait by raising an error.

    Raises:
        WaitTimeoutError: the deadline passed. The error names what was still pending.
    """
    seconds, pending = _SECONDS * topology.patience, ""
    with console.step("Check pods and DNS") as step:
        for _ in poll(seconds, every=0.5 * topology.patience):
            pending = _pending_objects(topology, provider) or _pending_dns(topology, provider)
            step.update(pending)
            if not pending:
                return
            check()
        raise WaitTimeoutError(
            f"lab {topology.name} was not ready within {seconds} s",
            cause=pending,
            next_step=f"labtool status {topology.name}",
        )


def _pending_objects(topology: Topology, provider: Provider) -> str:
    # Admission rejects pods until their namespace has this service account.
    exit_code, _ = kubectl(topology, provider, "get", "serviceaccount", "default")
    if exit_code:
        return "the default service account"
    pods = [
        f"pod/{component.name}-{node.name}"
        for node in topology.masters
        for component in topology.components(node)
        if component.runs_as is RunsAs.STATIC_POD
    ]
    wait = ("wait", "--namespace=kube-system", "--for=condition=Ready", "--timeout=0")
    exit_code, _ = kubectl(topology, provider, *wait, *pods)
    return "the control-plane pods" if exit_code else ""


def _pending_dns(topology: Topology, provider: Provider) -> str:
    if not topology.pod_network:
        return ""
    record = "AAAA" if ":" in topology.api_service_address else "A"
    name = f"kubernetes.default.svc.{topology.domain}"
    argv = ["dig", "+short", "+tries=1", f"+time={topology.patience}"]
    argv += [f"@{topology.dns_address}", name, record]

    def resolves(node: Node) -> bool:
        return provider.execute(topology, node, argv).output.strip() == topology.api_service_address

    nodes = topology.cluster_nodes
    results = zip(nodes, parallel.each(resolves, nodes), strict=True)
    failing = [node.name for node, works in results if not works]
    return f"cluster DNS on {', '.join(failing)}" if failing else ""
