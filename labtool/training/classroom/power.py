"""Stops and starts a student's lab. The clocks of its task and exam pause meanwhile."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from labtool.clients.kube import readiness
from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import lifecycle
from labtool.provision.providers import Provider
from labtool.training.classroom import batch, capacity, clocks, labs, record
from labtool.training.classroom.record import Classroom, Student
from labtool.training.scenarios import exam
from labtool.training.scenarios.exam import Examiner
from labtool.wait import poll

# The task may have broken the API server on purpose, so the wait for it is short.
_API_SECONDS = 60


def stop(name: str, student: Student, provider: Provider, console: Console) -> None:
    """Close a student's link, and stop their lab."""
    with labs.lock(name, student):
        stopped = record.read(name).student(student.lab).stopped or time.time()
        record.update_student(name, student.lab, stopped=stopped)
        with labs.without_commands(student.lab, console):
            topology = lab.find(student.lab)
            with _warn_on_error(console):
                clocks.pause(student.lab, stopped)
            if record.is_running(student.lab, provider):
                with _warn_on_error(console):
                    Examiner(topology, provider, console).record_progress()
            lifecycle.stop(topology, provider, console)


def starting(classroom: Classroom, provider: Provider, console: Console) -> batch.Operation:
    """Check this computer's limits for a class, and return the operation that starts its labs."""
    if not classroom.hosts:
        capacity.restore_limits([lab.find(s.lab) for s in labs.complete(classroom)], console)
    return batch.Operation(
        "Start the labs",
        lambda student: start(classroom.name, student, provider, console),
        ["class", "start", classroom.name, "--student"],
    )


def start(name: str, student: Student, provider: Provider, console: Console) -> None:
    """Start a student's lab and open their link, even if they have left the cluster broken."""
    with labs.lock(name, student):
        topology = lab.find(student.lab)
        has_task = any(o.kind is OperationKind.SCENARIO for o in operations.unfinished(student.lab))
        try:
            lifecycle.start(topology, provider, console, wait=not has_task)
        except WaitTimeoutError as error:
            console.warn(f"{error.what}. next: labtool status {student.lab}")
        if has_task and topology.creates_cluster:
            with console.step("Wait for the API server"):
                _wait_for_api(topology)
        if stopped := record.read(name).student(student.lab).stopped:
            with _warn_on_error(console):
                clocks.resume(name, student.lab, stopped)
            record.update_student(name, student.lab, stopped=0.0)
        if exam.is_running(student.lab):
            with _warn_on_error(console):
                Examiner(topology, provider, console).report_restart()


@contextmanager
def _warn_on_error(console: Console) -> Iterator[None]:
    """Keep a problem of a student's exam from blocking the stop or start of their lab."""
    try:
        yield
    except LabtoolError as error:
        console.warn(": ".join(filter(None, (error.what, error.cause))))


def _wait_for_api(topology: Topology) -> None:
    for _ in poll(_API_SECONDS * topology.patience, every=1):
        if readiness.api_servers_ready(topology):
            return
