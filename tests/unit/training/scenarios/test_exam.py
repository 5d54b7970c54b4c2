"""Exams: drawing tasks, the clock, moving between tasks, grading and score reports."""

from __future__ import annotations

import json
import shutil
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import NoReturn, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool import cli, paths
from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.provision.providers.docker import DockerProvider
from labtool.training.scenarios import (
    attempts,
    curriculum,
    grading,
    library,
    play,
    progress,
    results,
    score,
    score_history,
)
from labtool.training.scenarios import exam as exams
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.exam import Exam, Examiner, TaskGrade, grader
from labtool.training.scenarios.grading import CheckResult, CheckState
from labtool.training.scenarios.model import Scenario, read
from labtool.training.ui import actions, practice
from labtool.training.ui.session import Parameters, UiSession
from tests.helpers.checkout import ROOT
from tests.helpers.plans import plan

RELEASED = ROOT / "tests/released/0.1/training"
ALL = library.for_exam("cka")
SERVICE, VOLUME = library.find("service-refuses"), library.find("recreated-pvc-pending")


@given(seed=st.integers(0, 10**6), count=st.integers(1, 20))
def test_same_seed_draws_the_same_distinct_exam_tasks(seed: int, count: int) -> None:
    drawn = exams.draw(ALL, count, seed)
    assert drawn == exams.draw(list(reversed(ALL)), count, seed)
    assert len({task.id for task in drawn}) == len(drawn) == min(count, len(ALL))


def test_exam_draw_is_the_same_on_every_python_version() -> None:
    """Python does not guarantee that `sample` and `shuffle` keep their results for a seed."""
    tasks = [SERVICE.model_copy(update={"directory": Path(f"/{name}")}) for name in "abcdefgh"]
    assert "".join(task.id for task in exams.draw(tasks, 5, seed=7)) == "hecga"


@given(seed=st.integers(0, 10**6))
def test_exam_draw_follows_the_cka_domain_weights(seed: int) -> None:
    large_library = [
        task.model_copy(update={"directory": Path(f"/{task.domain}/{n}")})
        for task in ALL
        for n in range(9)
    ]
    counts = Counter(task.domain for task in exams.draw(large_library, 16, seed))
    for name, domain in curriculum.load().domains.items():
        assert abs(counts[name] - 16 * domain.weight / 100) <= 1


def test_remaining_exam_time_counts_only_time_spent_on_tasks() -> None:
    exam = Exam(seed=1, minutes=10, tasks=(str(SERVICE.directory),), spent=60)
    assert exam.left == 9 * 60
    assert replace(exam, began=time.time() - 30).left == pytest.approx(9 * 60 - 30, abs=2)


def test_setting_the_clock_back_adds_no_exam_time() -> None:
    """After a VM resumes, the task's start time may be in the future."""
    exam = Exam(seed=1, minutes=10, tasks=(str(SERVICE.directory),), began=time.time() + 3600)
    assert exam.left == 10 * 60


def test_exam_state_round_trips_through_its_file() -> None:
    result = TaskGrade(str(SERVICE.directory), 0, 3, 12.5, ("one: thing",))
    exam = Exam(seed=1, minutes=10, tasks=(str(SERVICE.directory),), results=(result,), spent=12.5)
    paths.lab_dir("3-master").mkdir(parents=True)
    exams.save("3-master", exam)
    assert exams.current("3-master") == exam
    exams.end("3-master")
    assert exams.current("3-master") is None


def test_exam_detects_deletion_of_a_protected_object() -> None:
    """Otherwise, deleting and recreating objects would pass nearly every task."""
    right = CheckResult(SERVICE.checks[0], CheckState.PASSED)
    assert grader.earned_points([right, CheckResult(None, CheckState.PASSED)], ())
    for state in (CheckState.FAILED, CheckState.UNKNOWN):
        assert not grader.earned_points([right, CheckResult(None, state)], ())


class FakeExam:
    """An exam on a fake lab, in which starting, checking and resetting scenarios are stubs."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *tasks: Scenario) -> None:
        self.lab = plan("3-master")
        self.answers = {
            scenario.id: [CheckResult(check, CheckState.FAILED) for check in scenario.checks]
            for scenario in tasks
        }
        self.states = dict.fromkeys((node.name for node in self.lab.nodes), "running")
        self.undone: list[str] = []
        self.seeds: list[str] = []
        self.exam = Exam(
            seed=1, minutes=10, tasks=tuple(str(scenario.directory) for scenario in tasks)
        )
        paths.lab_dir(self.lab.name).mkdir(parents=True)
        monkeypatch.setattr(play, "start", lambda _, __, task, ___, seed: self.play(task, seed))
        monkeypatch.setattr(play, "check", lambda _, __, attempt: self.answers[attempt.scenario.id])
        monkeypatch.setattr(play, "reset", lambda _, __, attempt, ___: self.reset(attempt))
        self.provider = cast("DockerProvider", SimpleNamespace(states=lambda _: self.states))
        monkeypatch.setattr(grading, "unready_api_servers", lambda *_: [])
        monkeypatch.setattr(grading, "boot_id", lambda *_: "first boot")
        self.examiner = Examiner(self.lab, self.provider, Console(quiet=True))

    def play(self, task: Scenario, seed: str = "") -> Attempt:
        """Make this scenario the running one."""
        self.seeds.append(seed)
        return Attempt(str(task.directory), "shop", began=time.time()).save(self.lab.name)

    def reset(self, attempt: Attempt) -> None:
        """Record the reset and end the scenario."""
        self.undone.append(attempt.scenario.id)
        operations.finish(self.lab.name, OperationKind.SCENARIO)

    def begin(self) -> None:
        """Open the current task, as `exam start` and `exam next` do."""
        self.exam = self.examiner.begin_task(self.exam)

    def hand_in(self) -> Exam:
        """Submit the current task, as `exam next` and `exam end` do."""
        self.exam = self.examiner.submit(self.exam)
        assert self.exam == replace(exams.require(self.lab.name), idle=0.0)
        return self.exam


@pytest.mark.parametrize("supervised", [False, True])
def test_each_exam_task_has_its_own_seed_and_keeps_it_when_started_over(
    monkeypatch: pytest.MonkeyPatch, *, supervised: bool
) -> None:
    desk = FakeExam(monkeypatch, SERVICE, VOLUME)
    desk.examiner.start(replace(desk.exam, seed=7, supervised=supervised))
    desk.reset(cast("Attempt", attempts.current(desk.lab.name)))
    desk.examiner.open_task(1)
    desk.examiner.open_task(2)
    assert desk.seeds == ["7:service-refuses", "7:service-refuses", "7:recreated-pvc-pending"]


def test_task_seed_ignores_the_task_number_and_directory() -> None:
    first = Exam(seed=7, minutes=10, tasks=("/one/web", "/one/dns"))
    second = Exam(seed=7, minutes=10, tasks=("/two/dns", "/two/web"), number=2)
    assert first.task_seed == second.task_seed != replace(first, seed=8).task_seed


def test_untouched_exam_task_earns_no_points(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some checks pass from the start, because they guard against collateral damage."""
    task = library.find("service-account-forbidden")
    unsolved, solved = (
        [CheckResult(task.checks[0], state), CheckResult(task.checks[1], CheckState.PASSED)]
        for state in (CheckState.FAILED, CheckState.PASSED)
    )
    desk = FakeExam(monkeypatch, task)
    desk.answers[task.id] = unsolved
    desk.begin()
    assert exams.current(desk.lab.name) == desk.exam
    opened = desk.exam
    assert desk.hand_in().results[0].reached == 0
    desk.exam = opened
    desk.play(task)
    desk.answers[task.id] = solved
    assert desk.hand_in().results[0].reached == 4


def test_exam_start_recovers_from_interruption_but_rejects_a_running_exam(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    desk = FakeExam(monkeypatch, SERVICE)
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    start = ["exam", "start", "--only", str(SERVICE.directory)]

    def interrupted(*_: object) -> NoReturn:
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(play, "check", interrupted)
        assert cli.run(start) == 130
    assert cli.run(start) == 0
    assert desk.undone == [SERVICE.id]
    assert cli.run(start) == 2
    assert "next: labtool exam end 3-master" in capsys.readouterr().err


@pytest.mark.parametrize("verb", ["show", "next"])
def test_command_for_a_lesson_suggests_the_open_task_of_an_exam(verb, monkeypatch, capsys):
    desk = FakeExam(monkeypatch, SERVICE)
    desk.begin()
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    assert cli.run(["scenario", verb]) == 2
    assert "next: labtool exam open 3-master" in capsys.readouterr().err


def test_failed_exam_start_does_not_reset_the_running_scenario(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    desk = FakeExam(monkeypatch, SERVICE)
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    desk.play(VOLUME)

    def reject(*_: object) -> NoReturn:
        raise UsageError("another scenario is running")

    monkeypatch.setattr(play, "start", reject)
    for _ in "12":
        assert cli.run(["exam", "start"]) == 2
    assert desk.undone == []


@pytest.mark.parametrize("verb", ["check", "hint", "solve"])
def test_scenario_check_hint_and_solve_are_rejected_only_for_exam_tasks(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], verb: str
) -> None:
    desk = FakeExam(monkeypatch, SERVICE)
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    desk.begin()
    assert cli.run(["scenario", verb]) == 2
    assert "next: labtool exam next 3-master\n" in capsys.readouterr().err
    desk.answers[VOLUME.id] = []
    desk.play(VOLUME)
    assert cli.run(["scenario", verb]) == 0


def test_exam_task_with_interrupted_setup_is_reset_and_not_graded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    desk = FakeExam(monkeypatch, SERVICE, VOLUME)
    desk.begin()
    desk.hand_in()
    desk.play(VOLUME)  # `exam next` was interrupted here
    left = desk.exam.left
    assert [result.scenario.id for result in desk.hand_in().results] == [SERVICE.id]
    assert desk.undone == [VOLUME.id]
    assert desk.exam.left == left
    assert desk.exam.task == VOLUME


def test_interrupted_exam_does_not_adopt_a_later_scenario(monkeypatch: pytest.MonkeyPatch) -> None:
    desk = FakeExam(monkeypatch, SERVICE)

    def interrupted(*_: object) -> NoReturn:
        raise KeyboardInterrupt

    monkeypatch.setattr(play, "start", interrupted)
    with pytest.raises(KeyboardInterrupt):
        desk.examiner.start(desk.exam)
    assert exams.current(desk.lab.name) is None
    exams.save(desk.lab.name, desk.exam)  # as if `scenario reset` had reset its task
    desk.play(VOLUME)
    with pytest.raises(KeyboardInterrupt):
        desk.examiner.start(desk.exam)
    desk.hand_in()
    assert desk.undone == []


@pytest.mark.parametrize("other", [None, VOLUME])
def test_abandoned_exam_task_stays_current_and_ungraded_while_the_clock_runs(
    monkeypatch: pytest.MonkeyPatch, other: Scenario | None
) -> None:
    """The learner ran `scenario reset`, and possibly started another scenario."""
    desk = FakeExam(monkeypatch, SERVICE)
    desk.begin()
    desk.exam = replace(desk.exam, began=time.time() - 60)
    operations.finish(desk.lab.name, OperationKind.SCENARIO)
    if other:
        desk.play(other)
    exam = desk.hand_in()
    assert (exam.results, exam.task) == ((), SERVICE)
    assert exam.left == pytest.approx(9 * 60, abs=2)
    assert attempts.current(desk.lab.name) is None


def test_exam_task_stays_open_if_a_node_is_stopped_at_grading(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    desk = FakeExam(monkeypatch, SERVICE)
    desk.begin()
    desk.states["m1"] = "exited"
    with pytest.raises(UsageError, match="m1 in lab 3-master") as caught:
        desk.hand_in()
    assert caught.value.next_step.startswith("labtool start 3-master")
    assert exams.current(desk.lab.name) == replace(desk.exam, ungraded=caught.value.what)
    desk.states["m1"] = "running"
    assert len(desk.hand_in().results) == 1


@pytest.mark.parametrize("handed_in", [False, True])
def test_exam_end_prints_the_score_even_if_reset_fails(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], *, handed_in: bool
) -> None:
    desk = FakeExam(monkeypatch, VOLUME)
    desk.begin()

    def reset(*_: object) -> NoReturn:
        raise LabtoolError("the lab did not recover", next_step="labtool create")

    monkeypatch.setattr(play, "reset", reset)
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    if handed_in:
        assert cli.run(["exam", "next"]) == 1
        capsys.readouterr()
    assert cli.run(["exam", "end", "--json"]) == 1
    captured = capsys.readouterr()
    assert json.loads(captured.out)["tasks"][0]["scenario"] == VOLUME.id
    assert "failed to reset a task: the lab did not recover\nnext: labtool create" in captured.err
    assert exams.current(desk.lab.name) is None


@pytest.fixture
def sitting(monkeypatch):
    """A running exam with two isolated tasks and a cluster-wide one."""
    desk = FakeExam(monkeypatch, SERVICE, library.find("container-exit-code-137"), VOLUME)
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    desk.begin()
    return desk


def answer(desk, task, state):
    desk.answers[task.id] = [CheckResult(check, state) for check in task.checks]


def run(*lines):
    for line in lines:
        assert cli.run(["exam", *line.split()]) == 0
    return exams.require("3-master")


def final_points(desk):
    exam = desk.examiner.finish()
    assert attempts.current(desk.lab.name) is None
    return [result.counted for result in exam.results]


def test_leaving_an_exam_task_resets_it_only_if_it_is_cluster_wide(sitting):
    first = attempts.current("3-master")
    exam = run("flag", "open 3", "open 3-master 2")
    tasks = exams.overview(exam, "en")["tasks"]
    assert [task["state"] for task in tasks] == ["in progress", "current", "submitted"]
    assert [task["flagged"] for task in tasks] == [True, False, False]
    run("open 1")
    assert attempts.current("3-master") == first
    assert sitting.undone == [VOLUME.id]
    assert final_points(sitting) == [0, 0, 0]
    assert len(set(sitting.undone)) == 3


def test_exam_counts_the_best_result_of_each_task_even_if_it_is_not_open(sitting):
    run("open 3")
    answer(sitting, VOLUME, CheckState.PASSED)
    run("open 2")
    answer(sitting, VOLUME, CheckState.FAILED)
    answer(sitting, SERVICE, CheckState.PASSED)
    run("open 3")
    answer(sitting, SERVICE, CheckState.FAILED)  # disrupted by the cluster-wide task
    assert final_points(sitting) == [SERVICE.points, 0, VOLUME.points]


def test_work_after_the_exam_time_limit_does_not_change_the_score(sitting):
    answer(sitting, SERVICE, CheckState.PASSED)
    exams.save("3-master", replace(run("open 2", "open 1"), spent=660))
    answer(sitting, library.find("container-exit-code-137"), CheckState.PASSED)
    assert cli.run(["exam", "open", "2"]) == 2
    assert final_points(sitting) == [SERVICE.points, 0]


@pytest.mark.usefixtures("sitting")
def test_exam_next_reopens_flagged_tasks_first_with_the_clock_running():
    exam = run("flag 1", "flag 2", "flag 1 --remove", "next", "next", "next")
    assert (exam.number, exam.flagged) == (2, (2,))
    assert exam.began


@pytest.mark.parametrize("line", ["open 0", "open 4", "flag 4", "open 3-master two", "flag a 1 2"])
def test_invalid_exam_task_number_leaves_the_exam_unchanged(sitting, line):
    assert cli.run(["exam", *line.split()]) == 2
    assert exams.current("3-master") == sitting.exam


def test_cluster_wide_exam_tasks_are_drawn_last():
    wide = [not one.isolated for one in exams.draw(ALL, 16, 7)]
    assert wide == sorted(wide)
    assert set(wide) == {False, True}


def test_an_exam_started_by_release_007a6692_continues_in_any_order(sitting, monkeypatch):
    for name in ("exam.json", "scenario.json"):
        shutil.copy(RELEASED / name, paths.lab_dir("3-master"))
    exam = exams.require("3-master")
    monkeypatch.setattr(time, "time", lambda: exam.began + 30)
    assert (exam.number, exam.left) == (2, 22.5 * 60 - 61.5 - 30)
    answer(sitting, exam.task, CheckState.PASSED)
    assert run("flag", "next").task.model_dump() == VOLUME.model_dump()
    run("open 1", "open 2")
    assert final_points(sitting) == [3, exam.task.points, 0]


def test_exam_progress_and_results_of_release_007a6692_are_readable():
    shutil.copy(RELEASED / "scenarios.json", paths.private_dir(paths.state_dir()))
    progress.record("back-up-etcd", 10, hints=0)
    assert progress.solved()[SERVICE.id]["seconds"] == 62
    assert results.read([RELEASED / "result.json"])[0].share("networking") == "3 / 3"
    assert results.read([RELEASED / "result.json"])[0].supervised  # it counts for a class


def test_exam_score_report_ignores_late_tasks_explains_failures_and_escapes_html(
    tmp_path: Path,
) -> None:
    results = (
        TaskGrade(str(SERVICE.directory), 3, 3, 60),
        TaskGrade(str(VOLUME.directory), 4, 4, 600, late=True),
    )
    tasks = (str(SERVICE.directory), str(VOLUME.directory))
    exam = Exam(seed=7, minutes=10, tasks=tasks, results=results, spent=660)
    report = score.as_dict(exam, "3-master")
    assert (report["per_cent"], report["passed"], report["reached"]) == (42, False, 3)
    shown = score.as_text(exam, "en").plain
    assert "Score: 42% (CKA passing score: 66%)" in shown
    assert VOLUME.explanation.en.strip() in shown
    assert SERVICE.explanation.en.strip() not in shown
    bad = replace(results[0], reached=0, wrong=("<script>alert(1)</script>",))
    _, page = score.write(replace(exam, results=(bad,)), "3-master", "ru", tmp_path / "out")
    text = page.read_text(encoding="utf-8")
    assert "&lt;script&gt;" in text
    assert "Tasks not attempted, which earn no points: 1" in text
    assert "<script>" not in text
    assert SERVICE.title.ru in text


def test_exam_task_with_interrupted_reset_is_graded_only_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    desk = FakeExam(monkeypatch, VOLUME)
    desk.begin()
    graded = desk.hand_in()
    desk.play(VOLUME)
    assert desk.hand_in() == graded
    assert desk.undone == [VOLUME.id, VOLUME.id]


def test_exam_tasks_are_scored_after_their_directories_are_deleted(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    directories = [
        Path(shutil.copytree(scenario.directory, tmp_path / f"own-{scenario.id}"))
        for scenario in (SERVICE, VOLUME)
    ]
    desk = FakeExam(monkeypatch, *(read(directory) for directory in directories))
    frozen = tuple(map(library.freeze, directories))
    desk.examiner.start(replace(desk.exam, tasks=frozen))
    for directory in directories:
        shutil.rmtree(directory)
    desk.exam = exams.require(desk.lab.name)
    sheet = score.as_dict(desk.hand_in(), desk.lab.name)
    assert [task["scenario"] for task in sheet["tasks"]] == [f"own-{SERVICE.id}"]
    assert sheet["points"] == SERVICE.points + VOLUME.points


def test_exam_table_labels_rows_by_their_source_and_sorts_by_score(tmp_path: Path) -> None:
    """A row is named after its file or directory, or after its lab if a file has several."""
    tasks = (str(SERVICE.directory), str(VOLUME.directory))
    good, bad = TaskGrade(tasks[0], 3, 3, 60), TaskGrade(tasks[1], 1, 4, 60)
    exam = Exam(seed=7, minutes=10, tasks=tasks, results=(good, bad), spent=120)
    better = replace(exam, results=(good, replace(bad, reached=4)))
    line, _ = score.write(exam, "p1", "en", tmp_path / "anna")
    (tmp_path / "boris.json").write_text(json.dumps(score.as_dict(better, "p2")), encoding="utf-8")
    many = tmp_path / "others.json"
    many.write_text(line.read_text(encoding="utf-8") * 2, encoding="utf-8")
    sheets = results.read([line, tmp_path / "boris.json", many])
    assert [item.who for item in sheets] == ["boris", "anna", "p1", "p1"]
    assert (sheets[0].passed, sheets[1].passed) == (True, False)
    assert [sheets[1].share(item) for item in ("networking", "storage", "workloads")] == [
        "3 / 3",
        "1 / 4",
        "",
    ]
    assert results.solve_counts(sheets) == [(VOLUME.id, 1, 4), (SERVICE.id, 4, 4)]


def test_exam_table_reads_redirected_json_in_utf8_and_utf16(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """PowerShell 5 writes UTF-16 for `exam end --json >anna.json`."""
    result = TaskGrade(str(SERVICE.directory), 3, 3, 60)
    exam = Exam(seed=7, minutes=10, tasks=(str(SERVICE.directory),), results=(result,), spent=60)
    Console().data(score.as_dict(exam, "p1"))
    printed = capsys.readouterr().out
    (tmp_path / "anna.json").write_text(printed, encoding="utf-8")
    (tmp_path / "boris.json").write_text(printed, encoding="utf-16")
    (tmp_path / "two.json").write_text(printed * 2, encoding="utf-8")
    sheets = results.read([tmp_path / name for name in ("anna.json", "boris.json", "two.json")])
    assert [(sheet.who, sheet.per_cent) for sheet in sheets] == [
        ("anna", 100), ("boris", 100), ("p1", 100), ("p1", 100),
    ]  # fmt: skip


_TASK = '{"scenario": "x", "domain": "storage", "points": 1, "reached": "all"}'
_WRONG = '\n{"lab": "p1", "per_cent": 5, "passed": true, "minutes": 1, "tasks": [%s]}'


@pytest.mark.parametrize(
    "text",
    ["", "\nno json\n", "\n[]", '\n{"lab": "p1"}', _WRONG % _TASK, _WRONG % 7],
)
def test_invalid_exam_score_report_is_rejected_with_file_and_line(
    tmp_path: Path, text: str
) -> None:
    (tmp_path / "anna.json").write_text(text, encoding="utf-8")
    with pytest.raises(UsageError, match=rf"line {2 if text else 1} of .*anna\.json"):
        results.read([tmp_path / "anna.json"])


def stored_scores(capsys):
    capsys.readouterr()
    assert cli.run(["exam", "scores", "--json"]) == 0
    return json.loads(capsys.readouterr().out)


def test_score_of_an_exam_ended_in_the_web_ui_outlives_its_job_and_lab(
    monkeypatch, capsys, tmp_path
):
    desk = FakeExam(monkeypatch, SERVICE)
    desk.begin()
    desk.answers[SERVICE.id] = [CheckResult(check, CheckState.PASSED) for check in SERVICE.checks]
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    monkeypatch.setattr(library, "all_scenarios", list)
    session = UiSession(desk.lab, desk.provider, "en", None)
    arguments = actions.COMMANDS["practice"](session, Parameters(action="exam-end"))
    assert cli.run([*arguments, str(tmp_path / "job")]) == 0
    printed = json.loads(capsys.readouterr().out)
    shutil.rmtree(tmp_path / "job")
    lab.delete_state(desk.lab.name)
    (row,) = stored_scores(capsys)
    assert (row["lab"], row["per_cent"], row["passed"]) == ("3-master", 100, True)
    assert results.read([Path(row["json"])])[0].per_cent == 100
    assert cli.run(["exam", "scores", "3-master"]) == 0
    assert f"100% passed  {row['html']}" in capsys.readouterr().out
    (shown,) = practice.catalog(session, Parameters())["scores"]
    assert json.loads(shown["output"]) == printed
    assert "100 %" in shown["report"]
    other = UiSession(plan("1-node"), desk.provider, "en", None)
    assert practice.catalog(other, Parameters())["scores"] == []


def test_exam_keeps_running_until_its_score_is_stored(monkeypatch, capsys):
    desk = FakeExam(monkeypatch, SERVICE)
    desk.begin()
    monkeypatch.setattr(_labs, "find", lambda _: (desk.lab, desk.provider))
    (obstacle := paths.state_dir() / "exams").touch()
    cli.run(["exam", "end"])
    assert "cannot store the exam score" in capsys.readouterr().err
    assert exams.current(desk.lab.name)
    obstacle.unlink()
    cli.run(["exam", "end"])
    assert len(stored_scores(capsys)) == 1


def test_each_distinct_score_is_stored_once_and_a_damaged_one_is_reported(capsys):
    for seed in (1, 2, 2, 3):
        exam = Exam(seed, 10, (str(SERVICE.directory),))
        page = score_history.store(exam, "small", "en")
    page.with_suffix(".json").write_text("{")
    assert cli.run(["exam", "scores", "--json"]) == 0
    output = capsys.readouterr()
    assert len(json.loads(output.out)) == 2
    assert "is not a score report" in " ".join(output.err.split())
