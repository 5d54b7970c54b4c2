"""Rules about certificates that are expired, untrusted or for other names."""

from __future__ import annotations

import functools
import posixpath
import re
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from cryptography import x509

from labtool.diagnosis.facts.model import API, CERTIFICATES, ETCD, EVERYTHING, KUBELET, Part
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.facts.parts import certificates_dir
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model.pki import rules, x509_info
from labtool.model.pki.cert_specs import PKI
from labtool.model.pki.rules import issuing_ca
from labtool.provision.providers import join_names

CAS = ("ca.crt", "etcd/ca.crt", "front-proxy-ca.crt")
_KUBEADM_CERTIFICATE = re.compile(r"(apiserver|[\w-]+-client|etcd/(server|peer))\.crt")
TLS_TERMS = ("x509:", "certificate", "handshake", "Unauthorized", "credentials")
# Several rules read each certificate, and all nodes have the same CA.
_parse_certificates = functools.lru_cache(4096)(x509_info.parse_certificates)


def parse_chain(pems: Sequence[str]) -> list[x509.Certificate]:
    """Return the certificates, or none if one is invalid."""
    return list(_parse_certificates("\n".join(pems)))


def chain_of(view: NodeView, path: str) -> list[x509.Certificate]:
    """Return the certificates in one of the node's files."""
    return parse_chain(view.facts.certificates.get(path, {}).get("pem", ()))


def client_name(view: NodeView, path: str) -> str:
    """Return the user that a client certificate or a kubeconfig authenticates as, if known."""
    pems = view.facts.kubeconfigs.get(path, {}).get("pem", ())[:1]
    chain = chain_of(view, path) if "client" in posixpath.basename(path) else parse_chain(pems)
    return x509_info.common_name(chain[0]) if chain else ""


def kubelet_client_has_group(observation: Observation) -> bool:
    """Return whether every API server's certificate for the kubelets names a group.

    An older kubeadm grants access that way, even if it installs a newer control plane.
    """
    chains = [
        parse_chain(file.get("pem", ()))
        for facts in observation.nodes.values()
        for path, file in facts.certificates.items()
        if path.endswith("/apiserver-kubelet-client.crt")
    ]
    subjects = [chain[0].subject for chain in chains if chain]
    groups = [name.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME) for name in subjects]
    return bool(groups) and all(groups)


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the node's certificates that cannot work."""
    for path, facts in view.facts.certificates.items():
        users = [KUBELET] if path.endswith("-current.pem") else view.readers(path)
        problem = _certificate_problem(view, path, facts["key_matches"]) if users else ""
        if problem:
            command = f"openssl x509 -noout -text -in {path}"
            # The clients of a server report its certificate's problem, and the reverse.
            affects: list[str | Part] = [CERTIFICATES, *users, EVERYTHING]
            terms = (path, *TLS_TERMS)
            weight = Weight.FAULT if _is_served_without_endpoint(view, path) else Weight.DEFECT
            yield view.finding(
                _id(view, path),
                weight,
                f"{path} on {view.name} {problem}",
                affects,
                command,
                terms=terms,
                file=path,
                actual=problem,
            )


def _id(view: NodeView, path: str) -> str:
    chain = chain_of(view, path)
    if chain and path.endswith(CAS):
        return "ca-unusable"
    is_expired = chain and validity_problem(view, chain[0])
    return "certificate-expired" if is_expired else "certificate-unusable"


def _is_served_without_endpoint(view: NodeView, path: str) -> bool:
    """Return whether clients already reject a certificate. The API server reloads it at once."""
    flags, chain = view.flags(API), chain_of(view, path)
    is_served = flags.get("tls-cert-file") == path and "tls-sni-cert-key" not in flags
    names = [name for name in _api_names(view) if name != "127.0.0.1"]
    is_loaded = is_served and chain and view.facts.certificates[path]["key_matches"]
    return bool(is_loaded and x509_info.missing_names(chain[0], names))


def _certificate_problem(view: NodeView, path: str, key_matches: bool | None) -> str:  # noqa: FBT001
    chain = chain_of(view, path)
    if not chain:
        return "is not a certificate"
    pki = certificates_dir(view.topology, view.node)
    name, leaf = path.removeprefix(f"{pki}/").removeprefix(f"{PKI}/"), chain[0]
    is_ca = name in CAS
    if problem := validity_problem(view, rules.current_ca(chain) if is_ca else leaf):
        return problem
    if problem := rules.key_problem(chain, key_matches=key_matches):
        return problem
    if is_ca or path.endswith("/kubelet.crt"):  # the kubelet signs that one itself
        return ""
    ca = f"{pki}/{issuing_ca(name)}"
    # A certificate that the user added may have any issuer.
    is_deployed = path in view.changed_files or ca in view.changed_files
    is_from_kubeadm = not view.topology.owns_pki and _KUBEADM_CERTIFICATE.fullmatch(name)
    is_standard = is_deployed or is_from_kubeadm or path.endswith("-current.pem")
    problem = issuer_problem(view, chain, ca) if is_standard else ""
    return problem or _names_problem(view, name, leaf) or _usage_problem(view, name, leaf)


def _names_problem(view: NodeView, name: str, leaf: x509.Certificate) -> str:
    required = {
        "apiserver.crt": [view.node.address, *_api_names(view)],
        "etcd/peer.crt": [view.node.address],
        "etcd/server.crt": [view.node.address, view.topology.loopback],
    }
    advertised = view.topology.flags(view.node, ETCD).get("advertise-client-urls")
    if name.startswith("etcd/") and advertised and view.node.url_host not in advertised:
        return ""  # its clients use a name or another network
    missing = x509_info.missing_names(leaf, required.get(name, ()))
    return f"is not valid for {join_names(missing)}" if missing else ""


def _usage_problem(view: NodeView, name: str, leaf: x509.Certificate) -> str:
    if not _KUBEADM_CERTIFICATE.fullmatch(name):
        return ""
    required = {rules.CLIENT if name.endswith("-client.crt") else rules.SERVER}
    if name == "etcd/peer.crt" and len(view.topology.etcd_members) > 1:
        has_own = "peer-client-cert-file" in view.topology.flags(view.node, ETCD)
        required = rules.peer_usages(has_client_certificate=has_own)
    return rules.usage_problem(leaf, required)


def _api_names(view: NodeView) -> list[str]:
    topology = view.topology
    endpoint = urlsplit(f"//{topology.endpoint}").hostname or ""
    names = [topology.api_service_address, endpoint]
    if topology.shares_host and topology.owns_pki:
        names.append("127.0.0.1")
    return [n for n in dict.fromkeys(names) if topology.creates_cluster and n in topology.api_sans]


def validity_problem(view: NodeView, certificate: x509.Certificate) -> str:
    """Describe a certificate that is outside its validity period, by the node's clock."""
    return rules.validity_problem(certificate, view.facts.time) if view.facts.time else ""


def issuer_problem(view: NodeView, chain: list[x509.Certificate], ca_path: str) -> str:
    """Describe a chain that the CA did not sign. An unknown CA is no problem."""
    cas = chain_of(view, ca_path)
    return "" if not cas or rules.issuer(chain, cas) else f"is not signed by {ca_path}"
