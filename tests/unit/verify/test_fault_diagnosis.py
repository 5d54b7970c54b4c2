"""Tests the matcher that decides whether verify's headline names the true cause of a fault."""

from __future__ import annotations

from tests.helpers.e2e.breaks.expected_causes import names_expected_cause


def test_diagnosis_matcher_requires_component_and_node_in_the_verify_headline() -> None:
    """A matcher that accepted any headline would make the success rate meaningless."""
    assert names_expected_cause(
        "✗ lab: kubelet on m3: it hangs", "nodes not ready", "the kubelet is stopped"
    )
    assert not names_expected_cause(
        "✗ lab: kubelet on m2: it hangs", "nodes not ready", "the kubelet is stopped"
    )
    assert not names_expected_cause(
        "✗ lab: etcd on m3: it hangs", "nodes not ready", "the kubelet is stopped"
    )
    named_only_in_next_step = "✗ lab: m3 hangs   next: labtool logs lab m3 kubelet"
    assert not names_expected_cause(
        named_only_in_next_step, "nodes not ready", "the kubelet is stopped"
    )
