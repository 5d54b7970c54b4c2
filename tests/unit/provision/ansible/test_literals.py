"""Tests that text from a configuration or from a node is never evaluated.

The fields come from the schema of lab.yaml, so a new field is tested without being listed here.
"""

import functools
import json
import random
import re
import shlex
import sys
import tomllib
from contextlib import suppress

import pytest
import yaml

from labtool.errors import SpecError
from labtool.model import render
from labtool.model.spec import component_fields, lab_yaml
from labtool.model.spec.fields import merged
from labtool.model.spec.lab_spec import LabSpec
from labtool.paths import asset
from labtool.provision.ansible import inventory
from labtool.provision.ansible.playbook import Playbook
from tests.helpers.plans import plan

MARK = "planted"
TEMPLATES = ("{{7*7}}", "{%if(1)%}a{%endif%}", "{#a#}", "{{ lookup('env', 'LANG') }}")
SHELL = ("$(true)", "`true`", ";true", "'", '"')
SYSTEMD = ("%H", "${LANG}", "\\", "\nNice=1")
YAML = (":", ": a", " #a", ",[*a", "\x85a", "\x7f")
# What a field may require before the planted text.
PREFIXES = ("", "/", "https://a.test/")
# Valid keys of the schema's mappings, and valid values of its required fields.
KEYS = {"nodes": "m1", "node_names": "m1", "registries": "a.test"}
REQUIRED = {
    "Volume": {"name": "a", "host_path": "/a", "mount_path": "/a"},
    "HostMount": {"host_path": ".", "node_path": "/mnt/a"},
    "PublishedPort": {"host_port": 0, "node_port": 80},
}
ROLES = ("containerd", "cri_o", "control_plane", "etcd", "kubelet", "kube_proxy", "cni_flannel")


@functools.cache
def lab_schema():
    """Return the JSON schema, with one field of each textual type in the component configs."""
    schema, text = LabSpec.model_json_schema(), {"type": "string"}
    types = {"string": text, "list": {"items": text}, "map": {"additionalProperties": text}}
    for section, fields in (
        ("kubelet_config", component_fields.KUBELET),
        ("kube_proxy_config", component_fields.KUBE_PROXY),
    ):
        names = {kind: name for name, kind in fields.items() if kind in types}
        schema["properties"][section] = {"properties": {n: types[k] for k, n in names.items()}}
    return schema


def placements(schema, text, path=()):
    """Yield the name of each string or key in a schema, and a value that has the text there."""
    if "$ref" in schema:
        schema = lab_schema()["$defs"][schema["$ref"].rpartition("/")[2]]
    if schema.get("type") == "string":
        yield ".".join(path), text
    for option in schema.get("anyOf", ()):
        yield from placements(option, text, path)
    if "items" in schema:
        yield from ((name, [value]) for name, value in placements(schema["items"], text, path))
    children = schema.get("properties", {})
    if entry := schema.get("additionalProperties"):
        children = {KEYS.get(path[-1], "v"): entry}
        yield ".".join((*path, "KEY")), {text: {} if "$ref" in entry else "true"}
    required = REQUIRED[schema["title"]] if "required" in schema else {}
    for key, child in children.items():
        for name, value in placements(child, text, (*path, key)):
            yield name, required | {key: value}


def accepted(syntax):
    """Return the planted text and the lab.yaml values for each field that accepts the syntax."""
    fields = {}
    for prefix in PREFIXES:
        for name, values in placements(lab_schema(), text := f"{prefix}{MARK}{syntax}"):
            with suppress(SpecError):  # any other exception would be reported as a bug
                lab_yaml.build(values)
                fields.setdefault(name, (text, values))
    return fields


def combined(fields, rng):
    """Plan a lab with all fields. The seed selects one of the fields that share a list."""
    values = [values for _, values in fields.values()]
    rng.shuffle(values)
    return plan("1-master-1-etcd", **functools.reduce(merged, values, {}))


def rendered(topology, state):
    """Yield the files of a control-plane node, and the unit of an external etcd member."""
    lab, files = inventory.lab_variable(topology, state), {}
    secrets = dict.fromkeys(("encryption_key", "bootstrap_token_id", "bootstrap_token_secret"), "a")
    secrets["registries"] = {name: {"ca": ""} for name in lab["spec"]["registries"]}
    context = {"lab": lab, "node": lab["masters"][0], "secrets": secrets, "files": files}
    for role in (*ROLES, "kubeadm_objects"):
        context |= yaml.safe_load((asset("roles") / role / "defaults/main.yml").read_bytes())
        files |= {file.path: file.content.decode() for file in render.render_tree(role, context)}
    unit = "/etc/systemd/system/etcd.service"
    yield unit, render.render_file("etcd", unit, context | {"node": lab["etcd_members"][0]})
    yield from files.items()


def strings(value):
    """Yield the strings of parsed data, including those of the documents in a ConfigMap."""
    if isinstance(value, dict | list):
        for item in [*value, *value.values()] if isinstance(value, dict) else value:
            yield from strings(item)
    elif isinstance(value, str) and MARK in value:
        yield from strings(yaml.safe_load(value)) if "apiVersion:" in value else [value]


def parsed(path, content):
    """Read a file as its consumer does."""
    if path.endswith(".yaml"):
        return list(yaml.load_all(content, yaml.CSafeLoader))
    if path.endswith(".toml") or "/registries.conf.d/" in path:
        return tomllib.loads(content)
    if "/systemd/" in path:
        content = re.sub(r"%(.)", lambda match: "%" * (match[1] == "%"), content)
    if path.endswith(".service"):
        content = re.sub(r"\$(.)", lambda match: "$" * (match[1] == "$"), content)
    assert path.endswith((".service", ".conf", ".env")), f"add a parser for {path}"
    return [shlex.split(line) for line in content.replace("\\\n", "").split("\n") if MARK in line]


@pytest.mark.parametrize("syntax", [*TEMPLATES, *SHELL, *SYSTEMD, *YAML])
def test_any_string_is_rejected_or_reaches_the_node_unchanged(syntax, tmp_path):
    topology = combined(accepted(syntax), random.Random(syntax))  # noqa: S311
    for path, content in rendered(topology, tmp_path):
        if MARK in content:
            values = list(strings(parsed(path, content)))
            assert sum(value.count(MARK + syntax) for value in values) == content.count(MARK), path


def test_schema_walk_reaches_nested_values_and_keys():
    assert accepted("").keys() >= {
        "name", "extra_args.etcd.KEY", "nodes.m1.kubelet_args.v", "registries.a.test.mirrors",
        "extra_volumes.scheduler.host_path", "mounts.node_path", "proxy.no_proxy",
    }  # fmt: skip


@pytest.fixture
def evaluate(tmp_path, monkeypatch):
    """A function that runs tasks in ansible-playbook on this host, then evaluates an expression."""

    def run(expression, *tasks):
        output, file = tmp_path / "output.json", tmp_path / "play.yml"
        write = {"copy": {"content": f"{{{{ {expression} | to_json }}}}", "dest": str(output)}}
        local = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
        local["ansible_remote_tmp"] = str(tmp_path)
        play = {"hosts": "bootstrap", "vars": local, "tasks": [*tasks, write]}
        file.write_text(yaml.safe_dump([play]))
        monkeypatch.setattr(Playbook, "_path", file)
        Playbook("play", tmp_path).start().follow(lambda _: None)
        return json.loads(output.read_bytes())

    return run


def test_ansible_evaluates_group_vars_but_no_field_of_the_lab(evaluate, tmp_path):
    rng = random.Random(0)  # noqa: S311
    samples = [item for syntax in TEMPLATES for item in accepted(syntax).items()]
    rng.shuffle(samples)
    topology = combined(dict(samples), rng)
    header = "#jinja2:variable_start_string:'<',variable_end_string:'>'\n<7*7>"
    (tmp_path / "etcd-token").write_text(header)
    inventory.write(topology, tmp_path)
    assert "!unsafe" in (tmp_path / "inventory/hosts.yml").read_text()
    (tmp_path / "inventory/group_vars").mkdir()
    (tmp_path / "inventory/group_vars/all.yml").write_text("mine: ['{{ 7*7 }}', '{{ lab }}']")
    lab = json.loads(json.dumps(inventory.lab_variable(topology, tmp_path)))
    assert evaluate("mine") == [49, lab]


def test_inventory_of_an_earlier_release_is_protected_before_use(evaluate, tmp_path):
    flags = {"cluster-name": "mark{{7*7}}"}
    topology = plan("1-node", extra_args={"controller_manager": flags})
    inventory.write(topology, tmp_path)
    untagged = yaml.safe_dump(inventory.build(topology, tmp_path))
    (tmp_path / "inventory/hosts.yml").write_text(untagged)
    assert evaluate("lab.spec.extra_args.controller_manager") == flags


def test_result_from_a_node_is_not_evaluated_and_replaces_no_variable(evaluate, tmp_path):
    inventory.write(plan("1-node"), tmp_path)
    result = json.dumps({"text": "{{7*7}}", "ansible_facts": {"lab": {"name": MARK}}})
    (tmp_path / "library").mkdir()
    (tmp_path / "library/reply").write_text(f"#!/bin/sh\n# WANT_JSON\necho '{result}'\n")
    task = {"reply": {}, "register": "result"}
    assert evaluate("[result.text, lab.name]", task) == ["{{7*7}}", "1-node"]


def test_python_file_in_the_state_directory_is_not_imported(evaluate, tmp_path):
    inventory.write(plan("1-node"), tmp_path)
    (tmp_path / "ansible.py").write_text("raise SystemExit(49)")
    assert evaluate("lab.name") == "1-node"
