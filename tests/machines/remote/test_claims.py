"""Two labs of one name: machines are taken only by whoever has the keys of theirs."""

from __future__ import annotations

from pathlib import Path

import pytest
from machines_found import machine

from labtool import pki
from labtool.errors import PreflightError
from labtool.machines.remote import claims
from labtool.pki.rotation import Rotation, Stage
from labtool.plan.components import Role


def authority(folder: Path) -> str:
    """The CA's certificates, as machines of the lab with these keys have them."""
    return pki.Store(folder).authority("ca").certificate.decode()


def test_a_living_lab_of_this_name_is_not_taken_over_without_its_keys(tmp_path: Path) -> None:
    """Its state folder is lost, or another user typed the same command."""
    theirs = machine(1, lab="mine", authority=authority(tmp_path / "theirs"))
    for keys in (tmp_path / "none", tmp_path / "other"):
        with pytest.raises(
            PreflightError, match="host1 already run a lab mine with different keys"
        ):
            claims.refuse_anothers([theirs, machine(2)], "mine", keys)
        authority(tmp_path / "other")
    begun = machine(1, lab="mine")
    with pytest.raises(PreflightError):
        claims.refuse_anothers([begun], "mine", tmp_path / "none")


def test_whoever_has_the_keys_goes_on(tmp_path: Path) -> None:
    """Also half-way through a rotation of CAs, and where creation was interrupted early."""
    before = authority(tmp_path)
    balancer = machine(3, Role.LOAD_BALANCER, lab="mine", authority=before)
    begun = machine(2, lab="mine")
    claims.refuse_anothers([balancer, begun], "mine", tmp_path)
    claims.refuse_anothers([begun, machine(1)], "mine", tmp_path)
    pki.Store(tmp_path).turn(Rotation(("ca",), Stage.TRUST, 0.0))
    both = authority(tmp_path)
    assert both != before
    for there in (before, both):
        claims.refuse_anothers([machine(1, lab="mine", authority=there)], "mine", tmp_path)


def test_machines_that_nobody_has_are_free(tmp_path: Path) -> None:
    """What other labs have is said with all else that stands in the way."""
    claims.refuse_anothers([machine(1), machine(2, lab="other")], "mine", tmp_path)
