"""Waits until a node's static pods are up to date and healthy after a kubelet restart.

A static pod's UID is a hash of the pod as the kubelet's Go types print it (kubernetes,
pkg/kubelet/config/common.go, applyDefaults), so it changes with the kubelet's minor version. An
upgraded kubelet therefore replaces all static pods, and each new one fails until the old one has
released its ports, unless the old pods were removed before the restart.

The manifests do not change, so labtool.node.wait_static_pods, which compares each container with
its manifest, would accept the old pods.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from typing import Any

from labtool.clients.nodes.probe_client import run_probe_jobs
from labtool.clients.nodes.probe_job import ADMIN, command, web
from labtool.errors import WaitTimeoutError
from labtool.model.plan import urls
from labtool.model.plan.components import KUBELET_PORT, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.operations.restart.pods_and_units import health_error
from labtool.provision.providers import Provider
from labtool.wait import poll

TIMEOUT_SECONDS = 180
_POLL_SECONDS = 0.5
_MAX_OUTPUT_BYTES = 4_000_000


def wait(
    provider: Provider, topology: Topology, node: Node, check: Callable[[], None] = lambda: None
) -> None:
    """Wait until every static pod on the node has the expected UID and is healthy.

    `check` is called while a pod is not ready, and can end the wait by raising an error.

    Raises:
        WaitTimeoutError: some pods did not become ready. The error lists their states.
    """
    seconds = TIMEOUT_SECONDS * topology.patience
    # Probe jobs are commands and HTTP requests that a script runs on a node.
    run_jobs = partial(run_probe_jobs, provider, topology, node)
    for _ in poll(seconds, every=_POLL_SECONDS):
        results = run_jobs({name: web(url) for name, url in _health_urls(topology, node).items()})
        problems = [f"{name}: {error}" for name, r in results.items() if (error := health_error(r))]
        # A starting API server may deny this request, and the kubelet would cache that for 30 s.
        problems = problems or outdated_pods(topology, node, run_jobs(_pod_jobs(topology, node)))
        if not problems:
            return
        check()
    raise WaitTimeoutError(
        f"static pods on {node.name} were not ready within {seconds} s",
        cause="\n".join(problems),
        next_step=f"labtool verify {topology.name} {node.name}",
    )


def _pod_jobs(topology: Topology, node: Node) -> dict[str, dict[str, Any]]:
    return {
        "pods": web(
            f"{urls.url(topology, node, KUBELET_PORT)}/pods",
            limit=_MAX_OUTPUT_BYTES,
            **ADMIN,
        ),
        "containers": command("crictl", "ps", "-o", "json", limit=_MAX_OUTPUT_BYTES),
    }


def _health_urls(topology: Topology, node: Node) -> dict[str, str]:
    """Return the health endpoint of each static pod on the node."""
    components = topology.components(node)
    return {c.name: topology.health(c, node) for c in components if c.runs_as is RunsAs.STATIC_POD}


def outdated_pods(topology: Topology, node: Node, results: dict[str, Any]) -> list[str]:
    """Describe each static pod that does not run with the UID that the kubelet expects.

    Args:
        topology: the lab.
        node: a control-plane node.
        results: the results of the probe jobs.
    """
    if health_error(results["pods"]) or results["containers"]["code"]:
        return ["the kubelet or the container runtime is not responding"]
    expected_uids = {
        pod["metadata"]["name"]: pod["metadata"]["annotations"]["kubernetes.io/config.hash"]
        for pod in json.loads(results["pods"]["body"])["items"]
        if pod["metadata"].get("annotations", {}).get("kubernetes.io/config.source") == "file"
    }
    running: dict[str, set[str]] = {}
    for container in json.loads(results["containers"]["out"])["containers"]:
        labels = container["labels"]
        name = labels["io.kubernetes.pod.name"]
        running.setdefault(name, set()).add(labels["io.kubernetes.pod.uid"])
    problems = []
    for name in _health_urls(topology, node):
        pod = f"{name}-{node.name}"
        if running.get(pod) != {expected_uids.get(pod)}:
            problems.append(f"the kubelet has not restarted {name} yet")
    return problems
