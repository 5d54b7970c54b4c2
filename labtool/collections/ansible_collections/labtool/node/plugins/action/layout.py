# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Assigns roles to the hosts of a plain inventory, as `labtool create` does."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ansible.errors import AnsibleActionFail, AnsibleError
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display
from ansible_collections.labtool.node.plugins.plugin_utils import options


class ActionModule(ActionBase):
    """The implementation of labtool.node.layout."""

    _requires_connection = False

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Read the inventory's groups on the controller."""
        result = super().run(tmp, task_vars)
        try:
            from labtool.errors import LabtoolError  # noqa: PLC0415 - to explain a failure
            from labtool.operations.lifecycle import standalone  # noqa: PLC0415
            from labtool.provision.providers.remote import cluster_variables as unused  # noqa: PLC0415
            from labtool.provision.providers.remote.layout import VARIABLES  # noqa: PLC0415
        except ImportError as error:
            raise AnsibleActionFail(
                "this collection requires the labtool Python package in Ansible's environment; "
                "install it with: python -m pip install PATH_TO_LABTOOL"
            ) from error
        task_vars = task_vars or {}
        args = options.validate("labtool.node.layout", self._task.args, {"kind"})
        kind = args.get("kind", "cluster")
        groups = {name: list(hosts) for name, hosts in task_vars["groups"].items()}
        hostvars = {host: task_vars["hostvars"][host] for host in groups["all"]}
        variables = {host: _strings(values, VARIABLES) for host, values in hostvars.items()}
        # The settings may be variables of any group. Those of the standard group come first.
        preferred = groups.get("etcd" if kind == "etcd" else "masters", [])
        scopes = [*(hostvars[host] for host in preferred), task_vars, *hostvars.values()]
        name = self._templar.template(_first_value(scopes, "lab_name", default=kind))
        config = self._templar.template(_first_value(scopes, "lab_config", default={}))
        try:
            layout = standalone.arrange(
                _plain({"name": name, **config}),
                _plain(groups),
                _plain(variables),
                kubernetes=kind != "etcd",
            )
        except LabtoolError as error:
            raise AnsibleActionFail(str(error)) from None
        # Warn about settings that labtool ignores. `raw_get` evaluates none of their templates.
        raw = [item for h in layout.roles for item in task_vars["hostvars"].raw_get(h).items()]
        names = {unused.label(str(key), value) for key, value in raw if key not in VARIABLES}
        # The variables of a standalone etcd's hosts may describe a cluster that another tool runs.
        ignored = unused.describe_ignored(names, collection=True) if kind != "etcd" else []
        for warning in (*layout.warnings, *ignored):
            Display().warning(warning)
        hosts = {
            host: {
                "role": role.value,
                "address": layout.addresses.get(host, ""),
                "schedulable": host in layout.schedulable,
            }
            for host, role in layout.roles.items()
        }
        return {**result, "changed": False, "hosts": hosts, "unused": dict(layout.unused)}


def _first_value(scopes: list[Any], variable: str, default: object) -> Any:
    return next((scope[variable] for scope in scopes if variable in scope), default)


def _plain(value: object) -> Any:
    """Convert Ansible's tagged values to built-in types."""
    return json.loads(json.dumps(value))


def _strings(host_vars: Mapping[str, Any], keys: tuple[str, ...]) -> dict[str, str]:
    strings = {}
    for key in keys:
        # The host may be unrelated to the cluster, and its templates may need facts.
        with suppress(AnsibleError):
            if isinstance(value := host_vars.get(key), str | bool):
                strings[key] = str(value)
    return strings
