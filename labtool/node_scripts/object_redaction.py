"""Applies the rules of redaction.py to the objects of the Kubernetes API."""

from __future__ import annotations

import json
import re
from typing import Any

from labtool.node_scripts.config_redaction import redact_file
from labtool.node_scripts.redaction import (
    redact_arguments,
    redact_header,
    redact_setting,
    redact_text,
    redact_variable,
)

_LOG_PATH = re.compile(r"/api/v1/namespaces/[^/]+/pods/[^/]+/log\b")
_DATA_PATH = re.compile(r"/api/v1/(namespaces/[^/]+/)?(?P<plural>secrets|configmaps)\b")
_LIST_RULES = {"env": redact_variable, "httpHeaders": redact_header}
# A diagnosis reads the values of only these ConfigMaps.
COMPONENT_CONFIG = re.compile(
    r"kube-system/(kubeadm-config|kubelet-config|kube-proxy|coredns|node-?local-?dns)"
    r"|[\w-]+/(kube-flannel-cfg|calico-config|cilium-config)"
)
# kubectl and other clients keep a copy of the whole object in such an annotation.
_COPY = re.compile(r"last-applied|/(applied|original)$")


def redact_object(value: Any, key: str = "") -> Any:
    """Return what may be sent of an object, or of its field with this key."""
    if isinstance(value, list):
        if key in {"command", "args"} and all(isinstance(item, str) for item in value):
            return redact_arguments(value)
        return [redact_object(item, key) for item in value]
    # managedFields is large, and has no values.
    if not isinstance(value, dict) or key == "managedFields":
        return value
    if key in _LIST_RULES and "value" in value:
        return {**value, "value": _LIST_RULES[key](str(value.get("name")), str(value["value"]))}
    if key == "annotations":
        return {name: text for name, text in value.items() if not _COPY.search(str(name))}
    return {name: redact_object(child, name) for name, child in value.items()}


def redact_response(path: str, text: str) -> str:
    """Return what may be sent of a response. Secrets and ConfigMaps keep their keys."""
    if _LOG_PATH.match(path):
        return redact_text(text)
    try:
        body = redact_object(json.loads(text))
    except ValueError:
        return redact_text(text)
    resource = _DATA_PATH.match(path)
    if resource and body.get("kind") != "Status":
        redact = _redact_secret if resource["plural"] == "secrets" else _redact_config_map
        for obj in body.get("items", [body]) or ():
            redact(obj)
    return json.dumps(body, separators=(",", ":"))


def _redact_secret(obj: dict[str, Any]) -> None:
    obj["data"] = dict.fromkeys(obj.get("data", ()), "")
    obj["metadata"].pop("annotations", None)  # these can repeat the values


def redact_config_data(data: dict[str, str]) -> dict[str, str]:
    """Return what may be sent of a component's ConfigMap, whose values are files or settings."""
    return {key: redact_setting(key, redact_file(key, text)) for key, text in data.items()}


def _redact_config_map(obj: dict[str, Any]) -> None:
    name = f"{obj['metadata'].get('namespace')}/{obj['metadata'].get('name')}"
    if data := obj.get("data"):
        is_needed = COMPONENT_CONFIG.fullmatch(name)
        obj["data"] = redact_config_data(data) if is_needed else dict.fromkeys(data, "")
    for key in obj.get("binaryData", ()):
        obj["binaryData"][key] = ""
