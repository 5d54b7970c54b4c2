"""The storage add-on: local-path-provisioner backs volumes with directories on the nodes.

`checks` names the module that verifies it. `used_by` holds the `kubectl get` arguments that list
the user's objects that depend on it. In a component, `check` is the prefix of its `labtool verify`
check IDs, `where` is its workload as namespace/kind/name, and `calls` lists the components that it
connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.plan.component_types import CLUSTER, Component, RunsAs
from labtool.model.spec.addon_names import AddOnName

VERSION: Final = "v0.0.37"
NAMESPACE: Final = "local-path-storage"
PROVISIONER: Final = "rancher.io/local-path"
# This is on the node's kubelet volume, so the data survives recreating the container.
DIRECTORY: Final = "/var/lib/kubelet/local-path"
# A JSONPath that selects the provisioner's volumes by annotation. Dots in the key are escaped.
_VOLUMES = (
    '{range .items[?(@.metadata.annotations.pv\\.kubernetes\\.io/provisioned-by=="'
    f'{PROVISIONER}")]}}'
    "{.metadata.name} of {.spec.claimRef.namespace}/{.spec.claimRef.name}{'\\n'}{end}"
)

STORAGE = AddOn(
    name=AddOnName.STORAGE.value,
    description="local-path-provisioner: a default StorageClass with dynamic provisioning",
    version=VERSION,
    components=(
        Component(
            name="local-path-provisioner",
            check="STORAGE",
            roles=CLUSTER,
            runs_as=RunsAs.DEPLOYMENT,
            process="local-path-prov",  # Linux truncates process names to 15 characters
            where=f"{NAMESPACE}/deployment/local-path-provisioner",
            calls=("kube-apiserver",),
        ),
    ),
    images={"local-path-provisioner": f"docker.io/rancher/local-path-provisioner:{VERSION}"},
    checks="storage",
    memory_mib=45,
    example="labtool kubectl -- get storageclass",
    used_by=("persistentvolumes", "-o", f"jsonpath={_VOLUMES}"),
    directories=(DIRECTORY,),
)
