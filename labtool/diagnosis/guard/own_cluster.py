"""The guard's principles for a user's own cluster. Each yields its objections.

An observation does not show what someone intends, so these list what is allowed. A lab has a record
of its right state and no real clients, and needs only the other rules.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

from labtool.diagnosis.facts.kubeadm_facts import defaults
from labtool.diagnosis.facts.model import API, BALANCER, CONTROLLER_MANAGER, ETCD, KUBELET
from labtool.diagnosis.facts.observation import baseline_of
from labtool.diagnosis.facts.parts import HOME_KUBECONFIG
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.guard import credentials, edits, loads
from labtool.diagnosis.guard.situation import Situation
from labtool.diagnosis.plans.effects import Effect, Proposal, Target, Verb
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.spec.removed import NAMES, RENAMED

# The effects that undo something which nobody does on purpose, because it only breaks a component.
_ACCIDENTAL = {
    (Verb.CHANGE, Target.FILE): r".+",
    (Verb.REPLACE, Target.FILE): r".+",
    (Verb.CREATE, Target.FILE): r"(?!.*/(manifests|cni)/).+",
    (Verb.DELETE, Target.FILE): r".*/pki/kubelet\.(crt|key)",
    (Verb.CREATE, Target.CREDENTIAL): r".+",
    (Verb.SEND, Target.CREDENTIAL): r".+",
    (Verb.CHANGE, Target.STATE): r"net\..*forward\w*",
    (Verb.CHANGE, Target.OBJECT): r"(configmap|service)/.+",
}
# These settings say only where something is.
_ADDRESS = re.compile(
    r"(?i)_proxy|\bservers?\b|endpoint|advertise|node-ip|hostname|cluster.?(domain|cidr|ip)"
    r"|spec\.(selector|ports)|\.port\b"
)
# People change these to work around another fault, and no failed request shows that they are wrong.
_WORKAROUND = re.compile(r"(?i)leader.?elect|cluster.?dns")
# Kubernetes works with only one value of these.
_REQUIRED = re.compile(r"disabled_plugins|\bnet\..*forward")
_CRI_PLUGIN = {
    *("disabled_plugins", "cri", "io.containerd.grpc.v1.cri"),
    *("io.containerd.cri.v1.runtime", "io.containerd.cri.v1.images"),
}
_PER_INTERFACE = re.compile(r"(?m)^[^#;]*conf[./](?!all\b|default\b)\S+[./]forwarding")
_FLAG = re.compile(r"""--([\w-]+)=["']?([^\s"']+)""")
_GRANTS_ACCESS = re.compile(r"token-auth|authentication-|authorization-(?!mode)")


def undoes_only_accidents(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Leave alone whatever someone may have stopped, blocked, revoked or deleted on purpose."""
    for effect in (effect for effect in proposal.effects if effect.verb is not Verb.READ):
        if effect.verb is Verb.RESTART:
            if (effect.node, effect.name) in situation.stopped:
                yield f"someone may have stopped {effect.name} on purpose, so start it yourself"
        elif not re.fullmatch(_ACCIDENTAL.get((effect.verb, effect.target), "(?!)"), effect.name):
            yield f"this may be deliberate, so decide whether to {_described(effect)}"
        elif edits.toggles_comment(effect):
            yield f"a comment in {effect.name} may be deliberate, so decide which lines apply"
    if any(re.search("staticPodPath|pod-manifest-path", edit.text) for edit in edits.of(proposal)):
        yield "someone may have suspended the static pods on purpose, so decide when they can start"
    if not proposal.refusal and any(_WORKAROUND.search(edit.text) for edit in edits.of(proposal)):
        yield "this setting may work around another fault, so decide whether to undo it"


def keeps_declared_settings(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Undo nothing that someone has also set in a second place."""
    for edit in edits.of(proposal):
        if edit.removed & situation.newly_stored:
            yield "kubeadm's configuration was changed too, so decide whether to finish that change"
    for effect in (effect for effect in proposal.effects if effect.name == "net.ipv4.ip_forward"):
        if _forwards_selectively(situation.views[effect.node]):
            yield "forwarding is set for each interface, so decide which of them should forward"


def _forwards_selectively(view: NodeView) -> bool:
    """Return whether a node's interfaces have their own setting, which the global one resets."""
    baseline = baseline_of(view.observation)
    before = baseline and baseline.observation.nodes.get(view.name)
    now, earlier = (
        {interface.get("forwarding") for interface in (facts.interfaces or {}).values()}
        for facts in (view.facts, before or view.facts)
    )
    texts = (view.facts.text(path) for path in view.facts.files or () if "sysctl" in path)
    return "1" in now or {"0", "1"} <= earlier or any(map(_PER_INTERFACE.search, texts))


def _described(effect: Effect) -> str:
    if effect.target is Target.FIREWALL:
        return "exempt the failed requests from the rule"
    if effect.target is Target.STATE:
        return f"change the {effect.field} {effect.name}".rstrip() + f" to `{effect.after}`"
    return f"{'restore' if effect.verb in {Verb.CREATE, Verb.SEND} else effect.verb} {effect.name}"


def writes_only_known_values(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Change only a setting that cannot work or an address, and guess no former value."""
    for edit in edits.of(proposal):
        effect = edit.effect
        healthy = situation.healthy.get((effect.node or effect.field, effect.name))
        yield from () if edit.added else _dropped_flags(edit, proposal.refusal)
        enables_plugins = "disabled_plugins" in edit.text and edit.removed - _CRI_PLUGIN
        if edit.changes_only(_REQUIRED) and (healthy or not enables_plugins):
            continue
        if not (proposal.refusal or proposal.is_proven or edit.changes_only(_ADDRESS)):
            yield "the component accepts this setting, so decide whether to undo it"
        # An error can quote several items as one, and some of them may have worked.
        if edit.shortens_protection and len(edit.removed) > 1:
            yield "this is a security setting, so decide which of its items to keep"
        if healthy and not edit.added and edit.keeps_other_than(healthy):
            yield "the rest of this setting has never been in effect, so decide what to keep"
        if effect.name.startswith("configmap/") and edit.drops_other_than(proposal.refusal):
            yield "this would remove lines that no error names, so decide which of them to keep"
        if effect.field == "spec.clusterIP":
            is_known = healthy == effect.after
        else:  # `edits.keeps_what_worked` compares the value with the baseline's
            is_known = bool(healthy) or _needs_no_former_value(edit, proposal.refusal)
        if not is_known:
            yield "no baseline shows the former value, so decide what this setting should be"


def _dropped_flags(edit: edits.Edit, refusal: str) -> Iterator[str]:
    for flag in sorted(edit.removed.intersection(RENAMED)):
        yield f"--{flag} is now {RENAMED[flag]}, so decide whether to keep its value"
    for flag in re.findall(r"unknown flag: --([\w-]+)", refusal):
        if flag in edit.removed - NAMES:
            yield f"--{flag} may be a mistyped protection, so correct or remove it yourself"


def _needs_no_former_value(edit: edits.Edit, refusal: str) -> bool:
    """An error shows that a text is wrong, but not what the setting was before."""
    if not refusal:
        return False
    if not edit.removed:
        is_mounting = loads.new_mounts(edit.effect.before, edit.effect.after)
        return bool(is_mounting) and "volume" in edit.text
    return (edit.is_respelling and edit.keeps_values) or edit.drops_only_obsolete_flags(refusal)


def restores_no_access(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Put back nothing that someone may have removed in order to revoke access."""
    for edit in edits.of(proposal):
        effect = edit.effect
        if effect.verb is Verb.REPLACE and effect.before.strip() and edit.added:
            yield f"someone may have removed settings from {effect.name}, so correct it by hand"
        if edit.removed and edit.added and edits.is_protection(f"{effect.name} {edit.text}"):
            yield "someone may be replacing this security setting, so decide on its value"
    usual = defaults()["flags"][API]
    for effect in (effect for effect in proposal.effects if effect.name.endswith(f"/{API}.yaml")):
        present = dict(_FLAG.findall(edits.without_comments(effect.before)))
        for flag, _ in _FLAG.findall(edits.without_comments(effect.after)):
            if flag not in {*present, *usual} and edits.is_protection(flag):
                yield f"someone may have removed --{flag} on purpose, so decide whether to add it"
    manifests = {node: text for (node, _), text in situation.api_servers.items()}
    for effect in proposal.effects:
        provided: tuple[str, ...] = (effect.name,) if effect.verb is Verb.CREATE else ()
        provided += loads.new_mounts(effect.before, effect.after)
        for flag, path in _FLAG.findall(manifests.get(effect.node, "")):
            if _GRANTS_ACCESS.match(flag) and path.startswith(provided):
                yield f"someone may have removed the file of --{flag} on purpose, so check that"


def waits_for_one_etcd(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Start nothing that could give one of two etcd clusters a quorum or clients."""
    # If the API works without any member that was observed, another one was recovered alone.
    is_elsewhere = situation.has_api and situation.etcd_members and not situation.running
    if situation.is_split or situation.forced or is_elsewhere:
        nodes = situation.etcd_members | situation.control_plane
        if _changed_nodes(proposal) & nodes:
            yield "etcd may have split into two clusters, so finish its recovery first"
    former = situation.etcd_members - situation.voters if situation.voters else frozenset()
    for node in sorted(_changed_nodes(proposal) & former):
        yield f"etcd on {node} is not a voting member, and could serve its old data"


def changes_no_replaced_host(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Start no second kubelet with the name of a Node."""
    for node in sorted(_changed_nodes(proposal) & situation.replaced):
        yield f"the Node {node} has another address than this host, so check your inventory first"


def _changed_nodes(proposal: Proposal) -> set[str]:
    return {effect.to or effect.node for effect in proposal.effects if effect.verb is not Verb.READ}


def restarts_only_readers(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Restart a component only to load a correction, and never a running etcd member."""
    restarts = [effect for effect in proposal.effects if effect.verb is Verb.RESTART]
    for effect in restarts:
        if effect.name == ETCD and effect.node in situation.running:
            yield f"etcd on {effect.node} is running, so decide when it can restart"
        if effect.name == BALANCER:
            yield "labtool cannot tell whether all of HAProxy's configuration is ready to be loaded"
    if restarts and len(restarts) == len(proposal.effects):
        names = " and then of ".join(dict.fromkeys(effect.name for effect in restarts))
        yield f"a restart of {names} should repair this, so decide when that is safe"


def stops_only_what_can_start(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Replace a pod that may still work only if everything that starts pods is healthy."""
    for effect in (effect for effect in proposal.effects if effect.verb is Verb.RESTART):
        if effect.target is Target.OBJECT:
            views = situation.views.values()
            can_start = all(_starts_pods(v, situation, *CONTROL_PLANE) for v in views)
            if situation.drained or situation.rejects_pods or not can_start:
                yield f"new pods of {effect.name} might not start, so repair the other faults first"
        view = situation.views.get(effect.node) if effect.name in CONTROL_PLANE else None
        if view and view.facts.process(effect.name) and not _starts_pods(view, situation):
            yield f"{view.name} might not start the pod again, so repair its other faults first"


def _starts_pods(view: NodeView, situation: Situation, *controllers: str) -> bool:
    needed = {KUBELET, *controllers} & {*view.components}
    is_healthy = all(loads.is_healthy(view.facts, name) for name in needed)
    has_defect = (
        view.name in situation.unfit or (view.name, view.runtime) in situation.cannot_restart
    )
    return is_healthy and not has_defect


def revives_no_evictions(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Start the first controller manager only if it would evict no pods that still work."""
    views = situation.views.values()
    starts = (*proposal.effects, *_indirect_starts(proposal, situation))
    if any(loads.is_healthy(view.facts, CONTROLLER_MANAGER) for view in views):
        return
    if any((effect.verb, effect.name) == (Verb.RESTART, CONTROLLER_MANAGER) for effect in starts):
        for view in (view for view in views if KUBELET in view.components):
            is_repaired = any((e.node, e.name) == (view.name, KUBELET) for e in proposal.effects)
            if not (is_repaired or loads.is_healthy(view.facts, KUBELET)):
                yield f"the pods on {view.name} would be evicted, so repair its kubelet first"


def loads_only_the_correction(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Start a component only if all else that it reads is known to be what it last ran with."""
    started = replace(proposal, effects=[*proposal.effects, *_indirect_starts(proposal, situation)])
    yield from loads_nothing_untried(started, situation)
    yield from edits.keeps_api_servers_alike(started, situation)
    for effect in (effect for effect in proposal.effects if effect.name.startswith("configmap/")):
        if not loads.is_tried_config_map(list(situation.views.values()), effect):
            yield f"the pods would also load an untried edit of {effect.name}, so check that first"


def loads_nothing_untried(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Restart no component that would load more than the plan has changed."""
    for effect in (effect for effect in proposal.effects if effect.verb is Verb.RESTART):
        if view := situation.views.get(effect.node):
            for other in loads.untried(view, effect.name, proposal):
                yield f"{effect.name} on {effect.node} would also load {other}, so check that first"


def _indirect_starts(proposal: Proposal, situation: Situation) -> Iterator[Effect]:
    """Yield a start of each static pod that is down, because any repair there may bring it up."""
    nodes = situation.control_plane | situation.etcd_members
    views = (view for name, view in situation.views.items() if name in nodes)
    for view in views if _changed_nodes(proposal) & nodes else ():
        for name in sorted({ETCD, *CONTROL_PLANE} & {*view.components}):
            if not loads.is_healthy(view.facts, name):
                yield Effect(Verb.RESTART, Target.COMPONENT, name, view.name)


def reissues_only_standard_credentials(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Replace a credential only if kubeadm or the kubelet issued it."""
    for effect in proposal.effects:
        is_replaced = effect.name == HOME_KUBECONFIG or effect.name.endswith("/kubelet.crt")
        view = situation.views.get(effect.to or effect.node)
        if not view or not (effect.target is Target.CREDENTIAL or is_replaced):
            continue
        if not credentials.is_standard(view, effect.name, keeps_subject=effect.field == "renew"):
            yield f"{effect.name} on {view.name} may not be kubeadm's, so replace it yourself"
        if effect.to not in {"", effect.node} and not credentials.has_node_credential(view):
            yield f"someone may have removed the credential of {view.name}, so join it yourself"


RULES = (
    undoes_only_accidents,
    keeps_declared_settings,
    writes_only_known_values,
    restores_no_access,
    waits_for_one_etcd,
    changes_no_replaced_host,
    restarts_only_readers,
    stops_only_what_can_start,
    revives_no_evictions,
    loads_only_the_correction,
    reissues_only_standard_credentials,
)
