"""Injects a batch of faults into a real lab, and reverts them afterwards."""

from __future__ import annotations

import math
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from labtool.training.scenarios import fault_library
from labtool.verify.resources.objects import NAMESPACE
from tests.helpers import pace
from tests.helpers.e2e.breaks.model import Batch
from tests.helpers.e2e.breaks.shell import PRELUDE
from tests.helpers.e2e.harness import RELEASE, Lab, until

SETTLE_SECONDS = 120
# Read-only checks that must pass before the next batch starts.
_RECOVERY_CHECKS = (
    "ETCD-HEALTH", "APISERVER-READYZ", "SCHEDULER-LEADER", "KCM-LEADER", "KUBELET-STATIC-PODS",
    "KUBELET-NODE", "LB-BACKENDS", "PROXY-HEALTHZ", "RUNTIME-CRI",
)  # fmt: skip


def _scripts(batch: Batch, phase: str) -> dict[str, str]:
    """Return each node's script for one phase, which is the name of a `Step` field.

    The undo phase runs in reverse order and continues after errors. A command that several faults
    share, such as reapplying all add-ons, runs only once.
    """
    steps = [step for fault in batch.faults for step in fault.steps]
    if phase == "undo":
        steps.reverse()
    commands: dict[str, list[str]] = {}
    for step in steps:
        command, node_commands = f"(\n{getattr(step, phase)}\n)", commands.setdefault(step.node, [])
        if getattr(step, phase) and command not in node_commands:
            node_commands.append(command)
    separator = " || bad=1\n" if phase == "undo" else "\n"
    return {
        node: f"bad=0\n{separator.join(parts)}{separator}exit $bad"
        for node, parts in commands.items()
        if parts
    }


def _shell_variables(lab: Lab, node: str) -> str:
    """Return shell assignments of the variables that fault scripts can use."""
    addresses = lab.addresses
    variables = {
        "NODE": node,
        "ADDRESS": addresses[node],
        "PODS": lab.topology["pod_cidr"].partition(",")[0],
        "PODS6": lab.topology["pod_cidr"].rpartition(",")[2],
        "SERVICES6": lab.topology["service_cidr"].rpartition(",")[2],
        "RUNTIME": "containerd",
        "PACE": math.ceil(pace.scaled(1)),
        "VERSION": RELEASE.kubernetes,
        "VIRTUAL": lab.topology["virtual_address"],
        **{name.upper(): address for name, address in addresses.items()},
    }
    return "".join(f"{name}={value}\n" for name, value in variables.items())


def _run_on_nodes(lab: Lab, scripts: dict[str, str], phase: str) -> None:
    """Run each node's script concurrently. If any fails, fail with its output."""

    def run_on(node: str) -> str:
        text = _shell_variables(lab, node) + PRELUDE + fault_library.expand(scripts[node])
        result = lab.on(node, "bash", "-c", text, code=None)
        return (
            ""
            if result.code == 0
            else f"{phase} on {node}: {result.out}{result.err}[{result.code}]"
        )

    with ThreadPoolExecutor(4) as pool:
        failed = [error for error in pool.map(run_on, scripts) if error]
    assert not failed, "\n".join(failed)


def inject(lab: Lab, batch: Batch) -> None:
    """Make the changes of a batch, and wait until they have taken effect."""
    _run_on_nodes(lab, _scripts(batch, "do"), "do")
    _run_on_nodes(lab, {step.node: step.do for step in batch.restart}, "restart")
    _run_on_nodes(lab, _scripts(batch, "wait"), "wait")


def revert(lab: Lab, batch: Batch) -> None:
    """Undo the changes of a batch."""
    _run_on_nodes(lab, _scripts(batch, "undo"), "undo")
    _run_on_nodes(lab, {step.node: step.do for step in batch.restart}, "restart")
    _run_on_nodes(lab, _scripts(batch, "healed"), "healed")


@contextmanager
def injected(lab: Lab, batch: Batch) -> Iterator[None]:
    """Inject the faults of a batch for the duration of the block, and always revert them."""
    try:
        inject(lab, batch)
        yield
    finally:
        revert(lab, batch)
        _settle(lab)


def _settle(lab: Lab) -> None:
    """Wait until the lab has recovered enough for the next batch."""
    checks = [
        check for check in _RECOVERY_CHECKS if not check.startswith("LB-") or "lb1" in lab.addresses
    ]
    until(
        lambda: not failure_messages(lab.run("verify", *checks, "--json", code=None).data),
        SETTLE_SECONDS,
        f"{', '.join(checks)} pass again",
    )
    # The namespace is deleted after verify exits. If the next batch stopped the controllers first,
    # it would never be deleted.
    until(
        lambda: lab.kubectl("get", "namespace", NAMESPACE, code=None).code,
        SETTLE_SECONDS,
        f"namespace {NAMESPACE} is deleted",
    )


def failure_messages(report: dict[str, Any]) -> dict[str, str]:
    """Return the message of each failed row in a verify report, by row ID."""
    return {r["id"]: r["failure"]["what"] for r in report["results"] if r["failure"]}
