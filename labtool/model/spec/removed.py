"""Finds the flags, feature gates and admission plugins that a Kubernetes version has removed.

A component does not start with one of them, so a lab omits them. The data is in removed.tsv.
"""

from __future__ import annotations

from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from labtool.model.spec import versions
from labtool.model.spec.lab_spec import LabSpec

_WITH_LOGGING_FLAGS = {"apiserver", "controller_manager", "scheduler", "kubelet", "kube_proxy"}
_ROWS = Path(__file__).with_suffix(".tsv").read_text(encoding="utf-8").splitlines()


def since(section: str, name: str, kubernetes: str) -> str:
    """Return the version that removed a name from a section, or "" if `kubernetes` is older."""
    sections = {section, "logging"} if section in _WITH_LOGGING_FLAGS else {section}
    for row, minor, *patterns in (line.split() for line in _ROWS if not line.startswith("#")):
        applies = row in sections and int(minor) <= versions.minor(kubernetes)
        if applies and any(fnmatchcase(name, pattern) for pattern in patterns):
            return f"Kubernetes v1.{minor}" + (" or earlier" if minor == "29" else "")
    return ""


def omit(spec: LabSpec, kubernetes: str) -> tuple[LabSpec, list[str]]:
    """Return the spec without the settings that a version has removed, and a warning for each."""
    gone: dict[str, str] = {}

    def keep(section: str, label: str, values: dict[str, Any]) -> dict[str, Any]:
        gone.update({label + n: v for n in values if (v := since(section, n, kubernetes))})
        return {name: value for name, value in values.items() if label + name not in gone}

    flags = {s: keep(s, f"{s.replace('_', '-')} --", values) for s, values in spec.extra_args}
    for flag in [flag for flag in flags["apiserver"] if flag.endswith("-admission-plugins")]:
        plugins = dict.fromkeys(flags["apiserver"][flag].split(","))
        flags["apiserver"][flag] = ",".join(keep("admission", "the admission plugin ", plugins))
    flags["apiserver"] = {flag: value for flag, value in flags["apiserver"].items() if value}
    nodes = {
        name: n.model_copy(update={"kubelet_args": keep("kubelet", "kubelet --", n.kubelet_args)})
        for name, n in spec.nodes.items()
    }
    gates = keep("feature_gates", "the feature gate ", spec.feature_gates)
    extra_args = spec.extra_args.model_copy(update=flags)
    changes = {"extra_args": extra_args, "nodes": nodes, "feature_gates": gates}
    warnings = [f"{name} was removed in {v}, so the lab omits it" for name, v in gone.items()]
    return spec.model_copy(update=changes) if gone else spec, warnings
