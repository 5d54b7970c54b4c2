"""Records a directory, changes it at random, and restores it."""

from __future__ import annotations

import io
import os
import random
import re
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from labtool.node_scripts import file_tree

NAMES = ("a", "b c", ".d", "e\n", "\udcff")
NOTHING = re.compile("")


def contents(root: Path) -> dict[Path, tuple]:
    def describe(path: Path) -> tuple:
        if path.is_symlink():
            return (path.readlink(),)
        return (
            path.stat().st_mode,
            path.is_file() and (path.read_bytes(), path.stat().st_mtime_ns),
        )

    return {path: describe(path) for path in root.rglob("*")}


def change(root: Path, outside: Path, chance: random.Random) -> None:
    directories = [root, *(p for p in sorted(root.rglob("*")) if p.is_dir() and not p.is_symlink())]
    path, other = (chance.choice(directories) / chance.choice(NAMES) for _ in range(2))

    def clear() -> Path:
        shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink(True)  # noqa: FBT003
        return path

    def forge() -> None:
        before = path.stat()
        path.write_bytes(chance.randbytes(before.st_size))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    actions = [
        clear,
        lambda: clear().mkdir(),
        lambda: clear().mkdir(),
        lambda: clear().write_bytes(chance.randbytes(chance.randrange(9))),
        lambda: clear().symlink_to(outside),
        lambda: clear().hardlink_to(other),
        lambda: path.rename(other),
        lambda: path.is_symlink() or path.chmod(chance.choice([0o700, 0o755, 0o1777])),
        lambda: path.is_symlink() or forge(),
    ]
    with suppress(OSError):
        chance.choice(actions)()


def record(root: Path, skipped=()):
    """Record a directory, and return a function that restores it."""
    copies = io.BytesIO()
    manifest = file_tree.record(file_tree.scan(skipped, NOTHING, str(root)), copies)
    # The kernel's clock for file times advances only every few milliseconds.
    clock = root.with_name("clock")
    while clock.touch() or clock.stat().st_ctime_ns <= max(e[0] for e in manifest.values()):
        pass

    def restore() -> None:
        files = file_tree.scan(skipped, NOTHING, str(root))
        file_tree.restore(manifest, files, file_tree.compare(manifest, files), copies)

    return restore, copies


@pytest.fixture
def root(tmp_path):
    (tmp_path / "root").mkdir()
    return tmp_path / "root"


@pytest.mark.parametrize("seed", range(40))
def test_random_changes_are_reverted_without_following_a_link(root, tmp_path, seed):
    chance, outside = random.Random(seed), tmp_path / "outside"  # noqa: S311
    outside.mkdir()
    (outside / "a").write_text("not the node's")
    for _ in range(40):
        change(root, outside, chance)
    saved, untouched = contents(root), contents(outside)
    restore, _ = record(root)
    while contents(root) == saved or chance.random() < 0.95:
        change(root, outside, chance)
    restore()
    assert contents(root) == saved
    assert contents(outside) == untouched


def test_skipped_directory_is_neither_restored_nor_deleted(root):
    restore, _ = record(root, {str(root / "added/mount")})
    (root / "added/mount").mkdir(parents=True)
    (root / "added/mount/file").touch()
    restore()
    assert (root / "added/mount/file").exists()


def test_file_that_was_too_large_to_copy_cannot_be_restored(root, monkeypatch):
    monkeypatch.setattr(file_tree, "_MAX_FILE_BYTES", 3)
    (root / "large").write_text("four")
    restore, _ = record(root)
    restore()
    (root / "large").write_text("five")
    with pytest.raises(file_tree.IrreversibleError, match="large has changed"):
        restore()


def test_damaged_copy_is_not_restored(root):
    (root / "file").write_text("saved")
    restore, copies = record(root)
    (root / "file").write_text("changed")
    copies.getbuffer()[0] = 0
    with pytest.raises(file_tree.IrreversibleError):
        restore()
    assert (root / "file").read_text() == "changed"


def test_equal_files_that_were_linked_become_separate_again(root):
    for name in "ab":
        (root / name).write_text("same")
    restore, _ = record(root)
    (root / "b").unlink()
    (root / "b").hardlink_to(root / "a")
    restore()
    assert not (root / "a").samefile(root / "b")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can set security attributes")
def test_restore_keeps_the_users_attributes_but_leaves_labels_to_the_host(tmp_path):
    file, copies = tmp_path / "file", io.BytesIO()
    file.touch()
    os.setxattr(file, "user.colour", b"green")
    os.setxattr(file, "security.SMACK64", b"saved")
    manifest = file_tree.record(file_tree.scan((), NOTHING, str(tmp_path)), copies)
    file.unlink()
    files = file_tree.scan((), NOTHING, str(tmp_path))
    file_tree.restore(manifest, files, file_tree.compare(manifest, files), copies)
    assert os.getxattr(file, "user.colour") == b"green"
    assert "security.SMACK64" not in os.listxattr(file)
    assert file_tree.is_unchanged(manifest, str(file), file.stat())
