# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Refuses what a task says and no one reads: a misspelt option, above all."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ansible.errors import AnsibleActionFail


def known(module: str, given: Mapping[str, Any], options: Collection[str]) -> dict[str, Any]:
    """A task's arguments, if the module has all of them.

    Modules that read their arguments without AnsibleModule have nobody else to look.
    """
    if unknown := sorted(given.keys() - set(options)):
        raise AnsibleActionFail(
            f"{module} has no option {', '.join(unknown)}; supported: {', '.join(sorted(options))}"
        )
    return dict(given)
