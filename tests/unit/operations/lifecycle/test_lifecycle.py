"""Tests the steps of create, stop, start and delete, and their recovery from interruptions."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from labtool import paths
from labtool.clients.kube import readiness
from labtool.console import Console, Step
from labtool.errors import (
    AnsibleError,
    LabBusyError,
    LabtoolError,
    PreflightError,
    ProviderError,
    UsageError,
)
from labtool.model import pki
from labtool.model.kubeconfig import user_config
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.model.plan.planning import with_addons, with_versions
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.model.state import lab, operations
from labtool.operations import lifecycle, name_servers, power
from labtool.operations.addons import addon_change
from labtool.operations.certs import install
from labtool.operations.lifecycle import crash_watch, steps, target
from labtool.operations.manual_changes import keys
from labtool.operations.manual_changes.repair import Repair
from labtool.operations.nodes import journal, topology_change
from labtool.operations.nodes import remove as nodes_remove
from labtool.operations.nodes.journal import Verb
from labtool.operations.upgrade.record import Record
from labtool.preflight import inspection
from labtool.process import ExecResult
from labtool.provision.ansible import playbook
from labtool.provision.ansible.playbook import PlaybookResult
from labtool.provision.host import engine, host_facts, kernel, owners
from labtool.provision.host.engine import PingResult
from labtool.provision.host.owners import Owner
from labtool.provision.providers import Provider, docker_forwarder, require_running
from labtool.provision.providers.removed import Removed
from labtool.provision.providers.ssh import SshProvider
from tests.helpers.pinned import PREVIOUS_MINOR
from tests.helpers.plans import HOST, plan, with_settings


@dataclass
class World:
    """Fake host state. `actions` records the calls that the lifecycle package makes, in order."""

    labs: dict[str, Topology] = field(default_factory=dict)
    running: set[str] = field(default_factory=set)
    stopped: set[str] = field(default_factory=set)
    actions: list[str] = field(default_factory=list)
    changes: list[str] = field(default_factory=lambda: ["m1: a task"])
    errors: dict[str, BaseException] = field(default_factory=dict)
    skipped: tuple[str, ...] = ()
    limit: list[str] = field(default_factory=list)
    data: set[str] = field(default_factory=set)
    volumes: set[str] = field(default_factory=set)
    joined: set[str] = field(default_factory=set)
    full_disks: set[str] = field(default_factory=set)
    others: dict[str, tuple[Owner, None]] = field(default_factory=dict)
    settings_restored: list[str] = field(default_factory=list)

    def record(self, action: str) -> None:
        """Record an action, and raise its injected error if there is one."""
        self.actions.append(action)
        if action in self.errors:
            raise self.errors.pop(action)


class FakeProvider:
    """An in-memory DockerProvider."""

    def __init__(self, world: World) -> None:
        self.world = world

    def labs(self) -> list[Topology]:
        return list(self.world.labs.values())

    def other_users_labs(self) -> dict[str, tuple[Owner, None]]:
        return self.world.others

    def used_subnets(self) -> tuple[str, ...]:
        return tuple(t.subnet for t in self.labs())

    def states(self, topology: Topology) -> dict[str, str]:
        states = dict.fromkeys(self.world.stopped, "exited") | dict.fromkeys(
            self.world.running, "running"
        )
        return {n.name: states.get(n.machine, "missing") for n in topology.nodes}

    def names(self) -> list[str]:
        volumes = {machine.rpartition("-")[0] for machine in self.world.data}
        return sorted({*self.world.labs, *volumes})

    def removed(self, topology: Topology) -> Removed:
        missing = tuple(n for n, state in self.states(topology).items() if state == "missing")
        members = {n.name: n.machine for n in topology.etcd_members}
        data = tuple(n for n, machine in members.items() if machine not in self.world.data)
        bare = tuple(n for n in data if topology.node(n).machine not in self.world.volumes)
        return Removed(missing, topology.name not in self.world.labs, data, bare)

    overlaps_with_roles = True
    ensure_verb = "started"

    def reserve(self, topology: Topology) -> None:
        """The state directory must exist first, because it marks the network's owner."""
        assert lab.state(topology).is_dir()
        self.world.record("network")

    def prepare(self, topology: Topology, console: Console) -> None:
        """Create the network, and build the node image if a node is missing."""
        del console
        # Docker network labels are immutable.
        if topology.name not in self.world.labs:
            self.world.labs[topology.name], self.world.joined = topology, set()
        self.world.joined |= {n.machine for n in topology.nodes}
        if "missing" in self.states(topology).values():
            self.world.record("image")

    def ensure(self, topology: Topology, step: Step) -> list[str]:
        """Create the missing nodes and their volumes."""
        del step
        missing = [n.machine for n in topology.nodes if n.machine not in self.world.running]
        self.world.record("machines")
        self.world.running |= set(missing)
        self.world.data |= set(missing)
        return missing

    def start(self, topology: Topology, nodes: Sequence[Node]) -> Restarted:
        del topology
        assert {n.machine for n in nodes} <= self.world.joined, "network not found"
        self.world.record(f"start {len(nodes)}")
        self.world.running |= {n.machine for n in nodes}
        self.world.stopped -= self.world.running
        return Restarted.now(n.name for n in nodes)

    def execute(self, topology: Topology, node: Node, command: Sequence[str]) -> ExecResult:
        del topology
        if "labtool-tmp.tar" not in command[-1]:
            self.world.record(f"{' '.join(command)} on {node.name}")
            return ExecResult(0, "")
        return ExecResult(int(node.name in self.world.full_disks), "No space left on device")

    def stop(self, topology: Topology, nodes: Sequence[Node]) -> None:
        self.world.record(f"stop {topology.name} {nodes[0].role.value}")
        self.world.stopped |= {n.machine for n in nodes}
        self.world.running -= self.world.stopped

    def delete(self, name: str) -> list[str]:
        self.world.record(f"delete {name}")
        self.world.labs.pop(name, None)
        self.world.data = {m for m in self.world.data if m.rpartition("-")[0] != name}
        return []


class FakePlaybook:
    """A Playbook that starts no process."""

    world: World

    def __init__(
        self, name: str, state: Path, limit: Sequence[str] = (), skip_tags: tuple[str, ...] = ()
    ) -> None:
        assert (state / "ansible.cfg").exists()
        (state / "logs").mkdir(exist_ok=True)
        self.name = name
        self.world.skipped = skip_tags
        self.world.limit = [*limit]

    def start(self, *, overwrite: bool = False) -> FakePlaybook:
        del overwrite
        self.world.record("playbook")
        return self

    def stop(self) -> None:
        self.world.record("playbook ended")

    def follow(self, on_task: Callable[[str], None]) -> PlaybookResult:
        on_task("a task")
        self.world.record("roles")
        return PlaybookResult(changed=self.world.changes, seconds={"a task": 1.0})


REAL = rsa.generate_private_key


@functools.cache
def shared_key() -> rsa.RSAPrivateKey:
    """Return a shared RSA key, because generating one takes 0.1 s."""
    return REAL(public_exponent=65537, key_size=2048)


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    """Replace Docker, Ansible and the readiness checks with fakes that succeed by default."""
    fake = World()
    FakePlaybook.world = fake

    def ready(*_: object) -> None:
        fake.record("ready")

    monkeypatch.setattr(target, "DockerProvider", lambda: FakeProvider(fake))
    monkeypatch.setattr(steps, "Playbook", FakePlaybook)
    monkeypatch.setattr(keys, "collect", lambda *_, **__: None)
    monkeypatch.setattr(Repair, "before_roles", lambda _: None)
    monkeypatch.setattr(Repair, "after_roles", lambda _: 0)
    monkeypatch.setattr(target, "check_host", lambda *_: fake.record("host"))
    monkeypatch.setattr(
        inspection, "restore_settings", lambda t, _: fake.settings_restored.append(t.name)
    )
    monkeypatch.setattr(power, "wait_ready", ready)
    monkeypatch.setattr(crash_watch.CrashWatch, "_observe_node", lambda *_: None)
    monkeypatch.setattr(power, "record_boot", lambda *_: None)
    monkeypatch.setattr(
        readiness, "wait_for_member", lambda _, node, __: fake.record(f"etcd of {node.name}")
    )
    monkeypatch.setattr(host_facts, "gather", lambda: HOST)
    monkeypatch.setattr(host_facts, "nameservers", lambda: HOST.nameservers)
    monkeypatch.setattr(rsa, "generate_private_key", lambda **_: shared_key())
    monkeypatch.setattr(user_config, "remove", lambda context: fake.record(f"forget {context}"))
    return fake


CONSOLE = Console(quiet=True)
STAGES = ["host", "network", "image", "playbook", "machines", "roles", "ready"]


def create(topology: str = "3-master", *, nodes_only: bool = False, **fields: Any) -> Any:
    """Run `labtool create`."""
    spec = lab_yaml.build({"topology": topology, **fields})
    return lifecycle.create(spec, CONSOLE, nodes_only=nodes_only)


def provider(world: World) -> Provider:
    return cast("Provider", FakeProvider(world))


def test_create_reloads_keys_only_on_an_existing_lab_and_warns_after_certs_age(
    world: World, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """On an existing lab, components that do not reload certificates are restarted."""
    monkeypatch.setattr(install, "load_new_certificates", lambda *_: world.record("new keys"))
    monkeypatch.setattr(pki.Store, "aged_leaves", lambda _: ["m1/x"])
    world.changes = [f"3-master-m1: {playbook.KEYS_TASK}"]
    create()
    assert "new keys" not in world.actions
    assert (
        "1 certificates keep the expiry date set by `labtool certs age`" in capsys.readouterr().err
    )
    create()
    assert world.actions[-2:] == ["new keys", "ready"]
    world.changes = ["3-master-m1: another task"]
    create()
    assert world.actions[-2:] == ["roles", "ready"]


def test_create_runs_its_steps_in_order(world: World) -> None:
    """Ansible starts while the containers are still being created."""
    result = create()
    assert world.actions == STAGES
    assert result.new
    assert result.changed == 4 + 1
    assert lab.is_ready(result.topology)
    assert lab.kubeconfig(result.topology).exists()


def test_second_create_changes_nothing(world: World) -> None:
    create()
    world.actions.clear()
    world.changes = []
    again = create()
    assert again.changed == 0
    assert not again.new
    assert world.actions == ["playbook", "machines", "roles", "ready"]


def test_create_skips_tasks_tagged_existing_only_on_new_nodes(world: World) -> None:
    world.errors["roles"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        create()
    assert world.skipped == ("existing",)
    create()
    assert world.skipped == ()


def test_create_applies_and_stores_changes_to_mutable_fields(world: World) -> None:
    """The network label is immutable, so the changes are stored in the state directory."""
    original = create().topology
    changed = create(
        pki={"extra_sans": ["api.later"]}, extra_args={"etcd": {"v": 4}}, feature_gates={"A": True}
    ).topology
    assert changed.immutable_fields() == original.immutable_fields()
    assert "api.later" in changed.api_sans
    assert world.labs["3-master"] == original
    assert lab.current(original) == changed
    assert lab.find("3-master", provider(world).labs()) == changed
    world.changes = []
    assert (
        create(
            **{k: changed.spec.as_dict()[k] for k in ("pki", "extra_args", "feature_gates")}
        ).changed
        == 0
    )
    assert create().topology == changed
    assert create(unset=["pki.extra_sans", "extra_args", "feature_gates"]).topology == original
    assert lab.current(replace(original, subnet="172.30.9.0/24")).subnet == "172.30.9.0/24"


def test_new_lab_keeps_its_settings_if_interrupted_but_not_if_they_failed(world: World) -> None:
    world.errors["roles"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        create(extra_args={"apiserver": {"misspelled": 1}}, pki={"algorithm": "rsa"})
    world.errors["roles"] = AnsibleError("kube-apiserver keeps exiting")
    with pytest.raises(AnsibleError):
        create()
    assert lab.find("3-master").spec.extra_args["apiserver"] == {"misspelled": "1"}
    spec = create(extra_args={"apiserver": {"v": 1}}).topology.spec
    assert (spec.extra_args["apiserver"], spec.pki.algorithm) == ({"v": "1"}, "rsa")
    assert create().topology.spec == spec


def test_create_rejects_and_lists_changes_to_immutable_fields(world: World) -> None:
    create()
    world.actions.clear()
    with pytest.raises(UsageError, match="differs in proxy_mode, network") as caught:
        create(proxy_mode="iptables", network={"pods": "10.50.0.0/16"})
    assert "proxy_mode: nftables -> iptables" in caught.value.cause
    assert "use --name" in caught.value.next_step
    assert "delete" not in caught.value.next_step
    assert world.actions == []


def test_create_accepts_original_kubernetes_version_after_upgrade(world: World) -> None:
    older, newer = list(RELEASES.values())[-2:]
    original = create(kubernetes=older.kubernetes).topology
    lab.save(with_versions(original, newer))
    assert create(kubernetes=older.kubernetes).topology.versions == newer
    assert create(kubernetes=newer.kubernetes).topology.versions == newer
    with pytest.raises(UsageError, match="differs in kubernetes") as caught:
        create(kubernetes=next(iter(RELEASES)))
    assert "labtool upgrade" not in caught.value.next_step


def test_create_rejects_another_users_lab_name_and_suggests_a_free_one(world: World) -> None:
    world.others = {"3-master": (Owner("bob@desk", "/home/bob/labs/3-master"), None)}
    typed = ["create", "3-master", "-f", "my lab.yaml"]
    with pytest.raises(
        UsageError, match="lab 3-master already exists and is owned by bob@desk"
    ) as caught:
        lifecycle.create(lab_yaml.build({}), Console(argv=typed))
    own = owners.suggest_name("3-master")
    assert f"labtool create 3-master -f 'my lab.yaml' --name {own}" in caught.value.next_step
    assert world.actions == []


def test_create_rejects_name_taken_while_waiting_for_planning_lock(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    planning = lab.planning_lock

    @contextmanager
    def waited() -> Iterator[None]:
        world.others = {"3-master": (Owner("bob@desk", "/home/bob/labs/3-master"), None)}
        with planning():
            yield

    monkeypatch.setattr(lab, "planning_lock", waited)
    with pytest.raises(UsageError, match="lab 3-master already exists and is owned by bob@desk"):
        create()
    assert world.actions == []


def test_create_starts_over_if_previous_run_only_reserved_the_network(world: World) -> None:
    world.labs["3-master"] = plan()
    result = create()
    assert result.new
    assert world.actions == ["delete 3-master", *STAGES]


def test_create_leaves_no_state_directory_if_network_or_image_step_fails(world: World) -> None:
    """A leftover state directory would mark the lab as this user's."""
    for stage in ("network", "image"):
        world.errors[stage] = ProviderError("refused")
        with pytest.raises(ProviderError):
            create()
        assert not paths.lab_dir("3-master").exists()


def test_create_nodes_only_writes_keys_and_inventory_but_runs_no_role(world: World) -> None:
    result = create(nodes_only=True)
    assert world.actions == ["host", "network", "image", "machines"]
    assert result.changed == 4
    state = lab.state(result.topology)
    assert (state / "inventory" / "hosts.yml").exists()
    assert (state / "pki" / "ca.crt").exists()
    assert not lab.is_ready(result.topology)
    world.actions.clear()
    create()
    assert world.actions == ["playbook", "machines", "roles", "ready"]
    assert lab.is_ready(result.topology)


@pytest.mark.parametrize("stage", STAGES)
def test_interrupted_create_resumes_from_any_step(stage: str, world: World) -> None:
    world.errors[stage] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        create()
    assert ("playbook ended" in world.actions) is (stage in {"machines", "roles"})
    assert not any(lab.is_ready(t) for t in lab.known())
    world.actions.clear()
    result = create()
    assert lab.is_ready(result.topology)
    assert world.actions[-1] == "ready"


@pytest.mark.parametrize("stage", STAGES)
def test_interrupted_create_can_be_deleted_completely(stage: str, world: World) -> None:
    world.errors[stage] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        create()
    lifecycle.delete("3-master", [provider(world)], CONSOLE)
    assert world.labs == {}
    assert list(paths.labs_dir().iterdir()) == []


def test_failed_preflight_creates_nothing(world: World) -> None:
    world.errors["host"] = PreflightError("too little memory")
    with pytest.raises(PreflightError):
        create()
    assert world.actions == ["host"]
    assert lab.known() == []


def test_create_reuses_topology_after_failed_role(world: World) -> None:
    world.errors["roles"] = AnsibleError("task failed")
    with pytest.raises(AnsibleError):
        create()
    (saved,) = lab.known()
    result = create()
    assert result.topology == saved


def test_second_lab_gets_another_subnet_while_first_is_locked(world: World) -> None:
    first = create().topology
    with operations.lock("3-master"):
        second = create("1-node").topology
    assert first.subnet != second.subnet
    assert len(lab.known()) == 2


def test_create_changes_nothing_while_lab_is_locked(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    def busy(*_: object) -> Any:
        raise LabBusyError("another labtool is at work")

    monkeypatch.setattr(operations, "lock", busy)
    with pytest.raises(LabBusyError):
        create()
    assert world.actions == []


def test_lab_stop_begins_with_load_balancer_and_start_waits_for_etcd(world: World) -> None:
    topology = create().topology
    world.actions.clear()
    lifecycle.stop(topology, provider(world), CONSOLE)
    lifecycle.start(topology, provider(world), CONSOLE)
    assert world.actions[:2] == ["stop 3-master load_balancer", "start 4"]
    assert sorted(world.actions[2:5]) == ["etcd of m1", "etcd of m2", "etcd of m3"]
    assert world.actions[5:] == ["ready"]
    world.actions.clear()
    lifecycle.start(topology, provider(world), CONSOLE)
    assert world.actions == ["ready"]


def test_stop_leaves_the_lab_running_if_it_cannot_keep_tmp(world: World) -> None:
    topology = create().topology
    world.full_disks.add("m2")
    with pytest.raises(LabtoolError, match="m2 was not stopped") as error:
        lifecycle.stop(topology, provider(world), CONSOLE)
    assert error.value.cause == "No space left on device"
    assert not world.stopped


def test_start_and_create_publish_the_registry_again(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    topology = replace(create().topology, registry_port=5001)
    lab.save(topology)
    ports: list[int] = []
    monkeypatch.setattr(docker_forwarder, "ensure", lambda *args: ports.append(args[2]) is None)
    lifecycle.start(topology, provider(world), CONSOLE)
    assert ports == [5001]
    create()
    assert ports == [5001, 5001]


def test_create_says_that_a_lab_without_a_cni_plugin_needs_one(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    lifecycle.create(lab_yaml.build({"topology": "1-node", "cni": "none"}), Console())
    assert "NotReady until you install a CNI plugin" in capsys.readouterr().err


def test_lab_start_restarts_each_kubelet_at_most_once(world: World) -> None:
    topology = create().topology
    restarted = power.power_on(topology, topology.nodes, provider(world), CONSOLE)
    assert restarted.wake
    world.actions.clear()
    restarts = [f"systemctl restart kubelet on {name}" for name in ("m1", "m2")]
    world.errors[restarts[1]] = ProviderError("m2 is not running")
    for name in ("m1", "m1", "m2", "m2"):
        restarted.wake(name)
    assert world.actions == restarts


def test_lab_start_rejects_incompletely_created_lab(world: World) -> None:
    world.errors["ready"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        create()
    (incomplete,) = world.labs.values()
    world.actions.clear()
    with pytest.raises(UsageError, match="is incomplete"):
        lifecycle.start(incomplete, provider(world), CONSOLE)
    assert world.actions == []


def test_create_starts_stopped_lab_and_counts_nodes_as_changes(world: World) -> None:
    lifecycle.stop(create().topology, provider(world), CONSOLE)
    world.actions.clear()
    world.changes.clear()
    assert create().changed == 4
    assert world.actions[0] == "start 4"
    assert "image" not in world.actions
    assert world.actions[-1] == "ready"


@pytest.mark.parametrize("command", ["start", "create"])
@pytest.mark.parametrize("verb", [Verb.ADD, Verb.REMOVE])
def test_lab_start_also_starts_the_node_of_an_interrupted_add_or_remove(
    verb: Verb, command: str, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its etcd member may be a voter, but its Node object may not exist, so it is not awaited."""
    topology = create().topology
    (fourth,) = topology_change.next_nodes(topology, Role.MASTER, 1)
    journal.write(topology, journal.NodeChange(verb, (fourth,)))
    world.running.add(fourth.machine)
    lifecycle.stop(topology, provider(world), CONSOLE)
    assert fourth.machine in world.stopped
    waited: list[Restarted] = []
    monkeypatch.setattr(power, "wait_ready", lambda *args: waited.append(args[2]))
    start(world, topology) if command == "start" else create()
    assert fourth.machine in world.running
    assert "etcd of m4" in world.actions
    assert waited[0].nodes == {"lb1", "m1", "m2", "m3"}


def test_node_of_interrupted_add_is_connected_to_recreated_network(
    world: World,
) -> None:
    """`docker network prune` removes a stopped lab's network."""
    topology = create().topology
    (fourth,) = topology_change.next_nodes(topology, Role.MASTER, 1)
    journal.write(topology, journal.NodeChange(Verb.ADD, (fourth,)))
    world.running.add(fourth.machine)
    lifecycle.stop(topology, provider(world), CONSOLE)
    world.labs.clear()
    start(world, topology)
    assert fourth.machine in world.running
    assert world.labs == {topology.name: topology}


def test_lab_start_warns_of_interrupted_member_replacement_instead_of_waiting(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    """That node's API server cannot become ready."""
    topology = create().topology
    operations.record(topology.name, operations.OperationKind.MEMBER, {"member": "m2"})
    lifecycle.stop(topology, provider(world), CONSOLE)
    world.actions.clear()
    start(world, topology)
    assert world.actions[0] == "start 4"
    assert "ready" not in world.actions
    assert "next: labtool etcd replace 3-master m2 --yes" in capsys.readouterr().err


def test_lab_start_rereads_topology_after_taking_the_lock(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    topology = create().topology
    later = with_addons(topology, {"metrics"})
    lab.save(later)
    followed: list[Topology] = []
    monkeypatch.setattr(name_servers, "sync", lambda current, _: followed.append(current))
    start(world, topology)
    assert followed == [later]


def test_lab_start_waits_for_external_etcd_members(world: World) -> None:
    topology = create("3-master-3-etcd").topology
    lifecycle.stop(topology, provider(world), CONSOLE)
    world.actions.clear()
    lifecycle.start(topology, provider(world), CONSOLE)
    assert sorted(world.actions) == ["etcd of e1", "etcd of e2", "etcd of e3", "ready", "start 7"]


def test_start_and_create_restore_host_settings_of_existing_lab(world: World) -> None:
    """After a host reboot the containers restart, but br_netfilter is not loaded."""
    topology = create().topology
    assert world.settings_restored == []
    start(world, topology)
    create()
    assert world.settings_restored == [topology.name] * 2


def test_lab_start_rejects_ssh_lab(world: World) -> None:
    topology = create().topology
    over_ssh = with_settings(topology, provider="ssh")
    world.actions.clear()
    with pytest.raises(UsageError, match="cannot start or stop the SSH hosts"):
        lifecycle.start(over_ssh, SshProvider(), CONSOLE)
    assert world.actions == []


def test_stopped_nodes_error_gives_provider_specific_advice(world: World) -> None:
    topology = create().topology
    for machine in ("3-master-m1", "3-master-m2"):
        world.running.remove(machine)
    advice = {"docker": "labtool start 3-master", "ssh": "power on m1 and m2, or check"}
    for kind, expected in advice.items():
        variant = with_settings(topology, provider=kind)
        with pytest.raises(UsageError, match="cannot reach m1, m2 in lab 3-master") as caught:
            require_running(variant, provider(world), ["m1", "m2", "m3"])
        assert caught.value.next_step.startswith(expected)


# -- Containers, networks and volumes removed outside labtool --


def prune(world: World, *lost: str) -> None:
    """Simulate `docker system prune` on a stopped lab, and remove the volumes of `lost` nodes."""
    world.running.clear()
    world.stopped.clear()
    world.labs.clear()
    world.data -= set(lost)
    world.actions.clear()


def start(world: World, topology: Topology) -> None:
    lifecycle.start(topology, provider(world), CONSOLE)


@pytest.mark.parametrize("command", ["start", "create"])
def test_removed_containers_are_recreated_with_existing_etcd_data(
    command: str, world: World
) -> None:
    topology = create().topology
    prune(world)
    start(world, topology) if command == "start" else create()
    assert world.actions == ["image", "playbook", "machines", "roles", "ready"]
    assert world.labs == {topology.name: topology}
    hosts = (lab.state(topology) / "inventory" / "hosts.yml").read_text(encoding="utf-8")
    assert hosts.count("etcd_initialize_store: false") == 4


@pytest.mark.parametrize("stage", ["image", "playbook", "machines", "roles", "ready"])
@pytest.mark.parametrize("command", ["start", "create"])
def test_interrupted_container_rebuild_keeps_etcd_data(
    stage: str, command: str, world: World
) -> None:
    """Without its labelled network, the lab must not be mistaken for a new one."""
    topology = create().topology
    data = {*world.data}
    prune(world)
    world.errors[stage] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        start(world, topology) if command == "start" else create()
    assert world.data == data
    assert lab.is_ready(topology)
    start(world, topology)
    assert "roles" in world.actions[world.actions.index(stage) + 1 :], (
        "machines without their files"
    )
    assert operations.unfinished(topology.name) == []
    assert world.data == data
    assert not [action for action in world.actions if action.startswith("delete")]


def test_resumed_container_rebuild_loads_addon_images(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    topology = with_addons(create().topology, {"metrics"})
    lab.save(topology)
    monkeypatch.setattr(addon_change, "distribute_artifacts", lambda *_: world.record("images"))
    prune(world)
    world.errors["roles"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        start(world, topology)
    start(world, topology)
    assert world.actions[-2:] == ["images", "ready"]


def test_container_rebuild_record_accumulates_nodes_across_interruptions(world: World) -> None:
    topology = create().topology
    for machine in ("3-master-m1", "3-master-m2"):
        world.running.remove(machine)
        world.errors["roles"] = KeyboardInterrupt()
        with pytest.raises(KeyboardInterrupt):
            start(world, topology)
    record = operations.find(topology.name, operations.OperationKind.REBUILD)
    assert record
    assert record.data["nodes"] == ["m1", "m2"]


def test_container_rebuild_starts_other_nodes_then_fails_naming_half_replaced_member(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The rebuild and the replacement must not wait for each other."""
    monkeypatch.setattr(nodes_remove, "replace", lambda *a: world.record(f"replace {a[2]}"))
    topology = create().topology
    operations.record(topology.name, operations.OperationKind.MEMBER, {"member": "m2"})
    prune(world)
    with pytest.raises(LabtoolError, match="is running without m2") as caught:
        start(world, topology)
    assert caught.value.next_step == "labtool node replace 3-master m2"
    assert world.actions[-1] == "ready"
    assert "3-master-m2" not in world.limit


def test_container_rebuild_leaves_interrupted_member_replacement_to_etcd_replace(
    world: World, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(nodes_remove, "replace", lambda *a: world.record(f"replace {a[2]}"))
    topology = create().topology
    operations.record(topology.name, operations.OperationKind.MEMBER, {"member": "m2"})
    lifecycle.stop(topology, provider(world), CONSOLE)
    world.stopped.remove("3-master-m3")
    waited: list[Restarted] = []
    monkeypatch.setattr(power, "wait_ready", lambda *args: waited.append(args[2]))
    start(world, topology)
    assert "3-master-m2" in world.running
    assert "replace m2" not in world.actions
    assert waited[0].nodes == {"lb1", "m1", "m3"}
    assert "next: labtool etcd replace 3-master m2 --yes" in capsys.readouterr().err


def test_lost_etcd_member_with_remaining_volumes_is_not_replaced_automatically(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The `storage` add-on keeps pod data in those volumes."""
    monkeypatch.setattr(nodes_remove, "replace", lambda *a: world.record(f"replace {a[2]}"))
    topology = create().topology
    prune(world, "3-master-m2")
    world.volumes.add("3-master-m2")
    with pytest.raises(LabtoolError, match="is running without m2") as caught:
        start(world, topology)
    assert "volumes of m2 still contain pod data" in caught.value.cause
    assert caught.value.next_step == "labtool node replace 3-master m2"


def test_etcd_member_without_data_is_replaced_after_cluster_is_ready(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(nodes_remove, "replace", lambda *a: world.record(f"replace {a[2]}"))
    topology = create().topology
    prune(world, "3-master-m2")
    start(world, topology)
    assert world.actions == ["image", "playbook", "machines", "roles", "ready", "replace m2"]
    assert world.limit == ["3-master-lb1", "3-master-m1", "3-master-m3"]


def test_start_error_lists_commands_to_replace_two_lost_etcd_members(world: World) -> None:
    """etcd rejects a new member while another one is down."""
    topology = create("5-master").topology
    prune(world, "5-master-m2", "5-master-m4")
    with pytest.raises(LabtoolError, match="is running without m2, m4") as caught:
        start(world, topology)
    assert "labtool node remove 5-master m4 --yes" in caught.value.next_step
    assert "labtool node replace 5-master m2 --yes" in caught.value.next_step


def test_start_error_advises_removing_half_replaced_member_before_other_lost_member(
    world: World,
) -> None:
    """Its unfinished replacement blocks all other node commands."""
    topology = create("5-master").topology
    operations.record(topology.name, operations.OperationKind.MEMBER, {"member": "m2"})
    lifecycle.stop(topology, provider(world), CONSOLE)
    world.stopped.remove("5-master-m4")
    world.data.remove("5-master-m4")
    with pytest.raises(LabtoolError, match="is running without m4, m2") as caught:
        start(world, topology)
    assert caught.value.next_step.startswith(
        "labtool node remove 5-master m2; labtool node replace"
    )


def test_container_rebuild_during_upgrade_recreates_all_nodes_at_new_version(world: World) -> None:
    topology = create(kubernetes=PREVIOUS_MINOR).topology
    Record(DEFAULT, ["bring:m1", "etcd:m1"], []).save(topology)
    lifecycle.stop(topology, provider(world), CONSOLE)
    world.stopped.remove("3-master-m2")
    world.actions.clear()
    with pytest.raises(UsageError, match="upgrade of lab 3-master to v1") as caught:
        start(world, topology)
    assert caught.value.next_step.endswith("labtool start 3-master")
    assert world.actions == []
    prune(world)
    start(world, topology)
    assert lab.current(topology).versions.kubernetes == DEFAULT
    assert Record.load(topology) is None
    assert world.actions[-1] == "ready"


def test_start_fails_and_create_warns_if_all_etcd_data_is_lost(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    topology = create().topology
    prune(world, *world.data)
    with pytest.raises(LabtoolError, match="its objects are lost") as caught:
        start(world, topology)
    assert "labtool saves list 3-master" in caught.value.next_step
    assert world.actions == []
    assert create().new
    assert "no etcd data left; creating an empty cluster" in capsys.readouterr().err
    assert world.actions == STAGES


def test_create_rejects_leftover_volumes_without_state_directory(world: World) -> None:
    """A new lab would reuse the old volumes."""
    topology = create().topology
    prune(world)
    lab.delete_state(topology.name)
    with pytest.raises(UsageError, match="state directory and keys are missing") as caught:
        create()
    assert "labtool delete 3-master" in caught.value.next_step


def test_subnet_stays_reserved_after_network_is_removed(world: World) -> None:
    topology = create().topology
    prune(world)
    assert create("1-node").topology.subnet != topology.subnet


def test_new_lab_avoids_subnet_of_another_labs_save(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only the lab with the save's name, or an explicit request, may use its subnet."""
    del world
    first = plan("1-node").subnet
    saved = SimpleNamespace(topology=SimpleNamespace(subnet=first))
    monkeypatch.setattr(target.catalog, "labs", lambda: ["course"])
    monkeypatch.setattr(target.catalog, "saves", lambda _: [saved])
    assert create("1-node", name="course").topology.subnet == first
    assert create("1-node").topology.subnet != first
    network = {"nodes": "172.31.5.0/24"}
    saved.topology.subnet = network["nodes"]
    assert create("1-node", name="asked", network=network).topology.subnet == network["nodes"]


def test_lab_delete_removes_everything_and_is_idempotent(world: World) -> None:
    create()
    world.actions.clear()
    for _ in range(2):
        lifecycle.delete("3-master", [provider(world)], CONSOLE)
        assert list(paths.labs_dir().iterdir()) == []
    assert world.actions == ["delete 3-master", "forget labtool-3-master"] * 2


def test_failed_lab_delete_keeps_state_directory(world: World) -> None:
    create()
    world.errors["delete 3-master"] = OSError("engine gone")
    with pytest.raises(OSError, match="engine gone"):
        lifecycle.delete("3-master", [provider(world)], CONSOLE)
    assert [t.name for t in lab.known()] == ["3-master"]


@pytest.mark.parametrize(
    ("topology", "title"),
    [
        ("1-node", "Prepare nodes (1 control-plane)"),
        ("3-master", "Prepare nodes (3 control-plane, load balancer)"),
        ("1-master-1-worker", "Prepare nodes (1 control-plane, 1 worker)"),
        ("3-master-2-worker", "Prepare nodes (3 control-plane, 2 workers, load balancer)"),
        ("1-master-1-etcd", "Prepare nodes (1 control-plane, 1 etcd node)"),
        ("3-master-3-etcd", "Prepare nodes (3 control-plane, 3 etcd nodes, load balancer)"),
    ],
)
def test_prepare_nodes_step_title_counts_nodes_by_role(
    topology: str, title: str, world: World
) -> None:
    assert f"Prepare nodes ({steps._node_counts(create(topology).topology)})" == title


def test_a_new_lab_records_the_proxy_mode_and_mtu_that_the_host_requires(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    facts = kernel.gather()
    with monkeypatch.context() as patch:
        patch.setattr(kernel, "gather", lambda: replace(facts, absent=frozenset({"nft_numgen"})))
        patch.setattr(engine, "facts", lambda: engine.EngineFacts("", PingResult.READY, mtu=1400))
        created = create().topology
    assert (created.spec.proxy_mode, created.mtu) == ("iptables", 1400)
    assert create(name="3-master").topology == lab.current(world.labs["3-master"]) == created


@pytest.mark.parametrize("requested", [0, 16443])
def test_an_api_port_that_cannot_be_published_is_replaced_unless_the_user_chose_it(
    requested: int, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host_facts, "free_port", lambda reserved: min({16443, 16444} - reserved))
    world.errors["machines"] = ProviderError(
        "Ports are not available: exposing port TCP 127.0.0.1:16443 -> 0.0.0.0:0"
    )
    if requested:
        with pytest.raises(ProviderError, match="16443"):
            create(api_port=requested)
        assert "delete 3-master" not in world.actions
        return
    created = create().topology
    assert created.api_port == world.labs["3-master"].api_port == 16444
    assert "127.0.0.1:16444" in lab.kubeconfig(created).read_text(encoding="utf-8")


def test_failed_change_applies_the_previous_settings_again(world: World) -> None:
    working = create(extra_args={"apiserver": {"v": "2"}}).topology
    world.errors["roles"] = AnsibleError("kube-apiserver keeps exiting")
    with pytest.raises(AnsibleError, match="exiting; the previous settings were restored"):
        create(extra_args={"apiserver": {"typo": "1"}}, pki={"extra_sans": ["new.test"]})
    assert world.actions[-2:] == ["roles", "ready"]
    assert lab.find(working.name) == working
    assert "typo" not in (lab.state(working) / "inventory/hosts.yml").read_text()


def test_failed_restoration_of_settings_is_reported(world: World) -> None:
    working = create().topology
    world.errors |= {"roles": AnsibleError("first"), "ready": LabtoolError("second")}
    with pytest.raises(AnsibleError, match="first; restoring the previous settings also failed"):
        create(patience=2)
    assert lab.find(working.name) == working


def test_settings_that_cannot_start_change_neither_a_new_nor_an_existing_lab(world: World) -> None:
    flags = {"controller_manager": {"node-cidr-mask-size": "8"}}
    with pytest.raises(UsageError, match="cannot start"):
        create(extra_args=flags)
    assert not world.actions
    working = create().topology
    with pytest.raises(UsageError, match="cannot start"):
        create(extra_args=flags)
    assert world.actions == STAGES
    assert lab.find(working.name) == working
