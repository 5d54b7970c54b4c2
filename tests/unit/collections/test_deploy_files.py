"""Tests how labtool.node.deploy writes, merges and removes files on a fake node."""

from __future__ import annotations

import base64
import dataclasses
import json
import zlib
from pathlib import Path
from typing import Any

import pytest

from labtool.model.render import NodeFile
from tests.fakes.collection_node import (
    RUNNING,
    FakeNode,
    deployed_files,
    pack,
    run_deploy,
    run_unchanged,
)


def file_row(path: Path, content: bytes = b"a", mode: int = 0o600, **more: Any) -> dict[str, Any]:
    """Return a file entry in the format that the deploy module receives."""
    text = base64.b64encode(content).decode()
    return {"path": str(path), "mode": mode, "link": "", "once": False, "content": text, **more}


def test_deploy_payload_hides_file_contents_and_round_trips() -> None:
    """Ansible would template the braces and log the keys."""
    files = [
        NodeFile("/a", b"\x00\xff{{ x }}", 0o600),
        NodeFile("/b", link="/a", once=True),
    ]
    packed = pack(files)
    assert "{{" not in packed
    rows = json.loads(zlib.decompress(base64.b64decode(packed)))
    assert [r["path"] for r in rows] == ["/a", "/b"]
    assert base64.b64decode(rows[0]["content"]) == files[0].content
    assert rows[0]["mode"] == 0o600
    assert rows[1]["link"] == "/a"
    assert rows[1]["once"] is True
    assert pack(files) == packed


def test_deploy_creates_parent_directories_and_is_idempotent(tmp_path: Path) -> None:
    row = file_row(tmp_path / "x" / "y", mode=0o640)
    assert deployed_files.write(row, check_mode=False) is True
    target = tmp_path / "x" / "y"
    assert target.read_bytes() == b"a"
    assert target.stat().st_mode & 0o7777 == 0o640
    before = target.stat()
    assert deployed_files.write(row, check_mode=False) is False
    assert target.stat() == before


@pytest.mark.parametrize("other", [{"content": b"b"}, {"mode": 0o644}])
def test_deploy_corrects_file_content_and_mode(other: dict[str, Any], tmp_path: Path) -> None:
    deployed_files.write(file_row(tmp_path / "y", **other), check_mode=False)
    assert deployed_files.write(file_row(tmp_path / "y"), check_mode=False) is True
    assert (tmp_path / "y").read_bytes() == b"a"
    assert (tmp_path / "y").stat().st_mode & 0o777 == 0o600


def test_deploy_keep_changed_option_skips_edited_and_deleted_files(
    tmp_path: Path, node: FakeNode
) -> None:
    """`labtool load` sets this option. The next run without it repairs the files."""
    files = [NodeFile(str(tmp_path / name), b"first", 0o600) for name in ("mine", "gone", "ours")]
    run_deploy(node, files)
    (tmp_path / "mine").write_text("my own")
    (tmp_path / "gone").unlink()
    later = [dataclasses.replace(file, content=b"later") for file in files]
    report = run_deploy(node, later, keep_changed=True)
    assert report["changed_paths"] == [str(tmp_path / "ours")]
    assert (tmp_path / "mine").read_text() == "my own"
    assert not (tmp_path / "gone").exists()
    assert len(run_deploy(node, later)["changed_paths"]) == 2
    assert (tmp_path / "mine").read_text() == "later"


def test_manual_file_edit_survives_deploy_merges_and_is_backed_up_by_a_repair(tmp_path, node):
    path = tmp_path / "config"
    run_deploy(node, [NodeFile(str(path), b"a=1\nb=1\n")])
    path.write_text("a=mine\nb=1\n")
    for b, changed in ((1, False), (2, True), (2, False), (3, True)):
        files = [NodeFile(str(path), f"a=1\nb={b}\n".encode())]
        report = run_deploy(node, files, keep_edits=True)
        assert (report["changed"], "overwritten" in report) == (changed, False)
        assert path.read_text() == f"a=mine\nb={b}\n"
    backup = run_deploy(node, files)["overwritten"][str(path)]
    assert Path(backup).read_text() == "a=mine\nb=3\n"
    assert path.read_text() == "a=1\nb=3\n"


def test_deploy_backs_up_and_reports_a_conflicting_manual_edit(tmp_path, node):
    path = tmp_path / "config"
    run_deploy(node, [NodeFile(str(path), b"a=1\n")])
    path.write_text("a=mine\n")
    report = run_deploy(node, [NodeFile(str(path), b"a=2\n")], keep_edits=True)
    assert path.read_text() == "a=2\n"
    assert Path(report["overwritten"][str(path)]).read_text() == "a=mine\n"


def test_deploy_does_not_keep_a_truncated_certificate_as_a_manual_edit(tmp_path, node):
    path, pem = tmp_path / "ca.crt", b"-----BEGIN X-----\n-----END X-----\n"
    run_deploy(node, [NodeFile(str(path), pem)])
    path.write_bytes(pem[:12])
    assert run_deploy(node, [NodeFile(str(path), pem)], keep_edits=True)["overwritten"]
    assert path.read_bytes() == pem


def test_deploy_reports_a_watched_unit_as_stale_until_it_restarts(tmp_path, node):
    """The next run must notify a handler again if the handler was interrupted."""
    files, watch = [NodeFile(str(tmp_path / "config"), b"1")], {"a.service": [str(tmp_path)]}
    node.answers = {"systemctl is-active": RUNNING, "systemctl show": (0, "first", "")}
    for _ in range(2):
        report = run_deploy(node, files, watch=watch)
        assert (report["changed"], report["stale_units"]) == (True, ["a.service"])
    node.answers["systemctl show"] = (0, "second", "")
    report = run_deploy(node, files, watch=watch)
    assert (report["changed"], report["stale_units"]) == (False, [])


def test_deploy_replaces_a_symlink_without_following_it(tmp_path: Path) -> None:
    (tmp_path / "other").write_bytes(b"a")
    (tmp_path / "other").chmod(0o600)
    (tmp_path / "y").symlink_to(tmp_path / "other")
    assert deployed_files.write(file_row(tmp_path / "y", b"new"), check_mode=False) is True
    assert not (tmp_path / "y").is_symlink()
    assert (tmp_path / "other").read_bytes() == b"a"


def test_failed_deploy_write_keeps_the_old_file_and_leaves_no_temporary_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    target = tmp_path / "y"
    deployed_files.write(file_row(target, b"old"), check_mode=False)

    def full(*_: object) -> None:
        names = [p.name for p in tmp_path.iterdir() if p != target]
        assert all(name.startswith(".") for name in names)
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(Path, "replace", full)
    with pytest.raises(OSError, match="No space"):
        deployed_files.write(file_row(target, b"new"), check_mode=False)
    assert target.read_bytes() == b"old"
    assert list(tmp_path.iterdir()) == [target]


def test_deploy_never_overwrites_a_write_once_file(tmp_path: Path) -> None:
    """The kubelet renews its own certificate."""
    row = file_row(tmp_path / "y", once=True)
    assert deployed_files.write(row, check_mode=False) is True
    (tmp_path / "y").write_bytes(b"renewed")
    assert deployed_files.write(row, check_mode=False) is False
    assert (tmp_path / "y").read_bytes() == b"renewed"
    (tmp_path / "z").symlink_to("nowhere")
    assert deployed_files.write(file_row(tmp_path / "z", once=True), check_mode=False) is False


def test_deploy_updates_a_write_once_symlink_only_for_a_new_target(tmp_path: Path) -> None:
    """This installs a renewed kubelet client certificate, even after an interrupted run."""
    current, first, newer = (tmp_path / name for name in ("current", "first", "newer"))
    for target in (first, newer):
        link = file_row(current, b"", link=str(target), once=True)
        assert deployed_files.write(link, check_mode=False) is True
        assert deployed_files.write(file_row(target), check_mode=False) is True
        assert deployed_files.write(link, check_mode=False) is False
        assert current.readlink() == target
    own = tmp_path / "own"
    own.write_bytes(b"written by the kubelet")
    current.unlink()
    current.symlink_to(own)
    assert (
        deployed_files.write(file_row(current, b"", link=str(newer), once=True), check_mode=False)
        is False
    )
    assert current.readlink() == own


def test_deploy_creates_and_retargets_a_symlink(tmp_path: Path) -> None:
    target = tmp_path / "x" / "current"
    assert deployed_files.write(file_row(target, b"", link="/first"), check_mode=False) is True
    assert deployed_files.write(file_row(target, b"", link="/first"), check_mode=False) is False
    assert deployed_files.write(file_row(target, b"", link="/second"), check_mode=False) is True
    assert target.readlink() == Path("/second")


def test_deploy_deletes_files_directories_and_symlinks(tmp_path: Path) -> None:
    (tmp_path / "directory" / "deep").mkdir(parents=True)
    (tmp_path / "file").write_bytes(b"")
    (tmp_path / "link").symlink_to(tmp_path / "directory")
    for name in ("link", "file", "directory"):
        assert deployed_files.remove(tmp_path / name, check_mode=True) is True
        assert deployed_files.remove(tmp_path / name, check_mode=False) is True
        assert deployed_files.remove(tmp_path / name, check_mode=False) is False
    assert list(tmp_path.iterdir()) == []


def test_deploy_removes_a_file_that_is_no_longer_rendered(node: FakeNode, tmp_path: Path) -> None:
    """Its unit restarts. A write-once file is kept, because its component manages it."""
    node.answers = {"systemctl is-active": RUNNING}
    units = [{"name": "a.service", "restart_on": [str(tmp_path / "y")]}]
    kept, obsolete, once = (tmp_path / name for name in ("x", "y", "z"))
    run_deploy(
        node,
        [NodeFile(str(kept)), NodeFile(str(obsolete)), NodeFile(str(once), once=True)],
        units=units,
    )
    report = run_deploy(node, [NodeFile(str(kept))], units=units)
    assert report["changed_paths"] == [str(obsolete)]
    assert report["changed_units"] == ["a.service"]
    assert [p.exists() for p in (kept, obsolete, once)] == [True, False, True]
    assert run_deploy(node, [NodeFile(str(kept))], units=units)["changed"] is False


def test_deploy_keeps_a_file_until_no_role_writes_it(node: FakeNode, tmp_path: Path) -> None:
    """A task can write the node's keys together with a role's files."""
    config, key = NodeFile(str(tmp_path / "config")), NodeFile(str(tmp_path / "key"))
    run_deploy(node, [config, key])
    run_deploy(node, [key], name="pki")
    assert run_deploy(node, [config])["changed"] is False
    assert run_deploy(node, [], name="pki")["changed_paths"] == [key.path]


def test_deploy_check_mode_reports_changes_without_writing(tmp_path: Path) -> None:
    assert deployed_files.write(file_row(tmp_path / "y"), check_mode=True) is True
    assert deployed_files.write(file_row(tmp_path / "z", link="/a"), check_mode=True) is True
    assert list(tmp_path.iterdir()) == []


def test_deploy_diff_omits_files_that_may_contain_secrets(node: FakeNode, tmp_path: Path) -> None:
    """Keys and passwords must not reach terminals and logs."""
    flags, key = str(tmp_path / "etcd.yaml"), str(tmp_path / "ca.key")
    before = [NodeFile(flags, b"--old", public=True), NodeFile(key, b"old")]
    after = [NodeFile(flags, b"--new", public=True), NodeFile(key, b"new")]
    assert "diff" not in run_deploy(node, before)
    node.diff = True
    report = run_deploy(node, after)
    assert report["changed_paths"] == [flags, key]
    headers = {"before_header": flags, "after_header": flags}
    assert report["diff"] == [{**headers, "before": "--old", "after": "--new"}]
    assert run_deploy(node, after)["diff"] == []


def test_deploy_path_prefix_matches_a_directory_or_a_file() -> None:
    assert deployed_files.any_has_prefix(["/etc/a/b"], ["/x", "/etc/a/"])
    assert not deployed_files.any_has_prefix(["/etc/a/b"], [])
    assert not deployed_files.any_has_prefix([], ["/etc"])


def test_deploy_keeps_an_edited_user_file_and_recreates_a_deleted_one(
    node: FakeNode, tmp_path: Path
) -> None:
    """Users put their own kubelet flags in /etc/default/kubelet."""
    path, other = tmp_path / "kubelet", tmp_path / "other"
    files = [NodeFile(str(path), b"FLAGS=\n"), NodeFile(str(other), b"a")]
    user_files = [str(path)]
    run_deploy(node, files, user_files=user_files)
    path.write_bytes(b"FLAGS=--v=4\n")
    other.write_bytes(b"b")
    for _ in range(2):
        assert run_deploy(node, files, user_files=user_files)["changed_paths"] in ([str(other)], [])
        assert path.read_bytes() == b"FLAGS=--v=4\n"
    assert other.read_bytes() == b"a"
    run_unchanged(node, record=True)
    assert run_unchanged(node)["unchanged"] is True
    path.unlink()
    assert run_deploy(node, files, user_files=user_files)["changed_paths"] == [str(path)]
