"""Rules about comparing a node's files with kubeadm's configuration and with the other nodes.

This is for clusters without a record of what was deployed. For each file, the "peer" is the node
whose copy differs least from kubeadm's, or else is the oldest. The other nodes are compared with
it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from labtool.diagnosis.facts.parsing import Edit, InvalidFileError, edits, parse
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules import changes, unit_files
from labtool.diagnosis.findings.rules.kubeadm_settings import (
    differences_from_runtime_defaults,
    edits_since_kubeadm,
)

# kubeadm chooses these for each node.
_PER_NODE = re.compile(r"--initial-cluster|kubeadm\.kubernetes\.io/|creationTimestamp")
_IDENTITY = re.compile(r"(?i)provider.?id|node-labels|taints")
# These are written again whenever the node or the CNI plugin starts.
_REWRITTEN = ("/etc/resolv.conf", "/etc/kubernetes/resolv.conf", "/etc/cni/")
_SAME_RUN_SECONDS = 10


def findings(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield each setting in which a node differs from kubeadm's, or from the least changed node."""
    holders: dict[str, list[NodeView]] = {}
    for view in views:
        yield from _credentials(view)
        for path in view.facts.files or ():
            if path not in view.changed_files and changes.affected(view, path, ""):
                holders.setdefault(path, []).append(view)
    for path, nodes in holders.items():
        known = {view.name: edits_since_kubeadm(view, path) for view in nodes}
        peer = min(nodes, key=lambda view: (len(known[view.name]), -view.age(path)))
        for view in nodes:
            yield from _file(view, path, known[view.name], peer)


def _credentials(view: NodeView) -> Iterator[Finding]:
    """Yield the certificates and kubeconfigs that were replaced. A renewal does that too."""
    for path, facts in (view.facts.certificates | view.facts.kubeconfigs).items():
        modified = facts.get("modified", 0)
        has_passed_test = facts.get("error") == ""
        if modified > view.facts.joined and view.readers(path) and not has_passed_test:
            finding = changes.replaced(view, path, [*view.readers(path)])
            yield replace(finding, age=view.facts.time - modified, is_note=False)


def _file(view: NodeView, path: str, known: list[Edit], peer: NodeView) -> Iterator[Finding]:
    try:
        current = parse(path, view.facts.text(path))
    except InvalidFileError as error:
        yield from changes.invalid(view, path, changes.affected(view, path, ""), error, (path,))
        return
    baseline = "kubeadm's configuration" if view.stored else "kubeadm's defaults"
    sources = dict.fromkeys(known, baseline)
    for edit in _differences_from_peer(view, peer, path, current):
        sources.setdefault(edit, peer.name)
    for edit, source in sources.items():
        # An original setting may be in the stored configuration, which is unknown without the API.
        is_edit = bool(view.stored) or view.is_new(path) or edit not in known
        details = (f"{path} was compared with {source}.",)
        is_undoable = edit in known or _can_take_value(view, peer, path, edit)
        shown = edit if is_undoable else replace(edit, undo=None)
        for finding in changes.edit_findings(view, path, changes.affected(view, path, ""), [shown]):
            yield replace(
                finding, details=details, loaded=finding.loaded and is_edit, is_note=is_edit
            )
    if view.is_new(path) and not sources and not path.startswith(_REWRITTEN):
        yield from _modified_file(view, path)


def _can_take_value(view: NodeView, peer: NodeView, path: str, edit: Edit) -> bool:
    """Return whether a repair may give an edited file the setting of another node."""
    if not view.is_new(path):
        return False
    if not edit.old or edit in differences_from_runtime_defaults(view, path):
        return True
    return view.trusts(peer) and not _IDENTITY.search(f"{edit.name} {edit.old}")


def _differences_from_peer(
    view: NodeView, peer: NodeView, path: str, current: Any
) -> Iterator[Edit]:
    if view.facts.text(path) == peer.facts.text(path) or _differs_by_design(view, peer, path):
        return
    if path in view.layout.etcd_environment:
        yield from unit_files.etcd_variable_edits(as_if_on(view, peer, path), view.facts.text(path))
        return
    with suppress(InvalidFileError):
        for edit in edits(parse(path, as_if_on(view, peer, path)), current):
            if not _PER_NODE.search(f"{edit.name} {edit.old} {edit.new}"):
                yield edit


def _differs_by_design(view: NodeView, peer: NodeView, path: str) -> bool:
    """Return whether an installer rendered both copies, each with the variables of its host."""
    if view.proxy and path == view.proxy.config:  # local_proxy.py knows what it should contain
        return True
    if not view.layout.by_kubespray and path not in view.layout.etcd_environment:
        return False
    return not view.is_new(path) or abs(view.age(path) - peer.age(path)) < _SAME_RUN_SECONDS


def _modified_file(view: NodeView, path: str) -> Iterator[Finding]:
    """Yield the findings about a modified file whose former content is unknown."""
    affects = changes.affected(view, path, "")
    # All of a drop-in or a file of flags is an addition.
    is_extra = re.search(r"\.d/.*\.(conf|toml)$|/kubelet$|\.env$", path)
    if view.layout.is_main_environment(path) or path in view.layout.etcd_environment:
        is_extra = None
    additions = list(edits("\n", f"{view.facts.text(path)}\n")) if is_extra else []
    additions = differences_from_runtime_defaults(view, path) or additions
    changed = additions or [Edit(path, "", "")]
    for finding in changes.edit_findings(view, path, affects, changed):
        named = finding
        if not additions:
            named = replace(finding, id="file-modified", what=f"{path} on {view.name} was modified")
        yield replace(named, terms=(*finding.terms, path), is_note=False)


def as_if_on(view: NodeView, peer: NodeView, path: str) -> str:
    """Return a peer's file with the name and address of another node."""
    own = {peer.name: view.name, peer.node.address: view.node.address}
    names = "|".join(map(re.escape, own))
    # A name can also be a part of a file's, such as member-node1-key.pem.
    pattern = re.compile(rf"(?<![\w.-])({names})(?![\w.-])|(?<=-)({names})(?=(-key)?\.pem)")
    # A line that both have, such as a list of all members, names the peer on purpose.
    lines = peer.facts.text(path).splitlines()
    own_address = re.compile(rf"(?<![\w.]){re.escape(view.node.address)}(?![\w.])")
    shared = {*view.facts.text(path).splitlines(), *filter(own_address.search, lines)}
    return "\n".join(x if x in shared else pattern.sub(lambda m: own[m[0]], x) for x in lines)
