"""Tests that hosts of an existing lab can be reused only by the user who has its keys."""

from __future__ import annotations

from pathlib import Path

import pytest

from labtool.errors import PreflightError
from labtool.model import pki
from labtool.model.pki.rotation import Rotation, Stage
from labtool.model.plan.components import Role
from labtool.provision.providers.remote import claims
from tests.fakes.inspected_hosts import inspected_host


def authority(directory: Path) -> str:
    """Return the CA bundle that hosts would have for the PKI store in this directory."""
    return pki.Store(directory).authority("ca").certificate.decode()


def test_ssh_hosts_of_same_named_lab_are_rejected_without_its_keys(tmp_path: Path) -> None:
    """The state directory may be lost, or another user may have chosen the same name."""
    theirs = inspected_host(1, lab="mine", authority=authority(tmp_path / "theirs"))
    for keys in (tmp_path / "none", tmp_path / "other"):
        with pytest.raises(
            PreflightError, match="host1 already run a lab mine with different keys"
        ):
            claims.reject_foreign_cluster([theirs, inspected_host(2)], "mine", keys)
        authority(tmp_path / "other")
    without_ca = inspected_host(1, lab="mine")
    with pytest.raises(PreflightError):
        claims.reject_foreign_cluster([without_ca], "mine", tmp_path / "none")


def test_ssh_hosts_of_same_named_lab_are_accepted_with_its_keys(tmp_path: Path) -> None:
    """This includes a CA rotation in progress and a creation that was interrupted early."""
    before = authority(tmp_path)
    balancer = inspected_host(3, Role.LOAD_BALANCER, lab="mine", authority=before)
    without_ca = inspected_host(2, lab="mine")
    claims.reject_foreign_cluster([balancer, without_ca], "mine", tmp_path)
    claims.reject_foreign_cluster([without_ca, inspected_host(1)], "mine", tmp_path)
    pki.Store(tmp_path).set_rotation(Rotation(("ca",), Stage.TRUST, 0.0))
    both = authority(tmp_path)
    assert both != before
    for bundle in (before, both):
        claims.reject_foreign_cluster(
            [inspected_host(1, lab="mine", authority=bundle)], "mine", tmp_path
        )


def test_ssh_host_claim_check_ignores_unclaimed_hosts_and_other_labs(tmp_path: Path) -> None:
    """Hosts of a lab with a different name are reported by the other preflight checks."""
    claims.reject_foreign_cluster(
        [inspected_host(1), inspected_host(2, lab="other")], "mine", tmp_path
    )
