"""Defines the core end-to-end tests, which always run, and the groups that run on request."""

from __future__ import annotations

import re
from collections.abc import Sequence

import pytest

# Each group is a marker in pyproject.toml, a `./lab test` argument and a row in CONTRIBUTING.md.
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
        "runtimes",
        "drill",
        "learn",
        "addons",
        "observe",
        "engines",
        "stock-host",
    }
)
# Tests of behavior that any change can break. Each one slows down every test run.
CORE = frozenset(
    {
        "test_create_reports_progress_without_leaking_secrets",
        "test_create_keeps_state_files_private_and_ports_on_loopback",
        "test_create_again_changes_nothing",
        "test_status_command_reports_container_and_node_states",
        "test_kubectl_matches_the_lab_version_and_passes_through_io",
        "test_shell_runs_a_command_with_its_stdin_and_exit_code",
        "test_verify_detects_faults_on_an_ha_lab",
        "test_api_survives_losing_the_etcd_leaders_node",
        "test_restart_keeps_containers_addresses_keys_and_data",
        "test_lab_passes_verify_after_all_faults_are_reverted",
        "test_create_succeeds_in_a_hostile_environment",
        "test_rsa_key_and_iptables_proxy_mode_settings_take_effect",
    }
)


def groups_of(item: pytest.Item) -> set[str]:
    """Return a test's groups. Core tests and unit tests have none."""
    return {mark.name for mark in item.iter_markers()} & GROUPS


def parse_arguments(arguments: Sequence[str], expression: str) -> tuple[list[str], str]:
    """Move group names from the arguments into the -m expression.

    For example, `etcd certs` becomes `etcd or certs`, combined with any existing expression.
    """
    named = [arg for arg in arguments if arg in GROUPS | {"all"}]
    if not named:
        return list(arguments), expression
    # Every test in a group is also marked `long`.
    requested = "long or not long" if "all" in named else " or ".join(named)
    combined = f"({requested}) and ({expression})" if expression else requested
    return [arg for arg in arguments if arg not in named], combined


def selected_markers(expression: str) -> set[str]:
    """Return the markers that a -m expression selects, ignoring negated ones."""
    without_not = re.sub(r"\bnot\s*(\([^()]*\)|[\w-]+)", "", expression)
    return set(re.findall(r"[\w-]+", without_not)) - {"and", "or"}
