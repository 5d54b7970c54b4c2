"""The security-tools add-on: installs the programs of the CKS tasks on every node.

`checks` names the module that verifies it.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.spec.addon_names import AddOnName

COSIGN_VERSION: Final = "v3.1.1"
CONFTEST_VERSION: Final = "v0.69.0"

SECURITY_TOOLS = AddOn(
    name=AddOnName.SECURITY_TOOLS.value,
    description=f"syft, cosign {COSIGN_VERSION}, conftest {CONFTEST_VERSION}, strace and WireGuard",
    version="v1.54.0",
    components=(),
    images={},
    checks="tools",
    memory_mib=0,
    example="labtool shell m1 -- syft version",
    binaries=("syft", "cosign", "conftest"),
    packaged=("strace", "wg"),
)
