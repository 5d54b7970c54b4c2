"""Fixtures for the tests of the diagnosis."""

import pytest

from labtool.diagnosis.repair import withheld


@pytest.fixture(autouse=True)
def all_repairs(monkeypatch):
    """Plan every repair, as for a lab. tests/unit/cli/test_withheld_repairs.py has the default."""
    monkeypatch.setattr(withheld, "is_withheld", lambda *_: False)
