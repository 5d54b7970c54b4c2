"""Writes and reads an encrypted backup: a tar file whose parts are in the age format.

recipients.txt     the public keys that can decrypt the other parts
backup.json.age    a `SavedNode` for each node
node-NAME.tar.age  a node's files, by their paths
etcd.db.age        the snapshot
"""

from __future__ import annotations

import errno
import io
import json
import math
import os
import re
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import IO, Any

import pyrage

from labtool.console import escaped, shell_word
from labtool.errors import LabtoolError, UsageError
from labtool.model.formats import Format
from labtool.model.pki import encryption
from labtool.operations.etcd.backup import scratch

FORMAT = Format()
SNAPSHOT = "etcd.db.age"
_RECIPIENTS, _INDEX = "recipients.txt", "backup.json.age"
_MAX_KEY_BYTES = 1 << 16
_CHUNK_BYTES, _TAG_BYTES = 1 << 16, 16


@dataclass(frozen=True, slots=True)
class SavedNode:
    """What a blank host needs in order to replace a node.

    Attributes:
        addresses: those of its addresses that its components advertise.
        manifests, images: those of etcd and the control plane. `units` has their other services.
        encryption_config: the path of the API server's EncryptionConfiguration, if it has one.
        trust: a digest of the files with the cluster's CAs and keys.
    """

    hostname: str
    addresses: Sequence[str]
    kubelet: str
    manifests: Sequence[str]
    images: Sequence[str]
    units: Sequence[str]
    encryption_config: str
    trust: str


def node_part(name: str) -> str:
    """Return the name of the part with a node's files."""
    return "node-" + re.sub(r"[^\w.-]", "_", name) + ".tar.age"


def parse_recipient(text: str) -> Any:
    """Parse an age or SSH public key.

    Raises:
        UsageError: it is neither. The message omits the text, which may be a private key.
    """
    kind = pyrage.ssh.Recipient if text.startswith("ssh-") else pyrage.x25519.Recipient
    try:
        return kind.from_str(text)
    except pyrage.RecipientError:
        raise UsageError(
            "--encrypt-to needs a public key that starts with age1, ssh-ed25519 or ssh-rsa",
            next_step="age-keygen -o key.txt creates a key, and prints its public part",
        ) from None


def write(
    file: Path,
    snapshot: Path,
    nodes: Mapping[str, SavedNode],
    node_files: Mapping[str, bytes],
    recipients: Sequence[str],
) -> None:
    """Write a backup. The nodes have already encrypted their files."""
    keys = [parse_recipient(text) for text in recipients]
    index = FORMAT.dump({"nodes": {name: asdict(node) for name, node in nodes.items()}})
    parts = {
        _RECIPIENTS: "".join(f"{text}\n" for text in recipients).encode(),
        _INDEX: pyrage.encrypt(json.dumps(index).encode(), keys),
        **{node_part(name): content for name, content in node_files.items()},
    }
    encrypted = snapshot.with_name(SNAPSHOT)
    _encrypt(snapshot, encrypted, keys)
    modified = int(snapshot.stat().st_mtime)

    def add(name: str, size: int, stream: IO[bytes]) -> None:
        entry = tarfile.TarInfo(name)
        entry.size, entry.mode, entry.mtime = size, 0o600, modified
        tar.addfile(entry, stream)

    with tarfile.open(file, "w", format=tarfile.GNU_FORMAT) as tar, encrypted.open("rb") as stream:
        for name, content in parts.items():
            add(name, len(content), io.BytesIO(content))
        add(SNAPSHOT, encrypted.stat().st_size, stream)


def _encrypt(plain: Path, encrypted: Path, keys: list[Any]) -> None:
    """Encrypt a file. pyrage ignores a failure of its last write, so this checks the length."""
    reason = "the result is incomplete"
    try:
        pyrage.encrypt_file(str(plain), str(encrypted), keys)
    except (pyrage.EncryptError, OSError) as error:
        reason = str(error)
    else:
        # https://c2sp.org/age: the header ends with `--- MAC`. A nonce and tagged chunks follow.
        size = plain.stat().st_size
        with encrypted.open("rb") as stream:
            next((line for line in stream if line.startswith(b"--- ")), None)
            payload = encrypted.stat().st_size - stream.tell()
        if payload == size + _TAG_BYTES * (1 + math.ceil(size / _CHUNK_BYTES)):
            return
    raise LabtoolError(
        f"cannot encrypt the snapshot: {reason}",
        next_step="if the disk is full, set TMPDIR to another directory",
    )


def is_archive(file: Path) -> bool:
    """Return whether a file starts like an encrypted backup. A pipe is not read."""
    if not file.is_file():
        return False
    with file.open("rb") as stream:
        return stream.read(len(_RECIPIENTS) + 1) == f"{_RECIPIENTS}\0".encode()


@dataclass(frozen=True, slots=True)
class Archive:
    """An encrypted backup, the file with its private key, and a decrypted copy of its snapshot."""

    file: Path
    identity: Path
    snapshot: Path
    nodes: Mapping[str, SavedNode]
    _identities: Sequence[Any]

    def read(self, part: str) -> bytes:
        """Return a small part, decrypted."""
        content = io.BytesIO()
        self.decrypt(part, content)
        return content.getvalue()

    def decrypt(self, part: str, sink: IO[bytes]) -> None:
        """Decrypt a part.

        Raises:
            LabtoolError: the key does not match, or the part is damaged.
        """
        try:
            with tarfile.open(self.file, "r:") as tar:
                pyrage.decrypt_io(tar.extractfile(_entry(tar, part)), sink, list(self._identities))
        except (pyrage.DecryptError, tarfile.TarError, KeyError, OSError) as error:
            if part == _INDEX and "No matching keys" in str(error):
                raise UsageError(
                    f"the key in {self.identity} cannot decrypt {self.file}",
                    next_step="pass the private key for one of these public keys: "
                    f"tar -xOf {shell_word(str(self.file))} {_RECIPIENTS}",
                ) from error
            next_step = "the backup is damaged, so copy it again, or use an earlier one"
            if os.strerror(errno.ENOSPC) in str(error):
                next_step = "set TMPDIR to a directory with more free space"
            raise LabtoolError(
                f"cannot decrypt {escaped(part)} in {self.file}: {error}", next_step=next_step
            ) from error

    def encryption_keys(self) -> Iterator[encryption.Key]:
        """Yield the keys with which the API servers encrypted objects."""
        for name, node in self.nodes.items():
            if node.encryption_config:
                with tarfile.open(fileobj=io.BytesIO(self.read(node_part(name)))) as files:
                    config = files.extractfile(node.encryption_config.lstrip("/"))
                    yield from encryption.parse(config.read() if config else b"").keys


def _entry(tar: tarfile.TarFile, name: str) -> tarfile.TarInfo:
    """Find a part without reading further, so that those before any damage stay usable."""
    for entry in tar:
        if entry.name == name:
            return entry
    raise tarfile.ReadError("the part is missing")


@contextmanager
def opened(file: Path, identity: Path) -> Iterator[Archive]:
    """Decrypt a backup's snapshot into a private directory, which exists during the block.

    Raises:
        LabtoolError: the key does not match, or the backup is damaged.
    """
    identities = _read_identities(identity)
    with scratch.directory(shared=True) as directory:
        snapshot = directory / f"{file.stem}.db"
        archive = Archive(file.absolute(), identity.absolute(), snapshot, {}, identities)
        index = FORMAT.load(json.loads(archive.read(_INDEX)), file)
        snapshot.touch(0o600)
        with snapshot.open("wb") as sink:
            archive.decrypt(SNAPSHOT, sink)
        nodes = {name: SavedNode(**node) for name, node in index["nodes"].items()}
        yield replace(archive, nodes=nodes)


def _read_identities(file: Path) -> list[Any]:
    with file.open("rb") as stream:
        content = stream.read(_MAX_KEY_BYTES)
    try:
        if keys := re.findall(rb"AGE-SECRET-KEY-1\w+", content):
            return [pyrage.x25519.Identity.from_str(key.decode()) for key in keys]
        return [pyrage.ssh.Identity.from_buffer(content)]
    except pyrage.IdentityError:
        raise UsageError(
            f"{file} has no age or SSH private key, or the key has a passphrase",
            next_step="pass the file that age-keygen wrote, or a copy without the passphrase",
        ) from None
