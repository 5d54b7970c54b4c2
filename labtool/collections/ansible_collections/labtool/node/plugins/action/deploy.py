# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Renders a role's templates on the controller and writes them to the node in one call."""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import yaml
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible_collections.labtool.node.plugins.plugin_utils import options

from labtool.errors import LabtoolError
from labtool.paths import asset
from labtool.pki import Store, node_files
from labtool.render import NodeFile, render_tree
from labtool.spec.settings import proxies_with_login, registry_secrets

# What a task may say; the module's other arguments are made here.
OPTIONS = frozenset(
    {"role", "reads", "pki", "modes", "people", "absent", "units", "first", "commands"}
)


class ActionModule(ActionBase):
    """The controller's half of labtool.node.deploy."""

    _requires_connection = True

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Render, pack, and let the module do the rest."""
        result = super().run(tmp, task_vars)
        task_vars = task_vars or {}
        args = checked(self._task.args)
        try:
            files = self._files(args, task_vars)
        except LabtoolError as error:
            raise AnsibleActionFail(str(error)) from error
        module_args = {
            "name": args.get("role") or "pki",
            "payload": pack(files),
            "absent": args.get("absent", []),
            "units": args.get("units", []),
            "first": args.get("first", []),
            "commands": args.get("commands", []),
            "people": args.get("people", []),
            "keep_changed": bool(task_vars.get("keep_changed")),
        }
        result.update(
            self._execute_module(
                "labtool.node.deploy", module_args=module_args, task_vars=task_vars
            )
        )
        return result

    def _files(self, args: dict[str, Any], task_vars: dict[str, Any]) -> list[NodeFile]:
        lab, node = self._value(task_vars, "lab"), self._value(task_vars, "node")
        store = Store(Path(lab["state_dir"]) / "pki", lab["spec"]["pki"]["algorithm"])
        files = node_files(store, lab, node) if args.get("pki") else []
        role = args.get("role")
        if not role:
            return files
        files_of_users = {
            "registries": registry_secrets(lab["spec"]["registries"]),
            "proxies": proxies_with_login(lab["spec"]["proxy"]),
        }
        context = {"lab": lab, "node": node, "secrets": {**store.secrets, **files_of_users}}
        overrides = lab["spec"]["overrides"]
        if others := args.get("reads"):
            for other in others:
                context |= self._variables(defaults(other) | task_vars, other)
            context["files"] = {
                file.path: file.content.decode()
                for other in others
                for file in render_tree(other, context, overrides=overrides)
            }
        context |= self._variables(task_vars, role)
        modes = {prefix: bits(mode) for prefix, mode in args.get("modes", {}).items()}
        return files + render_tree(role, context, modes, overrides, diff=self._task.diff)

    def _variables(self, task_vars: dict[str, Any], role: str) -> dict[str, Any]:
        """A role's own, which its templates may use."""
        names = [name for name in task_vars if name.startswith(f"{role}_")]
        return {name: self._value(task_vars, name) for name in names}

    def _value(self, task_vars: dict[str, Any], name: str) -> Any:
        if name not in task_vars:
            raise AnsibleActionFail(f"variable {name!r} is not defined in the inventory")
        # Through JSON: the templates get plain data, not Ansible's tagged values, which
        # are several times slower to walk.
        return json.loads(json.dumps(self._templar.template(task_vars[name])))


def defaults(role: str) -> dict[str, Any]:
    """What a role's variables are in a play that doesn't run it."""
    text = (asset("roles") / role / "defaults" / "main.yml").read_text(encoding="utf-8")
    return dict(yaml.safe_load(text))


def checked(given: dict[str, Any]) -> dict[str, Any]:
    """A task's arguments, if it can be meant like that.

    Whatever the last run wrote and this one doesn't is removed: a task that names nothing to
    write would take away the machine's keys.
    """
    args = options.known("labtool.node.deploy", given, OPTIONS)
    if not args.get("role") and not args.get("pki"):
        raise AnsibleActionFail("labtool.node.deploy requires role or pki: true")
    return args


def bits(mode: str | int) -> int:
    """Permission bits; YAML reads 0600 without quotes as the number that it is."""
    return mode if isinstance(mode, int) else int(mode, 8)


def pack(files: Iterable[NodeFile]) -> str:
    """All files as one string, so that Ansible neither templates nor logs what is inside."""
    rows = [
        {
            "path": f.path,
            "mode": f.mode,
            "link": f.link,
            "once": f.once,
            "public": f.public,
            "content": base64.b64encode(f.content).decode(),
        }
        for f in files
    ]
    return base64.b64encode(zlib.compress(json.dumps(rows).encode(), 1)).decode()
