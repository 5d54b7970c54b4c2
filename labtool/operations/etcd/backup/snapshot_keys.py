"""Reads and writes the key file that accompanies a snapshot.

A lab's Secrets are encrypted in etcd with a key that is not in the snapshot, and no API server
becomes ready without it. The key is therefore saved next to the snapshot, in a file that only its
owner can read. The file also holds the public key that verifies service account tokens, because
Secrets may contain such tokens. It holds none of the lab's private keys.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from labtool.clients.etcd.client import LONG_SECONDS, Client, prefix_range
from labtool.errors import LabtoolError, UsageError
from labtool.model import Json
from labtool.model.formats import Format
from labtool.model.pki import encryption
from labtool.model.plan.topology import Topology
from labtool.model.state import lab

# The prefix that the API server writes with the configuration in templates/control_plane.
_CIPHERTEXT_PREFIX = b"k8s:enc:secretbox:v1:key1:"
_SECRETS = "/registry/secrets/"
# The CA that pods trust. Protobuf stores its PEM text unchanged.
_ROOT_CA = "/registry/configmaps/kube-system/kube-root-ca.crt"


def _complete_fields(keys: Json) -> None:
    """Add the fields that labtool 0.1 did not write. A copy of secrets.json lacks them too."""
    keys.setdefault("service_account_keys", "")
    keys.setdefault("added", {"keys": [], "resources": [], "writer": None, "kms": False})


_FORMAT = Format(migrations=(_complete_fields,))


@dataclass(frozen=True, slots=True)
class Keys:
    """The contents of a snapshot's key file.

    Attributes:
        encryption_key: the key in base64, as in an EncryptionConfiguration.
        service_account_keys: public keys in PEM format; empty if none were saved.
        added: the encryption keys and resources that users added.
    """

    encryption_key: str
    service_account_keys: str = ""
    added: encryption.Config = field(default_factory=encryption.Config)


def key_file(snapshot: Path) -> Path:
    """Return the path of a snapshot's key file."""
    return snapshot.with_name(f"{snapshot.name}.keys")


def write(topology: Topology, snapshot: Path, nodes: encryption.OnNodes) -> Path:
    """Write a lab's keys to a snapshot's key file, and return the file's path."""
    store = lab.pki_store(topology)
    account_keys = store.service_account().certificate.decode()
    lab_key = store.secrets["encryption_key"]
    added = encryption.combined(lab_key, (encryption.load(store.directory), *nodes.added))
    save(snapshot, Keys(lab_key, account_keys, added))
    return key_file(snapshot)


def save(snapshot: Path, keys: Keys) -> None:
    """Write a snapshot's key file."""
    _FORMAT.write(key_file(snapshot), asdict(keys))


def read(snapshot: Path) -> Keys | None:
    """Return the keys in a snapshot's key file, or None if there is no such file.

    Raises:
        UsageError: the key file is invalid.
    """
    file = key_file(snapshot)
    try:
        return parse(file.read_bytes(), file)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UsageError(f"{file} is not a valid snapshot key file: {error!r}") from error


def parse(data: bytes, file: Path) -> Keys:
    """Return the keys in the content of a key file, or raise a UsageError."""
    try:
        content = _FORMAT.load(json.loads(data.decode(errors="replace")), file)
        base64.b64decode(content["encryption_key"], validate=True)
        added = encryption.from_json(content["added"])
        return Keys(content["encryption_key"], content["service_account_keys"], added)
    except (ValueError, KeyError, TypeError) as error:
        raise UsageError(f"{file} is not a valid snapshot key file: {error!r}") from error


def require(
    topology: Topology, client: Client, source: Path, saved_copy: Path, nodes: encryption.OnNodes
) -> None:
    """Find the keys that decrypt a snapshot, and save them if an API server lacks any.

    Args:
        topology: the lab that the snapshot is restored into.
        client: a client of an etcd that serves the snapshot's data.
        source: the snapshot.
        saved_copy: the snapshot's copy in the state directory. The keys are saved next to it.
        nodes: the lab's current encryption configurations.

    Raises:
        LabtoolError: no available key decrypts the Secrets. Nothing was changed.
    """
    store = lab.pki_store(topology)
    lab_keys = store.encryption_keys()
    current_key = lab_keys[0]
    supplied = read(source) or Keys(current_key)
    key_file(saved_copy).unlink(missing_ok=True)  # left by an earlier restore
    configs = (encryption.load(store.directory), *nodes.added, supplied.added)
    added = encryption.combined(current_key, configs)
    ciphertexts = _secrets_needing_lab_key(client, added)
    matching_key = next(
        (key for key in (supplied.encryption_key, *lab_keys) if _decrypts(key, ciphertexts)), None
    )
    if matching_key is None:
        raise LabtoolError(
            f"the Secrets in {source} are encrypted with a key that lab {topology.name} does "
            "not have, so the API servers would not start; nothing was changed",
            next_step=f"put {key_file(source).name}, written by `labtool etcd snapshot`, in the "
            "same directory. For a snapshot from an older labtool, copy "
            "pki/secrets.json from the source lab's state directory to that name",
        )
    # Save the keys, for `adopt` to install, if the snapshot needs a key other than the lab's
    # current one, or if an API server's configuration lacks a needed key or resource.
    needed = set(supplied.added.keys)
    if ciphertexts:
        needed.add(encryption.own_key(matching_key))
    resources = set(supplied.added.resources)
    lacks_key = any(needed - set(config.keys) for config in nodes.active)
    lacks_resource = any(resources - set(config.resources) for config in nodes.active)
    if matching_key != current_key or lacks_key or lacks_resource:
        save(saved_copy, Keys(matching_key, supplied.service_account_keys, added))


def adopt(topology: Topology, saved_copy: Path) -> bool:
    """Install the keys saved with a snapshot's copy in the lab. Return whether there were any."""
    keys = read(saved_copy)
    if keys:
        store = lab.pki_store(topology)
        store.adopt(keys.encryption_key, keys.service_account_keys.encode())
        encryption.retain(store.directory, keys.encryption_key, [keys.added], None)
    return keys is not None


def has_other_ca(topology: Topology, client: Client) -> bool:
    """Return whether a snapshot's pods would not trust the lab's CA, as after a CA rotation."""
    published = client.get(_ROOT_CA) or b""
    current = lab.pki_store(topology).authority("ca").certificate.strip()
    return b"BEGIN CERTIFICATE" in published and current not in published


def _secrets_needing_lab_key(client: Client, added: encryption.Config) -> list[bytes]:
    """Return the ciphertexts that a key from labtool must decrypt, because no user's key does."""
    # A user's key can have the same provider and name as labtool's.
    same_name_keys = [key.secret for key in added.keys if key == encryption.own_key(key.secret)]
    return [
        value
        for value in _encrypted_secrets(client)
        if not any(_decrypts(key, [value]) for key in same_name_keys)
    ]


def _encrypted_secrets(client: Client) -> list[bytes]:
    """Return the ciphertext of every Secret that is encrypted under labtool's key name."""
    rows = client.call("kv/range", prefix_range(_SECRETS), seconds=LONG_SECONDS).get("kvs", ())
    values = (base64.b64decode(row.get("value", "")) for row in rows)
    return [v.removeprefix(_CIPHERTEXT_PREFIX) for v in values if v.startswith(_CIPHERTEXT_PREFIX)]


def _decrypts(key: str, ciphertexts: Iterable[bytes]) -> bool:
    box = SecretBox(base64.b64decode(key))
    try:
        for ciphertext in ciphertexts:
            box.decrypt(ciphertext)
    except CryptoError:
        return False
    return True
