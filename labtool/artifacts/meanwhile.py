"""What needs the network rather than the cores, and so is done while programs compile."""

from __future__ import annotations

import collections
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from concurrent.futures import TimeoutError as NotYet
from contextlib import contextmanager
from pathlib import Path

from labtool import paths, process
from labtool.artifacts import debian, store
from labtool.artifacts.builder import go_environment
from labtool.artifacts.parts import Part
from labtool.artifacts.store import Entry
from labtool.console import Step
from labtool.errors import ArtifactError
from labtool.host import packages

_LINES = 15


class _Children:
    """Child processes of one thread, one after the other; `stop` ends them for good."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._child: subprocess.Popen[str] | None = None
        self._stopped = False

    def run(
        self,
        argv: Sequence[str],
        env: dict[str, str],
        said: Callable[[str], None],
        cwd: Path | None = None,
    ) -> int:
        """Run one to its end, unless this is stopped; its exit code."""
        with self._lock:
            if self._stopped:
                return -1
            # A group of its own: what it starts ends with it.
            child = self._child = subprocess.Popen(
                argv,
                cwd=cwd,
                env=env,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                errors="replace",
                start_new_session=True,
            )
        with child:
            for line in child.stdout or ():
                said(line.rstrip())
        return child.returncode

    def stop(self) -> None:
        """End the one at work; no other begins."""
        with self._lock:
            self._stopped = True
        if self._child and self._child.poll() is None:
            process.end_group(self._child)


@contextmanager
def modules_downloaded(todo: Sequence[Part]) -> Iterator[None]:
    """Have the Go modules of later parts downloaded while earlier ones compile.

    A download that fails is tried again, and reported, by the build that needs it.
    """
    children = _Children()

    def download() -> None:
        for part in (one for one in todo if one.compiler == "go"):
            # Lists packages, for which it gets their modules, and no others.
            argv = ["go", "list", "-deps", "-f", "", *(b.package for b in part.binaries)]
            folder = paths.asset("artifacts") / part.folder
            children.run(argv, go_environment(part), lambda _: None, folder)

    with ThreadPoolExecutor(1) as pool:
        pool.submit(download)
        try:
            yield
        finally:
            children.stop()


class RootfsBuild:
    """A root file system, made by mmdebstrap in a thread of its own."""

    def __init__(self, place: Entry, pool: ThreadPoolExecutor, included: Sequence[str]) -> None:
        self._included = included
        self._suite = place.version
        self._progress = "starting"
        self._children = _Children()
        self._done: Future[None] = pool.submit(place.create, self._make)

    def check(self) -> None:
        """Raise what went wrong, if it is over."""
        if self._done.done():
            self._done.result()

    def finish(self, step: Step) -> None:
        """Wait for its end.

        Raises:
            ArtifactError: mmdebstrap failed.
        """
        while True:
            try:
                return self._done.result(timeout=0.5)
            except NotYet:
                step.update(self._progress)

    def stop(self) -> None:
        """End it, unless it is done."""
        self._children.stop()

    def _make(self, folder: Path) -> dict[str, object]:
        lines: collections.deque[str] = collections.deque(maxlen=_LINES)

        def said(line: str) -> None:
            lines.append(line)
            if line.startswith("I: "):
                self._progress = line[3:].strip()

        archive = folder / debian.ROOTFS
        if self._children.run(*debian.bootstrap(archive, self._suite, self._included), said):
            raise ArtifactError(
                "failed to build the node root file system from Debian packages",
                cause="\n".join(lines),
                next_step="check that a Debian mirror is reachable, then run the command again",
            )
        return {"built": store.now(), "suite": self._suite}


@contextmanager
def rootfs_made(place: Entry, included: Sequence[str] = debian.PACKAGES) -> Iterator[RootfsBuild]:
    """Make the root file system beside what this block does.

    Args:
        place: where it is kept; its version is the Debian release.
        included: the Debian packages that it has; those of nodes if none are named.

    Raises:
        ArtifactError: mmdebstrap is missing.
    """
    if shutil.which("mmdebstrap") is None:
        raise ArtifactError(
            "mmdebstrap is not installed; it makes the nodes' root file system",
            next_step=f"{packages.how_to_install(['mmdebstrap'])}; then the same command again",
        )
    with ThreadPoolExecutor(1) as pool:
        at_work = RootfsBuild(place, pool, included)
        try:
            yield at_work
        finally:
            at_work.stop()
