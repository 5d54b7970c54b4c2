"""The folder of built parts: each complete or not there, one builder at a time."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from labtool import paths
from labtool.console import Console

MANIFEST = "manifest.json"
_POLL = 0.5
# Scratch folders say whose they are; what earlier labtools left, files among it, doesn't.
_SCRATCH = re.compile(r"\.(?:archive|bundle|image)-(?:(\d+)-)?")
_DAY = 24 * 3600


def parts_dir() -> Path:
    """Where built parts are kept."""
    return paths.cache_dir() / "parts"


@dataclass(frozen=True, slots=True)
class Entry:
    """The place of one part: `name-version-digest`."""

    name: str
    version: str
    digest: str

    @property
    def path(self) -> Path:
        """Its folder, whether it exists or not."""
        version = self.version.replace("/", "_")
        return parts_dir() / f"{self.name}-{version}-{self.digest[:12]}"

    @property
    def present(self) -> bool:
        """Whether it is complete: the manifest is written before the folder gets its name."""
        return (self.path / MANIFEST).is_file()

    def size(self) -> int:
        """The size of a folder on disk, in bytes."""
        if not self.present:
            return 0
        return sum(path.stat().st_size for path in self.path.iterdir() if path.is_file())

    def manifest(self) -> dict[str, object]:
        """What was recorded when it was built."""
        content: dict[str, object] = json.loads((self.path / MANIFEST).read_text("utf-8"))
        return content

    def create(self, build: Callable[[Path], dict[str, object]]) -> None:
        """Build into a folder beside the place, then move it there in one step.

        Args:
            build: fills the folder it is given; returns what the manifest shall say besides.
        """
        paths.private_dir(parts_dir())
        scratch = Path(tempfile.mkdtemp(prefix=f".{self.name}-", dir=parts_dir()))
        try:
            facts = build(scratch)
            files = {file.name: _sha256(file) for file in sorted(scratch.iterdir())}
            about = {"name": self.name, "version": self.version, "inputs": self.digest}
            text = json.dumps({**about, **facts, "sha256": files}, indent=2) + "\n"
            (scratch / MANIFEST).write_text(text, encoding="utf-8")
            scratch.chmod(0o755)
            discard(self.path)
            scratch.rename(self.path)
        finally:
            shutil.rmtree(scratch, ignore_errors=True)


def discard(path: Path) -> None:
    """Remove a part: it loses its name first, so that an interruption leaves none without files.

    Nothing is made for that: on a full disk there would be no room for it.
    """
    if path.exists():
        _remove(path.rename(path.with_name(f".gone-{time.time_ns()}-{path.name}")))


def _remove(path: Path, *, quietly: bool = False) -> None:
    """Remove a folder or a file; `quietly` where another labtool may do the same."""
    if path.is_dir():
        shutil.rmtree(path, ignore_errors=quietly)
    else:
        path.unlink(missing_ok=True)


def _sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def scratch(kind: str) -> Iterator[Path]:
    """A folder in the cache for what is large; those that killed labtools left go first."""
    home = paths.private_dir(paths.cache_dir())
    for left in abandoned():
        _remove(left, quietly=True)
    with tempfile.TemporaryDirectory(prefix=f".{kind}-{os.getpid()}-", dir=home) as name:
        yield Path(name)


def abandoned() -> list[Path]:
    """Scratch folders whose process is gone; where none is named, those older than a day."""
    found = ((_SCRATCH.match(path.name), path) for path in paths.cache_dir().glob(".*-*"))
    return sorted(
        path
        for match, path in found
        if match and not (_lives(int(match[1])) if match[1] else _is_young(path))
    )


def _is_young(path: Path) -> bool:
    with suppress(FileNotFoundError):
        return time.time() - path.stat().st_mtime < _DAY
    return True  # it has just gone


def _lives(process: int) -> bool:
    try:
        os.kill(process, 0)
    except ProcessLookupError:
        return False
    except PermissionError:  # it is another user's
        return True
    return True


def leftovers() -> list[Path]:
    """Folders of interrupted builds; only the holder of the lock may judge so."""
    # Parts half built, and images half put together.
    beside = (paths.cache_dir().glob(f".{kind}-*") for kind in ("images", "gone"))
    return sorted([*parts_dir().glob(".*-*"), *(path for found in beside for path in found)])


@contextmanager
def only_builder(console: Console) -> Iterator[Callable[[str], None]]:
    """Be the only builder on this machine; yields a function that tells others what is being built.

    Two builds at once would fight for the cores and take longer than one after the other.
    """
    # It brings asyncio along, which `create` with everything present can do without.
    from filelock import FileLock, Timeout  # noqa: PLC0415

    home = paths.private_dir(parts_dir())
    lock, note = FileLock(home / ".lock"), home / ".at-work"
    try:
        lock.acquire(timeout=0)
    except Timeout:
        with console.step("Wait for another labtool process to finish building") as step:
            while True:
                try:
                    lock.acquire(timeout=_POLL)
                    break
                except Timeout:
                    step.update(_read(note))

    def tell(text: str) -> None:
        note.write_text(f"{text} (process {os.getpid()})", encoding="utf-8")

    try:
        for path in leftovers():
            _remove(path, quietly=True)
        yield tell
    finally:
        note.unlink(missing_ok=True)
        lock.release()


def _read(note: Path) -> str:
    try:
        return note.read_text(encoding="utf-8")
    except OSError:
        return "starting"


def clock(seconds: float) -> str:
    """A duration for people: `3:05`."""
    return f"{int(seconds) // 60}:{int(seconds) % 60:02d}"


def now() -> str:
    """The time of a build, for the manifest."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
