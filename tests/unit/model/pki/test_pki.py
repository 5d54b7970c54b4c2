"""Tests that the generated PKI is complete, matches kubeadm's and is reused between runs."""

from __future__ import annotations

import base64
import datetime as dt
import ipaddress
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import UsageError
from labtool.model import pki
from labtool.model.pki import CertSpec, Store, certificates, store
from labtool.model.pki.rotation import Rotation, Stage
from labtool.model.plan.topology import Topology
from labtool.model.render import NodeFile
from labtool.provision.ansible import inventory
from tests.helpers.plans import plan

PKI = "/etc/kubernetes/pki"
needs_openssl = pytest.mark.skipif(shutil.which("openssl") is None, reason="no openssl here")
# cmd/kubeadm/app/constants/constants.go: file, common name, organization, usages.
SERVER, CLIENT = ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH
KUBEADM = {
    "apiserver": ("kube-apiserver", "", {SERVER}),
    "apiserver-kubelet-client": ("kube-apiserver-kubelet-client", "", {CLIENT}),
    "apiserver-etcd-client": ("kube-apiserver-etcd-client", "", {CLIENT}),
    "front-proxy-client": ("front-proxy-client", "", {CLIENT}),
    "etcd/server": ("m1", "", {SERVER, CLIENT}),
    "etcd/peer": ("m1", "", {SERVER, CLIENT}),
    "etcd/healthcheck-client": ("kube-etcd-healthcheck-client", "", {CLIENT}),
}
KUBECONFIGS = {
    "admin.conf": ("kubernetes-admin", "kubeadm:cluster-admins"),
    "super-admin.conf": ("kubernetes-super-admin", "system:masters"),
    "controller-manager.conf": ("system:kube-controller-manager", ""),
    "scheduler.conf": ("system:kube-scheduler", ""),
}


def plan_lab(topology: str = "3-master-1-worker", **overrides: object) -> Topology:
    """Return the topology of a lab named `lab`."""
    return plan(topology, name="lab", **overrides)


def files_of(store: Store, planned: Topology, name: str, state: Path) -> dict[str, NodeFile]:
    """Return the files that the pki role installs on a node, by path."""
    built = inventory.build(planned, state)["all"]
    node = built["hosts"][planned.node(name).machine]["node"]
    files = pki.node_files(store, built["vars"]["lab"], node)
    assert len({f.path for f in files}) == len(files)
    # The user's credentials are covered by test_user_access.py.
    return {
        f.path: f
        for f in files
        if not f.path.startswith(("/etc/ssh/", "/root/", "/var/lib/labtool/"))
    }


def certificate(file: NodeFile | bytes) -> x509.Certificate:
    """Parse the first certificate in a file."""
    return x509.load_pem_x509_certificate(file if isinstance(file, bytes) else file.content)


def names(cert: x509.Certificate) -> set[str]:
    """Return a certificate's subjectAltNames as strings."""
    sans = cert.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return {str(name.value) for name in sans}


def attribute(cert: x509.Certificate, oid: x509.ObjectIdentifier) -> str:
    """Return one attribute of the subject, or an empty string."""
    return "".join(str(a.value) for a in cert.subject.get_attributes_for_oid(oid))


def user(file: NodeFile) -> dict[str, str]:
    """Return the user of a kubeconfig."""
    (entry,) = yaml.safe_load(file.content)["users"]
    return dict(entry["user"])


def server(file: NodeFile) -> str:
    """Return the server of a kubeconfig."""
    return str(yaml.safe_load(file.content)["clusters"][0]["cluster"]["server"])


def snapshot(directory: Path) -> dict[str, tuple[bytes, int]]:
    """Return the content and modification time of every file in a store."""
    return {
        str(p.relative_to(directory)): (p.read_bytes(), p.stat().st_mtime_ns)
        for p in directory.rglob("*")
        if p.is_file() and p.name != ".lock"
    }


@pytest.fixture(scope="module")
def generated(tmp_path_factory: pytest.TempPathFactory) -> tuple[Store, Topology, dict[str, Any]]:
    """A shared, read-only store, its topology and the files of every node."""
    state = tmp_path_factory.mktemp("state")
    store, planned = Store(state / "pki"), plan_lab()
    return store, planned, {n.name: files_of(store, planned, n.name, state) for n in planned.nodes}


@pytest.fixture(scope="module")
def m1(generated: tuple[Store, Topology, dict[str, Any]]) -> dict[str, NodeFile]:
    """The files of the first control-plane node."""
    return dict(generated[2]["m1"])


@pytest.mark.parametrize("name", KUBEADM)
def test_leaf_certificate_subjects_and_usages_match_kubeadm(
    name: str, m1: dict[str, NodeFile]
) -> None:
    """`kubeadm certs check-expiration` must recognize them."""
    common_name, organization, usages = KUBEADM[name]
    cert = certificate(m1[f"{PKI}/{name}.crt"])
    assert attribute(cert, NameOID.COMMON_NAME) == common_name
    assert attribute(cert, NameOID.ORGANIZATION_NAME) == organization
    actual_usages = cert.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert set(actual_usages) == usages


@pytest.mark.parametrize("name", KUBECONFIGS)
def test_kubeconfig_identities_and_servers_match_kubeadm(
    name: str, m1: dict[str, NodeFile]
) -> None:
    """Components use the local API server, and administrators use the load balancer."""
    file = m1[f"/etc/kubernetes/{name}"]
    cert = certificate(base64.b64decode(user(file)["client-certificate-data"]))
    assert attribute(cert, NameOID.COMMON_NAME) == KUBECONFIGS[name][0]
    assert attribute(cert, NameOID.ORGANIZATION_NAME) == KUBECONFIGS[name][1]
    balancer, local = "https://172.30.0.6:6443", "https://172.30.0.11:6443"
    assert server(file) == (balancer if "admin" in name else local)
    assert file.mode == 0o600


def test_control_plane_node_gets_exactly_kubeadms_pki_files(m1: dict[str, NodeFile]) -> None:
    pairs = [*KUBEADM, "ca", "etcd/ca", "front-proxy-ca"]
    expected = {f"{PKI}/{name}{suffix}" for name in pairs for suffix in (".crt", ".key")}
    expected |= {f"{PKI}/sa.pub", f"{PKI}/sa.key", "/etc/kubernetes/kubelet.conf"}
    expected |= {f"/etc/kubernetes/{name}" for name in KUBECONFIGS}
    assert {path for path in m1 if path.startswith("/etc/")} == expected


def test_control_plane_kubelet_gets_rotatable_client_certificate(
    m1: dict[str, NodeFile],
) -> None:
    """The kubelet rotates the certificate itself, so the symlink is written only once."""
    current = m1["/var/lib/kubelet/pki/kubelet-client-current.pem"]
    assert user(m1["/etc/kubernetes/kubelet.conf"])["client-certificate"] == current.path
    first = m1[current.link]
    assert current.once
    assert not first.once
    cert = certificate(first)
    assert attribute(cert, NameOID.COMMON_NAME) == "system:node:m1"
    assert attribute(cert, NameOID.ORGANIZATION_NAME) == "system:nodes"


def test_worker_gets_only_its_own_key_and_bootstrap_kubeconfig(
    generated: tuple[Store, Topology, dict[str, Any]],
) -> None:
    """A worker joins with the bootstrap token, and the CA key stays on the control plane."""
    store, _, trees = generated
    worker = trees["w1"]
    assert set(worker) == {
        f"{PKI}/ca.crt",
        "/var/lib/kubelet/pki/kubelet.crt",
        "/var/lib/kubelet/pki/kubelet.key",
        "/etc/kubernetes/bootstrap-kubelet.conf",
    }
    bootstrap = worker["/etc/kubernetes/bootstrap-kubelet.conf"]
    token = f"{store.secrets['bootstrap_token_id']}.{store.secrets['bootstrap_token_secret']}"
    assert user(bootstrap) == {"token": token}
    assert server(bootstrap) == "https://172.30.0.6:6443"
    assert bootstrap.mode == 0o600
    assert set(trees["lb1"]) == {"/etc/haproxy/ca.crt"}


def test_external_etcd_keys_stay_off_control_plane_nodes(tmp_path: Path) -> None:
    """As in kubeadm's external etcd guide, control-plane nodes get only the client key."""
    store, planned = Store(tmp_path / "pki"), plan_lab("3-master-3-etcd")
    member = files_of(store, planned, "e2", tmp_path)
    pairs = ("server", "peer", "healthcheck-client")
    expected = {f"{PKI}/etcd/{name}{suffix}" for name in pairs for suffix in (".crt", ".key")}
    assert set(member) == {*expected, f"{PKI}/etcd/ca.crt"}
    for name in ("server", "peer"):
        cert = certificate(member[f"{PKI}/etcd/{name}.crt"])
        assert names(cert) == {"e2", "localhost", "172.30.0.22", "127.0.0.1", "::1"}
        assert attribute(cert, NameOID.COMMON_NAME) == "e2"
    master = files_of(store, planned, "m1", tmp_path)
    etcd_files = {path for path in master if "etcd" in path}
    client = f"{PKI}/apiserver-etcd-client"
    assert etcd_files == {f"{client}.crt", f"{client}.key", f"{PKI}/etcd/ca.crt"}
    assert master[f"{PKI}/etcd/ca.crt"] == member[f"{PKI}/etcd/ca.crt"]


def test_private_keys_on_nodes_have_mode_0600(
    generated: tuple[Store, Topology, dict[str, Any]],
) -> None:
    """This includes keys embedded in kubeconfigs."""
    for tree in generated[2].values():
        for file in tree.values():
            if b"PRIVATE KEY" in file.content or b"client-key-data" in file.content:
                assert file.mode == 0o600, file.path


def test_pki_store_is_accessible_only_to_its_owner(
    generated: tuple[Store, Topology, dict[str, Any]],
) -> None:
    directory = generated[0].directory
    for path in (directory, *directory.rglob("*")):
        if path.name != ".lock":
            assert path.stat().st_mode & 0o777 == (0o700 if path.is_dir() else 0o600), path


def test_api_server_certificate_covers_every_endpoint(
    generated: tuple[Store, Topology, dict[str, Any]],
) -> None:
    """These are the load balancer, each control-plane node, loopback and the Service."""
    _, planned, trees = generated
    expected = {n.address for n in (*planned.masters, *planned.balancers)}
    expected |= {n.name for n in (*planned.masters, *planned.balancers)}
    expected |= {"127.0.0.1", "localhost", planned.api_service_address, "kubernetes"}
    expected |= {
        "kubernetes.default.svc.cluster.local",
        "kubernetes.default",
        "kubernetes.default.svc",
    }
    for master in planned.masters:
        assert names(certificate(trees[master.name][f"{PKI}/apiserver.crt"])) == expected


def test_etcd_certificates_cover_node_address_and_loopback(m1: dict[str, NodeFile]) -> None:
    for name in ("server", "peer"):
        expected = {"m1", "localhost", "172.30.0.11", "127.0.0.1", "::1"}
        assert names(certificate(m1[f"{PKI}/etcd/{name}.crt"])) == expected


def openssl_verifies(ca: Path, leaf: Path, purpose: str) -> bool:
    """Return whether OpenSSL accepts a certificate for a purpose."""
    argv = ("openssl", "verify", "-x509_strict", "-purpose", purpose, "-no-CApath")
    result = subprocess.run([*argv, "-CAfile", ca, leaf], capture_output=True, check=False)
    return result.returncode == 0


@needs_openssl
def test_openssl_verifies_certificate_chains(m1: dict[str, NodeFile], tmp_path: Path) -> None:
    """An independent library must accept each leaf only for its own CA and purposes."""
    root = tmp_path / "node"
    for file in m1.values():
        if not file.link:
            target = root / file.path.lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(file.content)
    chains = {
        "ca": ["apiserver", "apiserver-kubelet-client", "../../../var/lib/kubelet/pki/kubelet"],
        "etcd/ca": ["apiserver-etcd-client", "etcd/server", "etcd/peer", "etcd/healthcheck-client"],
        "front-proxy-ca": ["front-proxy-client"],
    }
    pki_dir = root / PKI.lstrip("/")

    def verifies(ca: str, leaf: str, purpose: str) -> bool:
        return openssl_verifies(pki_dir / f"{ca}.crt", pki_dir / f"{leaf}.crt", purpose)

    for ca, leaves in chains.items():
        for leaf in leaves:
            usages = certificate((pki_dir / f"{leaf}.crt").read_bytes()).extensions
            actual_usages = usages.get_extension_for_class(x509.ExtendedKeyUsage).value
            for usage, purpose in ((SERVER, "sslserver"), (CLIENT, "sslclient")):
                assert verifies(ca, leaf, purpose) is (usage in actual_usages), (leaf, purpose)
            for other in chains.keys() - {ca}:
                assert not verifies(other, leaf, "any")


def test_pki_keys_match_their_certificates(m1: dict[str, NodeFile]) -> None:
    """A leaf's authority key identifier must also match its CA."""
    for path, file in m1.items():
        if not path.endswith(".crt") or path.endswith("sa.crt"):
            continue
        key = serialization.load_pem_private_key(m1[path[:-4] + ".key"].content, password=None)
        assert certificate(file).public_key() == key.public_key()
    ca, leaf = certificate(m1[f"{PKI}/ca.crt"]), certificate(m1[f"{PKI}/apiserver.crt"])
    ca_key_id = ca.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value.digest
    authority_key_id = leaf.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
    assert authority_key_id.key_identifier == ca_key_id


def test_only_ca_certificates_may_sign(m1: dict[str, NodeFile]) -> None:
    for path, file in m1.items():
        if path.endswith(".crt"):
            extensions = certificate(file).extensions
            constraints = extensions.get_extension_for_class(x509.BasicConstraints)
            usage = extensions.get_extension_for_class(x509.KeyUsage).value
            authority = path.endswith("ca.crt")
            assert constraints.critical
            assert constraints.value.ca is usage.key_cert_sign is authority


def test_certificate_lifetimes_match_kubeadm_and_are_backdated(m1: dict[str, NodeFile]) -> None:
    """CAs last ten years and leaves one. Both are backdated by five minutes for slow clocks."""
    now = dt.datetime.now(dt.UTC)
    for name, days in (("ca", 3650), ("apiserver", 365), ("etcd/peer", 365)):
        cert = certificate(m1[f"{PKI}/{name}.crt"])
        life = cert.not_valid_after_utc - cert.not_valid_before_utc
        assert life == dt.timedelta(days=days)
        backdated_by = now - cert.not_valid_before_utc
        assert dt.timedelta(minutes=5) <= backdated_by < dt.timedelta(minutes=15)


def test_key_algorithm_selects_rsa_2048_or_ecdsa_p256(tmp_path: Path) -> None:
    """The service account key is always RSA."""
    for algorithm, kind in (("rsa", rsa.RSAPublicKey), ("ecdsa", ec.EllipticCurvePublicKey)):
        store = Store(tmp_path / algorithm, algorithm)
        leaf = store.leaf("m1", CertSpec("/x", "ca", "x"))
        key = certificate(leaf.certificate).public_key()
        assert isinstance(key, kind)
        assert key.key_size == {"rsa": 2048, "ecdsa": 256}[algorithm]
        account = serialization.load_pem_public_key(store.service_account().certificate)
        assert isinstance(account, rsa.RSAPublicKey)


@needs_openssl
def test_openssl_verifies_rsa_certificate_chain(tmp_path: Path) -> None:
    store = Store(tmp_path, "rsa")
    store.leaf("m1", CertSpec("/x", "ca", "x"))
    leaf = tmp_path / "nodes" / "m1" / "x.crt"
    assert openssl_verifies(tmp_path / "ca.crt", leaf, "sslclient")
    assert not openssl_verifies(tmp_path / "etcd-ca.crt", leaf, "sslclient")


# -- reuse of stored certificates --------------------------------------------------------


def test_second_pki_generation_rewrites_no_pki_files(tmp_path: Path) -> None:
    planned = plan_lab()

    def run() -> dict[str, dict[str, NodeFile]]:
        store = Store(tmp_path / "pki")
        pki.write_admin_kubeconfig(store, "lab", "https://127.0.0.1:6443")
        return {n.name: files_of(store, planned, n.name, tmp_path) for n in planned.nodes}

    first, before = run(), snapshot(tmp_path / "pki")
    assert run() == first
    assert snapshot(tmp_path / "pki") == before


def test_extra_san_reissues_only_api_server_certificates(tmp_path: Path) -> None:
    before, after = plan_lab(), plan_lab(pki={"extra_sans": ["lab.example", "203.0.113.7"]})
    changed = {}
    for name in ("m1", "m2", "w1"):
        old = files_of(Store(tmp_path / "pki"), before, name, tmp_path)
        new = files_of(Store(tmp_path / "pki"), after, name, tmp_path)
        changed[name] = {path for path, file in new.items() if file != old.get(path)}
        if name != "w1":
            assert {"lab.example", "203.0.113.7"} <= names(certificate(new[f"{PKI}/apiserver.crt"]))
    pair = {f"{PKI}/apiserver.crt", f"{PKI}/apiserver.key"}
    assert changed == {"m1": pair, "m2": pair, "w1": set()}


def test_leaf_certificate_is_reissued_only_within_renewal_window(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    leaf = CertSpec("/x", "ca", "x")
    monkeypatch.setattr(certificates, "LEAF_LIFE", dt.timedelta(days=31))
    first = Store(tmp_path).leaf("m1", leaf)
    assert Store(tmp_path).leaf("m1", leaf) == first
    monkeypatch.setattr(certificates, "RENEW_BEFORE", dt.timedelta(days=32))
    assert Store(tmp_path).leaf("m1", leaf) != first


def test_leaf_certificate_signed_by_previous_ca_is_reissued(tmp_path: Path) -> None:
    """This happens if the CA's files were lost."""
    leaf = CertSpec("/x", "ca", "x")
    first = Store(tmp_path).leaf("m1", leaf)
    (tmp_path / "ca.crt").unlink()
    store = Store(tmp_path)
    second = store.leaf("m1", leaf)
    assert second != first
    certificate(second.certificate).verify_directly_issued_by(
        certificate(store.authority("ca").certificate)
    )


@pytest.mark.parametrize(
    ("file", "content"),
    [("x.crt", b""), ("x.crt", b"-----BEGIN CERTIFICATE-----\n"), ("x.key", b"")],
)
def test_corrupt_certificate_or_key_is_reissued(file: str, content: bytes, tmp_path: Path) -> None:
    """A power failure can leave a certificate or key empty or truncated."""
    leaf = CertSpec("/x", "ca", "x")
    store = Store(tmp_path)
    first = store.leaf("m1", leaf)
    (tmp_path / "nodes" / "m1" / file).write_bytes(content)
    assert store.leaf("m1", leaf) != first


def test_irreplaceable_pki_files_are_fsynced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """CA keys, secrets and the rotation state are synced. Leaves can be reissued and are not."""
    synced: list[str] = []

    def fsync(handle: int) -> None:
        # The temporary file is named `.ca.key.` plus a random suffix.
        synced.append(Path(f"/proc/self/fd/{handle}").readlink().name[1:].rpartition(".")[0])

    monkeypatch.setattr(os, "fsync", fsync)
    new_store = Store(tmp_path)
    new_store.leaf("m1", CertSpec("/x", "ca", "x"))
    top_level_files = {path.name for path in tmp_path.iterdir() if path.is_file()} - {".lock"}
    assert {*synced} == top_level_files
    new_store.set_rotation(Rotation(("ca",), Stage.TRUST, 0))
    assert {"rotation.json", "ca-next.key"} <= {*synced}


def test_empty_ca_rotation_state_file_gives_clear_error(tmp_path: Path) -> None:
    """An older version may have left the file empty, in which case the signing CA is unknown."""
    directory = tmp_path / "lab" / "pki"
    Store(directory)
    (directory / "rotation.json").touch()
    with pytest.raises(
        UsageError, match="cannot read the state of an unfinished CA rotation"
    ) as error:
        Store(directory)
    assert "labtool saves list lab" in error.value.next_step


@pytest.mark.parametrize("suffix", [".crt", ".key"])
def test_missing_certificate_or_key_reissues_matching_pair(suffix: str, tmp_path: Path) -> None:
    leaf = CertSpec("/etc/x", "ca", "x")
    store = Store(tmp_path)
    first = store.leaf("m1", leaf)
    (tmp_path / "nodes" / "m1" / f"etc_x{suffix}").unlink()
    second = store.leaf("m1", leaf)
    assert second != first
    key = serialization.load_pem_private_key(second.key, password=None)
    assert certificate(second.certificate).public_key() == key.public_key()


def test_interrupted_pki_write_keeps_old_file_and_no_temporary_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    target = tmp_path / "a"
    store.write_private(target, b"old")

    def interrupted(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(Path, "replace", interrupted)
    with pytest.raises(KeyboardInterrupt):
        store.write_private(target, b"new")
    assert target.read_bytes() == b"old"
    assert os.listdir(tmp_path) == ["a"]  # noqa: PTH208 - names are enough


ADDRESSES = st.ip_addresses().map(str)
NAMES = st.from_regex(r"[a-z]([a-z0-9-]{0,20}[a-z0-9])?(\.[a-z]{2,8}){0,2}", fullmatch=True)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Store:
    """A store shared by the tests of spec matching."""
    return Store(tmp_path_factory.mktemp("pki"))


def _issue(store_: Store, leaf: CertSpec) -> bytes:
    ca = store_._cas[leaf.authority]
    return certificates.certificate_pem(certificates.issue(leaf, ca, certificates.new_key("ecdsa")))


def _matches(store_: Store, pem: bytes, leaf: CertSpec) -> bool:
    return certificates.matches_spec(pem, leaf, store_._cas[leaf.authority])


@settings(max_examples=30, deadline=None)
@given(st.lists(st.one_of(ADDRESSES, NAMES), unique=True, max_size=6), st.data())
def test_certificate_matches_spec_with_same_sans_in_any_order(
    shared: Store, sans: list[str], data: st.DataObject
) -> None:
    pem = _issue(shared, CertSpec("/x", "ca", "x", "", (SERVER,), tuple(sans)))
    order = data.draw(st.permutations(sans))
    assert _matches(shared, pem, CertSpec("/x", "ca", "x", "", (SERVER,), tuple(order)))
    if sans:
        fewer = CertSpec("/x", "ca", "x", "", (SERVER,), tuple(sans[1:]))
        assert not _matches(shared, pem, fewer)
        actual = names(certificate(pem))
        expected = {
            w if not w[0].isdigit() and ":" not in w else str(ipaddress.ip_address(w)) for w in sans
        }
        assert actual == expected


@pytest.mark.parametrize(
    "other",
    [
        CertSpec("/x", "ca", "y"),
        CertSpec("/x", "ca", "x", "group"),
        CertSpec("/x", "etcd-ca", "x"),
        CertSpec("/x", "ca", "x", "", (SERVER,)),
    ],
)
def test_certificate_does_not_match_other_subject_issuer_or_usage(
    other: CertSpec, shared: Store
) -> None:
    leaf = CertSpec("/x", "ca", "x")
    assert _matches(shared, _issue(shared, leaf), leaf)
    assert not _matches(shared, _issue(shared, leaf), other)


def test_admin_kubeconfig_uses_published_port_and_lab_specific_names(tmp_path: Path) -> None:
    """It has its own names, so that it merges into the user's kubeconfig without conflicts."""
    path = pki.write_admin_kubeconfig(Store(tmp_path), "lab", "https://127.0.0.1:40123")
    config = yaml.safe_load(path.read_text(encoding="utf-8"))
    assert config["current-context"] == "labtool-lab"
    assert config["clusters"][0]["name"] == config["users"][0]["name"] == "labtool-lab"
    assert config["clusters"][0]["cluster"]["server"] == "https://127.0.0.1:40123"
    assert path.stat().st_mode & 0o777 == 0o600


def test_two_labs_share_no_secret(tmp_path: Path) -> None:
    first, second = Store(tmp_path / "a"), Store(tmp_path / "b")
    assert not set(first.secrets.values()) & set(second.secrets.values())
    assert first.service_account() != second.service_account()
    assert len(base64.b64decode(first.secrets["encryption_key"])) == 32
