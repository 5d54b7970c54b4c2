"""Specifies the name, subject and usages of each leaf certificate, following kubeadm.

Source: cmd/kubeadm/app/phases/certs/certlist.go and phases/kubeconfig/kubeconfig.go.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

PKI = "/etc/kubernetes/pki"
KUBELET_PKI = "/var/lib/kubelet/pki"
SERVER = ExtendedKeyUsageOID.SERVER_AUTH
CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH
ADMINS = "kubeadm:cluster-admins"


@dataclass(frozen=True, slots=True)
class CertSpec:
    """The required contents of one leaf certificate.

    Attributes:
        path: its path on the node, without `.crt`.
        authority: the name of the issuing CA.
        names: the DNS names and IP addresses in subjectAltName.
    """

    path: str
    authority: str
    common_name: str
    organization: str = ""
    usages: tuple[x509.ObjectIdentifier, ...] = (CLIENT,)
    names: tuple[str, ...] = ()


def master_leaves(api_sans: Iterable[str]) -> tuple[CertSpec, ...]:
    """Return the leaf certificates of a control-plane node, excluding those of etcd."""
    return (
        CertSpec(f"{PKI}/apiserver", "ca", "kube-apiserver", "", (SERVER,), tuple(api_sans)),
        # This identity is not an administrator. A ClusterRoleBinding grants it access to the
        # kubelet API (phases/bootstraptoken/node/tlsbootstrap.go,
        # AllowAPIServerToAccessKubeletAPI).
        CertSpec(f"{PKI}/apiserver-kubelet-client", "ca", "kube-apiserver-kubelet-client"),
        CertSpec(f"{PKI}/front-proxy-client", "front-proxy-ca", "front-proxy-client"),
        CertSpec(f"{PKI}/apiserver-etcd-client", "etcd-ca", "kube-apiserver-etcd-client"),
    )


def etcd_member_leaves(node: str, addresses: Iterable[str]) -> tuple[CertSpec, ...]:
    """Return the leaf certificates of an etcd member."""
    etcd_names = (node, "localhost", *addresses, "127.0.0.1", "::1")
    usages = (SERVER, CLIENT)
    return (
        CertSpec(f"{PKI}/etcd/server", "etcd-ca", node, "", usages, etcd_names),
        CertSpec(f"{PKI}/etcd/peer", "etcd-ca", node, "", usages, etcd_names),
        CertSpec(f"{PKI}/etcd/healthcheck-client", "etcd-ca", "kube-etcd-healthcheck-client"),
    )


def identity_leaves(node: str) -> dict[str, CertSpec]:
    """Return the client certificates in a control-plane node's kubeconfigs, by file name."""
    return {
        "admin.conf": CertSpec("admin", "ca", "kubernetes-admin", ADMINS),
        "super-admin.conf": CertSpec(
            "super-admin", "ca", "kubernetes-super-admin", "system:masters"
        ),
        "controller-manager.conf": CertSpec(
            "controller-manager", "ca", "system:kube-controller-manager"
        ),
        "scheduler.conf": CertSpec("scheduler", "ca", "system:kube-scheduler"),
        "kubelet.conf": CertSpec("kubelet", "ca", f"system:node:{node}", "system:nodes"),
    }


def kubelet_serving_leaf(node: str, addresses: Iterable[str]) -> CertSpec:
    """Return the kubelet's serving certificate, which clients verify with the cluster CA."""
    names = (node, *addresses)
    return CertSpec(
        f"{KUBELET_PKI}/kubelet", "ca", f"system:node:{node}", "system:nodes", (SERVER,), names
    )


def node_leaves(lab: dict[str, Any], node: dict[str, Any]) -> dict[str, CertSpec]:
    """Return all leaf certificates of a node, by their user-facing names.

    The names are those of `kubeadm certs renew`. kubeadm does not manage the kubelet's two
    certificates, which are named `kubelet-server` and `kubelet-client` here.

    Args:
        lab: the inventory's `lab` variable.
        node: the inventory's `node` variable for this node.
    """
    name, addresses, role = node["name"], node["addresses"], node["role"]
    leaves: list[CertSpec] = []
    by_name: dict[str, CertSpec] = {}
    if role == "etcd" or (role == "master" and not lab["etcd_external"]):
        leaves += etcd_member_leaves(name, addresses)
    if role == "master":
        leaves += master_leaves(lab["api_sans"])
        by_name = {f: leaf for f, leaf in identity_leaves(name).items() if f != "kubelet.conf"}
    if role in {"master", "worker"}:
        by_name["kubelet-server"] = kubelet_serving_leaf(name, addresses)
        by_name["kubelet-client"] = identity_leaves(name)["kubelet.conf"]
    by_path = {leaf.path.removeprefix(f"{PKI}/").replace("/", "-"): leaf for leaf in leaves}
    return by_path | by_name
