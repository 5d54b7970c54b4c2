"""The cloud-controller and dashboard add-ons on a real lab."""

import pytest
from harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.addons]
ZONE = "topology.kubernetes.io/zone"


def nodes(lab):
    items = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    return {node["metadata"]["name"]: node for node in items}


def test_existing_and_new_nodes_are_initialized(cloud_lab):
    lab = cloud_lab
    lab.verified()
    assert "cloud-controller-manager" in lab.run("diagram").out
    lab.cli.run("node", "add", lab.name, "worker")
    until(lambda: "providerID" in nodes(lab)["w2"]["spec"], 60, "w2 is initialized")
    found = nodes(lab)
    assert {name: node["spec"]["providerID"] for name, node in found.items()} == {
        name: f"labtool://{lab.name}/{name}" for name in ("m1", "w1", "w2")
    }
    assert found["w1"]["metadata"]["labels"][ZONE] != found["w2"]["metadata"]["labels"][ZONE]
    lab.verified("CCM")
    lab.cli.run("node", "remove", lab.name, "w2", "--yes")


def test_removal_restores_the_kubelets(cloud_lab):
    lab = cloud_lab
    assert "--cloud-provider=external" in lab.script("w1", "pgrep -ax kubelet")
    lab.cli.run("addon", "remove", lab.name, "cloud-controller")
    assert "--cloud-provider" not in lab.script("w1", "pgrep -ax kubelet")
    objects = lab.kubectl("get", "daemonsets,leases,clusterroles", "-A", "-o", "name").out
    assert "cloud-controller-manager" not in objects
    lab.cli.run("addon", "add", lab.name, "cloud-controller")
    lab.verified("CCM")
