"""Records which nodes were just restarted, for the wait until the cluster is ready.

Right after a restart, the API still reports the nodes and their pods as Ready from before it. The
wait must ignore that stale status.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterable
from dataclasses import dataclass

_EPOCH = dt.datetime.fromtimestamp(0, dt.UTC)


@dataclass(frozen=True, slots=True)
class Restarted:
    """Nodes that were restarted. Any API status older than `since` is stale.

    Attributes:
        pods: whether all of their pods were restarted, rather than only the control plane.
        kubelets: whether their kubelets were restarted. Others send a heartbeat only every 10 s.
        wake: restarts the named node's kubelet the first time it is called for that node.
    """

    nodes: frozenset[str] = frozenset()
    since: dt.datetime = _EPOCH
    pods: bool = True
    kubelets: bool = True
    wake: Callable[[str], object] | None = None

    @classmethod
    def now(cls, nodes: Iterable[str]) -> Restarted:
        """Record nodes that are about to start. API timestamps have one-second resolution."""
        return cls(frozenset(nodes), dt.datetime.now(dt.UTC).replace(microsecond=0))
