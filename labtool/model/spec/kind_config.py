"""Translates a kind cluster configuration into lab.yaml values.

Each step adds values, warnings and errors to `result`. Fields are named by their paths, so
`result.set(("networking", "podSubnet"), ("network", "pods"), cidr)` maps a field of kind (the
source) to one of lab.yaml. Any field that is neither mapped nor in `result.used` gets a warning.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Any

from pydantic import ValidationError

from labtool.errors import ERRORS_MAX
from labtool.model.spec import kind_containerd, kind_gates, kind_kubeadm, kind_patches, versions
from labtool.model.spec.kind_schema import WILDCARDS, KindConfig, Networking, Node, Patched
from labtool.model.spec.kind_translation import Field, Translation, scalars
from labtool.model.spec.names import suggestion
from labtool.model.spec.topology_name import NODES_MAX
from labtool.model.spec.validation_errors import format_error

_IMAGE = re.compile(r"(?:.+/)?kindest/node:(v[\d.]+)(?:@sha256:\w+)?")
_PROXY_MODES = ("iptables", "ipvs", "nftables", "none")


def translate(result: Translation, values: dict[str, Any], given: Collection[str]) -> Translation:
    """Translate as much of a file as possible, so that all errors are reported together.

    `given` has the lab.yaml fields that the command line sets.
    """
    count = len(values["nodes"]) if isinstance(values.get("nodes"), list) else 0
    if count > NODES_MAX and "topology" not in given:
        result.reject(("nodes",), f"found {count} nodes; at most {NODES_MAX} nodes per lab")
        return result
    result.inputs.update(scalars(values))
    result.used += [("kind",), ("apiVersion",), ("name",)]
    config = _parse(result, values)
    if config is None:
        return result
    nodes = dict(_named(config))
    if "name" not in given:
        _name(result, config.name)
    # Nodes are named m1, m2, ... (control plane) and w1, w2, ... (workers).
    _topology(result, [name[0] for name in nodes], report="topology" not in given)
    _networking(result, config.networking)
    kind_gates.add(result, ("featureGates",), config.featureGates)
    if config.runtimeConfig:
        apis = ",".join(f"{api}={str(on).lower()}" for api, on in config.runtimeConfig.items())
        result.set(("runtimeConfig",), ("extra_args", "apiserver", "runtime-config"), apis)
    for name, (source, node) in nodes.items():
        _node(result, source, name, node)
    patches_by_node = {
        name: list(_patches(result, source, node)) for name, (source, node) in nodes.items()
    }
    kind_kubeadm.translate(result, list(_patches(result, (), config)), patches_by_node)
    kind_containerd.translate(result, config.containerdConfigPatches)
    select_version(result, overridden="kubernetes" in given)
    mode = result.values["proxy_mode"]
    if mode not in _PROXY_MODES and "proxy_mode" not in given:
        problem = f"{mode} is not supported; to use iptables instead, add --proxy-mode iptables"
        result.reject(result.sources["proxy_mode",], problem, "--proxy-mode", "iptables")
        result.values["proxy_mode"] = None
    result.report_unused()
    return result


def _parse(result: Translation, values: dict[str, Any]) -> KindConfig | None:
    """Validate the file. Record its errors, and return what remains without the invalid fields."""
    try:
        return KindConfig.model_validate(values)
    except ValidationError as error:
        items = error.errors()[:ERRORS_MAX]
    result.errors += [format_error(item, result.positions, KindConfig) for item in items]
    # Clear each invalid field, so that the rest can be validated. A field is three keys deep in
    # `nodes` (such as nodes.0.role), two in `networking`, and otherwise at the top level.
    for location in (item["loc"] for item in items):
        depth = {"nodes": 3, "networking": 2}.get(str(location[0]), 1)
        *parents, key = location[:depth]
        section: Any = values
        with suppress(LookupError, TypeError):
            for parent in parents:
                section = section[parent]
            section[key] = None
    with suppress(ValidationError):
        return KindConfig.model_validate(values)
    return None


def _named(config: KindConfig) -> Iterator[tuple[str, tuple[Field, Node]]]:
    """Yield each node's name in the lab, its field in the file, and its settings."""
    seen: Counter[str] = Counter()
    for index, node in enumerate(config.nodes[:NODES_MAX] or (Node(),)):
        prefix = "w" if node.role == "worker" else "m"
        seen[prefix] += 1
        yield f"{prefix}{seen[prefix]}", (("nodes", str(index)), node)


def _name(result: Translation, name: str) -> None:
    if re.fullmatch(r"[\w.-]+", name) and (valid := suggestion(name)) not in ("", name):
        result.warn(("name",), f"{name} is not a valid lab name; using {valid}")
        name = valid
    result.set(("name",), ("name",), name)


def topology_name(masters: int, workers: int) -> str:
    """Return the topology with these nodes. An even control plane gets external etcd."""
    name = f"{masters}-master" + (f"-{workers}-worker" if workers else "")
    if masters and masters % 2 == 0:
        name += f"-{masters - 1}-etcd"
    return "1-node" if name == "1-master" else name


def _topology(result: Translation, prefixes: list[str], *, report: bool) -> None:
    """Set the topology from the first letter of each node's name: `m` or `w`."""
    name = topology_name(prefixes.count("m"), prefixes.count("w"))
    if report and name.endswith("etcd"):
        message = f"etcd needs an odd number of members, so it runs on separate nodes ({name})"
        result.warn(("nodes",), message)
    result.values["topology"] = name
    result.sources["topology",] = ("nodes",)


def _networking(result: Translation, networking: Networking) -> None:
    fields: dict[str, tuple[Field, Any]] = {
        "disableDefaultCNI": (("cni",), "none" if networking.disableDefaultCNI else None),
        "kubeProxyMode": (("proxy_mode",), networking.kubeProxyMode.lower() or "iptables"),
        "apiServerPort": (("api_port",), max(networking.apiServerPort, 0)),
        "ipFamily": (("network", "family"), networking.ipFamily),
        "podSubnet": (("network", "pods"), networking.podSubnet or None),
        "serviceSubnet": (("network", "services"), networking.serviceSubnet or None),
    }
    for name, (target, value) in fields.items():
        source = ("networking", name) if name in networking.model_fields_set else ()
        result.set(source, target, value)
    result.used.append(("networking", "apiServerAddress"))
    if networking.dnsSearch == []:
        result.warn(("networking", "dnsSearch"), "ignored; set dnsConfig.searches in pods")
    if networking.apiServerAddress in WILDCARDS:
        result.warn(("networking", "apiServerAddress"), "the API is published only on 127.0.0.1")


def _node(result: Translation, source: Field, name: str, node: Node) -> None:
    result.used += [(*source, "role"), (*source, "image")]
    if node.image:
        match = _IMAGE.fullmatch(node.image)
        result.versions.setdefault(match[1] if match else node.image, (*source, "image"))
    for key, value in node.labels.items():
        result.set((*source, "labels", key), ("nodes", name, "labels", key), value)
    for index, port in enumerate(node.extraPortMappings):
        item = (*source, "extraPortMappings", str(index))
        published = {"host_port": max(port.hostPort, 0), "node_port": port.containerPort}
        result.append(item, ("ports",), {**published, "protocol": port.protocol, "node": name})
        if not port.listenAddress or port.listenAddress in WILDCARDS:  # kind's default is 0.0.0.0
            result.warn(
                (*item, "listenAddress") if port.listenAddress else item,
                "ports are published only on 127.0.0.1",
            )
    for index, mount in enumerate(node.extraMounts):
        paths = {"host_path": mount.hostPath, "node_path": mount.containerPath}
        result.append(
            (*source, "extraMounts", str(index)),
            ("mounts",),
            {**paths, "read_only": mount.readOnly, "nodes": [name]},
        )


def _patches(result: Translation, parent: Field, section: Patched) -> Iterator[kind_patches.Patch]:
    for index, text in enumerate(section.kubeadmConfigPatches):
        source = (*parent, "kubeadmConfigPatches", str(index))
        yield from kind_patches.merge_patches(result, source, text)
    for index, item in enumerate(section.kubeadmConfigPatchesJSON6902):
        source = (*parent, "kubeadmConfigPatchesJSON6902", str(index))
        result.used += [(*source, key) for key in item.model_fields_set]
        yield from kind_patches.json_patches(result, source, item.kind, item.patch)


def select_version(result: Translation, *, overridden: bool) -> None:
    """Use the file's Kubernetes version, or explain why --kubernetes is needed."""
    option: tuple[str, ...] = ()
    for name, source in result.versions.items():
        custom = not re.fullmatch(r"v?[\d.]+", name)
        if overridden:
            if custom:
                result.warn(source, f"labtool's node image replaces {name}")
            continue
        if custom:
            problem = f"{name} is not supported, because labtool uses its own node image"
        elif not versions.resolve(name):
            problem = f"Kubernetes {name} is not supported"
        elif len(result.versions) > 1:
            problem = "all nodes must have the same Kubernetes version"
        else:
            result.set(source, ("kubernetes",), name)
            continue
        # All errors suggest the same version, so that one option resolves them.
        option = option or ("--kubernetes", nearest_version(name))
        result.reject(source, f"{problem}; add {' '.join(option)}", *option)


def nearest_version(name: str) -> str:
    """Return the supported minor version that is closest to the one in a version or image name."""
    match = re.search(r"(?:^|:)v?1\.(\d{1,3})", name)
    wanted = int(match[1]) if match else versions.minor(versions.DEFAULT)
    minors = map(versions.minor, versions.RELEASES)
    return f"v1.{min(minors, key=lambda minor: abs(minor - wanted))}"
