"""Tests for detecting that a lab was upgraded manually with kubeadm."""

from types import SimpleNamespace

import pytest

from labtool import paths
from labtool.clients.kube import manual_upgrade
from labtool.errors import LabtoolError, ProviderError
from labtool.model.spec.versions import DEFAULT, NEWEST
from labtool.model.state import operations
from labtool.process import ExecResult
from tests.helpers.pinned import NEXT_MINOR, PREVIOUS, PREVIOUS_MINOR
from tests.helpers.plans import plan


def next_step(lab, tag):
    def execute(_lab, node, _argv):
        if node.name == "m1":
            raise ProviderError("m1 is stopped")
        return ExecResult(0, f"    image: 10.0.0.1:5000/kube-apiserver:{tag}\n")

    try:
        manual_upgrade.require_recorded(lab, SimpleNamespace(execute=execute))
    except LabtoolError as error:
        return error.next_step
    return ""


@pytest.mark.parametrize("tag", [PREVIOUS, "v1.35.1", "v1.99.0", "typo"])
def test_api_server_tag_without_a_newer_minor_is_not_a_manual_upgrade(tag):
    assert not next_step(plan("3-master", kubernetes=PREVIOUS_MINOR), tag)


def test_a_newer_minor_is_reported_unless_labtool_is_upgrading():
    lab = plan("3-master", kubernetes=PREVIOUS_MINOR)
    assert next_step(lab, DEFAULT).startswith(f"labtool upgrade {lab.name} --to {DEFAULT}")
    paths.lab_dir(lab.name).mkdir(parents=True)
    operations.record(lab.name, operations.OperationKind.UPGRADE, {})
    assert not next_step(lab, DEFAULT)


def test_an_untested_minor_is_a_manual_upgrade_only_if_its_packages_are_cached():
    lab, release = plan("3-master", kubernetes=NEWEST), f"v{NEXT_MINOR}.1"
    assert not next_step(lab, release)
    directory = paths.cache_dir() / paths.PARTS / f"kubernetes-{release}-0123456789ab"
    directory.mkdir(parents=True)
    (directory / "kubeadm").touch()
    assert next_step(lab, release) == f"labtool upgrade {lab.name} --to {release}"
