"""Tests that every released topology migrates to the current form, without losing a value."""

from __future__ import annotations

import json

import pytest

from labtool.model.plan.migrations import TOPOLOGY
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from tests.helpers.checkout import ROOT
from tests.helpers.plans import plan
from tests.helpers.released import assert_keeps

RELEASED = ROOT / "tests/released"
pytestmark = pytest.mark.parametrize(
    "file",
    sorted(RELEASED.rglob("*topology.json")),
    ids=lambda file: str(file.relative_to(RELEASED)),
)
# The mappings whose keys are the user's own names, and whose values are sections.
NAMED = ("registries", "nodes")


def test_no_value_is_lost(file):
    released = json.loads(file.read_bytes())
    assert_keeps(Topology.from_dict(released).as_dict(), released)


def test_migrations_add_every_field_of_a_new_lab(file):
    """If this fails after you add a field, see docs/contributing/stored-data.md."""
    migrated = TOPOLOGY.dump(TOPOLOGY.read(file))
    new = plan(registries={"a.example": {}}, nodes={"m1": {}}).as_dict()
    assert migrated.keys() == new.keys()
    assert migrated["versions"].keys() == new["versions"].keys()
    assert migrated["nodes"][0].keys() == new["nodes"][0].keys()
    assert migrated["spec"].keys() == new["spec"].keys()
    for name, section in new["spec"].items():
        if name in NAMED:
            (entry,) = section.values()
            assert all(old.keys() == entry.keys() for old in migrated["spec"][name].values())
        elif section and isinstance(section, dict):
            assert migrated["spec"][name].keys() == section.keys()


def test_rewritten_lab_still_matches_the_label_of_its_network(file):
    label = Topology.read(file.read_text())
    changed = Topology.from_dict(label.as_dict() | {"nameservers": ["192.0.2.1"]})
    lab.save(changed)
    assert lab.current(label) == changed


def test_lab_from_before_a_component_was_pinned_opens(file):
    released = json.loads(file.read_bytes()) | {"schema": 1}
    for name in ("kube_network_policies", "calico", "cilium"):
        released["versions"].pop(name, None)
    assert Topology.from_dict(released).versions.calico == "v3.32.1"
