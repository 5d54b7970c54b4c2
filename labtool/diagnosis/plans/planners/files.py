"""Restores a file from a copy, a record, the baseline, another node or kubeadm's configuration."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace

import yaml

from labtool.console import summarize
from labtool.diagnosis.facts import etcd_clusters
from labtool.diagnosis.facts.corrections import (
    Field,
    Flag,
)
from labtool.diagnosis.facts.model import (
    API,
    ETCD,
)
from labtool.diagnosis.facts.observation import baseline_of
from labtool.diagnosis.findings.compare import former_version
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import KUBELET_CONFIG, NodeView, node_views
from labtool.diagnosis.findings.rules import kubeadm_settings
from labtool.diagnosis.findings.rules.baselines import as_if_on
from labtool.diagnosis.findings.rules.credentials import CAS, chain_of
from labtool.diagnosis.findings.rules.volumes import etcd_wal_dir
from labtool.diagnosis.plans import actions, kubeadm, kubespray, rewriting, syntax
from labtool.diagnosis.plans.model import Context, Correct, Item, NoRepairError
from labtool.diagnosis.plans.planners import credentials, settings
from labtool.model.merge import ABSENT
from labtool.model.plan.components import CONTROL_PLANE, RunsAs
from labtool.node_scripts.config_redaction import redact_file
from labtool.node_scripts.redaction import MARK

# A node chooses which files it lacks, so it may receive only these from another.
_COMMON_FILE = re.compile(
    r"/etc/containerd/config\.toml|/(etc|usr/lib)/systemd/system/[\w-]+\.service(\.d/[\w.-]+)?"
)
_OF_ONE_NODE = re.compile(rf"(?i)provider.?id|node.?labels|{re.escape(MARK)}")
_SHARED_FLAG = re.compile(r"service-account|service-cluster|ca-file|cluster-signing|feature-gates")
_PLUGIN = re.compile(r"/opt/cni/bin/\w[\w.-]*")
_EDITS_ARE_LOST = "The restored file lacks any manual edit that it had."


def restore(view: NodeView, path: str) -> list[Item]:
    """Return the actions that write a file again, from the best source that there is."""
    if items := list(credentials.reissue(view, path)):
        return items
    copies = _moved_copy, _from_record, _from_baseline, _from_peers
    for source in (*copies, _with_kubeadm, _kubelet_config, _fetch):
        if items := list(source(view, path)):
            return [*items, *settings.reloads(view, path)]
    if path in view.layout.etcd_environment and view.layout.by_kubespray:
        raise kubespray.needs_run(path, "--tags", "etcd")
    if kubespray.renders(view, path):
        raise kubespray.needs_run(path, "--limit", view.node.machine)
    raise NoRepairError(f"the right content of {path} is unknown. Write it, or use a backup")


def revert(context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Undo an edit. If it overwrote the file with this one setting, restore the whole file."""
    path = finding.file
    has_lost = any(not edit.actual for edit in settings.edits_beside(context, finding))
    lines = re.findall(r"(?m)^\s*[^\s#]", settings.current_text(view, path))
    if has_lost and len(lines) == 1 and not finding.expected and not finding.object:
        for item in restore(view, path):
            yield replace(item, before=None) if isinstance(item, actions.WriteFile) else item
    else:
        yield from settings.revert(context, view, finding)


def restore_named(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Restore the finding's own files. Only its package has the right version of a binary."""
    if finding.id != "binary-missing" or _PLUGIN.fullmatch(finding.file):
        yield from (
            item for path in finding.items or [finding.file] for item in restore(view, path)
        )


def restore_plugin(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Copy a CNI plugin from another node."""
    yield from _fetch(view, finding.actual)


def restore_unit(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Restore the files of a lab's unit."""
    paths = (path for path in view.changed_files if f"/{finding.field}.service" in path)
    yield from (item for path in paths for item in restore(view, path))


def restore_input(context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Undo the edit that named a missing file, or else provide that file."""
    path, kind = finding.actual, view.facts.paths.get(finding.actual)
    has_resolver = re.search(r"nameserver +(?!127)\d", view.facts.text("/etc/resolv.conf"))
    holders = [peer.name for peer in view.peers if peer.facts.paths.get(path) == "file"]
    # If other nodes have the file, the setting is meant to name it.
    if not holders and (former := settings.reverted(context, finding, path)):
        yield from former
    elif finding.field == "resolvConf" and has_resolver and not holders:
        yield Correct(view.name, finding.file, Field(finding.field, ABSENT))
    elif finding.id == "volume-type" and kind == "file":
        yield Correct(
            view.name, finding.file, Field(f"spec.volumes.{finding.field}.hostPath.type", "File")
        )
    elif (
        finding.id == "volume-type"
        and finding.expected == "Directory"
        and path.startswith("/var/log/")
    ):
        yield actions.MakeDirectory(view.name, path, 0o700)
    else:
        yield from restore(view, path)


def make_valid(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Make a file valid with a small change, or else restore it."""
    path, text = finding.file, settings.current_text(view, finding.file)
    expected = syntax.made_valid(path, text, _references(view, path)) if text.strip() else ""
    yield from settings.edit(view, path, expected) if expected else restore(view, path)


def _references(view: NodeView, path: str) -> Iterator[str]:
    if deployed := view.changed_files.get(path, {}).get("content"):
        yield redact_file(path, deployed)
    for peer in view.peers:
        if peer.facts.text(path) and view.trusts(peer):
            yield as_if_on(view, peer, path)
    if path == KUBELET_CONFIG and view.stored.get("kubelet"):
        yield yaml.safe_dump(view.stored["kubelet"])


def _static_pod(view: NodeView, path: str) -> str:
    pods = (c for c in view.components.values() if c.runs_as is RunsAs.STATIC_POD)
    return next((component.name for component in pods if component.where == path), "")


def _remains(view: NodeView, path: str) -> str | None:
    """Return what is left of a file: "" if it is secret, or None if it is missing or empty."""
    if text := settings.current_text(view, path).strip():
        return text
    is_gone = view.changed_files.get(path, {}).get("change", "missing") == "missing"
    return None if is_gone or view.facts.paths.get(path) == "empty" else ""


def _moved_copy(view: NodeView, path: str) -> Iterator[Item]:
    """Restore a manifest that was moved away, which keeps the user's edits."""
    copies = view.facts.moved_manifests.get(path, {})
    texts = {copy["text"] for copy in copies.values()}
    if len(texts) > 1:
        raise NoRepairError(f"choose which copy of {path} to restore: {', '.join(sorted(copies))}")
    if texts and path not in (view.facts.files or {}) and syntax.is_valid(path, min(texts)):
        yield actions.CopyFile(view.name, path, None, min(texts), 0o600, min(copies))
        yield f"Check first that nobody moved it to {min(copies)} for maintenance."


def _from_record(view: NodeView, path: str) -> Iterator[Item]:
    row = view.changed_files.get(path, {})
    if row.get("is_recorded") or row.get("content"):
        texts = _remains(view, path), redact_file(path, row.get("content") or "")
        yield actions.RestoreRecorded(
            view.name, path, *texts, int(row.get("mode", 0o600)), row["role"]
        )


def _from_baseline(view: NodeView, path: str) -> Iterator[Item]:
    """Write the text that the file had in the baseline, unless the cluster has changed since."""
    baseline = baseline_of(view.observation)
    before = baseline and baseline.observation.nodes.get(view.name)
    if not (baseline and before and (text := before.text(path))):
        return
    former = {old.name: old for old in node_views(*baseline)}
    pairs = [(former[peer.name], peer) for peer in view.peers if peer.name in former]
    is_outdated = (
        former_version([view, *view.peers], baseline)
        or (view.stored and view.stored != former[view.name].stored)
        or any(now.facts.text(path) not in {"", old.facts.text(path)} for old, now in pairs)
    )
    if is_outdated or MARK in text:
        raise NoRepairError(f"the baseline does not have the right text of {path}, so use a backup")
    pod = _static_pod(view, path)
    yield from _without_encryption(view, path, text) if pod == API else ()
    text, mode = (
        _as_member(view, f"{text.rstrip()}\n", pod),
        0o600 if pod or path == KUBELET_CONFIG else 0o644,
    )
    yield actions.WriteFile(view.name, path, _remains(view, path), text, mode)
    yield f"{path} gets the settings that it has in the baseline."


def _from_peers(view: NodeView, path: str) -> Iterator[Item]:
    """Write the text that all working nodes have, with this node's name and address."""
    pod = _static_pod(view, path)
    peers = [p for p in view.peers if view.trusts(p) and p.facts.text(path)]
    if pod:
        peers = [peer for peer in peers if peer.facts.process(pod)]
    else:
        may_receive = _COMMON_FILE.fullmatch(path) or API in view.components
        if not may_receive or any(peer.is_new(path) for peer in peers):
            return
    texts = {_as_member(view, f"{as_if_on(view, peer, path)}\n", pod) for peer in peers}
    is_unknown = (
        len(texts) > 1 or _OF_ONE_NODE.search("".join(texts)) or _names_peer(view, peers, texts)
    )
    if pod and is_unknown:
        raise NoRepairError(f"the other nodes do not show all settings of {path}, so use a backup")
    if texts and not is_unknown and syntax.is_valid(path, min(texts)):
        mode = 0o644 if _COMMON_FILE.fullmatch(path) else 0o600
        yield actions.WriteFile(view.name, path, _remains(view, path), min(texts), mode)
        yield f"{path} gets the settings that it has on {summarize([peer.name for peer in peers])}."


def _names_peer(view: NodeView, peers: list[NodeView], texts: set[str]) -> bool:
    """Return whether a text still has an address that a peer has on another network."""
    interfaces = (i for peer in peers for i in (peer.facts.interfaces or {}).values())
    addresses = {address.partition("/")[0] for i in interfaces for address in i["addresses"]}
    foreign = {a for a in addresses - {p.node.address for p in peers} if not view.has_address(a)}
    return any(
        re.search(rf"(?<![\w.]){re.escape(a)}(?![\w.])", text) for a in foreign for text in texts
    )


def _as_member(view: NodeView, manifest: str, pod: str) -> str:
    """Let etcd join the current members if it ever loses its data, and not start a cluster."""
    if pod != ETCD:
        return manifest
    members = etcd_clusters.find(view.topology, view.observation).main.members
    if not (members and all(member.name for member in members)):
        raise NoRepairError("etcd's members are unknown, so restore its manifest from a backup")
    urls = ",".join(sorted(f"{member.name}={member.peer}" for member in members))
    for flag, value in (
        ("--initial-cluster-state", None),
        ("--initial-cluster", None),
        ("--initial-cluster-state", "existing"),
        ("--initial-cluster", urls),
    ):
        manifest = rewriting.corrected("", manifest, Flag(flag, value))
    return manifest


def _with_kubeadm(view: NodeView, path: str) -> Iterator[Item]:
    """Generate a manifest that no other node has. Only a backup has the right version of etcd."""
    name = _static_pod(view, path)
    if name not in CONTROL_PLANE:
        return
    without = [peer for peer in view.peers if API in peer.components and not peer.facts.text(path)]
    if len(without) < len(view.topology.masters) - 1:
        raise NoRepairError(f"another node may have settings in {path}, so take them from there")
    siblings = [view.components[other].where for other in CONTROL_PLANE if other != name]
    has_proxy = any(re.search(r"(?i)name: \w+_proxy", view.facts.text(other)) for other in siblings)
    edits = (e for other in siblings for e in kubeadm_settings.edits_since_kubeadm(view, other))
    is_customized = any(_SHARED_FLAG.search(edit.name) for edit in edits)
    if has_proxy or is_customized or _remains(view, path) is not None:
        raise NoRepairError(f"kubeadm would not keep all settings of {path}, so edit it by hand")
    yield from _without_encryption(view, path, str(view.stored)) if name == API else ()
    yield actions.GenerateManifest(view.name, path, None, "", 0o600, name, kubeadm.exact(view))
    yield "The manifest gets kubeadm's stored settings, without any manual edit or patch."


def _without_encryption(view: NodeView, path: str, config: str) -> Iterator[Item]:
    """Yield the check that no Secret is encrypted, if an API server's settings have no keys."""
    if "encryption-provider-config" in config:
        return
    if ETCD not in view.components:
        raise NoRepairError(f"Secrets may be encrypted, so restore {path} from a backup")
    log = etcd_wal_dir(view.facts.text(view.components[ETCD].where))
    yield actions.RequireNoEncryption(view.name, f"{posixpath.dirname(log)}/snap/db")


def _kubelet_config(view: NodeView, path: str) -> Iterator[Item]:
    stored = view.stored.get("kubelet")
    if path != KUBELET_CONFIG or not stored or MARK in str(stored):
        return
    if any(kubeadm_settings.edits_since_kubeadm(peer, path) for peer in view.peers):
        raise NoRepairError(f"other nodes have their own settings in {path}, so use a backup")
    # The cluster's copy lacks what kubeadm detects on each node.
    config = stored | {"containerRuntimeEndpoint": view.topology.runtime(view.name).endpoint}
    if "127.0.0.53" in view.facts.text("/etc/resolv.conf"):
        config.setdefault("resolvConf", "/run/systemd/resolve/resolv.conf")
    yield actions.WriteFile(view.name, path, _remains(view, path), yaml.safe_dump(config), 0o600)
    yield _EDITS_ARE_LOST


def _fetch(view: NodeView, path: str) -> Iterator[Item]:
    """Copy a CA's certificate, or all missing CNI plugins, from another node."""
    for peer in (peer for peer in view.peers if view.trusts(peer)):
        paths = []
        if _PLUGIN.fullmatch(path) and peer.facts.machine == view.facts.machine:
            present = (p for p, kind in peer.facts.paths.items() if kind == "file")
            paths = [
                p for p in present if _PLUGIN.fullmatch(p) and view.facts.paths.get(p) != "file"
            ]
        elif path.endswith(CAS) and chain_of(peer, path) and not chain_of(view, path):
            paths = [path] if API in peer.components else []
        if path in paths:
            yield actions.FetchFiles(view.name, peer.name, tuple(paths))
            return
