"""Calculates the quorum size and the failure tolerance of an etcd cluster."""

from __future__ import annotations


def quorum_size(voters: int) -> int:
    """Return the quorum size for a number of voting members."""
    return voters // 2 + 1


def failure_tolerance(voters: int) -> int:
    """Return how many voting members can fail without losing quorum."""
    return voters - quorum_size(voters)
