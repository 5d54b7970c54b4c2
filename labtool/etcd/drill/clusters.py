"""Provides the etcd cluster for one run of `labtool etcd drill`: local processes or a lab.

A context manager applies the run's etcd flags (a Deployment) and simulated network, yields the
object that injects faults, and undoes its changes on exit.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from labtool.console import counted
from labtool.etcd.drill.comparison import DrillPlan
from labtool.etcd.drill.faults import DISK_STALL
from labtool.etcd.drill.injectors import local
from labtool.etcd.drill.injectors.injector import SETTLE_SECONDS, FaultInjector, wait_until_ready
from labtool.etcd.drill.injectors.lab_injector import REPAIR_SECONDS, LabInjector
from labtool.etcd.drill.injectors.local_injector import LocalInjector, Upgrade
from labtool.etcd.drill.settings.deployment import Deployment, upgraded, version
from labtool.etcd.drill.settings.seed import Seed
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.operations import timed_faults
from labtool.operations.etcd import start
from labtool.operations.etcd.backup import scratch
from labtool.provision.providers import Provider, guests


@dataclass(frozen=True, slots=True)
class LocalClusters:
    """New etcd processes on loopback for each run."""

    etcd: Path  # the etcd binary
    names: Sequence[str]  # the members' names
    upgrade_to: Path | None = None  # the binary for upgrade-members
    seed: Seed | None = None  # the snapshot that the members start from

    @contextmanager
    def __call__(self, plan: DrillPlan, deployment: Deployment) -> Iterator[FaultInjector]:
        """Start the members, and delete them afterwards."""
        flags, upgrade = deployment.arguments, None
        if self.upgrade_to:
            new_flags = upgraded(deployment, self.etcd, self.upgrade_to).arguments
            upgrade = Upgrade(self.upgrade_to, flags, new_flags)
        stallable = any(fault.id == DISK_STALL for fault in plan.faults)
        title = f"Start {counted(len(self.names), 'local member')} (etcd {version(self.etcd)})"
        with scratch.directory() as directory, ExitStack() as stack:
            members = local.cluster(
                self.etcd, directory, self.names, flags, stallable=stallable, seed=self.seed
            )
            with plan.console.step(f"{title} from {self.seed}" if self.seed else title):
                cluster = stack.enter_context(members)
            shapes = plan.options.sites.shapes if plan.options.sites else {}
            yield LocalInjector(cluster, shapes, upgrade)


@dataclass(frozen=True, slots=True)
class LabClusters:
    """A lab whose own settings and network are restored after each run."""

    topology: Topology
    provider: Provider

    @contextmanager
    def __call__(self, plan: DrillPlan, deployment: Deployment) -> Iterator[FaultInjector]:
        """Lock and reconfigure the lab."""
        topology = self.topology
        options = plan.options
        faults = len(plan.faults)
        with operations.lock(topology.name), ExitStack() as stack:
            # The fault duration, 0, is a placeholder. `lab.plan` sets it below.
            lab = LabInjector(topology, self.provider, 0)
            with plan.console.step(f"Prepare the etcd members of lab {topology.name}") as step:
                wait_until_ready(lab.target, SETTLE_SECONDS * topology.patience)
                lab.record_readiness()
                if not topology.configures_cluster:
                    start.install_temporary_unit(topology, self.provider)
                stack.enter_context(timed_faults.record_drill(topology))
                changes = lab.plan(deployment.flags, options.seconds)
                # If labtool is killed, the nodes revert everything after this time.
                lifetime = options.baseline + faults * lab.seconds
                lifetime += (faults * SETTLE_SECONDS + REPAIR_SECONDS) * topology.patience
                for name, flags in changes.items():
                    step.update(f"restarting {name} with the drill's settings")
                    stack.enter_context(lab.reconfigure(name, flags, lifetime))
                # Simulate the delay and packet loss between sites (--sites).
                if options.sites:
                    stack.enter_context(lab.shape(options.sites.shapes, lifetime))
                # A power loss must only affect what etcd writes during the drill.
                guests.flush_disks(topology.vm_nodes)
                step.update("")
            yield lab
            with plan.console.step("Restore the lab's own settings", summary=bool(changes)):
                stack.close()
