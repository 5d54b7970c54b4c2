"""Moves some of a test's parameters to the release tier."""

import pytest

VARIANT = pytest.mark.release("variant")


def with_variants(values, variants):
    """Return `values` as parameters, of which `variants` run only in the release tier."""
    assert [variant for variant in variants if variant not in values] == []
    return [pytest.param(value, marks=VARIANT if value in variants else ()) for value in values]
