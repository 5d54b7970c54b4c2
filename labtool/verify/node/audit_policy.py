"""Evaluates an audit policy for the test request of `labtool verify`.

Source: k8s.io/apiserver, pkg/audit/policy/checker.go.
"""

from __future__ import annotations

from typing import Any

# An administrator deletes a ConfigMap in the namespace `default`.
_REQUEST = {
    "users": {"kubernetes-admin"},
    "userGroups": {"kubeadm:cluster-admins", "system:authenticated"},
    "verbs": {"delete"},
    "namespaces": {"default"},
    "nonResourceURLs": set(),
}


def records_test_request(policy: dict[str, Any]) -> bool:
    """Return whether the first rule that matches the request logs it."""
    rule = next(filter(_matches, policy.get("rules") or ()), None)
    return rule is not None and rule.get("level") != "None"


def _matches(rule: dict[str, Any]) -> bool:
    for field, values in _REQUEST.items():
        if rule.get(field) and values.isdisjoint(rule[field]):
            return False
    if not rule.get("resources"):
        return True
    return any(_covers_config_maps(entry) for entry in rule["resources"])


def _covers_config_maps(entry: dict[str, Any]) -> bool:
    if entry.get("group") or entry.get("resourceNames"):
        return False
    resources = entry.get("resources") or ["*"]
    return not {"configmaps", "configmaps/*", "*"}.isdisjoint(resources)
