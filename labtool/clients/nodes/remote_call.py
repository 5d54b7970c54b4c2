"""Runs a Python function on a node and returns its result, without copying a file there.

The source of the function's module is passed to the node's python3. `json_of` reads the result of
any script, and reports its failure.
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
    return json_of(
        python(program(function, *arguments)),
        "failed to run Python as root",
        "nodes need Python 3.9 or later, and root login or passwordless sudo",
        traceback=False,
    )


def json_of(result: ExecResult, failure: str, next_step: str, *, traceback: bool = True) -> Any:
    """Return the value that a script of labtool.node_scripts printed.

    Raises:
        ProviderError: the script printed no JSON. The message is `failure` and the last line of its
            output. With `traceback`, the cause has the lines before that one.
    """
    try:
        return json.loads(result.output)
    except ValueError as error:
        earlier, _, reason = (result.error or result.output).strip().rpartition("\n")
        raise ProviderError(
            f"{failure}: {reason}", cause=earlier[-2000:] if traceback else "", next_step=next_step
        ) from error
