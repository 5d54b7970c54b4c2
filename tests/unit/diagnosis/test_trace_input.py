"""Manifests for `labtool trace -f`, and a timeline without evidence."""

from __future__ import annotations

import json
from contextlib import suppress
from io import BytesIO

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from labtool.clients.kube.json_client import resource_path
from labtool.diagnosis.trace import manifest
from labtool.diagnosis.trace.follow import Progress
from labtool.diagnosis.trace.recorder import Evidence
from labtool.diagnosis.trace.timeline import Timeline
from labtool.errors import UsageError

POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {priority: 1}\n"
ALIASES = "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60))


def read(data):
    return manifest.read(BytesIO(data), "app.yaml")


@pytest.mark.parametrize(
    "data",
    [
        POD.encode("utf-8-sig"),
        POD.replace("\n", "\r\n").encode("utf-16"),
        f"---\n# comment\n---\n{POD}---\n".encode(),
        json.dumps({"kind": "List", "items": [yaml.safe_load(POD)]}, indent="\t").encode(),
    ],
)
def test_trace_manifest_is_read_in_any_encoding_and_layout(data):
    assert read(data) == [yaml.safe_load(POD)]


def test_trace_creates_the_namespace_first_and_the_workload_last():
    text = "---\n".join(POD.replace("Pod", kind) for kind in ("Job", "Service", "Namespace"))
    assert [one["kind"] for one in read(text.encode())] == ["Namespace", "Service", "Job"]


INVALID = {
    "creates no pod": "",
    "expected a mapping": "just text",
    "metadata.name must be": POD.replace("name: a", "name: 7"),
    "found a tab": "a:\n\tb: 1",
    "larger than": "#" * 300_000,
    "expands to more than": ALIASES,
    "nested too deeply": "[" * 50_000,
}


@pytest.mark.parametrize("message", INVALID)
def test_trace_rejects_an_invalid_manifest_with_the_cause(message):
    with pytest.raises(UsageError, match=message):
        read(INVALID[message].encode())


_KEYS = st.sampled_from(["kind", "apiVersion", "metadata", "name", "items", "annotations"])
_VALUES = st.recursive(
    st.sampled_from(["Pod", "List", "v1", "", None, 1, b"x"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(_KEYS, inner),
    max_leaves=6,
)


@given(st.dictionaries(_KEYS, _VALUES, max_size=2))
def test_arbitrary_trace_manifest_yields_a_workload_or_a_usage_error(changes):
    with suppress(UsageError):
        assert read(yaml.safe_dump(yaml.safe_load(POD) | changes).encode())[-1]["kind"] == "Pod"


def test_trace_escapes_resource_names_as_one_path_segment():
    assert resource_path("v1", "pods", "..", "a/b?c") == "/api/v1/namespaces/%2E%2E/pods/a%2Fb%3Fc"


def test_trace_steps_without_records_are_marked_missing_even_if_the_pod_started():
    metadata = {"name": "a", "namespace": "default", "uid": "1", "resourceVersion": "5"}
    pod = {"kind": "Pod", "metadata": metadata, "spec": {"nodeName": "m1", "containers": []}}
    nothing = Evidence(logs={"kubelet": [], "containerd": []})
    steps = Timeline("id", Progress([pod]), nothing).steps(yaml.safe_load(POD))
    assert [(step.state, step.start_ms) for step in steps] == [("missing", None)] * 8
