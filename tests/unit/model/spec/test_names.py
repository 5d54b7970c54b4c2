"""Tests for validating lab names and DNS domains."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool.model.spec import names


def test_uppercase_lab_name_is_rejected_with_the_rule_and_a_suggestion() -> None:
    error = names.name_error("Cluster2")
    assert "'Cluster2'" in error
    assert names.RULE in error
    assert "try 'cluster2'" in error


@pytest.mark.parametrize("name", ["name_with_underscore", "-a", "a.", "a-", "", "ü", "a b", "a\n"])
def test_lab_names_that_are_not_dns_labels_are_rejected(name: str) -> None:
    assert names.name_error(name)


def test_lab_name_length_limit_leaves_room_for_the_node_suffix() -> None:
    """59 characters plus `-w99` fill a 63-character DNS label."""
    assert names.LAB_NAME_MAX == 59
    assert names.name_error("a" * 59) == ""
    error = names.name_error("a" * 60)
    assert "60 characters" in error
    assert "at most 59" in error


@given(st.text(max_size=80))
def test_suggested_lab_name_is_always_valid(name: str) -> None:
    better = names.suggestion(name)
    assert better == "" or names.name_error(better) == ""


@given(st.from_regex(r"[a-z0-9]([a-z0-9-]{0,57}[a-z0-9])?", fullmatch=True))
def test_valid_lab_name_is_its_own_suggestion(name: str) -> None:
    """Names with consecutive hyphens are the exception."""
    assert names.name_error(name) == ""
    if "--" not in name:
        assert names.suggestion(name) == name


@pytest.mark.parametrize(
    ("domain", "message"),
    [
        ("cluster.local", ""),
        ("a-1.b2.3c", ""),
        ("lab", ""),
        ("lab..test", "'' must consist of"),
        ("lab.-test", "'-test' must consist of"),
        ("lab-.test", "'lab-' must consist of"),
        ("Lab.test", "'Lab' must consist of"),
        ("lab.test.", "'' must consist of"),
        ("a." * 126 + "ab", "at most 253 characters"),
    ],
)
def test_cluster_domain_validation_matches_kubeadm(domain: str, message: str) -> None:
    error = names.domain_complaint(domain)
    assert message in error
    assert bool(error) == bool(message)
