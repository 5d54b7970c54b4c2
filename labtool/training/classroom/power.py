"""Stops and starts a student's lab. The clocks of its task and exam pause meanwhile."""

from __future__ import annotations

import time
from dataclasses import replace

from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import lifecycle
from labtool.provision.providers import Provider
from labtool.training.classroom import labs, record
from labtool.training.classroom.record import Student
from labtool.training.courses import attempts as course_attempts
from labtool.training.scenarios import attempts, exam


def stop(name: str, student: Student, provider: Provider, console: Console) -> None:
    """Close a student's link, and stop their lab."""
    with labs.lock(name, student):
        if not record.read(name).student(student.lab).stopped:
            record.update_student(name, student.lab, stopped=time.time())
        labs.wait_for_commands(student.lab, console)
        lifecycle.stop(lab.find(student.lab), provider, console)


def start(name: str, student: Student, provider: Provider, console: Console) -> None:
    """Start a student's lab and open their link, even if they have left the cluster broken."""
    with labs.lock(name, student):
        topology = lab.find(student.lab)
        provider.states(topology)  # without a Docker daemon, the clocks must stay paused
        if stopped := record.read(name).student(student.lab).stopped:
            try:
                _resume_clocks(student.lab, attempts.seconds_since(stopped))
            except LabtoolError as error:
                console.warn(error.what)
            record.update_student(name, student.lab, stopped=0.0)
        has_task = any(o.kind is OperationKind.SCENARIO for o in operations.unfinished(student.lab))
        try:
            lifecycle.start(topology, provider, console, wait=not has_task)
        except WaitTimeoutError as error:
            console.warn(f"{error.what}. next: labtool status {student.lab}")


def _resume_clocks(lab_name: str, pause: float) -> None:
    def later(began: float) -> float:
        return began and min(began + pause, time.time())

    if running := exam.current(lab_name):
        exam.save(lab_name, replace(running, began=later(running.began)))
    if attempt := attempts.current(lab_name):
        replace(attempt, began=later(attempt.began)).save(lab_name)
    elif course_attempts.current(lab_name):
        course_attempts.update(lab_name, lambda run: replace(run, began=later(run.began)))
