"""Tests that `etcd recover` extracts only a member's files from the archive that a node sends."""

import io
import subprocess
import tarfile
from types import SimpleNamespace

import pytest

from labtool.errors import LabtoolError
from labtool.operations.etcd.backup.restore_steps import RestoreSteps
from tests.fakes.etcd_fakes import LAB, NODES


def fetch(directory, content):
    (directory / "sent").write_bytes(content)
    (directory / "copy").mkdir()
    provider = SimpleNamespace(argv=lambda *_: ["cat", directory / "sent"])
    return RestoreSteps(LAB, provider).fetch_data(NODES[0], directory / "copy")


def test_data_directory_is_copied_with_private_permissions(tmp_path):
    for name in ("wal", "snap"):
        (tmp_path / "member" / name).mkdir(parents=True)
    (tmp_path / "member/snap/db").write_text("data")
    (tmp_path / "member/snap/db").chmod(0o4755)
    assert fetch(tmp_path, subprocess.check_output(["tar", "-c", "member"], cwd=tmp_path))
    copy = tmp_path / "copy/member/snap/db"
    assert (copy.read_text(), copy.stat().st_mode & 0o7777) == ("data", 0o600)
    assert {p.name for p in (tmp_path / "copy").rglob("*")} == {"member", "wal", "snap", "db"}


def test_node_without_data_is_not_an_error(tmp_path):
    assert not fetch(tmp_path, b"")


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("member", tarfile.SYMTYPE),
        ("member/snap/db", tarfile.SYMTYPE),
        ("member/snap/db", tarfile.LNKTYPE),
        ("member/snap/db", tarfile.FIFOTYPE),
        ("member/snap/db", tarfile.GNUTYPE_SPARSE),
        ("member/../../outside", tarfile.REGTYPE),
        ("{}/outside", tarfile.REGTYPE),
        ("member.tar", tarfile.REGTYPE),
        ("etcd.log", tarfile.REGTYPE),
    ],
)
def test_links_special_files_and_other_paths_are_rejected(tmp_path, name, kind):
    entry, buffer = tarfile.TarInfo(name.format(tmp_path)), io.BytesIO()
    entry.type, entry.linkname = kind, str(tmp_path / "outside")
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as tar:
        tar.addfile(entry)
    with pytest.raises(LabtoolError, match="etcd data on m1"):
        fetch(tmp_path, buffer.getvalue())
    assert {path.name for path in tmp_path.rglob("*")} == {"sent", "copy", "member.tar"}


@pytest.mark.parametrize("length", [100, 600])
def test_truncated_archive_is_reported(tmp_path, length):
    entry = tarfile.TarInfo("member/db")
    entry.size = 1000
    with pytest.raises(LabtoolError, match="etcd data on m1"):
        fetch(tmp_path, (entry.tobuf() + bytes(1000))[:length])
