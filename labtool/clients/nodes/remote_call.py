"""Runs a Python function on a node and returns its result, without copying a file there.

The source of the function's module is passed to the node's python3. etcd checks and drills use this
for what can only be observed on the node.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from labtool.errors import ProviderError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.node_scripts.loader import PYTHON, program
from labtool.process import ExecResult
from labtool.provision.providers import Provider

# Runs Python source as root on one node.
Python = Callable[[str], ExecResult]


def on_lab(topology: Topology, provider: Provider, node: Node) -> Python:
    """Return the interpreter of a lab's node."""
    return lambda source: provider.execute(topology, node, [*PYTHON, "-c", source])


def call(python: Python, function: Callable[..., Any], *arguments: Any) -> Any:
    """Return the function's result on the node.

    Raises:
        ProviderError: the node is unreachable, or the script failed.
    """
    result = python(program(function, *arguments))
    try:
        return json.loads(result.output)
    except ValueError as error:
        reason = (result.error or result.output).strip().rpartition("\n")[2]
        raise ProviderError(
            f"failed to run Python as root: {reason}",
            next_step="nodes need Python 3.8 or later, and root login or passwordless sudo",
        ) from error
