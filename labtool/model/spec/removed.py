"""Finds the flags, APIs, feature gates and admission plugins that a Kubernetes version has removed.

A component does not start with one of them, so a lab omits them. The data is in removed.tsv.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from labtool.model.spec import known_names, settings, versions
from labtool.model.spec.lab_spec import LabSpec

_WITH_LOGGING_FLAGS = {"apiserver", "controller_manager", "scheduler", "kubelet", "kube_proxy"}
DATA = Path(__file__).with_suffix(".tsv")
# The rows for this minor version include all earlier ones.
OLDEST = 29
_ROWS = [line.split() for line in DATA.read_text(encoding="utf-8").splitlines() if line[0] != "#"]
RENAMED = dict(pair.split("=") for row in _ROWS if row[0] == "renamed" for pair in row[2:])


def since(section: str, name: str, kubernetes: str) -> str:
    """Return the version that removed a name from a section, or "" if `kubernetes` is older."""
    sections = {section, "logging"} if section in _WITH_LOGGING_FLAGS else {section}
    for _, minor, *names in (row for row in _ROWS if row[0] in sections):
        listed = name in names or any(n[-1] == "*" and name.startswith(n[:-1]) for n in names)
        if listed and int(minor) <= versions.minor(kubernetes):
            return f"Kubernetes v1.{minor}" + (" or earlier" if int(minor) == OLDEST else "")
    return ""


def omit(spec: LabSpec, kubernetes: str) -> tuple[LabSpec, list[str]]:
    """Return the spec without the settings that a version rejects, and a warning for each."""
    reasons: dict[str, str] = {}

    def keep(section: str, label: str, values: dict[str, Any]) -> dict[str, Any]:
        kept = {}
        for name, value in values.items():
            version, new = since(section, name, kubernetes), RENAMED.get(name, name)
            if version and section == "etcd" and new[0].isupper():
                reason = f"became the etcd feature gate {new}, so the lab omits the flag"
                reasons[label + name] = f"{reason}; {settings.ETCD_GATES}"
            elif version and new not in values:
                kept[new], reasons[label + name] = value, f"was renamed, so the lab uses --{new}"
            elif version:
                reasons[label + name] = f"was removed in {version}, so the lab omits it"
            elif version := since("locked", f"{name}={str(value).lower()}", kubernetes):
                state = "disabled" if value else "enabled"
                reasons[label + name] = f"is locked since {version}, so it stays {state}"
            else:
                kept[name] = value
        return kept

    flags = {s: keep(s, f"{s.replace('_', '-')} --", values) for s, values in spec.extra_args}
    for flag in [flag for flag in flags["apiserver"] if flag.endswith("-admission-plugins")]:
        plugins = dict.fromkeys(flags["apiserver"][flag].split(","))
        flags["apiserver"][flag] = ",".join(keep("admission", "the admission plugin ", plugins))
    if apis := flags["apiserver"].get("runtime-config"):
        flags["apiserver"]["runtime-config"] = _existing_apis(apis, kubernetes, reasons)
    flags["apiserver"] = {flag: value for flag, value in flags["apiserver"].items() if value}
    nodes = {
        name: n.model_copy(update={"kubelet_args": keep("kubelet", "kubelet --", n.kubelet_args)})
        for name, n in spec.nodes.items()
    }
    gates = keep("feature_gates", "the feature gate ", spec.feature_gates)
    extra_args = spec.extra_args.model_copy(update=flags)
    changes = {"extra_args": extra_args, "nodes": nodes, "feature_gates": gates}
    warnings = [f"{name} {reason}" for name, reason in reasons.items()]
    if reasons:
        spec = spec.model_copy(update=changes)
    return spec, [*warnings, *known_names.warnings(spec, kubernetes)]


def _existing_apis(runtime_config: str, kubernetes: str, reasons: dict[str, str]) -> str:
    """Return --runtime-config without the APIs that a version lacks, and add them to `reasons`."""
    kept = []
    for entry in runtime_config.split(","):
        key = entry.partition("=")[0]
        if reason := known_names.missing_api(key, kubernetes):
            reasons[f"the API {key}"] = f"{reason}, so the lab omits it from --runtime-config"
        else:
            kept.append(entry)
    return ",".join(kept)
