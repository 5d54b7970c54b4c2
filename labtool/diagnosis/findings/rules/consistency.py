"""Rules about settings that are valid, but keep a healthy component from doing its work."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from labtool.diagnosis.facts.corrections import Field, Lines
from labtool.diagnosis.facts.manifests import mappings
from labtool.diagnosis.facts.model import API, EVERYTHING, KUBELET, PROXY, SCHEDULER, Part
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules import balancer
from labtool.model import Json
from labtool.provision.providers import join_names

_PROXY_CONFIG = "configmap/kube-system/kube-proxy"


class _KeyUse(NamedTuple):
    """Something that each API server writes, and that all others must be able to read.

    Attributes:
        writes, reads: the entries of `NodeFacts.keys` that list what a server uses and accepts.
        problem: the message, with `{}` for the nodes that reject it.
    """

    id: str
    writes: str
    reads: str
    problem: str
    terms: tuple[str, ...]


_KEY_USES = (
    _KeyUse(
        id="encryption-key-differs",
        writes="encrypts",
        reads="decrypts",
        problem=(
            "encrypts Secrets with a key that {} cannot decrypt: "
            "--encryption-provider-config differs"
        ),
        terms=("decrypt", "transform", "informer-sync"),
    ),
    _KeyUse(
        id="token-key-differs",
        writes="signs",
        reads="verifies",
        problem=(
            "signs service account tokens with a key that --service-account-key-file on {} lacks"
        ),
        terms=("bearer token", "Unauthorized"),
    ),
    _KeyUse(
        id="token-issuer-differs",
        writes="issues",
        reads="accepts",
        problem="issues tokens with a --service-account-issuer that is not accepted on {}",
        terms=("bearer token", "Unauthorized"),
    ),
)


def keys(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield the API servers whose Secrets or tokens another one cannot read."""
    servers = [view for view in views if view.facts.keys]
    for use in _KEY_USES:
        rejected_by = {view.name: _rejecting_nodes(view, servers, use) for view in servers}
        if not any(rejected_by.values()):
            continue
        # The server that the most others reject is the one that was changed.
        view = max(servers, key=lambda view: len(rejected_by[view.name]))
        what = f"{API} on {view.name} {use.problem.format(join_names(rejected_by[view.name]))}"
        affects: list[str | Part] = [API, Part(API), EVERYTHING]
        yield view.finding(
            use.id,
            Weight.FAULT,
            what,
            affects,
            f"pgrep -a {API}",
            terms=use.terms,
            actual=" ".join(view.facts.keys[use.writes][:1]) if use.writes == "issues" else "",
        )


def _rejecting_nodes(writer: NodeView, servers: list[NodeView], use: _KeyUse) -> list[str]:
    used = set(writer.facts.keys.get(use.writes, ())) - {"identity"}  # that provider has no key
    readers = [view for view in servers if use.reads in view.facts.keys]
    return [view.name for view in readers if not used.issubset(view.facts.keys[use.reads])]


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the node's settings that contradict the rest of the cluster."""
    yield from _scheduler_profiles(view)
    yield from _cluster_dns(view)
    yield from _proxy_node_name(view)
    yield from balancer.findings(view)


def _proxy_node_name(view: NodeView) -> Iterator[Finding]:
    """Yield a finding if kube-proxy takes the name of another node from its ConfigMap."""
    objects = (view.observation.api and view.observation.api.objects) or ()
    data: Json = next((o.get("data", {}) for o in objects if o["name"] == _PROXY_CONFIG), {})
    line = re.search(r"""(?m)^hostnameOverride: *["']?([\w.-]+).*""", data.get("config.conf", ""))
    if not line or not view.facts.process(PROXY) or view.flags(PROXY).get("hostname-override"):
        return
    if line[1] == view.name or line[1] not in view.nodes:
        return
    removal = Lines((line[0].strip(),), ())
    nodes = (other for other in (view, *view.peers) if other.name in view.nodes)
    has_own_names = all(other.facts.hostname == other.name for other in nodes)
    yield view.finding(
        "proxy-node-name",
        Weight.FAULT,
        f"{PROXY} on {view.name} acts as Node {line[1]}, so Services with a Local traffic policy "
        f"fail: configmap kube-system/kube-proxy has `{line[0].strip()}`",
        [Part(PROXY)],
        f"pgrep -a {PROXY}",
        object=_PROXY_CONFIG,
        field="data.config.conf",
        actual=line[0].strip(),
        correction=removal if has_own_names else None,
    )


def _scheduler_profiles(view: NodeView) -> Iterator[Finding]:
    path = view.flags(SCHEDULER).get("config", "")
    profiles = mappings(mapping(view.facts.text(path)), "profiles")
    names = [str(profile["schedulerName"]) for profile in profiles if profile.get("schedulerName")]
    if names and "default-scheduler" not in names:
        what = f"{path} on {view.name} has no default-scheduler profile, only {join_names(names)}"
        outlook = "ordinary pods stay Pending while this scheduler is the leader"
        profiles = [{"schedulerName": "default-scheduler"}, *profiles]
        yield view.finding(
            "scheduler-default-profile",
            Weight.DEFECT,
            what,
            [SCHEDULER],
            f"cat {path}",
            outlook=outlook,
            file=path,
            field="profiles",
            correction=Field("profiles", profiles),
        )


def _first_item(value: object) -> str:
    """Return `a` for both `["a", "b"]` and `"a"`. An edited field can have any type."""
    return str(value).strip("[]'").partition("'")[0]


def _is_served(view: NodeView, value: str) -> bool:
    """Return whether a DNS Service or a cache has an address, or the Corefile has a domain."""
    services = (view.observation.api and view.observation.api.services) or {}
    zones = re.findall(r"(?m)^\s*kubernetes (.*)", services.get("corefile", ""))
    return value in {
        *services.get("dns_services", ()),
        *" ".join(zones).split(),
    } or view.has_address(value)


def _cluster_dns(view: NodeView) -> Iterator[Finding]:
    """Yield a finding if pods get DNS settings that neither the cluster nor a cache serves."""
    file = view.layout.kubelet_config
    config, api = view.kubelet_config, view.observation.api
    deployed = view.changed_files.get(file, {}).get("content", "") if api and api.services else ""
    stored = view.stored.get("kubelet") or mapping(deployed)
    is_unread = api and "services" in api.unread
    if is_unread or not stored or not mapping(view.facts.text(file)):
        return
    usual = _first_item(stored.get("clusterDNS"))
    is_cached = usual in view.topology.spec.discovered.dns_cache_addresses
    for field, flag, expected in (
        ("clusterDNS", "cluster-dns", usual if is_cached else view.topology.dns_address),
        ("clusterDomain", "cluster-domain", view.topology.domain),
    ):
        override = view.flags(KUBELET).get(flag)
        value = override or _first_item(config.get(field, "not set"))
        first = value.partition(",")[0].rstrip(".")
        is_intended = first == expected or f"'{first}'" in repr(stored.get(field))
        if not is_intended and not _is_served(view, first):
            setting = f"the kubelet's --{flag}" if override else f"{field} in {file}"
            what = f"{setting} on {view.name} is {value}, not {expected}, so new pods lack DNS"
            yield view.finding(
                "kubelet-dns-setting",
                Weight.FAULT,
                what,
                [KUBELET],
                f"grep -A1 {field} {file}",
                file=file,
                field=field,
                actual=value,
                expected=expected,
            )
