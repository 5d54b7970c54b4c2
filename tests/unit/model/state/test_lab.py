"""Tests finding labs by name and managing their state directories."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from labtool import paths
from labtool.errors import LabtoolError, SpecError, UsageError
from labtool.model.state import lab
from tests.helpers.plans import plan


def test_saved_lab_is_found_in_private_state_directory(tmp_path: Path) -> None:
    planned = plan()
    directory = lab.save(planned)
    assert directory == lab.state(planned) == paths.lab_dir("3-master")
    assert directory.stat().st_mode & 0o777 == 0o700
    assert lab.known() == [planned]
    assert lab.find("3-master") == lab.find(None) == planned
    assert tmp_path in directory.parents


def test_saving_unchanged_topology_does_not_rewrite_file() -> None:
    file = lab.save(plan()) / "topology.json"
    before = file.stat()
    lab.save(plan())
    # Do not compare the access time, which `save` changes by reading the file.
    after = file.stat()
    assert (after.st_ino, after.st_mtime_ns) == (before.st_ino, before.st_mtime_ns)
    lab.save(replace(plan(), api_port=7))
    assert json.loads(file.read_text(encoding="utf-8"))["api_port"] == 7
    assert [p.name for p in file.parent.iterdir()] == ["topology.json"]


def test_lab_lookup_prefers_providers_lab_over_missing_or_mismatched_state() -> None:
    moved = replace(plan(), api_port=7)
    lab.save(plan())
    assert lab.find("3-master", [moved]) == moved
    assert lab.find("1-node", [plan("1-node")]) == plan("1-node")


def test_lab_lookup_without_any_labs_suggests_create() -> None:
    with pytest.raises(UsageError, match="no labs found") as caught:
        lab.find(None)
    assert caught.value.next_step == "labtool create 3-master"


def test_lab_lookup_without_name_lists_labs_if_several_exist() -> None:
    lab.save(plan())
    lab.save(plan("1-node"))
    with pytest.raises(UsageError, match=r"more than one lab exists: 1-node, 3-master"):
        lab.find(None)


def test_unknown_lab_error_lists_existing_labs() -> None:
    lab.save(plan())
    with pytest.raises(UsageError, match="lab '3-mster' not found; existing labs: 3-master"):
        lab.find("3-mster")


@pytest.mark.parametrize("name", ["../x", "A", "a/b", "-x", ""])
def test_lab_lookup_rejects_invalid_lab_names(name: str) -> None:
    with pytest.raises(SpecError):
        lab.find(name)


def test_lab_is_ready_only_after_being_marked_ready() -> None:
    lab.save(plan())
    assert not lab.is_ready(plan())
    lab.mark_ready(plan())
    assert lab.is_ready(plan())


def test_deleting_lab_state_removes_directory_and_is_idempotent() -> None:
    lab.save(plan())
    lab.mark_ready(plan())
    lab.delete_state("3-master")
    lab.delete_state("3-master")
    assert lab.known() == []
    assert not lab.state(plan()).exists()


def test_unreadable_lab_is_skipped_but_its_name_is_listed() -> None:
    """Such a lab must not prevent listing the others, and must remain deletable."""
    planned = plan()
    directory = lab.save(planned)
    other = paths.private_dir(directory.parent / "older")
    (other / "topology.json").write_text('{"schema": 0, "name": "older"}', encoding="utf-8")
    assert lab.known() == [planned]
    assert lab.directory_names() == sorted([planned.name, "older"])


def test_missing_kubeconfig_error_suggests_repeating_create() -> None:
    """The hint must not be `labtool create quick`, because `quick` is not a topology."""
    planned = plan("1-node", name="quick")
    lab.save(planned)
    with pytest.raises(LabtoolError, match="no kubeconfig yet") as caught:
        lab.kubeconfig(planned)
    assert caught.value.next_step == "run the same labtool create command again to resume"
