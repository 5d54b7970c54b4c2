"""The metrics add-on: metrics-server, which `kubectl top` and autoscalers query.

`checks` names the module that verifies it. In a component, `check` is the prefix of its `labtool
verify` check IDs, `where` is its workload as namespace/kind/name, and `calls` lists the components
that it connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.plan.component_types import CLUSTER, Component, RunsAs
from labtool.model.spec.addon_names import AddOnName

VERSION: Final = "v0.9.0"

METRICS = AddOn(
    name=AddOnName.METRICS.value,
    description="metrics-server: CPU and memory metrics for kubectl top and autoscaling",
    version=VERSION,
    components=(
        Component(
            name="metrics-server",
            check="METRICS",
            roles=CLUSTER,
            runs_as=RunsAs.DEPLOYMENT,
            process="metrics-server",
            where="kube-system/deployment/metrics-server",
            calls=("kube-apiserver", "kubelet"),
        ),
    ),
    images={"metrics-server": f"registry.k8s.io/metrics-server/metrics-server:{VERSION}"},
    checks="metrics",
    memory_mib=40,
    example="labtool kubectl -- top nodes",
    slow=True,  # ready only after its second scrape of the kubelets
)
