"""The registry add-on: an image registry on the user's localhost that the nodes pull from.

`checks` names the module that verifies it. In a component, `check` is the prefix of its `labtool
verify` check IDs, `where` is its workload as namespace/kind/name, and `calls` lists the components
that it connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.plan.component_types import MASTERS, Component, RunsAs
from labtool.model.spec.addon_names import AddOnName

VERSION: Final = "v3.1.1"
# The hostPort on the first control-plane node.
NODE_PORT: Final = 5000
# This is on the node's kubelet volume, so the images survive recreating the container.
DIRECTORY: Final = "/var/lib/kubelet/registry"

REGISTRY = AddOn(
    name=AddOnName.REGISTRY.value,
    description="Distribution: an image registry on localhost that the nodes pull from",
    version=VERSION,
    components=(
        Component(
            name="registry",
            check="REGISTRY",
            roles=MASTERS,
            runs_as=RunsAs.DAEMON_SET,
            process="registry",
            where="kube-system/daemonset/registry",
        ),
    ),
    images={"registry": f"docker.io/library/registry:{VERSION.removeprefix('v')}"},
    checks="registry",
    memory_mib=30,
    example="labtool kubectl -- -n kube-public describe configmap local-registry-hosting",
    host_ports=(NODE_PORT,),
)
