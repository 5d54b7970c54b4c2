"""Selects the nodes of a copy, and the settings of its lab."""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from labtool.console import counted, summarize
from labtool.diagnosis.discovery.hosts import url_hosts
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.setup_reader import WORKLOADS
from labtool.diagnosis.workloads.labels import labels_of
from labtool.errors import LabtoolError, SpecError, UsageError
from labtool.model import Json, etcd_settings
from labtool.model.plan.node import Node
from labtool.model.spec import lab_yaml, networks, node_names, removed
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.spec.topology_name import ETCD_MAX, MASTERS_MAX, NODES_MAX
from labtool.preflight import proxy_mode
from labtool.provision.host import kernel
from labtool.rehearsal.copy.translation import Translation, is_remote_address
from labtool.rehearsal.original import Original

# The kubelet's flags and the labels whose values identify one node.
_OWN_FLAGS = ("hostname-override", "node-ip", "node-labels", "provider-id", "address")
_HOSTNAME = "kubernetes.io/hostname"
# The copy's external etcd keeps its own certificates and API.
_OWN_ETCD_FLAGS = re.compile(
    r".*(auth|allowed|tls|cipher|proxy|enable-v2|force-new|experimental).*"
)


@dataclass(frozen=True)
class Layout:
    """The plan of a copy.

    Attributes:
        originals: the Kubernetes nodes of the original that each of the copy's stands for. It gets
            the files of the first.
        differences: what the copy cannot have, as sentences.
        blank: the control-plane nodes that stand for the original's blank hosts.
    """

    spec: LabSpec
    originals: dict[str, tuple[str, ...]]
    differences: tuple[str, ...]
    blank: tuple[str, ...] = ()


def plan(
    original: Original,
    name: str,
    version: str,
    allow: Sequence[str],
    blank_hosts: Sequence[str] = (),
) -> Layout:
    """Return the layout of a copy that runs a version of Kubernetes.

    Raises:
        LabtoolError: a node that the copy needs could not be read.
        UsageError: `allow` includes a part of the original, or the name is invalid.
    """
    _require_readable(original)
    differences: list[str] = []
    hosts = [*(node.name for node in original.topology.masters), *blank_hosts]
    masters = hosts[: _control_plane_size(original, len(hosts), differences)]
    etcd = _odd(min(len(external_etcd(original)), ETCD_MAX))
    if etcd != len(external_etcd(original)):
        differences.append(
            f"the external etcd has {counted(etcd, 'member')}, as labs need an odd number"
        )
    groups = _worker_groups(original, NODES_MAX - len(masters) - etcd, differences)
    by_default: dict[str, tuple[str, ...]] = {f"m{n}": (m,) for n, m in enumerate(masters, 1)}
    by_default |= {f"w{n}": group for n, group in enumerate(groups, 1)}
    names = _names(by_default, name)
    counts = {"master": len(masters), "worker": len(groups), "etcd": etcd}
    values = {
        "name": name,
        "topology": "-".join(f"{count}-{role}" for role, count in counts.items() if count),
        "stock": True,
        "kubernetes": version,
        "node_names": names,
        "network_policies": "none",
        "proxy_mode": _proxy_mode(original, version),
        "network": _network(original) | {"isolated": True, "allow": list(allow)},
        "extra_args": {"etcd": _etcd_flags(original, version, differences)} if etcd else {},
    }
    spec = lab_yaml.build(values)
    _require_separate(original, spec.network.allow)
    originals = {names.get(default, default): group for default, group in by_default.items()}
    blank = tuple(originals)[len(original.topology.masters) : len(masters)]
    joined = {node: group for node, group in originals.items() if node not in blank}
    return Layout(spec, joined, tuple(differences), blank)


def external_etcd(original: Original) -> list[str]:
    """Return the URLs of the original's external etcd. A stacked one has none."""
    external = (original.setup.cluster_configuration.get("etcd") or {}).get("external") or {}
    return [str(url) for url in external.get("endpoints") or ()]


def addresses(original: Original) -> list[str]:
    """Return the IP addresses of the original's nodes, its API and its etcd."""
    topology = original.topology
    texts = [address for node in topology.nodes for address in node.addresses]
    for node in original.setup.objects["nodes"]:
        texts += [item["address"] for item in node.get("status", {}).get("addresses", ())]
    urls = [topology.endpoint, *(url.partition("://")[2] for url in external_etcd(original))]
    texts += [url.rpartition(":")[0].strip("[]") for url in urls]
    texts += (original.setup.cluster_configuration.get("apiServer") or {}).get("certSANs") or ()
    return [text for text in dict.fromkeys(map(str, texts)) if is_remote_address(text)]


def _resolved(original: Original) -> Iterator[str]:
    """Yield the addresses behind the names of the original's endpoint and external etcd."""
    for host in url_hosts(
        ",".join([f"https://{original.topology.endpoint}", *external_etcd(original)])
    ):
        with suppress(OSError, UnicodeError):
            yield from (str(info[4][0]) for info in socket.getaddrinfo(host, None))


def _require_separate(original: Original, allowed: Sequence[str]) -> None:
    if not allowed:
        return
    pods = [
        cidr
        for node in original.setup.objects["nodes"]
        for cidr in node["spec"].get("podCIDRs", ())
    ]
    parts = [*addresses(original), *_resolved(original), *filter(None, original.cidrs), *pods]
    for cidr in allowed:
        for own in parts:
            if networks.overlap(cidr, own):
                raise UsageError(
                    f"cannot allow {cidr}: it includes {own} of {original.topology.name}",
                    cause="a copy must not be able to reach its original",
                    next_step="allow only the addresses that the copy needs",
                )


def _is_listed(node: Node) -> bool:
    return not node.machine.startswith("node/")


def _require_readable(original: Original) -> None:
    """Require every control-plane node, and the other nodes that the inventory lists."""
    topology, unread = original.topology, original.setup.unread
    needed = [n for n in topology.cluster_nodes if n in topology.masters or _is_listed(n)]
    if missing := [node.name for node in needed if node.name not in original.setup.nodes]:
        raise LabtoolError(
            f"cannot copy {topology.name}: {summarize(missing)} could not be read",
            cause="\n".join(f"{name}: {unread.get(name, 'unknown')}" for name in missing[:5]),
            next_step="restore SSH access. The inventory must list every control-plane node, but "
            f"may omit workers. To find the cause: labtool status {topology.selector}",
        )


def _odd(count: int) -> int:
    return count if count % 2 else max(count - 1, 0)


def _control_plane_size(original: Original, actual: int, differences: list[str]) -> int:
    size = min(actual, MASTERS_MAX) if external_etcd(original) else _odd(min(actual, MASTERS_MAX))
    if size != actual:
        differences.append(
            f"the copy has {counted(size, 'control-plane node')} instead of {actual}, because a "
            f"lab has at most {MASTERS_MAX}, and an odd number of etcd members"
        )
    return size


def _worker_groups(original: Original, limit: int, differences: list[str]) -> list[tuple[str, ...]]:
    """Group the workers by their configuration, the largest group first."""
    groups: dict[str, list[str]] = {}
    selected, unread = _selected_labels(original), []
    for node in original.topology.workers:
        if node.name in original.setup.nodes:
            groups.setdefault(_configuration(original, node, selected), []).append(node.name)
        else:
            unread.append(node.name)
    ordered = sorted(map(tuple, groups.values()), key=len, reverse=True)
    if unread:
        differences.append(f"{summarize(unread)}: not in the inventory, and so not copied")
    if omitted := [name for group in ordered[limit:] for name in group]:
        differences.append(
            f"{summarize(omitted)}: not copied, as a lab has at most {NODES_MAX} nodes"
        )
    differences += [
        f"{group[0]} also stands for {summarize(group[1:])}, with the same configuration"
        for group in ordered[:limit]
        if group[1:]
    ]
    return ordered[:limit]


def _selected_labels(original: Original) -> set[str]:
    """Return the keys of the labels by which workloads select nodes."""
    keys: set[str] = set()
    for plural in WORKLOADS:
        for workload in original.setup.objects.get(plural, ()):
            pod = workload["spec"]["template"]["spec"]
            affinity = json.dumps((pod.get("affinity") or {}).get("nodeAffinity"))
            keys.update(pod.get("nodeSelector") or (), re.findall(r'"key": "([^"]+)"', affinity))
    return keys - {_HOSTNAME}


def _configuration(original: Original, node: Node, selected_labels: set[str]) -> str:
    """Return a text that is the same for the workers that need only one copy."""
    setup, obj = original.setup.nodes[node.name], original.setup.find("nodes", node.name)
    prefixes = (setup.kubelet["config"], setup.kubelet["config_dir"], "/etc/containerd/")
    info = obj.get("status", {}).get("nodeInfo", {})
    facts = [
        {path: text for path, text in setup.files.items() if path.startswith(prefixes)},
        {flag: value for flag, value in setup.kubelet_flags.items() if flag not in _OWN_FLAGS},
        {key: value for key, value in labels_of(obj).items() if key in selected_labels},
        [
            [taint["key"], taint.get("value"), taint["effect"]]
            for taint in obj.get("spec", {}).get("taints", ())
        ],
        [info.get("kubeletVersion"), info.get("containerRuntimeVersion")],
    ]
    anonymous = Translation(dict.fromkeys((node.name, *node.addresses), "NODE"))
    return anonymous(json.dumps(facts, sort_keys=True))


def _names(by_default: dict[str, tuple[str, ...]], lab: str) -> dict[str, str]:
    """Give each node the original's name, or its first label, if a lab's node can have that."""
    names: dict[str, str] = {}
    for default, (name, *_) in by_default.items():
        short = name.partition(".")[0]
        if not node_names.name_error(short, lab, names.values()):
            names[default] = short
    return names


def _network(original: Original) -> Json:
    """Return the original's network settings, without those that a lab cannot have."""
    networking = original.setup.cluster_configuration.get("networking") or {}
    pods, services = original.cidrs[0], original.cidrs[1] or original.topology.service_cidr
    families = networks.families(services)
    values: dict[str, Any] = {"family": families[0] if len(families) == 1 else "dual"}
    wanted = {
        "pods": pods,
        "services": services,
        "domain": networking.get("dnsDomain"),
    }
    # A default may overlap the original's other CIDR, so try both together first.
    for names in (("pods", "services"), ("services",), ("pods",), ("domain",)):
        candidate = values | {name: wanted[name] for name in names if wanted[name]}
        with suppress(SpecError):
            lab_yaml.build({"network": candidate})
            values = candidate
    return values


def _etcd_flags(original: Original, version: str, differences: list[str]) -> dict[str, str]:
    """Return the tuning of the original's external etcd, as far as the lab's accepts it."""
    members = (original.setup.nodes.get(node.name) for node in original.topology.etcd_members)
    settings = next((member.etcd_flags for member in members if member and member.etcd), {})
    shared = {
        flag: value for flag, value in settings.items() if not etcd_settings.is_per_member(flag)
    }
    copied = {flag: value for flag, value in shared.items() if _is_portable(flag, value, version)}
    omitted = ", ".join(f"--{flag}" for flag in shared if flag not in copied)
    differences.append(
        f"the external etcd has a lab's layout{omitted and f', and its own {omitted}'}"
    )
    return copied


def _is_portable(flag: str, value: str, version: str) -> bool:
    with suppress(SpecError):
        lab_yaml.build({"kubernetes": version, "extra_args": {"etcd": {flag: value}}})
        return not (_OWN_ETCD_FLAGS.fullmatch(flag) or removed.since("etcd", flag, version))
    return False


def _proxy_mode(original: Original, version: str) -> str:
    """Return the mode of the original's kube-proxy, or the default if this host cannot run it."""
    mode = mapping(original.setup.stored("kube-proxy", "config.conf")).get("mode")
    with suppress(SpecError):
        spec = lab_yaml.build({"kubernetes": version, "proxy_mode": mode or proxy_mode.FALLBACK})
        if spec.proxy_mode == proxy_mode.FALLBACK or not proxy_mode.problem(spec, kernel.gather()):
            return spec.proxy_mode
    return proxy_mode.FALLBACK
