"""Describes what labtool can do with a node, which depends on how it is provided."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Capabilities:
    """The capabilities of one kind of node, as returned by `Topology.capabilities`.

    Attributes:
        kind: the name in messages and JSON.
        has_container: the node has a Docker container, through which labtool starts, stops, pauses
            and saves it, and runs its commands.
        own_kernel: the node has its own clock, page cache, modules and swap.
        virtual_hardware: labtool can cut its power, disturb its disk and attach to its console.
        exec_prefix: the words that make a command in the container run on the node.
    """

    kind: str
    has_container: bool
    own_kernel: bool
    virtual_hardware: bool = False
    exec_prefix: tuple[str, ...] = ()


CONTAINER = Capabilities("container", has_container=True, own_kernel=False)
SSH_HOST = Capabilities("host", has_container=False, own_kernel=True)
VIRTUAL_MACHINE = Capabilities(
    "vm", has_container=True, own_kernel=True, virtual_hardware=True, exec_prefix=("guest",)
)
