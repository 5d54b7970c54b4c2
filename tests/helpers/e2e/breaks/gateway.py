"""Faults for the gateway add-on."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_ROLLED_OUT = "kc -n kube-system rollout status daemonset traefik --timeout=$((90 * PACE))s"
_REDIRECT = "--entrypoints.web.http.redirections.entrypoint.to=websecure"
_DEFAULT = "ingressclass.kubernetes.io/is-default-class"

BATCH = Batch(
    "gateway",
    (
        Fault(
            "port 80 redirects to port 443, where TLS is disabled",
            (
                Step(
                    "m1",
                    "kc -n kube-system get daemonset traefik -o json | "
                    f"sed 's/--entrypoints.websecure.http.tls=true/{_REDIRECT}/' | kc replace -f -",
                    REAPPLY,
                    wait=_ROLLED_OUT,
                    healed=_ROLLED_OUT,
                ),
            ),
            {
                "GATEWAY-INGRESS[w1]": (
                    "waiting until .* routes http://one.ingress.example/hostname to"
                ),
                "GATEWAY-TLS": "waiting until .* routes https://one.ingress.example/hostname to",
            },
        ),
        Fault(
            "the GatewayClass is missing",
            (Step("m1", "kc delete gatewayclass traefik", REAPPLY),),
            {"GATEWAY-ROUTE": "waiting until .* routes http://one.gateway.example/hostname to"},
        ),
        Fault(
            "no IngressClass is the default",
            (
                Step(
                    "m1",
                    f"kc annotate --overwrite ingressclass traefik {_DEFAULT}=false",
                    REAPPLY,
                ),
            ),
            {"GATEWAY-CLASS": "an Ingress without a class got none, not traefik"},
        ),
    ),
    only=("GATEWAY",),
)
