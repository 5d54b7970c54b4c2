"""Tests the detection of test objects that admission mutated."""

from __future__ import annotations

from typing import Any

import pytest

from labtool.model.plan.topology import Topology
from labtool.verify.cluster import admission
from labtool.verify.resources import manifests

Json = dict[str, Any]
SENT = {
    "kind": "Pod",
    "metadata": {"name": "plain"},
    "spec": {
        "schedulerName": "default-scheduler",
        "hostNetwork": False,
        "nodeSelector": {},
        "containers": [{"name": "main", "args": ["a", "b"]}],
    },
}


@pytest.mark.parametrize(
    "spec",
    [
        SENT["spec"],
        # The API server omits empty values and adds fields, and its plugins append list items.
        {
            "schedulerName": "default-scheduler",
            "containers": [{"name": "main", "args": ["a", "b"], "env": []}, {"name": "more"}],
            "tolerations": [{"operator": "Exists"}],
        },
    ],
)
def test_verify_does_not_report_defaults_and_additions_as_admission_mutations(spec: Json) -> None:
    assert admission.describe_mutation(SENT, {"spec": spec}) == ""


@pytest.mark.parametrize(
    ("overrides", "expected"),
    [
        ({"schedulerName": "nobody"}, "spec.schedulerName nobody, not default-scheduler"),
        ({"hostNetwork": True}, "spec.hostNetwork True, not False"),
        ({"nodeSelector": {"a": "b"}}, "spec.nodeSelector {'a': 'b'}, not empty"),
        ({"containers": [{"name": "main", "args": ["a"]}]}, "args[1] empty, not b"),
    ],
)
def test_admission_mutation_is_reported_with_field_and_stored_and_sent_values(
    overrides: Json, expected: str
) -> None:
    stored = {"spec": {**SENT["spec"], **overrides}}  # type: ignore[dict-item]
    assert admission.describe_mutation(SENT, stored).endswith(expected)


def test_verify_probe_pods_set_scheduler_name_explicitly(three_masters: Topology) -> None:
    """A mutation of the field can be detected only if the manifest sets it."""
    pods = [body for _, body in manifests.probes(three_masters) if body["kind"] == "Pod"]
    assert {pod["spec"]["schedulerName"] for pod in pods} == {"default-scheduler"}
