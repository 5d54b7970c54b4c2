"""Students, links, courses, stops and exams of a class whose labs have no containers."""

from __future__ import annotations

import csv
import io
import json
import os
import random
import time
from dataclasses import replace

import click
import pytest

from labtool import paths
from labtool.cli.commands import _class_serve
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError, WaitTimeoutError
from labtool.operations import lifecycle
from labtool.preflight.findings import Level
from labtool.training.classroom import (
    batch,
    capacity,
    clocks,
    course_copy,
    exams,
    record,
    roster,
    scores,
    tasks,
)
from labtool.training.classroom import power as class_power
from labtool.training.classroom.record import Address, Classroom, Student
from labtool.training.courses import catalog, loader
from labtool.training.scenarios import attempts, exam, failed_check, progress, score_history
from tests.helpers.class_material import SCENARIO, students, write_course
from tests.helpers.plans import plan


def names_and_labs(run):
    return [(row["student"], row["lab"]) for row in students(run)]


@pytest.fixture
def named(run, tmp_path):
    (file := tmp_path / "names").write_text("Anna\nBoris\nStudent 4\n")
    run("create", "k8s", "1-node", "--students", file)
    record.update_fields("k8s", origin="http://127.0.0.1:8800")


def test_number_of_students_includes_the_named_ones(run, host, named):
    assert "Creating 1 lab, for Student 5." in run("create", "k8s", "--students", 4).err
    assert "stay in the class: Student 5" in run("create", "k8s", "--students", 3).err
    assert host.created == ["k8s-1", "k8s-2", "k8s-3", "k8s-4"]


def test_class_asks_in_a_terminal_before_it_creates_labs(run, host, named, monkeypatch):
    questions = []

    def decline(question, **_):
        questions.append(question)
        raise click.Abort

    monkeypatch.setattr(Console, "interactive", True)
    monkeypatch.setattr(click, "confirm", decline)
    run("create", "k8s", "--students", 5, code=130)
    run("add", "Chen", code=130)
    run("create", "k8s")
    assert questions == ["Create 2 labs, for Student 5, Student 6?", "Create 1 lab, for Chen?"]
    assert len(host.created) == len(record.read("k8s").students) == 3


def test_removed_students_lab_name_and_data_do_not_pass_to_the_next(run, named):
    progress.record("service-refuses", 9, 0, "k8s-3")
    failed_check.record("k8s-3", str, "")
    score_history.store(exam.Exam(1, 5, (SCENARIO,)), "k8s-3", "en")
    question = "1 lab (including the exam scores of k8s-3 and the solved tasks of k8s-3)"
    assert question in " ".join(run("remove", "student 4", code=2).err.split())
    run("remove", "student 4", "--yes")
    run("remove", "k8s", "k8s-1", "--yes")
    assert not [path for path in paths.state_dir().rglob("*k8s-3*") if path.suffix != ".lock"]
    link = run("add", "  Chen   Li ").out
    assert link.strip().endswith(record.read("k8s").student("Chen Li").token)
    assert names_and_labs(run) == [("Boris", "k8s-2"), ("Chen Li", "k8s-4")]


@pytest.mark.parametrize("name", ["ANNA", "a\x1b[2J", "x" * 101, "caf\udce9"])
def test_class_add_rejects_a_repeated_or_invalid_name(run, host, named, name):
    assert "name" in run("add", name, code=2).err
    assert len(record.read("k8s").students) == len(host.created) == 3


def test_interrupted_class_add_resumes(run, host, named):
    host.fail_at = "k8s-4"
    run("add", "Chen", code=130)
    host.fail_at = ""
    run("add", "Chen")
    assert [row["state"] for row in students(run)] == ["running"] * 4


@pytest.mark.parametrize(
    ("options", "replaced"),
    [
        (["--replace=boris"], [2]),
        (["--replace-trainer", "--replace", "k8s-1"], [0, 1]),
        (["--replace-all"], [0, 1, 2, 3]),
    ],
)
def test_links_are_replaced_without_touching_a_lab(run, host, named, options, replaced):
    old = run("links").out.splitlines()
    printed = run("links", *options).out.splitlines()
    new = run("links").out.splitlines()
    assert [index for index in range(4) if old[index] != new[index]] == replaced
    assert printed == [new[index] for index in replaced]
    assert len(host.created) == 3
    run("links", "--replace-trainer", "--replace=nobody", code=2)
    assert run("links").out.splitlines() == new


def test_class_serve_remembers_its_options_until_listen_is_given(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("crt", "key", "new"):
        (tmp_path / name).touch()
    stored = Address(
        listen="::", host="a.example", tls_cert=tmp_path / "crt", tls_key=tmp_path / "key"
    )
    classroom = Classroom(name="k8s", spec={}, origin="https://a.example:8800", address=stored)
    assert _class_serve._address(classroom, {"listen": None}) == stored
    renewed = _class_serve._address(classroom, {"tls_cert": type(tmp_path)("new")})
    assert (renewed.host, renewed.tls_cert) == ("a.example", tmp_path / "new")
    assert _class_serve._address(classroom, {"listen": "127.0.0.1"}) == Address(listen="127.0.0.1")
    (tmp_path / "key").unlink()
    with pytest.raises(UsageError, match="key, which no longer exists"):
        _class_serve._address(classroom, {})
    with pytest.raises(UsageError, match="its options are unknown"):
        _class_serve._address(classroom.model_copy(update={"address": None}), {})


@pytest.fixture
def power(monkeypatch):
    """Records the labs that are stopped and started. The first one never becomes ready."""
    calls = []

    def start(topology, *_, wait):
        calls.append((topology.name, wait))
        if topology.name == "k8s-1":
            raise WaitTimeoutError("lab k8s-1 was not ready")

    monkeypatch.setattr(lifecycle, "stop", lambda topology, *_: calls.append(topology.name))
    monkeypatch.setattr(lifecycle, "start", start)
    monkeypatch.setattr(exam.Examiner, "record_progress", lambda _: None)
    monkeypatch.setattr(class_power, "_wait_for_api", lambda _: None)
    monkeypatch.setattr(capacity, "restore_limits", lambda labs, _: calls.append(len(labs)))
    return calls


def test_clocks_pause_while_the_class_is_stopped(run, named, power, monkeypatch):
    now = time.time()
    attempts.Attempt(SCENARIO, "shop", began=now - 60).save("k8s-2")
    exam.save("k8s-2", exam.Exam(1, 5, (SCENARIO,), began=now - 60))
    failed_check.record("k8s-2", str, "")
    attempts.Attempt(SCENARIO, "shop", began=now - 60).save("k8s-3")
    failed_check.record("k8s-3", str, "")
    run("stop")
    assert {row["state"] for row in students(run)} == {"stopped"}
    assert "labtool class start k8s" in run("assign", "tour/1", code=2).err
    monkeypatch.setattr(time, "time", lambda: now + 20_000)
    run("stop", "--student=Boris")
    in_exam, in_scenario = (row["current"] for row in students(run)[1:])
    assert 60 <= in_exam["seconds"] < 90
    assert 60 <= in_scenario["seconds"] < 90
    assert not in_scenario["failing"]["stuck"]
    assert exam.overview(exam.require("k8s-2"), "en")["seconds_left"] > 210
    monkeypatch.setattr(time, "time", lambda: now + 50_000)
    assert "warning: lab k8s-1 was not ready" in run("start").err
    assert power[4:] == [3, ("k8s-1", True), ("k8s-2", False), ("k8s-3", False)]
    assert {row["state"] for row in students(run)} == {"running"}
    assert 60 <= exam.current("k8s-2").seconds < 90
    assert attempts.current("k8s-2").began == exam.current("k8s-2").began
    assert failed_check.current("k8s-2").since > now + 49_900


def test_student_is_stuck_after_three_failures_of_one_check(run, named):
    attempts.Attempt(SCENARIO, "shop", began=time.time()).save("k8s-1")
    for claim, stuck in zip("abbb", (False, False, False, True), strict=True):
        failed_check.record("k8s-1", f"{claim} in {{}}".format, "no\x1b[2J pods")
        assert students(run)[0]["current"]["failing"]["stuck"] is stuck
    assert students(run)[0]["current"]["failing"]["detail"] == "no pods"
    assert "STUCK: b in ru (3 times)" in run("status", "--lang=ru").out
    failed_check.record("other", str, "")
    assert failed_check.current("other") is None


def test_class_assign_names_the_unsolved_work_that_it_would_reset(run, named, monkeypatch):
    started = []
    monkeypatch.setattr(tasks, "end", lambda topology, *_: topology)
    monkeypatch.setattr(tasks.play, "start", lambda topology, *_: started.append(topology.name))
    other = str(paths.asset("scenarios") / "job-never-completes")
    attempts.Attempt(other, "shop", began=1).save("k8s-1")
    attempts.Attempt(SCENARIO, "shop", began=1).save("k8s-2")
    attempts.Attempt(SCENARIO, "shop", began=1, solved=2).save("k8s-3")
    assert "open tasks of Boris," in run("assign", "job-never-completes", code=2).err
    assert "does not support tour/quorum" in run("assign", "tour/quorum", "--yes", code=2).err
    assert "similar names" in run("assign", "job-never", code=2).err
    assert not started
    run("assign", "job-never-completes", "--yes")
    assert started == ["k8s-2", "k8s-3"]


@pytest.mark.parametrize("git", ["", "repo/.git", "repo/course/.git", "repo/course/a/.git"])
@pytest.mark.parametrize("part", ["", "first"])
def test_copy_of_a_course_has_the_same_scenarios_and_ids(tmp_path, git, part):
    source = write_course(tmp_path / "repo/course") / part
    if git:
        (tmp_path / git / "objects").mkdir(parents=True)
    copy = course_copy.write("k8s", source)
    original, copied = (catalog.load(root).scenarios for root in (source, copy))
    assert [(s.id, s.pages) for s in copied] == [(s.id, s.pages) for s in original] != []
    assert course_copy.changes(copy, source) == []
    assert not list(record.directory("k8s").rglob("objects"))


def test_course_of_a_class_changes_only_on_request(run, tmp_path):
    source = write_course(tmp_path / "course")
    run("create", "k8s", "--for", source, "--students", 1, "--yes")
    first = tasks.find(record.read("k8s"), str(source / "first"))
    progress.record(first.id, 60, 0, "k8s-1", str(first.directory))
    assert "up to date" in run("create", "k8s", "--update-course").err
    (source / "first/check.sh").write_text("rm -rf /")
    (source / "b/task/index.json").unlink()
    run("create", "k8s", "--for", source, "--students", 2)
    declined = run("create", "k8s", "--update-course", code=2)
    assert declined.out == "changed first/check.sh\nremoved b/task/index.json\n"
    assert tasks.find(record.read("k8s"), "first") == first
    source.rename(moved := tmp_path / "moved")
    assert tasks.find(record.read("k8s"), first.id) == first
    (moved / "first/v.sh").unlink()
    (moved / "first/v.sh").write_text("false")
    run("create", "k8s", "--update-course", "--for", moved, "--yes")
    assert tasks.find(record.read("k8s"), "first").pages[0].verify.text == "false"


def test_class_without_a_copy_keeps_its_progress_when_it_gets_one(run, tmp_path):
    source = write_course(tmp_path / "course")
    run("create", "k8s", "--for", source, "--students", 1, "--yes")
    record.update_fields("k8s", course=str(source), course_source="")
    for name in ("a/task", "first"):
        progress.record(loader.load(source / name).id, 60, 0, "k8s-1", str(source / name))
    before = run("status", "--json").out
    run("create", "k8s", "--update-course", "--yes")
    assert record.read("k8s").course != str(source)
    assert run("status", "--json").out == before


def test_oversized_course_is_rejected_and_the_old_copy_stays(tmp_path):
    copy = course_copy.write("k8s", source := write_course(tmp_path / "course"))
    with (source / "video").open("wb") as file:
        file.truncate(3 << 30)
    with pytest.raises(UsageError, match="2 GiB"):
        course_copy.write("k8s", source)
    assert len(catalog.load(copy).scenarios) == 3


@pytest.fixture
def examined(run, named, monkeypatch):
    """A class in an exam whose tasks are not set up on nodes."""

    def begin_task(examiner, running):
        return exam.save(examiner.lab, replace(running, began=time.time()))

    monkeypatch.setattr(exam.Examiner, "begin_task", begin_task)
    monkeypatch.setattr(exam.Examiner, "finish", lambda examiner: exam.current(examiner.lab))
    run("exam", "start", "--tasks=3", "--student=Anna", "--student=Boris")


def exam_states(run, *options):
    return [s["state"] for s in json.loads(run("exam", "scores", "--json", *options).out)["scores"]]


def test_late_student_gets_the_same_exam_and_nobody_starts_twice(run, examined):
    first = exam.current("k8s-1")
    run("exam", "end", "--student=Boris", "--yes")
    assert exam_states(run) == ["in progress", "finished", "not started"]
    for command in (("exam", "start", "--tasks=4"), ("assign", "tour/1")):
        assert "is taking an exam" in run(*command, code=2).err
    run("exam", "start", "--tasks=3")
    assert exam_states(run) == ["in progress", "finished", "in progress"]
    assert exam.current("k8s-1") == first == replace(exam.current("k8s-3"), began=first.began)
    assert "End the exam of Anna, Student 4?" in run("exam", "end", code=2).err
    assert run("exam", "end", "--yes").out.count("0%") == 3
    assert record.read("k8s").open_exam is None
    run("exam", "start", "--student=Boris", "--yes")
    assert exam_states(run) == ["finished", "in progress", "finished"]
    assert exam.current("k8s-2").tasks == first.tasks


def test_retake_replaces_a_final_exam_that_no_server_has_cleaned_up(run, examined):
    exams.keep_grades(["k8s-1"])
    run("exam", "start")
    assert exam.require("k8s-1").final
    run("exam", "start", "--student=Anna")
    assert not exam.require("k8s-1").final


def test_stopped_or_damaged_lab_does_not_keep_the_others_from_being_graded(run, examined):
    run("exam", "start")
    record.update_student("k8s", "k8s-1", stopped=1.0)
    (paths.lab_dir("k8s-3") / "exam.json").write_text("")
    assert "is damaged" in students(run)[2]["problem"]
    assert "are stopped: Anna" in run("exam", "end", "--yes", code=1).err
    assert exam_states(run) == ["in progress", "finished", "unreadable"]


def test_class_stop_waits_until_an_exam_is_graded(run, examined, power, monkeypatch):
    monkeypatch.setattr("labtool.training.classroom.labs._CANCEL_SECONDS", 0.1)
    with exam.lock("k8s-1"):
        assert "another exam command" in run("stop", "--student=Anna", code=1).err
    assert not power


def test_scores_are_those_of_the_selected_exam_only(run, examined):
    own = exam.current("k8s-1")
    grade = exam.TaskGrade(own.tasks[0], 1, 3, 9.0)
    exam.save("k8s-1", replace(own, results=(grade,)))
    run("reset", "Anna", "--yes")
    run("exam", "end", "--yes")
    score_history.store(replace(own, seed=own.seed + 1), "k8s-1", "en")  # her own practice
    assert [*scores.read(record.read("k8s")).scores[0].points.values()] == [1, 0, 0]
    run("exam", "start", "--student=Student 4", f"--seed={own.seed + 2}")
    assert exam_states(run) == ["not started", "not started", "in progress"]
    assert exam_states(run, "--number=1") == ["finished", "finished", "not started"]
    score_history.files("k8s-2")[0].write_text("{")
    assert exam_states(run, "--number=1") == ["finished", "unreadable", "not started"]
    assert "only 2 of 3" in run("exam", "scores", "--number=3", code=2).err


def test_outage_of_the_server_costs_no_exam_time_or_points(examined, host):
    clocks.note_served("k8s", "k8s-1", host.provider)
    own = exam.save("k8s-1", replace(exam.current("k8s-1"), began=time.time() - 1000))
    assert exams.running("k8s-1", record.read("k8s").open_exam) == own
    clocks.note_served("k8s", "k8s-1", host.provider)
    assert exam.current("k8s-1") == own
    os.utime(record.directory("k8s") / ".k8s-1.served", (0, time.time() - 900))
    for _ in range(2):
        clocks.note_served("k8s", "k8s-1", host.provider)
        assert 99 < exam.current("k8s-1").seconds < 130
    overdue = replace(own, spent=own.minutes * 60)
    assert (overdue.late, replace(overdue, supervised=False).late) == (False, True)


def test_any_student_name_stays_one_text_cell_in_the_csv():
    rng = random.Random(74)  # noqa: S311
    names = ["".join(rng.choices("=+-@1a Я,;\"'＝(", k=rng.randint(1, 6))) for _ in range(500)]  # noqa: RUF001
    names = [roster.clean(name) for name in names if name.strip()] + ["True", "March 5"]
    rows = tuple(scores.Score(n, "k8s-1", "finished", 50, None, 3, "", {"a": 2}) for n in names)
    text = scores.as_csv(scores.Results(1, "cka", 7, open=False, tasks=("a", "b"), scores=rows))
    assert text.startswith('\ufeff"student"')
    _, *parsed = csv.reader(io.StringIO(text[1:]))
    for name, row in zip(names, parsed, strict=True):
        assert row[0] == (name if name[0] in "aЯ" else f"'{name}")
        assert row[1:] == ["k8s-1", "finished", "50", "", "3", "", "2", ""]


def test_cpu_check_warns_if_the_students_work_needs_more_cores():
    levels = [capacity.check_cpus(plan("1-node"), count, 2).level for count in (3, 12)]
    assert levels == [Level.OK, Level.WARN]
    assert capacity.check_cpus(plan("3-master"), 40, 64).level is Level.OK


@pytest.mark.parametrize(("stop_on_error", "failed"), [(False, 3), (True, 2)])
def test_parallel_operation_reports_the_error_of_each_lab(stop_on_error, failed):
    group = [Student(name=f"Name {n}", lab=f"k8s-{n}") for n in (1, 2, 3)]
    operation = batch.Operation("Read", print, ["class", "status"], stop_on_error=stop_on_error)
    with pytest.raises(LabtoolError, match=f"failed in {failed} of 3 labs") as caught:
        batch.run(operation, group, Console(), workers=2)
    assert "k8s-2 (Name 2): no classes found" in caught.value.cause
