"""Renews and reissues certificates and kubeconfigs. It never creates or copies a CA."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence

from labtool.diagnosis.facts.model import (
    API,
    CONTROLLER_MANAGER,
    ETCD,
    KUBE_VIP,
    KUBELET,
    SCHEDULER,
)
from labtool.diagnosis.facts.parts import HOME_KUBECONFIG, address_of
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.credentials import chain_of, validity_problem
from labtool.diagnosis.plans import actions, kubeadm
from labtool.diagnosis.plans.actions import Action, Restart
from labtool.diagnosis.plans.model import Context, Item, NoRepairError
from labtool.model.pki.rules import issuing_ca
from labtool.model.spec.networks import host_port

_CERTIFICATES = (
    *("apiserver", "apiserver-kubelet-client", "apiserver-etcd-client", "front-proxy-client"),
    *("etcd/server", "etcd/peer", "etcd/healthcheck-client"),
)
_ADMIN = "/etc/kubernetes/admin.conf"
# kubeadm's kubeconfigs, and the components that read them.
_KUBECONFIGS = {
    _ADMIN: (),
    "/etc/kubernetes/scheduler.conf": (SCHEDULER,),
    "/etc/kubernetes/controller-manager.conf": (CONTROLLER_MANAGER,),
}
_KUBELET_PKI = "/var/lib/kubelet/pki"
KUBELET_CLIENT = f"{_KUBELET_PKI}/kubelet-client-current.pem"
_KUBELET_SERVER = (f"{_KUBELET_PKI}/kubelet.crt", f"{_KUBELET_PKI}/kubelet.key")
_APPROVAL_BINDING = "clusterrolebinding/kubeadm:node-autoapprove-certificate-rotation"
_KUBELET_BINDING = "clusterrolebinding/kubeadm:apiserver-kubelet-client"


def reissue(view: NodeView, path: str) -> Iterator[Item]:
    """Yield the actions that replace a credential, or none if the file is not a known one."""
    if path in {view.layout.kubelet_kubeconfig, KUBELET_CLIENT}:
        yield from _bootstrap_kubelet(view)
    elif path in _KUBELET_SERVER:
        yield from _replace_kubelet_server(view, path)
    elif path == HOME_KUBECONFIG:
        before = "" if path in view.facts.kubeconfigs else None
        yield actions.CopyFile(view.name, path, before, "", 0o600, _ADMIN)
    elif name := kubeadm_name(view, path).removesuffix(".conf"):
        if name == "apiserver-kubelet-client":
            _require_kubelet_binding(view)
        if name == "apiserver" and not chain_of(view, _files(path)[0]):
            yield "The new certificate lacks any name that you added by hand."
        kind = "kubeconfig" if path in _KUBECONFIGS else "certs"
        yield from with_kubeadm(view, path, "init", "phase", kind, name)


def renew(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Like `reissue`, but keep the subject and the names of an expired certificate."""
    if name := kubeadm_name(view, finding.file):
        yield from with_kubeadm(view, finding.file, "certs", "renew", name)
    elif items := list(reissue(view, finding.file)):
        yield from items
    else:
        raise NoRepairError(f"kubeadm cannot renew {finding.file}. Get a new one from its issuer")


def replace_client(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Reissue a client certificate that identifies the wrong user."""
    yield from reissue(view, finding.file) if finding.actual else ()


def set_server(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Correct the server of a kubeconfig."""
    path, component, expected = finding.file, finding.parts[0].component, view.api_url
    if component in {SCHEDULER, CONTROLLER_MANAGER} and not view.layout.local_api:
        expected = own_api(view)
    if view.facts.kubeconfigs[path]["servers"] != [finding.actual] or finding.actual == expected:
        raise NoRepairError(f"decide which server {path} should use")
    yield actions.SetServer(view.name, path, f"server: {finding.actual}", f"server: {expected}")
    yield Restart(view.name, component)


def own_api(view: NodeView) -> str:
    """Return the URL of a control-plane node's own API server."""
    return f"https://{host_port(*address_of(view.topology, view.node, API))}"


def kubeadm_name(view: NodeView, path: str) -> str:
    """Return kubeadm's name for a credential, such as `etcd-peer` or `admin.conf`, or ""."""
    if API not in view.components:
        return ""
    if path in _KUBECONFIGS:
        return posixpath.basename(path)
    stem, extension = posixpath.splitext(path)
    name = stem.removeprefix(f"{view.certificates_dir}/")
    is_known = name in _CERTIFICATES and extension in {".crt", ".key"}
    # kubeadm issues no certificate for an external etcd.
    is_stacked = ETCD in view.components and not view.layout.etcd_environment
    is_external = "etcd" in name and not is_stacked
    return name.replace("/", "-") if is_known and not is_external else ""


def _files(path: str) -> tuple[str, ...]:
    stem, _ = posixpath.splitext(path)
    return (path,) if path in _KUBECONFIGS else (f"{stem}.crt", f"{stem}.key")


def can_sign(view: NodeView, name: str) -> bool:
    """Return whether a node has a valid CA, such as `etcd/ca.crt`, and its key."""
    ca = f"{view.certificates_dir}/{name}"
    chain = chain_of(view, ca)
    has_key = view.facts.certificates.get(ca, {}).get("key_matches")
    return bool(has_key and chain and not validity_problem(view, chain[0]))


def _require_kubelet_binding(view: NodeView) -> None:
    """Refuse if a recent kubeadm would issue a certificate that no binding authorizes."""
    objects = (view.observation.api and view.observation.api.objects) or ()
    if not any(obj["name"] == _KUBELET_BINDING and not obj["deleted"] for obj in objects):
        raise NoRepairError(f"a new certificate may need {_KUBELET_BINDING}, which was not found")


def issue(view: NodeView, path: str, *phase: str, sans: Sequence[str] = ()) -> actions.Issue:
    """Return the action in which kubeadm signs a credential. `sans` are added to the API's."""
    ca = issuing_ca(kubeadm_name(view, path))
    if not can_sign(view, ca):
        raise NoRepairError(f"{view.name} has no valid {ca} with its key, so it cannot sign {path}")
    return actions.Issue(view.name, _files(path), phase, kubeadm.for_credentials(view, sans))


def with_kubeadm(view: NodeView, path: str, *phase: str) -> Iterator[Item]:
    """Yield the action that replaces a credential, and the restarts that load it."""
    yield issue(view, path, *phase)
    readers = view.readers(path)
    if path == _ADMIN:
        readers = [name for name in readers if name == KUBE_VIP]
    for name in _KUBECONFIGS.get(path) or readers:
        # etcd reads its certificate for each connection, so the quorum is not put at risk.
        if not (name == ETCD and view.facts.process(ETCD)):
            yield Restart(view.name, name)
    if path == _ADMIN:
        yield f"Copies of {_ADMIN}, such as ~/.kube/config, are not updated."


def _signer(view: NodeView) -> NodeView:
    """Return a control-plane node that can sign with the cluster CA."""
    signers = (v for v in (view, *view.peers) if API in v.components and can_sign(v, "ca.crt"))
    signer = next(signers, None)
    if signer is None:
        raise NoRepairError("no reachable node has the CA's key, so it cannot sign a certificate")
    return signer


def _replace_kubelet_server(view: NodeView, path: str) -> Iterator[Action]:
    # The kubelet creates a self-signed certificate only if its configuration names no file.
    if KUBELET not in view.readers(path):
        yield actions.RemoveFiles(view.name, _KUBELET_SERVER)
    elif view.topology.owns_pki:
        yield actions.SignKubeletServer(view.name, _signer(view).name, _KUBELET_SERVER)
    else:
        raise NoRepairError(f"the kubelet does not create {path}. Get a new one from its issuer")
    yield Restart(view.name, KUBELET)


def _bootstrap_kubelet(view: NodeView) -> Iterator[Action]:
    objects = (view.observation.api and view.observation.api.objects) or ()
    if any(obj["name"] == _APPROVAL_BINDING and obj["deleted"] for obj in objects):
        raise NoRepairError(f"nothing would approve a new certificate without {_APPROVAL_BINDING}")
    if view.topology.flags(view.node, KUBELET).get("cert-dir", _KUBELET_PKI) != _KUBELET_PKI:
        raise NoRepairError("the kubelet has its own --cert-dir, so replace its credential by hand")
    signer, kubeconfig = _signer(view), view.layout.kubelet_kubeconfig
    server = view.api_url
    if API in view.components and not view.layout.local_api:
        # Whether a control-plane node's kubelet uses its own API server depends on the version.
        used = view.facts.kubeconfigs.get(kubeconfig, {}).get("servers", ())
        server = server if server in used else own_api(view)
    paths, config = (kubeconfig, KUBELET_CLIENT), kubeadm.for_credentials(signer)
    yield actions.BootstrapKubelet(view.name, signer.name, paths, config, server)
    yield Restart(view.name, KUBELET)
