"""Compares a node's manifests and kubelet configuration with what kubeadm would write."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from contextlib import suppress
from string import Template
from typing import Any
from urllib.parse import urlsplit

from labtool.diagnosis.facts import kubeadm_facts
from labtool.diagnosis.facts.corrections import Field, Lines
from labtool.diagnosis.facts.manifests import arguments, manifest_flags
from labtool.diagnosis.facts.model import API, CONTROLLER_MANAGER, KUBELET, SCHEDULER
from labtool.diagnosis.facts.observation import Instance
from labtool.diagnosis.facts.parsing import (
    Edit,
    InvalidFileError,
    added_variable,
    edits,
    mapping,
    parse,
)
from labtool.diagnosis.facts.parts import certificates_dir
from labtool.diagnosis.findings.node_view import KUBELET_CONFIG, NodeView
from labtool.diagnosis.findings.rules import static_pods
from labtool.model import Json
from labtool.model.flags import REPEATED, flag_occurrences, parse_flags
from labtool.model.merge import ABSENT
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
            expected, actual = (side | dict.fromkeys(_DETECTED) for side in (stored, current))
            return [*edits(expected, actual), *_runtime_endpoint(view, current)]
        for name, component in view.components.items():
            if component.where == path and name in kubeadm_facts.defaults()["flags"]:
                return list(_manifest(view, name, path))
    return []


def _runtime_endpoint(view: NodeView, config: Json) -> Iterator[Edit]:
    """Yield an endpoint that is not the socket of the node's runtime, if the kubelet is down."""
    field, expected = "containerRuntimeEndpoint", view.topology.runtime(view.name).endpoint
    actual = str(config.get(field) or expected)
    health = view.facts.components.get(KUBELET, Instance()).health or {}
    is_same = actual.replace("/var/run/", "/run/") == expected.replace("/var/run/", "/run/")
    if not is_same and not health.get("status") and view.facts.process(view.runtime):
        yield from edits(expected, actual, field)


def _manifest(view: NodeView, name: str, path: str) -> Iterator[Edit]:
    pod = mapping(view.facts.text(path))
    container = pod["spec"]["containers"][0]
    actual = manifest_flags(view.facts.text(path))
    expected = _expected_flags(view, name, pod, actual)
    occurrences = list(flag_occurrences(arguments(container)))
    for flag in expected | actual:
        values = [value for other, value in occurrences if other == flag]
        if flag in REPEATED and len(values) > 1:
            configured = f"{expected.get(flag)!r} {_section(view, name).get('extraArgs')}"
            added = (f"--{flag}={value}" for value in values if repr(value) not in configured)
            yield from (Edit("", "", line, Lines((f"- {line}",), ())) for line in added)
            continue
        old, new = (f"--{flag}={side[flag]}" if flag in side else "" for side in (expected, actual))
        if "$" not in old:  # otherwise the expected value is unknown
            yield from edits(old, new)
    prefix = f"spec.containers.{container['name']}"
    yield from _container(view, name, container, prefix)
    for resource, limit in container.get("resources", {}).get("limits", {}).items():
        field = f"resources.limits.{resource}"
        yield Edit(field, "", str(limit), Field(f"{prefix}.{field}", ABSENT))
    for variable in container.get("env", ()):
        # kubeadm copies the proxy variables of its own environment.
        is_copied = variable["name"].lower().endswith("_proxy") and not view.is_new(path)
        is_configured = variable["name"] in str(_section(view, name).get("extraEnvs"))
        if not is_copied and not is_configured:
            yield added_variable(variable, f"{prefix}.env.{variable['name']}")
    yield from _moved_volumes(pod, container)


def _container(view: NodeView, name: str, container: Json, prefix: str) -> Iterator[Edit]:
    """Yield a changed command, image or probe."""
    program = str(container.get("command", [name])[0])
    if posixpath.basename(program) != name:
        yield Edit("command", name, program, Lines((f"- {program}",), (f"- {name}",)))
    cluster = view.stored.get("cluster", {})
    # During an upgrade, a running component has a later version than the stored one.
    if name in _SECTIONS and "imageRepository" in cluster and not view.facts.process(name):
        image = f"{cluster['imageRepository']}/{name}:{cluster['kubernetesVersion']}"
        has_run = view.facts.components.get(name, Instance()).containers
        path = view.components[name].where
        working = (peer.facts.text(path) for peer in view.peers if peer.facts.process(name))
        if not has_run and not any(container["image"] in text.split() for text in working):
            yield from edits(image, container["image"], f"{prefix}.image")
    ports = [port.number for port in view.components[name].ports]
    health_port = urlsplit(view.topology.health(view.components[name], view.node)).port
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        port = container.get(probe, {}).get("httpGet", {}).get("port")
        if health_port and isinstance(port, int) and port not in ports:
            yield from edits(health_port, port, f"{prefix}.{probe}.httpGet.port")


def _containerd(content: Json) -> Iterator[Edit]:
    for field, default in kubeadm_facts.defaults()["containerd"].items():
        for path, value in _leaves(content, ""):
            expected = default
            if field == "disabled_plugins" and isinstance(value, list):
                expected = [plugin for plugin in value if "cri" not in plugin]
            if path.endswith(f".{field}") and value:
                yield from edits(expected or ABSENT, value, path)


def _leaves(table: Json, prefix: str) -> Iterator[tuple[str, Any]]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from _leaves(value, f"{prefix}.{key}")
        else:
            yield f"{prefix}.{key}", value


def differences_from_runtime_defaults(view: NodeView, path: str) -> list[Edit]:
    """Return the critical settings of containerd that do not have their default value."""
    with suppress(*_MALFORMED):
        if path.startswith("/etc/containerd/"):
            return list(_containerd(parse(path, view.facts.text(path))))
    return []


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
    expected |= extra
    return expected | _host_variants(view, expected, actual)


def _host_variants(view: NodeView, expected: Json, actual: Json) -> dict[str, str]:
    """Return the flags that name this node, while the stored configuration names another.

    Kubespray gives each node its own configuration, and uploads only that of the first.
    """
    if not view.layout.by_kubespray:
        return {}
    variants = {}
    for flag, value in actual.items():
        for peer in view.topology.masters:
            on_peer = value.replace(f"/node-{view.node.machine}", f"/node-{peer.machine}")
            if expected.get(flag) == (peer.address if value == view.node.address else on_peer):
                variants[flag] = value
    return variants


def _moved_volumes(pod: Json, container: Json) -> Iterator[Edit]:
    """Yield kubeadm's volumes that no longer have the same path on the node as in the pod."""
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    for volume in pod["spec"]["volumes"]:
        name = volume["name"]
        if name in {"etcd-data", "etcd-certs", "k8s-certs", "kubeconfig"} and name in mounts:
            field = f"spec.volumes.{name}.hostPath.path"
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
