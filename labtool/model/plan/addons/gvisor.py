"""The gvisor add-on: installs a sandboxed runtime on every node, for the user to configure.

`checks` names the module that verifies it.
"""

from __future__ import annotations

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.spec.addon_names import AddOnName

GVISOR = AddOn(
    name=AddOnName.GVISOR.value,
    description="gVisor: runsc and its containerd shim on every node",
    # gVisor's releases are not Go modules. This is a commit of its branch for `go build`.
    version="v0.0.0-20260224225140-573d5e7127a8",
    components=(),
    images={},
    checks="tools",
    memory_mib=0,
    example="labtool shell m1 -- runsc --version",
    binaries=("runsc", "containerd-shim-runsc-v1"),
)
