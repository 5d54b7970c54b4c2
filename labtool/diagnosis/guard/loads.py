"""Finds what a component would load at its start, but is not known to have run with."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from http import HTTPStatus

from labtool.diagnosis.facts.model import API, DNS, ETCD, KUBELET, PROXY
from labtool.diagnosis.facts.observation import NodeFacts, Observation, baseline_of
from labtool.diagnosis.facts.parsing import Edit, InvalidFileError, edits, parse
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.baselines import as_if_on
from labtool.diagnosis.findings.rules.changes import affected
from labtool.diagnosis.guard import edits as planned
from labtool.diagnosis.plans.effects import Effect, Proposal
from labtool.diagnosis.plans.planners.objects import workload_of
from labtool.model import Json
from labtool.model.plan import runtimes
from labtool.model.plan.components import CONTROL_PLANE

# A component that keeps failing may be between two failures.
_STABLE_SECONDS = 60
# These are read whenever they are needed, and not at a start.
_ALWAYS_READ = re.compile(r"resolv\.conf$|^/etc/cni/")
# These differ between nodes. A member that has its data ignores --initial-cluster.
_NO_EFFECT = re.compile(r"--initial-cluster|kubeadm\.kubernetes\.io/|creationTimestamp")
_ENCRYPTION = "encryption-provider-config"
_SHARED_KEYS = (_ENCRYPTION, "service-account-key-file", "service-account-signing-key-file")
_FLAG_NAME = re.compile(r"--\w[\w-]*")
_TUNING = re.compile(r"--(v|event-ttl|request-timeout|kube-api-(qps|burst))|containerLogMax\w+")
_FLAG_GROUP = re.compile(r"--(audit|oidc)-")


def untried(view: NodeView, name: str, proposal: Proposal) -> Iterator[str]:
    """Yield everything besides a plan's correction that a component's start may put into effect."""
    baseline = baseline_of(view.observation)
    before = baseline.observation.nodes.get(view.name) if baseline else None
    paths = {*(view.facts.files or ()), *((before and before.files) or ())}
    own = (effect for effect in proposal.effects if effect.node == view.name)
    mounts = tuple(mount for effect in own for mount in new_mounts(effect.before, effect.after))
    is_waiting = name == view.runtime and view.facts.uptime(KUBELET) < _STABLE_SECONDS
    files = [
        (reader, path)
        for path in sorted(paths)
        if not (_ALWAYS_READ.search(path) or path.startswith(mounts))
        for reader in ((name, KUBELET) if is_waiting else (name,))
        if reader in affected(view, path, "")
    ]
    if name in {KUBELET, view.runtime}:  # the kubelet then applies the manifests
        pods = (pod for pod in (ETCD, *CONTROL_PLANE) if pod in view.components)
        files += [(pod, where) for pod in pods if (where := view.components[pod].where) in paths]
    for reader, path in files:
        if not _has_tried(view, reader, path, before, proposal):
            yield from _untried_settings(view, reader, path, before, proposal)
    if name in {KUBELET, view.runtime}:
        yield from _changed_manifests(view, paths - {path for _, path in files}, before)
    yield from _changed_inputs(view, name)
    yield from _changed_unit(view, name, before, proposal)
    for pod in CONTROL_PLANE:
        if name in {pod, KUBELET, view.runtime} and pod in view.components:
            yield from () if view.facts.process(pod) else _other_version(view, pod)
    if name == API:
        yield from _staged_keys(view)
    if name == KUBELET and view.facts.process(name).get("has_swap"):
        setting = view.flags(name).get("fail-swap-on", view.kubelet_config.get("failSwapOn"))
        if str(setting).lower() != "false":
            yield "the swap space, with which it does not start"


def _has_tried(
    view: NodeView, name: str, path: str, before: NodeFacts | None, proposal: Proposal
) -> bool:
    """Return whether a component works with a file, apart from what the plan corrects in it."""
    if not _has_loaded(view.facts, name, path):
        return False
    if not before or before.text(path) == view.facts.text(path):
        return True
    # The edit that broke a file may have changed more. A moved file keeps an earlier time.
    is_corrected = any((e.node, e.name) == (view.name, path) for e in proposal.effects)
    return not is_corrected and view.facts.process(name)["started"] > before.time


def is_healthy(facts: NodeFacts, name: str) -> bool:
    """Return whether a component runs, and its health endpoint agrees."""
    process = facts.process(name)
    return bool(process and (facts.components[name].health or {}).get("status") == HTTPStatus.OK)


def is_tried_config_map(views: Sequence[NodeView], effect: Effect) -> bool:
    """Return whether a plan leaves a ConfigMap and its pods just as they once ran together."""
    baseline = baseline_of(views[0].observation) if views else None
    if not baseline:
        return False
    now, before = (_object(o, effect.name) for o in (views[0].observation, baseline.observation))
    data = {
        **now.get("content", {}).get("data", {}),
        effect.field.removeprefix("data."): effect.after,
    }
    earlier = before.get("content", {}).get("data", {})
    if {k: v.split() for k, v in data.items()} != {k: v.split() for k, v in earlier.items()}:
        return False
    short_name = effect.name.rpartition("/")[2]
    reader = short_name if short_name in {DNS, PROXY} else views[0].topology.pod_network
    workload = next(filter(None, (workload_of(view, reader) for view in views)), "")
    if _pod_spec(views[0].observation, workload) != _pod_spec(baseline.observation, workload):
        return False
    if reader == DNS:  # CoreDNS reloads its Corefile by itself
        return True
    age, nodes = before.get("age") or 0, baseline.observation.nodes
    # A pod that started between the baseline and the last edit may work with a third version.
    is_outdated = any(
        (now.get("age") or 0) < view.facts.uptime(reader) < view.facts.time - nodes[view.name].time
        for view in views
        if view.name in nodes
    )
    return not is_outdated and all(facts.uptime(reader) <= age + 1 for facts in nodes.values())


def _pod_spec(observation: Observation, workload: str) -> object:
    spec = _object(observation, workload).get("content", {}).get("spec", {})
    return spec.get("template", {}).get("spec")


def _object(observation: Observation, name: str) -> Json:
    lists = (observation.api and observation.api.contents) or {}
    return next((objects[name] for objects in lists.values() if name in objects), {})


def _has_loaded(facts: NodeFacts, name: str, path: str, seconds: float = _STABLE_SECONDS) -> bool:
    """Return whether a component is healthy or stable with a file's present text."""
    file, process = (facts.files or {}).get(path), facts.process(name)
    if process and name in runtimes.UNITS and facts.components[name].containers is None:
        return False  # it runs, but its CRI service does not respond
    is_stable = process and (is_healthy(facts, name) or facts.uptime(name) >= seconds)
    return bool(file and is_stable and file["modified"] <= process["started"] + 1)


def _untried_settings(
    view: NodeView, name: str, path: str, before: NodeFacts | None, proposal: Proposal
) -> Iterator[str]:
    """Compare a file, as the plan leaves it, with the best evidence of what has worked."""
    current = view.facts.text(path)
    written = (e.after for e in proposal.effects if (e.node, e.name) == (view.name, path))
    result = next(written, current)
    is_pending = view.facts.uptime(name) >= _STABLE_SECONDS and result == current
    peers = [p for p in view.peers if view.trusts(p) and _has_loaded(p.facts, name, path)]
    references: list[str] = []
    if before and before.files and (path not in before.files or _has_loaded(before, name, path, 0)):
        references = [before.text(path)]
    elif not view.is_new(path) and result == current:
        return
    elif not is_pending:
        references = [as_if_on(view, peer, path) for peer in peers]

    def others(reference: str) -> list[Edit]:
        found = _differences(path, reference, result)
        if found is None:
            return [Edit("its content", "", "")]
        if any((e.effect.node, e.effect.name) == (view.name, path) for e in planned.of(proposal)):
            # Other rules judge the settings that the plan itself changes.
            present = _differences(path, reference, current)
            found = [edit for edit in found if present is None or edit in present]
        return [edit for edit in found if name == ETCD or not _is_completed(edit, current, result)]

    if not references:
        yield f"any other edit of {path}, which no baseline or working node rules out"
    elif fewest := min(map(others, references), key=len):
        yield f"{fewest[0].name or fewest[0].new or fewest[0].old} in {path}"


def _differences(path: str, reference: str, text: str) -> list[Edit] | None:
    """Return the settings in which a text differs from a reference, or None if one is invalid."""
    if text == reference:
        return []
    try:
        found = list(edits(parse(path, reference) or {}, parse(path, text) or {}))
    except InvalidFileError:
        return None
    return [edit for edit in found if not _NO_EFFECT.search(f"{edit.name} {edit.old} {edit.new}")]


def new_mounts(before: str, after: str) -> tuple[str, ...]:
    """Return the paths that a correction mounts into a static pod."""
    old, new = ({*re.findall(r"mountPath: *(\S+)", text)} for text in (before, after))
    return tuple(new - old) if old else ()


def _is_completed(edit: Edit, current: str, result: str) -> bool:
    """Return whether the user added a setting that lacks only the plan's volume or layout."""
    if edit.old or not edit.new:
        return False
    if mounts := new_mounts(current, result):
        groups = {
            match[0]
            for flag, value in re.findall(r"(--[\w-]+)=(\S+)", result)
            if value.startswith(mounts) and (match := _FLAG_GROUP.match(flag))
        }
        is_mounted = edit.new.partition("=")[2].startswith(mounts)
        is_volume = "volume" in edit.name and any(p in edit.new for p in (*mounts, "/var/log/"))
        is_related = is_mounted or is_volume or edit.new.startswith((*groups,))
        flags = _FLAG_NAME.findall(planned.without_comments(result))
        is_override = flags.count(edit.new.partition("=")[0]) > 1
        return is_related and not is_override and not planned.affects_data(edit.new)
    lines = {*result.splitlines()} - {*current.splitlines()}
    key = edit.name.rpartition(".")[2]
    is_shown = any(key in line and edit.new in line for line in lines)
    return is_shown and bool(_TUNING.fullmatch(key or edit.new.partition("=")[0]))


def _changed_inputs(view: NodeView, name: str) -> Iterator[str]:
    """Yield a new binary, and the new files whose content no other rule can judge."""
    facts = view.facts
    known = {*(facts.files or ()), *facts.kubeconfigs, *facts.certificates}
    for path in facts.process(name).get("changed", ()):
        if re.sub(r"\.key$", ".crt", path) not in known:
            yield f"{path}, which has changed since it started"


def _changed_manifests(view: NodeView, paths: set[str], before: NodeFacts | None) -> Iterator[str]:
    """Yield the changes of other static pods, such as a load balancer or a copy of a manifest."""
    for path in sorted(path for path in paths if "/manifests/" in path):
        if before.text(path) != view.facts.text(path) if before else view.is_new(path):
            yield f"a change of {path}"


def _changed_unit(
    view: NodeView, name: str, before: NodeFacts | None, proposal: Proposal
) -> Iterator[str]:
    """Yield a change of a unit that no file shows: one without a reload, or a deleted drop-in."""
    instance = view.facts.components.get(name)
    if instance and (instance.unit or {}).get("NeedDaemonReload") == "yes":
        yield "unit files that systemd has not reloaded"
    if name != KUBELET:
        return
    paths = [path for path in view.facts.files or () if name in affected(view, path, "")]
    texts = [*map(view.facts.text, paths), *(effect.after for effect in proposal.effects)]
    configured = set(_FLAG_NAME.findall(" ".join(texts)))
    process = view.facts.process(name) or (before and before.process(name)) or {}
    for flag in sorted({*_FLAG_NAME.findall(" ".join(process.get("argv", ())))} - configured):
        yield f"a unit without {flag}"


def _other_version(view: NodeView, name: str) -> Iterator[str]:
    """Yield a new image that kubeadm did not install. A container that only crashed ran nothing."""
    path, stored = view.components[name].where, view.stored.get("cluster", {})
    for tag in re.findall(rf"/{name}:(\S+)", view.facts.text(path)) if view.is_new(path) else ():
        if tag != stored.get("kubernetesVersion", tag):
            yield f"the version {tag} in {path}"


def _staged_keys(view: NodeView) -> Iterator[str]:
    """Yield the keys that another API server may not have loaded. Old observations cannot tell."""
    for peer in view.peers:
        flags = peer.flags(API)
        changed = peer.facts.process(API).get("changed", [flags.get(_ENCRYPTION)])
        for path in (flags[flag] for flag in _SHARED_KEYS if flag in flags):
            if path in changed:
                yield f"{path}, which {peer.name} may not have loaded"
