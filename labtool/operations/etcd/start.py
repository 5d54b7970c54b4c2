"""Starts several stopped etcd members at the same time, such as after a restore or a drill.

Each node rejects connections from its peers until its own member is serving. The `etcd-begin` unit
does this on every boot, because a starting member waits about 14 s for a peer that listens but does
not serve yet, whereas a rejected connection fails at once. This module runs the unit for members
that start without a reboot.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence

from labtool import parallel
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider
lazy from labtool.clients.kube import readiness
lazy from labtool.model import render

REJECT_PEERS = ("systemctl", "restart", "etcd-begin")
_SCRIPT, _TEMPORARY_SCRIPT = "/usr/local/sbin/etcd-begin", "/run/labtool/etcd-begin"
_UNIT = "systemd/system/etcd-begin.service"


def install_temporary_unit(topology: Topology, provider: Provider) -> None:
    """Install `etcd-begin` in /run on the members of a lab that kubeadm built, which lacks it.

    Without it, a kubelet that starts while etcd is down takes two minutes to start the member.
    """

    def rendered(path: str) -> str:
        return render.render_file("etcd", path, {"lab": topology})

    # /run may be mounted with noexec.
    unit = rendered(f"/etc/{_UNIT}").replace(_SCRIPT, f"/bin/bash {_TEMPORARY_SCRIPT}")
    script = f"""mkdir -p /run/labtool
    printf '%s\\n' {shlex.quote(rendered(_SCRIPT))} >{_TEMPORARY_SCRIPT}
    printf '%s\\n' {shlex.quote(unit)} >/run/{_UNIT}
    systemctl daemon-reload"""

    def install(node: Node) -> None:
        provider.execute(topology, node, ["sh", "-euc", script]).require(
            f"failed to install etcd-begin.service on {node.name}",
            f"labtool shell {topology.name} {node.name}",
        )

    parallel.each(install, topology.etcd_members)


def stopped_members(topology: Topology, provider: Provider, nodes: Sequence[Node]) -> list[Node]:
    """Return those of the given running nodes that have no etcd process."""
    codes = parallel.each(lambda n: provider.execute(topology, n, ["pidof", "etcd"]).code, nodes)
    return [node for node, code in zip(nodes, codes, strict=True) if code]


def together(
    topology: Topology, provider: Provider, nodes: Sequence[Node], start: Callable[[Node], object]
) -> None:
    """Start stopped members in parallel, and wait until they are ready.

    `start` starts the member on one node. The other members must be running, or never return.
    """

    def start_member(node: Node) -> None:
        # If this fails, the members still start, only a few seconds later.
        provider.execute(topology, node, [*REJECT_PEERS])
        start(node)

    parallel.each(start_member, nodes)
    parallel.each(lambda n: readiness.wait_for_member(topology, n), nodes)
