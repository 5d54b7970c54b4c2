"""Tests the steps of creating and loading a save, with fake containers."""

from __future__ import annotations

import dataclasses
import json
import platform
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any, ClassVar, Self

import pytest

from labtool.clients.kube import readiness
from labtool.console import Console
from labtool.errors import LabtoolError, PreflightError, UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import DEFAULT
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import name_servers, power
from labtool.operations.nodes import journal
from labtool.operations.saves import catalog, checkpoint, create, outdated_image, restore
from labtool.operations.saves.catalog import Save
from labtool.preflight import inspection
from labtool.provision.ansible.playbook import PlaybookResult
from labtool.provision.host import engine, host_facts
from labtool.provision.host.owners import Owner
from labtool.provision.providers import host_ports
from labtool.provision.providers.docker_changes import Changes
from tests.helpers.pinned import DEFAULT_MINOR
from tests.helpers.plans import HOST, with_settings

QUIET = Console(quiet=True)


class FakeDocker:
    """A fake Docker provider and playbook that records every step in order."""

    state = "running"
    networks: tuple[str, ...] = ()
    own_subnets: tuple[str, ...] = ()
    foreign_labs: ClassVar[dict[str, tuple[Owner, None]]] = {}

    def __init__(self) -> None:
        self.steps: list[str] = []
        self.host_repairs: list[str] = []
        self.errors: dict[str, BaseException] = {}

    def record(self, step: str) -> None:
        """Record a step, and raise the error configured for it, if any."""
        self.steps.append(step)
        if step in self.errors:
            raise self.errors.pop(step)

    def start(self, *, keep_changed: bool) -> Self:
        """Stand in for `Playbook.start`."""
        self.record(f"roles that {'keep' if keep_changed else 'overwrite'} changed files")
        return self

    def follow(self, _: object) -> PlaybookResult:
        """Stand in for following a playbook to its end."""
        return PlaybookResult()

    def states(self, topology: Topology) -> dict[str, str]:
        """Report the same state for all nodes."""
        return dict.fromkeys((n.name for n in topology.nodes), self.state)

    def image(self, _: Node) -> str:
        return "labtool/node:x"

    def subnets(self, _: str) -> tuple[str, ...]:
        """Return the CIDRs of the lab's own network."""
        return self.own_subnets

    def used_subnets(self) -> tuple[str, ...]:
        """Return the CIDRs of all Docker networks."""
        return self.networks

    def other_users_labs(self) -> dict[str, tuple[Owner, None]]:
        """Return the labs of other users."""
        return self.foreign_labs

    def delete(self, name: str) -> list[str]:
        self.record(f"delete {name}")
        return []

    def reserve(self, topology: Topology) -> None:
        self.record(f"reserve {topology.subnet}")

    def create_containers(self, topology: Topology, images: dict[str, str]) -> None:
        self.record(f"make {topology.name} of {images['m1']}")


class FakePausedNodes:
    """A fake that records each operation on the nodes' files."""

    seconds_to_pause = 0

    def __init__(self, world: FakeDocker, *_: object) -> None:
        self.world = world

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    @contextmanager
    def frozen(self, states: dict[str, str]) -> Iterator[float]:
        self.world.record(f"freeze {states['m1']}")
        try:
            yield time.monotonic() - self.seconds_to_pause
        finally:
            self.world.record("thaw")

    def changes(self, _: Node) -> Changes:
        """Report one modified and one removed path."""
        return Changes(("etc",), ("usr/bin/gone",), ())

    def stage(self, node: Node, _: Changes, target: Path) -> None:
        """Write the first part of the archive."""
        self.world.record(f"stage {node.name}")
        target.write_bytes(b"changes")
        target.chmod(0o600)

    def size(self, *_: object) -> int:
        return 1000

    def finish(self, node: Node, _: Changes, target: Path) -> None:
        """Append the second part of the archive."""
        self.world.record(f"finish {node.name}")
        with target.open("ab") as stream:
            stream.write(b"volumes")

    def hold(self, nodes: Sequence[Node]) -> None:
        self.world.record(f"hold {' '.join(n.name for n in nodes)}")

    def write(
        self, node: Node, removed: Sequence[str], source: Path, options: Sequence[str] = ()
    ) -> None:
        suffix = " over another image" if options else ""
        self.world.record(f"write {node.name} {source.name} without {','.join(removed)}{suffix}")

    def stop_held(self, nodes: Sequence[Node]) -> None:
        self.world.record(f"off {' '.join(n.name for n in nodes)}".strip())


@pytest.fixture
def fake_docker(monkeypatch: pytest.MonkeyPatch) -> FakeDocker:
    """Replace the Docker daemon, the cluster and the host's facts with fakes."""
    fake = FakeDocker()
    for module in (create, restore):
        monkeypatch.setattr(module, "DockerProvider", lambda: fake)
        monkeypatch.setattr(module, "PausedNodes", FakePausedNodes)
    monkeypatch.setattr(readiness, "pending", lambda _: [])
    monkeypatch.setattr(host_facts, "gather", lambda: HOST)
    monkeypatch.setattr(host_facts, "port_is_free", lambda _: True)
    monkeypatch.setattr(engine, "has_image", lambda _: True)
    monkeypatch.setattr(engine, "facts", lambda: SimpleNamespace(is_local=False))
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")

    def power_on(_: Topology, nodes: Sequence[Node], *rest: object) -> Restarted:
        fake.record(f"on {' '.join(n.name for n in nodes)}".strip())
        return Restarted()

    monkeypatch.setattr(
        inspection, "restore_settings", lambda t, _: fake.host_repairs.append(t.name)
    )
    monkeypatch.setattr(power, "power_on", power_on)
    monkeypatch.setattr(power, "wait_ready", lambda *_: fake.record("ready"))
    monkeypatch.setattr(name_servers, "sync", lambda *_: fake.host_repairs.append("name servers"))
    monkeypatch.setattr(checkpoint, "prepare", lambda *_, **__: None)
    return fake


# -- save -----------------------------------------------------------------------------


def test_save_stages_files_while_paused_and_records_metadata(
    planned: Topology, fake_docker: FakeDocker
) -> None:
    save = create.save_lab(planned, QUIET, "whole", replace=False)
    assert fake_docker.steps == ["freeze running", "stage m1", "thaw", "finish m1"]
    assert catalog.find("small", "whole") == save
    assert (save.images, save.states) == ({"m1": "labtool/node:x"}, {"m1": "running"})
    assert save.lacks == ()
    assert save.removed == {"m1": ("usr/bin/gone",)}
    with pytest.raises(UsageError, match="already"):
        create.save_lab(planned, QUIET, "whole", replace=False)
    assert create.save_lab(planned, QUIET, "whole", replace=True).made > save.made


@pytest.mark.usefixtures("fake_docker")
def test_save_waits_for_leaders_if_the_last_node_was_slow_to_pause(planned, monkeypatch):
    waits = []
    monkeypatch.setattr(FakePausedNodes, "seconds_to_pause", 20)
    monkeypatch.setattr(power, "wait_ready", lambda topology, *_: waits.append(topology))
    assert create.save_lab(planned, QUIET, "slow", replace=False).frozen_seconds >= 20
    assert waits == [planned]


@pytest.mark.parametrize("failing_step", ["stage m1", "finish m1"])
@pytest.mark.parametrize("error", [KeyboardInterrupt(), LabtoolError("no")])
def test_failed_save_resumes_nodes_and_leaves_no_partial_save(
    planned: Topology, fake_docker: FakeDocker, error: BaseException, failing_step: str
) -> None:
    fake_docker.errors[failing_step] = error
    with pytest.raises(type(error)):
        create.save_lab(planned, QUIET, "whole", replace=False)
    assert "thaw" in fake_docker.steps
    assert catalog.names("small") == []
    assert not catalog.lab_saves_dir("small").exists()


def test_save_rejects_bad_name_missing_nodes_ssh_lab_and_unfinished_operation(
    planned: Topology, fake_docker: FakeDocker
) -> None:
    with pytest.raises(UsageError, match="invalid save name"):
        create.save_lab(planned, QUIET, "a/b", replace=False)
    fake_docker.state = "missing"
    with pytest.raises(UsageError, match="small: missing nodes: m1"):
        create.save_lab(planned, QUIET, "whole", replace=False)
    over_ssh = with_settings(planned, provider="ssh")
    with pytest.raises(UsageError, match="runs on SSH hosts"):
        create.save_lab(over_ssh, QUIET, "whole", replace=False)
    fake_docker.state = "running"
    journal.write(planned, journal.NodeChange(journal.Verb.ADD, planned.nodes))
    with pytest.raises(UsageError, match="unfinished node change"):
        create.save_lab(planned, QUIET, "whole", replace=False)
    operations.record("small", OperationKind.LOAD, "other")
    with pytest.raises(UsageError, match="unfinished load of a save"):
        create.save_lab(planned, QUIET, "whole", replace=False)
    assert fake_docker.steps == []


def test_save_rejects_nodes_left_paused_by_killed_save(
    planned: Topology, fake_docker: FakeDocker
) -> None:
    """They would stay paused, and nodes that had been stopped would be saved as running."""
    fake_docker.state = "paused"
    assert create.save_lab(planned, QUIET, "by-hand", replace=False).states == {"m1": "running"}
    fake_docker.steps.clear()
    (catalog.lab_saves_dir("small") / ".partial-whole").mkdir()
    with pytest.raises(UsageError, match="still paused by a save that was killed: m1") as raised:
        create.save_lab(planned, QUIET, "whole", replace=False)
    assert "labtool start small" in raised.value.next_step
    assert fake_docker.steps == []
    fake_docker.state = "running"
    assert create.save_lab(planned, QUIET, "whole", replace=False).lacks == ()


def test_save_of_stopped_lab_records_why_it_was_unready(
    planned: Topology, fake_docker: FakeDocker
) -> None:
    """Loading the save then does not wait for readiness."""
    fake_docker.state = "exited"
    save = create.save_lab(planned, QUIET, "off", replace=False)
    assert save.states == {"m1": "stopped"}
    assert save.lacks == ("nodes not running: m1 (exited)",)


def test_save_fails_after_resuming_nodes_if_disk_is_full(
    planned: Topology, fake_docker: FakeDocker, monkeypatch: pytest.MonkeyPatch
) -> None:
    full = shutil.disk_usage("/")._replace(free=100)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: full)
    with pytest.raises(LabtoolError, match=r"needs 0 MB, but .* has 0 MB free"):
        create.save_lab(planned, QUIET, "whole", replace=False)
    assert fake_docker.steps == ["freeze running", "stage m1", "thaw"]


# -- load -----------------------------------------------------------------------------


def test_lab_load_recreates_nodes_in_order_and_waits_for_readiness(
    make_save: Callable[..., Save], fake_docker: FakeDocker
) -> None:
    save = make_save()
    loaded = restore.load(save, QUIET)
    assert loaded.waited
    assert fake_docker.steps == [
        "delete small", "reserve 172.30.0.0/24", "make small of labtool/node:x", "hold m1",
        "write m1 m1.tar without usr/bin/gone", "off", "on m1", "ready",
    ]  # fmt: skip
    expected = ["small", "name servers"]
    assert fake_docker.host_repairs == expected, "the host may be different or have been rebooted"
    assert lab.is_ready(loaded.topology)
    operations.require_finished("small")


def test_lab_load_keeps_stopped_nodes_stopped_and_does_not_wait(
    make_save: Callable[..., Save], fake_docker: FakeDocker
) -> None:
    loaded = restore.load(
        make_save(states={"m1": "stopped"}, lacks=("nodes not running: m1",)), QUIET
    )
    assert not loaded.waited
    assert fake_docker.steps[-2:] == ["off m1", "on"]


@pytest.mark.parametrize(
    "failing_step", ["delete small", "write m1 m1.tar without usr/bin/gone", "on m1", "ready"]
)
def test_interrupted_lab_load_is_completed_by_repeating_it(
    planned: Topology, make_save: Callable[..., Save], fake_docker: FakeDocker, failing_step: str
) -> None:
    """Until then, other commands are blocked."""
    save = make_save()
    fake_docker.errors[failing_step] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        restore.load(save, QUIET)
    with pytest.raises(UsageError, match="unfinished load of a save"):
        operations.require_finished("small")
    assert not lab.is_ready(planned)
    restore.load(save, QUIET)
    operations.require_finished("small")


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"machine": "aarch64"}, "saved on aarch64"),
        ({"cgroup": 1}, "cgroup v1"),
        ({"networks": ("172.30.0.0/16",)}, "overlaps Docker network 172.30"),
        ({"kept": (catalog.FileEntry("m1.tar", 1, "0"),)}, "damaged"),
    ],
)
def test_lab_load_rejects_incompatible_or_damaged_save_before_any_change(
    make_save: Callable[..., Save],
    fake_docker: FakeDocker,
    monkeypatch: pytest.MonkeyPatch,
    fields: dict[str, Any],
    message: str,
) -> None:
    save = make_save()
    if "cgroup" in fields:
        save = dataclasses.replace(save, lab_data={**save.lab_data, "cgroup_version": 1})
    fake_docker.networks = fields.get("networks", ())
    monkeypatch.setattr(engine, "has_image", lambda _: fields.get("has", True))
    known = {f.name for f in dataclasses.fields(Save)}
    save = dataclasses.replace(save, **{k: v for k, v in fields.items() if k in known})
    with pytest.raises(LabtoolError) as raised:
        restore.load(save, QUIET)
    assert message in str(raised.value)
    assert fake_docker.steps == []
    operations.require_finished("small")


def test_lab_load_does_not_replace_lab_on_ssh_hosts(
    planned: Topology, make_save: Callable[..., Save], fake_docker: FakeDocker
) -> None:
    """Its hosts would keep running, and their keys would be lost."""
    save = make_save()
    lab.save(with_settings(planned, provider="ssh"))
    (lab.state(planned) / "ssh_config").touch()
    with pytest.raises(UsageError, match="small now runs on SSH hosts") as raised:
        restore.load(save, QUIET)
    assert "labtool delete small, then retry" in raised.value.next_step
    assert (lab.state(planned) / "ssh_config").exists()
    assert fake_docker.steps == []


def test_lab_load_does_not_replace_another_users_lab(
    fake_docker: FakeDocker, make_save: Callable[..., Save], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        fake_docker, "foreign_labs", {"small": (Owner("bob@desk", "/home/bob"), None)}
    )
    with pytest.raises(UsageError, match="lab small already exists and is owned by bob@desk"):
        restore.load(make_save(), QUIET)
    assert not [step for step in fake_docker.steps if step.startswith("delete")]


@pytest.mark.parametrize("lacks", [(), ("nodes not running: m1",)])
def test_lab_load_uses_current_image_if_original_cannot_be_built(
    planned: Topology,
    make_save: Callable[..., Save],
    fake_docker: FakeDocker,
    monkeypatch: pytest.MonkeyPatch,
    lacks: tuple[str, ...],
) -> None:
    """If the lab was ready, the roles then update it. Otherwise it keeps its saved version."""
    monkeypatch.setattr(engine, "has_image", lambda _: False)
    monkeypatch.setattr(outdated_image, "ensure_node_image", lambda v, *_: f"of {v.kubernetes}")
    monkeypatch.setattr(outdated_image, "tar_options", lambda _: ["--exclude=some"])
    monkeypatch.setattr(outdated_image, "Playbook", lambda *_: fake_docker)
    monkeypatch.setattr(outdated_image, "DockerProvider", lambda: fake_docker)
    old_version = {"kubernetes": f"v{DEFAULT_MINOR}.0"}
    data = json.loads(planned.as_json())
    data |= {
        "versions": {**data["versions"], **old_version},
        "spec": {**data["spec"], **old_version},
    }
    loaded = restore.load(make_save(lab_data=data, lacks=lacks), QUIET)
    assert f"make small of of {DEFAULT}" in fake_docker.steps
    assert "write m1 m1.tar without usr/bin/gone over another image" in fake_docker.steps
    roles = ["ready", "roles that keep changed files", "ready"]
    assert (fake_docker.steps[-3:] == roles) is (not lacks)
    release = f"v{DEFAULT_MINOR}.0" if lacks else DEFAULT
    assert loaded.topology.versions.kubernetes == release
    assert lab.known() == [loaded.topology]


def test_lab_load_of_unsupported_minor_version_suggests_upgrade(
    planned: Topology,
    make_save: Callable[..., Save],
    fake_docker: FakeDocker,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(engine, "has_image", lambda _: False)
    data = json.loads(planned.as_json())
    data["versions"]["kubernetes"] = "v1.29.4"
    with pytest.raises(LabtoolError, match=r"uses Kubernetes v1\.29\.4") as raised:
        restore.load(make_save(lab_data=data), QUIET)
    assert "labtool upgrade small" in raised.value.next_step
    assert fake_docker.steps == []


def test_unpacking_a_save_onto_new_image_excludes_files_tied_to_old_image(tmp_path: Path) -> None:
    source, target = tmp_path / "source", tmp_path / "target"
    lab_files = ("etc/kubernetes/pki/ca.crt", "var/lib/etcd/member/wal/0", "usr/local/bin/mine")
    snapshots = "var/lib/containerd/io.containerd.snapshotter.v1.overlayfs"
    excluded = ("usr/local/bin/kubelet", f"{snapshots}/metadata.db", "var/lib/cni/results/x")
    for name in (*lab_files, *excluded, "var/lib/containerd/meta.db", "var/lib/labtool/programs"):
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_text("usr/local/bin/kubelet\n", encoding="utf-8")
    archive = tmp_path / "m1.tar"
    subprocess.run(["tar", "-cf", archive, "-C", source, "etc", "usr", "var"], check=True)
    target.mkdir()
    options = outdated_image.tar_options(archive)
    subprocess.run(["tar", "-xf", archive, "-C", target, *options], check=True)
    extracted = {str(f.relative_to(target)) for f in target.rglob("*") if f.is_file()}
    assert extracted == {*lab_files, "var/lib/containerd/earlier/meta.db"}


def test_lab_load_ignores_subnet_overlap_with_labs_own_network(
    make_save: Callable[..., Save], fake_docker: FakeDocker
) -> None:
    """The load removes that network, along with the host's routes to it."""
    fake_docker.networks = fake_docker.own_subnets = ("172.30.0.0/24",)
    restore.load(make_save(), QUIET)
    fake_docker.own_subnets = ()
    with pytest.raises(PreflightError, match=r"cannot load .* on this host"):
        restore.load(make_save(), QUIET)


def test_lab_load_picks_new_api_port_if_saved_one_is_taken(
    make_save: Callable[..., Save], fake_docker: FakeDocker, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The port is in no certificate, so only the topology and the kubeconfig change."""
    monkeypatch.setattr(host_facts, "port_is_free", lambda _: False)
    monkeypatch.setattr(host_facts, "free_port", lambda reserved: min({45677, 45678} - reserved))
    monkeypatch.setattr(host_ports, "reserved", lambda *_: {45677})
    topology = restore.load(make_save(), QUIET).topology
    assert topology.api_port == 45678
    assert lab.known()[0].api_port == 45678
    assert "127.0.0.1:45678" in lab.kubeconfig(topology).read_text(encoding="utf-8")


def test_lab_load_warns_about_expired_certificates(
    make_save: Callable[..., Save], fake_docker: FakeDocker, capsys: pytest.CaptureFixture[str]
) -> None:
    restore.load(make_save(expires="2020-01-01T00:00:00+00:00"), QUIET)
    assert "labtool certs renew small" in capsys.readouterr().err


@pytest.mark.parametrize("problems", [[], ["nodes Ready 0/1"]])
def test_quick_load_without_a_checkpoint_says_why_it_recreates_the_nodes(
    planned, fake_docker, monkeypatch, capsys, problems
):
    monkeypatch.setattr(readiness, "pending", lambda _: problems)
    save = create.save_lab(planned, QUIET, "whole", replace=False)
    assert not restore.load(save, Console(), quick=True).is_quick
    assert "delete small" in fake_docker.steps
    reason = "not ready when it was saved" if problems else "has no etcd client certificate"
    assert reason in " ".join(capsys.readouterr().err.split())
