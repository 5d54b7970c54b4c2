"""Installs another release's binaries and images on a running node.

This uses the same archive as SSH labs (labtool.provision.artifacts.node.node_archive), and runs
shell commands through the node's provider. Images are imported first, because a static pod's image
must exist before its manifest refers to it. Binaries are installed last, once no API server is
older than they are.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from labtool.errors import LabtoolError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.process import ExecResult
from labtool.provision.artifacts.node.node_archive import IMAGES, Bundle
from labtool.provision.providers import Provider
from labtool.provision.providers.archives import RECORDS, install
from labtool.provision.providers.files import run_with_input

_STAGED = f"{RECORDS}/upgrade"
# Unpacks the archive on standard input in one pass. The images go straight to the command in $1.
# The packages are built here too, because this runs on all nodes at once.
STAGE_SCRIPT = f"""
set -eu; umask 022
rm -rf {_STAGED} {_STAGED}.part
export IMPORT="$1"
tar -xzf - --to-command='
  [ "$TAR_FILENAME" != {IMAGES} ] || exec $IMPORT -
  install -D -m "$TAR_MODE" /dev/stdin "{_STAGED}.part/$TAR_FILENAME"'
if [ -x /usr/local/sbin/labtool-packages ]; then labtool-packages {_STAGED}.part/usr/local/bin; fi
mv {_STAGED}.part {_STAGED}
"""
_NOT_STAGED = 75
# The digest is written last to mark a complete installation, as in labtool.provision.providers.ssh.
INSTALL_SCRIPT = f"""
set -eu
if [ ! -d {_STAGED} ]; then
  [ "$(cat {RECORDS}/bundle)" = "$1" ] && exit 0 || exit {_NOT_STAGED}
fi
{install(_STAGED)}
# On container nodes these binaries are packages, and dpkg must know their new version.
if [ -x /usr/local/sbin/labtool-packages ]; then
  held=$(apt-mark showhold)
  printf 'usr/bin/%s\\n' kubeadm kubectl kubelet >> {RECORDS}/programs
  dpkg --install /var/cache/labtool/apt/*_"$(kubeadm version --output=short | tr -d v)"-*.deb
  [ -z "$held" ] || apt-mark hold $held
fi
printf %s "$1" > {RECORDS}/bundle
rm -rf {_STAGED}
"""
# A process keeps running its old binary after the file is replaced, so compare the two to find out
# which units need a restart. Even if the script in $1 fails, the kubelet must start again.
_RESTART = """
set -eu
for unit in etcd containerd crio kubelet; do
  pid=$(systemctl show -p MainPID --value $unit.service)
  if [ "$pid" -gt 0 ] && ! cmp -s /proc/$pid/exe /usr/local/bin/$unit; then
    [ $unit != kubelet ] || sh -c "$1" >/dev/null 2>&1 || true
    systemctl restart $unit.service
    echo $unit
  fi
done
"""


@dataclass(frozen=True, slots=True)
class NodeBinaries:
    """Installs a release archive on one node."""

    provider: Provider
    topology: Topology
    node: Node
    bundle: Bundle

    def send(self) -> None:
        """Unpack the archive on the node, and import its images.

        Raises:
            LabtoolError: the disk is full, or the import failed.
        """
        try:
            importer = " ".join(self.topology.runtime(self.node.name).import_argv)
            argv = ["sh", "-c", STAGE_SCRIPT, "sh", importer]
            result = run_with_input(self.provider, self.topology, self.node, argv, self.bundle.path)
            self._require(result, "failed to unpack the binaries or to import the images")
        except LabtoolError:
            # Free the space, since a full disk would break the node. A retry sends the archive
            # again.
            with suppress(LabtoolError):
                self.remove()
            raise

    def install(self) -> None:
        """Install the binaries without restarting anything.

        Raises:
            LabtoolError: they could not be installed.
        """
        argv = ["sh", "-c", INSTALL_SCRIPT, "sh", self.bundle.digest]
        result = self.provider.execute(self.topology, self.node, argv)
        if result.code == _NOT_STAGED:  # labtool 0.3 began the upgrade, and only copied the archive
            self.send()
            result = self.provider.execute(self.topology, self.node, argv)
        self._require(result, "failed to install the binaries")

    def restart(self, before_kubelet: str = "") -> list[str]:
        """Restart the units whose binary has been replaced, and return their names.

        Args:
            before_kubelet: a script to run first if the kubelet restarts.

        Raises:
            LabtoolError: a unit failed to start.
        """
        argv = ["sh", "-c", _RESTART, "sh", before_kubelet]
        return self._run(argv, "could not restart its units").split()

    def remove(self) -> None:
        """Delete what `send` has left on the node, or what labtool 0.3 has."""
        paths = [f"{_STAGED}{suffix}" for suffix in ("", ".part", ".tar.gz")]
        self._run(["rm", "-rf", *paths], "could not remove the archive")

    def _run(self, argv: Sequence[str], failure_message: str) -> str:
        return self._require(self.provider.execute(self.topology, self.node, argv), failure_message)

    def _require(self, result: ExecResult, failure_message: str) -> str:
        """Return a command's output, or raise LabtoolError if it failed."""
        next_step = f"fix the cause, then: labtool upgrade {self.topology.name}"
        return result.require(f"{self.node.name} {failure_message}", next_step)
