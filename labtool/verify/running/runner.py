"""Runs the suite in a child process, then the user's own tests, and shows rows as they end.

Nothing of the user's own pytest set-up, configuration or working directory matters to the suite.
"""

from __future__ import annotations

import contextlib
import math
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from filelock import FileLock, Timeout
from rich.text import Text

from labtool import paths
from labtool.console import Console, Step
from labtool.errors import LabBusyError
from labtool.plan.topology import Topology
from labtool.verify import check_registry
from labtool.verify.causes import diagnosis, facts, words
from labtool.verify.causes.model import Facts, Machine
from labtool.verify.cluster import discovery
from labtool.verify.model import Row, VerifyError
from labtool.verify.results import Failure, Report, Result
from labtool.verify.running import child, report
from labtool.verify.running.user_tests import UserTests, is_path

_SUITE = Path(__file__).parents[1] / "suite"
_ID_WIDTH = 46
# Nothing of the user's own: neither configuration nor plugins.
_ARGUMENTS = (
    *("-p", "labtool.verify.running.plugin", "-p", "no:cacheprovider", "-p", "no:faulthandler"),
    *("--assert=plain", "--import-mode=importlib", "--tb=short", "-q"),
    *("--rootdir=.", "--noconftest", f"--config-file={_SUITE / 'pytest.ini'}"),
)
# Longer than any run can take: each row and each wait has its own, shorter, end.
CHILD_SECONDS = 240.0
# As many as one core carries while verify's pods start on all of them.
MACHINES_A_CORE = 4
# How many sets of objects (resources.manifests) a machine that needs no patience carries.
SETS_AT_ONCE = 30
# These have no pods, and so burden none.
WEIGHTLESS = frozenset({"node-ports"})


def run(  # noqa: PLR0913 - one for each option of the command
    topology: Topology,
    selection: Sequence[str],
    console: Console,
    report_dir: Path | None = None,
    also: Sequence[str] = (),
    *,
    every: bool = False,
) -> Report:
    """Prove a lab.

    Args:
        topology: the lab.
        selection: areas, ids, nodes or files of the user's; every check of ours if empty.
        console: where rows are shown as they end.
        report_dir: where JUnit XML, JSON and HTML are written, if anywhere.
        also: folders and files with tests of the user's, run besides.
        every: whether each row is shown as it ends, and each failure in full.

    Raises:
        UsageError: the selection matches nothing.
        VerifyError: the suite could not be run.
        LabBusyError: another verify is at work on this lab.
    """
    chosen = choose(topology, selection, also)
    topology = chosen.topology
    rows = chosen.rows
    portions = _portions(rows, topology.patience)
    topology = _patient(topology, os.cpu_count() or 1)
    began, started = time.monotonic(), datetime.now(UTC)
    seen = _Seen(console, len(rows), every=every)
    with alone(topology.name), console.step(f"Verify {topology.name}", leaves=False) as step:
        off = facts.machines(topology)
        for portion in portions:
            for event in _events(topology, portion, off, console):
                seen.take(event, portion, step)
        for tests in chosen.tests:
            for result in tests.run(topology, chosen.nodes, _off(off)):
                seen.add(result)
    results = _in_order(seen.results, rows)
    done = Report(
        lab=topology.name,
        kubernetes=topology.versions.kubernetes,
        started=started.isoformat(timespec="seconds"),
        seconds=round(time.monotonic() - began, 1),
        results=results,
        **_explained(topology, results, replace(seen.facts, machines=off)),
    )
    if report_dir is not None:
        done = replace(done, files=tuple(str(p) for p in report.write(done, report_dir)))
    report.summarise(done, console, every=every)
    if seen.held_again:
        console.say(f"   passed on retry: {report.listing(seen.held_again)}")
    return done


@dataclass(frozen=True, slots=True)
class Choice:
    """The checks and tests that are run.

    Attributes:
        topology: the lab as checks expect it.
        rows: of our own checks.
        tests: of the user's.
        nodes: the nodes that were named; the user's tests are limited to these, if any.
    """

    topology: Topology
    rows: tuple[Row, ...]
    tests: tuple[UserTests, ...]
    nodes: tuple[str, ...]


def choose(topology: Topology, selection: Sequence[str], also: Sequence[str]) -> Choice:
    """What the words of the command line mean; a file of the user's alone runs none of ours.

    Raises:
        UsageError: a word matches nothing.
    """
    if topology.blank:
        topology = discovery.as_built(topology)
    files = [word for word in selection if is_path(word)]
    words = [word for word in selection if not is_path(word)]
    names = [node.name for node in topology.nodes]
    every = check_registry.rows(topology) if words or not files else ()
    return Choice(
        topology,
        check_registry.select(every, words),
        tuple(UserTests.find(path) for path in (*files, *also)),
        tuple(word for word in words if word in names),
    )


def _explained(topology: Topology, results: Sequence[Result], known: Facts) -> dict[str, Any]:
    """What is wrong, and what still holds where something is down."""
    if not any(result.failure for result in results):
        return {}
    on = tuple(node for node in topology.nodes if node.name not in known.machines)
    lost = facts.machines(replace(topology, nodes=on))  # meanwhile
    known = replace(known, machines={**known.machines, **lost}, load=facts.load(topology))
    checks = {check.name: check for check in check_registry.checks()}
    causes = diagnosis.find(topology, checks, results, known)
    return {"causes": causes, "holds": words.holds(topology, results), "facts": known}


def _portions(rows: Sequence[Row], patience: int) -> list[list[Row]]:
    """The rows in portions that share objects: slow machines get their pods a few at a time."""
    most = max(SETS_AT_ONCE // patience, 3)
    portions: list[list[Row]] = []
    for row in sorted(rows, key=lambda row: sorted(row.check.uses, reverse=True)):
        both = [*portions[-1], row] if portions else []
        if both and len({n for each in both for n in each.check.uses} - WEIGHTLESS) <= most:
            portions[-1] = both
        else:
            portions.append([row])
    return portions


def _patient(topology: Topology, cores: int) -> Topology:
    """The same lab, with longer waits where many machines share this one's cores."""
    if topology.over_ssh:
        return topology
    crowd = math.ceil(len(topology.nodes) / (MACHINES_A_CORE * cores))
    return replace(topology, spec={**topology.spec, "patience": topology.patience * crowd})


@contextlib.contextmanager
def alone(name: str) -> Iterator[None]:
    """Two at a time would remove each other's objects."""
    lock = FileLock(paths.private_dir(paths.labs_dir()) / f".{name}.verify.lock", timeout=1)
    try:
        lock.acquire()
    except Timeout as error:
        raise LabBusyError(
            f"another `labtool verify` is running on lab {name}",
            next_step="wait for it to finish, or stop it",
        ) from error
    try:
        yield
    finally:
        lock.release()


def _in_order(results: Sequence[Result], rows: Sequence[Row]) -> tuple[Result, ...]:
    place = {row.id: number for number, row in enumerate(rows)}
    # The user's own follow, in the order in which they ended.
    return tuple(sorted(results, key=lambda result: place.get(result.id, len(place))))


class _Seen:
    """What the child reports, taken down and shown.

    Args:
        console: where it is shown.
        total: how many rows there are.
        every: whether each is shown as it ends.
    """

    def __init__(self, console: Console, total: int, *, every: bool) -> None:
        self.results: list[Result] = []
        self.facts = Facts()
        self._doubted: list[str] = []
        self._console = console
        self._total = total
        self._every = every

    @property
    def held_again(self) -> list[str]:
        """The rows that failed first, and held when they were tried again."""
        held = {result.id for result in self.results if result.passed}
        return [row for row in self._doubted if row in held]

    def take(self, event: dict[str, Any], rows: Sequence[Row], step: Step) -> None:
        """Take down one event."""
        if event["event"] == "left":
            self._console.say(f"   {event['what']}")
        if event["event"] == "changed":
            sets = {**self.facts.changed, **event["sets"]}
            self.facts = Facts(changed=sets, changers=tuple(event["by"]))
        if event["event"] == "doubted":
            self._doubted += event["rows"]
            step.update(f"retrying failed checks: {report.listing(event['rows'])}")
        if event["event"] == "result":
            self._result(event, next(r for r in rows if r.id == event["id"]))
            step.update(f"{len(self.results)} of {self._total} checks")

    def _result(self, event: dict[str, Any], row: Row) -> None:
        failure = Failure(**event["failure"]) if event["failure"] else None
        self.add(Result.of(row, event["seconds"], failure))

    def add(self, result: Result) -> None:
        """Take down how a row or a test of the user's went."""
        self.results.append(result)
        if self._every:
            self._console.progress_line(_line(result))


def _line(result: Result) -> Text:
    mark, style = ("✗", "bold red") if result.failure else ("✓", "green")
    if result.skipped:
        mark, style = "-", "dim"
    line = Text(f" {mark} ", style=style)
    line.append(f"{result.id:<{_ID_WIDTH}} ", style="bold red" if result.failure else "default")
    line.append(f"{result.seconds:5.1f} s", style="dim")
    if result.failure:
        line.append(f"  {result.failure.what}", style="default")
    if result.skipped:
        line.append(f"  skipped: {result.skipped}", style="dim")
    return line


def _off(machines: Mapping[str, Machine]) -> dict[str, str]:
    """What is said of machines on which nothing can be tried, by node."""
    return {node: f"is {words.state_word(machine)}" for node, machine in machines.items()}


def _events(
    topology: Topology, rows: Sequence[Row], off: Mapping[str, Machine], console: Console
) -> Iterator[child.Event]:
    """Run the suite; what it reports, as it reports it."""
    modules = dict.fromkeys(row.check.module.rpartition(".")[2] for row in rows)
    suite = child.Pytest(
        arguments=[*_ARGUMENTS, *(str(_SUITE / f"{module}.py") for module in modules)],
        order={
            "topology": topology.as_dict(),
            "rows": [row.id for row in rows],
            "off": _off(off),
        },
        environment={"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONWARNINGS": "ignore"},
        seconds=CHILD_SECONDS * topology.patience,
        on_interrupt=lambda: console.say("   deleting the test objects"),
    )
    ended = yield from suite.run()
    if ended.code not in {0, 1}:
        raise VerifyError(
            "failed to run the checks",
            cause=ended.output,
            next_step=f"labtool status {topology.name}",
        )
