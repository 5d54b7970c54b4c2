"""What an add-on is: all that the rest of labtool asks about one."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from labtool.plan.component_types import Component

# For `used_by`: kind, namespace and name of each object.
LISTED: Final = (
    "-o",
    "jsonpath={range .items[*]}{.kind} {.metadata.namespace}/{.metadata.name}{'\\n'}{end}",
)


@dataclass(frozen=True, slots=True)
class AddOn:
    """What a lab runs only where that was asked for.

    Its objects are in `templates/addons/etc/kubernetes/addons/<name>/`, as a node gets them.

    Attributes:
        name: as lab.yaml's field `addons` has it.
        about: what it is, in a few words.
        version: of its programs.
        components: what it runs; they are waited for.
        images: full names of its images, by the names that templates have for them.
        checks: the area of labtool.verify.suite that is about it.
        memory_mib: what it holds, in all of a lab.
        gives: a command that shows what it is good for.
        used_by: what `kubectl get` is told to list what people made that would be stranded without
            it, or deleted with it, a line each.
        has_keys: whether its pods mount certificates and keys of their nodes.
        folders: what it makes on nodes; they go with it where they are empty.
        programs: what people get at hand on each node.
        host_ports: the nodes' own ports that lead to its pods.
        slow: whether its pods wait for something by themselves; then they start before others.
        pulled: its images are imported by the user or pulled by the nodes, never built.
        alternative: a command to suggest if those images are unavailable.
        cloud_provider: it initializes Nodes, so installing or removing it reconfigures kubelets.
    """

    name: str
    about: str
    version: str
    components: tuple[Component, ...]
    images: Mapping[str, str]
    checks: str
    memory_mib: int
    gives: str
    used_by: tuple[str, ...] = ()
    has_keys: bool = False
    folders: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    host_ports: tuple[int, ...] = ()
    slow: bool = False
    pulled: bool = False
    alternative: str = ""
    cloud_provider: bool = False
