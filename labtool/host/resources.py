"""The rest of what a lab asks of this machine: disk, a free port, tools to build with.

Apart from `host` since it depends on the lab and on the engine.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from labtool import paths, process
from labtool.errors import LabtoolError
from labtool.host import host_facts
from labtool.host.engine import EngineFacts

# A file system that is full to the last byte harms more than what is written is worth.
_SPARE_BYTES = 64 << 20
# The Debian packages that building the node image takes, and how to see each is there.
BUILD_PACKAGES = {
    "mmdebstrap": "mmdebstrap",
    "uidmap": "newuidmap",  # for mmdebstrap without root
    # Debian has it; others that are made of Debian's packages don't.
    "debian-archive-keyring": "/usr/share/keyrings/debian-archive-keyring.gpg",
    "gcc": "gcc",
    "libseccomp-dev": "/usr/include/seccomp.h",
    "libc6-dev": "/usr/include/stdio.h",
    "pkg-config": "pkg-config",
}
# Of these what compiles programs, which upstream's releases make needless.
COMPILERS = ("gcc", "libseccomp-dev", "libc6-dev", "pkg-config")
# What installs Debian's packages, which a root file system in the cache makes needless.
INSTALLERS = ("mmdebstrap", "uidmap", "debian-archive-keyring")


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """The facts of this machine for one lab.

    Attributes:
        same_disk: the engine's folder and the cache share one file system.
        go_version: such as 1.26.4, or None where there is no Go.
        compiles: programs must be built here: some are missing, and no release can be had.
        why: the reasons for that, where it wasn't asked for.
    """

    image_present: bool
    api_port_free: bool
    engine_disk_free: int
    cache_disk_free: int
    same_disk: bool
    go_version: str | None
    missing_packages: tuple[str, ...]
    compiles: bool = True
    why: tuple[str, ...] = ()


def gather(
    engine: EngineFacts,
    *,
    api_port: int,
    image_present: bool,
    compiled: Collection[str] = ("",),
    installs: bool = True,
) -> MachineFacts:
    """Read them; tools are looked for only if the image must be built.

    Args:
        engine: what is known of it.
        api_port: where the lab's API will be.
        image_present: whether the node image is there.
        compiled: for each program that must be built here, why; empty where that was asked for.
        installs: whether Debian's packages must be installed for it.
    """
    compiles = bool(compiled)
    packages = () if image_present else missing_packages()
    root, cache = _existing(Path(engine.root_dir or "/")), _existing(paths.cache_dir())
    return MachineFacts(
        image_present=image_present,
        api_port_free=host_facts.port_is_free(api_port),
        engine_disk_free=shutil.disk_usage(root).free,
        cache_disk_free=shutil.disk_usage(cache).free,
        same_disk=root.stat().st_dev == cache.stat().st_dev,
        go_version=None if image_present or not compiles else go_version(),
        missing_packages=needed(packages, compiles=compiles, installs=installs),
        compiles=compiles,
        why=tuple(dict.fromkeys(filter(None, compiled))),
    )


def missing_packages() -> tuple[str, ...]:
    """The packages that building the node image still lacks."""
    return tuple(
        package
        for package, proof in BUILD_PACKAGES.items()
        if not (Path(proof).exists() if proof.startswith("/") else shutil.which(proof))
        and (package != "uidmap" or os.geteuid() != 0)
    )


def needed(packages: tuple[str, ...], *, compiles: bool, installs: bool) -> tuple[str, ...]:
    """Those of the packages without which there is no node image."""
    needless = (*(() if compiles else COMPILERS), *(() if installs else INSTALLERS))
    return tuple(package for package in packages if package not in needless)


def go_version() -> str | None:
    """The version of the Go on the PATH."""
    if not shutil.which("go"):
        return None
    env = process.clean_environment({"GOTOOLCHAIN": "local"})
    said = process.run(["go", "env", "GOVERSION"], env=env, cwd=Path("/"), check=False).stdout
    match = re.search(r"go(\d+\.\d+(?:\.\d+)?)", said)
    return match[1] if match else None


def require_room(where: Path, size: int, what: str) -> None:
    """Stop unless a file system has room.

    Args:
        where: any folder on it.
        size: bytes that will be written.
        what: what is to be written, for the message.

    Raises:
        LabtoolError: it hasn't; says both numbers.
    """
    free = shutil.disk_usage(where).free
    if free < size + _SPARE_BYTES:
        raise LabtoolError(
            f"{what} needs {size / 1e6:.0f} MB, but {where} has {free / 1e6:.0f} MB free",
            next_step="free disk space: labtool artifacts clean, or delete saves (labtool "
            "saves list)",
        )


def _existing(path: Path) -> Path:
    """The path, or the nearest folder above it that is there, as far as this user can see.

    Its size may be asked without reading it: the engine's folder is closed to all but root.
    """
    while not os.access(path, os.F_OK) and path != path.parent:
        path = path.parent
    return path
