"""The monitoring add-on: a VictoriaMetrics dashboard of API server and etcd latency.

`checks` names the module that verifies it. `used_by` holds the `kubectl get` arguments that list
the user's objects that depend on it. `has_keys` means that its pods mount certificates from their
nodes. In a component, `check` is the prefix of its `labtool verify` check IDs, `where` is its
workload as namespace/kind/name, and `calls` lists the components that it connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import LIST_FORMAT, AddOn
from labtool.model.plan.component_types import MASTERS, Component, RunsAs
from labtool.model.spec.addon_names import AddOnName

VERSION: Final = "v1.150.0"
NAMESPACE: Final = "monitoring"
PORT: Final = 8428
# Removing the add-on deletes its namespace, a name that users also pick for their own monitoring.
_KINDS = (
    "deployments", "statefulsets", "daemonsets", "cronjobs", "jobs", "services", "configmaps",
    "secrets", "persistentvolumeclaims",
)  # fmt: skip
_OWN = ("victoria-metrics", "kube-root-ca.crt")

MONITORING = AddOn(
    name=AddOnName.MONITORING.value,
    description="VictoriaMetrics: a dashboard of API server and etcd disk latency",
    version=VERSION,
    components=(
        Component(
            name="victoria-metrics",
            check="MONITORING",
            roles=MASTERS,
            runs_as=RunsAs.DEPLOYMENT,
            process="victoria-metric",  # Linux truncates process names to 15 characters
            where=f"{NAMESPACE}/deployment/victoria-metrics",
            calls=("kube-apiserver", "etcd"),
        ),
    ),
    images={"victoria-metrics": f"docker.io/victoriametrics/victoria-metrics:{VERSION}"},
    checks="monitoring",
    memory_mib=65,
    example=f"labtool kubectl -- -n {NAMESPACE} port-forward deployment/victoria-metrics {PORT}",
    used_by=(
        ",".join(_KINDS),
        f"--namespace={NAMESPACE}",
        "--field-selector=" + ",".join(f"metadata.name!={name}" for name in _OWN),
        *LIST_FORMAT,
    ),
    has_keys=True,
)
