"""Keeps the files in the nodes' /tmp, which is in memory, while the nodes are stopped.

`archive` writes them to the node's disk, together with a unit that unpacks them during the next
boot. They therefore return however the node is started, even in a new container or from a save.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress

from labtool import parallel
from labtool.console import Console
from labtool.errors import ProviderError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.node_scripts.boot_state import RESTORED_TMP
from labtool.provision.providers import Provider

_ARCHIVE = "/var/lib/labtool-tmp.tar"
_UNIT_FILE = "/etc/systemd/system/labtool-tmp.service"
_UNIT_LINK = "/etc/systemd/system/sysinit.target.wants/labtool-tmp.service"
# A file that exists already is newer than its archived copy.
_UNPACK = (
    f"tar -xpvf {_ARCHIVE} -C /tmp --skip-old-files --quoting-style=literal >{RESTORED_TMP} && "
    f"rm -f {_UNIT_LINK} {_UNIT_FILE} {_ARCHIVE}"
)
# systemd-tmpfiles-setup empties /tmp.
_UNIT = f"""[Unit]
Description=Restore the files that /tmp had when labtool stopped this node
DefaultDependencies=no
After=systemd-tmpfiles-setup.service
Before=sysinit.target

[Service]
Type=oneshot
ExecStart=/bin/sh -c '{_UNPACK}'
"""
# systemd creates the excluded directories. tar exits with 1 if a file changes while it is read.
_PACK = f"""
[ ! -e {_ARCHIVE} ] || {{ {_UNPACK}; }} || exit
cd /tmp
ls -A | grep -qvE '^(systemd-private-.*|[.].*-unix)$' || exit 0
umask 077
tar -cSf {_ARCHIVE}.partial --anchored --exclude='./systemd-private-*' --exclude='./.*-unix' .
[ $? -le 1 ] || {{ rm -f {_ARCHIVE}.partial; exit 1; }}
set -e
umask 022
printf %s {shlex.quote(_UNIT)} >{_UNIT_FILE}
mkdir -p "$(dirname {_UNIT_LINK})"
ln -sf {_UNIT_FILE} {_UNIT_LINK}
mv {_ARCHIVE}.partial {_ARCHIVE}
"""
# The D-Bus socket appears after sysinit.target. An archive of an earlier release has no unit.
_FINISH = f"""
for _ in $(seq 1200); do
    [ -e {_ARCHIVE} ] || exit 0
    [ ! -S /run/dbus/system_bus_socket ] || break
    sleep 0.05
done
[ ! -e {_ARCHIVE} ] || {{ {_UNPACK}; }}
"""


def archive(topology: Topology, provider: Provider, nodes: Sequence[Node]) -> None:
    """Archive /tmp on nodes that are about to stop. Paused nodes are resumed for that.

    Raises:
        LabtoolError: the files of a node could not be archived.
    """
    states = provider.states(topology)
    if paused := [node for node in nodes if states[node.name] == "paused"]:
        provider.start(topology, paused)

    def pack(node: Node) -> None:
        with suppress(ProviderError):  # a node that is down or booting has no files to lose
            provider.execute(topology, node, ["sh", "-c", _PACK]).require(
                f"{node.name} was not stopped, because its files in /tmp could not be kept",
                f"free disk space or remove those files (labtool shell {topology.name} "
                f"{node.name}), and retry. To stop the node without them: docker stop "
                f"{node.machine}",
            )

    parallel.each(pack, [node for node in nodes if states[node.name] in {"running", "paused"}])


def wait_until_restored(topology: Topology, provider: Provider, console: Console) -> None:
    """Wait until the nodes that were just started have their files again."""

    def finish(node: Node) -> None:
        with suppress(ProviderError):  # the wait for the cluster reports a node that is down
            if (result := provider.execute(topology, node, ["sh", "-c", _FINISH])).code:
                console.warn(
                    f"failed to restore /tmp on {node.name}: {result.output.strip()[-200:]}. "
                    f"Its files are in {_ARCHIVE} on that node"
                )

    parallel.each(finish, topology.nodes)
