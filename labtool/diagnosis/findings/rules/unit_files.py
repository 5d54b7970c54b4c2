"""Rules about the configuration and environment files of the kubelet's and etcd's units."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labtool.diagnosis.facts.corrections import Lines
from labtool.diagnosis.facts.model import ETCD, KUBELET
from labtool.diagnosis.facts.parsing import Edit
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import NodeView
from labtool.node_scripts.redaction import MARK
from labtool.node_scripts.unit_commands import environment_variables

_INPUT_VARIABLE = re.compile(r"ETCD_\w*(CERT|KEY|CA)_FILE")
# These differ between the members of a healthy cluster, or etcd does not read them.
_PER_MEMBER = re.compile(r"ETCD_NAME|ETCD_INITIAL_CLUSTER\w*|ETCDCTL_\w+")


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the files that a unit needs, and that do not exist."""
    for path, component in view.unit_files.items():
        if view.facts.paths.get(path) == "absent" and _is_required(view, path):
            yield view.missing_file(path, [component], (path, "environment files"))
        elif component == ETCD:
            yield from _missing_inputs(view, path)


def _is_required(view: NodeView, path: str) -> bool:
    """Return whether a unit cannot work without a file, unless another finding says so."""
    if path != view.layout.kubelet_config:
        return view.layout.is_main_environment(path)
    instance = view.facts.components.get(KUBELET)
    has_unmet_condition = instance and instance.unit and instance.unit.get("unmet")
    return view.topology.flags(view.node, KUBELET).get("config") == path and not has_unmet_condition


def _missing_inputs(view: NodeView, file: str) -> Iterator[Finding]:
    variables = environment_variables(view.facts.text(file))
    inputs = {path: name for name, path in variables.items() if _INPUT_VARIABLE.fullmatch(name)}
    for path, name in inputs.items():
        if view.facts.paths.get(path) == "absent":
            yield view.missing_input(file, name, path, [ETCD])


def etcd_variable_edits(expected: str, actual: str) -> Iterator[Edit]:
    """Compare two environment files of etcd by variable."""
    old, new = _lines_by_name(expected), _lines_by_name(actual)
    for name in old | new:
        before, after = old.get(name, ""), new.get(name, "")
        is_same = environment_variables(before) == environment_variables(after)
        if is_same or _PER_MEMBER.fullmatch(name) or MARK in before:
            continue
        undo = Lines((after,) if after else (), (before,) if before else ())
        yield Edit(name, before.partition("=")[2], after.partition("=")[2], undo)


def _lines_by_name(text: str) -> dict[str, str]:
    return {line[1]: line[0].strip() for line in re.finditer(r"(?m)^[ \t]*(\w+)=.*", text)}
