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
    "NOSPACE": "etcd has no space left and refuses writes: in the API nothing can be created or "
    "changed, and what ends by a write can't be deleted, such as pods and namespaces",
    "CORRUPT": "a member holds other data than the rest, and etcd refuses writes",
}

# Deletions are accepted where they are no more than that: an API server deletes a pod, a namespace
# and whatever has a finalizer by writing when it is to go.
CURES = {
    "NOSPACE": "{defrag} forgets old revisions and gives their space back; then {disarm}; then "
    "delete what fills it. If there is still no space: ConfigMaps, Secrets and Events can be "
    "deleted now, pods and namespaces can't; or raise --quota-backend-bytes",
    "CORRUPT": "find out whose data are wrong: {check}; replace that member; then "
    "{disarm} --corrupt",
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
            f"{what} changes objects in the API of lab {topology.name}, and etcd refuses writes",
            cause="\n".join(f"alarm {kind}: {MEANINGS[kind]}" for kind in found),
            next_step=f"labtool etcd alarm {topology.name}, which says the cure",
        )
