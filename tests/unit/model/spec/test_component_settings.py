"""The fields `nodes`, `extra_volumes`, `kubelet_config` and `kube_proxy_config`."""

import json

import pytest
import yaml

from labtool.diagnosis.drift import scan
from labtool.errors import SpecError
from labtool.model import render
from labtool.model.plan import urls
from labtool.model.spec import lab_yaml
from labtool.model.spec.fields import merged
from labtool.model.spec.node_settings import (
    CONTROL_PLANE,
    CONTROL_PLANE_TAINT,
    taint_object,
    taint_text,
)
from labtool.operations.lifecycle import target
from labtool.operations.nodes import labels_and_taints
from labtool.paths import asset
from labtool.provision.ansible import inventory
from labtool.verify import configuration
from tests.fakes.lab_secrets import SECRETS
from tests.helpers.plans import plan

VOLUME = {"name": "data", "host_path": "/data", "mount_path": "/data"}


def lab(**fields):
    return plan("1-master-1-worker", **fields)


def rendered(topology, tmp_path, role, name, node="m1"):
    context = {
        **(yaml.safe_load((asset("roles") / role / "defaults/main.yml").read_text()) or {}),
        "lab": inventory.lab_variable(topology, tmp_path),
        "node": inventory.node_variable(topology.node(node)),
        "secrets": {**SECRETS, "registries": {}, "added_encryption": None},
    }
    return next(f.content.decode() for f in render.render_tree(role, context) if name in f.path)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"nodes": {"worker": {}}}, "such as m1 or w2"),
        ({"nodes": {"m1": {"labels": {"a b": "c"}}}}, "invalid key"),
        ({"nodes": {"m1": {"labels": {"a": "{{ b }}"}}}}, "invalid value"),
        ({"nodes": {"m1": {"taints": ["a=b"]}}}, "invalid taint"),
        ({"nodes": {"m1": {"taints": "a=b:NoSchedule,a=c:NoSchedule"}}}, "same key and effect"),
        ({"nodes": {"m1": {"kubelet_args": {"node-ip": "::"}}}}, "labtool sets --node-ip"),
        ({"nodes": {"m1": {"kubelet_args": {"port": "1"}}}}, "same on all nodes"),
        ({"kubelet_config": {"maxPod": "1"}}, "did you mean maxPods"),
        ({"kubelet_config": {"maxPods": "many", "syncFrequency": "5"}}, "integer.*duration"),
        ({"kubelet_config": {"featureGates": {"A": True}}}, "use feature_gates"),
        ({"kube_proxy_config": {"metricsBindAddress": "0.0.0.0:1"}}, "with port 10249"),
        ({"extra_volumes": {"scheduler": [VOLUME, VOLUME]}}, "same name"),
        ({"extra_volumes": {"scheduler": [{**VOLUME, "host_path": "a"}]}}, "absolute path"),
        ({"blank": True, "kubelet_config": {"maxPods": 1}}, "combined with kubelet_config"),
    ],
)
def test_invalid_component_settings_are_rejected(values, message):
    with pytest.raises(SpecError, match=message):
        lab_yaml.build(values)


def test_kubelet_settings_are_typed_and_merged_with_the_defaults(tmp_path):
    config = {"maxPods": "40", "systemReserved": {"cpu": 1}, "evictionHard": {"pid.available": "9"}}
    topology = lab(kubelet_config=config, nodes={"w1": {"kubelet_args": {"v": 4}}})
    actual = yaml.safe_load(rendered(topology, tmp_path, "kubelet", "kubelet/config.yaml"))
    assert (actual["maxPods"], actual["systemReserved"]) == (40, {"cpu": "1"})
    assert {"pid.available": "9", "nodefs.available": "0%"}.items() < actual["evictionHard"].items()
    flags = {n: rendered(topology, tmp_path, "kubelet", "flags.env", n) for n in ("m1", "w1")}
    assert [name for name, text in flags.items() if "--v=4" in text] == ["w1"]
    assert lab_yaml.build(topology.spec.as_dict()).kubelet_config == topology.spec.kubelet_config


def test_kube_proxy_config_reaches_its_config_map_and_the_port_table(tmp_path):
    topology = lab(kube_proxy_config={"metricsBindAddress": "0.0.0.0:10249"})
    objects = yaml.safe_load_all(rendered(topology, tmp_path, "kube_proxy", "kube-proxy.yaml"))
    data = next(o["data"] for o in objects if o["kind"] == "ConfigMap")
    assert yaml.safe_load(data["config.conf"])["metricsBindAddress"] == "0.0.0.0:10249"
    assert urls.port(topology, topology.node("m1"), 10249).bind.name == "ANY_FAMILY"


def test_verify_checks_adapt_to_the_kubelet_config_setting():
    topology = lab(kubelet_config={"clusterDNS": ["10.0.0.9"], "rotateCertificates": False})
    assert configuration.flag(topology, "kubelet", "cluster-dns") == "10.0.0.9"
    assert "KUBELET-ROTATION" in configuration.inapplicable(topology)


def test_extra_volumes_replace_built_in_ones_only_at_the_same_mount_path(tmp_path):
    volumes = [{**VOLUME, "name": "audit-policy"}, {**VOLUME, "mount_path": "/etc/ssl/certs/"}]
    flags = {"oidc-username-prefix": "oidc:"}
    topology = lab(extra_volumes={"apiserver": volumes}, extra_args={"apiserver": flags})
    pod = yaml.safe_load(rendered(topology, tmp_path, "control_plane", "kube-apiserver"))["spec"]
    container = pod["containers"][0]
    paths = {volume["name"]: volume["hostPath"]["path"] for volume in pod["volumes"]}
    mounts = {mount["mountPath"]: paths[mount["name"]] for mount in container["volumeMounts"]}
    assert len(mounts) == len(pod["volumes"]) == len(container["volumeMounts"])
    assert mounts["/data"] == mounts["/etc/ssl/certs"] == "/data"
    assert mounts["/etc/kubernetes/audit"] == "/etc/kubernetes/audit"
    assert "--oidc-username-prefix=oidc:" in container["command"]
    assert "--authentication-config" not in json.dumps(container["command"])


def configured(item, settings):
    """Return a control-plane Node after a lab with these settings has patched it."""
    topology = lab(nodes={"m1": settings})
    patch = labels_and_taints.patch(topology, topology.node("m1"), item)
    item = merged(item, patch or {})
    for key in ("labels", "annotations"):
        item["metadata"][key] = {k: v for k, v in item["metadata"][key].items() if v is not None}
    return item, list(scan._node_changes(topology, topology.node("m1"), item))


def test_node_labels_and_taints_are_applied_as_changes_and_manual_edits_are_reported():
    item = {
        "metadata": {"labels": {CONTROL_PLANE: ""}, "annotations": {}},
        "spec": {"taints": [taint_object(CONTROL_PLANE_TAINT)]},
    }
    settings = {"labels": "a=1,b=2", "taints": "db=yes:NoExecute"}
    item, changes = configured(item, settings)
    assert [taint_text(taint) for taint in item["spec"]["taints"]] == ["db=yes:NoExecute"]
    assert not changes

    item["metadata"]["labels"] |= {"a": "edited", "mine": "x"}
    item["spec"]["taints"].append(taint_object("mine:NoSchedule"))
    item, changes = configured(item, {**settings, "labels": "a=1,b=3"})
    assert changes == ["taint mine added", "label a modified"]

    item, changes = configured(item, {})
    assert item["metadata"] == {"labels": {CONTROL_PLANE: "", "mine": "x"}, "annotations": {}}
    assert changes == ["taint mine added"]


def test_empty_map_clears_the_default_eviction_thresholds(tmp_path):
    config = {"evictionHard": {}}
    text = rendered(lab(kubelet_config=config), tmp_path, "kubelet", "kubelet/config.yaml")
    assert yaml.safe_load(text)["evictionHard"] == {}
    changes = target.describe_changes("kubelet_config", {}, config)
    assert list(changes) == ["kubelet_config.evictionHard: (unset) -> {}"]
