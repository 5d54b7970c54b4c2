"""Measures what fills a snapshot, by Kubernetes resource type. No name or value is kept."""

from __future__ import annotations

import itertools
import json
import math
import re
import struct
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from labtool.errors import LabtoolError
from labtool.operations.etcd.backup import bbolt

OTHER = "other keys"
# A key is /PREFIX/[GROUP/]RESOURCE/[NAMESPACE/]NAME. Only a group contains a dot.
RESOURCE = re.compile(
    rb"/(?:registry|kubernetes\.io|openshift\.io)/(?:([a-z0-9-]+\.[a-z0-9.-]+)/)?"
    rb"(services/(?:specs|endpoints)|[a-z0-9-]+)/"
)
_STORED_AS = {"minions": "nodes", "services/specs": "services", "services/endpoints": "endpoints"}
# Every revision is a protobuf message that starts with the key's length, and the key.
_KEY_LENGTH = re.compile(rb"\n([\x80-\xff]{0,3}[\0-\x7f])")
# After the key come its two revisions, its version and, unless the value is empty, its length.
_VALUE_LENGTH = re.compile(rb"(?:[\x10\x18\x20][\x80-\xff]*[\0-\x7f])*\x2a([\x80-\xff]*[\0-\x7f])")
# The revision of a deletion has a suffix.
_REVISION_BYTES = 17
# A defragmentation fills pages to this share, with at least two entries each.
_FILL, _MIN_ENTRIES = 0.9, 2
# The meta pages, the root bucket and the freelist.
_FIXED_PAGES = 4
# One read then covers a typical leaf with its overflow pages.
_BUFFER_BYTES = 16 * 1024


@dataclass(frozen=True, slots=True)
class Contents:
    """The sizes of a database, in bytes.

    Attributes:
        objects, live, old: by resource type, the number of keys, the size of their latest
            revisions, and the size of all other revisions, including those of deleted keys.
        defragmented, compacted: the predicted size after a defragmentation, without and with a
            preceding compaction.
        members: whether each member is recorded as a learner, by ID.
        revision: the newest revision of any key.
    """

    source: str
    size: int
    free: int
    objects: dict[str, int]
    live: dict[str, int]
    old: dict[str, int]
    defragmented: int
    compacted: int
    members: dict[str, bool]
    revision: int = 0


@dataclass(slots=True)
class _Rewrite:
    """Adds up the pages that a defragmentation would write (bbolt's node.splitIndex).

    Attributes:
        written: the bytes of the completed pages.
        entries, leaf: the number of entries and of bytes in the leaf that is being filled.
    """

    page_size: int
    written: int = 0
    entries: int = 0
    leaf: int = bbolt.PAGE.size

    def add(self, size: int) -> None:
        if self.entries >= _MIN_ENTRIES and self.leaf + size > _FILL * self.page_size:
            self.written = self.size + bbolt.LEAF.size + _REVISION_BYTES  # its branch element
            self.entries, self.leaf = 0, bbolt.PAGE.size
        self.entries += 1
        self.leaf += size

    @property
    def size(self) -> int:
        return self.written + math.ceil(self.leaf / self.page_size) * self.page_size


@contextmanager
def opened(file: Path, source: str) -> Iterator[bbolt.Database]:
    """Open a snapshot, and report any damage that the block encounters as a LabtoolError."""
    with file.open("rb", buffering=_BUFFER_BYTES) as stream:
        try:
            yield bbolt.Database(stream)
        except ValueError, KeyError, OSError, struct.error:
            raise LabtoolError(
                f"{source} is damaged, or is not an etcd snapshot",
                next_step="for the details, run etcdutl snapshot status on the snapshot",
            ) from None


def members(file: Path, source: str) -> dict[str, bool]:
    """Return whether a snapshot records each member as a learner, by ID."""
    with opened(file, source) as database:
        entries = database.buckets().get(b"members", ())
        records = (json.loads(database.read(entry.offset, entry.length)) for entry in entries)
        return {f"{record['id']:x}": bool(record.get("isLearner")) for record in records}


def measure(file: Path, source: str) -> Contents:
    """Read a snapshot, in memory that grows only with its number of keys.

    Raises:
        LabtoolError: it is damaged.
    """
    objects = Counter[str]()
    live = Counter[str]()
    old = Counter[str]()
    seen, revision = set(), 0
    with opened(file, source) as database:
        fixed = _FIXED_PAGES * database.page_size
        buckets = database.buckets()
        everything = _Rewrite(database.page_size, written=fixed)
        latest = _Rewrite(database.page_size, written=fixed)  # only what a compaction keeps
        # In the bucket `key`, an entry's key is a revision, and its value contains the etcd key.
        for entry in buckets.pop(b"key"):  # the newest revision comes first
            revision = revision or int.from_bytes(entry.key[:8])
            if _is_bump(entry):
                continue
            key = _key(database, entry)
            size = bbolt.LEAF.size + len(entry.key) + entry.length
            resource = resource_type(key)
            everything.add(size)
            is_deletion = len(entry.key) > _REVISION_BYTES
            if key in seen or is_deletion:
                old[resource] += size
            else:
                objects[resource] += 1
                live[resource] += size
                latest.add(size)
            seen.add(key)
        for other_bucket in buckets.values():
            for entry in other_bucket:
                size = bbolt.LEAF.size + len(entry.key) + entry.length
                everything.add(size)
                latest.add(size)
    largest_first = [resource for resource, _ in (live + old).most_common()]
    return Contents(
        source,
        database.size,
        free=max(database.size - database.visited_bytes - fixed, 0),
        objects={resource: objects[resource] for resource in largest_first},
        live={resource: live[resource] for resource in largest_first},
        old={resource: old[resource] for resource in largest_first},
        defragmented=everything.size,
        compacted=latest.size,
        members=members(file, source),
        revision=revision,
    )


def latest_values(
    database: bbolt.Database, *, whole: bool = False
) -> Iterator[tuple[bytes, bytes]]:
    """Yield each etcd key that exists, with its current value or the first 32 kB of that."""
    seen = set()
    for entry in itertools.filterfalse(_is_bump, database.buckets()[b"key"]):
        revision = database.read(entry.offset, entry.length, whole=whole)
        start, end = _key_span(revision)
        key = revision[start:end]
        is_current = key not in seen and len(entry.key) == _REVISION_BYTES
        seen.add(key)
        if not is_current:
            continue
        if header := _VALUE_LENGTH.match(revision, end):
            yield key, revision[header.end() : header.end() + _varint(header[1])]
        else:
            yield key, b""


def _is_bump(entry: bbolt.Entry) -> bool:
    """Return whether `etcdutl snapshot restore --bump-revision` wrote this empty revision."""
    return not entry.length


def _key(database: bbolt.Database, entry: bbolt.Entry) -> bytes:
    start, end = _key_span(database.read(entry.offset, 5))
    return database.read(entry.offset + start, end - start)


def _key_span(revision: bytes) -> tuple[int, int]:
    if not (header := _KEY_LENGTH.match(revision)):
        raise ValueError("a revision has no key")
    return header.end(), header.end() + _varint(header[1])


def _varint(data: bytes) -> int:
    """Decode a number that has seven bits in each byte, the lowest first."""
    number = 0
    for byte in data[::-1]:
        number = number << 7 | byte & 0x7F
    return number


def resource_type(key: bytes) -> str:
    """Return a key's resource type, such as `pods` or `widgets.example.com`."""
    if not (match := RESOURCE.match(key)):
        return OTHER
    group, resource = match.groups()
    name = (resource + b"." + group if group else resource).decode()
    return _STORED_AS.get(name, name)
