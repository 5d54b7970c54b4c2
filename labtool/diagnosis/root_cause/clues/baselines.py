"""Clues from comparing a node's files with kubeadm's configuration and with the other nodes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from string import Template
from typing import Any

from labtool.diagnosis.root_cause import kubeadm_facts
from labtool.diagnosis.root_cause.clues import changes, static_pods
from labtool.diagnosis.root_cause.clues.node_view import KUBELET_CONFIG, NodeView
from labtool.diagnosis.root_cause.clues.parsing import (
    Edit,
    InvalidFileError,
    added_variable,
    edits,
    mapping,
    parse,
)
from labtool.diagnosis.root_cause.model import API, CONTROLLER_MANAGER, SCHEDULER, Clue, Weight
from labtool.diagnosis.root_cause.parts import certificates_dir
from labtool.model import Json
from labtool.model.flags import parse_flags
from labtool.model.spec.networks import in_url
from labtool.node_scripts.redaction import MARK

_SECTIONS = {API: "apiServer", CONTROLLER_MANAGER: "controllerManager", SCHEDULER: "scheduler"}
# kubeadm chooses these for each node.
_PER_NODE = re.compile(r"--initial-cluster|kubeadm\.kubernetes\.io/|creationTimestamp")
# These are written again whenever the node or the CNI plugin starts.
_REWRITTEN = ("/etc/resolv.conf", "/etc/kubernetes/resolv.conf", "/etc/cni/")
_SIGNING_FLAGS = ("cluster-signing-cert-file", "cluster-signing-key-file")
_DETECTED = ("containerRuntimeEndpoint", "resolvConf")
# A manifest or a stored configuration that was edited by hand can have any structure.
_MALFORMED = (InvalidFileError, LookupError, TypeError, AttributeError)


def clues(views: Sequence[NodeView]) -> Iterator[Clue]:
    """Yield each setting in which a node differs from kubeadm's, or from the least changed node."""
    holders: dict[str, list[NodeView]] = {}
    for view in views:
        yield from _credentials(view)
        for path in view.facts.files or ():
            if path not in view.changed_files and changes.affected(view, path, ""):
                holders.setdefault(path, []).append(view)
    for path, nodes in holders.items():
        known = {view.name: _from_kubeadm(view, path) for view in nodes}
        peer = min(nodes, key=lambda view: (len(known[view.name]), -view.age(path)))
        for view in nodes:
            yield from _file(view, path, known[view.name], peer)


def _credentials(view: NodeView) -> Iterator[Clue]:
    """Yield the certificates and kubeconfigs that were replaced. A renewal does that too."""
    for path, facts in (view.facts.certificates | view.facts.kubeconfigs).items():
        if (modified := facts.get("modified", 0)) > view.facts.joined and view.readers(path):
            clue = changes.replaced(view, path, [*view.readers(path)])
            yield replace(clue, age=view.facts.time - modified, is_note=False)


def _file(view: NodeView, path: str, known: list[Edit], peer: NodeView) -> Iterator[Clue]:
    affects, where = changes.affected(view, path, ""), f"{path} on {view.name}"
    try:
        current = parse(path, view.facts.text(path))
    except InvalidFileError as error:
        if not path.startswith(static_pods.DEFAULT_DIRECTORY):
            command = f"cat -n {path}"
            yield view.clue(Weight.DEFECT, f"{where} {error}", affects, command, terms=(path,))
        return
    sources = dict.fromkeys(known, "kubeadm's " + ("configuration" if view.stored else "defaults"))
    if view.facts.text(path) != peer.facts.text(path):
        with suppress(InvalidFileError):
            for edit in edits(parse(path, _as_if_on(view, peer, path)), current):
                if not _PER_NODE.search(f"{edit.name} {edit.old} {edit.new}"):
                    sources.setdefault(edit, peer.name)
    for edit, source in sources.items():
        # An original setting may be in the stored configuration, which is unknown without the API.
        is_edit = bool(view.stored) or view.is_new(path) or edit not in known
        for clue in changes.edit_clues(view, path, affects, [edit]):
            details, loaded = (f"{path} was compared with {source}.",), clue.loaded and is_edit
            yield replace(clue, details=details, loaded=loaded, is_note=is_edit)
    if view.is_new(path) and not sources and not path.startswith(_REWRITTEN):
        # All of a drop-in or a file of flags is an addition.
        is_extra = re.search(r"\.d/.*\.(conf|toml)$|/kubelet$|\.env$", path)
        lines = list(edits("\n", f"{view.facts.text(path)}\n")) if is_extra else []
        for clue in changes.edit_clues(view, path, affects, lines or [Edit(path, "", "")]):
            what = clue.what if lines else f"{where} was modified"
            yield replace(clue, what=what, terms=(*clue.terms, path), is_note=False)


def _as_if_on(view: NodeView, peer: NodeView, path: str) -> str:
    """Return a peer's file with the name and address of another node."""
    own = {peer.name: view.name, peer.node.address: view.node.address}
    pattern = re.compile(rf"(?<![\w.-])({'|'.join(map(re.escape, own))})(?![\w.-])")
    shared = set(view.facts.text(path).splitlines())
    lines = peer.facts.text(path).splitlines()
    return "\n".join(x if x in shared else pattern.sub(lambda m: own[m[0]], x) for x in lines)


def _from_kubeadm(view: NodeView, path: str) -> list[Edit]:
    """Return how a file differs from kubeadm's. A value that stayed on the node is not compared."""
    return [edit for edit in _differences(view, path) if not (edit.old and MARK in edit.new)]


def _differences(view: NodeView, path: str) -> list[Edit]:
    with suppress(*_MALFORMED):
        if path == KUBELET_CONFIG and (stored := view.stored.get("kubelet")):
            current = parse(path, view.facts.text(path))
            return [edit for edit in edits(stored, current) if edit.name not in _DETECTED]
        for name, component in view.components.items():
            if component.where == path and name in kubeadm_facts.defaults()["flags"]:
                return list(_manifest(view, name, path))
    return []


def _manifest(view: NodeView, name: str, path: str) -> Iterator[Edit]:
    cluster, pod = view.stored.get("cluster", {}), mapping(view.facts.text(path))
    local_etcd = cluster.get("etcd", {}).get("local", {})
    section = cluster.get(_SECTIONS[name], {}) if name in _SECTIONS else local_etcd
    container, values = pod["spec"]["containers"][0], _values(view, cluster, pod)
    actual = static_pods.manifest_flags(view.facts.text(path))
    expected = {
        f: Template(v).safe_substitute(values)
        for f, v in kubeadm_facts.defaults()["flags"][name].items()
    }
    for pattern, flags in kubeadm_facts.defaults()["flags_by_image"].items():
        expected |= flags if re.search(pattern, container["image"]) else {}
    if _has_external_ca(view, values["pki"]):
        # kubeadm leaves these empty. If one names the missing key, static_pods.py reports that.
        expected |= {flag: "" for flag in _SIGNING_FLAGS if actual.get(flag) == ""}
    extra = _extra_args(section.get("extraArgs", {}))
    if "authorization-config" in extra:
        del expected["authorization-mode"]
    expected |= extra
    for flag in expected | actual:
        old, new = (f"--{flag}={side[flag]}" if flag in side else "" for side in (expected, actual))
        yield from () if "$" in old else edits(old, new)
    for resource, limit in container.get("resources", {}).get("limits", {}).items():
        yield Edit(f"resources.limits.{resource}", "", str(limit))
    for variable in container.get("env", ()):
        # kubeadm copies the proxy variables of its own environment.
        is_copied = variable["name"].lower().endswith("_proxy") and not view.is_new(path)
        if not (is_copied or variable["name"] in str(section.get("extraEnvs"))):
            yield added_variable(variable)
    # kubeadm mounts each of its volumes at the same path as on the node.
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    for volume in pod["spec"]["volumes"]:
        if (key := volume["name"]) in {"etcd-data", "etcd-certs", "k8s-certs", "kubeconfig"}:
            yield from edits(
                mounts[key], volume["hostPath"]["path"], f"volumes.{key}.hostPath.path"
            )


def _has_external_ca(view: NodeView, pki: str) -> bool:
    """Return whether the node has the CA's certificate without its key."""
    ca = view.facts.certificates.get(f"{pki}/ca.crt")
    return ca is not None and ca["key_matches"] is None


def _extra_args(arguments: Any) -> dict[str, str]:
    """Return the flags in `extraArgs`, which is a mapping before v1beta4."""
    if isinstance(arguments, dict):
        return arguments
    return parse_flags(f"--{argument['name']}={argument['value']}" for argument in arguments)


def _values(view: NodeView, cluster: Json, pod: Json) -> dict[str, str]:
    """Return the known values of the variables in kubeadm_defaults.yaml."""
    pki = cluster.get("certificatesDir") or certificates_dir(view.topology, view.node)
    etcd, loopback = cluster.get("etcd", {}), in_url(view.topology.loopback)
    values = {
        "pki": pki,
        "name": view.name,
        "address": view.node.address,
        "host": view.node.url_host,
        "loopback": loopback,
        "dataDir": etcd.get("local", {}).get("dataDir", "/var/lib/etcd"),
        "dnsDomain": view.topology.domain,
        "clusterName": cluster.get("clusterName"),
        **cluster.get("networking", {}),
    }
    for key, value in pod["metadata"].get("annotations", {}).items():
        if key.endswith("advertise-address.endpoint"):
            values["port"] = value.rpartition(":")[2]
    if "podSubnet" in values:
        values |= {"allocates": "true", "allocatedServices": values["serviceSubnet"]}
    if external := etcd.get("external"):
        values |= external | {"endpoints": ",".join(external["endpoints"])}
    elif view.facts.text(f"{static_pods.DEFAULT_DIRECTORY}/etcd.yaml"):
        client = f"{pki}/apiserver-etcd-client"
        values |= {"certFile": f"{client}.crt", "keyFile": f"{client}.key"}
        values |= {"caFile": f"{pki}/etcd/ca.crt", "endpoints": f"https://{loopback}:2379"}
    return {name: value for name, value in values.items() if value}
