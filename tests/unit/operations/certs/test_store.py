"""Tests the PKI store's named leaf certificates, chosen expiry dates and CA rotation stages."""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from labtool.model import pki
from labtool.model.pki import CertSpec, Store
from labtool.model.pki.cert_specs import node_leaves
from labtool.model.pki.certificates import issued_at
from labtool.model.pki.consumers import USES, read_at_start
from labtool.model.pki.rotation import AUTHORITIES, Rotation, Stage, signing_pair
from labtool.model.pki.user_access import SHELL_ADMIN
from labtool.model.pki.x509_info import days_left, signed_by
from labtool.model.plan.components import COMPONENTS
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.certs.inspection import SERVING_CERTS
from labtool.operations.certs.rows import leaf_path
from labtool.provision.ansible import inventory

Leaves = dict[str, dict[str, CertSpec]]


def load(pem: bytes) -> x509.Certificate:
    """Parse the first certificate in PEM data."""
    return x509.load_pem_x509_certificate(pem)


def variables(planned: Topology, name: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the inventory's `lab` and `node` variables for a node."""
    built = inventory.build(planned, lab.state(planned))["all"]
    return built["vars"]["lab"], built["hosts"][planned.node(name).machine]["node"]


def files(store: Store, planned: Topology, name: str) -> dict[str, bytes]:
    """Return the content of a node's PKI files, by path."""
    return {f.path: f.content for f in pki.node_files(store, *variables(planned, name))}


@pytest.mark.parametrize("name", ["m1", "w1", "lb1"])
def test_listed_leaf_certificates_match_those_installed_on_node(
    name: str, store: Store, planned: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    requested: list[CertSpec] = []
    real = Store.leaf
    monkeypatch.setattr(
        Store, "leaf", lambda s, n, leaf: requested.append(leaf) or real(s, n, leaf)
    )
    named = node_leaves(*variables(planned, name))
    if name == "w1":  # a worker uses its bootstrapped certificate until the first renewal
        store.issue(name, named["kubelet-client"])
    files(store, planned, name)
    assert set(requested) - {SHELL_ADMIN} == set(named.values())


def test_leaf_certificate_names_are_kubeadms_plus_two_for_the_kubelet(leaves: Leaves) -> None:
    assert set(leaves["m1"]) == {
        "admin.conf", "apiserver", "apiserver-etcd-client", "apiserver-kubelet-client",
        "controller-manager.conf", "etcd-healthcheck-client", "etcd-peer", "etcd-server",
        "front-proxy-client", "scheduler.conf", "super-admin.conf",
        "kubelet-client", "kubelet-server",
    }  # fmt: skip
    assert set(leaves["w1"]) == {"kubelet-client", "kubelet-server"}
    assert list(leaves) == ["m1", "m2", "m3", "w1", "host"]


def test_certificate_consumer_table_covers_all_leaves_and_only_known_components(
    leaves: Leaves,
) -> None:
    assert {leaf_path(n, leaf) for n, leaf in leaves["m1"].items()} <= set(USES)
    assert set(SERVING_CERTS.values()) <= set(USES)
    known = {c.name for c in COMPONENTS} | {"kubectl", "etcdctl"}
    assert {name for uses in USES.values() for name in uses} <= known
    assert read_at_start("kube-scheduler") == ("/etc/kubernetes/scheduler.conf",)


def test_reissuing_leaf_certificate_changes_only_its_files_and_keeps_mode_0600(
    store: Store, planned: Topology, leaves: Leaves
) -> None:
    before = files(store, planned, "m1")
    store.issue("m1", leaves["m1"]["apiserver"])
    after = files(store, planned, "m1")
    changed = {path for path in after if after[path] != before[path]}
    assert changed == {f"/etc/kubernetes/pki/apiserver.{suffix}" for suffix in ("crt", "key")}
    for path in store.directory.rglob("*"):
        if path.is_file() and path.name != ".lock":
            assert path.stat().st_mode & 0o777 == 0o600, path


@pytest.mark.parametrize("days", [5, -3])
def test_certificate_with_chosen_expiry_is_kept_until_explicitly_reissued(
    days: int, store: Store, leaves: Leaves
) -> None:
    """`create` also reads the store, and must not undo `certs age`."""
    leaf = leaves["m1"]["etcd-peer"]
    aged = store.issue("m1", leaf, dt.datetime.now(dt.UTC) + dt.timedelta(days=days))
    certificate = load(aged.certificate)
    assert days_left(certificate) == pytest.approx(days, abs=0.01)
    assert certificate.not_valid_before_utc < dt.datetime.now(dt.UTC) - dt.timedelta(days=300)
    assert Store(store.directory).leaf("m1", leaf) == aged
    assert store.aged_leaves() == ["m1/etc_kubernetes_pki_etcd_peer"]
    fresh = store.issue("m1", leaf)
    assert Store(store.directory).leaf("m1", leaf) == fresh
    assert store.aged_leaves() == []
    assert days_left(load(fresh.certificate)) > 360
    assert issued_at(load(fresh.certificate)) <= dt.datetime.now(dt.UTC)


def test_certificate_with_chosen_expiry_is_replaced_if_its_sans_are_wrong(store: Store) -> None:
    leaf, wider = (
        CertSpec("/x", "ca", "x", names=("a",)),
        CertSpec("/x", "ca", "x", names=("a", "b")),
    )
    aged = store.issue("m1", leaf, dt.datetime.now(dt.UTC))
    assert store.leaf("m1", wider) != aged
    assert store.aged_leaves() == []


def test_pki_store_recovers_from_interrupted_leaf_write(
    store: Store, leaves: Leaves, monkeypatch: pytest.MonkeyPatch
) -> None:
    leaf = leaves["m1"]["apiserver"]
    store.issue("m1", leaf)
    real, written = Path.replace, []

    def interrupt_second_write(self: Path, target: Path) -> Path:
        written.append(target)
        if len(written) == 2:
            raise KeyboardInterrupt
        return real(self, target)

    with monkeypatch.context() as patched:
        patched.setattr(Path, "replace", interrupt_second_write)
        with pytest.raises(KeyboardInterrupt):
            store.issue("m1", leaf)
    pair = store.leaf("m1", leaf)
    assert store.leaf("m1", leaf) == pair


# -- rotation ----------------------------------------------------------------------------


def pems(data: bytes) -> list[x509.Certificate]:
    """Parse all certificates in PEM data."""
    return x509.load_pem_x509_certificates(data)


def test_ca_rotation_stages_produce_expected_trust_bundles_and_signers(
    store: Store, planned: Topology
) -> None:
    """The files of each stage must trust the certificates of the previous stage."""
    old = {name: load(store.authority(name).certificate) for name in AUTHORITIES}
    first = files(store, planned, "m1")
    trust = store.set_rotation(Rotation(tuple(AUTHORITIES), Stage.TRUST, 0.0))
    installed = files(trust, planned, "m1")
    new = {name: pems(trust.authority(name).certificate)[1] for name in AUTHORITIES}
    leaf = "/etc/kubernetes/pki/apiserver"
    assert pems(installed["/etc/kubernetes/pki/ca.crt"]) == [old["ca"], new["ca"]]
    assert installed[f"{leaf}.crt"] == first[f"{leaf}.crt"]
    assert installed["/etc/kubernetes/pki/ca.key"] == first["/etc/kubernetes/pki/ca.key"]
    assert pems(installed["/etc/kubernetes/pki/ca-signing.crt"]) == [old["ca"]]

    leaves = trust.set_rotation(Rotation(tuple(AUTHORITIES), Stage.LEAVES, 0.0))
    installed = files(leaves, planned, "m1")
    assert pems(installed["/etc/kubernetes/pki/ca.crt"]) == [old["ca"], new["ca"]]
    assert signed_by(load(installed[f"{leaf}.crt"]), new["ca"])
    assert pems(installed["/etc/kubernetes/pki/ca-signing.crt"]) == [new["ca"]]
    assert signed_by(load(installed["/etc/kubernetes/pki/etcd/peer.crt"]), new["etcd-ca"])

    drop = leaves.set_rotation(Rotation(tuple(AUTHORITIES), Stage.DROP, 0.0))
    last = files(drop, planned, "m1")
    assert pems(last["/etc/kubernetes/pki/ca.crt"]) == [new["ca"]]
    assert last[f"{leaf}.crt"] == installed[f"{leaf}.crt"]
    assert "/etc/kubernetes/pki/ca-signing.crt" not in last
    finished = drop.set_rotation(None)
    assert finished.rotation is None
    assert files(finished, planned, "m1") == last
    assert not list(finished.directory.glob("*-next*"))


def test_pki_store_opened_before_ca_rotation_advances_it_with_same_new_ca(store: Store) -> None:
    """The CA that signs must be the one that the nodes already trust."""
    trusted = store.set_rotation(Rotation(("etcd-ca",), Stage.TRUST, 0.0)).authority("etcd-ca")
    for stage in (Stage.LEAVES, Stage.DROP):
        advanced = store.set_rotation(Rotation(("etcd-ca",), stage, 0.0))
        assert load(advanced.signing("etcd-ca").certificate) == pems(trusted.certificate)[1]


@pytest.mark.parametrize("stage", list(Stage))
def test_reopened_pki_store_has_same_ca_rotation_state_in_every_stage(
    stage: Stage, store: Store
) -> None:
    """Ansible's workers open the store separately, and must see the same state."""
    rotating = store.set_rotation(Rotation(("ca",), stage, 1.5))
    reopened = Store(store.directory)
    assert reopened.rotation == rotating.rotation == Rotation(("ca",), stage, 1.5)
    for name in AUTHORITIES:
        assert reopened.authority(name) == rotating.authority(name)
        assert reopened.signing(name) == rotating.signing(name)
    assert signing_pair(store.directory) == ("ca" if stage is Stage.DROP else "ca-signing")


def test_rotating_one_ca_leaves_other_cas_unchanged(store: Store) -> None:
    before = {name: store.authority(name) for name in AUTHORITIES}
    rotating = store.set_rotation(Rotation(("etcd-ca",), Stage.LEAVES, 0.0))
    changed = {name for name in AUTHORITIES if rotating.authority(name) != before[name]}
    assert changed == {"etcd-ca"}
    assert signing_pair(store.directory) == "ca"


def test_new_ca_rotation_does_not_reuse_leftover_next_ca(store: Store) -> None:
    dropped = store.set_rotation(Rotation(("ca",), Stage.DROP, 0.0))
    (dropped.directory / "rotation.json").unlink()
    reopened = Store(dropped.directory)
    current = pems(reopened.authority("ca").certificate)
    rotating = reopened.set_rotation(Rotation(("ca",), Stage.TRUST, 1.0))
    old, new = pems(rotating.authority("ca").certificate)
    assert [old] == current
    assert new != old
