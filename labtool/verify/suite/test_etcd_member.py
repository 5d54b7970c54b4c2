"""Checks each etcd member's client authentication, certificates, data directory and unit."""

from __future__ import annotations

from functools import partial
from typing import Any

from labtool.clients.nodes.probe_job import (
    ADMIN,
    ETCD_CLIENT,
    ETCD_PKI,
    PKI,
    RETRY_UNTIL_OK,
    Jobs,
    web,
)
from labtool.model.plan import urls
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.verify import configuration
from labtool.verify.check_registry import check
from labtool.verify.model import ProbeTarget, all_nodes, etcd_members, etcd_nodes, expect
from labtool.verify.node import cert_checks
from labtool.verify.node.http_assertions import (
    expect_ok,
    expect_rejected,
    expect_response,
)
from labtool.verify.node.inspection import (
    expect_private,
    expect_service,
    locate,
)
from labtool.verify.node.node_view import Lab, NodeView

DATA = "/var/lib/etcd"
# The path that the checks request on the client port and on the peer port.
_PATHS = {2379: "/version", 2380: "/members"}
# The job key and the options of the request that each port must accept.
_TRUSTED_CLIENTS: dict[int, tuple[str, dict[str, Any]]] = {
    2379: ("etcd_client", {**ETCD_CLIENT, **RETRY_UNTIL_OK}),
    2380: ("etcd_peer", {"cert": f"{ETCD_PKI}/peer.crt", "key": f"{ETCD_PKI}/peer.key"}),
}
# The description and the credentials of each client that etcd must reject.
FOREIGN_CLIENTS = {
    "front_proxy": (
        "a client certificate from the front-proxy CA",
        {"cert": f"{PKI}/front-proxy-client.crt", "key": f"{PKI}/front-proxy-client.key"},
    ),
    "kubernetes": ("a client certificate from the Kubernetes CA", ADMIN),
}

member_check = partial(check, component="etcd", on=etcd_members)


def _port_jobs(node: ProbeTarget, port: int) -> Jobs:
    """Connect to the node's member with a trusted certificate, without one, and without TLS."""
    url = urls.node_url(node.topology, node.node, port) + _PATHS[port]
    key, options = _TRUSTED_CLIENTS[port]
    return {
        key: web(url, ca=f"{ETCD_PKI}/ca.crt", **options),
        f"etcd_{port}_nobody": web(url),
        f"etcd_{port}_plain": web(url.replace("https:", "http:")),
    }


def _tester(topology: Topology, member: Node) -> Node:
    """Return the node that tests a member with certificates of other CAs.

    External etcd nodes have no such certificates, so the first control-plane node tests them all.
    """
    return topology.masters[0] if topology.etcd_external else member


def _mutual_tls_jobs(node: ProbeTarget, port: int) -> Jobs:
    """Return the node's requests to its own member, and to the members that it tests."""
    topology = node.topology
    jobs: Jobs = {}
    if node.node in topology.etcd_members:
        jobs |= _port_jobs(node, port)
    for member in topology.etcd_members:
        if _tester(topology, member) != node.node:
            continue
        url = urls.node_url(topology, member, port) + _PATHS[port]
        for ca, (_, credentials) in FOREIGN_CLIENTS.items():
            jobs[f"etcd_{port}_{ca}:{member.name}"] = web(url, **credentials)
    return jobs


@member_check(
    "ETCD-CLIENT-TLS",
    "the client port requires a certificate signed by the etcd CA",
    probe_jobs=lambda node: _mutual_tls_jobs(node, 2379),
    probe_on=all_nodes,
)
def test_client_tls(node: NodeView, lab: Lab) -> None:
    _expect_mutual_tls(node, lab, 2379)


@member_check(
    "ETCD-PEER-TLS",
    "the peer port requires a certificate signed by the etcd CA",
    probe_jobs=lambda node: _mutual_tls_jobs(node, 2380),
    probe_on=all_nodes,
)
def test_peer_tls(node: NodeView, lab: Lab) -> None:
    _expect_mutual_tls(node, lab, 2380)


def _expect_mutual_tls(node: NodeView, lab: Lab, port: int) -> None:
    url = urls.node_url(node.running, node.node, port) + _PATHS[port]
    server = f"etcd on {node.name}"
    key = _TRUSTED_CLIENTS[port][0]
    expect_ok(node[key], url, server)
    expect_rejected(node[f"etcd_{port}_nobody"], url, "a client without a certificate", server)
    tester = lab.nodes[_tester(lab.topology, node.node).name]
    for ca, (description, _) in FOREIGN_CLIENTS.items():
        expect_rejected(tester[f"etcd_{port}_{ca}:{node.name}"], url, description, server)
    plain = url.replace("https:", "http:")
    expect_rejected(node[f"etcd_{port}_plain"], plain, "plain HTTP", server)


@member_check(
    "ETCD-SERVER-CERT",
    "the server certificate is signed by the etcd CA and covers the node name, IP and loopback",
    probe_jobs=lambda node: _port_jobs(node, 2379),
)
def test_server_cert(node: NodeView) -> None:
    names = (node.name, "localhost", *node.node.addresses, node.topology.loopback)
    _expect_certificate(node, "etcd_client", 2379, names)


@member_check(
    "ETCD-PEER-CERT",
    "the peer certificate is signed by the etcd CA and covers the node name and IP",
    probe_jobs=lambda node: _port_jobs(node, 2380),
)
def test_peer_cert(node: NodeView) -> None:
    _expect_certificate(node, "etcd_2380_nobody", 2380, (node.name, *node.node.addresses))


def _expect_certificate(node: NodeView, key: str, default: int, names: tuple[str, ...]) -> None:
    response = node[key]
    port = urls.port_number(node.running, node.node, default)
    tried = f"a TLS handshake with {node.url_host}:{port}"
    expect_response(
        response.get("certificate"),
        f"etcd on {node.name} presented no certificate on port {port}",
        tried=tried,
        got=response,
    )
    certificate = cert_checks.load(response["certificate"])
    ca = cert_checks.load(node.text(f"{ETCD_PKI}/ca.crt"))
    subject = f"the certificate on port {port} of {node.name}"
    what = f"{subject} is not signed by {ETCD_PKI}/ca.crt"
    cert_checks.expect_signed(certificate, ca, what, tried)
    cert_checks.expect_names(certificate, names, subject, tried)


@member_check(
    "ETCD-METRICS",
    "etcd serves metrics, which show that it has a leader",
    probe_jobs=lambda node: {
        "etcd_metrics": web(f"{node.url(2381)}/metrics", **ETCD_CLIENT, limit=400_000)
    },
)
def test_metrics(node: NodeView) -> None:
    url = f"{node.url(2381)}/metrics"
    expect_ok(node["etcd_metrics"], url, f"etcd on {node.name}")
    body = node["etcd_metrics"]["body"]
    expect("etcd_server_has_leader 1" in body, f"etcd on {node.name} has no leader", tried=url)


@member_check("ETCD-DATA", "only its owner can access the etcd data directory")
def test_data(node: NodeView) -> None:
    path = locate(node, "etcd", configuration.flag(node.running, "etcd", "data-dir", DATA))
    # The CIS benchmark asks for the owner `etcd`.
    expect_private(node, path, 0o700, any_owner=True)


@member_check(
    "ETCD-UNIT",
    "etcd.service is running and enabled on an external etcd node",
    on=etcd_nodes,
    presence=True,
)
def test_unit(node: NodeView) -> None:
    expect_service(node, "etcd")
