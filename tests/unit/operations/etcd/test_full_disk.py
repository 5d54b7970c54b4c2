"""What the user reads if a snapshot does not fit on the disk."""

import errno
import tempfile
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from labtool import cli
from labtool.operations.etcd.backup import snapshot_check


@pytest.mark.parametrize(("name", "is_temporary"), [("tmp", True), ("tmp-backups", False)])
def test_error_names_the_full_directory(name, is_temporary, tmp_path, monkeypatch, capsys):
    def snapshot(_stream):
        raise OSError(errno.ENOSPC, "No space left on device")

    file = tmp_path / name / "etcd.db"
    file.parent.mkdir()
    target = SimpleNamespace(client=lambda _: nullcontext(SimpleNamespace(snapshot=snapshot)))
    member = SimpleNamespace(url="")
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "tmp"))
    monkeypatch.setattr(cli, "_invoke", lambda _: snapshot_check.save(target, member, file))

    assert cli.run(["list"]) == 1
    message = capsys.readouterr().err
    assert f"no space left on device: {file}" in message
    assert ("set TMPDIR" in message) == is_temporary
