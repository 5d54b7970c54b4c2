"""Tests for the order of steps in node changes, and for resuming interrupted ones."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from types import SimpleNamespace
from typing import cast

import pytest

from labtool.clients.etcd.responses import Member
from labtool.clients.kube import drain
from labtool.clients.kube.drain import DrainOptions
from labtool.console import Console, Step
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node, peer_url
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.operations import power
from labtool.operations.addons import addon_change
from labtool.operations.etcd import replace as member_replace
from labtool.operations.nodes import (
    add,
    change,
    journal,
    node_objects,
    remove,
    retire,
    topology_change,
    volumes,
)
from labtool.operations.nodes.add import JoinState, join_state
from labtool.operations.nodes.change import ChangeContext
from labtool.operations.nodes.journal import NodeChange, Verb
from labtool.operations.restart import pods_and_units
from labtool.preflight import inspection
from labtool.process import ExecResult
from labtool.provision.ansible.playbook import PlaybookResult
from labtool.provision.providers import Provider
from tests.helpers.plans import plan, with_settings

DRAINING = DrainOptions("labtool node ...")


def saved_lab(shape: str) -> Topology:
    """Plan a lab and save its state."""
    topology = plan(shape, name="lab")
    lab.save(topology)
    (lab.state(topology) / "pki").mkdir(exist_ok=True)
    (lab.state(topology) / "pki" / "ca.key").touch()
    return topology


@dataclass
class World:
    """Fake state of the nodes, etcd, the API and Ansible. `actions` logs every step in order."""

    actions: list[str] = field(default_factory=list)
    states: dict[str, str] = field(default_factory=dict)
    data: set[str] = field(default_factory=set)
    members: list[Member] = field(default_factory=list)
    dead: set[str] = field(default_factory=set)
    interrupt_at: str = ""
    crashes: str = ""
    user_settings: dict[str, object] = field(default_factory=dict)

    def record(self, action: str) -> None:
        """Log an action, and raise KeyboardInterrupt if it is the one to interrupt."""
        self.actions.append(action)
        if action == self.interrupt_at:
            self.interrupt_at = ""
            raise KeyboardInterrupt

    def reset(self, topology: Topology) -> None:
        """Reset the state to that of a running lab."""
        self.states = {n.name: "running" for n in topology.nodes}
        self.data = {n.name for n in topology.etcd_members}
        self.members = [member(n) for n in topology.etcd_members]


def member(node: Node, *, learner: bool = False, started: bool = True) -> Member:
    """Build an etcd member list entry for a node."""
    client = (f"https://{node.url_host}:2379",) if started else ()
    return Member(
        node.name + "id", node.name if started else "", (peer_url(node),), client, learner
    )


@dataclass
class FakeProvider:
    """A provider whose nodes exist only in a `World`."""

    world: World
    ensure_verb: str = "started"

    def states(self, topology: Topology) -> dict[str, str]:
        return {n.name: self.world.states.get(n.name, "missing") for n in topology.nodes}

    def prepare(self, topology: Topology, console: Console) -> None:
        """Do nothing, as if the image were already present."""

    def ensure(self, topology: Topology, step: Step, nodes: Sequence[Node]) -> list[str]:
        del topology, step
        created = [n.name for n in nodes if self.world.states.get(n.name) != "running"]
        for name in created:
            self.world.states[name] = "running"
            self.world.record(f"create node {name}")
        return created

    def remove(self, topology: Topology, node: Node) -> list[str]:
        del topology
        self.world.states.pop(node.name, None)
        self.world.data.discard(node.name)
        self.world.record(f"delete node {node.name}")
        return []

    def execute(self, topology: Topology, node: Node, argv: Sequence[str]) -> ExecResult:
        """Simulate the commands that inspect or delete etcd data, and restart units."""
        del topology
        if "mv -T /var/lib/etcd/member " in argv[-1]:
            self.world.data.discard(node.name)
            self.world.record(f"move data on {node.name}")
        if argv[0] == "systemctl":
            self.world.record(f"{argv[2]} of {node.name} restarted")
        if argv[0] != "test":
            return ExecResult(0, "etcd log tail")
        return ExecResult(0 if node.name in self.world.data else 1, "")


class FakeEtcd:
    """A stand-in for labtool.clients.etcd.etcd_members.Etcd."""

    world: World

    def __init__(self, provider: Provider, topology: Topology, exclude: str = "") -> None:
        del provider
        self.topology, self.but = topology, exclude

    def members(self) -> list[Member]:
        return list(self.world.members)

    def find_member(self, node: Node) -> Member | None:
        return next((m for m in self.world.members if m.peer == peer_url(node)), None)

    def alive(self, members: Sequence[Member]) -> list[str]:
        return [m.name for m in members if m.name and m.name not in self.world.dead]

    def add_learner(self, node: Node) -> None:
        assert not any(m.learner for m in self.world.members), "two learners at once"
        self.world.members.append(member(node, learner=True, started=False))
        self.world.record(f"learner {node.name}")

    def remove(self, entry: Member) -> None:
        self.world.members.remove(entry)
        self.world.record(f"remove member {entry.name or entry.peer}")

    def promote(self, node: Node, seconds: float, on_progress: Callable[[str], None]) -> None:
        del seconds
        if node.name == self.world.crashes:
            self.world.states[node.name] = "exited"
        on_progress("behind")
        self.world.members = [
            replace(m, learner=False) if m.peer == peer_url(node) else m for m in self.world.members
        ]
        self.world.record(f"promote {node.name}")


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    """Replace everything that a node change touches with fakes that succeed by default."""
    state = World()
    FakeEtcd.world = state

    def play(
        work: ChangeContext, name: str, topology: Topology, nodes: Sequence[Node]
    ) -> PlaybookResult:
        del work, topology
        if name in {"add", "join"}:
            state.data |= {n.name for n in nodes}
            state.members = [
                replace(m, name=n.name) if m.peer == peer_url(n) else m
                for m in state.members
                for n in nodes
            ]
        state.record(f"{name.replace('add', 'join')} {' '.join(n.name for n in nodes)}")
        return PlaybookResult()

    def drained(topology: Topology, name: str, *_: object) -> list[str]:
        del topology
        state.record(f"drain {name}")
        return []

    for module in (add, change, member_replace):
        monkeypatch.setattr(module, "run_playbook", play)
    for module in (add, remove, member_replace):
        monkeypatch.setattr(module, "Etcd", FakeEtcd)
    # Run background work when its result is needed, so that the order of the actions is fixed.
    monkeypatch.setattr(
        change, "parallel", SimpleNamespace(start=lambda *a: SimpleNamespace(result=partial(*a)))
    )
    monkeypatch.setattr(power, "wait_ready", lambda *_: state.record("ready"))
    monkeypatch.setattr(inspection, "restore_settings", lambda *_: None)
    monkeypatch.setattr(change.keys, "collect", lambda *_, **__: None)
    monkeypatch.setattr(lab, "pki_store", lambda _: None)
    monkeypatch.setattr(
        pods_and_units, "wait_for_balancers", lambda *a: state.record(f"balanced {a[2].name}")
    )
    monkeypatch.setattr(drain, "drain", drained)
    monkeypatch.setattr(node_objects, "ready", lambda _: set(state.states) - state.dead)
    monkeypatch.setattr(node_objects, "wait_registered", lambda *_: None)
    monkeypatch.setattr(
        node_objects, "delete_node", lambda _, name: state.record(f"delete object {name}")
    )
    monkeypatch.setattr(
        node_objects,
        "set_control_plane_taint",
        lambda *_, on: state.record(f"{'taint' if on else 'untaint'} masters"),
    )
    monkeypatch.setattr(node_objects, "read_user_settings", lambda *_: dict(state.user_settings))
    monkeypatch.setattr(
        node_objects,
        "restore_user_settings",
        lambda _, name, kept: state.record(f"{name} is {' '.join(kept)}"),
    )
    monkeypatch.setattr(
        retire,
        "stop_components",
        lambda *a, member: state.record(f"stop {a[2].name}{' with etcd' if member else ''}"),
    )
    monkeypatch.setattr(retire, "stop_member", lambda *a: state.record(f"stop etcd of {a[2].name}"))
    return state


def change_context(world: World) -> ChangeContext:
    """Build a change context that uses the fake provider."""
    return ChangeContext(cast("Provider", FakeProvider(world)), Console(quiet=True))


def voters(world: World) -> list[str]:
    """Return the names of the voting members."""
    return [m.name for m in world.members if not m.learner]


def names(topology: Topology) -> list[str]:
    """Return the node names in the lab's saved topology."""
    return [n.name for n in lab.current(topology).nodes]


def test_new_master_joins_as_an_etcd_learner_before_other_nodes_are_updated(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    assert [n.name for n in add.add(topology, change_context(world), Role.MASTER, 1)] == ["m4"]
    assert world.actions == [
        "create node m4", "learner m4", "join m4", "promote m4",
        "create lb1 m1 m2 m3 m4", "kubelet of m4 restarted", "ready", "balanced m4",
    ]  # fmt: skip
    assert names(topology) == ["lb1", "m1", "m2", "m3", "m4"]
    assert journal.read(topology) is None


def test_new_master_is_tainted_before_its_kubelet_starts_pods(world):
    topology = saved_lab("3-master-1-worker")
    world.reset(topology)
    add.add(topology, change_context(world), Role.MASTER, 1)
    assert world.actions[-4:-2] == ["taint masters", "kubelet of m4 restarted"]


def test_second_master_waits_until_the_first_one_serves(world, monkeypatch):
    topology = saved_lab("3-master")
    world.reset(topology)
    world.dead = {"m4"}

    def poll(*_, **__):
        yield
        world.dead = set()
        yield

    monkeypatch.setattr(add, "poll", poll)
    add.add(topology, change_context(world), Role.MASTER, 2)
    assert voters(world) == ["m1", "m2", "m3", "m4", "m5"]


def test_two_masters_join_sequentially_and_the_lab_is_reconfigured_once(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    add.add(topology, change_context(world), Role.MASTER, 2)
    assert world.actions[:8] == [
        "create node m4", "learner m4", "join m4", "promote m4",
        "create node m5", "learner m5", "join m5", "promote m5",
    ]  # fmt: skip
    assert len([d for d in world.actions if d.startswith("create lb1")]) == 1
    assert voters(world) == ["m1", "m2", "m3", "m4", "m5"]


@pytest.mark.parametrize(
    "at",
    [
        "create node m4",
        "learner m4",
        "join m4",
        "promote m4",
        "create lb1 m1 m2 m3 m4",
        "ready",
        "balanced m4",
    ],
)
def test_interrupted_node_addition_blocks_other_changes_and_resumes(world: World, at: str) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    world.interrupt_at = at
    with pytest.raises(KeyboardInterrupt):
        add.add(topology, change_context(world), Role.MASTER, 1)
    assert names(topology) == ["lb1", "m1", "m2", "m3"]
    (unfinished,) = operations.unfinished(topology.name)
    assert unfinished.resume_command == "labtool node add lab master"
    for other in (
        lambda: add.add(topology, change_context(world), Role.WORKER, 1),
        lambda: add.add(topology, change_context(world), Role.MASTER, 2),
        lambda: remove.remove(topology, change_context(world), "m1", DRAINING),
        lambda: remove.replace(topology, change_context(world), "m1", DRAINING),
    ):
        with pytest.raises(UsageError, match="unfinished node change: add m4"):
            other()
    add.add(topology, change_context(world), Role.MASTER, 1)
    assert names(topology) == ["lb1", "m1", "m2", "m3", "m4"]
    assert voters(world) == ["m1", "m2", "m3", "m4"]


@pytest.mark.parametrize("at", ["create node m5", "learner m5", "join m5", "promote m5", "ready"])
def test_interrupted_addition_of_two_masters_resumes(world: World, at: str) -> None:
    """The second member may already be in etcd while the saved topology has neither node."""
    topology = saved_lab("3-master")
    world.reset(topology)
    world.interrupt_at = at
    with pytest.raises(KeyboardInterrupt):
        add.add(topology, change_context(world), Role.MASTER, 2)
    add.add(topology, change_context(world), Role.MASTER, 2)
    assert voters(world) == ["m1", "m2", "m3", "m4", "m5"]
    assert names(topology) == ["lb1", "m1", "m2", "m3", "m4", "m5"]


def test_adding_a_worker_fails_early_if_the_api_is_down(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    def api_down(_: Topology) -> set[str]:
        raise LabtoolError("the API server is not responding")

    topology = saved_lab("3-master")
    world.reset(topology)
    monkeypatch.setattr(node_objects, "ready", api_down)
    with pytest.raises(LabtoolError, match="not responding"):
        add.add(topology, change_context(world), Role.WORKER, 1)
    assert world.actions == []
    assert journal.read(topology) is None


def test_node_remove_undoes_an_interrupted_node_addition(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    world.interrupt_at = "ready"
    with pytest.raises(KeyboardInterrupt):
        add.add(topology, change_context(world), Role.MASTER, 1)
    remove.remove(topology, change_context(world), "m4", DRAINING)
    assert voters(world) == ["m1", "m2", "m3"]
    assert "m4" not in world.states
    assert world.actions[-2:] == ["create lb1 m1 m2 m3", "ready"]
    assert journal.read(topology) is None


def test_adding_workers_skips_etcd_and_only_the_first_ones_taint_the_masters(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    add.add(topology, change_context(world), Role.WORKER, 2)
    expected = ["create node w1", "create node w2", "create lb1 m1 m2 m3 w1 w2", "ready"]
    assert world.actions == [*expected, "taint masters"]
    world.actions.clear()
    add.add(lab.current(topology), change_context(world), Role.WORKER, 1)
    assert "taint masters" not in world.actions


def test_new_node_gets_addon_directories_and_images_before_readiness_wait(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """DaemonSet pods start with the node, and the lab is not ready until they are."""
    monkeypatch.setattr(addon_change, "distribute_artifacts", lambda *_: world.record("images"))
    monkeypatch.setattr(volumes, "create_directories", lambda *_: world.record("directories"))
    topology = with_addons(saved_lab("3-master"), ["gateway"])
    world.reset(topology)
    add.add(topology, change_context(world), Role.WORKER, 1)
    assert (
        world.actions.index("directories")
        < world.actions.index("images")
        < world.actions.index("ready")
    )


def test_master_removal_runs_its_steps_in_order(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    remove.remove(topology, change_context(world), "m3", DRAINING)
    assert world.actions == [
        "drain m3", "stop m3 with etcd", "remove member m3", "delete node m3", "delete object m3",
        "create lb1 m1 m2", "ready",
    ]  # fmt: skip
    assert names(topology) == ["lb1", "m1", "m2"]
    # With two members, both must vote for the removal, so neither can be stopped first.
    world.actions.clear()
    remove.remove(topology, change_context(world), "m2", DRAINING)
    assert world.actions[:3] == ["drain m2", "stop m2", "remove member m2"]


@pytest.mark.parametrize(
    "at",
    [
        "stop m3 with etcd",
        "remove member m3",
        "delete node m3",
        "delete object m3",
        "create lb1 m1 m2",
        "ready",
    ],
)
def test_interrupted_node_removal_resumes(world: World, at: str) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    world.interrupt_at = at
    with pytest.raises(KeyboardInterrupt):
        remove.remove(topology, change_context(world), "m3", DRAINING)
    assert names(topology) == ["lb1", "m1", "m2"]
    assert "m3" in [n.name for n in journal.with_pending_nodes(lab.current(topology)).nodes]
    remove.remove(topology, change_context(world), "m3", DRAINING)
    assert voters(world) == ["m1", "m2"]
    assert "m3" not in world.states
    assert world.actions[-1] == "ready"
    assert journal.read(topology) is None


def test_failed_drain_leaves_the_lab_unchanged(world: World) -> None:
    topology = saved_lab("3-master-1-worker")
    world.reset(topology)
    world.interrupt_at = "drain w1"
    with pytest.raises(KeyboardInterrupt):
        remove.remove(topology, change_context(world), "w1", DRAINING)
    assert world.actions == ["untaint masters", "drain w1", "taint masters"]
    assert journal.read(topology) is None
    assert "w1" in names(topology)


def test_masters_are_untainted_before_draining_the_last_worker(world: World) -> None:
    topology = saved_lab("3-master-2-worker")
    world.reset(topology)
    remove.remove(topology, change_context(world), "w2", DRAINING)
    assert "untaint masters" not in world.actions
    world.actions.clear()
    remove.remove(topology, change_context(world), "w1", DRAINING)
    assert world.actions[:2] == ["untaint masters", "drain w1"]


@pytest.mark.parametrize("dead", [False, True])
def test_node_replace_removes_the_old_etcd_member_before_adding_the_new_one(
    world: World, *, dead: bool
) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    if dead:
        world.dead.add("m2")
        world.states["m2"] = "exited"
    remove.replace(topology, change_context(world), "m2", DRAINING)
    alive = [] if dead else ["drain m2", "stop m2 with etcd"]
    assert world.actions == [
        *alive, "remove member m2", "delete node m2", "delete object m2",
        "create node m2", "learner m2", "join m2", "promote m2",
        "create lb1 m1 m2 m3", "kubelet of m2 restarted", "ready", "balanced m2",
    ]  # fmt: skip
    assert names(topology) == ["lb1", "m1", "m2", "m3"]
    assert sorted(voters(world)) == ["m1", "m2", "m3"]


@pytest.mark.parametrize("at", ["", "delete node w1", "delete object w1", "ready"])
def test_node_replace_restores_user_node_settings_even_if_interrupted(
    world: World, at: str
) -> None:
    """A replacement must also not restore a control-plane taint that the user removed."""
    topology = saved_lab("3-master-1-worker")
    world.reset(topology)
    world.user_settings = {"cordoned": True}
    world.interrupt_at = at
    with pytest.raises(KeyboardInterrupt) if at else nullcontext():
        remove.replace(topology, change_context(world), "w1", DRAINING)
    if at:
        world.user_settings = {}
        remove.replace(topology, change_context(world), "w1", DRAINING)
    assert "w1 is cordoned" in world.actions
    assert "taint masters" not in world.actions


@pytest.mark.parametrize(
    "at", ["stop m2 with etcd", "delete node m2", "delete object m2", "join m2", "ready"]
)
def test_interrupted_node_replacement_resumes_without_recreating_the_new_node(
    world: World, at: str
) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    world.interrupt_at = at
    with pytest.raises(KeyboardInterrupt):
        remove.replace(topology, change_context(world), "m2", DRAINING)
    remove.replace(topology, change_context(world), "m2", DRAINING)
    assert names(topology) == ["lb1", "m1", "m2", "m3"]
    assert sorted(voters(world)) == ["m1", "m2", "m3"]
    assert world.actions.count("promote m2") <= 2
    assert world.actions.count("create node m2") == 1


def test_node_changes_are_rejected_up_front_if_two_etcd_voters_are_down(world: World) -> None:
    """etcd would allow the removal, but then reject the new member."""
    topology = saved_lab("5-master")
    world.reset(topology)
    world.dead = {"m4", "m5"}
    with pytest.raises(LabtoolError, match="while m5 is not responding") as error:
        remove.replace(topology, change_context(world), "m4", DRAINING)
    assert "labtool node remove lab m5" in error.value.next_step
    with pytest.raises(UsageError, match="the remaining 4 of 5 voting members"):
        remove.remove(topology, change_context(world), "m1", DRAINING)
    assert world.actions == []
    with pytest.raises(LabtoolError, match="add an etcd member while m4, m5 is not responding"):
        add.add(topology, change_context(world), Role.MASTER, 1)
    assert world.actions == []


def test_node_add_removes_stale_unknown_etcd_members_but_rejects_live_ones(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    ghost = Member("g", "", ("https://172.30.0.99:2380",), (), learner=True)
    stale = Member(
        "s", "old", ("https://172.30.0.98:2380",), ("https://172.30.0.98:2379",), learner=True
    )
    world.members += [ghost, stale]
    world.dead = {"old"}
    work = ChangeContext(cast("Provider", FakeProvider(world)), Console())
    add.add(topology, work, Role.MASTER, 1)
    stderr = capsys.readouterr().err
    assert "Removing unknown learner (not started) at https://172.30.0.99:2380 from etcd" in stderr
    assert "learner old at https://172.30.0.98:2380" in stderr
    world.members.append(replace(stale, learner=False))
    world.dead = set()
    with pytest.raises(LabtoolError, match="does not belong to lab"):
        add.add(topology, work, Role.MASTER, 1)


def test_node_add_first_promotes_an_existing_etcd_learner(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    world.members[2] = replace(world.members[2], learner=True)
    add.add(topology, change_context(world), Role.MASTER, 1)
    assert world.actions[0] == "promote m3"


def test_node_add_fails_if_an_existing_node_is_missing_from_etcd(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    del world.members[1]
    with pytest.raises(
        LabtoolError, match="m2 belongs to lab lab but is not an etcd member"
    ) as error:
        add.add(topology, change_context(world), Role.MASTER, 1)
    assert error.value.next_step == "labtool etcd snapshot lab && labtool etcd replace lab m2"


M4 = Node("m4", Role.MASTER, "lab-m4", "172.30.0.14")


@pytest.mark.parametrize(
    ("listed", "data", "expected"),
    [
        (None, False, JoinState.NEW),
        (None, True, JoinState.INCONSISTENT),
        (member(M4, learner=True, started=False), False, JoinState.ADDED),
        (member(M4, learner=True, started=False), True, JoinState.INCONSISTENT),
        (member(M4, started=False), False, JoinState.INCONSISTENT),
        (member(M4, learner=True), True, JoinState.LEARNER),
        (member(M4, learner=True), False, JoinState.INCONSISTENT),
        (member(M4), True, JoinState.VOTER),
        (member(M4), False, JoinState.INCONSISTENT),
    ],
)
def test_etcd_join_state_is_derived_from_member_list_and_data_directory(
    listed: Member | None, *, data: bool, expected: JoinState
) -> None:
    assert join_state(listed, data=data) is expected


@pytest.mark.parametrize("at", ["remove member m2", "move data on m2", "learner m2", "promote m2"])
def test_interrupted_member_replacement_can_finish_by_etcd_or_node_replace(
    world: World, at: str
) -> None:
    topology = saved_lab("3-master")
    for finish in (member_replace.replace, remove.replace):
        world.reset(topology)
        world.interrupt_at = at
        with pytest.raises(KeyboardInterrupt):
            member_replace.replace(topology, change_context(world), "m2")
        (unfinished,) = operations.unfinished(topology.name)
        assert unfinished.resume_command == "labtool etcd replace lab m2 --yes"
        with pytest.raises(UsageError, match="member m2 must be finished first"):
            member_replace._replaceable_node(topology, change_context(world), "m3")
        finish(
            topology, change_context(world), "m2", *([DRAINING] if finish is remove.replace else [])
        )
        assert operations.unfinished(topology.name) == []
        assert sorted(voters(world)) == ["m1", "m2", "m3"]


def test_node_add_recreates_a_node_with_inconsistent_member_state(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    new = plan_m4(topology)
    world.members.append(member(new, started=False))
    add.add(topology, change_context(world), Role.MASTER, 1)
    assert world.actions[:6] == [
        "create node m4", f"remove member {peer_url(new)}", "delete node m4",
        "create node m4", "learner m4", "join m4",
    ]  # fmt: skip


def plan_m4(topology: Topology) -> Node:
    """Return the next control-plane node."""
    return add.topology_change.next_nodes(topology, Role.MASTER, 1)[0]


def test_node_add_reports_a_node_that_stops_while_joining(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    world.crashes = "m4"
    with pytest.raises(LabtoolError, match="lab-m4 is exited, so its etcd member") as error:
        add.add(topology, change_context(world), Role.MASTER, 1)
    assert error.value.cause == "etcd log tail"
    assert names(topology) == ["lb1", "m1", "m2", "m3"]


def test_unfinished_node_change_is_stored_and_read_back() -> None:
    topology = saved_lab("3-master")
    wanted = NodeChange(
        Verb.REPLACE, (topology.node("m2"),), gone=True, kept={"labels": {"a": "b"}}
    )
    assert journal.write(topology, wanted) == wanted
    assert journal.read(topology) == wanted
    (unfinished,) = operations.unfinished(topology.name)
    assert unfinished.resume_command == "labtool node replace lab m2"
    journal.clear(topology)
    assert operations.unfinished(topology.name) == []


def test_node_add_rejects_ssh_labs(world: World) -> None:
    topology = saved_lab("3-master")
    topology = with_settings(topology, provider="ssh")
    with pytest.raises(UsageError, match="SSH hosts, where changing nodes is not supported"):
        add.add(topology, change_context(world), Role.WORKER, 1)


# Replacing an etcd member on the same node

MEMBER_REPLACEMENT_STEPS = [
    *("stop m2 with etcd", "remove member m2", "move data on m2"),
    *("learner m2", "join m2", "promote m2", "ready"),
]


def test_etcd_member_replacement_runs_its_steps_in_order(world: World) -> None:
    topology = saved_lab("3-master")
    world.reset(topology)
    assert member_replace.replace(topology, change_context(world), "m2").name == "m2"
    assert world.actions == MEMBER_REPLACEMENT_STEPS
    assert lab.current(topology) == topology
    world.actions.clear()
    # With two members, both must vote for the removal.
    topology = topology_change.without_node(topology, topology.node("m3"))
    lab.save(topology)
    world.reset(topology)
    member_replace.replace(topology, change_context(world), "m2")
    assert world.actions == [
        "stop m2",
        MEMBER_REPLACEMENT_STEPS[1],
        "stop etcd of m2",
        *MEMBER_REPLACEMENT_STEPS[2:],
    ]


@pytest.mark.parametrize("at", MEMBER_REPLACEMENT_STEPS[:-1])
def test_interrupted_etcd_member_replacement_resumes(world: World, at: str) -> None:
    """A learner that has already started keeps its data."""
    topology = saved_lab("3-master")
    world.reset(topology)
    world.interrupt_at = at
    with pytest.raises(KeyboardInterrupt):
        member_replace.replace(topology, change_context(world), "m2")
    world.actions.clear()
    member_replace.replace(topology, change_context(world), "m2")
    assert sorted(voters(world)) == ["m1", "m2", "m3"]
    assert ("move data on m2" in world.actions) is (at != "join m2")


def test_initial_cluster_of_replaced_etcd_member_includes_added_nodes(world: World) -> None:
    """etcd checks `--initial-cluster` against the member list."""
    topology = saved_lab("3-master")
    world.reset(topology)
    add.add(topology, change_context(world), Role.MASTER, 1)
    member_replace.replace(lab.current(topology), change_context(world), "m2")
    listed = lab.current(topology).node("m2").joins
    assert [part.partition("=")[0] for part in listed.split(",")] == ["m1", "m2", "m3", "m4"]


def test_etcd_member_replacement_rejects_invalid_targets_up_front(world: World) -> None:
    topology = saved_lab("3-master-1-worker")
    world.reset(topology)
    with pytest.raises(UsageError, match=r"w1 is not an etcd member \(members: m1, m2, m3"):
        member_replace.replace(topology, change_context(world), "w1")
    world.states["m2"] = "exited"
    with pytest.raises(UsageError, match="node lab-m2 is exited") as error:
        member_replace.replace(topology, change_context(world), "m2")
    assert "labtool node replace lab m2" in error.value.next_step
    journal.write(topology, NodeChange(Verb.ADD, (plan_m4(topology),)))
    with pytest.raises(UsageError, match="unfinished node change"):
        member_replace.replace(topology, change_context(world), "m3")
    journal.clear(topology)
    single_node = saved_lab("1-node")
    world.reset(single_node)
    with pytest.raises(UsageError, match="m1 is the last etcd member"):
        member_replace.replace(single_node, change_context(world), "m1")
    assert world.actions == []
