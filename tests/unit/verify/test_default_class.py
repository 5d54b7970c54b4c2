"""Tests the default-class checks when a user has marked another class as the default."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from labtool.addons.gateway import checks as gateway_checks
from labtool.addons.storage import checks as storage_checks
from labtool.verify.model import CheckFailed


def cluster(kind: str, got: str | None, **marked: str) -> Any:
    """Return a fake cluster that assigned class `got`. `marked` maps defaults to creation days."""
    annotations = {f"{kind}class.kubernetes.io/is-default-class": "true"}
    classes = [
        {
            "metadata": {
                "name": n,
                "creationTimestamp": f"2026-12-{day}T10:00:00Z",
                "annotations": annotations,
            }
        }
        for n, day in marked.items()
    ]
    classes.append({"metadata": {"name": "other", "creationTimestamp": "2026-12-30T10:00:00Z"}})
    spec = {"storageClassName": got, "ingressClassName": got}
    api = SimpleNamespace(get=lambda _: {"spec": spec}, items=lambda _: classes)
    return SimpleNamespace(api=api)


@pytest.mark.parametrize(
    ("kind", "check"),
    [("storage", storage_checks.test_default), ("ingress", gateway_checks.test_class)],
)
def test_default_class_checks_expect_the_newest_class_marked_as_default(
    kind: str, check: Any
) -> None:
    """Ties go to the first name, and the check fails if no class is the default."""
    check(cluster(kind, "ours", ours="01"))
    check(cluster(kind, "mine", ours="01", mine="02"))
    check(cluster(kind, "a", b="01", a="01"))
    with pytest.raises(CheckFailed, match="ours, not mine"):
        check(cluster(kind, "ours", ours="01", mine="02"))
    with pytest.raises(CheckFailed, match="none, not"):
        check(cluster(kind, None))
