"""Clues from certificates, keys and kubeconfigs."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from cryptography import x509

from labtool.diagnosis.root_cause import upstream_errors
from labtool.diagnosis.root_cause.clues.node_view import NodeView
from labtool.diagnosis.root_cause.model import (
    API,
    CERTIFICATES,
    ETCD,
    EVERYTHING,
    KUBECTL,
    KUBELET,
    NO_RESPONSE_KINDS,
    Clue,
    Part,
    Weight,
)
from labtool.diagnosis.root_cause.observation import Observation
from labtool.diagnosis.root_cause.parts import (
    HOME_CERTIFICATE,
    HOME_KUBECONFIG,
    address_of,
    certificates_dir,
    kubeconfigs,
)
from labtool.model import Json
from labtool.model.pki import x509_info
from labtool.model.pki.cert_specs import PKI
from labtool.model.spec.networks import host_port
from labtool.provision.providers import join_names

_CAS = ("ca.crt", "etcd/ca.crt", "front-proxy-ca.crt")
_KUBEADM_CERTIFICATE = re.compile(r"(apiserver|[\w-]+-client|etcd/(server|peer))\.crt")
_TLS_TERMS = ("x509:", "certificate", "handshake", "Unauthorized", "credentials")
# For each shared key: what goes wrong if it differs, and the words in upstream's errors.
_SHARED_KEYS = {
    "sa.pub": (
        "the API servers reject each other's service account tokens",
        ("bearer token", "Unauthorized"),
    ),
    "encryption-config.yaml": (
        "an API server may be unable to decrypt the Secrets that another wrote",
        ("decrypt", "transform"),
    ),
}


def _parse(pems: Sequence[str]) -> list[x509.Certificate]:
    with suppress(ValueError):
        return x509.load_pem_x509_certificates("\n".join(pems).encode())
    return []


def _certificates(view: NodeView, path: str) -> list[x509.Certificate]:
    return _parse(view.facts.certificates.get(path, {}).get("pem", ()))


def client_name(view: NodeView, path: str) -> str:
    """Return the user that a client certificate or a kubeconfig authenticates as, if known."""
    pems = view.facts.kubeconfigs.get(path, {}).get("pem", ())[:1]
    chain = _certificates(view, path) if "client" in PurePosixPath(path).name else _parse(pems)
    return x509_info.common_name(chain[0]) if chain else ""


def kubelet_client_has_group(observation: Observation) -> bool:
    """Return whether every API server's certificate for the kubelets names a group.

    An older kubeadm grants access that way, even if it installs a newer control plane.
    """
    subjects = [
        certificate.subject
        for facts in observation.nodes.values()
        for path, file in facts.certificates.items()
        if path.endswith("/apiserver-kubelet-client.crt")
        for certificate in _parse(file.get("pem", ()))[:1]
    ]
    groups = [name.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME) for name in subjects]
    return bool(groups) and all(groups)


def shared(views: Sequence[NodeView]) -> Iterator[Clue]:
    """Yield a clue for each node whose CAs or shared keys differ from those of the other nodes."""
    directories = sorted({PKI, *(certificates_dir(v.topology, v.node) for v in views)})
    files = [f"{directory}/{name}" for directory in directories for name in _CAS]
    cas = _differing((v, path, frozenset(_certificates(v, path))) for v in views for path in files)
    keys = _differing((v, p, frozenset([d])) for v in views for p, d in v.facts.digests.items())
    for view in views:
        if differing := cas.get(view.name):
            paths, others = join_names(list(differing)), join_names(next(iter(differing.values())))
            what = f"{view.name} has a different CA than {others}: {paths}"
            command = f"openssl x509 -noout -fingerprint -dates -in {next(iter(differing))}"
            affects: list[str | Part] = [CERTIFICATES, *view.components, EVERYTHING]
            fix = f"copy the CA files from {others}, and reissue the certificates of {view.name}"
            yield view.clue(Weight.DEFECT, what, affects, command, terms=_TLS_TERMS, fix=fix)
        for path, holders in keys.get(view.name, {}).items():
            effect, terms = _SHARED_KEYS[PurePosixPath(path).name]
            what = f"{path} on {view.name} differs from that on {join_names(holders)}, so {effect}"
            affects = [CERTIFICATES, API, EVERYTHING]
            yield view.clue(Weight.FAULT, what, affects, f"sha256sum {path}", terms=terms)


def _differing(files: Iterable[tuple[NodeView, str, frozenset[object]]]) -> dict[str, Json]:
    """Return, by node, the files in which it is the odd one out, with the nodes that disagree."""
    copies = [(view, path, value) for view, path, value in files if value]
    differing: dict[str, Json] = {}
    for path, own in dict.fromkeys((path, value) for _, path, value in copies):
        holders = [(view, value) for view, its_path, value in copies if its_path == path]
        others = [view for view, value in holders if own.isdisjoint(value)]
        edited = sum(path in view.changed_files for view in others)
        is_minority = 2 * len(others) > len(holders)
        for view in (view for view, value in holders if value == own):
            if edited < len(others) if path in view.changed_files else is_minority and not edited:
                differing.setdefault(view.name, {})[path] = [other.name for other in others]
    return differing


def clues(view: NodeView) -> Iterator[Clue]:
    """Yield the node's certificates and kubeconfigs that cannot work."""
    for path, facts in view.facts.certificates.items():
        users = [KUBELET] if path.endswith("-current.pem") else view.readers(path)
        if users and (problem := _certificate_problem(view, path, facts["key_matches"])):
            command = f"openssl x509 -noout -text -in {path}"
            # The clients of a server report its certificate's problem, and the reverse.
            affects: list[str | Part] = [CERTIFICATES, *users, EVERYTHING]
            terms = (path, *_TLS_TERMS)
            weight = Weight.FAULT if _is_served_without_endpoint(view, path) else Weight.DEFECT
            yield view.clue(
                weight, f"{path} on {view.name} {problem}", affects, command, terms=terms
            )
    yield from _kubeconfigs(view)


def _is_served_without_endpoint(view: NodeView, path: str) -> bool:
    """Return whether clients already reject a certificate. The API server reloads it at once."""
    flags, chain = view.flags(API), _certificates(view, path)
    is_served = flags.get("tls-cert-file") == path and "tls-sni-cert-key" not in flags
    names = [name for name in _api_names(view) if name != "127.0.0.1"]
    is_loaded = is_served and chain and view.facts.certificates[path]["key_matches"]
    return bool(is_loaded and x509_info.missing_names(chain[0], names))


def _certificate_problem(view: NodeView, path: str, key_matches: bool | None) -> str:  # noqa: FBT001
    chain = _certificates(view, path)
    if not chain:
        return "is not a certificate"
    pki = certificates_dir(view.topology, view.node)
    name, leaf = path.removeprefix(f"{pki}/").removeprefix(f"{PKI}/"), chain[0]
    if problem := _validity(view, chain[-1] if name in _CAS else chain[0]):
        return problem
    if key_matches is False and not (name in _CAS and len(chain) > 1):
        return "does not match its private key"
    if name in _CAS or path.endswith("/kubelet.crt"):  # the kubelet signs that one itself
        return ""
    ca = f"{pki}/" + (_CAS[1] if "etcd" in name else _CAS[2] if "front-proxy" in name else _CAS[0])
    # A certificate that the user added may have any issuer.
    is_standard = path in view.changed_files or ca in view.changed_files or path.endswith(".pem")
    is_standard |= not view.topology.owns_pki and bool(_KUBEADM_CERTIFICATE.fullmatch(name))
    if is_standard and (problem := _issuer_problem(view, chain, ca)):
        return problem
    required = {
        "apiserver.crt": [view.node.address, *_api_names(view)],
        "etcd/peer.crt": [view.node.address],
        "etcd/server.crt": [view.node.address, view.topology.loopback],
    }
    advertised = view.topology.flags(view.node, ETCD).get("advertise-client-urls")
    if name.startswith("etcd/") and advertised and view.node.url_host not in advertised:
        required.clear()  # its clients use a name or another network
    missing = x509_info.missing_names(leaf, required.get(name, ()))
    return f"is not valid for {join_names(missing)}" if missing else ""


def _api_names(view: NodeView) -> list[str]:
    topology = view.topology
    endpoint = urlsplit(f"//{topology.endpoint}").hostname or ""
    names = (
        topology.api_service_address,
        endpoint,
        *(["127.0.0.1"] if topology.shares_host and topology.owns_pki else []),
    )
    return [n for n in dict.fromkeys(names) if topology.creates_cluster and n in topology.api_sans]


def _validity(view: NodeView, certificate: x509.Certificate) -> str:
    now = dt.datetime.fromtimestamp(view.facts.time, dt.UTC)
    if view.facts.time and certificate.not_valid_after_utc < now:
        return f"expired on {certificate.not_valid_after_utc:%Y-%m-%d %H:%M} UTC"
    if view.facts.time and certificate.not_valid_before_utc > now:
        return f"is not valid before {certificate.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"
    return ""


def _issuer_problem(view: NodeView, chain: list[x509.Certificate], ca_path: str) -> str:
    cas = _certificates(view, ca_path)
    is_trusted = not cas or any(x509_info.signed_by(c, ca) for c in chain for ca in cas)
    return "" if is_trusted else f"is not signed by {ca_path}"


def _kubeconfigs(view: NodeView) -> Iterator[Clue]:
    api_works = view.observation.api is not None and not view.observation.api.error
    for path, kubeconfig in kubeconfigs(view.topology, view.node).items():
        facts, user = view.facts.kubeconfigs.get(path), kubeconfig.component
        # Nothing else shows that an administrator's kubeconfig is broken.
        weight = Weight.FAULT if user == KUBECTL else Weight.DEFECT
        command = f"kubectl --kubeconfig {path} get --raw {kubeconfig.resource}"
        if facts is None:
            if view.facts.paths.get(path) == "absent" and _was_installed(view, path):
                yield view.clue(
                    weight,
                    f"{path} on {view.name} is missing",
                    [user],
                    f"ls -l {path}",
                    terms=(path,),
                )
            continue
        if facts.get("foreign"):
            yield _foreign_server(view, path, user)
        error, chain = facts["error"] or "", _parse(facts["pem"][:1])
        problem = _validity(view, chain[0]) if chain and (error or user != KUBECTL) else ""
        if problem:
            what = f"the client certificate in {path} on {view.name} {problem}"
        elif error and api_works and (problem := _kubeconfig_problem(view, path)):
            what = f"{path} on {view.name} {problem}"
        else:
            continue
        yield view.clue(
            weight,
            what,
            [user],
            command,
            details=(f"a request with it fails: {error}",) if error else (),
            terms=(path, *facts["servers"]),
            active=bool(error) and _has_loaded(view, user, facts),
        )


def _foreign_server(view: NodeView, path: str, user: str) -> Clue:
    """Describe a kubeconfig that was not tested, because its server is outside the cluster."""
    facts, command = view.facts.kubeconfigs[path], f"grep server: {path}"
    servers, age = facts["servers"], view.facts.time - facts["modified"]
    what = f"{path} on {view.name} has the server {servers[0]}, not {view.topology.published_api}"
    return view.clue(Weight.CHANGE, what, [user], command, terms=tuple(servers), age=age)


def _was_installed(view: NodeView, path: str) -> bool:
    """Return whether the node should have a kubeconfig. labtool 0.1 gave root none."""
    if path == HOME_KUBECONFIG and view.topology.owns_pki:
        return view.facts.paths.get(HOME_CERTIFICATE) != "absent"
    is_optional = path.endswith("/admin.conf") and not view.topology.is_lab
    return view.node in view.topology.expected_nodes and not is_optional


def _has_loaded(view: NodeView, component: str, kubeconfig: Json) -> bool:
    """Return whether a running component uses an edited kubeconfig. It reads it only at start."""
    process = view.facts.process(component)
    return bool(process and kubeconfig["recent"] and process["started"] > kubeconfig["modified"])


def _kubeconfig_problem(view: NodeView, path: str) -> str:
    """Say why a request with a kubeconfig fails, or return "" if the server is to blame."""
    facts, topology = view.facts.kubeconfigs[path], view.topology
    error, kind = facts["error"], upstream_errors.classify(facts["error"])
    port = address_of(topology, topology.masters[0], API)[1]
    endpoints = [
        topology.endpoint,
        *(host_port(a, port) for a in (view.node.address, topology.loopback)),
    ]
    unusual = [url for url in facts["servers"] if url.removeprefix("https://") not in endpoints]
    if upstream_errors.is_forbidden(error):
        return ""
    if unusual and len(facts["servers"]) == 1 and (kind or topology.creates_cluster):
        return f"has the wrong server, {unusual[0]}, instead of https://{endpoints[0]}"
    if upstream_errors.has_no_server(error):
        return "has no server for its current context; check the names and the indentation"
    if kind in NO_RESPONSE_KINDS or not facts["recent"] or upstream_errors.is_server_error(error):
        return ""
    chain, pki = _parse(facts["pem"][:1]), certificates_dir(topology, view.node)
    if problem := chain and _issuer_problem(view, chain, f"{pki}/ca.crt"):
        return f"has a client certificate that {problem}"
    return f"does not work: {error}"
