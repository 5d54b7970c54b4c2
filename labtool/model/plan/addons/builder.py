"""The builder add-on: installs Podman and Buildah on every node.

`checks` names the module that verifies it.
"""

from __future__ import annotations

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.spec.addon_names import AddOnName

BUILDER = AddOn(
    name=AddOnName.BUILDER.value,
    description="Debian's Podman and Buildah on every node",
    version="v4.3.1",
    components=(),
    images={},
    checks="tools",
    memory_mib=0,
    example="labtool shell m1 -- podman run --rm localhost/busybox uname",
    packaged=("podman", "buildah"),
)
