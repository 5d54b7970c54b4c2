"""Maps package names to the host's distribution and builds the command that installs them.

labtool uses Debian's package names, which Ubuntu shares. It installs nothing on other
distributions, and prints a command or a list of packages instead.
"""

from __future__ import annotations

import getpass
import os
import platform
import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path

from labtool import process
from labtool.model.plan.host import in_controller
from labtool.provision.host import location

ENGINE = "docker.io"
_CLIENT = "docker-cli"
# These names come from Fedora's package lists and have not been tested on Fedora.
_FEDORA_NAMES = {
    ENGINE: "moby-engine",
    "debian-archive-keyring": "debian-keyring",
    "libseccomp-dev": "libseccomp-static",
    "libc6-dev": "glibc-static",
}
_BUNDLE_HINT = (
    "or run labtool bundle create FILE on another host and labtool bundle load FILE on this one"
)


def is_apt() -> bool:
    """Return whether the host is Debian-based, so that labtool can install packages on it."""
    # Fedora's mmdebstrap package also installs apt-get.
    return Path("/usr/bin/apt-get").exists() and Path("/etc/debian_version").exists()


def with_client(packages: Sequence[str]) -> list[str]:
    """Add the docker CLI to the packages if it is packaged separately, as in Debian 13.

    labtool does not need the CLI, but users who break a lab by hand do. A CLI that is already
    installed from another source is left in place.
    """
    result = list(packages)
    if ENGINE in result and is_apt() and shutil.which("docker") is None:
        lookup = process.run(["apt-cache", "show", "--no-all-versions", _CLIENT], check=False)
        if lookup.returncode == 0 and lookup.stdout.strip():
            result.append(_CLIENT)
    return result


def as_root(command: str) -> str:
    """Return a command line that runs a command as root.

    Debian installs no sudo if root has a password. Like sudo, the alternative sets SUDO_USER, and
    provides root's PATH.
    """
    if os.geteuid() == 0:
        return command
    # The controller container cannot see what is installed on the user's host.
    if shutil.which("sudo") or not shutil.which("su") or in_controller():
        return f"sudo {command}"
    return f"su - -c {shlex.quote(f'SUDO_USER={getpass.getuser()} {command}')}"


def setup_command(packages: Sequence[str] = ()) -> str:
    """Return the command line of setup-host.sh, which also installs these Debian packages."""
    script = location.package() / "preflight/setup-host.sh"
    return as_root(shlex.join(["sh", str(script), *packages]))


def install_command(packages: Sequence[str]) -> str:
    """Return the command that installs packages, and spares a user a second command as root."""
    # A host that neither has nor needs Docker only manages SSH labs.
    uses_docker = ENGINE in packages or shutil.which("dockerd")
    if is_apt() and os.geteuid() != 0 and uses_docker:
        return setup_command(packages)
    return how_to_install(packages)


def how_to_install(packages: Sequence[str]) -> str:
    """Return the package manager's command, or instructions if it is not known."""
    if is_apt():
        return as_root(f"apt-get install -y {' '.join(packages)}")
    if platform.freedesktop_os_release().get("ID") == "fedora":
        return as_root(f"dnf install {' '.join(_FEDORA_NAMES.get(n, n) for n in packages)}")
    instructions = f"install these packages with your package manager: {' '.join(packages)}"
    if ENGINE in packages:
        instructions = "install and start Docker Engine (https://docs.docker.com/engine/install/)"
    return instructions if list(packages) == [ENGINE] else f"{instructions}; {_BUNDLE_HINT}"
