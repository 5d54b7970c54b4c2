"""Builds the key, certificate and kubeconfig files that Ansible installs on each node.

The contents come from the lab's local PKI directory (the `Store`), and the paths follow kubeadm.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from cryptography import x509

from labtool.model.kubeconfig import user_config
from labtool.model.pki import user_access
from labtool.model.pki.cert_specs import KUBELET_PKI, PKI, CertSpec, identity_leaves, node_leaves
from labtool.model.pki.certificates import issued_at
from labtool.model.pki.kubeconfigs import compose_kubeconfig
from labtool.model.pki.rotation import signing_pair
from labtool.model.pki.store import Pair, Store
from labtool.model.render import NodeFile
from labtool.model.spec.networks import host_port

# Also in templates/stock/var/lib/labtool/kubeadm.yaml.j2.
EXTERNAL_ETCD_PKI = "/etc/etcd/pki"


def node_files(store: Store, lab: dict[str, Any], node: dict[str, Any]) -> list[NodeFile]:
    """Return the keys, certificates and kubeconfigs that belong on a node.

    Args:
        store: the lab's PKI store.
        lab: the inventory's `lab` variable.
        node: the inventory's `node` variable for this node.
    """
    # Accounts and sshd on SSH hosts belong to their owner.
    if lab["spec"]["provider"] == "ssh":
        return _cluster_files(store, lab, node)
    access = user_access.ssh_files(store, lab, node)
    # kubeadm generates the cluster's keys, except those of an external etcd.
    if (lab["spec"].get("blank") or lab["spec"].get("stock")) and node["role"] != "etcd":
        is_etcd_client = lab["etcd_external"] and node["role"] == "master"
        return access + (_etcd_client_files(store, lab) if is_etcd_client else [])
    if node["role"] in {"master", "worker"}:
        access += user_access.kubeconfig_files(store, lab, node["name"])
    return _cluster_files(store, lab, node) + access


def _etcd_client_files(store: Store, lab: dict[str, Any]) -> list[NodeFile]:
    """Return the files that kubeadm needs for an external etcd, where it does not reset them."""
    node = lab["masters"][0]  # kubeadm join copies this node's files to the others
    client = store.leaf(node["name"], node_leaves(lab, node)["apiserver-etcd-client"])
    authority = NodeFile(f"{EXTERNAL_ETCD_PKI}/ca.crt", store.authority("etcd-ca").certificate)
    return [authority, *_pair_files(f"{EXTERNAL_ETCD_PKI}/client", client)]


def _cluster_files(store: Store, lab: dict[str, Any], node: dict[str, Any]) -> list[NodeFile]:
    """Return a node's CAs, and the files of each of its leaf certificates.

    On a control-plane node, components use the local API server, and administrators use the shared
    endpoint. kubeadm does the same, for the kubelet on nodes that join or are upgraded
    (cmd/kubeadm/app/cmd/phases/join/kubelet.go, phases/upgrade/postupgrade.go).
    """
    name, role = node["name"], node["role"]
    local = f"https://{host_port(node['address'], 6443)}"
    shared = f"https://{lab['endpoint']}"
    files = _authority_files(store, lab, role)
    for file, leaf in node_leaves(lab, node).items():
        if file.endswith(".conf"):
            content = store.kubeconfig(name, leaf, shared if "admin" in file else local)
            files.append(NodeFile(f"/etc/kubernetes/{file}", content, 0o600))
        elif file != "kubelet-client":
            files += _pair_files(leaf.path, store.leaf(name, leaf))
        elif role == "master":
            files += _kubelet_identity(store, local, name, leaf)
        else:
            files.append(_bootstrap_kubeconfig(store, lab))
            # A worker uses its bootstrapped credentials, unless labtool has issued others.
            if store.stored_leaf(name, leaf):
                files += _kubelet_identity(store, shared, name, leaf)
    return files


def _authority_files(store: Store, lab: dict[str, Any], role: str) -> list[NodeFile]:
    """Return the CAs and signing keys that a role needs. An external etcd member gets no CA key.

    Source: https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/setup-ha-etcd-with-kubeadm/
    """
    ca, etcd_ca = store.authority("ca"), store.authority("etcd-ca")
    files = []
    if role in {"master", "worker"}:
        files.append(NodeFile(f"{PKI}/ca.crt", ca.certificate))
    if role == "load_balancer" or (role != "etcd" and lab.get("node_proxy")):
        files.append(NodeFile("/etc/haproxy/ca.crt", ca.certificate))
    if role in {"master", "etcd"}:
        files.append(NodeFile(f"{PKI}/etcd/ca.crt", etcd_ca.certificate))
    if role == "master":
        account = store.service_account()
        files += [
            NodeFile(f"{PKI}/ca.key", ca.key, 0o600),
            *_pair_files(f"{PKI}/front-proxy-ca", store.authority("front-proxy-ca")),
            *_signing_files(store),
            NodeFile(f"{PKI}/sa.pub", account.certificate, 0o600),
            NodeFile(f"{PKI}/sa.key", account.key, 0o600),
        ]
        if not lab["etcd_external"]:
            files.append(NodeFile(f"{PKI}/etcd/ca.key", etcd_ca.key, 0o600))
    return files


def _signing_files(store: Store) -> list[NodeFile]:
    """Return the controller manager's separate signing CA, which only a rotation needs."""
    name = signing_pair(store.directory)
    pair = store.signing("ca")
    return [] if name == "ca" else _pair_files(f"{PKI}/{name}", pair)


def _kubelet_identity(store: Store, server: str, name: str, leaf: CertSpec) -> list[NodeFile]:
    """Return the kubelet's kubeconfig and its initial client certificate."""
    pair = store.leaf(name, leaf)
    current = f"{KUBELET_PKI}/kubelet-client-current.pem"
    user = {"client-certificate": current, "client-key": current}
    content = compose_kubeconfig(store.authority("ca").certificate, server, user, "default-auth")
    issued = kubelet_client_path(pair)
    # The kubelet rotates the certificate and updates the symlink itself. The link is therefore
    # written only if the node does not have this certificate yet, so it must come first in the
    # list.
    return [
        NodeFile("/etc/kubernetes/kubelet.conf", content, 0o600),
        NodeFile(current, link=issued, once=True),
        NodeFile(issued, pair.certificate + pair.key, 0o600),
    ]


def kubelet_client_path(pair: Pair) -> str:
    """Return the path of a kubelet client certificate, in the kubelet's naming scheme.

    Source: client-go, util/certificate/certificate_store.go (`kubelet-client-<time>.pem`).
    """
    issued = issued_at(x509.load_pem_x509_certificate(pair.certificate))
    return f"{KUBELET_PKI}/kubelet-client-{issued:%Y-%m-%d-%H-%M-%S}.pem"


def _bootstrap_kubeconfig(store: Store, lab: dict[str, Any]) -> NodeFile:
    token = f"{store.secrets['bootstrap_token_id']}.{store.secrets['bootstrap_token_secret']}"
    content = compose_kubeconfig(
        store.authority("ca").certificate,
        f"https://{lab['endpoint']}",
        {"token": token},
        "tls-bootstrap-token-user",
    )
    return NodeFile("/etc/kubernetes/bootstrap-kubelet.conf", content, 0o600)


def _pair_files(path: str, pair: Pair) -> list[NodeFile]:
    return [NodeFile(f"{path}.crt", pair.certificate), NodeFile(f"{path}.key", pair.key, 0o600)]


def write_admin_kubeconfig(store: Store, topology_name: str, server: str) -> Path:
    """Write `pki/admin.conf`, the kubeconfig for use on this host, and return its path."""
    path = store.directory / "admin.conf"
    leaf = identity_leaves("host")["admin.conf"]
    content = store.kubeconfig("host", leaf, server, f"labtool-{topology_name}")
    user_config.write_lab_kubeconfig(path, content.decode(), f"labtool-{topology_name}")
    return path
