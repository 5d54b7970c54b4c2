"""`labtool.Lab`: create a lab, inject faults and verify it from Python."""

from __future__ import annotations

import ipaddress
import secrets
import shlex
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Self

from testinfra.host import Host

from labtool import parallel, paths, verify
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import downloads, lab_yaml, removed, untrusted
from labtool.model.state import lab
from labtool.operations import lifecycle, lookup, timed_faults
from labtool.operations.saves import catalog, restore
from labtool.operations.saves.create import save_lab
from labtool.provision.providers import Provider, guest_faults
from labtool.provision.providers.docker import DockerProvider
from labtool.training.scenarios import score_history
from labtool.verify.node.connect import host_of

# A partition ends after this time even if the process that started it was killed.
_PARTITION_SECONDS = 3600
_TABLE = "inet labtool_partition"


class Lab:
    """A lab. Use `Lab.create` or `Lab.open` to get one.

    A fault starts when you call its method. It ends with `restore()`, or at the end of the block
    if you use the result in a `with` statement.
    """

    def __init__(
        self, topology: Topology, provider: Provider, console: Console, *, owned: bool
    ) -> None:
        self._topology = topology
        self._provider = provider
        self._console = console
        self._owned = owned  # whether the end of a `with` block deletes the lab
        self._faults: dict[str, ExitStack] = {}  # by node name; closing a stack ends the fault
        self._disturbed = False  # whether a fault has begun since the lab was last ready
        self._saves: set[str] = set()

    @classmethod
    def create(
        cls, topology: str = "3-master", *, name: str = "", quiet: bool = False, **fields: Any
    ) -> Self:
        """Create a new lab. A `with` statement deletes it afterwards, with the saves of `save`.

        Args:
            topology: such as `3-master-2-worker`.
            name: defaults to a unique name.
            quiet: do not print progress to stderr.
            fields: any other lab.yaml fields.

        Raises:
            LabtoolError: the name is taken, or creation failed.
        """
        name = name or f"test-{secrets.token_hex(3)}"
        spec = lab_yaml.build({"topology": topology, "name": name, **fields}, "Lab.create")
        console = Console(quiet=quiet)
        providers = lookup.all_providers()
        taken = {existing for p in providers for existing in (*p.names(), *p.other_users_labs())}
        if spec.lab_name in taken | set(lookup.labs()):
            raise UsageError(
                f"lab {name} already exists",
                next_step=f"use Lab.open({name!r}), or choose another name",
            )
        untrusted.show_host_paths(spec.model_dump(), "the configuration", console.warn)
        for warning in removed.require_supported(spec, spec.release):
            console.warn(warning)
        downloads.use(spec.downloads)
        with ExitStack() as on_failure:
            on_failure.callback(lifecycle.delete, spec.lab_name, providers, console)
            created = lifecycle.create(spec, console).topology
            on_failure.pop_all()
        return cls(created, lookup.provider_for(created), console, owned=True)

    @classmethod
    def open(cls, name: str | None = None, *, quiet: bool = False) -> Self:
        """Use an existing lab. A `with` statement restores it afterwards, and keeps it."""
        topology = lookup.select(name)
        return cls(topology, lookup.prepare(topology), Console(quiet=quiet), owned=False)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._owned:
            self.delete(saves=True)
        else:
            self.restore()

    @property
    def name(self) -> str:
        """The name to use with the labtool command."""
        return self._topology.name

    @property
    def kubeconfig(self) -> Path:
        """A kubeconfig file with cluster-admin permissions."""
        if self._topology.node_proxy:
            return lab.kubeconfig(self._topology)  # chooses a ready API server
        return paths.admin_kubeconfig(self._topology.name)

    @property
    def nodes(self) -> dict[str, Host]:
        """The testinfra host of each node, by node name."""
        return {node.name: host_of(self._topology, node) for node in self._topology.nodes}

    def verify(self, *checks: str) -> verify.Report:
        """Run all checks, or those selected as in `labtool verify`."""
        return verify.run(self._topology, checks, self._console)

    def stop(self, *names: str) -> AbstractContextManager[object]:
        """Stop nodes without a shutdown. A container keeps the data that it has not synced."""
        nodes, undo = self._begin_fault(names)
        undo.callback(self._provider.start, self._topology, nodes)
        DockerProvider().kill(self._topology, nodes)
        return undo

    def freeze(self, *names: str) -> AbstractContextManager[object]:
        """Pause every process on nodes. Their connections stay open and hang."""
        nodes, undo = self._begin_fault(names)
        undo.callback(self._provider.start, self._topology, nodes)
        DockerProvider().pause(self._topology, nodes)
        return undo

    def partition(self, *names: str) -> AbstractContextManager[object]:
        """Cut nodes off from the network. They can still reach each other."""
        nodes, undo = self._begin_fault(names)
        fault = _isolation(nodes)
        undo.enter_context(
            timed_faults.injected(self._topology, self._provider, nodes, fault, _PARTITION_SECONDS)
        )
        return undo

    def cut_power(self, *names: str) -> AbstractContextManager[object]:
        """Cut the power to VMs. They lose the data that they have not synced to disk."""
        return self._guest_fault(names, lambda nodes: guest_faults.cut_power(self._topology, nodes))

    def step_clock(
        self, *names: str, seconds: int = guest_faults.CLOCK_STEP_SECONDS
    ) -> AbstractContextManager[object]:
        """Step the clock of VMs forward, or backward if `seconds` is negative."""
        step = partial(guest_faults.step_clock, self._topology, seconds=seconds)
        return self._guest_fault(names, partial(parallel.each, step))

    def slow_disk(
        self, *names: str, writes_per_second: int = guest_faults.SLOW_WRITES_PER_SECOND
    ) -> AbstractContextManager[object]:
        """Limit the writes to etcd's disk on VMs, or to the root disk of those without etcd."""
        limit = partial(guest_faults.slow_disk, self._topology, writes_per_second=writes_per_second)
        return self._guest_fault(names, partial(parallel.each, limit))

    def fail_disk(self, *names: str) -> AbstractContextManager[object]:
        """Make every write to etcd's disk on VMs fail. Ending the fault reboots them."""
        fail = partial(guest_faults.fail_disk, self._topology)
        return self._guest_fault(names, partial(parallel.each, fail))

    def restore(self) -> None:
        """End all faults and wait until the cluster is ready."""
        self._end_faults()
        if self._disturbed:
            lifecycle.start(self._topology, self._provider, self._console)
            self._disturbed = False

    def save(self, name: str) -> None:
        """Save the lab, replacing any save of that name. End faults with `restore()` first."""
        save_lab(self._topology, self._console, name, replace=True)
        self._saves.add(name)

    def load(self, name: str, *, quick: bool = True) -> bool:
        """End all faults and return to a save. Return whether a quick reset was enough.

        Args:
            name: the save.
            quick: revert the running lab if possible, instead of recreating its nodes.
        """
        save = catalog.find(self.name, name)
        save.show_host_paths(self._console.warn)
        self._end_faults()
        score_history.store_unfinished(self.name, self._console)
        loaded = restore.load(save, self._console, quick=quick)
        self._topology, self._disturbed = loaded.topology, False
        return loaded.is_quick

    def delete(self, *, saves: bool = False) -> None:
        """Delete the lab's nodes, volumes and state. `saves` adds those that `save` created."""
        try:
            self._end_faults()
            score_history.store_unfinished(self.name, self._console)
        finally:
            self._disturbed = False
            lifecycle.delete(self.name, [self._provider], self._console)
            for name in self._saves if saves else ():
                catalog.remove(self.name, name)

    def _guest_fault(
        self, names: Sequence[str], inject: Callable[[list[Node]], object]
    ) -> ExitStack:
        """Inject a fault into VMs, and undo it at once if that fails halfway."""
        guest_faults.require_vms(self._topology, self._fault_nodes(names))
        nodes, undo = self._begin_fault(names)
        undo.callback(guest_faults.restore, self._topology, nodes)
        with ExitStack() as on_failure:
            on_failure.push(undo)
            inject(nodes)
            on_failure.pop_all()
        return undo

    def _begin_fault(self, names: Sequence[str]) -> tuple[list[Node], ExitStack]:
        """Mark nodes as faulty. Return them, and the stack for the steps that end the fault."""
        nodes = self._fault_nodes(names)
        undo = ExitStack()
        for node in nodes:
            self._faults[node.name] = undo
            undo.callback(self._faults.pop, node.name)
        self._disturbed = True
        return nodes, undo

    def _fault_nodes(self, names: Sequence[str]) -> list[Node]:
        self._topology.require("faults")
        names = [self._topology.node_name(name) for name in names]
        known = {node.name: node for node in self._topology.nodes}
        if not names or not known.keys() >= {*names}:
            raise UsageError(f"invalid nodes {list(names)}: lab {self.name} has {', '.join(known)}")
        if busy := [name for name in names if name in self._faults]:
            raise UsageError(f"{busy[0]} already has a fault", next_step="call restore() first")
        return [node for name, node in known.items() if name in names]

    def _end_faults(self) -> None:
        """End every fault, the latest first, even if ending one of them fails."""
        with ExitStack() as stack:
            for undo in self._faults.values():
                stack.push(undo)


def _isolation(group: Sequence[Node]) -> timed_faults.NodeFault:
    """Drop all traffic on the node network, except within the group."""
    addresses = [ipaddress.ip_address(ip) for node in group for ip in node.addresses]
    lines = [f"add table {_TABLE}"]
    for hook, device, peer in (("prerouting", "iif", "saddr"), ("postrouting", "oif", "daddr")):
        lines.append(f"add chain {_TABLE} {hook} {{ type filter hook {hook} priority -10; }}")
        rule = f"add rule {_TABLE} {hook} {device} eth0"
        lines.append(f"{rule} icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept")
        for address in addresses:
            family = "ip6" if isinstance(address, ipaddress.IPv6Address) else "ip"
            lines.append(f"{rule} {family} {peer} {address} accept")
        lines.append(f"{rule} drop")
    return timed_faults.NodeFault(
        inject=shlex.join(["nft", "; ".join(lines)]),
        revert=f"nft delete table {_TABLE} 2>/dev/null || true",
    )
