"""Unfinished operations: what may be done with a lab beside each of them, and what comes first."""

from __future__ import annotations

import json
import os
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import click
import pytest
from filelock import FileLock
from plans import plan

from labtool import cli, paths, verify
from labtool.certs import renew, show
from labtool.commands import _labs, load, status
from labtool.errors import LabBusyError, LabtoolError, UsageError
from labtool.etcd import target
from labtool.etcd.backup import restore_state
from labtool.etcd.drill import timed_faults
from labtool.machines.removed import Removed
from labtool.nodes import journal
from labtool.paths import asset
from labtool.pki.kubeconfigs import Names, compose_kubeconfig
from labtool.pki.rotation import Rotation, Stage
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.process import Executed
from labtool.scenarios import exam
from labtool.state import lab, operations
from labtool.state.operations import Kind
from labtool.upgrade.record import Record

LOAD, RESTORE, REBUILD = Kind.LOAD, Kind.RESTORE, Kind.REBUILD
NODES, MEMBER, UPGRADE = Kind.NODES, Kind.MEMBER, Kind.UPGRADE
NOTHING: frozenset[Kind] = frozenset()
HARMLESS = {Kind.ROTATION, Kind.RENEWAL, Kind.DRILL, Kind.SCENARIO}

# Files in a lab's state folder, byte for byte as commit 1b655f1 writes them, and what goes on; that
# commit knew no rebuild and no replacement of a member.
RECORDS = {
    LOAD: ("loading", "whole", "load 3-master whole --yes"),
    RESTORE: (
        "etcd-restore.json",
        (
            '{"id": "20261201T100000Z", "source": "before.db", "sha256": "abab", '
            '"revision": 1000000100, "hash": 7, "compacted": 1000000100, "keys": 42, '
            '"old_clusters": ["c1"], "old_members": ["a1", "a2"], '
            '"marker": "labtool/restore/20261201T100000Z", "keep": false, "proven": false, '
            '"bump": 1000000000}'
        ),
        "etcd restore 3-master",
    ),
    REBUILD: ("rebuild.json", '{"nodes": ["m1"], "since": 1797833998.0}', "start 3-master"),
    NODES: (
        "change.json",
        (
            '{"verb": "add", "nodes": [{"name": "w1", "role": "worker", "machine": "3-master-w1", '
            '"address": "172.30.0.31", "secondary": "", "hostname": "", "become": false, '
            '"listeners": [], "joins": ""}, {"name": "w2", "role": "worker", '
            '"machine": "3-master-w2", "address": "172.30.0.32", "secondary": "", "hostname": "", '
            '"become": false, "listeners": [], "joins": ""}], "gone": false}'
        ),
        "node add 3-master worker --count 2",
    ),
    MEMBER: ("etcd-replace.json", '{"member": "m2"}', "etcd replace 3-master m2 --yes"),
    UPGRADE: (
        "upgrade.json",
        (
            '{\n "to": "v1.37.3",\n "done": [\n  "bring:m1",\n  "snapshot"\n ],\n '
            '"cordoned": [\n  "m2"\n ],\n "snapshot": "/there/before.db"\n}'
        ),
        "upgrade 3-master",
    ),
    Kind.ROTATION: (
        "pki/rotation.json",
        (
            '{"authorities": ["ca", "etcd-ca", "front-proxy-ca"], "stage": "trust", '
            '"since": 1796119200.5}'
        ),
        "certs renew 3-master --ca all",
    ),
    Kind.RENEWAL: (
        "pki/renewal.json",
        (
            '{"wanted": {"names": ["apiserver"], "nodes": ["m2"], "days": -1.0}, '
            '"since": 1797833998.0}'
        ),
        "certs age -1 3-master apiserver --node m2",
    ),
    Kind.DRILL: ("labtool-drill", "", "status 3-master"),
    Kind.SCENARIO: (
        "scenario.json",
        json.dumps(
            {
                "folder": str(asset("scenarios") / "service-refuses"),
                "namespace": "shop",
                "began": 1797833998.0,
            }
        ),
        "scenario reset 3-master",
    ),
}

# Every command that is about a lab, and the unfinished operations beside which it is refused.
REFUSED = {
    # To see a lab, to stop it and to be rid of it is always possible.
    "list": NOTHING,
    "status": NOTHING,
    "verify": NOTHING,
    "kubeconfig --print": NOTHING,
    "kubectl -- get nodes": NOTHING,
    "shell m1": NOTHING,
    "ssh m1": NOTHING,
    "cp m1:a m2:": NOTHING,
    "logs m1 etcd": NOTHING,
    "ports": NOTHING,
    "addon list": NOTHING,
    "certs show": NOTHING,
    "etcd status": NOTHING,
    "etcd check": NOTHING,
    "etcd snapshot": NOTHING,
    "etcd defrag": NOTHING,
    "etcd alarm": NOTHING,
    "stop": NOTHING,
    "delete --yes": NOTHING,
    "load 3-master whole --yes": NOTHING,
    # Members of etcd whose data are half replaced, or machines without their files, must not run.
    "start": {LOAD, RESTORE},
    "restart": {LOAD, RESTORE},
    # Roles treat all of a lab as one release; half a change of nodes they bring to its end.
    "create 3-master": {LOAD, RESTORE, MEMBER, UPGRADE},
    "node add worker": {LOAD, RESTORE, REBUILD, MEMBER, UPGRADE},
    "node remove m3 --yes": {LOAD, RESTORE, REBUILD, MEMBER, UPGRADE},
    "node replace m3 --yes": {LOAD, RESTORE, REBUILD, MEMBER, UPGRADE},
    # Its machine was lost while its member was replaced.
    "node replace m2 --yes": {LOAD, RESTORE, REBUILD, UPGRADE},
    # After these a scenario's reset would put files of the past back.
    "upgrade --to 1.37": {LOAD, RESTORE, REBUILD, NODES, MEMBER, Kind.SCENARIO},
    # All machines are needed as they are, or will be.
    "save whole": {*Kind} - HARMLESS,
    "certs renew --ca all": ({*Kind} - HARMLESS) | {Kind.SCENARIO},
    "etcd replace m2 --yes": {*Kind} - HARMLESS - {MEMBER},
    "etcd drill": {*Kind} - HARMLESS,
    "scenario reset": {*Kind} - HARMLESS,
    "packages add 1.37": {*Kind} - HARMLESS,
    "addon add metrics": {*Kind} - HARMLESS,
    "addon remove metrics": {*Kind} - HARMLESS,
    # One at a time; and what its end puts back must not be of CAs that nobody trusts by then.
    "scenario start service-refuses": ({*Kind} - HARMLESS) | {Kind.SCENARIO, Kind.ROTATION},
    "scenario test service-refuses --yes": ({*Kind} - HARMLESS) | {Kind.SCENARIO, Kind.ROTATION},
    "exam start": ({*Kind} - HARMLESS) | {Kind.SCENARIO, Kind.ROTATION},
    "exam next": {*Kind} - HARMLESS,
    "exam end": {*Kind} - HARMLESS,
    "exam open 1": {*Kind} - HARMLESS,
    "exam flag": NOTHING,
    "exam status": NOTHING,
    "scenario check": NOTHING,
    "scenario hint": NOTHING,
    "scenario solve": NOTHING,
    # The ways out where a lab has no quorum, or its certificates have ended, in the middle of
    # something that can't go on without them.
    "etcd restore": {LOAD, REBUILD},
    "etcd recover --yes": {LOAD, REBUILD},
    "certs renew": {LOAD, RESTORE, REBUILD},
    "certs age 10": {LOAD, RESTORE, REBUILD},
    "image load app:1": {LOAD, REBUILD},
}
# These touch no lab's machines or state folder.
ABOUT_NO_LAB = (
    *("artifacts ", "bundle ", "doctor ", "etcd judge ", "saves "),
    *("scenario list ", "scenario new ", "scenario lint ", "scenario sheet ", "exam table "),
    # By `scenario start` and `reset`, and on a terminal alone.
    "learn ",
)
# These take no lock and need a live cluster, so the fake lab cannot run them.
OBSERVERS = ("diagram ", "diff ", "explain ", "trace ", "ui ")
# There is something to say only while one is running.
PLAYING = (
    *("scenario check", "scenario hint", "scenario solve", "scenario reset"),
    *("exam next", "exam open", "exam flag", "exam end", "exam status"),
)


class LetInError(LabtoolError):
    """A command got as far as its work."""

    exit_code = 99


class FakeProvider:
    """An engine with one lab whose machines run."""

    there: Topology

    def labs(self) -> list[Topology]:
        """The one."""
        return [self.there]

    def others(self) -> dict[str, Any]:
        """None."""
        return {}

    def names(self) -> list[str]:
        """Its name."""
        return [self.there.name]

    def states(self, planned: Topology) -> dict[str, str]:
        """All run."""
        return {n.name: "running" for n in planned.nodes}

    def removed(self, _: Topology) -> Removed:
        """Nothing."""
        return Removed()

    def execute(self, *_: object) -> Executed:
        """Undo a fault."""
        return Executed(0, "")

    def argv(
        self, _: Topology, node: Node, argv: Sequence[str], *, terminal: bool = False
    ) -> list[str]:
        """A command on a machine, which says nothing."""
        del terminal
        return ["true", node.machine, *argv]


@pytest.fixture
def there(monkeypatch: pytest.MonkeyPatch) -> Topology:
    """A lab; a command that is about to work on it is let in, and ends."""
    made = plan("3-master", kubernetes="1.36")
    keys = lab.save(made) / "pki"
    keys.mkdir()
    (keys / "ca.key").touch()
    own = compose_kubeconfig(b"", made.api_server, {"token": "t"}, Names.all(made.context))
    (keys / "admin.conf").write_bytes(own)
    lab.mark_ready(made)
    FakeProvider.there = made

    def let_in(*_: object, **__: object) -> Any:
        raise LetInError("let in")

    guard = operations.lock

    @contextmanager
    def lock(name: str, *words: Any, **more: Any) -> Iterator[None]:
        with guard(name, *words, **more):
            let_in()
            yield

    monkeypatch.setattr(operations, "lock", lock)
    monkeypatch.setattr(_labs, "DockerProvider", FakeProvider)
    monkeypatch.setattr(status, "_nodes", lambda *_: ({}, "ready"))
    for module, name in ((verify, "run"), (show, "show"), (target, "of_lab")):
        monkeypatch.setattr(module, name, let_in)
    for name in ("execvp", "execvpe"):
        monkeypatch.setattr(os, name, let_in)
    monkeypatch.setattr(load, "wanted", lambda _: SimpleNamespace(lab=made.name, name="whole"))
    return made


def leave(there: Topology, kind: Kind) -> None:
    """Have an operation be unfinished, as commit 1b655f1 would have left it."""
    file, text, _ = RECORDS[kind]
    (lab.state(there) / file).write_text(text, encoding="utf-8")


def run(monkeypatch: pytest.MonkeyPatch, line: str) -> int:
    """`labtool LINE`, as it was typed."""
    monkeypatch.setattr(sys, "argv", ["labtool", *line.split()])
    return cli.run(line.split())


def every_command() -> set[str]:
    """All commands by the words that name them."""
    found = set()
    for name in cli.COMMANDS:
        command = cli.root.get_command(click.Context(cli.root), name)
        if isinstance(command, click.Group):
            found |= {f"{name} {sub}" for sub in command.list_commands(click.Context(command))}
        else:
            found.add(name)
    return found


def test_every_command_is_in_the_table() -> None:
    """Who adds one decides what it may work beside."""
    about_a_lab = {
        name for name in every_command() if not f"{name} ".startswith(ABOUT_NO_LAB + OBSERVERS)
    }
    lines = [f"{line} " for line in REFUSED]
    undecided = {name for name in about_a_lab if not any(x.startswith(f"{name} ") for x in lines)}
    assert about_a_lab
    assert undecided == set(), "REFUSED says beside what they are refused, or ABOUT_NO_LAB has them"


@pytest.mark.parametrize("line", REFUSED)
def test_every_command_beside_every_unfinished_operation(
    line: str,
    there: Topology,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """It works, or it names the command that comes first."""
    for kind, (file, _, resume) in RECORDS.items():
        leave(there, kind)
        if line.startswith(PLAYING):
            leave(there, Kind.SCENARIO)
        if line.startswith("exam") and line != "exam start":
            task = str(asset("scenarios") / "service-refuses")
            exam.keep(there.name, exam.Exam(seed=1, minutes=9, tasks=(task,)))
        code, said = run(monkeypatch, line), capsys.readouterr().err
        if kind in REFUSED[line]:
            assert code == 2, f"{line} is let in beside an unfinished {kind}"
            assert f"unfinished {kind.label}; finish it first" in said
            assert f"next: labtool {resume}\n" in said
        else:
            assert code in {0, 1, 99}, f"{line} is refused beside an unfinished {kind}: {said}"
        (lab.state(there) / file).unlink(missing_ok=True)


@pytest.mark.parametrize("kind", Kind)
def test_status_and_list_say_how_to_go_on(
    kind: Kind,
    there: Topology,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """For a person and for a program; and what they say can be typed as it stands."""
    leave(there, kind)
    resume = f"labtool {RECORDS[kind][2]}"
    for command in ("list", "status"):
        if kind is Kind.DRILL and command == "status":
            continue  # it has undone the fault
        run(monkeypatch, command)
        assert f"unfinished {kind.label}. next: {resume}\n" in capsys.readouterr().err
        run(monkeypatch, f"{command} --json")
        said = json.loads(capsys.readouterr().out)
        found = said[0] if command == "list" else said
        assert found["unfinished"] == [{"kind": kind.value, "resume_command": resume}]
    assert run(monkeypatch, resume.removeprefix("labtool ")) in {0, 1, 99}


def test_what_comes_first_can_always_be_done(
    there: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whatever else is unfinished: a quorum may be lost in the middle of anything."""
    for other in (NODES, UPGRADE):
        for kind in (*Kind,):
            if kind != other and {kind, other} <= {NODES, MEMBER, UPGRADE}:
                continue  # each refuses to begin beside the other
            leave(there, other)
            leave(there, kind)
            first = operations.unfinished(there.name)[0]
            assert run(monkeypatch, first.resume_command.removeprefix("labtool ")) == 99
            for file, *_ in RECORDS.values():
                (lab.state(there) / file).unlink(missing_ok=True)


def test_records_of_1b655f1_are_read_whole(there: Topology) -> None:
    """By those who go on with them."""
    for kind in Kind:
        leave(there, kind)
    assert [one.kind for one in operations.unfinished(there.name)] == [*Kind]
    change = journal.read(there)
    assert change
    assert (change.verb, change.names) == (journal.Verb.ADD, "w1, w2")
    assert Record.of(there) == Record(
        "v1.37.3", ["bring:m1", "snapshot"], ["m2"], "/there/before.db"
    )
    restore = restore_state.read(there)
    assert restore
    assert (restore.id, restore.old_members) == ("20261201T100000Z", ("a1", "a2"))
    rotation = Rotation.read(lab.state(there) / "pki")
    assert rotation == Rotation(("ca", "etcd-ca", "front-proxy-ca"), Stage.TRUST, 1796119200.5)
    since = renew._begin(there, renew.Wanted(("apiserver",), ("m2",), -1.0))
    assert since.timestamp() == 1797833998


@pytest.mark.parametrize("kind", [LOAD, RESTORE, REBUILD, NODES, UPGRADE])
def test_a_record_that_a_power_cut_left_empty(
    kind: Kind,
    there: Topology,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """It is said in a plain sentence, and never keeps anybody from deleting or loading the lab."""
    (lab.state(there) / RECORDS[kind][0]).touch()
    for line in ("status", "list"):
        assert run(monkeypatch, line) in {0, 1}
        assert f"unfinished {kind.label} (its state file is unreadable)" in capsys.readouterr().err
    for line in ("delete --yes", "load 3-master whole --yes"):
        assert run(monkeypatch, line) == 99
    capsys.readouterr()
    assert run(monkeypatch, "save whole") == 2
    assert (
        f"cannot read the state of an unfinished {kind.label} in lab 3-master"
        in capsys.readouterr().err
    )
    with pytest.raises(UsageError, match="cannot read the state"):
        operations.find(there.name, kind)


def test_an_empty_record_of_something_harmless_costs_no_lab(
    there: Topology, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A renewal begins anew, a lab is stopped as it is, and a scenario can be mended by hand."""
    for kind in (Kind.RENEWAL, NODES, Kind.SCENARIO):
        file = lab.state(there) / RECORDS[kind][0]
        file.parent.mkdir(exist_ok=True)
        file.touch()
    assert renew._begin(there, renew.Wanted())
    assert journal.with_all(there) == there
    operations.end(there.name, NODES)
    assert run(monkeypatch, "upgrade --to 1.37") == 2
    said = capsys.readouterr().err
    assert "labtool verify 3-master to find the fault" in said
    assert "delete" not in said


def test_a_record_is_on_disk_before_the_work_begins(
    there: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else a power cut leaves an empty file."""
    synced: list[int] = []
    monkeypatch.setattr(os, "fsync", synced.append)
    operations.keep(there.name, LOAD, "whole")
    lab.save(replace(there, api_port=1))
    assert len(synced) == 2


def test_a_record_is_kept_until_the_end(there: Topology) -> None:
    """In a file that only its owner can read, for it may name what is nobody else's business."""
    kept: tuple[tuple[Kind, Any, Callable[[], object]], ...] = (
        (UPGRADE, {"to": "v1"}, lambda: Record.end(there)),
        (NODES, {"verb": "remove", "nodes": [{"name": "m2"}]}, lambda: journal.end(there)),
        (LOAD, "whole", lambda: operations.end(there.name, LOAD)),
    )
    for kind, data, end in kept:
        operations.keep(there.name, kind, data)
        found = operations.find(there.name, kind)
        assert found
        assert found.data == data
        file: Path = lab.state(there) / RECORDS[kind][0]
        assert file.stat().st_mode & 0o777 == 0o600
        end()
        assert operations.unfinished(there.name) == []


def test_a_drills_fault_is_undone_by_whoever_comes_next(
    there: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also by commands that take a node's name or another word beside the lab's."""
    healed: list[str] = []
    monkeypatch.setattr(timed_faults, "heal_left", lambda made, *_: healed.append(made.name))
    for line in (
        "start",
        "node add worker",
        "etcd restore",
        "verify",
        "save whole",
        "image load a",
    ):
        run(monkeypatch, line)
    assert healed == [there.name] * 6


def test_one_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """A second labtool is told so; another lab is free; afterwards this one is, too."""
    monkeypatch.setattr(operations, "FileLock", lambda path, **_: FileLock(path, timeout=0.1))
    outcome: list[Any] = []

    def other(name: str) -> None:
        try:
            with operations.lock(name):
                outcome.append(name)
        except LabBusyError as error:
            outcome.append(error.what)

    def in_a_thread(name: str) -> None:
        thread = threading.Thread(target=other, args=(name,))
        thread.start()
        thread.join()

    with operations.lock("a"):
        in_a_thread("a")
        in_a_thread("b")
    in_a_thread("a")
    assert outcome == ["lab a is locked by another labtool process", "b", "a"]


def test_a_full_disk_keeps_nobody_from_deleting_a_lab() -> None:
    """Which makes room; who is at work is only told beside it."""
    note = paths.private_dir(paths.labs_dir()) / ".a.work"
    note.symlink_to("/dev/full")  # to be written alone: who reads it gets zeros without end
    with operations.lock("a"):
        assert note.is_symlink()
    assert not note.is_symlink()


def test_the_lock_is_released_after_a_failure() -> None:
    """However the block ends."""
    for _ in range(2):
        with pytest.raises(KeyboardInterrupt), operations.lock("a"):
            raise KeyboardInterrupt
