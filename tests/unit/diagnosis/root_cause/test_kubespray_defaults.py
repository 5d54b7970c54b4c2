"""Replays faults of tests/e2e/diagnosis/test_kubespray_defaults.py, and variants of them."""

from pathlib import Path

import pytest

from labtool.diagnosis.facts import dns_cache
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.root_cause import follow_up
from labtool.diagnosis.root_cause.model import Diagnosis
from tests.helpers.own_clusters import status
from tests.helpers.recordings import SUFFIX, Recording

CACHE = "169.254.25.10"


def load(name):
    return Recording.load(Path(__file__).with_name("kubespray_defaults") / f"{name}{SUFFIX}")


def causes(recording):
    return [cause.what for cause in status(recording).causes]


def test_healthy_cluster_has_no_causes_or_notes():
    assert status(load("healthy")) == Diagnosis()


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("cache-upstream", "caches forward the cluster's names to 10.233.0.10, but the Service"),
        ("dns-service-moved", "has the address 10.233.0.53, but the nodes' DNS caches forward"),
        ("vxlan-blocked", "--dport 4789 -j DROP"),
    ],
)
def test_fault_has_one_cause(name, expected):
    (cause,) = causes(load(name))
    assert expected in cause


def test_edited_label_of_the_service_does_not_excuse_the_cache():
    recording = load("cache-upstream")
    for service in recording.observation["api"]["services"]["sample"]:
        service["age"] = 0
    assert causes(recording) == causes(load("cache-upstream"))


def test_cache_that_does_not_respond_is_the_cause_on_its_node():
    recording = load("healthy")
    recording.observation["nodes"]["w1"]["queries"][1]["error"] = "Connection refused"
    (cause,) = causes(recording)
    assert cause.startswith("the DNS cache on w1 cannot resolve")


def test_address_of_a_service_is_no_cache_although_ipvs_gives_it_to_the_node():
    recording = load("healthy")
    file = recording.observation["nodes"]["w1"]["files"]["/etc/kubernetes/kubelet-config.yaml"]
    file["text"] = file["text"].replace(CACHE, "10.233.0.1")
    (cause,) = causes(recording)
    assert f"is 10.233.0.1, not {CACHE}" in cause


@pytest.mark.parametrize(
    ("objects", "count"),
    [([], 1), (None, 0), ([{"kind": "HostEndpoint", "name": "a", "age": 9e9, "spec": {}}], 0)],
)
def test_tunnel_fails_only_if_no_policy_of_calico_may_have_dropped_its_test(objects, count):
    recording = load("healthy")
    recording.observation["api"]["plugin_objects"] = objects
    for facts in recording.observation["nodes"].values():
        facts["tunnels"] = dict.fromkeys(facts["tunnels"], "timed out")
    assert len(causes(recording)) == count


@pytest.mark.parametrize(
    ("dns_error", "is_plugin_ready", "is_missing"),
    [
        ("timed out", True, True),
        ("NXDOMAIN", True, True),
        ("", True, False),
        ("timed out", False, False),
    ],
)
def test_service_proxy_is_missing_only_if_a_ready_plugin_serves_no_service(
    dns_error, is_plugin_ready, is_missing
):
    recording = load("healthy")
    del recording.topology["spec"]["workloads"]["kube-proxy"]
    for pod in recording.observation["api"]["pods"]:
        pod["ready"] = is_plugin_ready or "calico-node" not in pod["name"]
    for facts in recording.observation["nodes"].values():
        facts["queries"][0]["error"] = dns_error
        facts["connections"][-1] |= {"component": "calico-node", "error": "timed out"}
    assert any("no kube-proxy runs" in cause for cause in causes(recording)) == is_missing


@pytest.mark.parametrize(
    ("pod", "corefile", "expected"),
    [
        ({"hostNetwork": True, "containers": [{"args": ["-localip", "1::1,1.2.3.4"]}]}, "", 2),
        ({"containers": [{"args": ["-localip=1.2.3.4"]}]}, ". {\nbind 0.0.0.0\n}", 0),
        ({}, "a {\nbind 1.2.3.4 __PLACEHOLDER__\n}\n. {\nbind 1.2.3.4\n}", 1),
    ],
)
def test_cache_has_addresses_only_in_the_network_of_its_node(pod, corefile, expected):
    assert len(dns_cache.addresses({"spec": {"template": {"spec": pod}}}, corefile)) == expected


def test_tunnel_that_times_out_is_observed_again_to_read_the_policies():
    recording = load("healthy")
    recording.observation["api"]["plugin_objects"] = None
    facts = recording.observation["nodes"]["w1"]
    facts["tunnels"] = dict.fromkeys(facts["tunnels"], "timed out")
    plan = follow_up.plan(recording.cluster(), Observation.from_dict(recording.observation))
    assert plan.senders == {"w1"}
