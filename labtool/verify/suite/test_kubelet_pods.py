"""What a kubelet does with pods: their logs, commands, ports and probes."""

from __future__ import annotations

import functools
import time
import urllib.parse
from typing import TYPE_CHECKING, Any

from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import LISTEN_SECONDS
from labtool.verify.cluster.pod_state import is_ready
from labtool.verify.model import cluster, expect, once, with_pods
from labtool.verify.node.node_view import NodeView
from labtool.verify.resources.objects import CORE, HTTP, READY_FILE, pod_on
from labtool.verify.waits import STEP, wait

if TYPE_CHECKING:
    from labtool.verify.cluster.fixtures import Cluster


@check(
    "KUBELET-LOGS",
    "the API reads a container's log from the kubelet, over verified TLS",
    component="kubelet",
    on=with_pods(cluster),
    uses=["probes"],
)
def test_logs(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("probe", node.name)
    cluster.ready(name)
    # From its beginning: each request that other checks make adds a line.
    read = functools.partial(cluster.api.text, f"{CORE}/pods/{name}/log?limitBytes=1000")
    wait(
        f"the log of pod {name} has its first lines",
        lambda: "server" in read().lower(),
        seconds=LISTEN_SECONDS,
        last=read,
    )


@check(
    "KUBELET-EXEC",
    "the API runs a command in a container through the kubelet",
    component="kubelet",
    on=with_pods(cluster),
    uses=["probes"],
)
def test_exec(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("probe", node.name)
    cluster.ready(name)
    out = cluster.api.execute(f"{CORE}/pods/{name}", ["cat", "/etc/hostname"])
    expect(
        out.strip() == name,
        f"a command in pod {name} printed something else",
        tried=f"kubectl exec {name} -- cat /etc/hostname",
        got=out,
    )


@check(
    "KUBELET-PORT-FORWARD",
    "the API reaches a port of a pod through the kubelet, as `kubectl port-forward` does",
    component="kubelet",
    on=with_pods(cluster),
    uses=["probes"],
)
def test_port_forward(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("probe", node.name)
    cluster.ready(name)
    request = "GET /hostname HTTP/1.1\r\nHost: pod\r\nConnection: close\r\n\r\n"
    deadline = time.monotonic() + cluster.listen_seconds
    while True:
        answer = cluster.api.forward(f"{CORE}/pods/{name}", HTTP, request)
        # A container runs a moment before its program listens.
        if "connection refused" not in answer or time.monotonic() > deadline:
            break
        time.sleep(STEP)
    expect(
        answer.startswith("HTTP/1.1 200") and answer.rstrip().endswith(name),
        f"pod {name} did not answer over a forwarded port",
        tried=f"kubectl port-forward {name} {HTTP}, then GET /hostname",
        got=answer,
    )


@check(
    "KUBELET-LIVENESS",
    "a container whose liveness probe fails is started again",
    component="kubelet",
    on=with_pods(once),
    uses=["liveness"],
)
def test_liveness(cluster: Cluster) -> None:
    def restarted() -> bool:
        pod = cluster.pods().get("liveness")
        states = pod["status"].get("containerStatuses", []) if pod else []
        return any(s["restartCount"] > 0 for s in states)

    wait(
        "the container with the failing probe is started again",
        restarted,
        seconds=25,
        last=lambda: cluster.condition("liveness"),
    )
    query = urllib.parse.urlencode({"fieldSelector": "involvedObject.name=liveness"})
    wait(
        "an event says that the liveness probe failed",
        lambda: any(
            "Liveness probe failed" in e.get("message", "")
            for e in cluster.api.items(f"{CORE}/events?{query}")
        ),
        seconds=5,
    )
    cluster.api.delete(f"{CORE}/pods/liveness")


@check(
    "KUBELET-READINESS",
    "a pod becomes ready when its readiness probe succeeds, and no earlier",
    component="kubelet",
    on=with_pods(once),
    uses=["gate"],
)
def test_readiness(cluster: Cluster) -> None:
    name = "gated"

    def running() -> dict[str, Any] | None:
        pod = cluster.pods().get(name)
        return pod if pod and pod["status"].get("phase") == "Running" else None

    pod = wait(f"pod {name} runs", running, seconds=25, last=lambda: cluster.condition(name))
    expect(
        not is_ready(pod),
        f"pod {name} is Ready though its readiness probe can't succeed yet",
        tried=f"GET pods/{name}",
        got=pod["status"]["conditions"],
    )
    cluster.api.execute(f"{CORE}/pods/{name}", ["touch", READY_FILE])
    try:
        wait(
            f"pod {name} is ready once its readiness probe can succeed",
            lambda: is_ready(cluster.pods()[name]),
            seconds=10,
            last=lambda: cluster.condition(name),
        )
    finally:
        cluster.api.execute(f"{CORE}/pods/{name}", ["rm", "-f", READY_FILE])
