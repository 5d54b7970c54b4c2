"""Tests the selection, order and resumption of certificate renewals and CA rotations."""

from __future__ import annotations

import datetime as dt
import shutil
from collections.abc import Callable
from typing import Any, cast
from unittest import mock

import pytest
from cryptography import x509

from labtool.clients.etcd import alarms, quorum
from labtool.clients.kube import readiness, restart_workloads
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.kubeconfig import user_config
from labtool.model.pki import CertSpec, Store
from labtool.model.pki.cert_specs import identity_leaves
from labtool.model.pki.rotation import Rotation, Stage
from labtool.model.plan.node import Node
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations.certs import renew, rotate
from labtool.operations.certs.install import InstallStep
from labtool.operations.certs.renew import RenewalRequest
from labtool.operations.manual_changes import keys
from labtool.provision.providers import Provider

CONSOLE = Console(quiet=True)


class FakeLab:
    """A fake provider, installer and playbook that records every step in order."""

    def __init__(self, planned: Topology) -> None:
        self.planned = planned
        self.events: list[str] = []
        self.down: set[str] = set()
        self.serves = True
        self.interrupt_at = ""

    def states(self, topology: Topology) -> dict[str, str]:
        """Return each node's container state."""
        return {n.name: "exited" if n.name in self.down else "running" for n in topology.nodes}

    def install(self, step: InstallStep, node: Node, report: Callable[[str], None]) -> list[str]:
        """Record an installation, and raise KeyboardInterrupt at the configured step."""
        report("installing")
        stage = step.store.rotation.stage.value if step.store.rotation else ""
        mode = "" if step.wait_for_ready else "without waiting"
        self.events.append(" ".join(part for part in (node.name, stage, mode) if part))
        if self.events[-1] == self.interrupt_at:
            self.interrupt_at = ""
            raise KeyboardInterrupt
        return []

    def recorder(self, what: str) -> Callable[..., Any]:
        """Return a stub that records its calls under the name `what`."""

        def stub(*_: object, **__: object) -> Any:
            self.events.append(what)
            return self

        return stub

    def start(self) -> FakeLab:
        """Stand in for `Playbook.start`."""
        return self

    def follow(self, *_: object) -> None:
        """Do nothing in place of following a playbook's progress."""


@pytest.fixture
def fake_lab(planned: Topology, store: Store, monkeypatch: pytest.MonkeyPatch) -> FakeLab:
    """A ready lab with fake nodes, a real PKI store and a real state directory."""
    fake = FakeLab(planned)
    assert store.directory.exists()
    monkeypatch.setattr(keys, "collect", lambda *_: None)
    monkeypatch.setattr(alarms, "active_alarms", lambda _: ())
    monkeypatch.setattr(quorum, "reject_if_lost", lambda _: None)
    monkeypatch.setattr(renew, "install_on_node", fake.install)
    monkeypatch.setattr(
        renew, "wait_for_kubelet_connection", lambda _, node: fake.recorder(f"reach {node.name}")()
    )
    monkeypatch.setattr(rotate, "install_on_node", fake.install)
    monkeypatch.setattr(readiness, "api_servers_ready", lambda _: fake.serves)
    monkeypatch.setattr(readiness, "wait_ready", fake.recorder("ready"))
    monkeypatch.setattr(user_config, "refresh", fake.recorder("kubeconfig"))
    monkeypatch.setattr(rotate.leases, "release_abandoned", fake.recorder("leases"))
    monkeypatch.setattr(rotate, "Playbook", lambda *_: fake)
    for name in ("wait_for_root_ca", "restart", "remove_old_cas"):
        monkeypatch.setattr(restart_workloads, name, fake.recorder(name))
    monkeypatch.setattr(restart_workloads, "started_before", lambda *_: ["default/old"])
    return fake


def provider(world: FakeLab) -> Provider:
    """Cast the fake to a provider."""
    return cast("Provider", world)


def run(world: FakeLab, request: RenewalRequest) -> dict[str, list[str]]:
    """Run the equivalent of `labtool certs renew`."""
    return renew.renew(world.planned, provider(world), CONSOLE, request)


def serials(store: Store, leaves: dict[str, dict[str, CertSpec]]) -> dict[str, int]:
    """Return the serial number of every stored leaf certificate, by `node/name`."""
    stored = {
        f"{m}/{n}": store.stored_leaf(m, leaf)
        for m, named in leaves.items()
        for n, leaf in named.items()
    }
    return {
        k: x509.load_pem_x509_certificate(p.certificate).serial_number
        for k, p in stored.items()
        if p
    }


@pytest.fixture
def populated_store(store: Store, leaves: dict[str, dict[str, CertSpec]]) -> Store:
    """A store whose leaf certificates were all issued yesterday, before any renewal began."""
    expires = dt.datetime.now(dt.UTC) + dt.timedelta(days=364)
    for node, named in leaves.items():
        for leaf in named.values():
            store.issue(node, leaf, expires)
    return store


def test_certs_renew_reissues_all_leaves_node_by_node(
    fake_lab: FakeLab, populated_store: Store, leaves: dict[str, dict[str, CertSpec]]
) -> None:
    """The order is control-plane nodes, workers, the user's kubeconfig and a readiness check."""
    before = serials(populated_store, leaves)
    renewed = run(fake_lab, RenewalRequest())
    assert fake_lab.events == ["m1", "m2", "m3", "w1", "kubeconfig", "ready"]
    after = serials(populated_store, leaves)
    assert all(after[key] != before[key] for key in before)
    assert sum(map(len, renewed.values())) == len(before)
    assert not (populated_store.directory / "renewal.json").exists()
    assert populated_store.aged_leaves() == []


def test_certs_renew_restarts_only_addons_that_mount_certificates(fake_lab: FakeLab) -> None:
    """Such pods keep the files that they started with. Other add-ons are not restarted."""
    before = fake_lab.planned
    fake_lab.planned = with_addons(before, ["metrics"])
    run(fake_lab, RenewalRequest(nodes=("m1",)))
    assert "restart" not in fake_lab.events
    fake_lab.planned = with_addons(before, ["metrics", "monitoring"])
    run(fake_lab, RenewalRequest(nodes=("m1",)))
    assert fake_lab.events[-1] == "restart"


def test_certs_renew_reissues_shell_admin_certificate(fake_lab, populated_store):
    old = populated_store.issue(
        "w1", renew.SHELL_ADMIN, dt.datetime.now(dt.UTC) + dt.timedelta(days=60)
    )
    run(fake_lab, RenewalRequest())
    assert populated_store.stored_leaf("w1", renew.SHELL_ADMIN) != old


def test_certs_renew_reissues_only_selected_certificates_and_nodes(
    fake_lab: FakeLab, populated_store: Store, leaves: dict[str, dict[str, CertSpec]]
) -> None:
    before = serials(populated_store, leaves)
    run(fake_lab, RenewalRequest(("etcd-peer", "apiserver"), ("m2", "w1")))
    after = serials(populated_store, leaves)
    assert {k for k in after if after[k] != before[k]} == {"m2/etcd-peer", "m2/apiserver"}
    assert fake_lab.events == ["m2", "ready"]


@pytest.mark.parametrize("renewal", [RenewalRequest(("no-such",)), RenewalRequest((), ("m9",))])
def test_certs_renew_rejects_unknown_certificate_or_node(
    renewal: RenewalRequest, fake_lab: FakeLab
) -> None:
    """The error lists the valid names, and nothing is changed."""
    with pytest.raises(UsageError, match=r"no-such|m9") as failed:
        run(fake_lab, renewal)
    assert "etcd-peer" in failed.value.cause or "m1, m2" in failed.value.cause
    assert fake_lab.events == []


def test_certs_renew_reports_stopped_node_before_issuing_anything(
    fake_lab: FakeLab, populated_store: Store, leaves: dict[str, dict[str, CertSpec]]
) -> None:
    """Renewing only the other nodes still works."""
    fake_lab.down = {"m2"}
    before = serials(populated_store, leaves)
    with pytest.raises(UsageError, match="cannot reach m2 in lab lab"):
        run(fake_lab, RenewalRequest())
    assert serials(populated_store, leaves) == before
    run(fake_lab, RenewalRequest((), ("m1",)))
    assert fake_lab.events == ["m1", "ready"]


def test_interrupted_certificate_renewal_resumes_without_reissuing(
    fake_lab: FakeLab, populated_store: Store, leaves: dict[str, dict[str, CertSpec]]
) -> None:
    """Certificates that were already issued are installed again but not reissued."""
    fake_lab.interrupt_at = "m2"
    with pytest.raises(KeyboardInterrupt):
        run(fake_lab, RenewalRequest())
    interrupted = serials(populated_store, leaves)
    renewed = run(fake_lab, RenewalRequest())
    assert {node: len(issued) for node, issued in renewed.items()} == {
        "m1": 0, "m2": 0, "m3": 13, "w1": 2, "host": 1
    }  # fmt: skip
    final = serials(populated_store, leaves)
    assert all((final[k] == interrupted[k]) is k.startswith(("m1/", "m2/")) for k in final)


def test_different_certs_request_replaces_interrupted_renewal(
    fake_lab: FakeLab, populated_store: Store, leaves: dict[str, dict[str, CertSpec]]
) -> None:
    fake_lab.interrupt_at = "m1"
    with pytest.raises(KeyboardInterrupt):
        run(fake_lab, RenewalRequest())
    renewed = run(fake_lab, RenewalRequest(("apiserver",), days=3.0))
    assert list(renewed.values()) == [["apiserver"]] * 3
    assert (
        len([a for a in populated_store.aged_leaves() if "apiserver" in a and "client" not in a])
        == 3
    )


def test_certs_renew_does_not_wait_between_nodes_if_lab_is_down(fake_lab: FakeLab) -> None:
    """A node may need the next node's certificates before it can become ready."""
    fake_lab.serves = False
    run(fake_lab, RenewalRequest(("etcd-peer",)))
    assert fake_lab.events == [
        "m1 without waiting",
        "m2 without waiting",
        "m3 without waiting",
        "ready",
        *KUBELET_CHECKS,
    ]


def test_certs_renew_skips_readiness_wait_during_etcd_member_replacement(fake_lab: FakeLab) -> None:
    """An API server stays unready until the replacement finishes, which needs the certificates."""
    operations.record("lab", OperationKind.MEMBER, {"member": "m2"})
    fake_lab.serves = False
    run(fake_lab, RenewalRequest(("etcd-peer",)))
    assert fake_lab.events == ["m1 without waiting", "m2 without waiting", "m3 without waiting"]
    assert [operation.kind for operation in operations.unfinished("lab")] == [OperationKind.MEMBER]
    fake_lab.planned = with_addons(fake_lab.planned, ["monitoring"])
    run(fake_lab, RenewalRequest(("etcd-peer",)))
    assert operations.find("lab", OperationKind.RENEWAL), "pods still have the old certificates"


def test_expiring_certificates_on_purpose_skips_readiness_wait(fake_lab: FakeLab) -> None:
    """The purpose of the command is to break the lab."""
    run(fake_lab, RenewalRequest((), ("m1", "host"), days=0.0))
    assert fake_lab.events == ["m1 without waiting", "kubeconfig"]


KUBELET_CHECKS = ("reach m1", "reach m2", "reach m3")


# -- CAs ---------------------------------------------------------------------------------


def rotate_ca(world: FakeLab, name: str = "all") -> list[str]:
    """Run the equivalent of `labtool certs renew --ca NAME`."""
    return rotate.rotate(world.planned, provider(world), CONSOLE, name)


NODE_ORDER = ("lb1", "m1", "m2", "m3", "w1")
PUBLISHED = ["kubeconfig", "leases", "wait_for_root_ca", "restart"]
ALL_STEPS = [
    *(f"{n} trust" for n in NODE_ORDER), *PUBLISHED,
    *(f"{n} leaves" for n in NODE_ORDER[1:]), "kubeconfig",
    *(f"{n} drop" for n in NODE_ORDER), *PUBLISHED, "remove_old_cas",
    "ready",
]  # fmt: skip


def test_ca_rotation_completes_each_stage_on_all_nodes_before_the_next(
    fake_lab: FakeLab, populated_store: Store
) -> None:
    assert rotate_ca(fake_lab) == ["default/old"]
    assert fake_lab.events == ALL_STEPS
    assert Store(populated_store.directory).rotation is None
    assert populated_store.stored_leaf(
        "w1", renew.all_leaves(fake_lab.planned)["w1"]["kubelet-client"]
    )


@pytest.mark.parametrize(
    "interrupt_at", ["lb1 trust", "m2 trust", "m1 leaves", "m3 leaves", "w1 drop"]
)
def test_interrupted_ca_rotation_resumes_at_its_stage(
    interrupt_at: str, fake_lab: FakeLab, populated_store: Store
) -> None:
    fake_lab.interrupt_at = interrupt_at
    with pytest.raises(KeyboardInterrupt):
        rotate_ca(fake_lab, "kubernetes")
    stage = Stage(interrupt_at.split()[1])
    rotation = Store(populated_store.directory).rotation
    assert rotation == Rotation(("ca",), stage, rotation.since if rotation else 0)
    fake_lab.events.clear()
    rotate_ca(fake_lab, "kubernetes")
    first = next(n for n, event in enumerate(ALL_STEPS) if event.endswith(stage.value))
    assert fake_lab.events == ALL_STEPS[first:]
    assert Store(populated_store.directory).rotation is None


def test_ca_rotation_is_rejected_while_another_ca_is_being_rotated(
    fake_lab: FakeLab, populated_store: Store
) -> None:
    fake_lab.interrupt_at = "m1 trust"
    with pytest.raises(KeyboardInterrupt):
        rotate_ca(fake_lab, "etcd")
    with pytest.raises(UsageError) as raised:
        rotate_ca(fake_lab, "all")
    assert raised.value.next_step == "labtool certs renew lab --ca etcd"


def test_worker_added_during_ca_rotation_gets_new_client_certificate(
    fake_lab: FakeLab, store: Store
) -> None:
    """Its bootstrapped certificate was signed by the CA that is being retired."""
    fake_lab.interrupt_at = "m1 leaves"
    with pytest.raises(KeyboardInterrupt):
        rotate_ca(fake_lab, "kubernetes")
    shutil.rmtree(store.directory / "nodes" / "w1")
    rotate_ca(fake_lab, "kubernetes")
    assert store.stored_leaf("w1", identity_leaves("w1")["kubelet.conf"])


def test_etcd_ca_rotation_does_not_update_configmaps_or_pods(
    fake_lab: FakeLab, populated_store: Store
) -> None:
    """No ConfigMap contains the etcd CA."""
    rotate_ca(fake_lab, "etcd")
    assert not {"wait_for_root_ca", "restart", "remove_old_cas"} & {*fake_lab.events}


def test_ca_rotation_is_rejected_if_lab_is_not_ready(fake_lab: FakeLab, store: Store) -> None:
    """A rotation would obscure why the lab is not ready."""
    fake_lab.serves = False
    with pytest.raises(LabtoolError, match="is not ready"):
        rotate_ca(fake_lab)
    assert Store(store.directory).rotation is None


def test_opening_pki_store_fails_without_state_directory(planned: Topology) -> None:
    with pytest.raises(LabtoolError, match="state directory is missing"):
        renew.open_store(planned)
    assert not (lab.state(planned) / "pki").exists()


def test_certs_renew_and_ca_rotation_first_collect_manually_replaced_keys(fake_lab, monkeypatch):
    monkeypatch.setattr(keys, "collect", mock.Mock(side_effect=LabtoolError("mine")))
    with pytest.raises(LabtoolError, match="mine"):
        run(fake_lab, RenewalRequest())
    with pytest.raises(LabtoolError, match="mine"):
        rotate_ca(fake_lab)
    assert fake_lab.events == []
