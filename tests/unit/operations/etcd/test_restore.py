"""Tests the steps of a restore and of a recovery against fake nodes."""

from __future__ import annotations

import hashlib
import json
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Self, cast

import pytest

from labtool import cli
from labtool.cli.commands import _labs
from labtool.cli.commands.etcd import _confirm
from labtool.clients.etcd import target
from labtool.clients.etcd.cluster_status import ClusterStatus, ReadProbe
from labtool.clients.etcd.responses import Alarm, Hash
from labtool.clients.kube import readiness, restart_workloads
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.etcd import old_data
from labtool.operations.etcd.backup import (
    recover,
    restore,
    restore_proof,
    restore_state,
    restore_steps,
    snapshot_check,
    snapshot_keys,
)
from labtool.operations.etcd.backup.restore_state import RestoreState
from labtool.operations.nodes import node_objects
from labtool.process import ExecResult
from labtool.provision.artifacts.cache.store import file_sha256
from labtool.provision.providers import Provider
from tests.fakes import etcd_fakes
from tests.fakes.etcd_fakes import cluster_status, member_status, unreachable
from tests.helpers.plans import with_settings

EXPECTED = Hash(7, 1_000_000_100, 1_000_000_100)
NEW = tuple(member_status(i, cluster="c2", member=f"9{i}") for i in (1, 2, 3))
LOST = (member_status(1, linear=ReadProbe(3, "timed out")), unreachable(2), unreachable(3))
UNREADABLE = '{"level":"panic","msg":"failed to open database","error":"invalid database"}'
SEPARATE = "(also replaces the separate cluster on m2, m3)"


@dataclass
class World:
    """The fake environment of a restore. `actions` records the actions in order."""

    topology: Topology = etcd_fakes.LAB
    states: dict[str, str] = field(default_factory=dict)
    actions: list[str] = field(default_factory=list)
    before: tuple[Any, ...] = tuple(member_status(i) for i in (1, 2, 3))
    fails: str = ""
    hash: Hash = EXPECTED
    marker: bytes | None = None
    alarms: tuple[str, ...] = ()
    on_disk: dict[str, Any] = field(default_factory=dict)  # the status of members that are down

    def record(self, action: str) -> None:
        """Record an action, and fail once if it is the one named in `fails`."""
        self.actions.append(action)
        if action == self.fails:
            self.fails = ""
            raise LabtoolError(f"{action} failed")

    def look(self, _: object) -> ClusterStatus:
        """Return the members' status: the old one, or the restored one once etcd was started."""
        if "start etcd" not in self.actions:
            return cluster_status(*self.before)
        errors = tuple(f"memberID:7 alarm:{kind} " for kind in self.alarms)
        return cluster_status(
            *(replace(s, status=replace(s.status, errors=errors)) for s in NEW if s.status)
        )


class FakeProvider:
    """A provider on which every operation succeeds."""

    def __init__(self, world: World) -> None:
        self.world = world

    def states(self, topology: Topology) -> dict[str, str]:
        return {n.name: self.world.states.get(n.name, "running") for n in topology.nodes}

    def start(self, topology: Topology, nodes: Sequence[Node]) -> Restarted:
        del topology
        self.world.record(f"start nodes {' '.join(n.name for n in nodes)}")
        self.world.states |= {n.name: "running" for n in nodes}
        return Restarted.now(n.name for n in nodes)

    def execute(self, *_: object) -> ExecResult:
        return ExecResult(0, "")


class FakeSteps:
    """Records the restore steps instead of running them."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.topology = world.topology
        self.provider = FakeProvider(world)

    def __getattr__(self, name: str) -> Callable[..., None]:
        """Return a function that records the step's name."""
        return lambda *_, **__: self.world.record(name.replace("_", " "))

    def fetch_data(self, node: Node, directory: Path) -> bool:
        """Leave the node's name in the directory, for the fake of `standalone.serving`."""
        (directory / "node").write_text(node.name)
        return node.name in self.world.on_disk


class FakeClient:
    """A client that returns the values set in the World."""

    def __init__(self, world: World) -> None:
        self.world = world

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def hash_kv(self, _: int) -> Hash:
        return self.world.hash

    def get(self, _: str) -> bytes | None:
        """Return the value of the marker key."""
        return self.world.marker

    def put(self, key: str, _: str) -> int:
        self.world.record("marker" if key.startswith("labtool/restore/") else "put")
        return 1

    def alarms(self) -> tuple[Alarm, ...]:
        return tuple(Alarm("7", kind) for kind in self.world.alarms)

    def disarm(self, alarm: Alarm) -> None:
        self.world.record(f"disarm {alarm.kind}")


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    """Return a healthy fake lab, and patch the restore code to use it."""
    fake = World()
    lab.save(fake.topology)
    lab_target = etcd_fakes.target()
    etcd = replace(lab_target, provider=cast("Provider", FakeProvider(fake)))

    def prepare(*arguments: Any, keep: bool, **_: Any) -> RestoreState:
        fake.record(f"test restore {arguments[2]}")
        digest = file_sha256(arguments[1])
        return RestoreState(
            "T", arguments[2], digest, EXPECTED.revision, 7, EXPECTED.compacted, 42, keep=keep
        )

    monkeypatch.setattr(target, "of_lab", lambda *_: etcd)
    monkeypatch.setattr(target.Target, "client", lambda *_: FakeClient(fake))
    for module in (restore, restore_proof, restore_proof.maintenance, recover):
        monkeypatch.setattr(module, "inspect_cluster", fake.look)
        monkeypatch.setattr(module, "prepare", prepare, raising=False)
    monkeypatch.setattr(recover, "GRACE_SECONDS", 0)
    monkeypatch.setattr(restore, "RestoreSteps", lambda *_: FakeSteps(fake))
    monkeypatch.setattr(recover, "RestoreSteps", lambda *_: FakeSteps(fake))
    monkeypatch.setattr(readiness, "wait_for_api_servers", lambda *_: None)
    monkeypatch.setattr(node_objects, "ready", lambda _: set())
    monkeypatch.setattr(readiness, "wait_ready", lambda *_: fake.record("cluster ready"))
    monkeypatch.setattr(restart_workloads, "restart", lambda *_: fake.record("restart caches"))
    return fake


STEPS = [
    *(
        "stop control plane",
        "stop etcd",
        "send",
        "install",
        "set cluster token",
        "start etcd",
        "verify open database",
    ),
    *("start control plane", "cluster ready", "restart caches", "clean up"),
]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """Return a fake snapshot file."""
    path = tmp_path / "s.db"
    path.write_bytes(b"abc")
    return path


def run_restore(world: World, file: Path | None) -> restore.RestoreResult:
    provider = cast("Provider", FakeProvider(world))
    return restore.restore(world.topology, provider, Console(quiet=True), file, keep=False)


def test_etcd_restore_runs_steps_in_order(world: World, file: Path) -> None:
    """The snapshot is tested before anything stops, and the data is verified before it is used."""
    result = run_restore(world, file)
    assert world.actions == [f"test restore {file}", "marker", *STEPS]
    assert result.plan.keys == 42
    assert restore_state.read(world.topology) is None


def test_etcd_restore_restarts_the_kubelets_of_restored_nodes_once_the_api_is_ready(
    world, file, monkeypatch
):
    def execute(_provider, _topology, node, argv):
        world.record(f"{node.name}: {' '.join(argv)}")

    monkeypatch.setattr(FakeProvider, "execute", execute)
    monkeypatch.setattr(readiness, "wait_for_api_servers", lambda *_: world.record("API ready"))
    monkeypatch.setattr(node_objects, "ready", lambda _: {"m2", "removed"})
    run_restore(world, file)
    after = world.actions[world.actions.index("API ready") + 1 :]
    assert after[:2] == ["m2: systemctl restart kubelet", "cluster ready"]


@pytest.mark.parametrize("step", STEPS)
def test_etcd_restore_resumes_after_failure_at_any_step(
    world: World, file: Path, step: str
) -> None:
    """Steps may be repeated, but a cluster that has been verified is not stopped again."""
    world.fails = step
    with pytest.raises(LabtoolError, match=f"{step} failed"):
        run_restore(world, file)
    state = restore_state.read(world.topology)
    assert state
    world.actions.clear()
    run_restore(world, None)
    proven = STEPS.index(step) > STEPS.index("verify open database")
    assert world.actions == (STEPS[7:] if proven else STEPS)
    assert state.proven is proven
    assert restore_state.read(world.topology) is None


def test_etcd_restore_disarms_alarms_from_the_snapshot(
    world: World, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """CORRUPT is disarmed first, because it blocks compaction."""
    world.alarms = ("NOSPACE", "CORRUPT")
    maintenance = restore_proof.maintenance
    monkeypatch.setattr(
        maintenance, "defrag", lambda *_, compact: world.record(f"defrag, compact {compact}")
    )
    monkeypatch.setattr(maintenance, "disarm", lambda *_: world.record("disarm the rest"))
    run_restore(world, file)
    after = world.actions.index("verify open database") + 1
    assert world.actions[after : after + 4] == [
        "disarm CORRUPT",
        "defrag, compact True",
        "disarm the rest",
        "start control plane",
    ]


def test_etcd_restore_completes_if_data_fills_the_quota(
    world: World,
    file: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Objects can be deleted only once the API servers run. The steps that write are skipped."""

    def disarm(*_: object) -> None:
        raise UsageError("there is still no space", next_step="delete ConfigMaps")

    world.alarms = ("NOSPACE",)
    monkeypatch.setattr(restore_proof.maintenance, "defrag", lambda *_, **__: None)
    monkeypatch.setattr(restore_proof.maintenance, "disarm", disarm)
    provider = cast("Provider", FakeProvider(world))
    restore.restore(world.topology, provider, Console(), file, keep=False)
    assert world.actions[-3:] == ["start control plane", "cluster ready", "clean up"]
    assert restore_state.read(world.topology) is None
    assert "delete ConfigMaps" in capsys.readouterr().err


@pytest.mark.parametrize("has_new_keys", [True, False])
def test_etcd_restore_installs_foreign_keys_and_publishes_the_ca_before_pods_restart(
    world: World, file: Path, monkeypatch: pytest.MonkeyPatch, *, has_new_keys: bool
) -> None:
    """The lab's own objects are then reapplied, and the copy of the keys is deleted."""

    class FakePlaybook:
        def __init__(self, name: str, *_: object, **__: object) -> None:
            self.name = name

        def start(self, **_: bool) -> Self:
            return self

        def follow(self, _: object) -> None:
            world.record(f"playbook {self.name}")

    key_file = snapshot_keys.key_file(restore_state.snapshot_path(world.topology))
    key_file.touch()
    monkeypatch.setattr(restore.snapshot_keys, "adopt", lambda *_: has_new_keys)
    prepare = restore.prepare
    monkeypatch.setattr(
        restore,
        "prepare",
        lambda *args, **options: replace(prepare(*args, **options), has_other_ca=not has_new_keys),
    )
    for name in ("wait_for_root_ca", "remove_old_cas", "restart"):
        monkeypatch.setattr(restart_workloads, name, lambda *_, name=name: world.record(name))
    monkeypatch.setattr(restore.inventory, "write", lambda *_: None)
    monkeypatch.setattr(restore, "Playbook", FakePlaybook)
    monkeypatch.setattr(
        node_objects, "delete_unknown_nodes", lambda _: world.record("delete Nodes")
    )
    monkeypatch.setattr(readiness, "wait_for_api_servers", lambda *_: world.record("API ready"))
    # A clock that advances by one second per action.
    clock = SimpleNamespace(monotonic=lambda: len(world.actions))
    monkeypatch.setattr(restore, "time", clock)
    downtime = run_restore(world, file).downtime
    assert downtime == world.actions.index("playbook trust") - world.actions.index(
        "stop control plane"
    )
    first = world.actions.index("start control plane")
    assert (world.actions[first - 1] == "playbook rotation") is has_new_keys
    assert world.actions[first + 1:] == [
        "API ready", "playbook trust", "delete Nodes", "wait_for_root_ca", "remove_old_cas",
        "restart", "cluster ready", "clean up",
    ]  # fmt: skip
    assert not key_file.exists()


@pytest.mark.parametrize(
    ("overrides", "message"),
    [
        ({"hash": Hash(8, 1, 1)}, "m1 has different data"),
        ({"marker": b"1"}, "a key that was written after the snapshot"),
    ],
)
def test_failed_etcd_restore_verification_keeps_control_plane_down_and_names_old_data(
    world: World, file: Path, overrides: dict[str, Any], message: str
) -> None:
    for name, value in overrides.items():
        setattr(world, name, value)
    with pytest.raises(LabtoolError, match="does not match the snapshot") as error:
        run_restore(world, file)
    assert message in error.value.cause
    assert "/var/lib/etcd/member-before-T" in error.value.next_step
    assert "start control plane" not in world.actions
    assert "clean up" not in world.actions


def test_etcd_restore_rejects_stopped_node(world: World, file: Path) -> None:
    """The node would come back with the old data."""
    world.states["m3"] = "exited"
    with pytest.raises(UsageError, match="m3 of lab lab: not running") as error:
        run_restore(world, file)
    assert error.value.next_step == "labtool start lab"
    remote = with_settings(etcd_fakes.LAB, provider="ssh")
    with pytest.raises(UsageError, match="m3 of lab lab: not running") as error:
        restore.require_running_nodes(remote, cast("Provider", FakeProvider(world)))
    assert error.value.next_step.startswith("power on m3, or check")
    assert world.actions == []


def test_resumed_etcd_restore_starts_stopped_nodes(world: World, file: Path) -> None:
    """`labtool start` is rejected then, since it would start members with partly replaced data."""
    world.fails = "install"
    with pytest.raises(LabtoolError, match="install failed"):
        run_restore(world, file)
    world.states |= {"m2": "exited", "m3": "exited"}
    world.actions.clear()
    run_restore(world, None)
    assert world.actions[0] == "start nodes m2 m3"
    assert world.actions[1:] == STEPS


def test_etcd_restore_without_file_requires_restore_in_progress(world: World) -> None:
    with pytest.raises(UsageError, match="no restore is in progress"):
        run_restore(world, None)


# -- Recovery


def run_recovery(world: World, file: Path | None = None) -> restore.RestoreResult | None:
    """Run a recovery, recording the confirmation prompt."""
    provider = cast("Provider", FakeProvider(world))
    options = recover.RecoveryOptions(
        file, confirm=lambda source: world.record(f"confirm: {source}")
    )
    return recover.recover(world.topology, provider, Console(quiet=True), options)


def test_etcd_recover_does_nothing_if_quorum_exists(world: World) -> None:
    assert run_recovery(world) is None
    assert world.actions == []


def test_etcd_recover_only_starts_stopped_nodes_if_that_restores_quorum(world: World) -> None:
    world.states |= {"m2": "exited", "m3": "exited"}
    assert run_recovery(world) is None
    assert world.actions == ["start nodes m2 m3"]


def test_etcd_recover_waits_out_brief_quorum_loss(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An election is no reason to replace any data."""
    statuses = iter((LOST, LOST, world.before))
    monkeypatch.setattr(recover, "GRACE_SECONDS", 60)
    monkeypatch.setattr(recover, "inspect_cluster", lambda _: cluster_status(*next(statuses)))
    assert run_recovery(world) is None
    assert world.actions == []


@pytest.mark.parametrize(
    ("errors", "start_age", "waits"),
    [
        ([UNREADABLE, UNREADABLE], 0, False),
        ([UNREADABLE, UNREADABLE], 3600, True),
        ([UNREADABLE, "cannot fetch cluster info from peer urls"], 0, True),
        ([UNREADABLE, "panic: tocommit(9) is out of range [lastIndex(0)]"], 0, True),
        ([UNREADABLE, "failed to open database: no space left on device"], 0, True),
    ],
)
def test_etcd_recover_stops_waiting_only_if_a_majority_cannot_read_its_data(
    world, monkeypatch, errors, start_age, waits
):
    def observe(_provider, _topology, node, _argv):
        log = [dict(zip(("m2", "m3"), errors, strict=True))[node.name]]
        state = {"failing": True, "exits": [], "log": log, "configuration_age": 3600}
        return ExecResult(0, json.dumps({"etcd": state | {"start_age": start_age}}))

    def reject(source):
        raise UsageError(f"declined {source}")

    statuses = iter((LOST, world.before))
    monkeypatch.setattr(recover, "GRACE_SECONDS", 60)
    monkeypatch.setattr(recover, "_POLL_SECONDS", 0)
    monkeypatch.setattr(recover, "inspect_cluster", lambda _: cluster_status(*next(statuses)))
    monkeypatch.setattr(FakeProvider, "execute", observe)
    options = recover.RecoveryOptions(None, confirm=reject)
    with nullcontext() if waits else pytest.raises(UsageError, match="declined the data of m1"):
        recover.recover(world.topology, FakeProvider(world), Console(quiet=True), options)


def test_etcd_recover_does_not_replace_members_that_reject_labtools_certificate(
    world: World,
) -> None:
    """They may be serving all other clients."""
    refused = (
        replace(unreachable(i), error="certificate has expired", responded=True) for i in (1, 2, 3)
    )
    world.before = tuple(refused)
    with pytest.raises(
        LabtoolError, match="quorum is unknown: the cluster cannot be observed from here"
    ) as error:
        run_recovery(world)
    assert "m1: certificate has expired" in error.value.cause
    assert error.value.next_step == "labtool certs show lab"
    assert world.actions == []


SEPARATE_CLUSTER = {"member": "93", "cluster": "c9", "members": etcd_fakes.MEMBERS[2:]}


def test_etcd_recover_keeps_quorum_next_to_a_separately_restored_member(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    """The other members are serving, and replacing them would lose recent writes."""
    world.before = (
        member_status(1),
        member_status(2),
        member_status(3, revision=7, **SEPARATE_CLUSTER),
    )
    provider = cast("Provider", FakeProvider(world))
    options = recover.RecoveryOptions(None, confirm=world.record)
    assert recover.recover(world.topology, provider, Console(), options) is None
    assert world.actions == []
    output = capsys.readouterr().err
    assert "m3: belongs to another cluster" in output
    assert "labtool etcd replace lab m3" in output


def test_etcd_recover_asks_user_to_choose_if_smaller_cluster_is_ahead(
    world: World,
) -> None:
    """A manual restore bumps the revision, which does not make its data the correct one."""
    world.before = (
        member_status(1),
        member_status(2),
        member_status(3, revision=10**9, **SEPARATE_CLUSTER),
    )
    with pytest.raises(LabtoolError, match=r"two clusters: m3 .* and m1, m2") as error:
        run_recovery(world)
    assert "labtool etcd replace lab m3" in error.value.next_step
    assert world.actions == []


def test_etcd_recover_rebuilds_separately_restored_members_from_the_newest(world: World) -> None:
    """Each is its own cluster, so there is no quorum to keep or to replace members in."""
    world.before = tuple(
        member_status(i, cluster=f"c{i}", revision=100 - i, members=(etcd_fakes.MEMBERS[i - 1],))
        for i in (1, 2, 3)
    )
    world.fails = f"confirm: the data of m1 (revision 99) {SEPARATE}"
    with pytest.raises(LabtoolError, match="confirm: "):
        run_recovery(world)


def test_etcd_recover_suggests_only_commands_that_the_lab_supports() -> None:
    """Members reached over SSH cannot be replaced, and an unstarted member has no node."""
    unstarted = etcd_fakes.Member("9", "", ("https://10.0.0.9:2380",), ())
    rows = (*etcd_fakes.MEMBERS, unstarted)
    foreign = member_status(3, revision=7, **SEPARATE_CLUSTER)
    members = (member_status(1, members=rows), member_status(2, members=rows), foreign)
    lines = recover._missing_member_advice(cluster_status(*members))
    assert "  next: labtool etcd snapshot lab && labtool etcd replace lab m3" in lines
    assert not [line for line in lines if "replace lab 9" in line]
    remote = with_settings(etcd_fakes.LAB, provider="ssh")
    fix = "labtool etcd snapshot lab FILE && labtool etcd restore lab FILE"
    assert f"  next: {fix}" in recover._missing_member_advice(
        cluster_status(*members, topology=remote)
    )


def test_etcd_recover_warns_before_discarding_a_separate_cluster(world: World) -> None:
    """Two members lost their data and formed a cluster. The third still has the old data."""
    new_cluster = {"cluster": "c9", "revision": 1, "members": etcd_fakes.MEMBERS[1:]}
    world.before = (
        LOST[0],
        member_status(2, member="92", **new_cluster),
        member_status(3, member="93", **new_cluster),
    )
    world.fails = f"confirm: the data of m1 (revision 100) {SEPARATE}"
    with pytest.raises(LabtoolError, match="confirm: "):
        run_recovery(world)


def test_etcd_recover_rebuilds_all_members_from_a_survivor(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The snapshot is taken before anything stops."""

    def take(_: object, member: Any, path: Path) -> None:
        world.record(f"snapshot of {member.name}")
        path.write_bytes(b"abc")

    world.before = LOST
    monkeypatch.setattr(recover.snapshot_check, "save", take)
    result = run_recovery(world)
    assert result
    source = "the data of m1"
    assert world.actions == [
        f"confirm: {source} (revision 100)",
        "snapshot of m1",
        f"test restore {source}",
        *STEPS,
    ]
    assert (result.plan.old_clusters, result.plan.old_members) == (("c1",), ("1", "2", "3"))


def test_etcd_recover_from_file_restores_without_first_writing_marker_key(
    world: World, file: Path
) -> None:
    """The marker cannot be written without a quorum."""
    world.before = LOST
    assert run_recovery(world, file)
    assert world.actions == [f"test restore {file}", f"confirm: {file} (revision 100)", *STEPS]


@pytest.fixture
def members_down(world: World, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Lose the quorum. Return the statuses that copies of the stopped members' data report."""

    @contextmanager
    def serving(_etcd: object, directory: Path, *_: object) -> Iterator[SimpleNamespace]:
        name = (directory / "node").read_text()
        yield SimpleNamespace(
            status=lambda: world.on_disk[name], snapshot=lambda out: out.write(name.encode())
        )

    world.before = LOST
    monkeypatch.setattr(recover.standalone, "serving", serving)
    monkeypatch.setattr(recover.executables, "find", lambda _: SimpleNamespace(etcd=None))
    monkeypatch.setattr(recover.snapshot_check, "save", lambda *args: args[2].write_text("m1"))
    return world.on_disk


@pytest.mark.parametrize(
    ("m2", "m3", "chosen", "question"),
    [
        ({"revision": 150}, {"revision": 120}, "m2", "(revision 150)"),
        ({"revision": 90}, {"revision": 100}, "m1", "(revision 100)"),
        (
            {"revision": 90},
            {"revision": 500, "cluster": "c9"},
            "m1",
            "(revision 100), although m3 has newer data (revision 500)",
        ),
    ],
)
def test_etcd_recover_uses_the_newest_data_of_its_cluster_even_if_that_member_is_down(  # noqa: PLR0913, PLR0917
    world, members_down, m2, m3, chosen, question
):
    members_down |= {"m2": member_status(2, **m2).status, "m3": member_status(3, **m3).status}
    result = run_recovery(world)
    assert world.actions[0] == f"confirm: the data of {chosen} {question}"
    assert result.plan.sha256 == hashlib.sha256(chosen.encode()).hexdigest()
    assert result.old_data == "/var/lib/etcd/member-before-T"


@pytest.mark.parametrize("verb", [("recover", "--from"), ("restore",)])
def test_older_snapshot_names_both_revisions_and_keeps_the_newer_data(  # noqa: PLR0913, PLR0917
    world, members_down, file, monkeypatch, capsys, verb
):
    world.before = (member_status(1, revision=2000, linear=LOST[0].linear), *LOST[1:])
    cleaned = []
    monkeypatch.setattr(FakeSteps, "clean_up", lambda _, plan: cleaned.append(plan), raising=False)
    found = world.topology, FakeProvider(world)
    monkeypatch.setattr(_labs, "find", lambda _: found)
    monkeypatch.setattr(_labs, "split_lab", lambda args, *_, **__: (*found, args))
    restore_state.snapshot_path(world.topology).touch()
    assert cli.run(["etcd", *verb, str(file)]) == 2
    question = " ".join(capsys.readouterr().err.split())
    assert "(revision 100), although m1 has newer data (revision 2000)" in question
    assert world.actions == [f"test restore {file}"]
    assert not restore_state.snapshot_path(world.topology).exists()
    assert cli.run(["etcd", *verb, str(file), "--yes"]) == 0
    assert [plan.keep for plan in cleaned] == [True]
    assert "labtool etcd old-data lab --delete" in capsys.readouterr().err


def test_old_data_is_deleted_except_that_of_an_unfinished_restore(
    world, file, tmp_path, monkeypatch
):
    def execute(_topology, node, argv):
        """Run the command in a directory that stands for the node's data directory."""
        local = [word.replace("/var/lib/etcd", str(tmp_path / node.name)) for word in argv]
        done = subprocess.run(local, capture_output=True, text=True, check=False)
        return ExecResult(
            done.returncode, done.stdout.replace(str(tmp_path / node.name), "/var/lib/etcd")
        )

    provider = FakeProvider(world)
    monkeypatch.setattr(provider, "execute", execute)
    for name in ("m1/member", "m1/member-before-S", "m1/member-before-T", "m2/member-before-S"):
        (tmp_path / name).mkdir(parents=True)
    interrupt_restore(world, file)
    assert len(old_data.find(world.topology, provider)) == 3
    deleted = old_data.delete(world.topology, provider, lambda _: None)
    assert [(old.node, old.path) for old in deleted] == [
        (node, "/var/lib/etcd/member-before-S") for node in ("m1", "m2")
    ]
    assert sorted(path.name for path in tmp_path.glob("m?/*")) == ["member", "member-before-T"]


def test_interrupted_etcd_recovery_resumes_without_asking_again(world: World, file: Path) -> None:
    """It must resume even though the new members already have a quorum."""
    world.before, world.fails = LOST, "verify open database"
    with pytest.raises(LabtoolError, match="verify open database failed"):
        run_recovery(world, file)
    world.actions.clear()
    assert run_recovery(world)
    assert world.actions == STEPS


# -- Scripts on the nodes


class RecordingProvider:
    """A provider that records scripts, and fails on the node named in `fails`."""

    def __init__(self, fails: str = "") -> None:
        self.fails = fails
        self.ran: list[tuple[str, str]] = []

    def execute(self, topology: Topology, node: Node, argv: Sequence[str]) -> ExecResult:
        del topology
        self.ran.append((node.name, argv[-1]))
        failed = node.name == self.fails
        return ExecResult(int(failed), "out of space\n" if failed else "")


def recording_steps(
    preset: str, fails: str = ""
) -> tuple[restore_steps.RestoreSteps, RecordingProvider]:
    """Return the restore steps for a preset, and the provider that records their scripts."""
    provider = RecordingProvider(fails)
    return restore_steps.RestoreSteps(
        etcd_fakes.planned_lab(preset), cast("Provider", provider)
    ), provider


def test_stacked_etcd_members_are_stopped_by_moving_their_manifests() -> None:
    steps, provider = recording_steps("3-master-1-worker")
    steps.stop_etcd(graceful=True)
    assert sorted(name for name, _ in provider.ran) == ["m1", "m2", "m3"]
    script = provider.ran[0][1]
    assert "for name in etcd;" in script
    assert "pidof etcd" in script
    assert script.startswith("systemctl stop kubelet\n")


def test_only_etcd_can_get_a_grace_period_before_a_restore() -> None:
    steps, provider = recording_steps("1-node")
    steps.stop_control_plane()
    steps.stop_etcd(graceful=True)
    steps.stop_etcd(graceful=False)
    assert ["crictl stop" in script for _, script in provider.ran] == [False, True, False]
    assert all("crictl rmp -f" in script for _, script in provider.ran)


def test_starting_etcd_also_starts_the_kubelet() -> None:
    steps, provider = recording_steps("3-master")
    steps.start_etcd()
    start_scripts = [script for _, script in provider.ran if "/etc/kubernetes/manifests/" in script]
    assert len(start_scripts) == 3
    assert all(script.endswith("systemctl start kubelet\n") for script in start_scripts)


def test_external_etcd_members_are_stopped_and_started_as_units() -> None:
    restore_runner, provider = recording_steps("1-master-3-etcd")
    restore_runner.stop_etcd(graceful=True)
    assert sorted(name for name, _ in provider.ran) == ["e1", "e2", "e3"]
    assert provider.ran[0][1].startswith("systemctl stop etcd")
    provider.ran.clear()
    restore_runner.stop_control_plane()
    assert [name for name, _ in provider.ran] == ["m1"]
    provider.ran.clear()
    restore_runner.start_etcd()
    # The members start together, each rejecting its peers until it is serving.
    for name in ("e1", "e2", "e3"):
        steps = [script for node, script in provider.ran if node == name]
        assert steps == ["etcd-begin", "systemctl start --no-block etcd"]


def test_etcd_restore_uses_new_cluster_token_and_bumps_revision() -> None:
    steps, provider = recording_steps("3-master")
    steps.install(RestoreState("T", "s", "", 0, 0, 0, 0))
    scripts = dict(provider.ran)
    for name, script in scripts.items():
        assert f"--name={name} " in script
        assert "--initial-cluster-token=labtool-lab-T" in script
        assert "--bump-revision=1000000000 --mark-compacted" in script
        assert script.count(":2380") == 4


@pytest.mark.parametrize(
    "text",
    [
        "- --data-dir=x\n- --initial-cluster-token=labtool-lab\n- --x=y\n",
        "--data-dir=x \\\n    --initial-cluster-token=labtool-lab \\\n    --x=y\n",
    ],
)
def test_etcd_cluster_token_script_updates_manifest_or_unit_and_fails_without_flags(
    text: str, tmp_path: Path
) -> None:
    file = tmp_path / "etcd"
    file.write_text(text)
    script = restore_steps._SET_TOKEN.format(file=file, token="labtool-lab-T", reload="true")
    subprocess.run(["sh", "-euc", script], check=True)
    assert file.read_text() == text.replace("token=labtool-lab", "token=labtool-lab-T")
    file.write_text("")
    assert subprocess.run(["sh", "-euc", script], check=False).returncode


def test_etcd_restore_adds_cluster_token_flag_missing_from_kubeadm_manifest(tmp_path: Path) -> None:
    file = tmp_path / "etcd.yaml"
    file.write_text("    - --data-dir=x\n")
    script = restore_steps._SET_TOKEN.format(file=file, token="T", reload="true")
    subprocess.run(["sh", "-euc", script], check=True)
    assert file.read_text() == "    - --data-dir=x\n    - --initial-cluster-token=T\n"


def test_etcd_cluster_token_is_saved_in_lab_state_and_on_members() -> None:
    """Roles that render the flags later read it from the lab's state."""
    steps, provider = recording_steps("3-master")
    lab.save(steps.topology)
    steps.set_cluster_token(RestoreState("T", "s", "", 0, 0, 0, 0))
    assert lab.etcd_token("lab", lab.state(steps.topology)) == "labtool-lab-T"
    assert {"/etc/kubernetes/labtool-stopped/etcd.yaml" in s for _, s in provider.ran} == {True}
    steps, provider = recording_steps("1-master-3-etcd")
    steps.set_cluster_token(RestoreState("T", "s", "", 0, 0, 0, 0))
    assert {"systemctl daemon-reload" in s for _, s in provider.ran} == {True}


def test_etcd_restore_cleanup_keeps_old_data_only_on_request() -> None:
    steps, provider = recording_steps("1-node")
    steps.clean_up(RestoreState("T", "s", "", 0, 0, 0, 0))
    steps.clean_up(RestoreState("T", "s", "", 0, 0, 0, 0, keep=True))
    assert [s.split("rm -rf ")[1] for _, s in provider.ran] == [
        "restore-T member-before-T",
        "restore-T",
    ]


def test_failed_etcd_restore_step_names_node_and_output() -> None:
    steps, _ = recording_steps("3-master", fails="m2")
    with pytest.raises(LabtoolError, match="the etcd restore failed on m2") as error:
        steps.verify_open_database()
    assert error.value.cause == "out of space"


def test_etcd_snapshot_source_is_a_follower_with_quorum() -> None:
    """The leader is the busiest member."""
    assert (source := snapshot_check.choose_source(cluster_status()))
    assert source.name == "m2"
    assert snapshot_check.choose_source(cluster_status(*LOST)) is None


def test_etcd_restore_revision_bump_exceeds_all_earlier_restores(tmp_path: Path) -> None:
    """This must hold for an older snapshot too, whether or not a member reports its revision."""
    topology = etcd_fakes.LAB
    lab.save(topology)
    assert restore_state.revision_bump(topology, 700, 900) == restore_state.BUMP
    assert (
        restore_state.revision_bump(topology, 700, restore_state.BUMP + 900)
        == 2 * restore_state.BUMP
    )
    assert (
        restore_state.revision_bump(topology, restore_state.BUMP + 800, restore_state.BUMP + 900)
        == restore_state.BUMP
    )
    RestoreState("1", "s", "0", restore_state.BUMP + 700, 1, 1, 1).write(topology)
    assert restore_state.revision_bump(topology, 700, 0) == 2 * restore_state.BUMP
    RestoreState("2", "s", "0", 2 * restore_state.BUMP + 700, 1, 1, 1).write(topology)
    assert (
        restore_state.revision_bump(topology, restore_state.BUMP + 700, 0) == 2 * restore_state.BUMP
    )


def test_etcd_start_script_keeps_manifest_written_during_restore(tmp_path: Path) -> None:
    """Installing another lab's keys rewrites the API server's manifest while it is stopped."""
    aside, manifests = tmp_path / "labtool-stopped", tmp_path / "manifests"
    for directory, names in ((aside, "ab"), (manifests, "a")):
        directory.mkdir()
        for name in names:
            (directory / f"{name}.yaml").write_text(directory.name)
    script = restore_steps._START.format(names="a b c", aside=aside)
    script = script.replace("/etc/kubernetes/manifests", str(manifests))
    subprocess.run(["sh", "-euc", script.replace("systemctl", ": systemctl")], check=True)
    assert (manifests / "a.yaml").read_text() == "manifests"
    assert (manifests / "b.yaml").read_text() == "labtool-stopped"
    assert not aside.exists()


def interrupt_restore(world, file):
    world.fails = "install"
    with pytest.raises(LabtoolError, match="install failed"):
        run_restore(world, file)


def test_resumed_restore_keeps_the_old_data_on_request(world, file):
    interrupt_restore(world, file)
    world.fails = "start etcd"
    with pytest.raises(LabtoolError, match="start etcd failed"):
        restore.restore(world.topology, FakeProvider(world), Console(quiet=True), None, keep=True)
    assert run_restore(world, None).old_data


def test_recovery_from_another_file_does_not_resume_the_interrupted_restore(world, file):
    interrupt_restore(world, file)
    file.write_text("another snapshot")
    with pytest.raises(UsageError, match="must be finished first"):
        run_recovery(world, file)


def test_resumed_restore_does_not_report_its_own_time_as_the_whole_outage(world, file, capsys):
    interrupt_restore(world, file)
    _confirm.report(Console(), "lab", run_restore(world, None))
    assert "s of this run" in " ".join(capsys.readouterr().err.split())
