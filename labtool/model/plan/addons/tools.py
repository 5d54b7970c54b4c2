"""The tools add-on: installs helm and yq on every node, as in the certification exams.

`checks` names the module that verifies it.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.spec.addon_names import AddOnName

# The newest Helm whose dependencies are no newer than Kubernetes', which are already compiled.
VERSION: Final = "v4.2.4"
YQ_VERSION: Final = "v4.54.3"

TOOLS = AddOn(
    name=AddOnName.TOOLS.value,
    description=f"helm and yq {YQ_VERSION} on every node",
    version=VERSION,
    components=(),
    images={},
    checks="tools",
    memory_mib=0,
    example="labtool shell m1 -- helm version",
    binaries=("helm", "yq"),
)
