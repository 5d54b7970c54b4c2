"""Tests for the version skew policy and the upgrade rules."""

from __future__ import annotations

import itertools
import re

import pytest

from labtool.model.plan import skew
from labtool.model.spec import versions

SERVERS = {"m1": "v1.37.2", "m2": "v1.36.3", "m3": "v1.37.0"}
ALL_37 = {"m1": "v1.37.2", "m2": "v1.37.2"}


@pytest.mark.parametrize(
    ("current", "target"),
    [("v1.36.3", "v1.37.2"), ("v1.36.3", "v1.36.4"), ("v1.37.2", "v1.37.2"), ("v1.9.9", "v1.10.0")],
)
def test_upgrade_allows_same_version_later_patch_and_next_minor(current: str, target: str) -> None:
    assert not skew.upgrade(current, target)


@pytest.mark.parametrize(
    ("current", "target", "message"),
    [
        ("v1.35.4", "v1.37.2", "2 minor versions apart; upgrade one minor version at a time"),
        ("v1.34.4", "v1.37.2", "3 minor versions"),
        ("v1.37.2", "v1.36.3", "is a downgrade"),
        ("v1.37.10", "v1.37.9", "is a downgrade"),
    ],
)
def test_upgrade_rejects_skipped_minors_and_downgrades(
    current: str, target: str, message: str
) -> None:
    assert message in skew.upgrade(current, target)


def test_skew_policy_says_api_servers_must_be_within_one_minor() -> None:
    assert not skew.api_servers(SERVERS)
    assert not skew.api_servers({"m1": "v1.37.2"})
    apart = skew.api_servers({**SERVERS, "m2": "v1.35.9"})
    assert (
        apart
        == "the API servers on m2 (v1.35.9) and m1 (v1.37.2) are more than one minor version apart"
    )


@pytest.mark.parametrize(
    ("version", "message"),
    [
        ("v1.36.3", ""),
        ("v1.36.9", ""),  # a later patch of the oldest API server's minor version is allowed
        ("v1.34.0", ""),
        ("v1.37.2", r"newer than the API server on m2 \(v1.36.3\)"),
        ("v1.33.9", r"more than 3 minor versions older than the API server on m1"),
    ],
)
def test_skew_policy_lets_kubelet_and_kube_proxy_lag_three_minors_but_never_lead(
    version: str, message: str
) -> None:
    for violation in (skew.kubelet(version, SERVERS), skew.kube_proxy(version, version, SERVERS)):
        assert re.search(message, violation) if message else not violation


@pytest.mark.parametrize(("kubelet", "violates"), [("v1.34.1", False), ("v1.33.1", True)])
def test_skew_policy_says_kube_proxy_must_be_within_three_minors_of_its_kubelet(
    kubelet: str, *, violates: bool
) -> None:
    assert bool(skew.kube_proxy("v1.37.2", kubelet, ALL_37)) == violates


@pytest.mark.parametrize(
    ("version", "allowed"),
    [("v1.37.0", True), ("v1.36.9", True), ("v1.35.9", False), ("v1.38.0", False)],
)
def test_skew_policy_says_controllers_may_lag_one_minor_but_never_lead(
    version: str, *, allowed: bool
) -> None:
    violation = skew.controller("kube-scheduler", version, ALL_37)
    assert bool(violation) != allowed
    assert allowed or violation.startswith(f"kube-scheduler is {version}")


@pytest.mark.parametrize(
    ("version", "allowed"),
    [("v1.38.0", True), ("v1.36.0", True), ("v1.35.0", False), ("v1.39.0", False)],
)
def test_skew_policy_says_kubectl_must_be_within_one_minor(version: str, *, allowed: bool) -> None:
    assert bool(skew.kubectl(version, ALL_37)) != allowed


def test_skew_policy_says_kubectl_must_be_within_one_minor_of_every_api_server() -> None:
    assert skew.kubectl("v1.38.0", SERVERS)
    assert not skew.kubectl("v1.37.0", SERVERS)


@pytest.mark.parametrize(
    ("text", "release"),
    [
        ("Kubernetes v1.37.2", "v1.37.2"),
        ('": "v1.36.3", "gitCommit": "x"', "v1.36.3"),
        ("nothing", ""),
    ],
)
def test_kubernetes_release_is_parsed_from_version_output(text: str, release: str) -> None:
    assert skew.parse_release(text) == release


def test_supported_releases_form_an_unbroken_upgrade_path() -> None:
    offered = list(versions.RELEASES)
    for current, target in itertools.pairwise(offered):
        assert not skew.upgrade(current, target)
        assert skew.upgrade(target, current)


@pytest.mark.parametrize(
    ("output", "pinned", "later", "patch"),
    [
        ("v1.37.2", "v1.37.2", True, True),
        ("v1.37.3", "v1.37.2", True, True),
        ("v1.37.1", "v1.37.2", False, False),
        ("v1.38.0", "v1.37.2", True, False),
        ("3.7.10", "v3.7.9", True, True),
        ("runc version 1.5.3\nspec: 1.2.1", "v1.5.3", True, True),
        ("?", "v2.4.2", False, False),
    ],
)
def test_node_version_may_be_a_later_but_not_an_earlier_patch(
    output: str, pinned: str, *, later: bool, patch: bool
) -> None:
    """A node created after its lab may be newer. An older one was skipped by an upgrade."""
    assert skew.is_at_least(output, pinned) is later
    assert skew.is_patch(output, pinned) is patch
