"""The cloud-controller add-on: a cloud-controller-manager that treats the lab as its cloud.

`checks` names the module that verifies it. In a component, `check` is the prefix of its `labtool
verify` check IDs, `where` is its workload as namespace/kind/name, and `calls` lists the components
that it connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.plan.component_types import MASTERS, Bind, Component, Port, RunsAs
from labtool.model.spec.addon_names import AddOnName

# The version of k8s.io/cloud-provider.
VERSION: Final = "v0.37.3"
MANAGER: Final = "cloud-controller-manager"
UNINITIALIZED: Final = "node.cloudprovider.kubernetes.io/uninitialized"

CLOUD_CONTROLLER = AddOn(
    name=AddOnName.CLOUD_CONTROLLER.value,
    description="cloud-controller-manager: gives each node a provider ID and a zone",
    version=VERSION,
    components=(
        Component(
            name=MANAGER,
            check="CCM",
            roles=MASTERS,
            runs_as=RunsAs.DAEMON_SET,
            process="cloud-controlle",  # Linux truncates process names to 15 characters
            where=f"kube-system/daemonset/{MANAGER}",
            ports=(Port(10258, "health and metrics", Bind.LOOPBACK),),
            calls=("kube-apiserver",),
            health="https://{loopback}:10258/healthz",
        ),
    ),
    images={MANAGER: f"localhost/labtool/{MANAGER}:{VERSION}"},
    checks="cloud_controller",
    memory_mib=60,
    example="labtool kubectl -- get nodes -L topology.kubernetes.io/zone",
    cloud_provider=True,
)
