"""Tests add-on directories on a lab from an earlier release: the built-in ones and a user's."""

from __future__ import annotations

import json
import tarfile

import pytest
import yaml

from labtool.verify import check_registry
from tests.helpers.e2e import earlier_releases
from tests.helpers.e2e.harness import CommandLine, Lab, docker_cli

pytestmark = [pytest.mark.e2e, pytest.mark.addons, pytest.mark.feature("addons")]

# The last release that declared its add-ons in Python.
COMMIT = "00613dfd"
BUILT_IN = ("metrics", "storage")
IMAGE = "localhost/labtool-test/shop:1"
IDS = {f"V-ADDON-SHOP-{name}[m1]" for name in ("READY", "PAGE", "IMAGE")}
TEXT = "{{ lookup('env', 'HOME') }} {% raw %} $(id)"
DECLARATION = """
description: A shop
namespace: shop
checks:
  PAGE:
    claim: the shop serves its page
    run: kubectl get --raw /api/v1/namespaces/shop/services/web/proxy/index.html
    output: "{{ lookup('env', 'HOME') }}"
  IMAGE:
    claim: the node has the shop's image
    every_node: true
    run: crictl images | grep labtool-test/shop
"""
WEB = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{{name: page, configMap: {{name: page}}}}]
      containers:
        - name: web
          image: {IMAGE}
          imagePullPolicy: Always
          command: [/busybox, httpd, -f, -h, /page]
          volumeMounts: [{{name: page, mountPath: /page}}]
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 80}}]}}
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: page}}
data: {{index.html: {json.dumps(TEXT)}}}
"""
ITEM = "apiVersion: shop.example/v1\nkind: Item\nmetadata: {name: first}\n"
# Like those of many operators, this CRD is too large for a client-side apply.
SCHEMA = {"openAPIV3Schema": {"type": "object", "description": "long " * 60_000}}
CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "items.shop.example"},
    "spec": {
        "group": "shop.example",
        "scope": "Namespaced",
        "names": {"kind": "Item", "plural": "items"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}


@pytest.fixture(scope="module")
def lab(labs, tmp_path_factory):
    """A lab with add-ons that the earlier release created, for the current labtool."""
    command = earlier_releases.install(COMMIT, tmp_path_factory.mktemp("earlier"))
    old_cli = CommandLine(labs.cli.home, labs.cli.cache, command)
    options = ("--addons", ",".join(BUILT_IN))
    old = labs.create("1-node", "directories", *options, cli=old_cli, timeout=3600)
    lab = Lab(labs.cli, old.name, old.create_args, old.created)
    yield lab
    lab.delete()


@pytest.fixture(scope="module")
def shop(lab, tmp_path_factory):
    """A directory with lab.yaml and an installed add-on, whose image exists only in Docker."""
    tmp_path = tmp_path_factory.mktemp("course")
    (tmp_path / "shop/manifests/kinds").mkdir(parents=True)
    files = {
        "lab.yaml": yaml.safe_dump({"topology": "1-node", "addons": [*BUILT_IN, "./shop"]}),
        "shop/addon.yaml": DECLARATION,
        "shop/manifests/web.yml": WEB,
        "shop/manifests/item.yaml": ITEM,  # applied before its CRD
        "shop/manifests/kinds/crd.json": json.dumps(CRD, indent="\t"),
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    docker_cli("cp", "-L", f"{lab.machine('m1')}:/bin/busybox", str(tmp_path))
    with tarfile.open(tmp_path / "root.tar", "w") as tar:
        tar.add(tmp_path / "busybox", "busybox")
    docker_cli("import", str(tmp_path / "root.tar"), IMAGE)
    lab.cli.run("create", "-f", str(tmp_path / "lab.yaml"), "--name", lab.name)
    yield tmp_path
    docker_cli("rmi", IMAGE, code=None)


def add_on_state(lab):
    """Return what a reinstallation would change: files, pods and generations.

    `create` adds a flag to the API server, so its pod and kubeadm's configuration are left out.
    """
    files = {k: v for k, v in lab.fingerprint().items() if "/addons/" in k}
    del files["m1:/etc/kubernetes/addons/kubeadm.yaml"]
    listed = lab.kubectl("get", "pods,deployments", "--all-namespaces", "-o", "json").data["items"]
    metadata = [o["metadata"] for o in listed if o["metadata"]["name"] != "kube-apiserver-m1"]
    return files, {(m["uid"], m.get("generation")) for m in metadata}


def test_create_leaves_the_addons_of_a_lab_from_an_earlier_release_unchanged(lab):
    before = add_on_state(lab)
    assert sum(f"/addons/{name}/" in path for path in before[0] for name in BUILT_IN) == 2
    lab.create()
    result = lab.create()
    assert ", 0 changed" in result.err, result
    assert add_on_state(lab) == before
    rows = lab.verified("STORAGE-NODE", "METRICS-NODE")
    assert {row["id"] for row in rows} == {"V-STORAGE-NODE[m1]", "V-METRICS-NODE[m1]"}


def test_every_declared_check_fails_on_a_lab_without_its_addon(lab):
    scripts = [c.script for c in check_registry.checks() if c.script]
    assert scripts
    for script in scripts:
        result = lab.on("m1", "sh", "-ec", script.run, code=None)
        assert result.code or script.output not in result.out, script.claim


def test_own_addon_is_verified_and_is_unchanged_by_another_create(lab, shop):
    create = ("create", "-f", str(shop / "lab.yaml"), "--name", lab.name)
    assert {row["id"] for row in lab.verified("addon-shop")} == IDS
    listed = lab.cli.run("addon", "list", lab.name, "--json").data[-1]
    assert (listed["name"], listed["about"], listed["labs"]) == ("shop", "A shop", [lab.name])
    page = lab.kubectl("-n", "shop", "get", "configmap", "page", "-o", "json").data
    assert page["data"] == {"index.html": TEXT}
    assert ", 0 changed" in lab.cli.run(*create).err


@pytest.mark.heavy
def test_bundle_carries_own_addons_image_and_a_save_that_needs_no_directory(lab, shop):
    lab.run("save", "first")
    bundle = str(shop / "class.bundle")
    lab.cli.run("bundle", "create", bundle, "--save", f"{lab.name}/first", timeout=1800)
    lab.run("delete", "--yes", "--delete-saves")
    docker_cli("rmi", IMAGE)
    (shop / "shop").rename(shop / "moved")
    lab.cli.run("bundle", "load", bundle, "--yes", timeout=1800)
    docker_cli("image", "inspect", IMAGE)
    lab.run("load", "first", "--yes", timeout=600)
    assert {row["id"] for row in lab.verified("addon")} == IDS
    (shop / "moved").rename(shop / "shop")


def test_broken_own_addon_is_reported_updated_and_removed(lab, shop):
    lab.kubectl("-n", "shop", "delete", "deployment", "web")
    report = lab.run("verify", "addon-shop-ready", "--json", code=1).data
    assert [c["what"] for c in report["causes"]] == ["the workloads of add-on shop are not ready"]

    # An update deletes what the manifests no longer have, and names the file that is rejected.
    item, add = shop / "shop/manifests/item.yaml", ("addon", "add", lab.name, str(shop / "shop"))
    item.write_text("apiVersion: v1\nkind: Secret\nmetadata: {name: key}\ndatta: {}\n")
    error = lab.cli.run(*add, code=1).err
    assert "datta" in error
    assert "manifests/item.yaml" in error
    item.write_text(ITEM.replace("first", "second"))
    lab.cli.run(*add)
    items = ("-n", "shop", "get", "items,deployments", "-o", "name")
    assert lab.kubectl(*items).out.split() == ["item.shop.example/second", "deployment.apps/web"]

    lab.kubectl("apply", "-n", "shop", "-f", "-", stdin=ITEM.replace("first", "mine"))
    lab.cli.run("addon", "remove", lab.name, "shop")
    assert lab.kubectl(*items).out.split() == ["item.shop.example/mine"]
    assert not lab.topology["own_addons"]
