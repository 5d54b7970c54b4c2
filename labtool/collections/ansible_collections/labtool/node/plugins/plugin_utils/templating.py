# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Renders a role's templates with a task's variables and Ansible's filters, tests and lookups."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import yaml
from ansible.errors import AnsibleActionFail, AnsibleError
from ansible.template import Templar, trust_as_template
from jinja2 import TemplateRuntimeError

from labtool.model import render
from labtool.model.pki import Store, encryption, node_files
from labtool.model.spec.settings import proxies_with_login, registry_secrets
from labtool.paths import asset, use_collection

_FUNCTIONS = frozenset({"lookup", "query", "q", "now"})

use_collection(Path(__file__).parents[2])


class Renderer:
    """Renders the files of one host. Implements labtool.model.render.Extension."""

    def __init__(self, templar: Templar, task_vars: dict[str, Any]) -> None:
        self._templar = templar
        self._vars = task_vars
        self.lab, self._node = self._plain("lab"), self._plain("node")
        self.store = Store(
            Path(self.lab["state_dir"]) / "pki", self.lab["spec"]["pki"]["algorithm"]
        )

    def pki(self) -> list[render.NodeFile]:
        """Return the host's keys, certificates and kubeconfigs."""
        return node_files(self.store, self.lab, self._node)

    def role(
        self, role: str, reads: list[str], modes: dict[str, int], *, diff: bool = False
    ) -> list[render.NodeFile]:
        """Render a role; its templates can use the variables and files of the roles in `reads`."""
        spec = self.lab["spec"]
        secrets = {
            **self.store.secrets,
            "added_encryption": encryption.load(self.store.directory),
            "registries": registry_secrets(spec["registries"]),
            "proxies": proxies_with_login(spec["proxy"]),
        }
        context = {"lab": self.lab, "node": self._node, "secrets": secrets, render.EXTENSION: self}
        for name in (*reads, role):
            context |= _defaults(name)
            context |= {k: self._plain(k) for k in self._vars if k.startswith(f"{name}_")}
        if reads:
            others = [render.render_tree(name, context, {}, spec["overrides"]) for name in reads]
            context["files"] = {f.path: f.content.decode() for files in others for f in files}
        return render.render_tree(role, context, modes, spec["overrides"], diff=diff)

    def variable(self, name: str) -> Any:
        """Return an Ansible variable or global function, or raise KeyError."""
        if name in _FUNCTIONS:
            call = f"{name}(*args, **kwargs)"
            return lambda *args, **kwargs: self.evaluate(call, args=list(args), kwargs=kwargs)
        value = self._vars[name]
        # hostvars templates each value when it is accessed.
        return value if name == "hostvars" else self._templar.template(value)

    def evaluate(self, expression: str, **values: Any) -> Any:
        """Evaluate an expression with Ansible's engine."""
        try:
            trusted = trust_as_template(expression)
            return self._templar.evaluate_expression(trusted, local_variables=values)
        except AnsibleError as error:
            raise TemplateRuntimeError(str(error)) from error

    def _plain(self, name: str) -> Any:
        if name not in self._vars:
            raise AnsibleActionFail(f"variable {name!r} is not defined in the inventory")
        # Ansible's tagged values are several times slower to walk than plain data.
        return json.loads(json.dumps(self._templar.template(self._vars[name])))


def _defaults(role: str) -> dict[str, Any]:
    """Return a role's defaults, which Ansible loads only in a play that runs the role."""
    path = asset("roles") / role / "defaults" / "main.yml"
    return dict(yaml.safe_load(path.read_bytes())) if path.exists() else {}
