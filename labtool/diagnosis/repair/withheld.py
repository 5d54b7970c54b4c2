"""Decides which kinds of repair are printed for a cluster that labtool did not create.

An observation does not show what a cluster's owner intends. An edit may be one step of an upgrade,
a firewall rule a quarantine, and a node's name or clock may be wrong. A repair that relies on these
can undo deliberate work or hand out a key, so only the kinds below are printed.
"""

from __future__ import annotations

from labtool.diagnosis.repair import remedies
from labtool.model.plan.topology import Topology

REASON = (
    "this kind of repair can undo a deliberate change or an operation in progress, so labtool "
    "prints it only for a lab"
)
# They restore a binary's mode, create a directory, or resume a stopped process.
_SAFE_PROGRAMS = frozenset({"chmod", "mkdir", "kill"})


def is_withheld(topology: Topology, remedy: remedies.Remedy | None) -> bool:
    """Return whether no command may be printed for a remedy. A new kind is withheld."""
    if topology.is_lab:
        return False
    match remedy:
        case None | remedies.Decision() | remedies.SetParameter() | remedies.ReleaseAddresses():
            return False
        case remedies.Run(commands=commands) if commands:
            return not {program for program, *_ in commands} <= _SAFE_PROGRAMS
    return True
