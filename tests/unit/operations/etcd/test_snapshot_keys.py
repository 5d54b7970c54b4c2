"""Tests a snapshot's key file, and the search for the key that decrypts its Secrets."""

from __future__ import annotations

import base64
import json
import stat
from pathlib import Path
from typing import Any, cast

import pytest
from nacl.secret import SecretBox

from labtool.clients.etcd.client import Client
from labtool.errors import LabtoolError, UsageError
from labtool.model.pki import Store, encryption
from labtool.model.pki.encryption import Config, Key, OnNodes
from labtool.model.state import lab
from labtool.operations.etcd.backup import snapshot_keys
from tests.fakes import etcd_fakes

OTHER_KEY = base64.b64encode(b"k" * 32).decode()


class FakeSnapshotClient:
    """A client for a snapshot that holds one Secret, encrypted with `key`."""

    def __init__(self, key: str, prefix: bytes = b"k8s:enc:secretbox:v1:key1:") -> None:
        value = prefix + SecretBox(base64.b64decode(key)).encrypt(b"secret")
        self.rows = [{"value": base64.b64encode(value).decode()}]

    def call(self, name: str, body: dict[str, str], *, seconds: float) -> dict[str, Any]:
        assert name == "kv/range"
        assert base64.b64decode(body["key"]) == b"/registry/secrets/"
        assert seconds
        return {"kvs": self.rows}


@pytest.fixture
def store() -> Store:
    """Return the key store of the lab that the snapshot is restored into."""
    return Store(lab.state(etcd_fakes.LAB) / "pki")


def require(client: FakeSnapshotClient, source: Path, *active: Config) -> Path:
    """Run the key search, and return the path at which it saves keys to install."""
    saved_copy = lab.state(etcd_fakes.LAB) / "kept.db"
    snapshot_keys.require(
        etcd_fakes.LAB, cast("Client", client), source, saved_copy, OnNodes(active, active)
    )
    return snapshot_keys.key_file(saved_copy)


def test_etcd_snapshot_of_same_lab_needs_no_key_file(store: Store, tmp_path: Path) -> None:
    """Earlier releases wrote no key file."""
    own = store.secrets["encryption_key"]
    assert not require(FakeSnapshotClient(own), tmp_path / "s.db").exists()
    assert not snapshot_keys.adopt(etcd_fakes.LAB, tmp_path / "s.db")


def test_etcd_snapshot_of_another_lab_is_rejected_without_its_key(
    store: Store, tmp_path: Path
) -> None:
    del store
    with pytest.raises(LabtoolError, match="a key that lab lab does not have") as error:
        require(FakeSnapshotClient(OTHER_KEY), tmp_path / "s.db")
    assert "nothing was changed" in error.value.what
    assert "s.db.keys" in error.value.next_step
    assert "pki/secrets.json" in error.value.next_step


def test_etcd_restore_adopts_snapshot_encryption_key_and_keeps_earlier_keys(
    store: Store, tmp_path: Path
) -> None:
    """The lab's earlier snapshots stay restorable, and tokens from both labs are accepted."""
    own, public = store.secrets["encryption_key"], store.service_account().certificate
    supplied = {"encryption_key": OTHER_KEY, "service_account_keys": "PUBLIC\n"}
    (tmp_path / "s.db.keys").write_text(json.dumps(supplied))
    key_file = require(FakeSnapshotClient(OTHER_KEY), tmp_path / "s.db")
    assert stat.S_IMODE(key_file.stat().st_mode) == 0o600
    for _ in range(2):  # an interrupted restore repeats this
        assert snapshot_keys.adopt(etcd_fakes.LAB, lab.state(etcd_fakes.LAB) / "kept.db")
    reloaded = Store(store.directory)
    assert reloaded.encryption_keys() == [OTHER_KEY, own]
    assert reloaded.service_account().certificate == public + b"PUBLIC\n"
    assert require(FakeSnapshotClient(own), tmp_path / "earlier.db").exists()


def test_secrets_json_of_an_older_lab_works_as_snapshot_key_file(
    store: Store, tmp_path: Path
) -> None:
    secrets = {**store.secrets, "encryption_key": OTHER_KEY}
    (tmp_path / "s.db.keys").write_text(json.dumps(secrets))
    assert require(FakeSnapshotClient(OTHER_KEY), tmp_path / "s.db").exists()


def test_snapshot_key_check_ignores_secrets_encrypted_by_a_user_provider(
    store: Store, tmp_path: Path
) -> None:
    """That key is in the user's own template, which labtool does not manage."""
    del store
    assert not require(
        FakeSnapshotClient(OTHER_KEY, b"k8s:enc:aescbc:v1:mine:"), tmp_path / "s.db"
    ).exists()


def test_snapshot_key_file_without_keys_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "s.db.keys").write_text("{}")
    with pytest.raises(UsageError, match=r"s\.db\.keys is not a valid snapshot key file"):
        snapshot_keys.read(tmp_path / "s.db")


def test_snapshot_key_file_is_private_and_holds_no_private_key(
    store: Store, tmp_path: Path
) -> None:
    file = snapshot_keys.write(etcd_fakes.LAB, tmp_path / "s.db", OnNodes())
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert "PRIVATE" not in file.read_text()
    keys = snapshot_keys.read(tmp_path / "s.db")
    assert keys
    assert keys.encryption_key == store.secrets["encryption_key"]
    assert keys.service_account_keys.startswith("-----BEGIN PUBLIC KEY-----")


@pytest.mark.parametrize(
    "key", [Key("aescbc", "mine", OTHER_KEY), Key("secretbox", "key1", OTHER_KEY)]
)
def test_added_encryption_keys_are_installed_only_if_an_api_server_lacks_them(store, tmp_path, key):
    source, mine = tmp_path / "s.db", Config((key,), ("configmaps",))
    served = FakeSnapshotClient(OTHER_KEY, f"k8s:enc:{key.provider}:v1:{key.name}:".encode())
    snapshot_keys.write(etcd_fakes.LAB, source, OnNodes((mine,)))
    assert not require(served, source, mine).exists()
    newer = Key("aesgcm", "newer", OTHER_KEY)
    require(served, source, Config((newer,)))
    assert snapshot_keys.adopt(etcd_fakes.LAB, lab.state(etcd_fakes.LAB) / "kept.db")
    assert encryption.load(store.directory) == Config((newer, key), ("configmaps",))


@pytest.mark.parametrize("keys", [[["aescbc", "short", "YQ=="]], [["aescbc"]], 7])
def test_invalid_added_encryption_keys_are_rejected(tmp_path, keys):
    added = {"keys": keys, "resources": [], "writer": None}
    (tmp_path / "s.db.keys").write_text(json.dumps({"encryption_key": OTHER_KEY, "added": added}))
    with pytest.raises(UsageError, match="not a valid snapshot key file"):
        snapshot_keys.read(tmp_path / "s.db")
