"""Restarts components on one machine, so that nobody who asks the lab notices."""

from __future__ import annotations

import csv
import io
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import Any

from labtool.errors import WaitTimeoutError
from labtool.machines import Provider
from labtool.plan.components import Component, RunsAs
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.restart import leader
from labtool.spec.networks import in_url
from labtool.verify.probing.ask import ask
from labtool.verify.probing.probe_job import command, web
from labtool.wait import poll

READY_SECONDS = 120
_POLL_SECONDS = 0.5
# What a stopping component may take. An API server stops listening at once and answers what is
# under way, but would wait a minute for watches that nobody ends (k8s.io/apiserver,
# pkg/server/lifecycle_signals.go), and the load balancer cuts those within two seconds. etcd
# waits for those of the API servers (its manifest says more).
_STOP_SECONDS = {"kube-apiserver": 3, "etcd": 3}
_STOP_SECONDS_AT_MOST = 30
_END = """
ids=$(crictl ps -q --name '^{name}$' --label io.kubernetes.pod.namespace=kube-system)
[ -z "$ids" ] || crictl stop -t {seconds} $ids >/dev/null
"""
_BEGIN = """
# A kubelet that waits before it starts a failing pod again forgets that when it restarts.
[ -n "$ids" ] || systemctl restart kubelet
# The kubelet then starts it at once, where it would wait longer each time (doBackOff).
[ -z "$ids" ] || crictl rm $ids >/dev/null || true
"""


@dataclass(frozen=True, slots=True)
class Restart:
    """Of components on one machine.

    Attributes:
        patient: wait until each serves again; not where the lab doesn't serve anyway.
    """

    provider: Provider
    topology: Topology
    node: Node
    patient: bool

    def components(self, names: Collection[str], say: Callable[[str], None]) -> list[str]:
        """Restart these: what others need first; the rest together.

        Args:
            names: which.
            say: called with what is being done.

        Returns:
            The names of those that were restarted.

        Raises:
            WaitTimeoutError: one didn't serve again.
        """
        if "etcd" in names:
            # It asks no other: ended first, it answers what is under way, and balancers leave it.
            names = {*names, "kube-apiserver"}
        todo = [c for c in self.topology.components(self.node) if c.name in names]
        first = [c for c in todo if c.name in {"etcd", "kube-apiserver"}]
        rest = [c for c in todo if c not in first]
        for group in (first, rest):
            if group:
                if self.patient and group[-1].name == "etcd":
                    say("transferring etcd leadership")
                    leader.move_away(self.provider, self.topology, self.node)
                say(f"restarting {', '.join(c.name for c in group)}")
                self._together(group)
        if self.patient and "kube-apiserver" in names:
            say("the load balancer")
            wait_for_balancers(self.provider, self.topology, self.node)
        return [c.name for c in [*first, *rest]]

    def _together(self, components: Sequence[Component]) -> None:
        stops = [command(*again(c), timeout=2 * _STOP_SECONDS_AT_MOST) for c in components]
        waits = [
            web(self.topology.health(c, self.node), until=200, seconds=READY_SECONDS)
            for c in components
            if self.patient and c.health.startswith("http")
        ]
        steps = {"restart": {"kind": "steps", "steps": [*stops, *waits]}}
        answers = ask(self.provider, self.topology, self.node, steps)["restart"]["answers"]
        late = [
            f"{wait['url']}: {said.get('error') or said.get('status')}"
            for wait, said in zip(waits, answers[len(stops) :], strict=True)
            if said.get("status") != 200  # noqa: PLR2004 - HTTP's OK
        ]
        if late:
            names, node = [c.name for c in components], self.node.name
            raise WaitTimeoutError(
                f"{', '.join(names)} on {node} did not become ready within {READY_SECONDS} s of "
                "the restart",
                cause="\n".join(late),
                next_step=f"labtool logs {self.topology.name} {node} {names[0]}",
            )


def again(component: Component) -> list[str]:
    """The command after which its keeper starts it again with the files that lie there now."""
    if component.runs_as is RunsAs.STATIC_POD:
        return ["sh", "-c", ending(component.name) + _BEGIN]
    # New processes take new connections; the old ones keep theirs (haproxy -Ws).
    verb = "reload-or-restart" if component.name == "haproxy" else "restart"
    return ["systemctl", verb, component.name]


def ending(*names: str) -> str:
    """Shell that ends static pods, one after the other; a kubelet that runs starts them again."""
    seconds = [_STOP_SECONDS.get(name, _STOP_SECONDS_AT_MOST) for name in names]
    return "".join(_END.format(name=n, seconds=s) for n, s in zip(names, seconds, strict=True))


def wait_for_balancers(provider: Provider, topology: Topology, node: Node) -> None:
    """Wait until each load balancer sends requests to this master again."""
    late = list(topology.balancers)
    url = f"http://{in_url(topology.loopback)}:8404/stats;csv"
    for _ in poll(READY_SECONDS, every=_POLL_SECONDS):
        jobs = {"stats": web(url, limit=100_000)}
        late = [b for b in late if not has_up(ask(provider, topology, b, jobs)["stats"], node)]
        if not late:
            return
    raise WaitTimeoutError(
        f"{late[0].name} did not mark {node.name} as up within {READY_SECONDS} s",
        next_step=f"labtool verify {topology.name} LB",
    )


def has_up(answer: dict[str, Any], node: Node) -> bool:
    """Whether haproxy's statistics call a master up."""
    table = csv.DictReader(io.StringIO(answer.get("body", "").removeprefix("# ")))
    rows = [r for r in table if (r["pxname"], r["svname"]) == ("masters", node.name)]
    return any(r["status"].startswith("UP") for r in rows)
