"""Rules about a node's CNI configuration files."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from labtool.diagnosis.facts.model import NETWORK
from labtool.diagnosis.facts.parsing import InvalidFileError, parse
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView

_CNI_DIRECTORY = "/etc/cni/net.d"
# containerd's error if it has no CNI configuration, and how long a Node takes to update it.
_NOT_LOADED, _REPORT_SECONDS = "cni plugin not initialized", 20


def findings(view: NodeView) -> list[Finding]:
    """Return what is wrong with the configuration or, if nothing is, that it is not loaded."""
    return list(_defects(view)) or list(_unloaded_configuration(view))


def _defects(view: NodeView) -> Iterator[Finding]:
    plugin, files = view.topology.pod_network, view.facts.files
    if not plugin or files is None or not view.topology.expects(view.node):
        return
    paths = sorted(filter(_is_configuration, files))
    if not paths:
        # The plugin's pod writes the file, so it is only a cause if that pod runs.
        if view.facts.process(plugin):
            what = f"{_CNI_DIRECTORY} on {view.name} has no CNI configuration"
            yield _fault(view, "cni-config-missing", what, _CNI_DIRECTORY)
        return
    in_use = paths[0]  # the runtime uses the first file in lexical order
    try:
        configuration = parse("cni.json", view.facts.text(in_use))
    except InvalidFileError as error:
        what = f"the CNI configuration {in_use} on {view.name} {error}"
        yield _fault(view, "cni-config-invalid", what, in_use)
        return
    defects = [
        *_wrong_extension(view, in_use, configuration),
        *_missing_binary(view, in_use, configuration),
    ]
    # Another plugin's file must not be made to work.
    yield from list(_foreign_file(view, in_use, paths)) or defects


def _is_configuration(path: str) -> bool:
    has_extension = path.endswith((".conf", ".conflist", ".json"))
    return has_extension and posixpath.dirname(path) == _CNI_DIRECTORY


def _fault(view: NodeView, id_: str, what: str, path: str, actual: str = "") -> Finding:
    command = f"ls -l {actual or path}" if actual or path == _CNI_DIRECTORY else f"cat -n {path}"
    affects = [view.topology.pod_network, view.runtime]
    return view.finding(id_, Weight.FAULT, what, affects, command, file=path, actual=actual)


def is_own(view: NodeView, path: str) -> bool:
    """Return whether the cluster's CNI plugin writes a configuration file."""
    return view.topology.cni.name in posixpath.basename(path)


def _wrong_extension(view: NodeView, path: str, configuration: object) -> Iterator[Finding]:
    if path.endswith(".conflist") or not isinstance(configuration, dict):
        return
    if "plugins" in configuration and "type" not in configuration:
        where = f"{path} on {view.name}"
        what = f"{where} contains a list of plugins, so its name must end in .conflist"
        yield _fault(view, "cni-config-extension", what, path)


def _missing_binary(view: NodeView, path: str, configuration: object) -> Iterator[Finding]:
    configs = (view.facts.text(p) for p in view.facts.files or () if view.runtime in p)
    directories = re.findall(r"(?:bin|plugin)_dirs? *= *(\[[^\]]*|.*)", " ".join(configs))
    uses_others = {*re.findall(r"/[\w/]*\w", " ".join(directories))} - {"/opt/cni/bin"}
    if not view.facts.paths or uses_others:
        return
    for name in re.findall(r"'type': '([\w.-]+)'", str(configuration)):
        binary = f"/opt/cni/bin/{name}"
        is_plugin = name not in {"k8s", "kubernetes"}  # Calico's policy has a type too
        if is_plugin and binary not in view.facts.paths:
            what = f"{path} on {view.name} uses the CNI plugin {name}, but {binary} does not exist"
            yield _fault(view, "cni-plugin-missing", what, path, binary)
            return


def _foreign_file(view: NodeView, in_use: str, paths: list[str]) -> Iterator[Finding]:
    """Yield a finding if another plugin's file hides that of the cluster's plugin."""
    own = [path for path in paths if is_own(view, path)]
    if not own or in_use in own or "multus" in in_use:  # Multus calls the next plugin
        return
    hidden = posixpath.basename(own[0])
    yield view.finding(
        "cni-config-hidden",
        Weight.DEFECT,
        f"the runtime uses {in_use} on {view.name}, which sorts before {hidden}",
        [view.topology.pod_network, view.runtime, NETWORK],
        f"ls -l {_CNI_DIRECTORY}",
        terms=("failed to setup network",),
        outlook="new pods get their network from it",
        file=in_use,
        expected=own[0],
    )


def _unloaded_configuration(view: NodeView) -> Iterator[Finding]:
    """Yield a finding if the runtime has not noticed a valid CNI configuration."""
    _, message = view.nodes.get(view.name, {}).get("conditions", {}).get("Ready", ("", ""))
    runtime = view.facts.process(view.runtime)
    if not (runtime and _NOT_LOADED in message and view.topology.pod_network):
        return
    for path, file in (view.facts.files or {}).items():
        age = view.facts.time - max(file["modified"], runtime["started"])
        if path.startswith(_CNI_DIRECTORY) and path.endswith(".conflist") and age > _REPORT_SECONDS:
            yield view.finding(
                "cni-config-not-loaded",
                Weight.CHANGE,
                f"{view.runtime} on {view.name} has not loaded {path}",
                [view.topology.pod_network, view.runtime],
                "crictl info",
                terms=(_NOT_LOADED,),
                details=("It notices a file that is written, but not one that is moved there.",),
                file=path,
            )
