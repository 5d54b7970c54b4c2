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
# A row has a section, a minor version, and the names that this version removed. In the section
# `renamed`, the names are OLD=NEW. In `locked`, they are the GATE=VALUE that can no longer be set.
_ROWS = [line.split() for line in DATA.read_text(encoding="utf-8").splitlines() if line[0] != "#"]
RENAMED = dict(pair.split("=") for row in _ROWS if row[0] == "renamed" for pair in row[2:])


def since(section: str, name: str, kubernetes: str) -> str:
    """Return the version that removed a name from a section, or "" if `kubernetes` is older."""
    sections = {section, "logging"} if section in _WITH_LOGGING_FLAGS else {section}
    for row_section, minor, *patterns in _ROWS:
        if row_section not in sections:
            continue
        is_listed = any(_matches(name, pattern) for pattern in patterns)
        if is_listed and int(minor) <= versions.minor(kubernetes):
            suffix = " or earlier" if int(minor) == OLDEST else ""
            return f"Kubernetes v1.{minor}{suffix}"
    return ""


def _matches(name: str, pattern: str) -> bool:
    if pattern.endswith("*"):
        return name.startswith(pattern.removesuffix("*"))
    return name == pattern


def omit(spec: LabSpec, kubernetes: str) -> tuple[LabSpec, list[str]]:
    """Return the spec without the settings that a version rejects, and a warning for each.

    Unknown gates and plugins also get a warning, but they stay in the spec.
    """
    accepted = _Filter(kubernetes)
    flags = {section: accepted.flags(section, values) for section, values in spec.extra_args}
    flags["apiserver"] = accepted.list_items(flags["apiserver"])
    nodes = {
        name: node.model_copy(update={"kubelet_args": accepted.flags("kubelet", node.kubelet_args)})
        for name, node in spec.nodes.items()
    }
    gates = accepted.names("feature_gates", "the feature gate ", spec.feature_gates)
    if accepted.reasons:
        extra_args = spec.extra_args.model_copy(update=flags)
        changes = {"extra_args": extra_args, "nodes": nodes, "feature_gates": gates}
        spec = spec.model_copy(update=changes)
    warnings = [f"{name} {reason}" for name, reason in accepted.reasons.items()]
    return spec, [*warnings, *known_names.warnings(spec, kubernetes)]


class _Filter:
    """Returns the settings that a version accepts, and records why it changed the others."""

    def __init__(self, kubernetes: str) -> None:
        self.kubernetes = kubernetes
        self.reasons: dict[str, str] = {}

    def flags(self, section: str, values: dict[str, Any]) -> dict[str, Any]:
        return self.names(section, f"{section.replace('_', '-')} --", values)

    def names(self, section: str, label: str, values: dict[str, Any]) -> dict[str, Any]:
        """Filter by one section of removed.tsv. `label` precedes a name in its warning."""
        kept = {}
        for name, value in values.items():
            removed_in = since(section, name, self.kubernetes)
            locked_in = since("locked", f"{name}={str(value).lower()}", self.kubernetes)
            if not removed_in and not locked_in:
                kept[name] = value
                continue
            new_name = RENAMED.get(name, name)
            if not removed_in:
                state = "disabled" if value else "enabled"
                reason = f"is locked since {locked_in}, so it stays {state}"
            elif section == "etcd" and new_name[0].isupper():  # only gates are capitalized
                reason = (
                    f"became the etcd feature gate {new_name}, so the lab omits the flag; "
                    f"{settings.ETCD_GATES}"
                )
            elif name in RENAMED and new_name not in values:
                kept[new_name] = value
                reason = f"was renamed, so the lab uses --{new_name}"
            else:
                reason = f"was removed in {removed_in}, so the lab omits it"
            self.reasons[label + name] = reason
        return kept

    def list_items(self, flags: dict[str, Any]) -> dict[str, Any]:
        """Filter the plugins and APIs in the API server's flags, and omit the emptied flags."""
        filtered = dict(flags)
        for flag, value in flags.items():
            if flag.endswith("-admission-plugins"):
                plugins = dict.fromkeys(value.split(","))
                filtered[flag] = ",".join(self.names("admission", "the admission plugin ", plugins))
        if "runtime-config" in flags:
            filtered["runtime-config"] = self._apis(flags["runtime-config"])
        return {flag: value for flag, value in filtered.items() if value}

    def _apis(self, runtime_config: str) -> str:
        kept = []
        for entry in runtime_config.split(","):
            key = entry.partition("=")[0]
            if reason := known_names.missing_api(key, self.kubernetes):
                self.reasons[f"the API {key}"] = (
                    f"{reason}, so the lab omits it from --runtime-config"
                )
            else:
                kept.append(entry)
        return ",".join(kept)
