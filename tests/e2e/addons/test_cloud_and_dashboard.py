"""The cloud-controller and dashboard add-ons on a real lab."""

import re

import pytest
from playwright.sync_api import expect, sync_playwright

from labtool.model.plan.addons import ADD_ONS
from labtool.provision.artifacts.container_images import imported_images
from tests.helpers.e2e.browsers import chromium
from tests.helpers.e2e.harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.addons]
ZONE = "topology.kubernetes.io/zone"


def nodes(lab):
    items = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    return {node["metadata"]["name"]: node for node in items}


@pytest.mark.feature("cloud-controller")
def test_cloud_controller_initializes_existing_and_new_nodes(cloud_lab):
    lab = cloud_lab
    lab.verified()
    assert "cloud-controller-manager" in lab.run("diagram").out
    lab.cli.run("node", "add", lab.name, "worker")
    until(lambda: "providerID" in nodes(lab)["w2"]["spec"], 60, "w2 is initialized")
    by_name = nodes(lab)
    assert {name: node["spec"]["providerID"] for name, node in by_name.items()} == {
        name: f"labtool://{lab.name}/{name}" for name in ("m1", "w1", "w2")
    }
    assert by_name["w1"]["metadata"]["labels"][ZONE] != by_name["w2"]["metadata"]["labels"][ZONE]
    lab.verified("CCM")
    lab.cli.run("node", "remove", lab.name, "w2", "--yes")


@pytest.mark.feature("cloud-controller")
def test_removing_the_cloud_controller_restores_the_kubelet_flags(cloud_lab):
    lab = cloud_lab
    assert "--cloud-provider=external" in lab.script("w1", "pgrep -ax kubelet")
    lab.cli.run("addon", "remove", lab.name, "cloud-controller")
    assert "--cloud-provider" not in lab.script("w1", "pgrep -ax kubelet")
    objects = lab.kubectl("get", "daemonsets,leases,clusterroles", "-A", "-o", "name").out
    assert "cloud-controller-manager" not in objects
    lab.cli.run("addon", "add", lab.name, "cloud-controller")
    lab.verified("CCM")


@pytest.mark.feature("dashboard")
@pytest.mark.release("temporary build")
@pytest.mark.skipif(
    not imported_images.for_add_on(ADD_ONS["dashboard"]), reason="Headlamp's image was not imported"
)
def test_headlamp_shows_the_pods_after_a_login_with_a_token(labs, log, tmp_path):
    lab = labs.create("1-node", "headlamp", "--addon", "dashboard")
    lab.verified("DASHBOARD")
    lab.kubectl("create", "serviceaccount", "viewer")
    binding = ("viewer", "--clusterrole=view", "--serviceaccount=default:viewer")
    lab.kubectl("create", "clusterrolebinding", *binding)
    forward, output = (
        ("-n", "kube-system", "port-forward", "service/headlamp", ":80"),
        tmp_path / "out",
    )
    with output.open("wb") as sink, sync_playwright() as playwright:
        job = lab.cli.start("kubectl", lab.name, "--", *forward, log=log, out=sink)
        try:
            address = until(
                lambda: re.search(r"127\S+", output.read_text()), 60, "kubectl listens"
            )[0]
            page = chromium(playwright).new_page()
            # Headlamp would fetch icons from the internet.
            page.route(re.compile(r"^https://"), lambda route: route.abort())
            page.set_default_timeout(120_000)
            page.goto(f"http://{address}")
            page.locator("#token").fill(lab.kubectl("create", "token", "viewer").out.strip())
            page.get_by_role("button", name="Authenticate").click()
            page.get_by_text("Workloads").first.wait_for()
            page.goto(f"http://{address}/c/main/pods")
            expect(page.get_by_role("link", name="kube-apiserver-m1")).to_be_visible(
                timeout=120_000
            )
            page.screenshot(path=tmp_path / "pods.png")
        finally:
            job.terminate()
            job.wait()
    lab.delete()
