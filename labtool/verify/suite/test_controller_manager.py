"""Checks kube-controller-manager: health, leader election and its main controllers."""

from __future__ import annotations

import base64
from functools import partial

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import NameOID

from labtool.clients.kube.workloads import of_app
from labtool.clients.nodes.probe_job import RETRY_UNTIL_OK, web
from labtool.model import Json
from labtool.model.pki import certificates, x509_info
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import expect, masters, once, with_pods
from labtool.verify.node import cert_checks
from labtool.verify.node.http_assertions import expect_ok, expect_status
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.resources.objects import APPS, CORE, CSRS, NAMESPACE, NONCE, manifest, meta
from labtool.verify.suite.test_scheduler import expect_leader
from labtool.verify.waits import poll, wait

kcm_check = partial(check, component="kube-controller-manager")


@kcm_check(
    "KCM-HEALTHZ",
    "the controller manager's /healthz returns 200",
    on=masters,
    health=True,
    probe_jobs=lambda node: {"kcm_healthz": web(f"{node.url(10257)}/healthz", **RETRY_UNTIL_OK)},
)
def test_healthz(node: NodeView) -> None:
    server = f"kube-controller-manager on {node.name}"
    expect_ok(node["kcm_healthz"], f"{node.url(10257)}/healthz", server)


@kcm_check(
    "KCM-METRICS",
    "/metrics is denied to anonymous clients",
    on=masters,
    probe_jobs=lambda node: {"kcm_metrics": web(f"{node.url(10257)}/metrics")},
)
def test_metrics(node: NodeView) -> None:
    server = f"kube-controller-manager on {node.name}"
    url = f"{node.url(10257)}/metrics"
    expect_status(node["kcm_metrics"], {401, 403}, url, server)


@kcm_check("KCM-LEADER", "one controller manager holds and renews the leader Lease")
def test_leader(lab: Lab, api: CheckApi) -> None:
    expect_leader(lab, api, "controller_manager", "kube-controller-manager")


@kcm_check("KCM-REPLICAS", "the replicas of a Deployment are created", uses=["replaced"])
def test_replicas(cluster: Cluster) -> None:
    wait(
        "the Deployment gets a pod",
        lambda: of_app(cluster.pods(), "replaced"),
        seconds=15,
        last=lambda: cluster.api.get(f"{APPS}/deployments/replaced").get("status"),
    )


@kcm_check(
    "KCM-REPLACEMENT", "a Deployment replaces a deleted pod", on=with_pods(once), uses=["replaced"]
)
def test_replacement(cluster: Cluster) -> None:
    pods = wait("the Deployment gets a pod", lambda: of_app(cluster.pods(), "replaced"), seconds=25)
    old = pods[0]["metadata"]
    cluster.api.delete(f"{CORE}/pods/{old['name']}")
    new = wait(
        "the deleted pod is replaced",
        lambda: next(
            (p for p in of_app(cluster.pods(), "replaced") if p["metadata"]["uid"] != old["uid"]),
            None,
        ),
        seconds=12,
    )
    owner = new["metadata"]["ownerReferences"][0]["kind"]
    expect(owner == "ReplicaSet", f"the new pod is owned by a {owner}, not a ReplicaSet", got=owner)


@kcm_check(
    "KCM-CSR",
    "an approved CertificateSigningRequest is signed by the cluster CA",
    uses=["namespace"],
)
def test_csr(cluster: Cluster, lab: Lab) -> None:
    name = f"{NAMESPACE}-{NONCE}"
    api = cluster.api
    api.create(CSRS, _csr(name))
    try:
        request = api.get(f"{CSRS}/{name}")
        request["status"] = {
            "conditions": [
                {
                    "type": "Approved",
                    "status": "True",
                    "reason": "LabtoolVerify",
                    "message": "approved by labtool verify",
                }
            ]
        }
        api.call("PUT", f"{CSRS}/{name}/approval", request)
        signed = wait(
            "the approved certificate request is signed",
            lambda: api.get(f"{CSRS}/{name}").get("status", {}).get("certificate"),
            seconds=10,
        )
    finally:
        api.delete(f"{CSRS}/{name}")
    certificate = cert_checks.load(base64.b64decode(signed).decode())
    ca = cert_checks.load(
        lab.nodes[cluster.topology.masters[0].name].text("/etc/kubernetes/pki/ca.crt")
    )
    expect(
        x509_info.signed_by(certificate, ca) and x509_info.common_name(certificate) == NAMESPACE,
        "the issued certificate is not signed by the cluster CA",
        tried="a CSR for signer kubernetes.io/kube-apiserver-client",
        got=certificate.issuer.rfc4514_string(),
    )


def _csr(name: str) -> Json:
    key = certificates.new_key("ecdsa")
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, NAMESPACE)])
    request = (
        x509.CertificateSigningRequestBuilder().subject_name(subject).sign(key, hashes.SHA256())
    )
    pem = request.public_bytes(serialization.Encoding.PEM)
    spec = {
        "request": base64.b64encode(pem).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "expirationSeconds": 600,
        "usages": ["client auth", "digital signature"],
    }
    return manifest("CertificateSigningRequest", name, "certificates.k8s.io/v1", spec=spec)


@kcm_check(
    "KCM-NAMESPACE",
    "a new namespace gets its default service account and the cluster CA",
    uses=["namespace"],
)
def test_namespace(cluster: Cluster) -> None:
    wait(
        "the new namespace gets a service account",
        lambda: cluster.api.find(f"{CORE}/serviceaccounts/default"),
        seconds=10,
    )
    config_map = wait(
        "the new namespace gets the ConfigMap kube-root-ca.crt",
        lambda: cluster.api.find(f"{CORE}/configmaps/kube-root-ca.crt"),
        seconds=10,
    )
    cert_checks.load(config_map["data"]["ca.crt"])  # raises unless it is a certificate


@kcm_check(
    "KCM-TOKEN",
    "a service account token Secret is populated with a valid token",
    uses=["namespace"],
)
def test_token(cluster: Cluster) -> None:
    body = manifest("Secret", "token", type="kubernetes.io/service-account-token")
    body["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "verify"}
    cluster.api.delete(f"{CORE}/secrets/token")  # left by an earlier attempt
    cluster.api.create(f"{CORE}/secrets", body)
    token = wait(
        "the token Secret is populated",
        lambda: cluster.api.get(f"{CORE}/secrets/token").get("data", {}).get("token"),
        seconds=10,
    )
    review = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenReview",
        "spec": {"token": base64.b64decode(token).decode()},
    }

    def is_accepted(status: Json) -> bool:
        user = status.get("user", {}).get("username")
        return bool(user == f"system:serviceaccount:{NAMESPACE}:verify")

    path = "/apis/authentication.k8s.io/v1/tokenreviews"
    # Another API server may not have seen the populated Secret yet.
    status = poll(lambda: cluster.api.create(path, review)["status"], is_accepted, seconds=5)
    expect(
        is_accepted(status),
        "the API does not accept a new service account token",
        tried="POST tokenreviews",
        got=status,
    )


@kcm_check("KCM-GC", "the dependents of a deleted object are garbage collected", uses=["namespace"])
def test_gc(cluster: Cluster) -> None:
    owner = cluster.api.create(f"{CORE}/configmaps", manifest("ConfigMap", "owner"))
    reference = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": "owner",
        "uid": owner["metadata"]["uid"],
    }
    owned = {**meta("owned"), "ownerReferences": [reference]}
    cluster.api.create(f"{CORE}/configmaps", manifest("ConfigMap", "owned", metadata=owned))
    cluster.api.delete(f"{CORE}/configmaps/owner")
    wait(
        "the dependents of a deleted object are garbage collected",
        lambda: cluster.api.find(f"{CORE}/configmaps/owned") is None,
        seconds=15,
    )
