# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Turns a plain inventory into the variables that the roles need."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display
from ansible_collections.labtool.node.plugins.plugin_utils import options

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.model.plan.components import Role
from labtool.model.plan.node import ROLE_LAYOUT
from labtool.operations.lifecycle import standalone
from labtool.provision.providers.remote import hosts
from labtool.provision.providers.remote.facts import InspectedHost, SshHostFacts
from labtool.provision.providers.remote.groups import standard_roles


class _Console(Console):
    """Prints through Ansible, because a worker process has no terminal."""

    def info(self, text: str) -> None:
        Display().display(text)

    def warn(self, text: str) -> None:
        Display().warning(text)


class ActionModule(ActionBase):
    """The implementation of labtool.node.plan."""

    _requires_connection = False

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Plan the cluster on the controller."""
        result = super().run(tmp, task_vars)
        task_vars = task_vars or {}
        args = options.validate("labtool.node.plan", self._task.args, {"groups", "config"})
        groups = {name: list(task_vars["groups"].get(name, [])) for name in args["groups"]}
        groups, config = _plain(groups), _plain(args.get("config", {}))
        source = _source(task_vars)
        standard = standard_roles(groups)
        try:
            inspected_hosts = [
                _inspected_host(name, standard.get(name), task_vars["hostvars"][name])
                for name in dict.fromkeys(host for members in groups.values() for host in members)
            ]
            inspected_hosts.sort(key=lambda host: list(ROLE_LAYOUT).index(host.host.role))
            planned = standalone.plan(config, inspected_hosts, source, _Console(quiet=True))
        except LabtoolError as error:
            raise AnsibleActionFail(str(error)) from None
        return {**result, "changed": False, **_plain(planned)}


def _plain(value: object) -> Any:
    """Return a copy that has only JSON's types, and none of Ansible's tagged values."""
    return json.loads(json.dumps(value))


def _source(task_vars: Mapping[str, Any]) -> Path:
    """Return the inventory file or directory that lists this host. There may be several."""
    file = Path(task_vars["inventory_file"])
    sources = (Path(source).absolute() for source in task_vars["ansible_inventory_sources"])
    return next((source for source in sources if file.is_relative_to(source)), file)


def _inspected_host(name: str, role: Role | None, variables: Mapping[str, Any]) -> InspectedHost:
    if "lab_host" not in variables:
        raise AnsibleActionFail(f"{name} was not inspected; run the playbook without --limit")
    inspected = _plain(variables["lab_host"])  # from labtool.node.inspect
    address = _plain(variables.get("node_address", ""))
    node_name = _plain(variables.get("node_name", ""))
    host = _plain(variables.get("ansible_host", ""))
    placement = _plain(variables.get("lab_placement", ""))  # from labtool.node.layout
    facts = SshHostFacts.parse(
        inspected["report"], uid=inspected["uid"], sudo=True, clock=inspected["clock"]
    )
    ssh_options = (("hostname", host or name),)
    # A playbook that does not run labtool.node.layout must use the standard groups.
    if placement:
        role, address = Role(placement["role"]), placement["address"]
    if role is None:
        raise AnsibleActionFail(f"{name} has no role; add it to masters, workers or etcd")
    schedulable = bool(placement and placement["schedulable"])
    remote = hosts.RemoteHost(name, role, address, node_name, ssh_options, schedulable=schedulable)
    return InspectedHost(remote, facts)
