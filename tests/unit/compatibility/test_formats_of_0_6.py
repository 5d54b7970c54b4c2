"""Tests that this version reads the state of labtool 0.6, and rejects that of a later release.

The functions of commit dd723b6c wrote `state/` and `snapshot.db.keys` in `tests/released/0.6/`.
Never regenerate them. The keys, tokens and paths are placeholders, and the save has no archives.
The lab `fields` has an interrupted upgrade, and the student of `k8s-1` is taking an exam.
"""

from __future__ import annotations

import json
import shutil
from dataclasses import asdict
from pathlib import Path

import pytest

from labtool import cli, paths
from labtool.console import Console
from labtool.errors import NewerFormatError
from labtool.model.pki import encryption
from labtool.model.spec import lab_yaml
from labtool.model.state import lab, operations
from labtool.operations.etcd.backup import snapshot_keys
from labtool.operations.lifecycle import deletion, target
from labtool.operations.reproduce import record as lab_contents
from labtool.operations.saves import catalog, restore
from labtool.operations.upgrade.record import Record
from labtool.training.classroom import record
from labtool.training.scenarios import attempts, exam, progress, score_history
from tests.helpers.checkout import ROOT
from tests.helpers.plans import plan
from tests.helpers.released import assert_keeps, copy_state, stored

FILES = ROOT / "tests/released/0.6/state"
TASK = "container-exit-code-137"
QUIET = Console(quiet=True)


@pytest.fixture(autouse=True)
def _state_directory():
    copy_state(FILES)
    shutil.copy(FILES.with_name("snapshot.db.keys"), paths.state_dir())


def contents():
    files = filter(Path.is_file, paths.state_dir().rglob("*"))
    return {file: file.read_bytes() for file in files if file.suffix != ".lock"}


def keys_of_snapshot():
    return snapshot_keys.read(paths.state_dir() / "snapshot.db")


def test_repeating_create_with_the_stored_settings_changes_nothing():
    old = lab.find("fields")
    (paths.private_dir(lab.state(old) / "pki") / "ca.key").touch()
    assert target.apply_changes(lab_yaml.build(old.spec.as_dict()), old, QUIET) == old


def test_save_has_the_lab_that_was_saved():
    assert catalog.find("fields", "start").topology == lab.find("fields")


def test_interrupted_upgrade_keeps_its_progress():
    upgrade = Record.load(lab.find("fields"))
    assert upgrade.cordoned == ["db"]


def test_class_keeps_every_field():
    released = stored("classes/k8s/class.json")
    record.write(record.read("k8s"))
    assert_keeps(stored("classes/k8s/class.json"), released)


def test_running_exam_and_its_task_keep_every_field():
    assert_keeps(asdict(exam.require("k8s-1")), stored("labs/k8s-1/exam.json"))
    assert_keeps(asdict(attempts.current("k8s-1")), stored("labs/k8s-1/scenario.json"))


def test_progress_and_scores_are_kept():
    released = stored("scenarios.json")
    progress.record("high-cpu-usage", 30, hints=0)
    assert progress.solved().keys() == {TASK, "high-cpu-usage"}
    assert_keeps(progress.solved(), released)
    (score,) = map(score_history.describe, score_history.files())
    assert (score["lab"], score["per_cent"]) == ("k8s-1", 66)


def test_challenge_history_is_kept():
    progress.record_challenge(progress.ChallengeRun("ch1-zyny-n", 60), "")
    assert progress.started_challenges() == [("ch1-01dg-h", 240, 1), ("ch1-zyny-n", 60, 0)]


def test_lab_and_its_snapshot_keep_their_encryption_keys():
    store, saved = lab.pki_store(lab.find("fields")), keys_of_snapshot()
    assert store.secrets == stored("labs/fields/pki/secrets.json")
    assert store.encryption_keys() == [saved.encryption_key]
    added = encryption.load(store.directory)
    assert (added.writer.name, added.resources) == ("mine", ("configmaps",))
    assert (saved.added.keys, saved.added.resources) == ((added.writer,), added.resources)


def test_record_of_the_labs_contents_keeps_every_field():
    lock = lab_contents.read(lab.find("fields"))
    assert_keeps(lock.model_dump(mode="json"), stored("labs/fields/contents.json"))


def upgrade_lock():
    with operations.lock("fields"):
        pass


LAB = "labs/fields/topology.json"
USES = {
    "select the lab": (LAB, lambda: lab.find("fields")),
    "select the only lab": (LAB, lambda: lab.find(None)),
    "store the lab": (LAB, lambda: lab.save(plan(name="fields"))),
    "create": (LAB, lambda: target.resolve(lab_yaml.build({"name": "fields"}), QUIET)),
    "load": (LAB, lambda: restore.load(catalog.find("fields", "start"), QUIET)),
    "delete": (LAB, lambda: deletion.delete("fields", [], QUIET)),
    "contents": ("labs/fields/contents.json", lambda: lab_contents.update(lab.find("fields"))),
    "snapshot keys": ("snapshot.db.keys", keys_of_snapshot),
    "challenges": (
        "scenarios.json",
        lambda: progress.record_challenge(progress.ChallengeRun("ch1-01dg-h"), ""),
    ),
    "operation": ("labs/fields/upgrade.json", upgrade_lock),
    "save": ("saves/fields/start/save.json", lambda: catalog.find("fields", "start")),
    "class": ("classes/k8s/class.json", lambda: record.update_fields("k8s", origin="x")),
    "exam": ("labs/k8s-1/exam.json", lambda: exam.require("k8s-1")),
    "scenario": ("labs/k8s-1/scenario.json", lambda: attempts.current("k8s-1")),
    "progress": ("scenarios.json", lambda: progress.record(TASK, 1, hints=0)),
    "score": ("exams/k8s-1/*.json", lambda: [*map(score_history.describe, score_history.files())]),
}


def make_newer(pattern):
    (file,) = paths.state_dir().glob(pattern)
    key = {"scenarios.json": "@schema", "contents.json": "format"}.get(file.name, "schema")
    file.write_text(json.dumps(json.loads(file.read_bytes()) | {key: 99}))


@pytest.mark.parametrize("use", USES)
def test_file_from_a_later_release_is_rejected_and_not_changed(use):
    pattern, action = USES[use]
    make_newer(pattern)
    before = contents()
    with pytest.raises(NewerFormatError, match=r"(?s)needs a newer labtool.*version 99"):
        action()
    assert contents() == before


def test_lab_from_a_later_release_does_not_affect_the_others(capsys):
    make_newer(LAB)
    assert lab.find("k8s-1").name == "k8s-1"
    assert cli.run(["ports", "fields"]) == 2
    assert "lab fields needs a newer labtool" in capsys.readouterr().err
