"""Tests the adoption of keys and CAs that a user replaced on the nodes.

A command must either adopt them or stop before it changes the PKI store.
"""

import base64
import subprocess

import pytest

from labtool.console import Console
from labtool.errors import LabtoolError, ProviderError
from labtool.model.pki import Pair, Store, encryption
from labtool.model.pki.cert_specs import PKI, identity_leaves
from labtool.model.pki.certificates import (
    certificate_pem,
    key_pem,
    new_key,
    public_pem,
    self_signed,
)
from labtool.operations.manual_changes import keys
from tests.helpers.plans import plan

LAB, QUIET = plan(), Console(quiet=True)
LEAF = identity_leaves("m1")["admin.conf"]


def b64(data):
    return base64.b64encode(data).decode()


def new_ca():
    ca = self_signed("mine", new_key("ecdsa"))
    return Pair(certificate_pem(ca.certificate), key_pem(ca.key))


def row(name, content, key=b""):
    return {"path": f"{PKI}/{name}", "change": "modified", "current": b64(content), "key": b64(key)}


def reports(*rows):
    """Build probe reports from one changed file, or None, per control-plane node."""
    return {
        node: {"files": [changed] if changed else [], "encryption": []}
        for node, changed in zip(LAB.masters, rows, strict=True)
    }


def files(store):
    return {path: path.read_bytes() for path in store.directory.rglob("*") if path.is_file()}


CA, OTHER = new_ca(), new_ca()
REPLACED_CA_ROW = row("ca.crt", CA.certificate, CA.key)


@pytest.fixture
def store(tmp_path):
    return Store(tmp_path / "pki")


@pytest.fixture
def collect(store, monkeypatch):
    def run(by_node, **options):
        def probe(topology, _):
            (node,) = topology.nodes
            if node not in by_node:
                raise ProviderError("no response")
            return {node: by_node[node]}

        monkeypatch.setattr(keys, "probe", probe)
        monkeypatch.setattr(keys, "pki_store", lambda _: store)
        keys.collect(LAB, None, QUIET, **options)

    return run


@pytest.mark.parametrize(
    "third", [REPLACED_CA_ROW, {"path": REPLACED_CA_ROW["path"], "change": "missing"}]
)
def test_a_replaced_ca_is_adopted_and_the_old_key_is_archived(store, third):
    old = store.authority("ca")
    keys.adopt(LAB, store, reports(REPLACED_CA_ROW, REPLACED_CA_ROW, third), QUIET)
    assert store.signing("ca") == Store(store.directory).signing("ca") == CA
    assert old.key in files(store).values()
    assert store.undistributed.exists()


@pytest.mark.parametrize(
    ("rows", "advice"),
    [
        ((REPLACED_CA_ROW, None, None), "its key to m2, m3"),
        (
            (REPLACED_CA_ROW, REPLACED_CA_ROW, row("ca.crt", OTHER.certificate, OTHER.key)),
            "its key to m3",
        ),
        ([row("ca.crt", OTHER.certificate + CA.certificate, CA.key)] * 3, "other certificates"),
        ((row("sa.key", CA.key), row("sa.key", OTHER.key), None), "copy one key"),
    ],
)
def test_incomplete_ca_or_key_replacement_stops_drift_repair(store, rows, advice):
    before = files(store)
    with pytest.raises(LabtoolError, match="incomplete") as error:
        keys.adopt(LAB, store, reports(*rows), QUIET)
    assert advice in error.value.next_step
    assert f"labtool shell {LAB.name} m1 -- mv" in error.value.next_step
    assert files(store) == before


def test_invalid_ca_and_key_files_are_not_adopted(store):
    leaf, own, before = store.leaf("m1", LEAF), store.authority("ca"), files(store)
    for changed in (
        row("ca.crt", b"garbage", CA.key),
        row("ca.crt", CA.certificate, OTHER.key),
        row("ca.crt", leaf.certificate, leaf.key),
        row("ca.crt", CA.certificate + own.certificate, own.key),
        row("sa.key", b"garbage"),
    ):
        keys.adopt(LAB, store, reports(changed, None, None), QUIET)
    assert files(store) == before


def test_lab_ca_is_redistributed_after_replacement_key_is_removed(store):
    own = store.authority("ca")
    keys.adopt(LAB, store, reports(*[row("ca.crt", CA.certificate)] * 3), QUIET)
    assert store.authority("ca") == own
    assert store.undistributed.exists()


def test_a_service_account_key_is_adopted_and_old_tokens_stay_valid(store):
    key, old = new_key("ecdsa"), store.service_account()
    for _ in range(2):
        keys.adopt(LAB, store, reports(None, row("sa.key", key_pem(key)), None), QUIET)
    assert store.service_account() == Pair(public_pem(key) + old.certificate, key_pem(key))


@pytest.mark.parametrize("rows", [[REPLACED_CA_ROW] * 3, [row("sa.key", CA.key), None, None]])
def test_key_collection_rejects_replaced_signing_key_and_suggests_create(store, collect, rows):
    before = files(store)
    with pytest.raises(LabtoolError, match="labtool create"):
        collect(reports(*rows))
    assert files(store) == before


def test_key_collection_fails_after_interrupted_ca_replacement(store, collect):
    keys.adopt(LAB, store, reports(REPLACED_CA_ROW, REPLACED_CA_ROW, REPLACED_CA_ROW), QUIET)
    with pytest.raises(LabtoolError, match="labtool create"):
        collect(reports(None, None, None))


def with_provider(provider, *rows):
    content = b64(f"resources: [{{resources: [secrets], providers: [{provider}]}}]".encode())
    file = {"path": "/enc.yaml", "content": content, "active": True, "deployed": False}
    return {LAB.masters[0]: {"files": rows, "encryption": [file]}}


def test_encryption_keys_are_collected_even_if_other_nodes_are_broken(store, collect):
    secret = b64(b"k" * 32)
    collect(with_provider(f"aescbc: {{keys: [{{name: a, secret: {secret}}}]}}"))
    assert encryption.load(store.directory).keys == (("aescbc", "a", secret),)


def test_kms_provider_blocks_only_commands_that_could_drop_it_from_the_config(collect):
    path = "/etc/kubernetes/manifests/kube-apiserver.yaml"
    without_base = {"path": path, "change": "modified", "current": ""}
    collect(with_provider("kms: {}", without_base | {"content": ""}))
    for rows, fresh in (([without_base], False), ([], True)):
        with pytest.raises(LabtoolError, match="KMS"):
            collect(with_provider("kms: {}", *rows), fresh=fresh)


def test_openssl_accepts_certificates_from_a_ca_with_any_key_identifier(store, tmp_path):
    def openssl(arguments):
        return subprocess.check_output(["openssl", *arguments.split()], cwd=tmp_path)

    (tmp_path / "key").write_bytes(CA.key)
    openssl(
        "req -x509 -key key -out ca -subj /CN=ca -addext subjectKeyIdentifier=0102 "
        "-addext authorityKeyIdentifier=none"
    )
    store.replace_authority("ca", Pair((tmp_path / "ca").read_bytes(), CA.key))
    (tmp_path / "leaf").write_bytes(store.leaf("m1", LEAF).certificate)
    assert openssl("verify -CAfile ca leaf") == b"leaf: OK\n"
