# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""The Ansible action plugin for labtool.node.reset, which removes a lab from an SSH host.

It tells the module which interfaces, directories and firewall rules CNI plugins and add-ons may
have left on the host. The module's option for these leftovers is named `leaves`.
"""

from __future__ import annotations

from typing import Any

from ansible.plugins.action import ActionBase

from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.cni import NETWORKS


class ActionModule(ActionBase):
    """The controller side of labtool.node.reset."""

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Run the module with the `leaves` option filled in."""
        result = super().run(tmp, task_vars)
        args = {**self._task.args, "leaves": runtime_resources()}
        result.update(
            self._execute_module("labtool.node.reset", module_args=args, task_vars=task_vars)
        )
        return result


def runtime_resources() -> dict[str, list[str]]:
    """Return the node resources of all CNI plugins and add-ons, by kind.

    The lab's own plugin is not enough, because users also install CNI plugins manually.
    """
    resources = {
        "interfaces": [
            device for plugin in NETWORKS.values() for device in plugin.devices.values()
        ],
        "shared": [directory for addon in ADD_ONS.values() for directory in addon.directories],
    }
    for network in NETWORKS.values():
        for kind, names in network.leftovers.items():
            resources.setdefault(kind, []).extend(names)
    return resources
