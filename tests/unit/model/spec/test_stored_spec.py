"""Tests that a lab keeps exactly the settings of its lab.yaml."""

from __future__ import annotations

import json
import lzma

import pytest

from labtool.model.spec import lab_yaml
from labtool.model.spec.stored_spec import StoredSpec
from tests.helpers.checkout import ROOT

EVERY_SECTION = {
    "topology": "1-master-1-worker",
    "ports": ["8080:30080"],
    "mounts": ["/usr:/mnt"],
    "limits": {"memory": 2048},
    "nodes": {"w1": {"labels": {"a": "b"}, "taints": ["a=b:NoSchedule"]}},
    "registries": {"a.example": {"mirrors": ["https://b.example"]}},
}


@pytest.mark.parametrize("values", [{}, EVERY_SECTION])
def test_stored_spec_has_every_setting_of_lab_yaml(values):
    """If this fails after you add a setting, see docs/contributing/stored-data.md."""
    spec = lab_yaml.build(values)
    assert json.dumps(spec.stored().as_dict()) == json.dumps(spec.model_dump(mode="json"))


def test_discovered_cluster_stores_no_settings_of_a_lab():
    file = ROOT / "tests/released/0.6/observation-inventory.json.xz"
    released = json.loads(lzma.decompress(file.read_bytes()))["topology"]["spec"]
    added = {"has_dns_cache": False, "dns_cache_addresses": [], "blank_hosts": []}
    assert StoredSpec.from_dict(released).as_dict() == released | added
