"""The keys that a snapshot's data need, in a file beside it.

A lab's Secrets lie in etcd encrypted with a key of the lab's, and no snapshot holds that. Without
it no API server gets ready. So it travels with the snapshot, in a file that only its owner reads,
and with it the public key by which tokens of service accounts are verified, since Secrets may hold
such tokens. No private key of the lab leaves it.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from labtool.errors import LabtoolError, UsageError
from labtool.etcd_client.client import LONG_SECONDS, Client, encode
from labtool.paths import write_private
from labtool.pki import Store
from labtool.plan.topology import Topology
from labtool.state import lab

# As the API server writes what templates/control_plane has it encrypt. What another provider of the
# user's own has encrypted is theirs to bring.
_SEALED = b"k8s:enc:secretbox:v1:key1:"
_SECRETS, _BEHIND = "/registry/secrets/", "/registry/secrets0"


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys that are kept beside a snapshot.

    Attributes:
        encryption_key: as an EncryptionConfiguration has it: base64.
        service_account_keys: public, PEM; empty where nobody kept them.
    """

    encryption_key: str
    service_account_keys: str = ""


def beside(snapshot: Path) -> Path:
    """Where a snapshot's keys lie."""
    return snapshot.with_name(f"{snapshot.name}.keys")


def write(topology: Topology, snapshot: Path) -> Path:
    """Write a lab's keys beside a snapshot of it."""
    store = _store(topology)
    accounts = store.service_account().certificate.decode()
    _write(beside(snapshot), Keys(store.secrets["encryption_key"], accounts))
    return beside(snapshot)


def read(snapshot: Path) -> Keys | None:
    """The keys beside a snapshot; None where there is no such file.

    Raises:
        UsageError: it holds no keys.
    """
    file = beside(snapshot)
    try:
        kept = json.loads(file.read_text(encoding="utf-8"))
        base64.b64decode(kept["encryption_key"], validate=True)
        return Keys(kept["encryption_key"], kept.get("service_account_keys", ""))
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UsageError(f"{file} is not a valid snapshot key file: {error!r}") from error


def require(topology: Topology, client: Client, source: Path, kept: Path) -> None:
    """Find the key that opens what a snapshot holds; keep it where it isn't the lab's present one.

    Args:
        topology: the lab into which it is restored.
        client: of a member that serves the snapshot's data.
        source: the snapshot.
        kept: its copy, beside which the keys are kept.

    Raises:
        LabtoolError: nobody has that key; nothing was changed.
    """
    brought, own = read(source), _store(topology).encryption_keys()
    beside(kept).unlink(missing_ok=True)  # of an earlier restore
    sealed, known = _sealed(client), [*own, *([brought.encryption_key] if brought else [])]
    found = next((key for key in known if _opens(key, sealed)), None)
    if found is None:
        raise LabtoolError(
            f"the Secrets in {source} are encrypted with a key that lab {topology.name} does "
            "not have, so the API servers would not start; nothing was changed",
            next_step=f"put {beside(source).name}, written by `labtool etcd snapshot`, in the "
            "same directory. For a snapshot from an older labtool, copy "
            "pki/secrets.json from the source lab's state directory to that name",
        )
    if found != own[0]:
        accounts = brought.service_account_keys if brought else ""
        _write(beside(kept), Keys(found, accounts))


def adopt(topology: Topology, kept: Path) -> bool:
    """Make the keys beside a snapshot's copy the lab's own; whether there are any."""
    found = read(kept)
    if found:
        _store(topology).adopt(found.encryption_key, found.service_account_keys.encode())
    return found is not None


def _sealed(client: Client) -> list[bytes]:
    """All Secrets, as they were encrypted."""
    wanted = {"key": encode(_SECRETS), "range_end": encode(_BEHIND)}
    rows = client.call("kv/range", wanted, seconds=LONG_SECONDS).get("kvs", ())
    values = (base64.b64decode(row.get("value", "")) for row in rows)
    return [v.removeprefix(_SEALED) for v in values if v.startswith(_SEALED)]


def _opens(key: str, sealed: Iterable[bytes]) -> bool:
    box = SecretBox(base64.b64decode(key))
    try:
        for one in sealed:
            box.decrypt(one)
    except CryptoError:
        return False
    return True


def _store(topology: Topology) -> Store:
    return Store(lab.state(topology) / "pki", topology.spec["pki"]["algorithm"])


def _write(file: Path, keys: Keys) -> None:
    write_private(file, json.dumps(asdict(keys), indent=1).encode())
