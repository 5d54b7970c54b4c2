"""Checks each etcd member's client authentication, certificates, data directory and unit."""

from __future__ import annotations

from labtool.clients.nodes.probe_job import ETCD_PKI
from labtool.diagnosis.root_cause.upstream_errors import response_kind
from labtool.model.plan import urls
from labtool.verify import configuration
from labtool.verify.check_registry import check
from labtool.verify.model import etcd_members, etcd_nodes, expect
from labtool.verify.node import cert_checks
from labtool.verify.node.etcd_jobs import members_tested_from
from labtool.verify.node.http_assertions import (
    expect_ok,
    expect_rejected,
    summarise_response,
)
from labtool.verify.node.inspection import (
    expect_private,
    expect_service,
    locate,
)
from labtool.verify.node.node_view import Lab, NodeView

DATA = "/var/lib/etcd"
FOREIGN_CLIENTS = {
    "front_proxy": "a client certificate from the front-proxy CA",
    "kubernetes": "a client certificate from the Kubernetes CA",
}


@check(
    "ETCD-CLIENT-TLS",
    "the client port requires a certificate signed by the etcd CA",
    component="etcd",
    on=etcd_members,
)
def test_client_tls(node: NodeView, lab: Lab) -> None:
    _expect_mutual_tls(node, lab, 2379, "etcd_client", "/version")


@check(
    "ETCD-PEER-TLS",
    "the peer port requires a certificate signed by the etcd CA",
    component="etcd",
    on=etcd_members,
)
def test_peer_tls(node: NodeView, lab: Lab) -> None:
    _expect_mutual_tls(node, lab, 2380, "etcd_peer", "/members")


def _expect_mutual_tls(node: NodeView, lab: Lab, port: int, key: str, path: str) -> None:
    url = urls.node_url(node.running, node.node, port) + path
    server = f"etcd on {node.name}"
    expect_ok(node[key], url, server)
    expect_rejected(node[f"etcd_{port}_nobody"], url, "a client without a certificate", server)
    tester = next(m for m in lab.masters if node.node in members_tested_from(lab.topology, m.node))
    for ca, description in FOREIGN_CLIENTS.items():
        expect_rejected(tester[f"etcd_{port}_{ca}:{node.name}"], url, description, server)
    plain = url.replace("https:", "http:")
    expect_rejected(node[f"etcd_{port}_plain"], plain, "plain HTTP", server)


@check(
    "ETCD-SERVER-CERT",
    "the server certificate is signed by the etcd CA and covers the node name, IP and loopback",
    component="etcd",
    on=etcd_members,
)
def test_server_cert(node: NodeView) -> None:
    names = (node.name, "localhost", *node.node.addresses, node.topology.loopback)
    _expect_certificate(node, "etcd_client", 2379, names)


@check(
    "ETCD-PEER-CERT",
    "the peer certificate is signed by the etcd CA and covers the node name and IP",
    component="etcd",
    on=etcd_members,
)
def test_peer_cert(node: NodeView) -> None:
    _expect_certificate(node, "etcd_2380_nobody", 2380, (node.name, *node.node.addresses))


def _expect_certificate(node: NodeView, key: str, default: int, names: tuple[str, ...]) -> None:
    response = node[key]
    port = urls.port_number(node.running, node.node, default)
    tried = f"a TLS handshake with {node.url_host}:{port}"
    expect(
        response.get("certificate"),
        f"etcd on {node.name} presented no certificate on port {port}",
        tried=tried,
        got=summarise_response(response),
        kind=response_kind(response),
    )
    certificate = cert_checks.load(response["certificate"])
    ca = cert_checks.load(node.text(f"{ETCD_PKI}/ca.crt"))
    expect(
        cert_checks.signed_by(certificate, ca),
        f"the certificate on port {port} of {node.name} is not signed by {ETCD_PKI}/ca.crt",
        tried=tried,
        got=certificate.issuer.rfc4514_string(),
    )
    missing = cert_checks.missing_names(certificate, names)
    expect(
        not missing,
        f"the certificate on port {port} of {node.name} has no SAN for {', '.join(missing)}",
        tried=tried,
        got=", ".join(sorted(cert_checks.names(certificate))),
    )


@check(
    "ETCD-METRICS",
    "etcd serves metrics, which show that it has a leader",
    component="etcd",
    on=etcd_members,
)
def test_metrics(node: NodeView) -> None:
    url = f"{node.url(2381)}/metrics"
    expect_ok(node["etcd_metrics"], url, f"etcd on {node.name}")
    body = node["etcd_metrics"]["body"]
    expect("etcd_server_has_leader 1" in body, f"etcd on {node.name} has no leader", tried=url)


@check(
    "ETCD-DATA",
    "only its owner can access the etcd data directory",
    component="etcd",
    on=etcd_members,
)
def test_data(node: NodeView) -> None:
    path = locate(node, "etcd", configuration.flag(node.running, "etcd", "data-dir", DATA))
    # The CIS benchmark asks for the owner `etcd`.
    expect_private(node, path, 0o700, any_owner=True)


@check(
    "ETCD-UNIT",
    "etcd.service is running and enabled on an external etcd node",
    component="etcd",
    on=etcd_nodes,
    presence=True,
)
def test_unit(node: NodeView) -> None:
    expect_service(node, "etcd")
