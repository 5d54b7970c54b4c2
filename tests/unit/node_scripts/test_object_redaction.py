"""Tests which values of API objects leave a node. All credentials are made up."""

import json

import pytest

from labtool.node_scripts.object_redaction import redact_response


def relayed(plural, obj):
    text = redact_response(f"/api/v1/namespaces/a/{plural}?limit=9", json.dumps({"items": [obj]}))
    assert "hunter2" not in text
    return json.loads(text)["items"][0]


def test_pod_keeps_the_names_of_its_variables_and_the_hosts_that_it_uses():
    variables = {"OWN": "hunter2", "DB_HOST": "db", "DB": "postgres://a:hunter2@db:5432/hunter2"}
    container = {
        "env": [{"name": name, "value": value} for name, value in variables.items()],
        "args": ["--password", "hunter2"],
        "livenessProbe": {"httpGet": {"httpHeaders": [{"name": "X-Own", "value": "hunter2"}]}},
    }
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(container)}
    pod = {"metadata": {"annotations": annotations}, "spec": {"containers": [container]}}
    sent = relayed("pods", pod)["spec"]["containers"][0]["env"]
    assert [item["name"] for item in sent] == list(variables)
    assert [item["value"] for item in sent] == ["REDACTED", "db", "postgres://db:5432/REDACTED"]


@pytest.mark.parametrize("plural", ["secrets", "configmaps"])
def test_users_data_keeps_only_its_keys(plural):
    obj = {"metadata": {"namespace": "kube-system", "name": "cloud"}, "data": {"a": "hunter2"}}
    assert relayed(plural, obj)["data"] == {"a": ""}


def test_stored_configuration_keeps_its_flags_but_not_its_variables():
    text = "extraArgs:\n- name: v\n  value: '2'\nextraEnvs:\n- name: OWN\n  value: hunter2\n"
    obj = {"metadata": {"namespace": "kube-system", "name": "kubeadm-config"}, "data": {"a": text}}
    assert relayed("configmaps", obj)["data"]["a"] == text.replace("hunter2", "REDACTED")


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/api/v1/namespaces/a/pods/b/log?tailLines=1", '{"message": "started"}\n'),
        ("/api/v1/nodes/a/proxy/healthz", "ok"),
        ("/api/v1/secrets", '{"kind":"Status","code":403}'),
        ("/api/v1/secrets", '{"items":null}'),
    ],
)
def test_other_responses_are_unchanged(path, text):
    assert redact_response(path, text) == text
