"""Tests that `status` reads whole lists, and names those that it could not read."""

import threading
import time
from dataclasses import asdict, replace
from types import SimpleNamespace

import httpx2
import pytest

from labtool.diagnosis.diagnose import diagnose
from labtool.diagnosis.discovery import cluster
from labtool.diagnosis.facts import api_facts, second_look, summary, work_facts
from labtool.diagnosis.root_cause import follow_up
from labtool.diagnosis.root_cause.model import Diagnosis
from tests.fakes.paged_api import PagedApi, expired
from tests.helpers import recordings

TOPOLOGY, HEALTHY = recordings.load("healthy/hardened-audit")
QUERIES = [*second_look.survey_queries(TOPOLOGY), *second_look.DETAIL_QUERIES]
UNSCHEDULABLE = {"conditions": [{"type": "PodScheduled", "reason": "Unschedulable"}]}
RECONCILED = {"observedGeneration": 1, "readyReplicas": 1}
APPROVED = {"conditions": [{"type": "Approved"}]}
SPEC = {"schedulerName": "default-scheduler", "signerName": "kubernetes.io/kubelet-serving"}


def item(name, status, namespace="shop"):
    metadata = {"name": name, "uid": name, "namespace": namespace, "generation": 1}
    metadata["creationTimestamp"] = "2026-12-26T04:58:00Z"
    spec = SPEC | {"username": f"system:node:{name}", "nodeName": ""}
    return {"metadata": metadata, "spec": spec, "status": status}


def many(status, namespace="shop", count=600):
    return [item(f"app-{number}", status, namespace) for number in range(count)]


def collect(api, query, timeout=30):
    return api_facts.collect(TOPOLOGY, (), [query], timeout, api)


def observed(**facts):
    return replace(HEALTHY, api=replace(HEALTHY.api, **facts))


def gaps(observation):
    return "; ".join(summary.not_observed(TOPOLOGY, observation))


@pytest.mark.parametrize(
    ("query", "plural", "healthy", "broken"),
    [
        ("backlog", "pods", UNSCHEDULABLE, {}),
        ("backlog", "replicasets", RECONCILED, {}),
        ("backlog", "deployments", RECONCILED, {}),
        ("backlog", "certificatesigningrequests", APPROVED | {"certificate": ""}, APPROVED),
        ("pending_csrs", "certificatesigningrequests", APPROVED, {}),
        ("unready", "deployments", RECONCILED, {}),
        ("unready", "statefulsets", RECONCILED, {}),
        ("unready", "daemonsets", {}, {"numberUnavailable": 1}),
        ("unready", "pods", {"phase": "Succeeded"}, {}),
    ],
)
def test_broken_object_is_found_behind_many_healthy_ones(query, plural, healthy, broken):
    api = PagedApi({plural: [*many(healthy), item("broken", broken)]})
    (finding,) = getattr(collect(api, query), query)
    assert "broken" in str(finding)
    assert max(len(page) for _, page in api.sent) == 200


def test_failed_sandbox_is_found_behind_many_events_and_pending_pods():
    no_sandbox = [{"type": "PodReadyToStartContainers", "status": "False"}]
    broken = item("broken", {"phase": "Pending", "conditions": no_sandbox})
    broken["spec"]["nodeName"] = "w1"
    pods = [*many({"phase": "Pending"}), broken]
    event = {"reason": "FailedCreatePodSandBox", "message": "no IP addresses"}
    events = [event | {"involvedObject": pod["metadata"]} for pod in pods]
    facts = collect(PagedApi({"pods": pods, "events": events}), "sandbox_errors")
    assert facts.sandbox_errors == {"w1": "no IP addresses"}


def test_failed_page_keeps_the_earlier_findings_and_is_reported():
    api = PagedApi({"deployments": [item("broken", {}), *many(RECONCILED)]}, expired)
    facts = collect(api, "unready")
    assert facts.unready == [{"namespace": "shop", "name": "deployment/broken"}]
    assert "deployments failed after 200 objects" in gaps(observed(unread=facts.unread))


def test_part_of_a_list_does_not_show_that_a_pod_is_missing():
    facts = collect(PagedApi({"pods": many({}, "kube-system")}, expired), "pods")
    assert facts.pods is None
    assert "too old" in facts.unread["pods"]


def test_failed_page_of_nodes_blames_neither_the_api_nor_ssh():
    facts = collect(PagedApi({"nodes": many({})}, expired), "leases")
    observation = observed(nodes=facts.nodes, error=facts.error, unread=facts.unread)
    assert diagnose(TOPOLOGY, observation) == Diagnosis()
    assert gaps(observation).startswith("the Nodes (")
    assert "SSH" not in gaps(observation)


def test_page_that_hangs_is_reported():
    release = threading.Event()

    def hang():
        release.wait(30)

    facts = collect(PagedApi({"replicasets": many(RECONCILED)}, hang), "backlog", timeout=0.05)
    release.set()
    assert facts.unread == {"backlog": "the API responded too slowly; try again"}


def test_list_gets_more_time_while_its_pages_arrive_but_not_forever():
    def endless():
        time.sleep(0.01)
        return httpx2.Response(200, json={"items": [], "metadata": {"continue": "1"}})

    started = time.monotonic()
    facts = collect(PagedApi({"replicasets": many(RECONCILED)}, endless), "backlog", timeout=0.3)
    assert time.monotonic() - started >= 3
    assert facts.unread == {"backlog": "the API responded too slowly; try again"}


def test_time_spent_on_earlier_pages_does_not_count_as_waiting(monkeypatch):
    delays = []
    monkeypatch.setattr(work_facts, "time", SimpleNamespace(monotonic=lambda: sum(delays)))
    api = PagedApi({"pods": [*many(UNSCHEDULABLE), item("new", {})]}, lambda: delays.append(40))
    assert [waiting["age"] for waiting in collect(api, "backlog").backlog] == [0]


@pytest.mark.parametrize("query", QUERIES)
def test_unread_list_is_retried_and_reported_but_is_no_fault(query):
    unknown = asdict(api_facts.ApiFacts())[query]
    observation = observed(**{query: unknown}, unread={query: "timed out"})
    assert diagnose(TOPOLOGY, observation) == Diagnosis()
    assert "(timed out)" in gaps(observation)
    assert follow_up.plan(TOPOLOGY, observation)


def test_list_is_unread_only_if_both_attempts_were_cut_short():
    first, last = ({"namespace": "shop", "name": name} for name in ("pod/a", "pod/z"))
    whole = observed(unready=[first, last])
    partial = observed(unready=[first], unread={"unready": "timed out"})
    assert second_look.merge(whole, partial).api == whole.api
    assert second_look.merge(partial, whole).api == whole.api
    assert second_look.merge(partial, partial).api == partial.api


def test_discovery_uses_all_pages_or_warns():
    api, warnings = PagedApi({"nodes": many({})}), []
    client = httpx2.Client(base_url="https://api.test", transport=api)
    assert len(cluster._objects(client, pytest.fail)["nodes"]) == 600
    api.on_later_page = expired
    assert cluster._objects(client, warnings.append) == {}
    assert "/api/v1/nodes failed after 200 objects" in warnings[0]
