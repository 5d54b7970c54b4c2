"""What needs the network rather than the cores, and so is done while programs compile."""

from __future__ import annotations

import collections
import os
import re
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from concurrent.futures import TimeoutError as NotYet
from contextlib import contextmanager
from pathlib import Path

from labtool import paths, process
from labtool.artifacts import base_image, debian, store
from labtool.artifacts.builder import go_environment
from labtool.artifacts.parts import Part
from labtool.artifacts.store import Entry
from labtool.console import Step
from labtool.errors import ArtifactError
from labtool.host import container_exec, packages

_LINES = 15
_USE_CONTAINER = f"set {base_image.VARIABLE} to a Debian 12 image that Docker has or can pull"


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
        archive, env = folder / debian.ROOTFS, debian.environment(self._suite)
        if image := base_image.available():
            self._progress = f"starting {image}"
            script = base_image.INSTALL_MMDEBSTRAP + debian.MMDEBSTRAP
            with base_image.container(image, env, archive) as container:
                argv = self._command(script, Path("/", archive.name))
                self._run(container_exec.command(container, argv), dict(os.environ))
        else:
            self._run(self._command(debian.MMDEBSTRAP, archive), process.clean_environment(env))
        return {"built": store.now(), "suite": self._suite}

    def _command(self, script: str, target: Path) -> list[str]:
        return ["sh", "-ec", script, "sh", *debian.arguments(target, self._suite, self._included)]

    def _run(self, argv: Sequence[str], env: dict[str, str]) -> None:
        lines: collections.deque[str] = collections.deque(maxlen=_LINES)

        def said(line: str) -> None:
            lines.append(line)
            if line.startswith("I: "):
                self._progress = line[3:].strip()

        if self._children.run(argv, env, said):
            cause = "\n".join(lines)
            fix = "check that a Debian mirror is reachable"
            if re.search(r"chroot mode|unshare.*(failed|not permitted)|subuid|newuidmap", cause):
                fix = (
                    "without root, mmdebstrap requires the uidmap package, entries in /etc/subuid "
                    f"and /etc/subgid, and user namespaces; set those up or {_USE_CONTAINER}"
                )
            raise ArtifactError(
                "failed to build the node root file system from Debian packages",
                cause=cause,
                next_step=f"{fix}, then run the command again",
            )


@contextmanager
def rootfs_made(place: Entry, included: Sequence[str] = debian.PACKAGES) -> Iterator[RootfsBuild]:
    """Make the root file system beside what this block does.

    Args:
        place: where it is kept; its version is the Debian release.
        included: the Debian packages that it has; those of nodes if none are named.

    Raises:
        ArtifactError: neither a base image nor mmdebstrap is available.
    """
    if shutil.which("mmdebstrap") is None and not base_image.available():
        raise ArtifactError(
            "building the node root file system requires a Debian base image or mmdebstrap",
            next_step=f"{_USE_CONTAINER}, or: {packages.how_to_install(['mmdebstrap'])}",
        )
    with ThreadPoolExecutor(1) as pool:
        at_work = RootfsBuild(place, pool, included)
        try:
            yield at_work
        finally:
            at_work.stop()
