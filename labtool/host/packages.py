"""What packages are called on this machine, and the line that installs them.

labtool's own names are Debian's. Ubuntu's are the same; for others there is a line to type or a
plain list, since nothing is installed there by itself.
"""

from __future__ import annotations

import os
import platform
import shutil
from collections.abc import Sequence
from pathlib import Path

from labtool import process

ENGINE = "docker.io"
_CLIENT = "docker-cli"
# As their package lists have them: not tried on such machines.
_FEDORA = {
    ENGINE: "moby-engine",
    "debian-archive-keyring": "debian-keyring",
    "libseccomp-dev": "libseccomp-static",
    "libc6-dev": "glibc-static",
}
_BUNDLE = (
    "or run labtool bundle create FILE on another host and labtool bundle load FILE on this one"
)


def is_apt() -> bool:
    """Whether this machine is one whose packages labtool may install."""
    # Fedora's mmdebstrap package also installs apt-get.
    return Path("/usr/bin/apt-get").exists() and Path("/etc/debian_version").exists()


def with_client(packages: Sequence[str]) -> list[str]:
    """The packages, and Docker's command where it has a package of its own (Debian 13).

    labtool does without it; people who break a lab by hand don't. One of another maker stays.
    """
    wanted = list(packages)
    if ENGINE in wanted and is_apt() and shutil.which("docker") is None:
        found = process.run(["apt-cache", "show", "--no-all-versions", _CLIENT], check=False)
        wanted += [_CLIENT] if found.returncode == 0 and found.stdout.strip() else []
    return wanted


def as_root(line: str) -> str:
    """A line that takes root, as this user has to type it."""
    return line if os.geteuid() == 0 else f"sudo {line}"


def how_to_install(packages: Sequence[str]) -> str:
    """The line to type, or what to look for."""
    if is_apt():
        return as_root(f"apt-get install -y {' '.join(packages)}")
    release = platform.freedesktop_os_release()
    line = f"install these packages with your package manager: {' '.join(packages)}"
    if release.get("ID") == "fedora":
        line = as_root(f"dnf install {' '.join(_FEDORA.get(name, name) for name in packages)}")
    elif ENGINE in packages:
        line = "install and start Docker Engine (https://docs.docker.com/engine/install/)"
    return line if list(packages) == [ENGINE] else f"{line}; {_BUNDLE}"
