"""The faults of bench/failover.py, as context managers that undo the fault on exit."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass

from labtool import process
from labtool.etcd.drill.failover import followers_of, leader_of
from labtool.etcd.drill.injectors.lab_injector import LabInjector
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.timed_faults import NodeFault as Held
from labtool.operations.timed_faults import injected
from labtool.provision.providers.docker import DockerProvider

# A fault undoes itself after this time, in case the benchmark is killed.
MAX_FAULT_SECONDS = 60
_API_HUNG = Held(
    inject="kill -STOP $(pidof kube-apiserver)",
    revert="kill -CONT $(pidof kube-apiserver) 2>/dev/null || true",
)
_NFT_TABLE = "inet labtool_failover"
_CUT_OFF = Held(
    inject=f"""nft -f - <<'END_OF_TABLE'
table {_NFT_TABLE} {{
    chain input {{ type filter hook input priority -10; iifname "eth0" drop; }}
    chain output {{ type filter hook output priority -10; oifname "eth0" drop; }}
    chain forward {{ type filter hook forward priority -10; drop; }}
}}
END_OF_TABLE""",
    revert=f"nft delete table {_NFT_TABLE} 2>/dev/null || true",
)


@dataclass(frozen=True, slots=True)
class Testbed:
    """A lab and the tools that inject faults into it."""

    topology: Topology
    provider: DockerProvider
    injector: LabInjector

    @classmethod
    def open(cls, name: str) -> Testbed:
        """Open the lab with this name."""
        topology, provider = lab.find(name), DockerProvider()
        return cls(topology, provider, LabInjector(topology, provider, MAX_FAULT_SECONDS))


type Block = AbstractContextManager[None]


def run_docker(*args: str) -> str:
    """Run a `docker` command and return its output."""
    return process.run(["docker", *args]).stdout


@contextmanager
def _paused(stage: Testbed, node: Node) -> Iterator[None]:
    """Freeze all of the node's processes. Its kernel still accepts connections."""
    del stage
    run_docker("pause", node.machine)
    try:
        yield
    finally:
        run_docker("unpause", node.machine)


@contextmanager
def _stopped(stage: Testbed, node: Node) -> Iterator[None]:
    """Kill the node without a shutdown."""
    run_docker("kill", node.machine)
    try:
        yield
    finally:
        argv = [sys.executable, "-m", "labtool", "start", stage.topology.name]
        subprocess.run(argv, capture_output=True, check=True)


def _on_node(fault: Held) -> Callable[[Testbed, Node], Block]:
    def block(stage: Testbed, node: Node) -> Block:
        return injected(stage.topology, stage.provider, [node], fault, MAX_FAULT_SECONDS)

    return block


# Each fault's title, its context manager, and the node roles that it applies to.
FAULTS: dict[str, tuple[str, Callable[[Testbed, Node], Block], frozenset[Role]]] = {
    "paused": ("node hangs", _paused, frozenset(Role)),
    "stopped": ("node killed", _stopped, frozenset(Role)),
    "cut-off": ("no network", _on_node(_CUT_OFF), frozenset(Role) - {Role.LOAD_BALANCER}),
    "etcd-frozen": (
        "etcd hangs",
        lambda stage, node: stage.injector.pause([node.name]),
        frozenset({Role.MASTER, Role.ETCD}),
    ),
    "etcd-killed": (
        "etcd killed",
        lambda stage, node: stage.injector.kill([node.name]),
        frozenset({Role.MASTER, Role.ETCD}),
    ),
    "api-frozen": ("API server hangs", _on_node(_API_HUNG), frozenset({Role.MASTER})),
    "disk-slow": (
        "etcd disk slow",
        lambda stage, node: stage.injector.throttle_disk(node.name),
        frozenset({Role.MASTER, Role.ETCD}),
    ),
}


@dataclass(frozen=True, slots=True)
class Row:
    """A fault and its target: the etcd `leader` or a `follower`, a `master` or a `balancer`."""

    fault: str
    target: str

    def __str__(self) -> str:
        """Return the row's name as --rows accepts it."""
        return f"{self.fault}:{self.target}"

    @property
    def title(self) -> str:
        """The row's title in the table."""
        return f"{FAULTS[self.fault][0]} ({self.target})"


def applicable_rows(topology: Topology) -> list[Row]:
    """Return every combination of fault and target that applies to this lab."""
    etcd_role = topology.etcd_members[0].role
    targets = {"leader": etcd_role, "follower": etcd_role}
    if topology.etcd_external:
        targets["master"] = Role.MASTER
    if topology.virtual_address:
        targets["balancer"] = Role.MASTER if topology.has_kube_vip else Role.LOAD_BALANCER
    etcd_faults = {name for name in FAULTS if name.startswith(("etcd", "disk"))}
    return [
        Row(fault, target)
        for fault, (_, _, roles) in FAULTS.items()
        for target, role in targets.items()
        if role in roles and not (target in {"master", "balancer"} and fault in etcd_faults)
    ]


def target_node(stage: Testbed, row: Row) -> Node:
    """Return the node that currently is the row's target."""
    topology = stage.topology
    if row.target == "master":
        return topology.masters[0]
    if row.target == "balancer":
        show_address = ["ip", "-o", "address", "show", "to", topology.virtual_address]
        nodes = topology.balancers or topology.masters
        return next(b for b in nodes if run_docker("exec", b.machine, *show_address))
    is_leader = row.target == "leader"
    return topology.node(
        leader_of(stage.injector) if is_leader else followers_of(stage.injector)[-1]
    )
