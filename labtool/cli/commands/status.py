"""labtool status: Show the status of a lab's nodes and components.

One inspection of the nodes and the API yields an observation (what was seen) and a diagnosis (the
likely causes). --watch repeats a lighter inspection, without a diagnosis.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click
from rich.console import Group
from rich.table import Table
from rich.text import Text

from labtool.cli.commands import _causes, _inventory, _labs, _saved
from labtool.cli.commands.list import summary as lab_state
from labtool.clients.kube import blank
from labtool.console import Console, escaped, table
from labtool.diagnosis import commands
from labtool.diagnosis.facts.observation import Baseline
from labtool.diagnosis.render import terminal
from labtool.diagnosis.root_cause.model import Diagnosis, count_faults
from labtool.diagnosis.saved.model import Inspection, Overview, Unfinished
from labtool.errors import UsageError
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.provision.providers import NodeAccess, Provider, removed
from labtool.verdict import Verdict
lazy from labtool.diagnosis import examine
lazy from labtool.diagnosis.facts import collect, summary
lazy from labtool.diagnosis.root_cause import health
lazy from labtool.diagnosis.saved import lab_baseline

_PAUSE_SECONDS = 1.0
_HEALTHY_STATES = frozenset({"running", "Ready", "ready", "leader", "follower", "UP", "-"})


@click.command(
    epilog="""\b
Examples:
  labtool status
  labtool status 3-master --json
  labtool status -i hosts.ini       read your own kubeadm cluster over SSH
  labtool status --save lab.json    also save the observation, for a ticket
  labtool status --from lab.json    read it later, without the cluster
  labtool status --baseline ok.json show what changed since it was healthy
  labtool status --watch            refresh until you press Ctrl-C"""
)
@click.argument("name", metavar="[LAB]", required=False)
@click.option(
    "--json", "as_json", is_flag=True, help="Print JSON (one line per update with --watch)."
)
@click.option("-w", "--watch", is_flag=True, help="Watch all components continuously.")
@click.option("--strict", is_flag=True, help="Exit with 1 instead of 4 if a part was not observed.")
@click.option(
    "--save",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Also save the redacted observation as a new file.",
)
@click.option(
    "--baseline",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Find what changed since this healthy observation of status --save.",
)
@_saved.from_option
@_inventory.options
@click.pass_obj
def command(  # noqa: PLR0913 - one for each option
    console: Console,
    /,
    name: str | None,
    *,
    as_json: bool,
    watch: bool,
    strict: bool,
    save: Path | None,
    baseline: Path | None,
    file: Path | None,
    **cluster: Any,
) -> int:
    """Show the status of each node and the likely cause of any failure.

    Exits with 0 if the cluster is healthy, with 1 if it has failed or is degraded, and with 4 if a
    part of it was not observed. With --watch, exits with 0.
    """
    if strict and watch:
        raise UsageError(
            "--strict cannot be combined with --watch, which reports no causes",
            next_step="labtool status --strict",
        )
    for option, value in (
        ("--inventory", cluster["inventory"]),
        ("--save", save),
        ("--baseline", baseline),
        ("--from", file),
    ):
        if watch and value:
            raise UsageError(f"--watch cannot be combined with {option}")
    if file and save:
        raise UsageError("--from cannot be combined with --save")
    healthy = _saved.read_baseline(baseline)
    if file:
        with _saved.reading(console, file, name, cluster) as saved:
            source = replace(saved, inspection=_saved.compared(saved.inspection, healthy, baseline))
            verdict = _show(console, source.inspection, source.diagnosis(), source, as_json=as_json)
        return _exit_code(verdict, strict=strict)

    topology, provider = _inventory.find(console, name, cluster)
    if watch:
        with suppress(KeyboardInterrupt):
            _watch(console, topology.name, as_json=as_json)
        return 0
    if save:
        _saved.require_savable(save, topology)
    elif blank.unjoined_hosts(topology, provider):
        # The lab's record expects a control plane on those hosts. The cluster itself does not.
        topology, provider = _inventory.discover(console, topology.name, cluster)
    with console.step("Inspect the nodes", summary=False):
        inspection, diagnosis = _inspect(
            topology,
            provider,
            healthy,
            is_complete=bool(save),
            needs_version=bool(save) or not as_json,
        )
    inspection = _saved.compared(inspection, healthy, baseline)
    verdict = _show(console, inspection, diagnosis, as_json=as_json)
    if save:
        _saved.save(console, save, inspection, provider)
    return _exit_code(verdict, strict=strict)


def _exit_code(verdict: Verdict, *, strict: bool) -> int:
    return min(verdict.exit_code, 1) if strict else verdict.exit_code


def _inspect(
    topology: Topology,
    provider: NodeAccess,
    healthy: Baseline | None,
    *,
    is_complete: bool,
    needs_version: bool,
) -> tuple[Inspection, Diagnosis]:
    """Observe and diagnose a cluster."""
    now = datetime.now(UTC).replace(microsecond=0)
    observation, has_cluster = examine.observe(topology, provider, healthy, is_complete=is_complete)
    if topology.is_lab and observation.api and observation.api.error:
        # Missing keys would explain the error, so raise that instead.
        lab.require_keys(topology)
    running = _with_running_version(topology, provider) if needs_version else topology
    unfinished = operations.unfinished(topology.name) if topology.is_lab else []
    overview = Overview(
        state=lab_state(topology, observation.states),
        kubernetes=running.versions.kubernetes,
        api_url=lab.published_api(running),
        removed=_removed_resources(topology, provider),
        unfinished=tuple(
            Unfinished(op.kind.value, op.description, op.resume_command) for op in unfinished
        ),
    )
    diagnosis = examine.conclude(topology, observation, provider, has_cluster=has_cluster)
    if not healthy:
        lab_baseline.keep(topology, observation, diagnosis)
    inspection = Inspection(now, overview, topology, observation, has_cluster)
    return inspection, examine.redacted(topology, diagnosis)


def _show(
    console: Console,
    inspection: Inspection,
    diagnosis: Diagnosis,
    source: _saved.Source | None = None,
    *,
    as_json: bool,
) -> Verdict:
    """Print the status, and return the verdict. It must read no lab's state."""
    topology, observation, overview = (
        inspection.topology,
        inspection.observation,
        inspection.overview,
    )
    _warn_about_lab(console, topology.name, overview)
    api = summary.api_state(topology, observation)
    if api == summary.NO_CLUSTER and topology.is_lab:
        console.info(f"next: {blank.init_command(topology)}")
    rows = _rows(topology, observation.states, summary.node_conditions(observation))
    result = health.assess(topology, observation, diagnosis)
    failures = ", ".join(summary.control_plane_failures(topology, observation))
    # A component is down, but the diagnosis does not say why.
    if failures and api == summary.READY and not diagnosis.causes:
        console.warn(f"{failures}; to find the cause, run: {commands.further_checks(topology)}")
    gaps = summary.not_observed(topology, observation)

    if as_json:
        status: dict[str, Any] = {
            "lab": topology.name,
            "health": result.verdict,
            "state": overview.state,
            "api": api,
            "nodes": rows,
        }
        unfinished = [
            {"kind": op.kind, "resume_command": op.resume_command} for op in overview.unfinished
        ]
        status |= {"unfinished": unfinished, "not_observed": gaps}
        status |= {"source": source.as_dict()} if source else {}
        console.data(status | asdict(diagnosis))
    else:
        _causes.show(console, topology, diagnosis.causes)
        console.show(_headline(topology.name, overview, api, count_faults(diagnosis.causes)))
        console.show(_table(rows))
        selector = _saved.selector(source.path) if source else topology.selector
        for line in terminal.note_lines(selector, diagnosis.notes):
            console.progress_line(line)
        if result.verdict is Verdict.HEALTHY and topology.is_lab:
            console.info(terminal.scope(topology.name))
        elif unchecked := [gap for gap in gaps if gap not in result.reason]:
            console.info(f"Not checked: {escaped('; '.join(unchecked))}")
        console.show(Text(escaped(result.verdict.summary(result.reason)), result.verdict.style))
    return result.verdict


def _with_running_version(topology: Topology, provider: NodeAccess) -> Topology:
    """Ask a lab for its version, because `kubeadm upgrade` does not change the recorded one."""
    if topology.is_lab and topology.creates_cluster:
        return blank.connect(topology, provider) or topology
    return topology


def _removed_resources(topology: Topology, provider: Any) -> str:
    missing = topology.has_containers and provider.removed(topology)
    return removed.describe(topology, missing) if missing else ""


def _warn_about_lab(console: Console, name: str, overview: Overview) -> None:
    if overview.removed:
        console.warn(f"{overview.removed}. next: labtool start {name}")
    for operation in overview.unfinished:
        console.warn(f"{operation.description}. next: {operation.resume_command}")


def _rows(
    topology: Topology, node_states: dict[str, str], nodes: dict[str, str]
) -> list[dict[str, Any]]:
    return [
        {
            "node": n.name,
            "role": n.role.value.replace("_", " "),
            "address": ",".join(n.addresses),
            "machine": node_states[n.name],
            "kubernetes": nodes.get(n.name, "-" if n not in topology.cluster_nodes else "unknown"),
        }
        for n in topology.nodes
    ]


def _headline(name: str, overview: Overview, api: str, faults: str = "") -> str:
    state = overview.state
    # Every other state already says that something is wrong.
    if faults and state == "running":
        state = f"running with {faults}"
    return (
        f"{name}: {state}, Kubernetes {overview.kubernetes}, API {overview.api_url} {escaped(api)}"
    )


def _table(rows: list[dict[str, Any]]) -> Table:
    return _grid(rows[0], ([str(value) for value in row.values()] for row in rows))


def _colored(text: str) -> Text:
    bad = {"missing", "NotReady", "not ready", "no answer", "no leader", "DOWN", "exited"}
    if text in _HEALTHY_STATES - {"-"}:
        return Text(text, style="green")
    return Text(text, style="red" if text in bad else "")


# -- --watch ------------------------------------------------------------------------------


def _watch(console: Console, name: str, *, as_json: bool) -> None:
    """Refresh the status until Ctrl-C is pressed or the lab is deleted."""
    with console.screen(plain=as_json) as show:
        while True:
            try:
                topology, provider = _labs.find(name)
            except UsageError:
                break
            status = _collect(topology, provider)
            if as_json:
                console.json_line(status)
            else:
                show(_render(topology, status))
            time.sleep(_PAUSE_SECONDS)
    console.info(f"Lab {name} was deleted.")


def _collect(topology: Topology, provider: Provider) -> dict[str, Any]:
    """Collect the current status for one update of `--watch`."""
    observation = collect.Observer(topology, provider).health()
    return {
        "time": time.strftime("%Y-%m-%dT%H:%M:%S%z"),
        "lab": topology.name,
        "state": lab_state(topology, observation.states),
        "doing": operations.lock_holder(topology.name),
        "api": summary.api_state(topology, observation),
        "unfinished": [op.as_dict() for op in operations.unfinished(topology.name)],
        "nodes": _rows(topology, observation.states, summary.node_conditions(observation)),
        "components": summary.components(topology, observation),
        "etcd": summary.members(topology, observation),
        "backends": summary.backends(topology, observation),
    }


def _render(topology: Topology, status: dict[str, Any]) -> Group:
    """Render one update of `--watch`."""
    operation = status["doing"]
    running = (
        f"labtool {' '.join(operation['command'])}, for {operation['seconds']:.0f} s"
        if operation
        else "none"
    )
    overview = Overview(status["state"], topology.versions.kubernetes, lab.published_api(topology))
    head = f"{status['time'][11:19]}  {_headline(topology.name, overview, status['api'])}"
    parts: list[Any] = [Text(head), Text(f"Running command: {running}")]
    parts += [
        Text(f"unfinished {op['kind']}. next: {op['resume_command']}", style="yellow")
        for op in status["unfinished"]
    ]
    parts += ["", _table(status["nodes"])]
    components = [
        (node, *(states.get(c, "?") for c in CONTROL_PLANE))
        for node, states in status["components"].items()
    ]
    members = [
        (node, m["role"], *_member_stats(m), ", ".join(m.get("errors", ())))
        for node, m in status["etcd"].items()
    ]
    parts += ["", _grid(("master", *CONTROL_PLANE), components)]
    parts += ["", _grid(("etcd", "role", "revision", "term", "MB", "alarms"), members)]
    for backend_table in _backend_tables(status["backends"]):
        parts += ["", backend_table]
    return Group(*parts)


def _backend_tables(states_by_balancer: dict[str, dict[str, str]]) -> Iterable[Table]:
    """Yield one table for all load balancers that report the same backend states."""
    balancers_by_rows: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for name, states in states_by_balancer.items():
        balancers_by_rows.setdefault(tuple(states.items()), []).append(name)
    for rows, names in balancers_by_rows.items():
        yield _grid((", ".join(names), "backend"), rows or [("-", "no answer")])


def _member_stats(member: dict[str, Any]) -> tuple[str, str, str]:
    if "revision" not in member:
        return "", "", ""
    return str(member["revision"]), str(member["term"]), f"{member['bytes'] / 1e6:.1f}"


def _grid(titles: Iterable[str], rows: Iterable[Iterable[str]]) -> Table:
    return table(titles, (map(_colored, row) for row in rows))
