# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""The Ansible action plugin for labtool.node.apply, which applies a lab's add-on manifests.

If the user has edited those API objects by hand, it first reverts the edits, or merges them if the
variable `keep_edits` is true. It then runs modules/apply.py on a control-plane node.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible_collections.labtool.node.plugins.plugin_utils import options

from labtool.diagnosis.drift import objects
from labtool.errors import LabtoolError
from labtool.model.state.lab import was_created
from labtool.process import ExecResult

_PENDING = "/run/labtool-kubectl/pending"
# Separates a command's output from anything that the login shell prints.
_MARK = "labtool-output"


class ActionModule(ActionBase):
    """The controller side of labtool.node.apply."""

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Apply the manifests. Manual edits are tracked only for the default directory."""
        result = super().run(tmp, task_vars)
        task_vars = task_vars or {}
        if self._task.check_mode or "folder" in self._task.args or "lab" not in task_vars:
            return {**result, **self._apply(task_vars)}
        state = Path(self._templar.template(task_vars["lab"])["state_dir"])
        server = self._task.args.get("server", "https://127.0.0.1:6443")
        cluster = objects.Cluster(self._command, server, state)
        try:
            report = (
                self._update(cluster, task_vars) if was_created(state) else self._apply(task_vars)
            )
            if not report.get("failed"):
                cluster.record()
        except LabtoolError as error:
            raise AnsibleActionFail(str(error)) from error
        return {**result, **report}

    def _update(self, cluster: objects.Cluster, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Apply the manifests to an existing lab, whose objects may have been edited."""
        # Reading the edits needs the API server. This call waits for it, and marks new Nodes.
        ready = self._apply(task_vars, manifests=False)
        if ready.get("failed"):
            return ready
        cluster.ensure_baseline()
        if options.keep_edits(task_vars):
            overwritten, pending = cluster.merge(options.backups(task_vars), _PENDING)
            report = self._apply(task_vars, folder=_PENDING) if pending else {}
        else:
            overwritten = cluster.revert(options.backups(task_vars))
            before, report = cluster.snapshot(), self._apply(task_vars)
            # kubectl also reports an object as configured if its patch had no effect.
            if before and report.get("changed") and cluster.snapshot() == before:
                report = {}
        names = [*ready["changed_objects"], *cluster.replaced, *report.get("changed_objects", [])]
        return report | {
            "changed": bool(names),
            "changed_objects": names,
            "overwritten": overwritten,
        }

    def _apply(self, task_vars: dict[str, Any], **args: Any) -> dict[str, Any]:
        args = {**self._task.args, **args}
        return dict(self._execute_module("labtool.node.apply", args, task_vars=task_vars))

    def _command(self, argv: Sequence[str], stdin: bytes) -> ExecResult:
        # Without input, the SSH connection allocates a terminal, which alters the output.
        line = f"echo {_MARK}; {shlex.join(argv)}"
        completed = self._low_level_execute_command(line, in_data=stdin or b"\n")
        return ExecResult(
            completed["rc"], completed["stdout"].partition(f"{_MARK}\n")[2], completed["stderr"]
        )
