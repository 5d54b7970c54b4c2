"""Makes breaks on a real lab and undoes them; what failed meanwhile, by verify's report."""

from __future__ import annotations

import math
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pace
from harness import RELEASE, Lab, engine, until

from breaks.model import Batch
from breaks.shell import PRELUDE
from labtool.verify.resources.objects import NAMESPACE

SETTLE_SECONDS = 120
# What has to hold before the next batch; all of it is judged by looking.
_SETTLED = (
    "ETCD-HEALTH", "APISERVER-READYZ", "SCHEDULER-LEADER", "KCM-LEADER", "KUBELET-STATIC-PODS",
    "KUBELET-NODE", "LB-BACKENDS", "PROXY-HEALTHZ", "RUNTIME-CRI",
)  # fmt: skip


def _scripts(batch: Batch, phase: str) -> dict[str, str]:
    """The lines of one phase by node; undoing goes backwards, and on after an error.

    What undoes several breaks, such as applying all add-ons again, is done once.
    """
    steps = [step for one in batch.breaks for step in one.steps]
    if phase == "undo":
        steps.reverse()
    found: dict[str, list[str]] = {}
    for step in steps:
        lines, sofar = f"(\n{getattr(step, phase)}\n)", found.setdefault(step.node, [])
        if getattr(step, phase) and lines not in sofar:
            sofar.append(lines)
    end = " || bad=1\n" if phase == "undo" else "\n"
    return {
        node: f"bad=0\n{end.join(parts)}{end}exit $bad" for node, parts in found.items() if parts
    }  # fmt: skip


def _facts(lab: Lab, node: str) -> str:
    """What scripts may know of the lab."""
    addresses = lab.addresses
    known = {
        "NODE": node,
        "ADDRESS": addresses[node],
        "PODS": lab.topology["pod_cidr"].partition(",")[0],
        "PODS6": lab.topology["pod_cidr"].rpartition(",")[2],
        "SERVICES6": lab.topology["service_cidr"].rpartition(",")[2],
        "PACE": math.ceil(pace.here(1)),
        "VERSION": RELEASE.kubernetes,
        "VIRTUAL": lab.topology["virtual_address"],
        **{name.upper(): address for name, address in addresses.items()},
    }
    return "".join(f"{name}={value}\n" for name, value in known.items())


def _everywhere(lab: Lab, scripts: dict[str, str], what: str) -> None:
    """Run a script on each node, all at once; fail with what they said."""

    def one(node: str) -> str:
        text = _facts(lab, node) + PRELUDE + scripts[node]
        done = engine("exec", lab.machine(node), "bash", "-c", text, code=None)
        return "" if done.code == 0 else f"{what} on {node}: {done.out}{done.err}[{done.code}]"

    with ThreadPoolExecutor(4) as pool:
        failed = [said for said in pool.map(one, scripts) if said]
    assert not failed, "\n".join(failed)


@contextmanager
def broken(lab: Lab, batch: Batch) -> Iterator[None]:
    """Make all breaks of a batch; undo them in the end, whatever happens."""
    restart = {step.node: step.do for step in batch.restart}
    try:
        _everywhere(lab, _scripts(batch, "do"), "do")
        _everywhere(lab, restart, "restart")
        _everywhere(lab, _scripts(batch, "wait"), "wait")
        yield
    finally:
        _everywhere(lab, _scripts(batch, "undo"), "undo")
        _everywhere(lab, restart, "restart")
        _everywhere(lab, _scripts(batch, "healed"), "healed")
        _settle(lab)


def _settle(lab: Lab) -> None:
    """Wait until the lab is whole enough for the next batch."""
    wanted = [x for x in _SETTLED if not x.startswith("LB-") or "lb1" in lab.addresses]
    until(
        lambda: not failed(lab.run("verify", *wanted, "--json", code=None).data),
        SETTLE_SECONDS,
        f"{', '.join(wanted)} hold again",
    )
    # It goes after the command has ended, and not at all where the next batch stops controllers.
    until(
        lambda: lab.kubectl("get", "namespace", NAMESPACE, code=None).code,
        SETTLE_SECONDS,
        f"namespace {NAMESPACE} is gone",
    )


def failed(report: dict[str, Any]) -> dict[str, str]:
    """What failed, and in which words."""
    return {r["id"]: r["failure"]["what"] for r in report["results"] if r["failure"]}
