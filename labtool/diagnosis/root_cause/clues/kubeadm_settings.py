"""Compares a node's manifests and kubelet configuration with what kubeadm would write."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from string import Template
from typing import Any

from labtool.diagnosis.root_cause import kubeadm_facts
from labtool.diagnosis.root_cause.clues import static_pods
from labtool.diagnosis.root_cause.clues.manifests import manifest_flags
from labtool.diagnosis.root_cause.clues.node_view import KUBELET_CONFIG, NodeView
from labtool.diagnosis.root_cause.clues.parsing import (
    Edit,
    InvalidFileError,
    added_variable,
    edits,
    mapping,
    parse,
)
from labtool.diagnosis.root_cause.model import API, CONTROLLER_MANAGER, SCHEDULER
from labtool.diagnosis.root_cause.parts import certificates_dir
from labtool.model import Json
from labtool.model.flags import parse_flags
from labtool.model.spec.networks import in_url
from labtool.node_scripts.redaction import MARK

_SECTIONS = {API: "apiServer", CONTROLLER_MANAGER: "controllerManager", SCHEDULER: "scheduler"}
_SIGNING_FLAGS = ("cluster-signing-cert-file", "cluster-signing-key-file")
# kubeadm detects these fields of the kubelet on each node.
_DETECTED = ("containerRuntimeEndpoint", "resolvConf")
# A manifest or a stored configuration that was edited by hand can have any structure.
_MALFORMED = (InvalidFileError, LookupError, TypeError, AttributeError)


def edits_since_kubeadm(view: NodeView, path: str) -> list[Edit]:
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
    pod = mapping(view.facts.text(path))
    container = pod["spec"]["containers"][0]
    actual = manifest_flags(view.facts.text(path))
    expected = _expected_flags(view, name, pod, actual)
    for flag in expected | actual:
        old, new = (f"--{flag}={side[flag]}" if flag in side else "" for side in (expected, actual))
        if "$" not in old:  # otherwise the expected value is unknown
            yield from edits(old, new)
    for resource, limit in container.get("resources", {}).get("limits", {}).items():
        yield Edit(f"resources.limits.{resource}", "", str(limit))
    for variable in container.get("env", ()):
        # kubeadm copies the proxy variables of its own environment.
        is_copied = variable["name"].lower().endswith("_proxy") and not view.is_new(path)
        is_configured = variable["name"] in str(_section(view, name).get("extraEnvs"))
        if not is_copied and not is_configured:
            yield added_variable(variable)
    yield from _moved_volumes(pod, container)


def _section(view: NodeView, name: str) -> Any:
    """Return a component's part of the stored ClusterConfiguration."""
    cluster = view.stored.get("cluster", {})
    if name in _SECTIONS:
        return cluster.get(_SECTIONS[name], {})
    return cluster.get("etcd", {}).get("local", {})


def _expected_flags(view: NodeView, name: str, pod: Json, actual: Json) -> dict[str, str]:
    defaults = kubeadm_facts.defaults()
    values = _values(view, view.stored.get("cluster", {}), pod)
    expected = {
        flag: Template(template).safe_substitute(values)
        for flag, template in defaults["flags"][name].items()
    }
    for pattern, flags in defaults["flags_by_image"].items():
        if re.search(pattern, pod["spec"]["containers"][0]["image"]):
            expected |= flags
    if _has_external_ca(view, values["pki"]):
        # kubeadm leaves these empty. If one names the missing key, volumes.py reports that.
        expected |= {flag: "" for flag in _SIGNING_FLAGS if actual.get(flag) == ""}
    extra = _extra_args(_section(view, name).get("extraArgs", {}))
    if "authorization-config" in extra:
        del expected["authorization-mode"]
    return expected | extra


def _moved_volumes(pod: Json, container: Json) -> Iterator[Edit]:
    """Yield kubeadm's volumes that no longer have the same path on the node as in the pod."""
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    for volume in pod["spec"]["volumes"]:
        name = volume["name"]
        if name in {"etcd-data", "etcd-certs", "k8s-certs", "kubeconfig"}:
            field = f"volumes.{name}.hostPath.path"
            yield from edits(mounts[name], volume["hostPath"]["path"], field)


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
