"""The options of one etcd drill."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from labtool.etcd.drill.faults import Fault
from labtool.etcd.drill.settings.sites import Sites

# The fault-free time before the first fault and after each one, for comparison.
CALM_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Options:
    """How to run a drill. Times are in seconds; None derives them from etcd's timeouts.

    Attributes:
        clients: the number of clients, divided between etcd and the Kubernetes API. The default is
            lower on a slow lab, where a rebooted member could not catch up with the load.
        seconds: the duration of each fault.
        max_outage: how long writes may stall during a fault.
        sites: the simulated network between the members, if any.
        baseline: how long to measure before the first fault.
    """

    clients: int | None = None
    seconds: float | None = None
    max_outage: float | None = None
    baseline: float = CALM_SECONDS
    sites: Sites | None = None
    defaults: Sequence[Fault] = ()  # the default faults, including those that cannot run here
