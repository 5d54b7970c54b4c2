"""Tests the version skew checks against canned component versions."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from labtool.model.plan.topology import Topology
from labtool.verify.model import CheckFailed
from labtool.verify.node.node_view import Lab
from labtool.verify.suite import test_skew
from tests.fakes.node_views import CannedView

MASTERS = ("m1", "m2", "m3")
COMPONENTS = ("api", "kubelet", "proxy", "kcm", "scheduler", "kubectl")
LabFactory = Callable[..., Lab]


def build(release: str) -> dict[str, Any]:
    """Return a component's kubernetes_build_info response."""
    labels = f'git_commit="x",git_version="{release}",go_version="go1.26.8",major="1"'
    return {"status": 200, "body": f"kubernetes_build_info{{{labels}}} 1"}


@pytest.fixture
def lab_with_versions(three_masters: Topology) -> LabFactory:
    """Return a factory for three nodes at v1.37.2, with overrides such as `m1={...}`."""

    def make(**overrides: dict[str, str]) -> Lab:
        views = {}
        for name in MASTERS:
            versions = dict.fromkeys(
                ("api", "kubelet", "proxy", "kcm", "scheduler", "kubectl"), "v1.37.2"
            )
            versions |= overrides.get(name, {})
            version = {"clientVersion": {"gitVersion": versions["kubectl"]}}
            results = {
                "api_version": {"status": 200, "body": json.dumps({"gitVersion": versions["api"]})},
                "kubelet_version": {"code": 0, "out": f"Kubernetes {versions['kubelet']}\n"},
                "kubectl_version": {"code": 0, "out": json.dumps(version)},
                "proxy_build": build(versions["proxy"]),
                "kcm_build": build(versions["kcm"]),
                "scheduler_build": build(versions["scheduler"]),
            }
            views[name] = CannedView(three_masters, three_masters.node(name), results)
        return Lab(three_masters, views)

    return make


def skew_failures(lab: Lab) -> list[str]:
    """Run all skew checks, and return the failure messages."""
    failed = []
    checks: list[Callable[[], None]] = [lambda: test_skew.test_api_servers(lab)]
    for node in lab.masters:
        checks += [
            lambda node=node: test_skew.test_kubelet(node, lab),  # type: ignore[misc]
            lambda node=node: test_skew.test_proxy(node, lab),  # type: ignore[misc]
            lambda node=node: test_skew.test_controller_manager(node),  # type: ignore[misc]
            lambda node=node: test_skew.test_scheduler(node),  # type: ignore[misc]
            lambda node=node: test_skew.test_kubectl(node, lab),  # type: ignore[misc]
        ]
    for check in checks:
        try:
            check()
        except CheckFailed as error:
            failed.append(error.what)
    return failed


def test_skew_checks_pass_with_identical_versions(lab_with_versions: LabFactory) -> None:
    assert skew_failures(lab_with_versions()) == []


def test_skew_checks_pass_during_an_upgrade(lab_with_versions: LabFactory) -> None:
    """m1 is upgraded except for its kubelet, and the other nodes are not upgraded yet."""
    old = dict.fromkeys(COMPONENTS, "v1.36.3")
    first = {**old, "api": "v1.37.2", "kcm": "v1.37.2", "scheduler": "v1.37.2"}
    assert skew_failures(lab_with_versions(m1=first, m2=old, m3=old)) == []


_OLD = dict.fromkeys(("api", "kcm", "scheduler", "kubelet"), "v1.35.1")
_NO_VERSION = "the kubelet on m2 did not report its version"


@pytest.mark.parametrize(
    ("overrides", "messages"),
    [
        (
            _OLD,
            [
                "m2 (v1.35.1) and m3 (v1.37.2) are more than one minor version apart",
                "m1: kube-proxy is v1.37.2, newer",
                "m1: kubectl is v1.37.2, more than one",
                *(f"{node}: {name}" for node in ("m2", "m3") for name in ("kube-proxy", "kubectl")),
            ],
        ),
        ({"kubelet": "v1.38.0"}, ["m2: kubelet is v1.38.0, newer than the API server on m2"]),
        (
            {"kubelet": "v1.33.0"},
            [
                "m2: kubelet is v1.33.0, more than 3 minor versions older",
                "m2: kube-proxy v1.37.2 and kubelet v1.33.0",
            ],
        ),
        ({"proxy": "v1.38.0"}, ["m2: kube-proxy is v1.38.0, newer than the API server on m1"]),
        ({"kcm": "v1.38.0"}, ["kube-controller-manager is v1.38.0, newer than the API server on"]),
        (
            {"scheduler": "v1.35.0"},
            ["kube-scheduler is v1.35.0, more than one minor version older"],
        ),
        ({"kubectl": "v1.39.0"}, ["m2: kubectl is v1.39.0, more than one minor version from"]),
        ({"kcm": "nothing"}, ["kube-controller-manager on m2 did not report its version"]),
        ({"kubelet": ""}, [_NO_VERSION, _NO_VERSION]),
    ],
)
def test_skew_violation_names_component_and_versions(
    lab_with_versions: LabFactory, overrides: dict[str, str], messages: list[str]
) -> None:
    failed = skew_failures(lab_with_versions(m2=overrides))
    assert len(failed) == len(messages), failed
    for actual, expected in zip(failed, messages, strict=True):
        assert expected in actual
