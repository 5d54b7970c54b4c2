"""labtool trace: Follow a new pod through every component."""

from __future__ import annotations

from dataclasses import asdict
from typing import IO

import click
from rich.table import Column
from rich.text import Text

from labtool.cli.commands import _causes, _labs
from labtool.clients.etcd import quorum
from labtool.console import Console, table
from labtool.diagnosis.trace import manifest
from labtool.diagnosis.trace.run import WATCH_SECONDS, Request, Trace, trace
from labtool.diagnosis.trace.timeline import StepState, TraceStep
from labtool.errors import UsageError
from labtool.model.kubeconfig.namespace import default_namespace
from labtool.model.state.lab import kubeconfig

_STYLES = {StepState.OBSERVED: "bold", StepState.STUCK: "bold red", StepState.MISSING: "yellow"}


@click.command(
    epilog="""\b
Examples:
  labtool trace                   Trace a pod
  labtool trace --deployment      Include the controllers and kube-proxy
  labtool trace -f app.yaml       Find out where your own pod gets stuck"""
)
@click.argument("lab", required=False)
@click.option(
    "-f",
    "--file",
    type=click.File("rb"),
    metavar="FILE",
    help="Trace the first workload in a manifest (- for stdin).",
)
@click.option("--deployment", is_flag=True, help="Trace a built-in Deployment with a Service.")
@click.option(
    "-n",
    "--namespace",
    help="Set the namespace of objects that specify none (default: that of the lab's context).",
)
@click.option(
    "--timeout",
    type=click.IntRange(1, 3600),
    default=60,
    show_default=True,
    metavar="SECONDS",
    help="Set how long to wait for the pod.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def command(  # noqa: PLR0913 - one per option
    console: Console,
    lab: str | None,
    *,
    file: IO[bytes] | None,
    deployment: bool,
    namespace: str | None,
    timeout: int,
    as_json: bool,
) -> int:
    """Create a pod, print a timeline of its start, and delete it.

    Each step shows its evidence from the audit log, etcd or the node's logs. If the pod is
    stuck, the trace stops at that step, prints the reason and exits with code 1. With --file, it
    also connects to each Service that selects the pod.
    """
    if file and deployment:
        raise UsageError("--file and --deployment cannot be used together")
    objects = manifest.read(file, file.name) if file else []
    topology, provider = _labs.find(lab)
    objects = objects or manifest.example(topology, deployment=deployment)
    namespace = namespace or default_namespace(kubeconfig(topology), topology.context, console.warn)
    request = Request(objects, namespace, timeout, WATCH_SECONDS if file else 0, connect=bool(file))
    quorum.reject_if_lost(topology)
    result = trace(topology, provider, request, console)
    causes = _causes.diagnosis(topology, provider).causes if result.stuck_at else ()
    if as_json:
        console.data({**asdict(result), "causes": [asdict(cause) for cause in causes]})
    else:
        _show(console, result)
        _causes.show(console, topology, causes)
    return 1 if result.stuck_at else 0


def _show(console: Console, result: Trace) -> None:
    numeric = (Column(title, justify="right", no_wrap=True) for title in ("", "AT ms", "TOOK ms"))
    rows = (
        (str(number), *_times(step), _description(step))
        for number, step in enumerate(result.steps, start=1)
    )
    console.show(table((*numeric, Column("STEP", overflow="fold")), rows))
    for node, offset in result.clock_offsets_ms.items():
        console.show(Text(f"Corrected for a clock offset of {offset:+.1f} ms on {node}", "dim"))
    if not result.stuck_at:
        console.show(f"Pod {result.pod} started on {result.node} in {result.total_ms:.0f} ms")


def _times(step: TraceStep) -> tuple[str, str]:
    if step.start_ms is None:
        return "", ""
    return f"{step.start_ms:.1f}", f"{step.end_ms - step.start_ms:.1f}" if step.end_ms else ""


def _description(step: TraceStep) -> Text:
    style = _STYLES.get(step.state, "dim")
    where = f"{step.component} on {step.node}" if step.node else step.component
    text = Text.assemble((step.title, style), (f"  {where}", "cyan"))
    if step.state is not StepState.OBSERVED:
        text.append(f"  [{step.state}]", style)
    lines = [(step.reason, style), (step.call, ""), *((line, "dim") for line in step.evidence)]
    return Text.assemble(text, *((f"\n{line}", line_style) for line, line_style in lines if line))
