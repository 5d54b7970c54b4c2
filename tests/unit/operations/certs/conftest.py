"""Fixtures for the certificate tests: a small lab and its PKI store."""

from __future__ import annotations

from pathlib import Path

import pytest

from labtool.model.pki import CertSpec, Store
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.certs import renew
from tests.helpers.plans import plan


@pytest.fixture
def planned() -> Topology:
    """A lab with three control-plane nodes and one worker."""
    return plan("3-master-1-worker", name="lab")


@pytest.fixture
def store(planned: Topology, tmp_path: Path) -> Store:
    """The lab's PKI store, in a temporary state directory."""
    assert str(lab.state(planned)).startswith(str(tmp_path))
    return Store(lab.save(planned) / "pki")


@pytest.fixture
def leaves(planned: Topology, store: Store) -> dict[str, dict[str, CertSpec]]:
    """The specs of the lab's leaf certificates, by node and name."""
    return renew.all_leaves(planned)
