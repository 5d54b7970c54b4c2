"""Clues from settings that are valid, but keep a healthy component from doing its work."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from labtool.diagnosis.root_cause.clues import balancer
from labtool.diagnosis.root_cause.clues.node_view import KUBELET_CONFIG, NodeView
from labtool.diagnosis.root_cause.clues.parsing import mapping
from labtool.diagnosis.root_cause.model import (
    API,
    EVERYTHING,
    KUBELET,
    SCHEDULER,
    Clue,
    Part,
    Weight,
)
from labtool.provision.providers import join_names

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
        rejections = []
        for view in servers:
            used = set(view.facts.keys.get(writes, ())) - {"identity"}
            rejecting = [name for name, known in readable.items() if not used <= known]
            if rejecting:
                rejections.append((view, rejecting))
        if not rejections:
            continue
        # The server that the most others reject is the one that was changed.
        view, rejecting = max(rejections, key=lambda item: len(item[1]))
        what = f"{API} on {view.name} {text.format(join_names(rejecting))}"
        affects: list[str | Part] = [API, Part(API), EVERYTHING]
        yield view.clue(Weight.FAULT, what, affects, f"pgrep -a {API}", terms=terms)


def clues(view: NodeView) -> Iterator[Clue]:
    """Yield the node's settings that contradict the rest of the cluster."""
    yield from _scheduler_profiles(view)
    yield from _cluster_dns(view)
    yield from balancer.clues(view)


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
    if not stored or not mapping(view.facts.text(KUBELET_CONFIG)):
        return
    for field, flag, expected in (
        ("clusterDNS", "cluster-dns", view.topology.dns_address),
        ("clusterDomain", "cluster-domain", view.topology.domain),
    ):
        override = view.flags(KUBELET).get(flag)
        value = override or str(config.get(field, "not set")).strip("[]'").partition("'")[0]
        first = value.partition(",")[0].rstrip(".")
        is_cache = any(f"'{first}/" in str(i) for i in (view.facts.interfaces or {}).values())
        is_intended = first == expected or f"'{first}'" in repr(stored.get(field))
        if not is_intended and not is_cache:
            setting = f"the kubelet's --{flag}" if override else f"{field} in {KUBELET_CONFIG}"
            what = f"{setting} on {view.name} is {value}, not {expected}, so new pods lack DNS"
            yield view.clue(Weight.FAULT, what, [KUBELET], f"grep -A1 {field} {KUBELET_CONFIG}")
