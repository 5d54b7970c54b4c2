"""Checks each kubelet's pod features: logs, exec, port forwarding and probes."""

from __future__ import annotations

from functools import partial

from labtool.clients.kube.workloads import is_ready
from labtool.diagnosis.facts.model import Kind
from labtool.diagnosis.facts.upstream_errors import error_kind
from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import cluster, expect, once, with_pods
from labtool.verify.node.node_view import NodeView
from labtool.verify.resources.objects import CORE, HTTP, READY_FILE, pod_on
from labtool.verify.waits import LISTEN_SECONDS, wait, wait_for

pod_check = partial(check, component="kubelet", on=with_pods(cluster), uses=["probes"])


@pod_check("KUBELET-LOGS", "`kubectl logs` works for a pod on the node")
def test_logs(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("probe", node.name)
    cluster.ready_pod(name)
    # Read from the start, because each request from another check adds a line.
    wait_for(
        f"pod {name} logs its startup message",
        lambda: cluster.api.text(f"{CORE}/pods/{name}/log?limitBytes=1000"),
        lambda log: "server" in log.lower(),
        seconds=LISTEN_SECONDS,
    )


@pod_check("KUBELET-EXEC", "`kubectl exec` works for a pod on the node")
def test_exec(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("probe", node.name)
    cluster.ready_pod(name)
    out = cluster.api.execute(f"{CORE}/pods/{name}", ["cat", "/etc/hostname"])
    expect(
        out.strip() == name,
        f"a command in pod {name} printed unexpected output",
        tried=f"kubectl exec {name} -- cat /etc/hostname",
        got=out,
    )


@pod_check("KUBELET-PORT-FORWARD", "`kubectl port-forward` works for a pod on the node")
def test_port_forward(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("probe", node.name)
    cluster.ready_pod(name)
    request = "GET /hostname HTTP/1.1\r\nHost: pod\r\nConnection: close\r\n\r\n"
    for _ in cluster.connection_attempts():
        response = cluster.api.forward(f"{CORE}/pods/{name}", HTTP, request)
        if "connection refused" not in response:
            break
    expect(
        response.startswith("HTTP/1.1 200") and response.rstrip().endswith(name),
        f"pod {name} did not respond on a forwarded port",
        tried=f"kubectl port-forward {name} {HTTP}, then GET /hostname",
        got=response,
        kind=error_kind(response, Kind.TIMEOUT),
    )


@pod_check(
    "KUBELET-LIVENESS",
    "a container is restarted when its liveness probe fails",
    on=with_pods(once),
    uses=["liveness"],
)
def test_liveness(cluster: Cluster) -> None:
    cluster.wait_for_pod(
        "liveness",
        "the container with the failing probe is restarted",
        lambda pod: any(s["restartCount"] > 0 for s in pod["status"].get("containerStatuses", [])),
        seconds=25,
    )
    wait(
        "an event reports the failed liveness probe",
        lambda: any(
            "Liveness probe failed" in e.get("message", "") for e in cluster.events("liveness")
        ),
        seconds=5,
    )
    cluster.api.delete(f"{CORE}/pods/liveness")


@pod_check(
    "KUBELET-READINESS",
    "a pod becomes Ready only after its readiness probe succeeds",
    on=with_pods(once),
    uses=["gate"],
)
def test_readiness(cluster: Cluster) -> None:
    name = "gated"
    pod = cluster.running_pod(name)
    expect(
        not is_ready(pod),
        f"pod {name} is Ready although its readiness probe cannot succeed yet",
        tried=f"GET pods/{name}",
        got=pod["status"]["conditions"],
    )
    cluster.api.execute(f"{CORE}/pods/{name}", ["touch", READY_FILE])
    try:
        cluster.wait_for_pod(name, f"pod {name} passes its readiness probe", is_ready, seconds=10)
    finally:
        cluster.api.execute(f"{CORE}/pods/{name}", ["rm", "-f", READY_FILE])
