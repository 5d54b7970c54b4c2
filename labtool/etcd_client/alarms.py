"""etcd's alarms: what each means to whoever uses the cluster, and what cures it.

A member commits whatever alarms there are. What they refuse they refuse to clients, at every
member, until somebody takes them back (etcd, server/etcdserver/apply/capped.go and corrupt.go).
"""

from __future__ import annotations

from labtool.errors import LabtoolError
from labtool.etcd_client.client import Client
from labtool.etcd_client.credentials import ClientTLS
from labtool.plan.node import client_url
from labtool.plan.topology import Topology
from labtool.state import lab

MEANINGS = {
    "NOSPACE": "etcd has exceeded its space quota and rejects writes: API objects cannot be "
    "created or updated, and pods and namespaces cannot be deleted",
    "CORRUPT": "a member's data differs from the other members', and etcd rejects writes",
}

# Deletions are accepted where they are no more than that: an API server deletes a pod, a namespace
# and whatever has a finalizer by writing when it is to go.
CURES = {
    "NOSPACE": "run {defrag} to reclaim space, then {disarm}, then delete unneeded objects. If "
    "there is still no space, raise --quota-backend-bytes or delete ConfigMaps, "
    "Secrets and Events, which works during the alarm",
    "CORRUPT": "find the corrupt member with {check}, replace it, then run {disarm} --corrupt",
}


def raised(topology: Topology) -> tuple[str, ...]:
    """The alarms that a lab's etcd has raised, as reported by any member that answers."""
    for node in topology.etcd_members if topology.reached_directly else ():
        files = lab.etcd_client(topology, node)
        if not all(file.exists() for file in files):
            continue
        try:
            with Client(client_url(node), ClientTLS(*files).context()) as member:
                return member.status().alarms
        except LabtoolError:
            continue
    return ()


def remarks(topology: Topology) -> list[str]:
    """What a person must know of each alarm of a lab's etcd; with the next command."""
    return [
        f"alarm {kind}: {MEANINGS[kind]}; next: labtool etcd alarm {topology.name}"
        for kind in raised(topology)
    ]


def require_writes(topology: Topology, what: str) -> None:
    """Stop where something ends with writes that etcd refuses.

    Args:
        topology: the lab.
        what: what is to be done, as a sentence's subject: `an upgrade`.

    Raises:
        LabtoolError: there is an alarm; says which.
    """
    if found := raised(topology):
        raise LabtoolError(
            f"{what} must write to the API of lab {topology.name}, but etcd rejects writes",
            cause="\n".join(f"alarm {kind}: {MEANINGS[kind]}" for kind in found),
            next_step=f"labtool etcd alarm {topology.name}",
        )
