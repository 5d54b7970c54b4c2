"""Checks the monitoring add-on: it has API and disk latencies, and pods cannot reach it."""

from __future__ import annotations

import json
import urllib.parse

from labtool.clients.kube.workloads import is_ready
from labtool.diagnosis.facts.model import Kind, Part
from labtool.model import Json
from labtool.model.spec.networks import in_url
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import etcd_members, expect, masters
from labtool.verify.node.node_view import NodeView
from labtool.verify.resources.objects import pod_on
from labtool.verify.waits import wait

_COMPONENT = "victoria-metrics"
_PORT = 8428
_BASE = "/api/v1/namespaces/monitoring"
# A rate needs two scrapes, which are 15 s apart.
SECONDS = 50
# The dashboard's default range and step: 30 minutes at 5 s.
DASHBOARD_RANGE = "30m:5s"


def _pod(api: CheckApi) -> Json:
    """Return the VictoriaMetrics pod."""
    pods = [pod for pod in api.items(f"{_BASE}/pods") if is_ready(pod)]
    expect(pods, "VictoriaMetrics is not running", tried=f"GET {_BASE}/pods", kind=Kind.ABSENT)
    return pods[0]


def _get(api: CheckApi, path: str) -> str:
    """Send a GET through a port-forward, as a browser would, and return the body."""
    request = f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"
    pod = f"{_BASE}/pods/{_pod(api)['metadata']['name']}"
    head, _, body = api.forward(pod, _PORT, request).partition("\r\n\r\n")
    status = head.partition("\r\n")[0]
    expect(" 200 " in status, f"VictoriaMetrics returned {status}", tried=f"GET {path}", got=body)
    return body


def _query(api: CheckApi, expression: str) -> dict[str, float]:
    """Return the current values of a PromQL expression, by node."""
    query = urllib.parse.urlencode({"query": expression})
    series = json.loads(_get(api, f"/api/v1/query?{query}"))["data"]["result"]
    return {row["metric"].get("node", ""): float(row["value"][1]) for row in series}


def _await_values(api: CheckApi, condition: str, expression: str) -> dict[str, float]:
    return wait(
        condition,
        lambda: _query(api, expression),
        seconds=SECONDS,
        last=lambda: f"no data for {expression}",
    )


def _expect_scraped(api: CheckApi, node: str, job: str, *histograms: str) -> None:
    """Fail unless a job was just scraped on a node, and each histogram has a p99."""
    up = f'up{{job="{job}",node="{node}"}}'
    wait(
        f"VictoriaMetrics scrapes {job} on {node}",
        lambda: _query(api, up).get(node),
        seconds=SECONDS,
        last=lambda: f"{up} is {_query(api, up).get(node, 'unknown')}",
        peer=Part(job, node),
    )
    for histogram in histograms:
        rate = f'rate({histogram}_bucket{{node="{node}"}}[1m])'
        expression = f"histogram_quantile(0.99, sum({rate}) by (node, le))"
        values = _await_values(api, f"{histogram} has samples for {node}", expression)
        expect(values[node] > 0, f"{histogram} is zero for {node}", tried=expression, got=values)


@check(
    "MONITORING-APISERVER",
    "VictoriaMetrics has the API server's p99 request latency for the last minute",
    component=_COMPONENT,
    on=masters,
)
def test_api_server(node: NodeView, api: CheckApi) -> None:
    _expect_scraped(api, node.name, "kube-apiserver", "apiserver_request_duration_seconds")


@check(
    "MONITORING-ETCD",
    "VictoriaMetrics has the etcd member's p99 disk latency for the last minute",
    component=_COMPONENT,
    on=etcd_members,
)
def test_etcd(node: NodeView, api: CheckApi) -> None:
    disk = ("etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds")
    _expect_scraped(api, node.name, "etcd", *disk)


@check(
    "MONITORING-PAGE",
    "the dashboard is served and every graph has data",
    component=_COMPONENT,
)
def test_page(api: CheckApi) -> None:
    expect("<script" in _get(api, "/vmui/"), "no dashboard is served at /vmui/")
    page = json.loads(api.get(f"{_BASE}/configmaps/victoria-metrics")["data"]["latency.json"])
    for panel in (panel for row in page["rows"] for panel in row["panels"]):
        for expression in panel["expr"]:
            condition = f"graph {panel['title']!r} has data"
            # Query the dashboard's full range, which needs more memory than a single point.
            _await_values(api, condition, f"last_over_time(({expression})[{DASHBOARD_RANGE}])")


@check(
    "MONITORING-PRIVATE",
    "pods cannot reach VictoriaMetrics, which has an etcd client key",
    component=_COMPONENT,
    uses=["probes"],
)
def test_private(cluster: Cluster) -> None:
    probe = pod_on("probe", cluster.topology.cluster_nodes[0].name)
    address = in_url(_pod(cluster.api)["status"]["podIP"])
    line = f"curl -s -m 3 http://{address}:{_PORT}/health; echo $?"
    exit_code = cluster.shell(probe, line)[0].strip()
    # curl exits with 7 if the connection fails.
    expect(exit_code == "7", f"pod {probe} can reach VictoriaMetrics", tried=line, got=exit_code)
