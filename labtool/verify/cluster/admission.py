"""Whether the API took our objects as they were sent.

Webhooks and policies may change an object on its way in, with good reason or without. A check that
acts on such an object then fails, though the component that it is about does as it is told.
"""

from __future__ import annotations

from typing import Any

from labtool.verify.cluster.api import Api, Json
from labtool.verify.model import CheckFailed
from labtool.verify.resources.objects import NAMESPACE

_GROUP = "/apis/admissionregistration.k8s.io/v1"
_CHANGERS = {
    "MutatingAdmissionPolicy": "mutatingadmissionpolicies",
    "MutatingWebhookConfiguration": "mutatingwebhookconfigurations",
}


def change(sent: Json, stored: Json) -> str:
    """What was changed in an object's specification, in a few words; empty where nothing was."""
    found = _difference(sent.get("spec", {}), stored.get("spec", {}), "spec")
    return f"{sent['kind']} {sent['metadata'].get('name', '')} has {found}" if found else ""


def _difference(sent: Any, stored: Any, path: str) -> str:
    """The first field that isn't as it was sent; what was added to it doesn't count."""
    inner: list[tuple[Any, Any, str]]
    if isinstance(sent, dict) and sent:
        fields = stored if isinstance(stored, dict) else {}
        inner = [(value, fields.get(key), f"{path}.{key}") for key, value in sent.items()]
    elif isinstance(sent, list) and sent:
        items = [*(stored if isinstance(stored, list) else []), *[None] * len(sent)]
        inner = [(value, items[n], f"{path}[{n}]") for n, value in enumerate(sent)]
    else:
        # Nothing, false and 0 are often stored by being left out.
        same = sent == stored or not (sent or stored)
        return "" if same else f"{path} {_short(stored)}, not {_short(sent)}"
    return next(filter(None, (_difference(*each) for each in inner)), "")


def _short(value: Any) -> str:
    return "empty" if value in (None, {}, []) else str(value)[:60]


def changers(api: Api) -> list[str]:
    """Whatever changes objects in this cluster, but for verify's own webhook."""
    found = []
    for kind, plural in _CHANGERS.items():
        try:
            items = (api.find(f"{_GROUP}/{plural}") or {"items": []})["items"]
        except CheckFailed:
            continue
        names = [item["metadata"]["name"] for item in items]
        found += [f"{kind} {name}" for name in names if name != NAMESPACE]
    return found
