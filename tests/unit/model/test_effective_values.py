"""`create` on an existing lab compares what the values mean, not how they are written."""

from dataclasses import replace

import pytest

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.spec import lab_yaml
from labtool.model.state import lab
from labtool.operations.lifecycle import target
from tests.helpers.plans import plan

SUBNET = plan().subnet
PORT = {"host_port": 8080, "node_port": 80}
MOUNT = {"host_path": "/usr", "node_path": "/mnt/a"}


@pytest.fixture(autouse=True)
def _keys(monkeypatch):
    monkeypatch.setattr(lab, "has_keys", lambda _: True)


def apply(existing, **fields):
    return target.apply_changes(lab_yaml.build(fields), existing, Console())


@pytest.mark.parametrize(
    "spellings",
    [
        ({}, {"name": "3-master"}),
        ({"name": "a", "topology": "1-node"}, {"name": "a", "topology": "1-master"}),
        ({"name": "a"}, {"name": "a", "topology": "3-masters-0-workers", "ports": []}),
        ({}, {"api_port": 6443}),
        ({}, {"network": {"nodes": SUBNET}}),
        ({}, {"network": {"pods": "10.244.0.0/16"}}),
        ({}, {"proxy_mode": "nftables"}),
        ({"ports": [PORT]}, {"ports": [PORT | {"node": "m1"}]}),
        ({"ports": ["1:2", "3:4"]}, {"ports": ["3:4", "1:2/tcp"]}),
        ({"mounts": [MOUNT]}, {"mounts": [MOUNT | {"nodes": ["m3", "m2", "m1"]}]}),
        ({"mounts": ["/usr:/a", "/var:/b"]}, {"mounts": ["/var:/b", "/usr:/a"]}),
    ],
)
def test_equivalent_setting_values_leave_the_lab_unchanged(spellings, capsys):
    for created, requested in (spellings, spellings[::-1]):
        existing = plan(**created)
        assert apply(existing, **requested) == existing
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("topology", "3-master-1-worker"),
        ("api_port", 7443),
        ("network", {"nodes": "172.30.77.0/24"}),
        ("network", {"nodes": SUBNET, "domain": "other.local"}),
        ("proxy_mode", "nftables"),
    ],
)
def test_different_effective_setting_value_is_rejected_for_an_existing_lab(field, value):
    with pytest.raises(UsageError, match=f"differs in {field}\n"):
        apply(plan(proxy_mode="iptables"), name="3-master", **{field: value})


def test_a_lab_keeps_its_proxy_mode_if_none_is_requested():
    existing = plan(proxy_mode="iptables")
    assert apply(existing) == existing
    assert apply(existing, patience=2).immutable_fields() == existing.immutable_fields()


def test_grown_lab_accepts_both_its_original_and_its_current_topology_name():
    grown = replace(plan(), nodes=plan("3-master-1-worker", name="3-master").nodes)
    for topology in ("3-master", "3-master-1-worker"):
        assert apply(grown, name="3-master", topology=topology) == grown


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ({"kube_proxy_config": {"ipvs": {"scheduler": "bogus"}}}, "unknown scheduler"),
        ({"feature_gates": {"KubeProxyIPVS": False}}, "requires feature_gates"),
    ],
)
def test_settings_are_validated_for_the_proxy_mode_that_the_lab_keeps(change, cause):
    existing = plan("1-node", proxy_mode="ipvs")
    with pytest.raises(UsageError, match=cause):
        apply(existing, topology="1-node", name=existing.name, **change)
