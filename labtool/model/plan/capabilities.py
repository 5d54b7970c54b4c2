"""Describes what labtool can do with each kind of node, and what each kind of lab rejects.

Other code asks `Topology` for a capability, such as `owns_pki` or `supports("saves")`, instead of
testing the kind of lab.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from labtool.model.spec import addon_names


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

Feature = Literal[
    "faults", "node changes", "saves", "loads", "packages", "courses", "cloud provider"
]
# The features that each kind of lab lacks, each with its error and next step. `Topology.require`
# fills in `lab`, and its caller supplies the other fields.
UNSUPPORTED: dict[str, dict[Feature, tuple[str, str]]] = {
    "ssh": {
        "faults": ("cannot inject faults into lab {lab}: it runs on SSH hosts", ""),
        "node changes": (
            "lab {lab} runs on SSH hosts, where changing nodes is not supported",
            (
                "create a lab with the hosts you need: labtool create --inventory hosts.yml "
                "--name NAME"
            ),
        ),
        "saves": (
            "lab {lab} runs on SSH hosts; only container labs can be saved",
            "snapshot all hosts at the same time with your hypervisor or cloud provider",
        ),
        # A load would overwrite the lab's keys while its cluster keeps running.
        "loads": (
            "lab {lab} now runs on SSH hosts, but the save is from a container lab",
            "labtool delete {lab}, then retry",
        ),
        "packages": (
            "lab {lab} runs on SSH hosts, whose apt sources labtool does not manage",
            "labtool upgrade {lab} --to {version}",
        ),
        "courses": (
            (
                "cannot start {scenario} on lab {lab}: it runs on SSH hosts, which labtool "
                "cannot save and reset"
            ),
            "{create_command}",
        ),
    },
    "blank": {
        "courses": (
            "cannot start {scenario} on lab {lab}: it was created with --blank",
            "{create_command}",
        ),
    },
    "stock": {"cloud provider": (addon_names.CLOUD_CONTROLLER_NOT_STOCK, "")},
}
