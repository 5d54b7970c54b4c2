"""Formats the names of objects for messages and kubectl commands."""

from __future__ import annotations

from collections.abc import Iterable

from labtool.console import shell_word, summarize
from labtool.model import Json


def name_of(obj: Json) -> str:
    return str(obj["metadata"]["name"])


def namespace_of(obj: Json) -> str:
    return str(obj["metadata"].get("namespace", ""))


def ref(obj: Json) -> str:
    """Return an object's name as kubectl accepts it, such as `pod/web`."""
    return f"{obj['kind'].lower()}/{name_of(obj)}"


def kubectl(obj: Json, arguments: str) -> str:
    """Return a kubectl command for the namespace of an object."""
    option = f"-n {namespace_of(obj)} " if namespace_of(obj) else ""
    return f"kubectl {option}{arguments}"


def describe_command(obj: Json) -> str:
    """Return `kubectl describe`. The name of a role or binding can contain almost any character."""
    return kubectl(obj, f"describe {shell_word(ref(obj))}")


def in_namespace(namespace: str) -> str:
    return f" in namespace {namespace}" if namespace else ""


def listed(items: Iterable[object], limit: int = 5) -> str:
    """Join the first distinct items with commas, and count the rest."""
    return summarize(list(dict.fromkeys(map(str, items))), limit) or "none"


def is_condition_taint(key: str) -> bool:
    """Return whether Kubernetes itself sets a taint, as a symptom of a node's problem."""
    problems = ("not-ready", "unreachable", "network-unavailable", "-pressure")
    return key.startswith("node.kubernetes.io/") and key.endswith(problems)


def is_custom_group(group: str) -> bool:
    """Return whether an API group comes from outside the Kubernetes project."""
    return "." in group and not group.endswith(".k8s.io")
