"""Tests the options, variables and documentation of the collection's plugins."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
import yaml
from ansible.errors import AnsibleActionFail
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.vault import EncryptedString
from ansible.template import Templar, trust_as_template

from labtool.model.pki import Store
from labtool.model.plan.topology import Topology
from labtool.paths import asset
from labtool.provision.ansible import inventory
from tests.fakes.collection_node import (
    PLUGINS,
    ModuleExit,
    deploy_action,
    load,
)

unchanged_action = load("action", "unchanged")


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ({"units": [{"name": "a.service"}]}, "requires role"),
        ({"role": "", "pki": False}, "requires role"),
        ({"role": "kubelet", "restart_on": ["/etc"]}, "no option restart_on"),
    ],
)
def test_deploy_rejects_a_task_without_a_role_or_with_an_unknown_option(
    args: dict[str, Any], message: str
) -> None:
    """A task without a role would be recorded as the pki role, and delete its files."""
    with pytest.raises(AnsibleActionFail, match=message):
        deploy_action.validate_args(args)


@pytest.mark.parametrize("name", ["deploy", "unchanged"])
def test_ansible_action_plugins_accept_the_documented_options(name: str) -> None:
    """Options that the action plugin sets itself are not accepted from a task."""
    options = yaml.safe_load(load("modules", name).DOCUMENTATION)["options"].items()
    internal = {option for option, spec in options if "set by" in str(spec["description"])}
    assert {option for option, _ in options} - internal == load("action", name).OPTIONS


def test_deploy_file_mode_may_be_quoted_or_unquoted() -> None:
    """Ansible's own modules accept both."""
    assert {deploy_action.parse_mode(yaml.safe_load(text)) for text in ("0600", '"0600"')} == {
        0o600
    }


def test_role_variable_can_come_from_a_vault() -> None:
    """The value is not a string until Ansible's templar decrypts it."""
    secret = EncryptedString(ciphertext="$ANSIBLE_VAULT;1.1;AES256\n6162\n")
    action = object.__new__(deploy_action.Renderer)
    action._templar, action._vars = mock.Mock(), {"kubelet_secret": secret}
    action._templar.template = lambda value: "decrypted" if value is secret else value
    assert action._plain("kubelet_secret") == "decrypted"


def test_deploy_reads_option_uses_inventory_variables_of_the_other_role(
    three_masters: Topology, tmp_path: Path
) -> None:
    """The play does not have to run the other role."""
    Store(tmp_path / "pki")
    built = inventory.build(three_masters, tmp_path)["all"]
    m1 = three_masters.masters[0].machine
    overrides = {"control_plane_audit_max_age": 31, "etcd_data_dir": "/srv/etcd"}
    task_vars = {"lab": built["vars"]["lab"], "node": built["hosts"][m1]["node"], **overrides}
    action = object.__new__(deploy_action.ActionModule)
    action._task, action._templar = mock.Mock(diff=False), mock.Mock(template=lambda value: value)
    role = yaml.safe_load((asset("roles") / "kubeadm_objects/tasks/main.yml").read_text())[0]
    files = action._files(role["labtool.node.deploy"], task_vars)
    (text,) = [f.content.decode() for f in files if f.path.endswith("/kubeadm.yaml")]
    assert re.search(r'name: audit-log-maxage\n +value: "31"', text)
    assert re.search(r'name: audit-log-maxbackup\n +value: "3"', text)
    # `kubeadm reset` empties it.
    assert "dataDir: /srv/etcd\n" in text


def test_unchanged_module_resolves_references_in_role_variables_for_its_digest() -> None:
    """A reference to a role default cannot be resolved outside the role, so it is kept."""
    action = object.__new__(unchanged_action.ActionModule)
    texts = {"coredns_replicas": "{{ replicas }}", "coredns_other": "{{ coredns_default }}"}
    templates: dict[str, Any] = {name: trust_as_template(text) for name, text in texts.items()}
    for replicas in (2, 3):
        variables = {**templates, "replicas": replicas}
        action._templar = Templar(loader=DataLoader(), variables=variables)
        settings = action._role_variables(variables, ["coredns", "etcd"])
        assert settings == {**texts, "coredns_replicas": replicas}


@pytest.mark.parametrize("name", ["apply", "bootstrap", "images", "reset", "wait_static_pods"])
def test_argument_spec_matches_the_module_documentation(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    plugin = load("modules", name)
    constructor = mock.Mock(side_effect=ModuleExit)
    monkeypatch.setattr(plugin, "AnsibleModule", constructor)
    with pytest.raises(ModuleExit):
        plugin.main()
    documented = yaml.safe_load(plugin.DOCUMENTATION)["options"]
    for option in documented.values():
        option.pop("description")
        option.pop("suboptions", None)
    assert constructor.call_args.kwargs["argument_spec"] == documented


@pytest.mark.parametrize(
    "path",
    sorted(p for p in PLUGINS.rglob("*.py") if "_utils/" not in str(p.relative_to(PLUGINS))),
    ids=lambda p: f"{p.parent.name}/{p.stem}",
)
def test_every_ansible_plugin_is_documented(path: Path) -> None:
    """An action plugin shares the documentation of its module."""
    plugin = load(path.parent.name, path.stem)
    assert "SPDX-License-Identifier: Apache-2.0" in path.read_text(encoding="utf-8")
    if path.parent.name == "action":
        assert (PLUGINS / "modules" / path.name).exists()
        return
    documentation = yaml.safe_load(plugin.DOCUMENTATION)
    assert documentation[{"modules": "module"}.get(path.parent.name, "name")] == path.stem
    assert documentation["short_description"]
