"""Measures the host resources that a lab needs: disk space, a free port and build tools.

The preflight checks evaluate the result. Unlike the facts in `host_facts`, it depends on the lab
and on the Docker daemon.
"""

from __future__ import annotations

import os
import re
import shutil
from dataclasses import dataclass
from pathlib import Path

from labtool import paths, process
from labtool.errors import LabtoolError
from labtool.provision.host import host_facts
from labtool.provision.host.engine import EngineFacts

# Space to leave free, because filling a file system completely breaks other software.
_SPARE_BYTES = 64 << 20
# The Debian packages needed to build the node image, each with a binary or file that shows that it
# is installed.
BUILD_PACKAGES = {
    "mmdebstrap": "mmdebstrap",
    "uidmap": "newuidmap",  # for mmdebstrap without root
    # Debian includes this keyring, but its derivatives do not.
    "debian-archive-keyring": "/usr/share/keyrings/debian-archive-keyring.gpg",
    "gcc": "gcc",
    "libseccomp-dev": "/usr/include/seccomp.h",
    "libc6-dev": "/usr/include/stdio.h",
    "pkg-config": "pkg-config",
}
# Needed only to compile binaries, and not if upstream releases are used.
COMPILERS = ("gcc", "libseccomp-dev", "libc6-dev", "pkg-config")
# Needed only to install Debian packages, and not if a root file system is cached.
INSTALLERS = ("mmdebstrap", "uidmap", "debian-archive-keyring")


@dataclass(frozen=True, slots=True)
class ResourceFacts:
    """The host resources available to one lab.

    Attributes:
        same_disk: whether the daemon's data directory and the cache share a file system.
        go_version: a version such as 1.26.4, or None if Go is not installed.
        compiles: whether binaries must be compiled because they are neither cached nor
            downloadable.
        why: the reasons for compiling, unless the user requested it.
        base_image_problem: why the Debian image that replaces mmdebstrap cannot be pulled.
    """

    image_present: bool
    api_port_free: bool
    engine_disk_free: int
    cache_disk_free: int
    same_disk: bool
    go_version: str | None = None
    missing_packages: tuple[str, ...] = ()
    compiles: bool = True
    why: tuple[str, ...] = ()
    base_image_problem: str = ""


def gather(engine: EngineFacts, *, api_port: int, image_present: bool) -> ResourceFacts:
    """Check the API server's host port and the disks. The facts about a build keep defaults."""
    root = _nearest_existing(Path(engine.root_dir or "/"))
    cache = _nearest_existing(paths.cache_dir())
    return ResourceFacts(
        image_present=image_present,
        api_port_free=host_facts.port_is_free(api_port),
        engine_disk_free=shutil.disk_usage(root).free,
        cache_disk_free=shutil.disk_usage(cache).free,
        same_disk=root.stat().st_dev == cache.stat().st_dev,
    )


def missing_packages() -> tuple[str, ...]:
    """Return the build packages that are not installed."""
    missing = []
    for package, marker in BUILD_PACKAGES.items():
        if package == "uidmap" and os.geteuid() == 0:
            continue  # root needs no user namespace
        is_installed = Path(marker).exists() if marker.startswith("/") else shutil.which(marker)
        if not is_installed:
            missing.append(package)
    return tuple(missing)


def needed_packages(*, compiles: bool, needs_mmdebstrap: bool) -> tuple[str, ...]:
    """Return the missing packages that this build of the node image needs.

    Args:
        compiles: whether the build compiles binaries from source.
        needs_mmdebstrap: whether the build must create a root file system on this host.
    """
    unneeded = (() if compiles else COMPILERS) + (() if needs_mmdebstrap else INSTALLERS)
    return tuple(package for package in missing_packages() if package not in unneeded)


def go_version() -> str | None:
    """Return the version of Go on the PATH, or None."""
    if not shutil.which("go"):
        return None
    env = process.clean_environment({"GOTOOLCHAIN": "local"})
    output = process.run(["go", "version"], env=env, cwd=Path("/"), check=False).stdout
    match = re.search(r"go(\d+\.\d+(?:\.\d+)?)", output)
    return match[1] if match else None


def require_disk_space(directory: Path, size: int, description: str) -> None:
    """Fail unless a file system has enough free space.

    Args:
        directory: any directory on the file system.
        size: the number of bytes to be written.
        description: a description of the data, for the error message.

    Raises:
        LabtoolError: there is not enough space.
    """
    free = shutil.disk_usage(directory).free
    if free < size + _SPARE_BYTES:
        raise LabtoolError(
            f"{description} needs {size / 1e6:.0f} MB, "
            f"but {directory} has {free / 1e6:.0f} MB free",
            next_step="free disk space: labtool artifacts clean, or delete saves (labtool "
            "saves list)",
        )


def _nearest_existing(path: Path) -> Path:
    """Return the path, or its nearest ancestor that exists and is visible to this user.

    Querying free space needs no read permission, so it works on the daemon's root-only directory.
    """
    while not os.access(path, os.F_OK) and path != path.parent:
        path = path.parent
    return path
