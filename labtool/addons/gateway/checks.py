"""Checks the gateway add-on: an Ingress and a Gateway route this host's requests to Services."""

from __future__ import annotations

import base64
import http.client
from functools import partial

from labtool.addons.gateway import objects as routes
from labtool.model.plan.topology import Topology
from labtool.verify.check_registry import check
from labtool.verify.cluster.default_class import INGRESS_GROUP, default_class
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import (
    expect,
    once,
    per_family,
    with_direct_access,
)
from labtool.verify.node.node_view import NodeView
from labtool.verify.resources.objects import CORE
from labtool.verify.waits import wait_for

# Routes are applied within a second, but a busy host takes longer to start the pods.
SECONDS = 20

traefik_check = partial(check, component="traefik", uses=["probes", "node-ports", "routes"])


def _traefik_nodes(topology: Topology) -> tuple[str, ...]:
    """Return the nodes that accept ordinary pods, each of which runs Traefik."""
    return tuple(node.name for node in topology.workers or topology.masters)


def _expect_routes(cluster: Cluster, address: str, kind: str, *, tls: bool = False) -> None:
    """Fail unless each host and path is routed to its Service."""
    certificate = ""
    if tls:
        secret = cluster.api.get(f"{CORE}/secrets/{kind}")
        certificate = base64.b64decode(secret["data"]["tls.crt"]).decode()
    for route in routes.ROUTES:
        _expect_route(address, kind, route, certificate)


def _expect_route(address: str, kind: str, route: routes.Route, certificate: str) -> None:
    def response() -> list[object]:
        try:
            return [*routes.http_get(address, route.host(kind), route.path, certificate)]
        except (OSError, http.client.HTTPException) as error:
            return [repr(error)]

    url = f"{'https' if certificate else 'http'}://{route.host(kind)}{route.path}"
    wait_for(
        f"{address} routes {url} to Service {route.service}",
        response,
        lambda got: got[0] == http.client.OK and str(got[1]).startswith(route.pods),
        seconds=SECONDS,
    )


@traefik_check(
    "GATEWAY-INGRESS",
    "an Ingress routes HTTP requests by host and path on port 80 of the node",
    on=with_direct_access(per_family(_traefik_nodes)),
)
def test_ingress(node: NodeView, family: str, cluster: Cluster) -> None:
    _expect_routes(cluster, node.address_for(family), routes.INGRESS)


@traefik_check(
    "GATEWAY-TLS",
    "an Ingress serves HTTPS on port 443 with the certificate from its Secret",
    on=with_direct_access(once),
)
def test_tls(cluster: Cluster) -> None:
    _expect_routes(cluster, _address(cluster), routes.INGRESS, tls=True)


@check(
    "GATEWAY-CLASS",
    "an Ingress without a class gets the default IngressClass",
    component="kube-apiserver",
    uses=["probes", "routes"],
)
def test_class(cluster: Cluster) -> None:
    path = f"{routes.INGRESSES}/{routes.CLASSLESS}"
    actual = cluster.api.get(path)["spec"].get("ingressClassName")
    expected = default_class(cluster.api, INGRESS_GROUP)
    expect(
        actual and actual == expected,
        f"an Ingress without a class got {actual or 'none'}, not {expected or routes.CLASS}",
        tried=f"GET {path}",
        got=f"ingressClassName: {actual}",
    )


@traefik_check(
    "GATEWAY-ROUTE",
    "a Gateway with HTTPRoutes routes HTTP and HTTPS requests by host and path",
    on=with_direct_access(once),
)
def test_route(cluster: Cluster) -> None:
    # Create these here, so that missing Gateway API CRDs fail only this check.
    for path, body in routes.gateway_objects():
        if not cluster.api.find(f"{path}/{body['metadata']['name']}"):
            cluster.api.create(path, body)
    for tls in (False, True):
        _expect_routes(cluster, _address(cluster), routes.GATEWAY, tls=tls)


def _address(cluster: Cluster) -> str:
    """Return the address of the first node that runs Traefik."""
    return cluster.topology.node(_traefik_nodes(cluster.topology)[0]).address
