"""A class that takes an exam on simulated nodes."""

from __future__ import annotations

import json
import re
import time
from collections import Counter
from contextlib import suppress
from types import SimpleNamespace

import pytest

from labtool import cli, paths
from labtool.api.lab import Lab
from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.model.state import lab, operations
from labtool.operations.saves import catalog, restore, state_directory
from labtool.process import ExecResult
from labtool.training.classroom import capacity, labs, power, record, scores
from labtool.training.scenarios import attempts, exam
from labtool.training.scenarios.exam import interruption
from labtool.training.scenarios.script_runner import ScriptRunner

LAB, OTHER = "k8s-1", "k8s-2"
TASKS = ("first", "second", "wide")
END = "class exam end --yes"


class Killed(BaseException):
    """Ends a command without any cleanup, because every later step raises it again."""


def write_task(directory, checks=("repaired", "unharmed")):
    def script(verb):
        return f"@{verb} {directory.name} $NS"

    text, step = {"en": "Repair it"}, {"where": "m1", "do": script("repair")}
    task = {
        "title": text,
        "story": text,
        "hints": [text],
        "explanation": {"en": "The answer"},
        "topology": "1-node",
        "domain": "workloads",
        "minutes": 5,
        "begin": "m1",
        "isolated": directory.name != "wide",
        "faults": [{"where": "m1", "do": script("break"), "undo": script("undo")}],
        "symptom": {"where": "m1", "shows": "true"},
        "checks": [
            {"claim": text, "advice": text, "where": "m1", "look": script(c)} for c in checks
        ],
        "solutions": [{"name": text, "steps": [step]}] * 2,
    }
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "scenario.yaml").write_text(json.dumps(task))


class World:
    """Simulates the nodes. Each script, stored file and deleted lab is an interruptible step."""

    def __init__(self, directory, provider, capsys):
        self.directory, self.provider, self.capsys = directory, provider, capsys
        self.now, self.output = time.time(), ""
        self.broken, self.work, self.solved = set(), set(), set()
        self.outages, self.saves, self.deleted = {}, {}, []
        self.steps_left, self.signal, self.interrupted = -1, Killed, False
        self.boots = Counter()

    def restart(self, name=LAB):
        """Restart a lab's nodes, which removes the fault of the cluster-wide task."""
        self.boots[name] += 1
        self.broken.discard((name, "wide"))

    def sleep(self, seconds):
        self.now += seconds

    def step(self):
        self.now += 0.01
        self.steps_left -= 1
        if self.steps_left == 0 or (self.interrupted and self.signal is Killed):
            self.interrupted = True
            raise self.signal

    def script(self, name, text):
        """Return an exit code. An outage with the code 1 looks like a failed check."""
        self.step()
        outage = self.outages.get(name, 0)
        if not (match := re.search(r"@(\w+) (\w+)", text)):
            return int(text == "api_ready 0" and outage == 1)
        verb, task = match[1], (name, match[2])
        if verb in {"break", "undo"}:
            (self.broken.add if verb == "break" else self.broken.discard)(task)
            self.work.discard(task)
            return 0
        if outage == 1 and task[1] == "wide":  # it calls any_api
            return 75
        return outage or int(verb == "repaired" and task in self.broken)

    def run(self, line, interrupt_at=-1, signal=Killed):
        self.steps_left, self.signal, self.interrupted, code = interrupt_at, signal, False, 130
        with suppress(Killed):
            code = cli.run(line.split())
        self.steps_left, self.interrupted = -1, False
        self.captured = self.capsys.readouterr()
        self.output = " ".join("".join(self.captured).split())
        assert code != 3, self.output
        return code

    def start(self, **options):
        only = f"--only={self.directory} --tasks=3 --minutes=60 --seed=1"
        return self.run(f"class exam start --yes {only}", **options)

    def solve(self, name=LAB):
        own, attempt = exam.current(name), attempts.current(name)
        is_open = own and own.began and not own.ended and attempt and attempt.began
        if is_open and set(attempt.boots.values()) <= {str(self.boots[name])}:
            self.broken.discard(task := (name, attempt.scenario.id))
            self.work.add(task)
            self.solved.add(task)

    def repair(self, task, name=LAB):
        """Solve a scenario outside an exam."""
        self.broken.discard((name, task))

    def save(self, name=LAB):
        archive = paths.private_dir(catalog.save_dir(name, "s")) / catalog.STATE_ARCHIVE
        state_directory.pack(paths.lab_dir(name), archive)
        topology = lab.find(name)
        data = json.loads(topology.as_json())
        self.saves[name] = SimpleNamespace(lab=name, name="s", topology=topology, lab_data=data)
        self.saves[name].show_host_paths = lambda _: None
        self.saves[name].is_imported = False

    def restore(self, save, *_, **__):
        state_directory.unpack(save)
        lab.mark_ready(save.topology)
        operations.finish(save.lab, operations.OperationKind.LOAD)
        self.work = {task for task in self.work if task[0] != save.lab}
        return restore.Loaded(save.topology, waited=True)

    def load(self, name=LAB):
        handle = SimpleNamespace(name=name, _console=Console(quiet=True), _end_faults=list)
        Lab.load(handle, "s")


@pytest.fixture
def world(run, host, tmp_path, monkeypatch, capsys):
    run("create", "k8s", "1-node", "--students", 2)
    world, write, delete = (
        World(tmp_path / "tasks", host.provider, capsys),
        paths.write_private,
        labs.lifecycle.delete,
    )
    for name in TASKS:
        write_task(world.directory / name)

    def write_private(path, content, **_):
        world.step()
        write(path, content)
        world.step()

    def delete_lab(name, *args):
        world.step()
        world.deleted.append(name)
        delete(name, *args)

    def script(runner, _, text, *__):
        name = runner.topology.name
        return ExecResult(world.script(name, text), str(world.boots[name]) * ("boot_id" in text))

    monkeypatch.setattr(labs.lifecycle, "stop", lambda *_: world.step())
    monkeypatch.setattr(labs.lifecycle, "start", lambda t, *_, **__: world.restart(t.name))
    monkeypatch.setattr(power, "_wait_for_api", lambda _: None)
    monkeypatch.setattr(capacity, "restore_limits", lambda *_: None)

    monkeypatch.setattr(paths, "write_private", write_private)
    monkeypatch.setattr(labs.lifecycle, "delete", delete_lab)
    monkeypatch.setattr(ScriptRunner, "run", script)
    monkeypatch.setattr(_labs, "find", lambda name: (lab.find(name), host.provider))
    monkeypatch.setattr(
        _labs, "split_lab", lambda a, *_, **__: (lab.find(a[0]), host.provider, a[1:])
    )
    monkeypatch.setattr(interruption, "provider_for", lambda _: host.provider)
    monkeypatch.setattr(catalog, "find", lambda name, _: world.saves[name])
    monkeypatch.setattr(restore, "load", world.restore)
    monkeypatch.setattr(time, "time", lambda: world.now)
    monkeypatch.setattr(time, "sleep", world.sleep)
    return world


def results():
    classroom = record.read("k8s")
    return {s.lab: s for s in scores.read(classroom).scores} if classroom.exams else {}
