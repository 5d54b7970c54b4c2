"""Creates, resets and deletes the labs of a class.

Every lab is created separately, so it has its own CAs, keys, subnet and host ports. A lab that is
not recorded as ready was being created or deleted, so resuming deletes it and starts it again.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from labtool import paths
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.spec import downloads
from labtool.model.state import lab, operations
from labtool.operations import lifecycle
from labtool.operations.saves import catalog
from labtool.operations.saves.catalog import Save
from labtool.provision import providers
from labtool.provision.providers.docker import DockerProvider
from labtool.training.classroom import (
    batch,
    blueprint,
    capacity,
    clocks,
    course_copy,
    from_save,
    record,
)
from labtool.training.classroom.hosts import mirror
from labtool.training.classroom.record import Classroom, Student
from labtool.training.courses import catalog as course_catalog
from labtool.training.courses import lab_config
from labtool.training.scenarios import exam, failed_check, progress, score_history

# The server cancels a student's commands when their lab stops being ready. This covers the cleanup.
_CANCEL_SECONDS = 150


def check(planned: Classroom, console: Console) -> Sequence[Student]:
    """Return the students who lack a lab, after checking that those labs can be created.

    Raises:
        LabtoolError: the labs do not fit on the host, or a name is taken.
    """
    missing = without_lab(planned)
    provider = None if planned.hosts else DockerProvider()
    for student in missing:
        _require_free_name(planned.name, student, provider)
    if provider is None:  # each host checks its own capacity
        return missing
    # An incomplete lab is deleted first, which frees its memory.
    count = sum(not record.is_running(student.lab, provider) for student in missing)
    if count:
        spec = blueprint.lab_spec(planned.spec, missing[0].lab)
        capacity.require(spec, count, len(planned.students), console)
    return missing


def create(
    requested: Classroom,
    names: list[str],
    console: Console,
    save: Save | None = None,
    workers: int | None = None,
) -> Classroom:
    """Create a class, or add students to an existing one, and create the labs that it lacks.

    Args:
        requested: a new class without students, or an existing class.
        names: the students that the class should have. It keeps any others.
        console: receives progress.
        save: the save that the labs of a new class start from.
        workers: how many labs to create at a time. The default depends on the number of cores.
    """
    name = requested.name
    with class_lock(name):
        store_new(requested, save, console)
        classroom = record.update(name, lambda stored: stored.with_students(names))
        missing = without_lab(classroom)
        operation = batch.Operation(
            "Create the labs",
            lambda student: create_one(name, student, console),
            ["class", "create", name, "--checked", "--only"],
            retry=f"resume with labtool class create {name}",
            stop_on_error=True,
        )
        workers = workers or capacity.creation_workers(blueprint.lab_spec(classroom.spec, name))
        # The first lab may need downloads or builds, whose progress only this process can show.
        first = 0 if complete(classroom) or workers == 1 else 1
        batch.run(operation, missing[:first], console)
        batch.run(operation, missing[first:], console, workers)
    return record.read(name)


def store_new(requested: Classroom, save: Save | None, console: Console) -> None:
    """Store a class with its save and course, unless it exists. The caller must hold its lock."""
    name = requested.name
    if record.file(name).exists():
        return
    if save:
        from_save.keep(save, name, console)
    if requested.course_source:
        copy = course_copy.write(name, Path(requested.course_source))
        requested = requested.model_copy(update={"course": str(copy)})
    record.write(requested)


def create_one(name: str, student: Student, console: Console) -> None:
    """Create a student's lab, unless a reset has done so meanwhile."""
    with lock(name, student):
        if student.lab not in {other.lab for other in complete(record.read(name))}:
            _build(name, student, console)


def update_course(name: str, source: Path) -> None:
    """Replace the class's copy of its course. Running scenarios continue unchanged."""
    with class_lock(name):
        copy = course_copy.write(name, source)
        classroom = record.update_fields(name, course=str(copy), course_source=str(source))
        record.update_hosts(name, classroom.active_hosts, has_files=False)
        for student in classroom.students:
            if record.has_lab(name, student.lab):
                lab_config.remember(student.lab, copy)


def reset(name: str, student: Student, console: Console) -> None:
    """Replace a student's lab with a new one. Their progress, exam scores and saves are kept."""
    with lock(name, student):
        _build(name, record.read(name).student(student.lab), console)


def saves_and_scores(name: str, students: Sequence[Student]) -> list[str]:
    """Describe the saves, scores and progress that are deleted with these students' labs."""
    labs = [student.lab for student in students if _owns_data(name, student)]
    saves = [f"{lab_name}/{save}" for lab_name in labs for save in catalog.names(lab_name)]
    saves += [f"{s.lab}/{save}" for s in students for save in mirror.state(name, s.lab).saves]
    examined = [name for name in labs if score_history.files(name) or exam.is_running(name)]
    solvers = [name for name in labs if progress.own_file(name).exists() and progress.solved(name)]
    groups = {"saves": saves, "the exam scores of": examined, "the solved tasks of": solvers}
    return [f"{title} {', '.join(items)}" for title, items in groups.items() if items]


def remove(name: str, student: Student, console: Console) -> None:
    """Delete a student with their lab, link, saves, scores and progress."""
    with class_lock(name), lock(name, student):
        _delete_data(name, student, console)
        record.update(name, lambda classroom: classroom.without(student.lab))


def delete(name: str, console: Console) -> None:
    """Delete a class with its labs and links, and its students' saves, scores and progress."""
    with class_lock(name), ExitStack() as locks:
        students = record.read(name).students
        for student in students:
            locks.enter_context(lock(name, student))
        for student in students:
            _delete_data(name, student, console)
        shutil.rmtree(record.directory(name))


def _owns_data(name: str, student: Student) -> bool:
    """Return whether the saves and scores under a lab's name are the student's."""
    was_deleted = bool(student.builds) and student.lab not in lab.directory_names()
    return was_deleted or record.has_lab(name, student.lab)


def _delete_data(name: str, student: Student, console: Console) -> None:
    record.update_student(name, student.lab, ready=False)
    owns_data = _owns_data(name, student)
    if record.has_lab(name, student.lab):
        _delete_lab(student.lab, DockerProvider(), console, keep_score=False)
    if owns_data:
        catalog.remove_all(student.lab)
        shutil.rmtree(score_history.directory(student.lab), ignore_errors=True)
    elif student.lab in lab.directory_names():
        console.warn(f"lab {student.lab} was kept, because the class did not create it")
    if progress.own_file(student.lab).exists():
        progress.challenges_file(student.lab).unlink(missing_ok=True)
    progress.own_file(student.lab).unlink(missing_ok=True)
    failed_check.clear(student.lab)
    clocks.forget(name, student.lab)
    mirror.forget(name, student.lab)


def complete(classroom: Classroom) -> Sequence[Student]:
    """Return the students who have a lab."""
    name = classroom.name
    return [s for s in classroom.students if s.ready and (s.host or record.has_lab(name, s.lab))]


def without_lab(classroom: Classroom) -> Sequence[Student]:
    """Return the students who lack a lab."""
    others = complete(classroom)
    return [student for student in classroom.students if student not in others]


def class_lock(name: str) -> AbstractContextManager[object]:
    """Keep other commands from adding or removing students."""
    return record.lock(name, "create", f"class {name} is being created or changed")


def lock(name: str, student: Student, seconds: float = 1) -> AbstractContextManager[object]:
    """Keep other class commands from replacing, stopping or starting a student's lab."""
    problem = f"another class command is changing lab {student.lab}"
    return record.lock(name, student.lab, problem, seconds)


def _require_free_name(name: str, student: Student, provider: DockerProvider | None) -> None:
    """Reject a lab name that is in use outside the class, which would hand that lab out."""
    lab_name, advice = student.lab, "use another class name"
    if provider:
        providers.reject_other_users_lab(lab_name, provider, advice)
    if record.has_lab(name, lab_name):
        return
    if lab_name in {*(provider.names() if provider else ()), *lab.directory_names()}:
        raise UsageError(
            f"lab {lab_name} already exists, and is not part of class {name}",
            next_step=f"{advice}, or labtool delete {lab_name}",
        )
    if student.builds:  # any saves and scores are from the student's previous lab
        return
    if score_history.files(lab_name):
        raise UsageError(
            f"an earlier lab named {lab_name} still has exam scores",
            next_step=f"{advice}, or move {score_history.directory(lab_name)} elsewhere",
        )
    if catalog.names(lab_name):
        raise UsageError(
            f"an earlier lab named {lab_name} still has saves",
            next_step=f"{advice}, or delete them: labtool saves list {lab_name}",
        )


def _build(name: str, student: Student, console: Console) -> None:
    """Create a student's lab from the start. The caller must hold the student's lock."""
    classroom, provider = record.read(name), DockerProvider()
    _require_free_name(name, student, provider)
    spec = blueprint.lab_spec(classroom.spec, student.lab)
    spec = spec.model_copy(update={"lock": classroom.lock})
    downloads.use(spec.downloads)
    # On another host of a class (`share`), the course's images must come from that host's Docker.
    if classroom.share and classroom.course and not classroom.save:
        course = course_catalog.load(Path(classroom.course))
        images = lab_config.obtain_images(course, console, pull=not classroom.no_pull)
        spec = spec.model_copy(update={"images": tuple(dict.fromkeys((*spec.images, *images)))})
    record.update_student(name, student.lab, ready=False)
    resume = f"labtool class create {name}"
    try:
        if record.has_lab(name, student.lab):
            _delete_lab(student.lab, provider, console, keep_score=True)
        record.claim_lab(name, student.lab)
        topology = lifecycle.create(spec, console).topology
        if classroom.course:
            lab_config.remember(student.lab, Path(classroom.course))
        if classroom.save:
            from_save.copy_into(name, topology, provider, console)
    except LabtoolError as error:
        error.next_step = "; then ".join(filter(None, (error.next_step, f"resume with {resume}")))
        raise
    except KeyboardInterrupt as error:
        raise KeyboardInterrupt(f"resume with {resume}") from error
    # Without a file of their own, the student's progress would be added to the trainer's.
    file = progress.own_file(student.lab)
    if not student.builds or not file.exists():
        paths.private_dir(file.parent)
        paths.write_private(file, b"{}")
    record.update_student(name, student.lab, ready=True, stopped=0.0, builds=student.builds + 1)


@contextmanager
def without_commands(lab_name: str, console: Console) -> Iterator[None]:
    """Wait for the commands that are running in a lab, and keep an exam from being graded."""
    with ExitStack() as held:
        with console.step(f"Wait for the commands in {lab_name}", summary=False):
            held.enter_context(exam.lock(lab_name, _CANCEL_SECONDS))
            with operations.lock(lab_name, operations.ALL_KINDS, _CANCEL_SECONDS):
                pass  # `lifecycle` would wait only briefly for this lock
        yield


def _delete_lab(
    lab_name: str, provider: DockerProvider, console: Console, *, keep_score: bool
) -> None:
    with without_commands(lab_name, console):
        pass  # grading takes the exam's lock itself
    if keep_score:
        score_history.store_unfinished(lab_name, console, provider)
    lifecycle.delete(lab_name, [provider], console)
