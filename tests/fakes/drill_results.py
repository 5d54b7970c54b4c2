"""Builds the result of a drill that never ran."""

from __future__ import annotations

from labtool.etcd.drill.checkers.consistency import check_history
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.violations import Guarantee, Violation
from labtool.etcd.drill.reports.drill_result import (
    ClientStats,
    DrillResult,
    FaultResult,
)
from labtool.etcd.drill.workloads.leadership import LeaderTerm

OPERATIONS = (
    Operation(client="etcd-1", op="write", key="k", value=1, start=10.1, end=10.2, revision=5),
    Operation(client="etcd-2", op="write", key="k", value=2, start=10.3),
    Operation(client="etcd-1", op="read", key="k", value=1, start=11, end=11.6, revision=5),
)
WINDOW = FaultResult(
    "X2", "the leader killed", 10.3, 12, 0.9, {"etcd": ClientStats(0.8, 0.6, 1)}, name="kill-leader"
)
DIVERGED = Violation(Guarantee.REJECTION, "n1 rejected a transaction", ("n2 has <7>",), 18667)


def drill_result(*operations: Operation) -> DrillResult:
    """Return the result of a short drill with one fault."""
    recorded = operations or OPERATIONS
    terms = (LeaderTerm(10, 10.4, "m1"), LeaderTerm(10.4, 11.3, ""), LeaderTerm(11.3, 12.5, "m2"))
    return DrillResult(
        name="lab <a>",
        began=10,
        ended=12.5,
        windows=(WINDOW,),
        consistency=check_history(recorded),
        same_data=True,
        violations=(),
        histories={"etcd": recorded},
        reigns=terms,
    )
