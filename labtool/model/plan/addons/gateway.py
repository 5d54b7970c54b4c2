"""The gateway add-on: Traefik as the controller for both Ingress and the Gateway API.

`checks` names the module that verifies it. `used_by` holds the `kubectl get` arguments that list
the user's objects that depend on it. In a component, `check` is the prefix of its `labtool verify`
check IDs, `where` is its workload as namespace/kind/name, and `calls` lists the components that it
connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import LIST_FORMAT, AddOn
from labtool.model.plan.component_types import CLUSTER, Component, RunsAs
from labtool.model.spec.addon_names import AddOnName

VERSION: Final = "v3.7.13"
# Removing the add-on deletes these CRDs and all their objects, including other controllers'.
_KINDS = (
    "gateways", "listenersets", "httproutes", "grpcroutes", "tlsroutes", "tcproutes", "udproutes",
    "backendtlspolicies", "referencegrants",
)  # fmt: skip

GATEWAY = AddOn(
    name=AddOnName.GATEWAY.value,
    description="Traefik: Ingress and Gateway API on ports 80 and 443 of every schedulable node",
    version=VERSION,
    components=(
        Component(
            name="traefik",
            check="GATEWAY",
            roles=CLUSTER,
            runs_as=RunsAs.DAEMON_SET,
            process="traefik",
            where="kube-system/daemonset/traefik",
            calls=("kube-apiserver",),
        ),
    ),
    images={"traefik": f"docker.io/library/traefik:{VERSION}"},
    checks="gateway",
    memory_mib=90,
    host_ports=(80, 443),
    example="labtool kubectl -- get ingressclasses,gatewayclasses",
    used_by=(
        ",".join(f"{kind}.gateway.networking.k8s.io" for kind in _KINDS),
        "--all-namespaces",
        # Objects from the last `labtool verify` may still be terminating.
        "--selector=app.kubernetes.io/managed-by!=labtool-verify",
        *LIST_FORMAT,
    ),
)
