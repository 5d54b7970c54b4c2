"""Rules about every difference between a node and what labtool deployed on it."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from labtool.diagnosis.drift.reports import installed_files
from labtool.diagnosis.facts.model import CERTIFICATES, DNS, KUBELET, Part
from labtool.diagnosis.facts.parsing import Edit, InvalidFileError, edits, parse
from labtool.diagnosis.facts.parts import kubeconfigs
from labtool.diagnosis.facts.upstream_errors import readable
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.credentials import client_name
from labtool.diagnosis.findings.rules.static_pods import DEFAULT_DIRECTORY
from labtool.model import Json
from labtool.model.plan.components import RunsAs
from labtool.model.plan.runtimes import CRI_O
from labtool.node_scripts.config_redaction import redact_file
from labtool.node_scripts.redaction import MARK

_MAX_EDITS = 200
_RUNTIME_DROP_INS = ("/etc/containerd/conf.d/", "/etc/crio/crio.conf.d/")
# kubeadm deletes this file after a join, so its absence is never a cause.
_BOOTSTRAP_KUBECONFIG = "/etc/kubernetes/bootstrap-kubelet.conf"
# The fields of the kubelet's configuration that name a file which it must be able to read.
_KUBELET_FILE = re.compile(r"(?m)^[ \t]*(clientCAFile|resolvConf|tls(?:Cert|PrivateKey)File): (.*)")


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield a finding for each changed setting, and for each added, replaced or missing file."""
    yield from _kubelet_flags(view)
    yield from _kubelet_files(view)
    if not (drift := view.facts.drift):
        return
    yield from _binaries(view, drift["installed"])
    for row in view.changed_files.values():
        yield from _deployed_file(view, row)
    if view.topology.configures_cluster:
        yield from _added_files(view, drift["added"])


def _added_files(view: NodeView, added: list[str]) -> Iterator[Finding]:
    drop_ins = [path for path in view.facts.files or () if path.startswith(_RUNTIME_DROP_INS)]
    for path in sorted({*added, *drop_ins} - {CRI_O.config}):
        affects, text = affected(view, path, ""), view.facts.text(path)
        if affects and text and not path.startswith(DEFAULT_DIRECTORY):
            yield from edit_findings(view, path, affects, list(edits("\n", f"{text}\n")))
        else:
            yield view.finding(
                "file-added",
                Weight.CHANGE,
                f"{path} was added on {view.name}",
                [],
                f"cat {path}",
                file=path,
            )


def affected(view: NodeView, path: str, role: str) -> list[str | Part]:
    """Return the components that a file configures. `role` is the Ansible role that wrote it."""
    if path.rpartition("/")[0] == DEFAULT_DIRECTORY:
        return [name for name, component in view.components.items() if component.where == path]
    owner = (
        view.proxy.name if view.proxy and path == view.proxy.config else view.unit_files.get(path)
    )
    if owner:
        return [owner]
    # A unit's files have its name in their path, such as kubelet.service.d/10-kubeadm.conf.
    directories = {part.partition(".")[0] for part in path.split("/")}
    named = [
        n
        for n, c in view.components.items()
        if n in directories and c.runs_as is RunsAs.SYSTEMD_UNIT
    ]
    parts: list[str | Part] = [*named, *view.readers(path)]
    if role == "cri_o" and not named and path != "/etc/crictl.yaml":
        return [CRI_O.unit]
    if path.startswith("/etc/cni/") and not role:
        return [view.topology.pod_network or view.runtime, view.runtime]
    if role == "pki":
        return [CERTIFICATES, *parts]
    # The kubelet passes this file to CoreDNS.
    return [*parts, Part(DNS)] if path.endswith("resolv.conf") else parts


def _deployed_file(view: NodeView, row: Json) -> Iterator[Finding]:
    path = row["path"]
    affects = affected(view, path, row["role"])
    terms: tuple[str, ...] = (posixpath.basename(path), path)
    is_manifest = posixpath.dirname(path) == DEFAULT_DIRECTORY
    if row["change"] == "missing":
        weight = Weight.DEFECT if _is_required(view, path) else Weight.CHANGE
        credentials = {*kubeconfigs(view.topology, view.node), _BOOTSTRAP_KUBECONFIG}
        # static_pods.py and kubeconfigs.py report their own files.
        if not is_manifest and path not in credentials:
            yield view.missing_file(path, affects, terms, weight)
    elif not row["edited"]:  # only its metadata changed
        what = f"{path} on {view.name} was changed: {row['detail']}"
        yield view.finding(
            "file-permissions",
            Weight.CHANGE,
            what,
            affects,
            f"ls -l {path}",
            terms=terms,
            loaded=False,
            file=path,
            expected="" if row.get("link") else f"{row.get('mode', 0o600):o}",
        )
    elif not row["content"]:  # it may contain secrets
        yield replaced(view, path, affects)
    else:
        yield from _edited_file(view, row, affects, terms)


def _edited_file(
    view: NodeView, row: Json, affects: list[str | Part], terms: tuple[str, ...]
) -> Iterator[Finding]:
    path = row["path"]
    try:
        changed = _redacted_edits(path, deployed=row["content"], current=row["current"])
    except InvalidFileError as error:
        yield from invalid(view, path, affects, error, terms)
        return
    # `labtool etcd restore` changes the token.
    changed = [edit for edit in changed if edit.name != "--initial-cluster-token"]
    yield from edit_findings(view, path, affects, changed)


def invalid(
    view: NodeView, path: str, affects: list[str | Part], error: Exception, terms: tuple[str, ...]
) -> Iterator[Finding]:
    """Yield the finding for a file that cannot be parsed. static_pods.py reports a manifest."""
    if posixpath.dirname(path) != DEFAULT_DIRECTORY:
        yield view.finding(
            "file-invalid",
            Weight.DEFECT,
            f"{path} on {view.name} {error}",
            affects,
            f"cat -n {path}",
            terms=terms,
            file=path,
            actual=str(error),
        )


def _is_required(view: NodeView, path: str) -> bool:
    # A unit starts without its environment files, which the dash before the path allows.
    if path.endswith(("/default/kubelet", ".env")):
        return False
    return path.endswith((".service", "10-kubeadm.conf", ".cfg")) or bool(view.readers(path))


def _redacted_edits(path: str, deployed: str, current: str) -> list[Edit]:
    """Return the edits of a deployed file, without the values that may be secret."""
    if not any(edits(parse(path, deployed), parse(path, current))):
        return []
    old, new = (parse(path, redact_file(path, text)) for text in (deployed, current))
    return list(edits(old, new)) or [Edit("a redacted value", MARK, MARK)]


def replaced(view: NodeView, path: str, affects: list[str | Part]) -> Finding:
    """Return the finding for a changed file whose content is secret."""
    what = f"{path} on {view.name} was replaced"
    terms = [posixpath.basename(path), path]
    if "encryption" in path:
        terms += ["decrypt", "transform"]
    if user := client_name(view, path):
        what = f"{what}, and identifies the user {user}"
        terms.append(f"user {user}")
    return view.finding(
        "file-replaced",
        Weight.CHANGE,
        what,
        affects,
        f"ls -l {path}",
        terms=tuple(terms),
        file=path,
        actual=user,
    )


def edit_findings(
    view: NodeView, path: str, affects: list[str | Part], changed: list[Edit]
) -> Iterator[Finding]:
    """Yield a finding for each edit of a file."""
    loaded = all(_is_loaded(view, path, name) for name in affects if isinstance(name, str))
    is_recorded = view.topology.configures_cluster or path in view.changed_files
    command = f"labtool diff {view.topology.name}" if is_recorded else view.shell(f"cat {path}")
    # A removed setting has its default value, so it is a less likely cause than a new value.
    for edit in sorted(changed, key=lambda edit: not edit.new)[:_MAX_EDITS]:
        is_new_volume = edit.name.startswith("volume") and not edit.old
        what = edit.describe(f"{path} on {view.name}")
        yield view.finding(
            "setting-changed",
            Weight.CHANGE,
            what,
            affects,
            "",
            command=command,
            terms=edit.terms,
            age=None if is_recorded else view.age(path),
            loaded=loaded and not is_new_volume,
            active=loaded and edit.name == "disabled_plugins" and "cri" in edit.new,
            file=path,
            field=edit.name,
            actual=edit.new,
            expected=edit.old,
            correction=edit.undo,
        )


def _is_loaded(view: NodeView, path: str, component: str) -> bool:
    """Return whether an edit is in effect. A unit reads its files only when it starts."""
    if path.endswith("resolv.conf"):  # the kubelet reads it for each pod
        return True
    instance = view.facts.components.get(component)
    if not (instance and instance.unit and instance.process):
        return True
    modified = (view.facts.files or {}).get(path, {}).get("modified", 0)
    return bool(instance.process["started"] >= modified - 1)


def _kubelet_flags(view: NodeView) -> Iterator[Finding]:
    for path, file in (view.facts.files or {}).items():
        if error := file.get("error"):
            reason = readable(error).rpartition("failed to parse kubelet flag: ")[2].rstrip('"')
            what = f"the kubelet rejects a flag in {path} on {view.name}: {reason}"
            terms = tuple(re.findall(r"--[\w-]+", reason))
            yield view.finding(
                "kubelet-flag-rejected",
                Weight.DEFECT,
                what,
                [KUBELET],
                f"cat {path}",
                terms=terms,
                file=path,
                field="".join(terms[-1:]),
                actual=reason,
            )


def _kubelet_files(view: NodeView) -> Iterator[Finding]:
    config = view.layout.kubelet_config
    for field, value in _KUBELET_FILE.findall(view.facts.text(config)):
        path = value.strip().strip("\"' ")
        if view.facts.paths.get(path) == "absent" and path not in view.changed_files:
            # Without resolvConf, the kubelet runs but the runtime gets no pod sandbox to create.
            affects = [KUBELET, view.runtime] if field == "resolvConf" else [KUBELET]
            yield view.missing_input(config, field, path, affects)


def _binaries(view: NodeView, installed: dict[str, list[int]]) -> Iterator[Finding]:
    for path in installed_files(view.topology, view.node):
        size, mode = installed.get(path, (0, 0))
        name = posixpath.basename(path).removesuffix(".service")
        is_executable = mode & 0o100 or path.startswith("/etc/")
        if size and is_executable:
            continue
        affects = [name] if name in view.components else []
        if "runc" in name or name in {"conmon", "pinns"} or path.startswith("/opt/cni/"):
            affects = [view.runtime, *filter(None, [view.topology.pod_network])]
        what = f"{path} on {view.name} is {'not executable' if size else 'missing'}"
        # Whether a CNI plugin is needed depends on the CNI configuration, which network.py reads.
        weight = Weight.DEFECT if affects and not path.startswith("/opt/cni/") else Weight.CHANGE
        yield view.finding(
            "binary-not-executable" if size else "binary-missing",
            weight,
            what,
            affects,
            f"ls -l {path}",
            terms=(path, f"plugin {name}", f"exec {name}"),
            file=path,
        )
