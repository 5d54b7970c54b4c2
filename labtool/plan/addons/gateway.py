"""Traefik: one controller for Ingress and for the Gateway API."""

from __future__ import annotations

from typing import Final

from labtool.plan.addons.add_on import LISTED, AddOn
from labtool.plan.component_types import CLUSTER, Component, RunsAs

VERSION: Final = "v3.7.13"
# Their definitions go with the add-on, and so do all objects, whichever controller serves them.
_KINDS = (
    "gateways", "listenersets", "httproutes", "grpcroutes", "tlsroutes", "tcproutes", "udproutes",
    "backendtlspolicies", "referencegrants",
)  # fmt: skip

GATEWAY = AddOn(
    name="gateway",
    about="Traefik: Ingress and Gateway API on ports 80 and 443 of every schedulable node",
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
    gives="labtool kubectl -- get ingressclasses,gatewayclasses",
    used_by=(
        ",".join(f"{kind}.gateway.networking.k8s.io" for kind in _KINDS),
        "--all-namespaces",
        # The API may still be deleting those of the last `labtool verify`.
        "--selector=app.kubernetes.io/managed-by!=labtool-verify",
        *LISTED,
    ),
)
