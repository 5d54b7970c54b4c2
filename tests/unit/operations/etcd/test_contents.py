"""Tests the measurement of a snapshot with generated and with damaged databases."""

import struct
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool.errors import LabtoolError
from labtool.operations.etcd.backup import contents

PAGE = 4096
HISTORIES = st.lists(st.tuples(st.sampled_from("abcd"), st.booleans()), max_size=20)


def leaf(entries):
    elements = data = b""
    for index, (key, value) in enumerate(entries):
        distance = 16 * (len(entries) - index) + len(data)
        elements += struct.pack("<4xIII", distance, len(key), len(value))
        data += key + value
    return struct.pack("<8xHHI", 2, len(entries), 0) + elements + data


def database(history, page=None):
    """Return a database with a revision for each pod's name, and whether it is a deletion."""
    revisions = [
        (bytes([number]) * 17 + b"t" * deleted, b"\n\x10/registry/pods/" + name.encode())
        for number, (name, deleted) in enumerate(history)
    ]
    members = bytes(16) + leaf([(b"ff", b'{"id":255,"isLearner":true}')])
    meta = struct.pack("<16xI4xI4xQ16xQQ", 0xED0CDAED, PAGE, 2, 4, 1)
    root = leaf([(b"key", struct.pack("<Q8x", 3)), (b"members", members)])
    return b"".join(part.ljust(PAGE, b"\0") for part in (meta, meta, root, page or leaf(revisions)))


@pytest.fixture(scope="module")
def measure(tmp_path_factory):
    file = tmp_path_factory.mktemp("snapshot") / "s.db"
    return lambda content: file.write_bytes(content) and contents.measure(file, "s.db")


@given(history=HISTORIES)
def test_only_the_latest_revision_of_an_existing_key_is_live(measure, history):
    data = measure(database(history))
    assert data.objects.get("pods", 0) == [*dict(history).values()].count(False)
    assert data.members == {"ff": True}


@given(
    history=HISTORIES,
    edits=st.lists(st.tuples(st.integers(0, 3), st.integers(0, 160), st.integers(0, 255))),
)
def test_damaged_database_is_measured_or_rejected(measure, history, edits):
    content = bytearray(database(history))
    for page, offset, byte in edits:
        content[page * PAGE + offset] = byte
    with suppress(LabtoolError):
        data = measure(content)
        assert 0 <= data.free <= data.size


def test_page_that_refers_to_itself_is_rejected(measure):
    with pytest.raises(LabtoolError, match="is damaged"):
        measure(database([], struct.pack("<8xHHI8xQ", 1, 1, 0, 3)))


@pytest.mark.parametrize(
    ("key", "resource"),
    [
        (b"/registry/secrets/team/name", "secrets"),
        (b"/registry/minions/node.example.com", "nodes"),
        (b"/registry/services/specs/team/name", "services"),
        (b"/registry/cert-manager.io/orders/team/name", "orders.cert-manager.io"),
        (b"/kubernetes.io/events/team/name", "events"),
        (b"/registry/name", contents.OTHER),
        (b"/customers/name/\xff", contents.OTHER),
    ],
)
def test_resource_type_omits_namespaces_and_names(key, resource):
    assert contents.resource_type(key) == resource


def test_empty_revision_of_a_restored_cluster_is_no_damage(measure):
    page = leaf([(bytes(17), b"\n\x10/registry/pods/a"), (b"\1" * 17, b"")])
    assert measure(database([], page)).objects == {"pods": 1}
