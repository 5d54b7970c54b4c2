"""Tests labtool's block in /etc/hosts."""

from __future__ import annotations

from tests.fakes.collection_node import (
    load,
)

hosts_file = load("module_utils", "hosts_file")


def test_etc_hosts_block_is_added_and_removed_without_changing_other_lines() -> None:
    for original in ("127.0.0.1 localhost\n", "127.0.0.1 localhost"):
        updated = hosts_file.with_block(original, ["10.0.0.1 m1"])
        assert updated.splitlines() == [
            "127.0.0.1 localhost", hosts_file.BEGIN, "10.0.0.1 m1", hosts_file.END
        ]  # fmt: skip
        assert hosts_file.with_block(updated, ["10.0.0.1 m1"]) == updated
        assert hosts_file.without_block(updated).strip() == original.strip()
        assert hosts_file.with_block(updated, []) == hosts_file.without_block(updated)
