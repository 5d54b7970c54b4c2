"""Clues from settings that are valid, but keep a healthy component from doing its work."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from labtool.diagnosis.root_cause.clues.node_view import KUBELET_CONFIG, NodeView
from labtool.diagnosis.root_cause.clues.parsing import mapping
from labtool.diagnosis.root_cause.model import (
    API,
    BALANCER,
    ENDPOINT,
    EVERYTHING,
    KUBELET,
    SCHEDULER,
    Clue,
    Part,
    Weight,
)
from labtool.diagnosis.root_cause.observation import Instance
from labtool.diagnosis.root_cause.parts import address_of
from labtool.model.plan import haproxy
from labtool.model.spec.networks import host_port
from labtool.provision.providers import join_names

# HAProxy's units of time, in seconds. Timeouts in larger units are long enough.
_MIN_SECONDS = {"connect": 0.1, "check": 0.1, "client": 10, "server": 10, "tunnel": 10}
# Every API server must be able to read what another writes.
_KEY_USES = (
    (
        "encrypts",
        "decrypts",
        "encrypts Secrets with a key that {} cannot decrypt: --encryption-provider-config differs",
        ("decrypt", "transform", "informer-sync"),
    ),
    (
        "signs",
        "verifies",
        "signs service account tokens with a key that --service-account-key-file on {} lacks",
        ("bearer token", "Unauthorized"),
    ),
    (
        "issues",
        "accepts",
        "issues tokens with a --service-account-issuer that is not accepted on {}",
        ("bearer token", "Unauthorized"),
    ),
)


def keys(views: Sequence[NodeView]) -> Iterator[Clue]:
    """Yield the API servers whose Secrets or tokens another one cannot read."""
    servers = [view for view in views if view.facts.keys]
    for writes, reads, text, terms in _KEY_USES:
        readable = {v.name: set(v.facts.keys[reads]) for v in servers if reads in v.facts.keys}
        rejecting = [
            (view, [name for name, known in readable.items() if not used <= known])
            for view in servers
            if (used := set(view.facts.keys.get(writes, ())) - {"identity"})
        ]
        for view, others in sorted(rejecting, key=lambda item: -len(item[1]))[:1]:
            if others:
                what = f"{API} on {view.name} {text.format(join_names(others))}"
                affects: list[str | Part] = [API, Part(API), EVERYTHING]
                yield view.clue(Weight.FAULT, what, affects, f"pgrep -a {API}", terms=terms)


def clues(view: NodeView) -> Iterator[Clue]:
    """Yield the node's settings that contradict the rest of the cluster."""
    yield from _scheduler_profiles(view)
    yield from _cluster_dns(view)
    if BALANCER in view.components and view.facts.balancer:
        yield from _balancer(view)
        yield from _balancer_timeouts(view)


def _scheduler_profiles(view: NodeView) -> Iterator[Clue]:
    path = view.flags(SCHEDULER).get("config", "")
    profiles = str(mapping(view.facts.text(path)).get("profiles"))
    names = re.findall(r"'schedulerName': '([^']+)'", profiles)
    if names and "default-scheduler" not in names:
        what = f"{path} on {view.name} has no default-scheduler profile, only {join_names(names)}"
        outlook = "ordinary pods stay Pending while this scheduler is the leader"
        yield view.clue(Weight.DEFECT, what, [SCHEDULER], f"cat {path}", outlook=outlook)


def _cluster_dns(view: NodeView) -> Iterator[Clue]:
    """Yield a clue if pods get other DNS settings than the cluster has, or a node-local cache."""
    config, stored = view.kubelet_config, view.stored.get("kubelet")
    for field, flag, expected in (
        ("clusterDNS", "cluster-dns", view.topology.dns_address),
        ("clusterDomain", "cluster-domain", view.topology.domain),
    ):
        override = view.flags(KUBELET).get(flag)
        value = override or str(config.get(field, "not set")).strip("[]'").partition("'")[0]
        first = value.partition(",")[0].rstrip(".")
        is_cache = any(f"'{first}/" in str(i) for i in (view.facts.interfaces or {}).values())
        is_intended = not stored or first == expected or f"'{first}'" in repr(stored.get(field))
        if mapping(view.facts.text(KUBELET_CONFIG)) and not (is_intended or is_cache):
            setting = f"the kubelet's --{flag}" if override else f"{field} in {KUBELET_CONFIG}"
            what = f"{setting} on {view.name} is {value}, not {expected}, so new pods lack DNS"
            yield view.clue(Weight.FAULT, what, [KUBELET], f"grep -A1 {field} {KUBELET_CONFIG}")


def _balancer(view: NodeView) -> Iterator[Clue]:
    """Yield HAProxy's settings that do not lead to an API server, and its errors."""
    topology, path = view.topology, view.components[BALANCER].where
    servers = [host_port(*address_of(topology, node, API)) for node in topology.masters]
    port = topology.endpoint.rpartition(":")[2]
    for keyword, expected in (("server", servers), ("bind", [f":{port}"]), ("mode", ["tcp"])):
        values = [line.split()[-1] for line in view.facts.balancer if line.startswith(keyword)]
        has_names = keyword == "server" and any(value[0].isalpha() for value in values)
        if values and not (has_names or any(value.endswith(tuple(expected)) for value in values)):
            actual = join_names(list(dict.fromkeys(values)))
            what = f"{path} on {view.name} has {keyword} {actual}, not {join_names(expected)}"
            affects: list[str | Part] = [BALANCER, Part(ENDPOINT)]
            yield view.clue(Weight.CHANGE, what, affects, f"cat {path}", active=True, is_note=False)
    log = view.facts.components.get(BALANCER, Instance()).log or ()
    for reason in re.findall(r"is DOWN, reason: (.+?), check", str(log))[-1:]:
        what = f"the health checks that {path} on {view.name} configures fail: {reason}"
        yield view.clue(Weight.CHANGE, what, [Part(ENDPOINT)], f"cat {path}", is_note=False)


def _balancer_timeouts(view: NodeView) -> Iterator[Clue]:
    """Yield HAProxy's timeouts that are short enough to end requests or idle watches."""
    path, text = view.components[BALANCER].where, " ".join(view.facts.balancer)
    timeouts = re.findall(r"timeout\s+(\w+)\s+(\d{1,12})([a-z]*)", text)
    names = [name for name, _, _ in timeouts]
    for name, number, unit in timeouts:
        seconds = haproxy.seconds(number + unit)
        # It may apply only to another proxy, or `timeout tunnel` may supersede it.
        is_idle = name in {"client", "server"}
        applies = names.count(name) == 1 and not (is_idle and "tunnel" in names)
        if 0 < seconds < _MIN_SECONDS.get(name, 0):
            what = f"timeout {name} in {path} on {view.name} is only {number} {unit or 'ms'}"
            affects: list[str | Part] = [BALANCER, Part(ENDPOINT)] if seconds < 1 else []
            yield view.clue(Weight.CHANGE, what, affects, f"cat {path}", is_note=applies)
