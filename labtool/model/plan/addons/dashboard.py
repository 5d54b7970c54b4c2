"""The dashboard add-on: Headlamp, the successor of the Kubernetes Dashboard.

`checks` names the module that verifies it. `pulled` means that labtool never builds its image. In a
component, `check` is the prefix of its `labtool verify` check IDs, `where` is its workload as
namespace/kind/name, and `calls` lists the components that it connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.plan.component_types import CLUSTER, Component, RunsAs
from labtool.model.spec.addon_names import AddOnName

VERSION: Final = "v0.45.0"
PORT: Final = 4466

DASHBOARD = AddOn(
    name=AddOnName.DASHBOARD.value,
    description="Headlamp: a web UI for Kubernetes",
    version=VERSION,
    components=(
        Component(
            name="headlamp",
            check="DASHBOARD",
            roles=CLUSTER,
            runs_as=RunsAs.DEPLOYMENT,
            process="headlamp-server",
            where="kube-system/deployment/headlamp",
            calls=("kube-apiserver",),
        ),
    ),
    images={"headlamp": f"ghcr.io/headlamp-k8s/headlamp:{VERSION}"},
    checks="dashboard",
    memory_mib=100,
    example=f"labtool kubectl -- -n kube-system port-forward service/headlamp {PORT}:80",
    pulled=True,
    alternative="labtool ui",
)
