"""Tests the conclusions that a trace draws from audit events and the API server's flags."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool.diagnosis.trace import attribution
from labtool.diagnosis.trace.follow import Progress
from labtool.diagnosis.trace.recorder import Evidence
from labtool.diagnosis.trace.timeline import Timeline, milliseconds
from labtool.node_scripts.node_agent import parse_etcd_servers
from tests.helpers.plans import plan

LOCAL = ["https://127.0.0.1:2379"]


@given(st.lists(st.sampled_from([*LOCAL, "https://[::1]:2379", "e1:2379"]), min_size=1))
def test_etcd_servers_are_read_in_any_flag_syntax(urls):
    events = "--etcd-servers-overrides=/events#https://events:2379"
    assert parse_etcd_servers(["a", f"--etcd-servers={','.join(urls)}", events]) == urls
    assert parse_etcd_servers(["a", *(x for url in urls for x in ("--etcd-servers", url))]) == urls
    assert parse_etcd_servers(["a", f"--etcd-servers-overrides=/pods#{';'.join(urls)}"]) == urls


def test_etcd_member_is_named_only_if_the_api_server_has_no_other():
    topology = plan("3-master")
    m3 = f"https://{topology.masters[2].addresses[0]}:2379"
    cases = [(LOCAL, "m2"), ([m3], "m3"), ([*LOCAL, m3], ""), (["https://proxy"], ""), ([], "")]
    for endpoints, member in cases:
        assert attribution.etcd_member(topology, "m2", endpoints) == member


def test_client_behind_a_load_balancer_is_not_attributed_to_a_node():
    topology = plan("3-master")
    clients = {attribution.client_node(topology, "m2", n.addresses[:1]) for n in topology.nodes}
    assert clients == {"", "m1", "m2", "m3"}
    assert attribution.client_node(topology, "m2", ["::1"]) == "m2"


def request(audit_id, resource, client):
    return {
        "auditID": audit_id,
        "node": "m2",
        "client": client,
        "time": 1,
        "end": 2,
        "verb": "create",
        "requestURI": "/",
        "user": {"username": "u"},
        "objectRef": {"resource": resource, "namespace": "default"},
        "responseStatus": {"code": 201},
    }


def job_steps(*creates, members=None, scheduler="default-scheduler"):
    """Return the steps of a Job that the API server on m2 received, watched on m1."""
    metadata = {"name": "a", "namespace": "default", "uid": "1"}
    job = {"kind": "Job", "metadata": metadata, "spec": {}}
    chain = [job, {"kind": "Pod", "metadata": metadata, "spec": {"schedulerName": scheduler}}]
    keys = ("/registry/jobs/default/a", "/registry/pods/default/a")
    evidence = Evidence(
        requests=[request("id", "jobs", ""), *creates],
        writes=[{"key": key, "revision": 5, "node": "m1", "time": 2} for key in keys],
        scheduler_node="m3",
        etcd_members=members or {},
    )
    progress = Progress(chain, [{"reason": "FailedScheduling", "message": ""}])
    return {step.id: step for step in Timeline("id", progress, evidence).steps(job)}


def test_etcd_write_is_not_attributed_to_the_watched_member():
    assert job_steps(members={"m1": "m1", "m2": "m2"})["etcd"].node == "m2"
    assert job_steps()["etcd"].node == ""


@pytest.mark.parametrize("client", ["m3", ""])
def test_controller_is_not_attributed_to_the_api_server_that_it_called(client):
    assert job_steps(request("a", "pods", client))["job-controller"].node == client


def test_pod_with_a_generated_name_is_not_attributed_to_one_of_several_requests():
    step = job_steps(request("a", "pods", "m3"), request("b", "pods", "m3"))["job-controller"]
    assert (step.audit_id, step.node, step.revision) == ("", "m3", 5)


def test_second_scheduler_is_not_attributed_to_the_default_schedulers_leader():
    assert job_steps()["scheduler"].node == "m3"
    assert job_steps(scheduler="mine")["scheduler"].node == ""


def steps_without_audit_log(versions):
    """Return the steps of a Job whose pod was written at revisions 6 to 9, one second apart."""
    metadata = {"name": "a", "namespace": "default", "uid": "1"}

    def pod(revision, node="", **status):
        spec = {"nodeName": node, "containers": []}
        version = {**metadata, "resourceVersion": str(revision)}
        return {"kind": "Pod", "metadata": version, "spec": spec, "status": status}

    job = {"kind": "Job", "metadata": metadata, "spec": {"template": {"spec": {}}}}
    history = [pod(6), pod(7, "node01"), pod(8, "node01", startTime="now")]
    keys = {5: "jobs", 6: "pods", 7: "pods", 8: "pods", 9: "pods"}
    evidence = Evidence(
        writes=[
            {"key": f"/registry/{kind}/default/a", "revision": r, "node": "cp", "time": 100 + r}
            for r, kind in keys.items()
        ],
        logs={"kubelet": [], "containerd": []},
        api_node="cp",
        etcd_members={"cp": "cp"},
        exchange={"path": "/jobs", "code": 201, "time": 104, "end": 105.5},
        pod_versions=history[:versions],
    )
    progress = Progress([job, pod(9, "node01", startTime="now")])
    return {step.id: step for step in Timeline("id", progress, evidence).steps(job)}


def test_etcd_writes_stand_in_for_requests_without_an_audit_log():
    steps = steps_without_audit_log(versions=3)
    timed = {name: (s.start_ms, s.revision, s.node) for name, s in steps.items() if s.call}
    assert timed == {
        "request": (0, None, "cp"),
        "etcd": (1000, 5, "cp"),
        "job-controller": (2000, 6, ""),
        "binding": (3000, 7, ""),
        "kubelet": (4000, 8, "node01"),
        "status": (5000, 9, "node01"),
    }
    assert not any(step.audit_id for step in steps.values())
    assert steps["admission"].state == "missing"
    assert "audit log" in steps["admission"].reason


def test_binding_is_not_guessed_if_the_pods_versions_are_unavailable():
    steps = steps_without_audit_log(versions=1)
    assert steps["binding"].state == steps["kubelet"].state == "missing"


@pytest.mark.parametrize(("seconds", "text"), [(-0.00001, "0.0"), (-0.002, "-2.0"), (1, "1000.0")])
def test_trace_times_have_no_negative_zero(seconds, text):
    assert f"{milliseconds(seconds):.1f}" == text
