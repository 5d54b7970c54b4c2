"""Tests the diagnosis of faults that were recorded on a kubeadm cluster with Calico and BGP."""

import re

import pytest

from labtool.diagnosis.root_cause.model import Diagnosis
from tests.helpers.own_clusters import load, status

CAUSES = {
    "bgp-port": "Cause: a firewall rule on w1 .* --dport 179",
    "wrong-interface": "probe failed: calico/node is not ready.* w1 has detected 192.168.122.1",
    "pool-disabled": 'Cause: the IPPool default-ipv4-ippool sets {"disabled": true}',
    "token": "rejects the token in /etc/cni/net.d/calico-kubeconfig on w1",
    "global-deny": "cannot resolve.* the GlobalNetworkPolicy default.deny",
    "mesh-off": 'cannot resolve.*"nodeToNodeMeshEnabled": false',
    "controllers": "^calico-kube-controllers exits.*DATASTORE_TYPE",
}


@pytest.mark.parametrize("name", CAUSES)
def test_status_names_the_cause(name):
    (cause,) = status(load(f"calico/{name}")).causes
    assert re.search(CAUSES[name], cause.what)


def test_own_settings_and_a_separate_pod_network_are_not_reported_on_a_healthy_cluster():
    recording = load("calico/healthy")
    api = recording.observation["api"]
    api["plugin_objects"] = load("calico/global-deny").observation["api"]["plugin_objects"]
    api["nodes"]["w1"]["plugin_address"] = "10.9.0.1/24"
    assert status(recording) == Diagnosis()


def test_old_policy_is_not_blamed():
    recording = load("calico/global-deny")
    recording.observation["api"]["plugin_objects"][0]["age"] = 30 * 86400
    assert "GlobalNetworkPolicy" not in status(recording).causes[0].what


def test_separate_pod_network_is_not_blamed_for_a_blocked_port():
    recording = load("calico/bgp-port")
    api = recording.observation["api"]
    for node in api["nodes"].values():
        node["plugin_address"] = node["plugin_address"].replace("172.30.", "10.9.")
    for event in api["events"]:
        event["message"] = event["message"].replace("172.30.", "10.9.")
    assert "ause: a firewall rule on w1" in status(recording).causes[0].what


@pytest.mark.parametrize(
    ("pod", "conflicts"),
    [("kube-system/calico-node-fl4kq", 0), (None, 0), ("shop/calico-node-fl4kq", 1), ("", 1)],
)
def test_listener_with_another_name_is_a_conflict_only_outside_the_components_pod(pod, conflicts):
    recording = load("calico/healthy")
    for listener in recording.observation["nodes"]["w1"]["listeners"]:
        if listener["process"] == "calico-node":
            listener.update(process="calico", pod=pod)
    causes = status(recording).causes
    assert ["uses port 9099 on w1" in cause.what for cause in causes] == [True] * conflicts
