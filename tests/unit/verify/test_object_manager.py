"""Tests runs in which admission rejects some of the test objects."""

from __future__ import annotations

import json
from collections.abc import Callable

import httpx2
import pytest

from labtool.model.plan.topology import Topology
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.cluster.leftovers import NAMESPACE_PATHS
from labtool.verify.model import CheckFailed

MockApi = Callable[[Callable[[httpx2.Request], httpx2.Response]], CheckApi]
POLICY = "ValidatingAdmissionPolicy 'closed' denied request: no NodePort Services"
WEBHOOK = 'Internal error occurred: failed calling webhook "gone.example": not found'


@pytest.mark.parametrize(("status", "message"), [(422, POLICY), (500, WEBHOOK)])
def test_rejected_object_fails_only_verify_checks_that_use_it(
    three_masters: Topology, mock_api: MockApi, status: int, message: str
) -> None:
    """A policy against NodePorts does not affect pods, and the failure quotes the policy."""

    def handler(request: httpx2.Request) -> httpx2.Response:
        if request.method == "POST":
            body = json.loads(request.content)
            if body.get("spec", {}).get("type") == "NodePort":
                return httpx2.Response(status, json={"message": message})
            return httpx2.Response(201, json=body)
        exists = request.method != "GET" or request.url.path not in NAMESPACE_PATHS
        return httpx2.Response(200 if exists else 404, json={"items": []})

    cluster = Cluster(three_masters, mock_api(handler), ["probes", "node-ports"])
    cluster.start()
    cluster.require(["probes"])
    assert cluster.has("probes")
    assert not cluster.has("node-ports")
    with pytest.raises(CheckFailed, match=r"the API rejected Service p.*-nodes: ") as rejected:
        cluster.require(["probes", "node-ports"])
    assert message in rejected.value.what


def test_verify_reports_hanging_webhook_without_waiting_for_each_pod(
    three_masters: Topology, mock_api: MockApi
) -> None:
    """The API server waits 10 s for the webhook, so the client's timeout must be longer."""
    pods: list[str] = []
    webhook_error = (
        'failed calling webhook "lost.example": Post "https://lost": context deadline exceeded'
    )

    def handler(request: httpx2.Request) -> httpx2.Response:
        if request.method == "POST":
            body = json.loads(request.content)
            if body["kind"] != "Pod":
                return httpx2.Response(201, json=body)
            pods.append(body["metadata"]["name"])
            if request.extensions["timeout"]["read"] <= 10:
                raise httpx2.ReadTimeout("too early")
            return httpx2.Response(
                500, json={"message": f"Internal error occurred: {webhook_error}"}
            )
        exists = request.method != "GET" or request.url.path not in NAMESPACE_PATHS
        return httpx2.Response(200 if exists else 404, json={"items": []})

    cluster = Cluster(three_masters, mock_api(handler), ["probes", "secret"])
    cluster.start()
    cluster.require(["secret"])
    with pytest.raises(CheckFailed, match=r"the API rejected Pod .*lost.example"):
        cluster.require(["probes"])
    assert len(set(pods)) <= 4 < len(three_masters.cluster_nodes) * 2


def test_requiring_verify_objects_reports_why_their_namespace_was_rejected(
    three_masters: Topology, mock_api: MockApi
) -> None:
    def handler(request: httpx2.Request) -> httpx2.Response:
        if request.method == "POST":
            return httpx2.Response(403, json={"message": "denied by a webhook"})
        exists = request.method != "GET" or request.url.path not in NAMESPACE_PATHS
        return httpx2.Response(200 if exists else 404, json={"items": []})

    cluster = Cluster(three_masters, mock_api(handler), ["secret"])
    cluster.start()
    with pytest.raises(CheckFailed, match="rejected Namespace labtool-verify: denied by a webhook"):
        cluster.require(["secret"])


@pytest.mark.parametrize(("used", "expected"), [("0", "250m"), ("1900m", "25m"), ("2", None)])
def test_test_servers_request_only_the_cpu_that_their_node_has_free(
    three_masters, mock_api, used, expected
):
    requests = {}
    user_pod = {"nodeName": "m1", "containers": [{"resources": {"requests": {"cpu": used}}}]}
    lists = {
        "/api/v1/nodes": [{"metadata": {"name": "m1"}, "status": {"allocatable": {"cpu": "2"}}}],
        "/api/v1/pods": [{"spec": user_pod}, {"spec": {"containers": [{}]}}],
    }

    def handler(request):
        if request.method != "POST":
            status = 404 if request.url.path in NAMESPACE_PATHS else 200
            return httpx2.Response(status, json={"items": lists.get(request.url.path, [])})
        if (body := json.loads(request.content))["kind"] == "Pod":
            resources = body["spec"]["containers"][0]["resources"]
            requests[body["metadata"]["name"]] = resources["requests"].get("cpu")
        return httpx2.Response(201, json=body)

    cluster = Cluster(three_masters, mock_api(handler), ["probes"])
    cluster.start()
    cluster.require(["probes"])
    assert (requests["probe-m1"], requests["peer-m1"]) == (expected, expected)
