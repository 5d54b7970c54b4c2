"""Runs work in the background while binaries compile.

It downloads Go modules, compiles the largest part ahead, and builds the Debian root file system.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

import collections
import os
import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path
from typing import Self

from labtool import parallel, process
from labtool.console import Step
from labtool.errors import ArtifactError
from labtool.provision.artifacts.binaries.builder import compile_arguments, go_environment
from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.node import base_image, debian
from labtool.provision.host import container_exec, packages, resources

_ERROR_LINES = 15
_GO_LIST = ("go", "list", "-deps", "-f", "")
# A command runs in its own session. With autogroup scheduling, nice only ranks it within that
# session, so the session's priority is lowered too (sched(7)).
_LOW_PRIORITY = ("sh", "-c", 'echo 19 >/proc/self/autogroup; exec nice -n 19 "$@"', "sh")
_USE_CONTAINER = f"set {base_image.VARIABLE} to a Debian 12 image that Docker has or can pull"


@contextmanager
def _in_background(
    parts: Sequence[ArtifactPart], command: Callable[[ArtifactPart], list[str]]
) -> Iterator[None]:
    """Run a command for each Go part in turn, until the `with` block ends.

    Failures are ignored here. The part's own build repeats the work and reports them.
    """
    runner = process.Runner()

    def run_all() -> None:
        for part in (candidate for candidate in parts if candidate.compiler == "go"):
            runner.run(command(part), go_environment(part), lambda _: None, part.path)

    with ThreadPoolExecutor(1) as pool:
        pool.submit(run_all)
        try:
            yield
        finally:
            runner.stop()


def downloading_modules(parts: Sequence[ArtifactPart]) -> AbstractContextManager[None]:
    """Download the Go modules of later parts while earlier parts compile."""
    # Listing the dependencies downloads exactly the modules that the build needs.
    return _in_background(parts, lambda part: [*_GO_LIST, *compile_arguments(part)])


def compiling(part: ArtifactPart) -> AbstractContextManager[None]:
    """Fill Go's build cache for a part, on the cores that other parts leave idle.

    A build uses only one core while it links, or waits for a package that many others import.
    """
    jobs = max(1, (os.cpu_count() or 1) // 2)
    argv = [*_LOW_PRIORITY, *_GO_LIST, "-export", f"-p={jobs}", *compile_arguments(part)]
    return _in_background([part], lambda _: argv)


class RootfsBuild:
    """Builds a root file system with mmdebstrap in the background while a `with` block runs.

    Args:
        entry: the cache entry to create. Its version is the Debian release.
        package_names: the Debian packages to install; by default, those of the node image.

    Raises:
        ArtifactError: neither a base image nor mmdebstrap is available.
    """

    def __init__(self, entry: Entry, package_names: Sequence[str] = debian.PACKAGES) -> None:
        self._entry = entry
        self._package_names = package_names
        self._suite = entry.version
        self._progress = "starting"
        self._runner = process.Runner()

    def __enter__(self) -> Self:
        if not base_image.available():
            _require_mmdebstrap()
        self._done = parallel.start(self._entry.create, self._build, daemon=False)
        return self

    def __exit__(self, *error: object) -> None:
        """Stop the build if it is still running."""
        self._runner.stop()
        wait([self._done])

    def check(self) -> None:
        """Raise the build's error if it has already failed."""
        if self._done.done():
            self._done.result()

    def finish(self, step: Step) -> None:
        """Wait until the build finishes.

        Raises:
            ArtifactError: mmdebstrap failed.
        """
        while not wait([self._done], timeout=0.5).done:
            step.update(self._progress)
        self._done.result()
        step.update(f"{self._entry.size() / 1e6:.0f} MB")

    def _build(self, directory: Path) -> dict[str, object]:
        archive, env = directory / debian.ROOTFS, debian.environment(self._suite)
        self._progress = "preparing the base image"
        if image := base_image.pull():
            self._progress = f"starting {image}"
            script = base_image.INSTALL_MMDEBSTRAP + debian.MMDEBSTRAP
            with base_image.container(image, env, archive) as container:
                argv = self._command(script, Path("/", archive.name))
                self._run(container_exec.command(container, argv), dict(os.environ))
        else:
            _require_mmdebstrap()
            self._run(self._command(debian.MMDEBSTRAP, archive), process.clean_environment(env))
        with closing(debian.Rootfs(archive)) as rootfs:
            return {"built": store.now(), "suite": self._suite, "packages": rootfs.versions()}

    def _command(self, script: str, target: Path) -> list[str]:
        return [
            "sh",
            "-ec",
            script,
            "sh",
            *debian.arguments(target, self._suite, self._package_names),
        ]

    def _run(self, argv: Sequence[str], env: dict[str, str]) -> None:
        lines: collections.deque[str] = collections.deque(maxlen=_ERROR_LINES)

        def on_line(line: str) -> None:
            lines.append(line)
            if line.startswith("I: "):
                self._progress = line[3:].strip()

        if self._runner.run(argv, env, on_line):
            cause = "\n".join(lines)
            fix = "check that a Debian mirror is reachable"
            if re.search(r"chroot mode|unshare.*(failed|not permitted)|subuid|newuidmap", cause):
                if "uidmap" in resources.missing_packages():
                    raise _missing_packages_error()
                fix = (
                    "without root, mmdebstrap requires entries in /etc/subuid and /etc/subgid, "
                    "user namespaces, and a shell that was not started by newgrp; "
                    f"set those up or {_USE_CONTAINER}"
                )
            raise ArtifactError(
                "failed to build the node root file system from Debian packages",
                cause=cause,
                next_step=f"{fix}, then run the command again",
            )


def _require_mmdebstrap() -> None:
    if shutil.which("mmdebstrap") is None:
        raise _missing_packages_error()


def _missing_packages_error() -> ArtifactError:
    missing = [name for name in resources.missing_packages() if name in resources.INSTALLERS]
    return ArtifactError(
        f"without a Debian base image, building a root file system requires {', '.join(missing)}",
        cause=f"{base_image.pull_problem()}\nTo install nothing, {_USE_CONTAINER}.",
        next_step=packages.install_command(missing),
    )
