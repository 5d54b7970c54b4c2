"""Restarts static pods and systemd units on a node without disrupting API clients.

Certificate renewal and CA rotation use it to make components load changed files.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from labtool.clients.nodes.probe_client import run_probe_jobs
from labtool.clients.nodes.probe_job import command, web
from labtool.diagnosis.facts.summary import parse_backends
from labtool.errors import WaitTimeoutError
from labtool.model.plan import api_urls
from labtool.model.plan.components import Component, Role, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.operations.restart import leader
from labtool.provision.providers import Provider
from labtool.wait import poll

READY_SECONDS = 120
_POLL_SECONDS = 0.5
# Grace periods for stopping. An API server stops listening immediately and completes in-flight
# requests, but would then wait a minute for open watches (k8s.io/apiserver,
# pkg/server/lifecycle_signals.go), which the load balancer closes within two seconds. etcd likewise
# waits for the API servers' watches (see its manifest).
_STOP_SECONDS = {"kube-apiserver": 3, "etcd": 3}
_DEFAULT_STOP_SECONDS = 30
# Stop the kubelet first, or it would restart the static pods.
_STOP_KUBELET = "systemctl stop kubelet\n"
_STOP_POD = """
ids=$(crictl ps -q --name '^{name}$' --label io.kubernetes.pod.namespace=kube-system)
[ -z "$ids" ] || crictl stop -t {seconds} $ids >/dev/null
"""
_REMOVE_POD = """
ids=$(crictl pods -q --namespace kube-system --label tier=control-plane --label component={name})
[ -z "$ids" ] || crictl rmp -f $ids >/dev/null
"""
_START_POD = """
# If the pod is not running, restart the kubelet to reset its crash back-off.
[ -n "$ids" ] || systemctl restart kubelet
# Remove the stopped container so that the kubelet restarts it without back-off (doBackOff).
[ -z "$ids" ] || crictl rm $ids >/dev/null || true
"""


@dataclass(frozen=True, slots=True)
class Restart:
    """Restarts components on one node.

    Attributes:
        wait_for_ready: whether to wait until each is ready again. False if the cluster is already
            down.
    """

    provider: Provider
    topology: Topology
    node: Node
    wait_for_ready: bool

    def components(self, names: Collection[str], report: Callable[[str], None]) -> list[str]:
        """Restart components: etcd and the API server first, then all others together.

        Args:
            names: the components to restart.
            report: called with progress messages.

        Returns:
            The names of the restarted components.

        Raises:
            WaitTimeoutError: a component did not become ready.
        """
        if "etcd" in names:
            # The API server uses only its local etcd member. Stopping it first lets it complete
            # in-flight requests, and makes the load balancers avoid it.
            names = {*names, "kube-apiserver"}
        selected = [c for c in self.topology.components(self.node) if c.name in names]
        first = [c for c in selected if c.name in {"etcd", "kube-apiserver"}]
        rest = [c for c in selected if c not in first]
        if self.wait_for_ready and any(component.name == "etcd" for component in first):
            report("transferring etcd leadership")
            leader.transfer_leadership(self.provider, self.topology, self.node)
        for group in (first, rest):
            if group:
                report(f"restarting {', '.join(c.name for c in group)}")
                self._restart_group(group)
        if self.wait_for_ready and "kube-apiserver" in names:
            report("the load balancer")
            wait_for_balancers(self.provider, self.topology, self.node)
        return [c.name for c in [*first, *rest]]

    def _restart_group(self, components: Sequence[Component]) -> None:
        """Run the restart commands in order, then wait for each health endpoint."""
        # Probe jobs are commands and HTTP requests that a script runs on a node.
        restarts = [
            command(*restart_command(c), timeout=2 * _DEFAULT_STOP_SECONDS) for c in components
        ]
        # `until=200` repeats a request for up to `seconds`, until it returns that status.
        health_checks = [
            web(self.topology.health(c, self.node), until=200, seconds=READY_SECONDS)
            for c in components
            if self.wait_for_ready and c.health.startswith("http")
        ]
        steps = {"restart": {"kind": "steps", "steps": [*restarts, *health_checks]}}
        results = run_probe_jobs(self.provider, self.topology, self.node, steps)
        responses = results["restart"]["answers"][len(restarts) :]
        failures = []
        for check, response in zip(health_checks, responses, strict=True):
            if error := health_error(response):
                failures.append(f"{check['url']}: {error}")
        if failures:
            names, node = [c.name for c in components], self.node.name
            raise WaitTimeoutError(
                f"{', '.join(names)} on {node} did not become ready within "
                f"{READY_SECONDS * self.topology.patience} s of the restart",
                cause="\n".join(failures),
                next_step=f"labtool logs {self.topology.name} {node} {names[0]}",
            )


def restart_order(topology: Topology) -> list[Node]:
    """Return all nodes but load balancers. etcd is first, because the API servers depend on it."""
    roles = (Role.ETCD, Role.MASTER, Role.WORKER)
    return [node for role in roles for node in topology.nodes if node.role is role]


def restart_command(component: Component) -> list[str]:
    """Return the command that restarts a component so that it reads its current files."""
    if component.runs_as is RunsAs.STATIC_POD:
        return ["sh", "-c", _stop_pod(component.name) + _START_POD]
    # On reload, new processes accept connections while the old ones drain theirs (haproxy -Ws).
    verb = "reload-or-restart" if component.name == "haproxy" else "restart"
    return ["systemctl", verb, component.name]


def health_error(response: dict[str, Any]) -> str:
    """Return why a health endpoint did not respond with 200, or "" if it did."""
    status = response.get("status")
    return "" if status == HTTPStatus.OK else str(response.get("error") or status)


def _stop_pod(name: str) -> str:
    """Return a script that stops a static pod. A running kubelet restarts it."""
    return _STOP_POD.format(name=name, seconds=_STOP_SECONDS.get(name, _DEFAULT_STOP_SECONDS))


def stop_script(*names: str) -> str:
    """Return a script that stops the kubelet, and then static pods in order."""
    return _STOP_KUBELET + "".join(map(_stop_pod, names))


def remove_script(*names: str, graceful: bool = True) -> str:
    """Return a script that stops the kubelet, and removes static pods in order.

    Unless `graceful` is set, the pods are killed without completing their requests.

    This is the quick way to change manifests while etcd is down. A running kubelet asks its API
    server about a new static pod before it starts it, and waits a minute for a reply (kubelet.go,
    tryReconcileMirrorPods). If it has not reached the API since it started, it ignores a removed
    manifest, and the pod then waits two minutes for its volumes (kubelet.go, deletePod).
    """
    steps = ((_stop_pod(n) if graceful else "") + _REMOVE_POD.format(name=n) for n in names)
    return _STOP_KUBELET + "".join(steps)


def wait_for_balancers(provider: Provider, topology: Topology, node: Node) -> None:
    """Wait until every load balancer routes requests to this control-plane node again."""
    pending = list(topology.api_proxies)
    seconds = READY_SECONDS * topology.patience
    for _ in poll(seconds, every=_POLL_SECONDS):
        jobs = {"stats": web(api_urls.proxy_statistics(topology), limit=100_000)}
        pending = [
            b
            for b in pending
            if not is_backend_up(run_probe_jobs(provider, topology, b, jobs)["stats"], node)
        ]
        if not pending:
            return
    raise WaitTimeoutError(
        f"{pending[0].name} did not mark {node.name} as up within {seconds} s",
        next_step=f"labtool verify {topology.name} LB",
    )


def is_backend_up(response: dict[str, Any], node: Node) -> bool:
    """Return whether HAProxy's statistics report a control-plane node as up."""
    return parse_backends(response.get("body", "")).get(node.name, "").startswith("UP")
