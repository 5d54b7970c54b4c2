"""Tests which of a node's files an encrypted backup gets."""

import os

from labtool.node_scripts import rebuild_files


def test_large_program_is_selected_but_large_data_is_not(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", os.environ["PATH"])
    files = {"plugin": (0o755, 60), "etcd.db": (0o600, 5), "image": (0o755, 300), "key": (0o600, 1)}
    for name, (mode, mebibytes) in files.items():
        (tmp_path / name).touch(mode)
        os.truncate(tmp_path / name, mebibytes << 20)
    selected = rebuild_files.select([str(tmp_path)], [], [])
    assert selected["paths"] == [str(tmp_path / name) for name in ("", "key", "plugin")]
    assert selected["too_large"] == [str(tmp_path / name) for name in ("etcd.db", "image")]
