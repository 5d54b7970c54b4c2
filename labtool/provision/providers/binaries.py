"""Installs and removes command-line tools on a node without replacing existing ones.

Add-ons use this for binaries such as helm, and for Debian packages such as Podman.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path

from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.process import ExecResult
from labtool.provision.artifacts.cache.store import file_sha256
from labtool.provision.providers import Provider
from labtool.provision.providers.files import run_with_input

# The binaries are stored here and symlinked onto the PATH, because an SSH host may have its own.
_INSTALL_DIR = "/usr/local/lib/labtool"
# Reads the binary from stdin. Adds the symlink and Bash completion only if the path is free.
_INSTALL = """
set -e; umask 022
mkdir -p {directory} {completions}
cat > {binary}.part; chmod 755 {binary}.part; mv {binary}.part {binary}
if [ ! -e {symlink} ]; then
  ln -sf {binary} {symlink}
  # Bash loads this file the first time that the command is completed.
  echo '. <({name} completion bash)' > {completions}/{name}
fi
"""
# Deletes the binary, and also the symlink if it points to that binary.
_REMOVE = """
if [ "$(readlink {symlink})" = {binary} ]; then rm -f {symlink} {completions}/{name}; fi
rm -f {binary}
rmdir {directory} 2>/dev/null || true
"""
# Reads an archive of packages from stdin. $1 is the one that depends on all others. Debian's Podman
# package has a CNI configuration that the node's container runtime would use for pods.
_INSTALL_PACKAGES = """
set -e
scratch=$(mktemp -d -p /var/tmp); trap 'rm -rf "$scratch"' EXIT
tar -xf - -C "$scratch"
export DEBIAN_FRONTEND=noninteractive
dpkg --configure --pending
apt-get -qq -y --mark-auto --allow-downgrades -o DPkg::Lock::Timeout=120 -o Dpkg::Use-Pty=0 \\
  -o DPkg::Options::=--force-confold -o DPkg::Options::=--force-unsafe-io \\
  -o 'DPkg::Options::=--path-exclude=/etc/cni/*' install "$scratch"/*.deb
apt-mark manual "$1"
"""


def _render(script: str, name: str) -> str:
    values = {
        "name": name,
        "directory": _INSTALL_DIR,
        "binary": f"{_INSTALL_DIR}/{name}",
        "symlink": f"/usr/local/bin/{name}",
        "completions": "/usr/local/share/bash-completion/completions",
    }
    return script.format(**{key: shlex.quote(value) for key, value in values.items()})


def are_installed(
    provider: Provider, topology: Topology, node: Node, files: Sequence[Path]
) -> bool:
    """Return whether a node has these binaries, with identical checksums."""
    result = provider.execute(
        topology, node, ["sha256sum", *(f"{_INSTALL_DIR}/{file.name}" for file in files)]
    )
    digests = [line.partition(" ")[0] for line in result.output.splitlines()]
    return result.code == 0 and digests == [file_sha256(file) for file in files]


def install(provider: Provider, topology: Topology, node: Node, file: Path) -> ExecResult:
    """Install a binary on a node under its file name."""
    return run_with_input(
        provider, topology, node, ["sh", "-c", _render(_INSTALL, file.name)], file
    )


def remove(provider: Provider, topology: Topology, node: Node, names: Sequence[str]) -> ExecResult:
    """Remove binaries that `install` installed, leaving any others in place."""
    script = "".join(_render(_REMOVE, name) for name in names)
    return provider.execute(topology, node, ["sh", "-c", script])


def has_package(provider: Provider, topology: Topology, node: Node, package: str) -> bool:
    """Return whether a Debian package is installed and configured on a node."""
    argv = ["dpkg-query", "--show", "--showformat=${db:Status-Status}", package]
    return provider.execute(topology, node, argv).output == "installed"


def install_package(
    provider: Provider, topology: Topology, node: Node, archive: Path, package: str
) -> ExecResult:
    """Install a Debian package from an archive that also contains its dependencies."""
    argv = ["sh", "-c", _INSTALL_PACKAGES, "sh", package]
    return run_with_input(provider, topology, node, argv, archive)


def remove_package(provider: Provider, topology: Topology, node: Node, package: str) -> ExecResult:
    """Remove a Debian package, and the dependencies that nothing else needs."""
    # The dependencies are not purged, because CRI-O uses some of their configuration files.
    script = 'apt-get -qq -y purge "$1" && apt-get -qq -y autoremove'
    return provider.execute(topology, node, ["sh", "-c", script, "sh", package])
