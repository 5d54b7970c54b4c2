"""Tests whether a failed test restore blames the snapshot, using fake etcd binaries."""

from __future__ import annotations

from pathlib import Path

import pytest

from labtool.errors import LabtoolError
from labtool.operations.etcd.backup import snapshot_check
from labtool.operations.etcd.executables import Binaries
from tests.fakes.etcd_fakes import member_status


def _fake_binary(path: Path, script: str) -> Path:
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o700)
    return path


@pytest.mark.parametrize(
    ("script", "snapshot_at_fault"),
    [
        ("echo 'panic: page 7 already freed'; exit 2", True),
        ("echo 'mkdir data: no space left on device'; exit 1", False),
        ("kill -9 $$", False),
    ],
    ids=["etcd panics", "the host is out of space", "etcd is killed"],
)
def test_etcd_crash_in_test_restore_is_blamed_on_the_snapshot_unless_the_host_caused_it(
    tmp_path: Path, script: str, *, snapshot_at_fault: bool
) -> None:
    """etcdutl restores the snapshot successfully in every case."""
    etcdutl = _fake_binary(tmp_path / "etcdutl", "echo 'API version: 3.7'")
    binaries = Binaries(_fake_binary(tmp_path / "etcd", script), etcdutl)
    trial = snapshot_check.serve_snapshot(binaries, tmp_path / "s.db")
    with pytest.raises(LabtoolError, match="cannot be restored") as failed, trial:
        pass
    reason = snapshot_check.inconclusive_reason(failed.value, member_status(1), binaries)
    assert reason == ("" if snapshot_at_fault else "the test restore could not run")
