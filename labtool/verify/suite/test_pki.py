"""Checks keys and certificates: permissions, key pairs, issuers and expiry."""

from __future__ import annotations

import base64
import shlex
import time
from collections.abc import Iterable
from functools import partial

from testinfra.modules.file import File

from labtool.clients.nodes.probe_job import PKI
from labtool.diagnosis.facts.model import CERTIFICATES, Kind
from labtool.model.pki import rules, x509_info
from labtool.model.pki.certificates import RENEW_BEFORE
from labtool.model.plan.topology import Topology
from labtool.verify import configuration
from labtool.verify.check_registry import check
from labtool.verify.model import (
    CheckFailed,
    cluster,
    etcd_nodes,
    expect,
    key_holders,
    masters,
    workers,
)
from labtool.verify.node import cert_checks
from labtool.verify.node.inspection import is_private
from labtool.verify.node.node_jobs import CLIENT_CERT_JOB, KUBECONFIG_FILES, KUBECONFIGS_JOB
from labtool.verify.node.node_view import Lab, NodeView

KUBELET_CLIENT = "the kubelet's client certificate"
KUBELET_PKI = "/var/lib/kubelet/pki"
# The leaf certificates of the control plane, and of an etcd member.
LEAVES = ("apiserver", "apiserver-kubelet-client", "front-proxy-client", "apiserver-etcd-client")
MEMBER_LEAVES = ("etcd/server", "etcd/peer", "etcd/healthcheck-client")
# The user and group in each kubeconfig's client certificate.
KUBECONFIGS = {
    "admin": ("kubernetes-admin", "kubeadm:cluster-admins"),
    "super-admin": ("kubernetes-super-admin", "system:masters"),
    "controller-manager": ("system:kube-controller-manager", ""),
    "scheduler": ("system:kube-scheduler", ""),
}

pki_check = partial(check, subject=CERTIFICATES)


def _has_etcd_files(topology: Topology) -> bool:
    """Return whether the control plane keeps etcd's CA and client certificate in its PKI."""
    return not (topology.by_kubeadm and topology.etcd_external)


def leaves(node: NodeView) -> tuple[str, ...]:
    """Return the leaf certificates that a node should have in /etc/kubernetes/pki."""
    control_plane: tuple[str, ...] = LEAVES if node.is_master else ()
    if not _has_etcd_files(node.topology):
        control_plane = tuple(leaf for leaf in control_plane if leaf != "apiserver-etcd-client")
    return control_plane + (MEMBER_LEAVES if node.node in node.topology.etcd_members else ())


def _expect_private(node: NodeView, kind: str, paths: Iterable[str]) -> None:
    files = [file for file in map(node.host.file, paths) if file.exists]
    expect(
        files, f"no {kind} found on {node.name}", tried="ls -R /etc/kubernetes", kind=Kind.ABSENT
    )
    wrong = [file for file in files if not is_private(file) and not _is_public(file)]
    names = [file.path for file in wrong]
    quoted = shlex.join(names)
    fix = _fix_command(node, "sh", "-c", f"chown root {quoted}; chmod 600 {quoted}")
    expect(
        not wrong,
        f"{kind} must be owned by root with mode 0600: {', '.join(names)}",
        tried=f"stat {quoted}",
        got="\n".join(f"{file.mode:04o} uid {file.uid} {file.path}" for file in wrong),
        fix=fix,
    )


def _is_public(file: File) -> bool:
    """Return whether a file is a PEM file without a key, such as a CA bundle."""
    return bool(file.path.endswith(".pem") and not file.contains("PRIVATE KEY"))


def _fix_command(node: NodeView, *argv: str) -> str:
    return f"labtool shell {node.topology.name} {node.name} -- {shlex.join(argv)}"


@pki_check(
    "PKI-KEY-MODES", "only root can access the private keys", component="kubelet", on=key_holders
)
def test_key_modes(node: NodeView) -> None:
    paths = (*node.find(PKI), *node.find(KUBELET_PKI))
    keys = (path for path in paths if path.endswith((".key", ".pem")) or "encryption" in path)
    _expect_private(node, "private keys", keys)


@pki_check(
    "PKI-KUBECONFIG-MODES",
    "only root can access kubeadm's kubeconfig files",
    component="kubelet",
    on=cluster,
)
def test_kubeconfig_modes(node: NodeView) -> None:
    _expect_private(node, "kubeconfigs", KUBECONFIG_FILES)


@pki_check(
    "PKI-CHAIN",
    "every certificate in /etc/kubernetes/pki has the expected issuer and an accepted name",
    component="kube-apiserver",
    on=lambda topology: (*masters(topology), *etcd_nodes(topology)),
)
def test_chain(node: NodeView) -> None:
    for leaf in leaves(node):
        path, ca = f"{PKI}/{leaf}.crt", f"{PKI}/{rules.issuing_ca(leaf)}"
        certificate = cert_checks.load(node.text(path))
        expect(
            rules.issuer(*(x509_info.parse_certificates(node.text(file)) for file in (path, ca))),
            f"{path} is not signed by {ca}",
            tried=f"openssl verify -CAfile {ca} {path}",
            got=certificate.issuer.rfc4514_string(),
        )
        if leaf != "front-proxy-client":
            continue
        name = x509_info.common_name(certificate)
        allowed = configuration.flag(node.running, "apiserver", "requestheader-allowed-names")
        expect(
            not allowed or name in allowed.split(","),
            f"{path} has common name {name!r}, not {allowed!r}",
            tried=f"openssl x509 -subject -in {path}",
            got=certificate.subject.rfc4514_string(),
        )


@pki_check(
    "PKI-PAIRS",
    "every certificate matches its private key",
    component="kube-apiserver",
    on=key_holders,
    probe_jobs={
        "key_pairs": {"kind": "key_pairs", "paths": [f"{PKI}/**/*.crt", f"{KUBELET_PKI}/*.crt"]}
    },
)
def test_pairs(node: NodeView) -> None:
    pairs = node["key_pairs"]
    expected = len(leaves(node)) or 1  # a worker has only the kubelet's pair
    expect(
        len(pairs) >= expected,
        f"{node.name} has {len(pairs)} certificate and key pairs, expected {expected}",
        got="\n".join(pairs),
    )
    wrong = {path: error for path, error in pairs.items() if error and _is_mismatch(node, path)}
    expect(
        not wrong,
        f"certificate and key do not match: {', '.join(wrong)}",
        tried="load each certificate with its key",
        got="\n".join(f"{p}: {error}" for p, error in wrong.items()),
    )


def _is_mismatch(node: NodeView, path: str) -> bool:
    """Return whether it is a problem that a file's first certificate lacks its key."""
    return bool(rules.key_problem(x509_info.parse_certificates(node.text(path)), key_matches=False))


@pki_check(
    "PKI-EXPIRY",
    f"no certificate is about to expire (within {RENEW_BEFORE.days} days, if issued for a year)",
    component="kube-apiserver",
    on=key_holders,
    probe_jobs=lambda node: (
        KUBECONFIGS_JOB | (CLIENT_CERT_JOB if node.node in node.topology.cluster_nodes else {})
    ),
)
def test_expiry(node: NodeView) -> None:
    now = time.time()
    for path, pem in _cluster_certificates(node).items():
        certificate = cert_checks.load(pem)
        problem = rules.validity_problem(certificate, now)
        if rules.expires_soon(certificate, now, is_rotated=path == KUBELET_CLIENT):
            problem = f"expires in {x509_info.days_left(certificate):.0f} days"
        ca_option = " --ca all" if path.endswith("ca.crt") else ""
        expect(
            not problem,
            f"{path} on {node.name} {problem}",
            fix=f"labtool certs renew {node.topology.name}{ca_option}",
            tried=f"openssl x509 -enddate -in {path}",
            got=certificate.not_valid_after_utc,
        )


def _cluster_certificates(node: NodeView) -> dict[str, str]:
    """Return the PEM text of the certificates in a node's files and kubeconfigs, by location."""
    configs = node["kubeconfigs"]
    # Check only the cluster's own certificates, because users keep short-lived ones here too.
    names = (*leaves(node), "ca", "front-proxy-ca", "etcd/ca")
    paths = (*(f"{PKI}/{name}.crt" for name in names), f"{KUBELET_PKI}/kubelet.crt")
    pems = {path: node.text(path) for path in paths if node.host.file(path).exists}
    if node.node in node.topology.cluster_nodes:
        pems[KUBELET_CLIENT] = node.output("client_cert")
    for path, config in configs.items():
        if config["client-certificate-data"]:
            pems[path] = base64.b64decode(config["client-certificate-data"]).decode()
    return pems


@pki_check(
    "PKI-KUBECONFIGS",
    "each control-plane kubeconfig has its user's certificate, signed by the cluster CA",
    component="kube-controller-manager",
    on=masters,
    probe_jobs=KUBECONFIGS_JOB,
)
def test_kubeconfigs(node: NodeView) -> None:
    ca = cert_checks.load(node.text(f"{PKI}/ca.crt"))
    for name, (user, group) in KUBECONFIGS.items():
        path = f"/etc/kubernetes/{name}.conf"
        config = node["kubeconfigs"].get(path)
        if config is None and name == "super-admin":
            continue  # `kubeadm join` does not create it, and users may move it to a safe place
        if config is None:
            raise CheckFailed(
                f"{path} is missing on {node.name}", tried=f"cat {path}", kind=Kind.ABSENT
            )
        pem = base64.b64decode(config["client-certificate-data"]).decode()
        certificate = cert_checks.load(pem)
        what = f"the certificate in {path} is not signed by the cluster CA"
        cert_checks.expect_signed(certificate, ca, what)
        actual = (x509_info.common_name(certificate), x509_info.organisation(certificate))
        expect(
            actual == (user, group),
            f"{path} is for user {actual[0]!r} in group {actual[1]!r}",
            tried=f"read the client certificate in {path}",
            got=certificate.subject.rfc4514_string(),
        )


@pki_check("PKI-ONE-CA", "all nodes trust the same CAs", component="kube-apiserver")
def test_one_ca(lab: Lab) -> None:
    external_members = lab.etcd_members if lab.topology.etcd_external else []
    etcd_clients = lab.masters if _has_etcd_files(lab.topology) else []
    for name, holders in (
        ("ca.crt", lab.cluster),
        ("front-proxy-ca.crt", lab.masters),
        ("etcd/ca.crt", [*etcd_clients, *external_members]),
    ):
        _expect_identical(holders, f"{PKI}/{name}")


@pki_check(
    "PKI-SERVICE-ACCOUNT",
    "all control-plane nodes have the same service account key pair",
    component="kube-apiserver",
)
def test_service_account(lab: Lab) -> None:
    for name in ("sa.key", "sa.pub"):
        _expect_identical(lab.masters, f"{PKI}/{name}")


def _expect_identical(nodes: Iterable[NodeView], path: str) -> None:
    digests = {node.name: node.file(path).sha256sum for node in nodes}
    first = next(iter(digests.values()))
    differing = [name for name, digest in digests.items() if digest != first]
    expect(
        not differing,
        f"{path} differs on {', '.join(differing)}",
        tried=f"sha256sum {path} on each node",
        got="\n".join(f"{name} {digest[:16]}" for name, digest in digests.items()),
        node=differing[0] if differing else "",
    )


@pki_check(
    "PKI-CA-KEYS",
    "workers and external etcd nodes have no CA or control-plane keys",
    component="kubelet",
    on=lambda topology: (*workers(topology), *etcd_nodes(topology)),
)
def test_ca_keys(node: NodeView) -> None:
    forbidden = {"ca", "front-proxy-ca", "etcd/ca", "sa", *LEAVES, *MEMBER_LEAVES} - {*leaves(node)}
    keys = sorted({f"{PKI}/{name}.key" for name in forbidden} & {*node.find(PKI)})
    fix = _fix_command(node, "rm", *keys)
    expect(not keys, f"{node.name} must not have {', '.join(keys)}", tried=f"ls {PKI}", fix=fix)
