"""Which tests on real labs run each time, and which where they are asked for."""

from __future__ import annotations

import re
from collections.abc import Sequence

import pytest

# Markers in pyproject.toml, words after `./lab test`, and rows of a table in CONTRIBUTING.md.
GROUPS = frozenset(
    {
        "ha",
        "etcd",
        "certs",
        "nodes",
        "saves",
        "upgrade",
        "ssh",
        "vm",
        "cni",
        "drill",
        "learn",
        "addons",
        "observe",
        "engines",
        "stock-host",
    }
)
# What every change can break. What is added here is paid for by everybody, each time.
CORE = frozenset(
    {
        "test_create_says_how_far_it_is_and_nothing_secret",
        "test_what_create_left_on_the_host_is_private",
        "test_create_again_changes_nothing",
        "test_status",
        "test_kubectl",
        "test_shell",
        "test_verify_sees",
        "test_one_master_lost",
        "test_restart_keeps_the_cluster",
        "test_all_is_well_again",
        "test_made_against_the_users_environment",
        "test_rsa_keys_and_iptables_rules",
    }
)


def of(item: pytest.Item) -> set[str]:
    """The groups that a test belongs to; those of the core, and unit tests, belong to none."""
    return {mark.name for mark in item.iter_markers()} & GROUPS


def read(arguments: Sequence[str], expression: str) -> tuple[list[str], str]:
    """Take groups out of the arguments: `etcd certs` is `-m "etcd or certs"`, beside another -m."""
    named = [word for word in arguments if word in GROUPS | {"all"}]
    if not named:
        return list(arguments), expression
    # Every test of a group is `long` as well.
    asked = "long or not long" if "all" in named else " or ".join(named)
    both = f"({asked}) and ({expression})" if expression else asked
    return [word for word in arguments if word not in named], both


def named_in(expression: str) -> set[str]:
    """The markers that -m asks for; not those that it is to leave out."""
    without_not = re.sub(r"\bnot\s*(\([^()]*\)|[\w-]+)", "", expression)
    return set(re.findall(r"[\w-]+", without_not)) - {"and", "or"}
