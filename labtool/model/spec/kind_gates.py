"""Translates the feature gates of a kind or kubeadm configuration."""

from __future__ import annotations

from typing import Any

from labtool.model.spec.kind_translation import Field, Translation


def add(result: Translation, source: Field, gates: dict[str, Any]) -> None:
    """Add feature gates, which labtool sets on all components. Errors refer to `source`."""
    for name, value in gates.items():
        enabled = {"true": True, "false": False}.get(str(value).strip().lower(), value)
        if result.get("feature_gates", name) not in (None, enabled):
            result.reject(source, f"the gate {name} must have the same value in all components")
        else:
            result.set(source, ("feature_gates", name), enabled)
