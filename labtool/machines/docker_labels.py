"""The labels by which a lab's containers, volumes and networks are found."""

from __future__ import annotations

LABEL_ISOLATION = "labtool.isolation"
LABEL_LAB = "labtool.lab"
LABEL_NODE = "labtool.node"
LABEL_TOPOLOGY = "labtool.topology"


def of_lab(lab: str) -> dict[str, str]:
    """The engine's filter for what belongs to one lab.

    By exact label: its filter by name takes any part of a name, and so `3-master` would find the
    network of `3-master-2-worker`.
    """
    return {"label": f"{LABEL_LAB}={lab}"}
