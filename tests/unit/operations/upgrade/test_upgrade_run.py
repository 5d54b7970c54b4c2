"""Tests for running an upgrade's steps in order and resuming after an interruption."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NoReturn, cast
from unittest import mock

import pytest

from labtool import verify
from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.etcd.target import Target
from labtool.clients.kube import readiness
from labtool.clients.kube.drain import DrainOptions
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError, WaitTimeoutError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import DEFAULT, RELEASES, images
from labtool.model.state import lab, operations
from labtool.operations.manual_changes import keys
from labtool.operations.upgrade import node_steps, run
from labtool.operations.upgrade.node_steps import UpgradeContext
from labtool.operations.upgrade.plan import StepKind, steps
from labtool.operations.upgrade.record import Record
from labtool.process import ExecResult
from labtool.provision.artifacts.node import node_archive
from labtool.provision.artifacts.node.node_archive import Bundle
from labtool.provision.providers import Provider
from tests.helpers.pinned import PREVIOUS, PREVIOUS_MINOR
from tests.helpers.plans import plan

CONSOLE = Console(quiet=True)
TARGET, DRAINING = RELEASES[DEFAULT], DrainOptions("labtool upgrade")
PAUSE, FLANNEL = (images(RELEASES[DEFAULT])[name] for name in ("pause", "flannel"))


class World:
    """A fake provider and cluster. `actions` logs every step in order."""

    def __init__(self, topology: Topology) -> None:
        self.topology = topology
        self.actions: list[str] = []
        self.interrupt_at = ""
        self.down: tuple[str, ...] = ()
        self.checks_pass = True
        self.unproven = ""
        self.etcd = RELEASES[PREVIOUS].etcd.removeprefix("v")
        self.required_space: list[int] = []

    def states(self, topology: Topology) -> dict[str, str]:
        return {n.name: "exited" if n.name in self.down else "running" for n in topology.nodes}

    def execute(self, _: Topology, node: Node, argv: list[str]) -> ExecResult:
        """List a node's images. The worker has lost Flannel's."""
        assert argv[:2] == ["crictl", "images"]
        names = [PAUSE, f"registry.k8s.io/kube-proxy:{PREVIOUS}", *[FLANNEL] * (node.name != "w1")]
        return ExecResult(0, json.dumps({"images": [{"repoTags": [name]} for name in names]}))

    def step(self, kind: StepKind) -> Callable[..., None]:
        """Return a fake step that logs itself, or raises KeyboardInterrupt if told to."""

        def do(change: UpgradeContext, *rest: Any) -> None:
            assert change.before.versions.kubernetes in {PREVIOUS, DEFAULT}
            assert change.after.versions.kubernetes == DEFAULT
            suffix = f":{rest[0].name}" if isinstance(rest[0], Node) else ""
            if f"{kind}{suffix}" == self.interrupt_at:
                self.interrupt_at = ""
                raise KeyboardInterrupt
            self.actions.append(f"{kind}{suffix}")
            if kind is StepKind.COPY:  # they come first, and finish in any order
                self.actions.sort()
            if kind is StepKind.FINALIZE:
                lab.save(change.after)

        return do

    def upgrade(self) -> Path:
        """Run the upgrade from the lab's currently saved state."""
        return run.upgrade(
            lab.current(self.topology), cast("Provider", self), CONSOLE, TARGET, DRAINING
        )


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    """A 3-master-1-worker lab on the previous release, with all steps stubbed out."""
    planned = plan("3-master-1-worker", kubernetes=PREVIOUS_MINOR)
    fake = World(planned)
    state = lab.save(planned)
    (state / "pki").mkdir()
    (state / "pki" / "ca.key").write_text("")
    kinds = dict.fromkeys(run._NODE_STEPS)
    monkeypatch.setattr(keys, "collect", lambda *_: None)
    monkeypatch.setattr(run, "_NODE_STEPS", {kind: fake.step(kind) for kind in kinds})
    monkeypatch.setattr(node_steps, "upgrade_addons", fake.step(StepKind.ADD_ONS))
    monkeypatch.setattr(node_steps, "finalize", fake.step(StepKind.FINALIZE))
    monkeypatch.setattr(node_steps, "unschedulable", lambda _: ["w1"])
    monkeypatch.setattr(readiness, "api_servers_ready", lambda _: True)
    monkeypatch.setattr(run.inventory, "write", lambda *_: None)
    monkeypatch.setattr(node_archive, "ensure", lambda *_, **__: Bundle(Path("/archive"), "digest"))

    def save_snapshot(etcd: Target, file: Path, console: Console) -> Any:
        assert console.quiet
        assert etcd.topology
        # The snapshot must be verified with binaries of the running etcd version.
        assert etcd.topology.versions.etcd.startswith(f"v{fake.etcd[:3]}")
        assert file.name.startswith(f"before-{DEFAULT}-")
        fake.actions.append("snapshot")
        return type("Saved", (), {"file": "/there/before.db", "unproven": fake.unproven})

    def fake_verify(seen: Topology, *_: object) -> Any:
        fake.actions.append(f"verify {seen.versions.kubernetes}")
        return type("Report", (), {"passed": fake.checks_pass})

    def seen(_: Target) -> Any:
        members = [SimpleNamespace(status=SimpleNamespace(version=fake.etcd))]
        return SimpleNamespace(requested=members)

    facts = SimpleNamespace(is_local=True, root_dir="/")
    monkeypatch.setattr(run.engine, "facts", lambda: facts)
    monkeypatch.setattr(
        run, "require_disk_space", lambda _, size, __: fake.required_space.append(size)
    )
    monkeypatch.setattr(run, "inspect_cluster", seen)
    monkeypatch.setattr(
        run.target, "of_lab", lambda planned, _: Target("lab", (), ClientTLS(), topology=planned)
    )
    monkeypatch.setattr(run.snapshot, "save", save_snapshot)
    monkeypatch.setattr(verify, "run", fake_verify)
    return fake


def expected_actions(topology: Topology) -> list[str]:
    """Return the expected log of a complete upgrade."""
    planned = steps(topology, TARGET)
    # The action for a stacked etcd member also upgrades its node's control plane.
    included = {StepKind.API_SERVER, StepKind.CONTROLLERS}
    actions = [s.id for s in planned if s.kind not in {*included, StepKind.VERIFY}]
    return [*actions, f"verify {DEFAULT}"]


def test_upgrade_runs_all_steps_in_order_and_clears_its_record(world: World) -> None:
    result = world.upgrade()
    assert world.actions == expected_actions(world.topology)
    assert result == Path("/there/before.db")
    assert lab.current(world.topology).versions.kubernetes == DEFAULT
    assert Record.load(world.topology) is None
    assert lab.current(world.topology).spec.kubernetes == DEFAULT


def test_upgrade_snapshot_uses_new_binaries_if_kubeadm_already_upgraded_etcd(world: World) -> None:
    """The old binaries cannot read a snapshot from the newer etcd."""
    world.etcd = RELEASES[DEFAULT].etcd.removeprefix("v")
    world.upgrade()
    assert lab.current(world.topology).versions.kubernetes == DEFAULT


def test_upgrade_disk_space_check_counts_only_nodes_without_the_new_release(world: World) -> None:
    world.interrupt_at = "bring:w1"
    with pytest.raises(KeyboardInterrupt):
        world.upgrade()
    world.upgrade()
    assert [size / run._BYTES_PER_NODE for size in world.required_space] == [4, 1]


@pytest.mark.parametrize("index", [0, 3, 5, 6, 9, -4, -2])
def test_interrupted_upgrade_resumes_without_repeating_steps(world: World, index: int) -> None:
    interruptible = [
        i for i in expected_actions(world.topology) if i != "snapshot" and "verify" not in i
    ]
    world.interrupt_at = interruptible[index]
    with pytest.raises(KeyboardInterrupt):
        world.upgrade()
    record = Record.load(world.topology)
    assert record
    assert (record.to, record.cordoned) == (DEFAULT, ["w1"])
    world.upgrade()
    assert world.actions == expected_actions(world.topology)


def test_failed_final_upgrade_checks_do_not_leave_the_upgrade_unfinished(world: World) -> None:
    """An unfinished upgrade would block the commands that repair the lab."""
    world.checks_pass = False
    with pytest.raises(LabtoolError, match="is not healthy") as error:
        world.upgrade()
    assert "/there/before.db" in error.value.cause
    assert error.value.next_step.endswith(f"labtool verify {world.topology.name}")
    assert Record.load(world.topology) is None
    operations.require_finished(world.topology.name)


def test_interrupted_final_upgrade_checks_report_the_snapshot_and_next_step(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Repeating the command would do nothing, and the snapshot is the only way to roll back."""

    def interrupted(*_: object) -> NoReturn:
        raise KeyboardInterrupt

    monkeypatch.setattr(verify, "run", interrupted)
    with pytest.raises(
        KeyboardInterrupt, match=r"/there/before\.db\nnext: labtool verify 3-master"
    ):
        world.upgrade()
    assert Record.load(world.topology) is None


def test_unverified_snapshot_stops_the_upgrade(world: World) -> None:
    world.unproven = "it could not be compared"
    with pytest.raises(LabtoolError, match="failed verification") as error:
        world.upgrade()
    assert "could not be compared" in error.value.cause
    world.unproven = ""
    world.upgrade()


def test_upgrade_does_not_start_if_a_node_or_api_server_is_down(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.down = ("m2",)
    with pytest.raises(UsageError, match="m2"):
        world.upgrade()
    world.down = ()
    monkeypatch.setattr(readiness, "api_servers_ready", lambda _: False)
    monkeypatch.setattr(run, "API_READY_SECONDS", 0)
    with pytest.raises(WaitTimeoutError, match="is not ready"):
        world.upgrade()
    assert world.actions == []
    assert Record.load(world.topology) is None


def test_upgrade_saves_user_added_keys_before_changing_any_node(world, monkeypatch):
    monkeypatch.setattr(keys, "collect", mock.Mock(side_effect=LabtoolError("mine")))
    with pytest.raises(LabtoolError, match="mine"):
        world.upgrade()
    assert world.actions == []


def test_upgrade_copies_to_all_nodes_concurrently(world):
    barrier = threading.Barrier(4, timeout=60)
    arrivals = []
    run._NODE_STEPS[StepKind.COPY] = lambda *_: arrivals.append(barrier.wait())
    world.upgrade()
    assert sorted(arrivals) == [0, 1, 2, 3]


def test_upgrade_records_the_controllers_with_their_api_server(world):
    world.interrupt_at = "etcd:m2"
    with pytest.raises(KeyboardInterrupt):
        world.upgrade()
    assert Record.load(world.topology).done[-2:] == ["kube-apiserver:m1", "controllers:m1"]


def test_upgrade_resumes_a_record_that_ends_between_an_api_server_and_its_controllers(world):
    """Earlier releases ran these steps separately."""
    ids = [step.id for step in steps(world.topology, TARGET)]
    done = [*ids[: ids.index("controllers:m1")], "etcd:m2", "etcd:m3"]
    Record(DEFAULT, done, [], "/before.db").save(world.topology)
    world.upgrade()
    assert world.actions[:2] == ["controllers:m1", "kube-apiserver:m2"]


def test_upgrade_omits_only_unchanged_images_that_every_node_has(world: World) -> None:
    assert run._unchanged_images(world.topology, world, TARGET) == {PAUSE}
