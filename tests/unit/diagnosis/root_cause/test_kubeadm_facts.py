"""Tests which entries of `managedFields` count as manual changes."""

from types import SimpleNamespace

import pytest

from labtool.diagnosis.facts import kubeadm_facts
from labtool.diagnosis.findings.rules import objects as object_findings
from labtool.model.plan.cni.calico import CALICO
from tests.helpers.own_clusters import load

API = SimpleNamespace(age=lambda time: 100 - time)
TOPOLOGY = SimpleNamespace(domain="", pod_cidr="", endpoint="", cni=CALICO)


@pytest.mark.parametrize(
    ("manager", "second", "is_manual"),
    [
        ("kubectl-replace", 1, False),
        ("kubectl-replace", 90, True),
        ("kubectl-edit", 1, True),
        ("kubectl-client-side-apply", 1, False),
        ("kubectl-client-side-apply", 9, True),
        ("cluster-proportional-autoscaler", 90, False),
    ],
)
def test_installation_is_not_a_manual_change(manager, second, is_manual):
    entry = {"manager": manager, "time": second, "fieldsV1": {"f:data": {"f:key": {}}}}
    obj = {"metadata": {"creationTimestamp": 0, "managedFields": [entry]}, "data": {"key": "new"}}
    assert bool(kubeadm_facts._edits(API, TOPOLOGY, obj)["fields"]) is is_manual


def updated(owned, **content):
    entries = [{"manager": "kubectl", "time": 90, "fieldsV1": owned}] if owned else []
    metadata = {"name": "default", "creationTimestamp": 0, "managedFields": entries}
    return {"metadata": metadata, **content}


@pytest.mark.parametrize(
    ("owned", "expected"),
    [
        ({"f:spec": {"f:replicas": {}}}, ["spec.replicas"]),
        ({"f:spec": {"f:replicas": {}, "f:selector": {}}}, [""]),
        ({"f:data": {"f:a": {}}}, ["data.a"]),
        ({"f:data": {".": {}, "f:a": {}, "f:b": {}}}, [""]),
    ],
)
def test_manifest_that_was_applied_again_is_one_change(owned, expected):
    obj = updated(
        owned, spec={"replicas": 1, "selector": {}, "template": {}}, data={"a": "", "b": ""}
    )
    assert [path for path, *_ in kubeadm_facts._edits(API, TOPOLOGY, obj)["fields"]] == expected


@pytest.mark.parametrize(
    ("kind", "owned", "expected"),
    [
        ("FelixConfiguration", {}, []),
        ("FelixConfiguration", {"f:spec": {"f:port": {}}}, [(10, {"port": 1})]),
        ("BGPConfiguration", {}, [(100, {"port": 1})]),
    ],
)
def test_settings_that_calico_creates_itself_are_not_changes(kind, owned, expected):
    obj = updated(owned, kind=kind, spec={"logSeverityScreen": "Info", "port": 1})
    stored = {f"{kind.lower()}s": [obj]}
    # The CRDs of the other kinds are missing, so listing them fails.
    api = SimpleNamespace(
        age=API.age, plurals=lambda _: stored, objects=lambda _, name: stored[name]
    )
    assert [(o["age"], o["spec"]) for o in kubeadm_facts.plugin_objects(api, TOPOLOGY)] == expected


@pytest.mark.parametrize(("kind", "field"), [("configmap", "a key"), ("daemonset", "a field")])
def test_change_of_an_unknown_field_names_its_object(kind, field):
    changed = {"name": f"{kind}/ns/app", "deleted": False, "fields": [["", None, None]], "age": 1}
    (finding,) = object_findings._object(load("calico/global-deny").cluster(), changed)
    assert finding.what == f"{field} in {kind} ns/app was changed"
