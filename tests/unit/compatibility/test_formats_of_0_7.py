"""Tests that this version reads the formats that labtool 0.7 added or changed.

Never regenerate the files in `tests/released/0.7/`. Their keys, tokens and paths are placeholders,
as are the contents of the backup. The student of `k8s-1` is taking the second exam of a class.
"""

import json
from dataclasses import asdict

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from labtool import cli
from labtool.operations.etcd.backup import archive, snapshot_keys
from labtool.rehearsal.copy import record as copy_record
from labtool.training.classroom import record
from labtool.training.scenarios import attempts, exam, progress, score_history
from tests.helpers.checkout import ROOT
from tests.helpers.released import assert_keeps, copy_state, stored

FILES = ROOT / "tests/released/0.7"


@pytest.fixture(autouse=True)
def _state_directory():
    copy_state(FILES / "state")


def test_class_keeps_every_field():
    released = stored("classes/k8s/class.json")
    record.write(record.read("k8s"))
    assert_keeps(stored("classes/k8s/class.json"), released)


def test_running_exam_and_its_task_keep_every_field():
    assert_keeps(asdict(exam.require("k8s-1")), stored("labs/k8s-1/exam.json"))
    assert_keeps(asdict(attempts.current("k8s-1")), stored("labs/k8s-1/scenario.json"))


def test_progress_and_scores_are_kept():
    assert progress.solved()["high-cpu-usage"] == stored("scenarios.json")["high-cpu-usage"]
    (score,) = map(score_history.describe, score_history.files())
    assert (score["lab"], score["per_cent"]) == ("k8s-1", 0)


def test_snapshot_keys_keep_every_field(tmp_path):
    snapshot_keys.save(tmp_path / "snapshot.db", snapshot_keys.read(FILES / "snapshot.db"))
    current, released = ((d / "snapshot.db.keys").read_bytes() for d in (tmp_path, FILES))
    assert_keeps(json.loads(current), json.loads(released))


def test_encrypted_backup_has_its_snapshot_nodes_and_keys(tmp_path):
    key = Ed25519PrivateKey.from_private_bytes(bytes(32))
    plain = serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
    (tmp_path / "id").write_bytes(key.private_bytes(serialization.Encoding.PEM, *plain))

    assert archive.is_archive(FILES / "backup.tar")
    with archive.opened(FILES / "backup.tar", tmp_path / "id") as backup:
        assert backup.snapshot.read_bytes() == b"placeholder"
        released = json.loads(backup.read("backup.json.age"))["nodes"]
        assert_keeps({name: asdict(node) for name, node in backup.nodes.items()}, released)
        assert [key.name for key in backup.encryption_keys()] == ["first"]


def test_copy_remembers_its_original():
    name = "e2e-c8ac-master-copy"
    copy, released = copy_record.read(name), stored(f"labs/{name}/copy/record.json")
    assert_keeps({"originals": copy.originals, "differences": copy.differences}, released)
    assert_keeps(copy.logins, stored(f"labs/{name}/copy/logins.json"))
    assert copy.original.setup.nodes.keys() == copy.initial.setup.nodes.keys() == {"m1", "w1"}


def test_status_reads_the_saved_observation(capsys):
    assert cli.run(["status", f"--from={FILES}/observation-lab.json.xz"]) == 0
    assert "Healthy: no fault was found" in capsys.readouterr().out
