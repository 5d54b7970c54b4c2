"""Defines the Docker labels that identify a lab's containers, volumes and networks."""

from __future__ import annotations

# On a container: its published ports and host mounts, as JSON.
LABEL_ACCESS = "labtool.host-access"
# On a container: the revision of its capability, device and seccomp settings.
LABEL_ISOLATION = "labtool.isolation"
# The names of the lab and of the node that an object belongs to.
LABEL_LAB = "labtool.lab"
LABEL_NODE = "labtool.node"
# On a network: the lab's complete plan, as JSON.
LABEL_TOPOLOGY = "labtool.topology"


def filter_by_lab(lab: str) -> dict[str, str]:
    """Return a Docker API filter that matches the objects of one lab.

    The filter uses the exact label because Docker's name filter matches substrings: `3-master`
    would also match the network of `3-master-2-worker`.
    """
    return {"label": f"{LABEL_LAB}={lab}"}
