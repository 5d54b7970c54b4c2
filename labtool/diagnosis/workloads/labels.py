"""Evaluates and formats label selectors."""

from __future__ import annotations

from labtool.model import Json

_GENERATED = {"pod-template-hash", "controller-revision-hash", "pod-template-generation"}


def labels_of(obj: Json) -> dict[str, str]:
    return dict(obj.get("metadata", {}).get("labels") or {})


def selects(selector: Json, labels: dict[str, str]) -> bool:
    """Return whether a LabelSelector, or the expressions of a node selector term, match."""
    return (selector.get("matchLabels") or {}).items() <= labels.items() and all(
        _holds(item, labels.get(item["key"])) for item in selector.get("matchExpressions") or ()
    )


def _holds(expression: Json, value: str | None) -> bool:
    operator, values = expression["operator"], expression.get("values") or []
    if operator in {"Gt", "Lt"}:
        try:
            difference = int(value or "") - int(values[0])
        except ValueError:
            return False
        return difference > 0 if operator == "Gt" else difference < 0
    present = value in values if operator in {"In", "NotIn"} else value is not None
    return present == (operator in {"In", "Exists"})


def format_labels(labels: dict[str, str]) -> str:
    """Format labels as kubectl does, without those that controllers generate."""
    return ",".join(f"{k}={v}" for k, v in labels.items() if k not in _GENERATED) or "<none>"


def format_selector(selector: Json) -> str:
    """Format a LabelSelector. The result is empty if it selects everything."""
    terms = [f"{key}={value}" for key, value in (selector.get("matchLabels") or {}).items()]
    for item in selector.get("matchExpressions") or ():
        values = f" ({','.join(item['values'])})" if item.get("values") else ""
        terms.append(f"{item['key']} {item['operator']}{values}")
    return ",".join(terms)


def label_query(selector: Json) -> str:
    """Return a `labelSelector` parameter that matches at least what a LabelSelector matches."""
    return format_selector({"matchLabels": selector.get("matchLabels")})
