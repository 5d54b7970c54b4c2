"""Defines `AddOn`, the description of an add-on that the rest of labtool works from.

An add-on is optional software, such as metrics-server, that `labtool addon add` installs in a lab.
Each other module in this package defines one.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from labtool.model.plan.component_types import Component

# kubectl arguments for `used_by` that print each object's kind, namespace and name.
LIST_FORMAT: Final = (
    "-o",
    "jsonpath={range .items[*]}{.kind} {.metadata.namespace}/{.metadata.name}{'\\n'}{end}",
)


@dataclass(frozen=True, slots=True)
class AddOn:
    """An optional feature that is installed only on request.

    Its manifests are in `templates/addons/etc/kubernetes/addons/<name>/`, which mirrors their path
    on a node.

    Attributes:
        name: its name in the `addons` field of lab.yaml.
        description: a one-line description.
        version: the upstream version.
        components: the workloads that it runs. labtool waits for them to become ready.
        images: full image references, keyed by the names that templates use.
        checks: the labtool.verify.suite module that verifies it.
        memory_mib: its total memory use across the lab.
        example: an example command that demonstrates it.
        used_by: `kubectl get` arguments that list, one per line, the user's objects that removing
            the add-on would orphan or delete.
        has_keys: whether its pods mount certificates and keys from their nodes.
        directories: directories that it creates on nodes. They are removed with it if empty.
        binaries: binaries that it installs on every node.
        packaged: programs that it installs on every node from Debian packages.
        host_ports: the host ports that its pods use.
        slow: whether its pods take long to become ready. Slow add-ons are started first.
        pulled: its images are imported by the user or pulled by the nodes, never built.
        alternative: a command to suggest if those images are unavailable.
        cloud_provider: it initializes Nodes, so installing or removing it reconfigures kubelets.
    """

    name: str
    description: str
    version: str
    components: tuple[Component, ...]
    images: Mapping[str, str]
    checks: str
    memory_mib: int
    example: str
    used_by: tuple[str, ...] = ()
    has_keys: bool = False
    directories: tuple[str, ...] = ()
    binaries: tuple[str, ...] = ()
    packaged: tuple[str, ...] = ()
    host_ports: tuple[int, ...] = ()
    slow: bool = False
    pulled: bool = False
    alternative: str = ""
    cloud_provider: bool = False
