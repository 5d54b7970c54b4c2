"""The faults that `labtool etcd drill` can inject, such as killing the leader.

Each is a context manager that reverts the fault on exit. It acts through a FaultInjector, so the
same fault works on a lab and on a cluster of local processes. Those of local_faults.py and
vm_faults.py are the exceptions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.etcd import names
from labtool.etcd.drill.checkers.violations import Guarantee
from labtool.etcd.drill.failover import (
    FAILOVER_ROUNDS,
    FAULT_TOLERANT_SIZE,
    NoEffectError,
    failover,
    followers_of,
    hold,
    leader_of,
    on_leader,
)
from labtool.etcd.drill.faults import effects, local_faults, vm_faults
from labtool.etcd.drill.faults.repairs import (
    corrupt_follower,
    out_of_space,
    renew_certificates,
    replace_member,
    restore_snapshot,
    serves_reads,
)
from labtool.etcd.drill.injectors import disk_stall
from labtool.etcd.drill.injectors.injector import (
    FaultContext,
    FaultInjector,
    wait_until_ready,
)
from labtool.etcd.drill.injectors.lab_injector import LabInjector
from labtool.etcd.drill.settings.sites import Sites
from labtool.model.plan.topology import Topology
from labtool.model.spec.quorum import quorum_size
from labtool.operations.etcd import maintenance
from labtool.wait import poll

_Inject = Callable[[FaultInjector, float], AbstractContextManager[float | None]]


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault that a drill can inject, and the conditions for running it.

    Attributes:
        id: what identifies it in JSON and JUnit, such as `X2`.
        name: what users type and read, such as `kill-leader`.
        inject: takes the injector and a duration, and returns the context manager for the fault.
            That may yield the fault's `downtime`, as defined in FaultResult.
        pauses_clients: whether clients must pause, because the fault rolls back acknowledged
            writes.
        needs_nodes: whether each member needs its own node.
        rounds: the election rounds that its outage limit allows for; 0 if it has no limit.
        site: the site that it takes down.
        local_only: whether it needs the disposable members and the extended load of --local.
        probes: the guarantees that it is designed to test.
        tests_durability: whether it discards the unsynced data of all members.
        needs_vms: whether the members must be virtual machines.
        reboots: whether it restarts a member's machine, which ends a simulated network.
        needs_managed: whether it depends on the manifests or keys that labtool deploys in a lab.
    """

    id: str
    name: str
    title: str
    inject: _Inject = field(repr=False)
    pauses_clients: bool = False
    rounds: int = 0
    needs_nodes: bool = False
    site: str = ""
    local_only: bool = False
    probes: tuple[Guarantee, ...] = ()
    tests_durability: bool = False
    needs_vms: bool = False
    reboots: bool = False
    needs_managed: bool = False


_SETTLE_SECONDS = 60


def _held(inject: Callable[[FaultInjector], FaultContext]) -> _Inject:
    """Return a fault that lasts for the drill's duration."""
    return lambda injector, seconds: hold(inject(injector), seconds)


def _at_leader(inject: Callable[[FaultInjector, str], FaultContext]) -> _Inject:
    """Return a fault of the leader, which must then acknowledge nothing, even after it resumes."""
    return lambda injector, seconds: on_leader(injector, partial(inject, injector), seconds)


def _follower(injector: FaultInjector) -> str:
    """Return a follower's name, or raise NoEffectError if the leader has no peers."""
    _require_peers(injector)
    return followers_of(injector)[0]


def _require_peers(injector: FaultInjector) -> None:
    if len(injector.names) == 1:
        raise NoEffectError("the cluster has only one member")


def _isolate(injector: FaultInjector, leader: str) -> FaultContext:
    _require_peers(injector)
    return injector.partition(leader)


@contextmanager
def _killed(injector: FaultInjector, members: Sequence[str]) -> Iterator[None]:
    """Kill members. Raise NoEffectError if one of them serves reads when the fault ends."""
    with injector.kill(members):
        yield
        if running := [name for name in members if serves_reads(injector, name)]:
            raise NoEffectError(f"{', '.join(running)} still served reads after SIGKILL")


def _block_incoming(injector: FaultInjector, leader: str) -> FaultContext:
    """Block the traffic to the leader. It keeps sending, so stepping down takes another round."""
    return injector.block([(name, leader) for name in injector.names if name != leader])


def _degrade_network(injector: FaultInjector, seconds: float) -> FaultContext:
    return effects.slowing_reads(injector, _follower(injector), injector.degrade_network(), seconds)


def _break_link(injector: FaultInjector, seconds: float) -> FaultContext:
    leader = leader_of(injector)
    other = next(name for name in reversed(injector.names) if name != leader)
    broken = injector.block([(leader, other), (other, leader)])
    return effects.slowing_reads(injector, other, broken, seconds)


def _site_lost(
    injector: FaultInjector, seconds: float, members: Sequence[str] = ()
) -> FaultContext:
    return failover(injector, members, injector.kill(members), seconds)


def move_leader(injector: FaultInjector, members: Sequence[str]) -> None:
    """Make one of these members the leader.

    Raises:
        LabtoolError: the leadership does not move.
    """
    target = injector.target
    for _ in poll(_SETTLE_SECONDS * target.patience, every=0.3):
        cluster = wait_until_ready(target, _SETTLE_SECONDS * target.patience)
        if cluster.leader and cluster.leader.name in members:
            return
        ids = [s.status.member for s in cluster.endpoints if s.status and s.name in members]
        if cluster.leader:
            with suppress(LabtoolError), target.client(cluster.leader.url) as client:
                client.call("maintenance/transfer-leadership", {"targetID": str(int(ids[0], 16))})
    raise LabtoolError(f"failed to move the leadership to {', '.join(members)}")


def _kill_majority(injector: FaultInjector) -> FaultContext:
    leader = leader_of(injector)
    leader_first = sorted(injector.names, key=lambda name: name != leader)
    return _killed(injector, leader_first[: quorum_size(len(leader_first))])


def _throttle_disks(injector: FaultInjector, seconds: float) -> FaultContext:
    """Throttle a follower's disk, which is harmless, then the leader's, which delays all writes."""
    if not isinstance(injector, LabInjector):  # local members share this host's disk
        raise UsageError("throttle-disks requires a lab")
    members = (followers_of(injector)[0], leader_of(injector))
    return effects.slowing_syncs(injector, members, injector.throttle_disk, seconds)


@contextmanager
def _defragmented(injector: FaultInjector, _seconds: float) -> Iterator[float]:
    results = maintenance.defrag(injector.target, Console(quiet=True), compact=True)
    yield max(result.seconds for result in results)


# The outage that these faults cause is limited to one failover.
_failover = partial(Fault, rounds=FAILOVER_ROUNDS)
_local = partial(Fault, local_only=True)
_on_vm = partial(_failover, needs_vms=True)
# With kubeadm's manifest, a member without data starts a second cluster or fails to join. A restore
# or a renewal would overwrite kubeadm's files.
_managed = partial(Fault, needs_managed=True)

FAULTS = (
    _failover("X1", "kill-follower", "kill a follower",
              _held(lambda i: _killed(i, [_follower(i)]))),
    _failover("X2", "kill-leader", "kill the leader", _at_leader(lambda i, m: _killed(i, [m]))),
    _failover("X3", "freeze-leader", "freeze the leader", _at_leader(lambda i, m: i.pause([m]))),
    _failover("X4", "isolate-leader", "isolate the leader", _at_leader(_isolate)),
    _failover("X5", "degrade-network", "degrade the peer network", _degrade_network),
    Fault("X6", "kill-majority", "kill a majority", _held(_kill_majority)),
    Fault("X7", "kill-all", "kill all members", _held(lambda i: _killed(i, i.names))),
    Fault("X8", "exceed-quota", "exceed the space quota", out_of_space),
    Fault("X9", "defragment", "compact and defragment", _defragmented),
    _managed("X10", "replace-member", "replace a member", replace_member),
    Fault("X11", "corrupt-follower", "corrupt a follower's database", corrupt_follower),
    _managed("X12", "restore-snapshot", "restore a snapshot", restore_snapshot,
             pauses_clients=True),
    _managed("X13", "renew-certificates", "renew the certificates", renew_certificates),
    _failover("X14", "throttle-disks", "throttle the disks", _throttle_disks, needs_nodes=True),
    Fault("X15", "lose-site", "lose site", _site_lost),
    _failover("X16", "break-link", "break one link", _break_link),
    Fault("X17", "partition-one-way", "partition the leader one way", _at_leader(_block_incoming),
          rounds=FAILOVER_ROUNDS + 1),
    _local("X18", "compact-at-deletion", "compact at a deletion", local_faults.compact_at_deletion,
           probes=(Guarantee.WATCH_COMPLETE, Guarantee.WATCH_PROGRESS)),
    _local("X19", "force-snapshot", "force a snapshot", local_faults.isolate_until_snapshot,
           probes=(Guarantee.WATCH_ORDER, Guarantee.WATCH_START)),
    _local("X20", "stall-disk", "stall the leader's disk", local_faults.stall_leader,
           probes=(Guarantee.LEASES,)),
    _local("X21", "upgrade-members", "upgrade the members", local_faults.upgrade),
    _local("X22", "reject-transaction", "reject a transaction", local_faults.reject_transaction,
           pauses_clients=True, probes=(Guarantee.REJECTION,)),
    Fault("X23", "cut-all-power", "cut the power to all members", vm_faults.all_lose_power,
          tests_durability=True, needs_vms=True, reboots=True),
    _on_vm("X24", "cut-leader-power", "cut the leader's power", vm_faults.leader_loses_power,
           reboots=True),
    _on_vm("X25", "step-clock", "step the leader's clock", vm_faults.clock_stepped),
    _on_vm("X26", "slow-disk", "slow down the leader's disk", vm_faults.disk_slow),
    _on_vm("X27", "fail-disk", "fail the leader's disk", vm_faults.disk_fails, reboots=True),
)  # fmt: skip
BY_ID = {fault.id: fault for fault in FAULTS}
_ID_BY_NAME = {fault.name: fault.id for fault in FAULTS}


def _ids(*fault_names: str) -> tuple[str, ...]:
    return tuple(_ID_BY_NAME[name] for name in fault_names)


RESTORE, SITE_LOSS, SNAPSHOT = _ids("restore-snapshot", "lose-site", "force-snapshot")
DISK_STALL, UPGRADE, CORRUPTING = _ids("stall-disk", "upgrade-members", "reject-transaction")
THROTTLE_REQUIREMENT = "members that are not virtual machines; on a VM, use slow-disk"
MANAGED_REQUIREMENT = "a lab that was created without --stock or --blank"
# The default faults of a plain drill: all but lose-site, break-link and partition-one-way.
STANDARD = tuple(f"X{number}" for number in (*range(1, 15), *range(18, 28)))
_LEADER_FAULTS = _ids("kill-leader", "freeze-leader", "isolate-leader")
# On a single member, these have no effect.
_BETWEEN_MEMBERS = _ids("kill-follower", "isolate-leader", "degrade-network")
# The default faults when testing settings or sites: their outcome depends on the timeouts and the
# network.
REHEARSAL = _LEADER_FAULTS + _ids("lose-site", "break-link", "partition-one-way")


def runbook(size: int) -> tuple[str, ...]:
    """Return the default faults for the user's data. Defragmenting shrinks it, so that is last."""
    if size < FAULT_TOLERANT_SIZE:
        return _ids("kill-leader", "defragment")
    return _ids("kill-follower") + _LEADER_FAULTS + _ids("kill-all", "replace-member", "defragment")


def find(name: str) -> Fault:
    """Return the fault with this name or ID, or raise UsageError."""
    return names.find(name, FAULTS, "fault", "labtool etcd drill")


def listing() -> list[dict[str, Any]]:
    """Return the rows of `--list`."""
    rows = []
    for fault in FAULTS:
        needs = {
            "a lab": fault.needs_nodes,
            "--sites": fault.id == SITE_LOSS,
            "--local": fault.local_only,
            "--upgrade-to": fault.id == UPGRADE,
            "VMs": fault.needs_vms,
        }
        requires = [requirement for requirement, needed in needs.items() if needed]
        rows.append(
            {"id": fault.id, "name": fault.name, "title": fault.title, "requires": requires}
        )
    return rows


def select(  # noqa: PLR0913 - each describes the cluster
    named: Sequence[str],
    default: Sequence[str],
    size: int,
    sites: Sites | None,
    *,
    local: bool,
    lab: Topology | None = None,
) -> list[Fault]:
    """Return the named faults, or the default ones that apply, with a loss of each site.

    `size` is the number of members, and `lab` is the lab that they run in.

    Raises:
        UsageError: a named fault is unknown or does not apply.
    """
    chosen = [find(name) for name in named]
    requirements = _unmet_requirements(size, sites, lab, local=local)
    if local and BY_ID[DISK_STALL] in chosen and not disk_stall.supported():
        requirements[DISK_STALL] = disk_stall.REQUIREMENT
    if not chosen:
        omitted = {*requirements, *(_BETWEEN_MEMBERS if size == 1 else ())}
        chosen = [BY_ID[name] for name in default if name not in omitted]
    selected: list[Fault] = []
    for fault in chosen:
        if fault.id in requirements:
            raise UsageError(f"{fault.name} requires {requirements[fault.id]}")
        if sites and fault.id == SITE_LOSS:
            selected += _per_site(fault, sites)
        else:
            selected.append(fault)
    # Members that have diverged would fail every later fault.
    return sorted(selected, key=lambda fault: fault.id == CORRUPTING)


def _unmet_requirements(
    size: int, sites: Sites | None, lab: Topology | None, *, local: bool
) -> dict[str, str]:
    """Return what the cluster lacks for each fault that cannot run on it, by the fault's ID."""
    requirements = {f.id: "a lab" for f in FAULTS if local and f.needs_nodes}
    if size < FAULT_TOLERANT_SIZE:
        requirements |= dict.fromkeys(
            _ids("break-link", "partition-one-way", "force-snapshot", "stall-disk"),
            "at least three members",
        )
    if size == 1:
        requirements |= dict.fromkeys(
            _ids("replace-member", "corrupt-follower", "throttle-disks"), "a follower"
        )
    if sites is None:
        requirements[SITE_LOSS] = "--sites"
    else:
        requirements |= {f.id: "a drill without --sites" for f in FAULTS if f.reboots}
    if lab and not lab.configures_cluster:
        requirements |= {f.id: MANAGED_REQUIREMENT for f in FAULTS if f.needs_managed}
    if lab and vm_faults.supported(lab):
        requirements[_ID_BY_NAME["throttle-disks"]] = THROTTLE_REQUIREMENT
    else:
        requirements |= {f.id: vm_faults.REQUIREMENT for f in FAULTS if f.needs_vms}
    if not local:
        requirements |= {f.id: "--local" for f in FAULTS if f.local_only}
    return requirements


def _per_site(fault: Fault, sites: Sites) -> list[Fault]:
    """Return one copy of the fault for each site. Losing a quorum has no outage limit."""
    return [
        replace(
            fault,
            title=f"{fault.title} {site}",
            inject=partial(_site_lost, members=members),
            rounds=FAILOVER_ROUNDS if 2 * len(members) < len(sites.names) else 0,
            site=site,
        )
        for site, members in sites.members.items()
    ]
