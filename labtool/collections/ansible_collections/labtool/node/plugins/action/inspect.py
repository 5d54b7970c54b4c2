# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Collects the facts for labtool's preflight checks, over Ansible's own connection."""

from __future__ import annotations

import json
import time
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from labtool.node_scripts import host_probe, loader


class ActionModule(ActionBase):
    """The implementation of labtool.node.inspect."""

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Run the probe on the host."""
        result = super().run(tmp, task_vars)
        uid = self._low_level_execute_command("id -u", sudoable=False)["stdout"].split()[-1]
        started = time.time()
        completed = self._low_level_execute_command(
            "python3 -", in_data=loader.program(host_probe.collect).encode()
        )
        if completed["rc"]:
            raise AnsibleActionFail(f"failed to run python3 as root: {completed['stderr']}")
        report = completed["stdout"].splitlines()[-1]
        now = json.loads(report)["now"]
        # Only a time outside the duration of the call proves that the clock is off.
        clock = now - min(max(now, started), time.time())
        return {**result, "changed": False, "report": report, "uid": int(uid), "clock": clock}
