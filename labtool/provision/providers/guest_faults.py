"""The faults that only a virtual machine can have: power loss, clock step, slow disk, disk errors.

The drill, the Python API and the web UI all use these functions. A fault is recorded in the node's
container, so any process can find and undo it. A power cycle ends every fault and its record.
"""

from __future__ import annotations

import errno
from collections.abc import Sequence
from contextlib import suppress
from enum import StrEnum

from labtool import parallel
from labtool.errors import ProviderError, UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.provision.host import container_exec
from labtool.provision.providers import guests
from labtool.provision.providers.docker import DockerProvider

CLOCK_STEP_SECONDS = 3600
# Each fsync needs one or two writes.
SLOW_WRITES_PER_SECOND = 10
_RECORDS = "/run/labtool-faults"
# `guest` runs a command in the VM. Relative steps keep the clock exact, however slow the guest is.
_STEP_CLOCK = f"""
total=$(($(cat {_RECORDS}/clock 2>/dev/null || echo 0) + $1))
guest date -s "$1 seconds"
echo $total >{_RECORDS}/clock
"""
_RESET_CLOCK = f"""
guest date -s "$((-1 * $(cat {_RECORDS}/clock))) seconds"
rm {_RECORDS}/clock
"""


class GuestFault(StrEnum):
    """A fault of a running VM. The value is the name of its record."""

    CLOCK_STEP = "clock"
    SLOW_DISK = "slow-disk"
    DISK_ERRORS = "disk-errors"


def applicable(topology: Topology, node: Node) -> list[GuestFault]:
    """Return the faults that a node can have. Disk errors need etcd's separate disk."""
    if not topology.capabilities(node).virtual_hardware:
        return []
    has_etcd_disk = node in topology.etcd_members
    return [fault for fault in GuestFault if has_etcd_disk or fault is not GuestFault.DISK_ERRORS]


def active(node: Node) -> list[GuestFault]:
    """Return the faults that a VM has now. One that is not running has none."""
    with suppress(OSError):
        names = container_exec.run(node.machine, ["ls", _RECORDS])[1].decode().split()
        return [fault for fault in GuestFault if fault in names]
    return []


def require_vms(topology: Topology, nodes: Sequence[Node]) -> None:
    """Fail unless the nodes are virtual machines.

    Raises:
        UsageError: one of them is not.
    """
    for node in nodes:
        if not applicable(topology, node):
            raise UsageError(
                f"{node.name} of lab {topology.name} is not a virtual machine",
                cause="labtool controls the power, clock and disks only of the VMs that it creates",
                next_step="create a lab with --vm etcd or --vm all",
            )


def cut_power(topology: Topology, nodes: Sequence[Node]) -> None:
    """Cut the power to VMs at the same moment. They lose what they have not written to disk."""
    require_vms(topology, nodes)
    DockerProvider().kill(topology, nodes)


def flush_root_disks(nodes: Sequence[Node]) -> None:
    """Write the guests' configuration files to disk, but not the data on etcd's disk."""

    def flush(node: Node) -> None:
        with suppress(ProviderError):  # a guest that is down has nothing to write
            _run(node, "guest sync --file-system /")

    parallel.each(flush, nodes)


def step_clock(topology: Topology, node: Node, seconds: int = CLOCK_STEP_SECONDS) -> None:
    """Step a VM's wall clock forward, or backward if `seconds` is negative."""
    require_vms(topology, [node])
    _run(node, _STEP_CLOCK, str(int(seconds)))


def slow_disk(
    topology: Topology, node: Node, writes_per_second: int = SLOW_WRITES_PER_SECOND
) -> None:
    """Limit the writes to etcd's disk, or to the root disk of a VM without an etcd member.

    Raises:
        UsageError: the limit is below 1.
    """
    require_vms(topology, [node])
    if writes_per_second < 1:
        raise UsageError(f"writes_per_second must be at least 1, not {writes_per_second}")
    _record(node, GuestFault.SLOW_DISK)
    _throttle(topology, node, int(writes_per_second))


def fail_disk(topology: Topology, node: Node) -> None:
    """Make every write to etcd's disk fail with an I/O error.

    Raises:
        UsageError: the node has no etcd member.
    """
    require_vms(topology, [node])
    if GuestFault.DISK_ERRORS not in applicable(topology, node):
        members = ", ".join(member.name for member in topology.etcd_members)
        raise UsageError(f"{node.name} has no etcd disk", next_step=f"choose from {members}")
    if GuestFault.DISK_ERRORS in active(node):
        return
    _record(node, GuestFault.DISK_ERRORS)
    # templates/vm_image stacks `etcd-top` on `etcd-file`. The failing node goes between them.
    rule = {"event": "write_aio", "iotype": "write", "errno": errno.EIO}
    failing = {"node-name": "etcd-errors", "image": "etcd-file", "inject-error": [rule]}
    guests.qmp(node, "blockdev-add", driver="blkdebug", **failing)
    top = {"driver": "raw", "node-name": "etcd-top", "file": "etcd-errors"}
    guests.qmp(node, "blockdev-reopen", options=[top])


def restore(topology: Topology, nodes: Sequence[Node]) -> None:
    """End all faults of VMs, and wait until those that were off have booted.

    Disk errors end with a power cycle, because ext4 stays read-only after a failed journal write.
    """
    provider = DockerProvider()
    states = provider.states(topology)
    # A paused container cannot report its faults.
    provider.start_containers(topology, [n for n in nodes if states[n.name] == "paused"])

    def restore_node(node: Node) -> None:
        faults = active(node)
        if GuestFault.DISK_ERRORS in faults:
            flush_root_disks([node])
            provider.kill(topology, [node])
            return
        if GuestFault.SLOW_DISK in faults:
            _throttle(topology, node, 0)
            _run(node, f"rm {_RECORDS}/{GuestFault.SLOW_DISK}")
        if GuestFault.CLOCK_STEP in faults:
            _run(node, _RESET_CLOCK)

    parallel.each(restore_node, nodes)
    provider.start(topology, nodes)


def _throttle(topology: Topology, node: Node, writes_per_second: int) -> None:
    """Set QEMU's limit on write operations. Zero removes it."""
    disk = {"id": "etcd/virtio-backend"} if node in topology.etcd_members else {"device": "root"}
    unlimited = dict.fromkeys(("bps", "bps_rd", "bps_wr", "iops", "iops_rd"), 0)
    guests.qmp(node, "block_set_io_throttle", iops_wr=writes_per_second, **disk, **unlimited)


def _record(node: Node, fault: GuestFault) -> None:
    _run(node, f": >{_RECORDS}/{fault}")


def _run(node: Node, script: str, *arguments: str) -> None:
    """Run a script in the node's container, where it finishes even if labtool is killed."""
    argv = ["sh", "-ec", f"mkdir -p {_RECORDS}\n{script}", "sh", *arguments]
    try:
        code, _, error = container_exec.run(node.machine, argv)
    except OSError as failure:
        code, error = 1, str(failure).encode()
    if code:
        raise ProviderError(
            f"failed to inject or revert a fault on {node.name}",
            cause=error.decode(errors="replace"),
            next_step="labtool status",
        )
