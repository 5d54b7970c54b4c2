"""Tests the argument parsing and output of `labtool save`, `load` and `saves`."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from labtool import cli, paths
from labtool.model.kubeconfig import user_config
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.operations import lifecycle
from labtool.operations.lifecycle import deletion
from labtool.operations.saves import catalog, create, restore
from labtool.operations.saves.catalog import Save
from labtool.operations.saves.restore import Loaded
from labtool.provision.providers import selection
from labtool.training.scenarios import exam, score_history
from tests.fakes.provider_fakes import FakeProvider


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch, make_save: Callable[..., Save]) -> list[Any]:
    """The recorded calls to save, load and kubeconfig merging, which are replaced with stubs."""
    recorded: list[Any] = []

    def fake_save(topology: Topology, _: object, name: str, *, replace: bool) -> Save:
        recorded.append((topology.name, name, replace))
        return make_save(name)

    def fake_load(save: Save, _: object, *, quick: bool) -> Loaded:
        assert not quick
        recorded.append((save.lab, save.name))
        return Loaded(save.topology, waited=not save.lacks)

    monkeypatch.setattr(selection, "DockerProvider", lambda: FakeProvider(lab.known()))
    monkeypatch.setattr(create, "save_lab", fake_save)
    monkeypatch.setattr(restore, "load", fake_load)
    monkeypatch.setattr(user_config, "refresh", lambda *_: None)

    def fake_merge(path: Path, _: str) -> user_config.MergeResult:
        recorded.append("merged")
        return user_config.MergeResult(path)

    monkeypatch.setattr(user_config, "merge", fake_merge)
    monkeypatch.setattr(lab, "kubeconfig", lambda planned: lab.state(planned) / "own")
    return recorded


def test_save_command_takes_optional_lab_and_required_name(
    calls: list[Any], planned: Topology, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.run(["save", "whole"]) == 0
    assert cli.run(["save", planned.name, "other", "--replace"]) == 0
    assert calls == [("small", "whole", False), ("small", "other", True)]
    assert "next: labtool load small other" in capsys.readouterr().err
    assert cli.run(["save"]) == 2
    assert cli.run(["save", "small"]) == 2
    assert cli.run(["save", "small", "a", "b"]) == 2
    assert "is not a lab" not in capsys.readouterr().err


@pytest.mark.parametrize(
    "command",
    [
        "save",
        "etcd replace",
        "etcd restore",
        "learn",
        "node remove",
        "packages add",
        "scenario start",
    ],
)
def test_mistyped_name_of_the_only_lab_is_reported(calls, planned, capsys, command):
    assert cli.run([*command.split(), "smal", "x"]) == 2
    error = capsys.readouterr().err
    assert f"'smal' is not a lab; the lab is small\nnext: labtool {command} small " in error
    assert calls == []


def test_lab_load_requires_yes_only_if_lab_exists(
    calls: list[Any], make_save: Callable[..., Save], capsys: pytest.CaptureFixture[str]
) -> None:
    """Loading discards the current lab, but a deleted lab has nothing to lose."""
    make_save()
    assert cli.run(["load", "whole", "--no-kubeconfig"]) == 2
    assert "next: labtool load whole --no-kubeconfig --yes" in capsys.readouterr().err
    assert cli.run(["load", "whole", "--yes"]) == 0
    assert cli.run(["load", "small", "whole", "-y", "--no-kubeconfig"]) == 0
    lab.delete_state("small")
    assert cli.run(["load", "small", "whole"]) == 0
    load_call = ("small", "whole")
    assert calls == [load_call, "merged", load_call, load_call, "merged"]
    assert "as of 2026-12-01 10:00:00 UTC" in capsys.readouterr().err


def test_lab_load_reports_that_lab_was_unready_when_saved(
    calls: list[Any], make_save: Callable[..., Save], capsys: pytest.CaptureFixture[str]
) -> None:
    make_save("broken", lacks=("the API server of m2",))
    assert cli.run(["load", "broken", "--yes"]) == 0
    stderr = capsys.readouterr().err
    assert "when the lab was saved: the API server of m2" in stderr
    assert "labtool status small" in stderr


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["whole"], "no saves found"),
        ([], "no saves found"),
        (["--from", "/nonexistent/file"], "cannot read"),
        (["whole", "--from", "file"], "not both"),
    ],
)
def test_lab_load_rejects_missing_save_or_conflicting_arguments(
    calls: list[Any],
    planned: Topology,
    capsys: pytest.CaptureFixture[str],
    args: list[str],
    message: str,
) -> None:
    assert cli.run(["load", *args, "--yes"]) in {1, 2}
    assert message in capsys.readouterr().err
    assert calls == []


@pytest.mark.parametrize(
    ("line", "suggestion"),
    [
        ("nginx:1.27", "next: labtool image load nginx:1.27"),
        ("small my/app", "next: labtool image load small my/app"),
        ("app.tar", "next: labtool image load app.tar"),
        ("nginx", "use labtool image load nginx\nnext: labtool saves list\n"),
        ("docker-image whole", "next: labtool image load whole"),
        ("image-archive app.tar", "next: labtool image load app.tar"),
        ("./small.labtool", "next: labtool load --from ./small.labtool"),
    ],
)
def test_loading_an_image_suggests_image_load_and_discards_nothing(
    calls: list[Any],
    make_save: Callable[..., Save],
    capsys: pytest.CaptureFixture[str],
    line: str,
    suggestion: str,
) -> None:
    make_save("whole")
    assert cli.run(["load", *line.split(), "--yes"]) == 2
    assert suggestion in capsys.readouterr().err
    assert calls == []


def test_lab_load_requires_lab_name_if_several_labs_have_saves(
    calls: list[Any],
    make_save: Callable[..., Save],
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    make_save()
    monkeypatch.setattr(catalog, "labs", lambda: ["other", "small"])
    assert cli.run(["load", "whole", "--yes"]) == 2
    assert "saves: other, small" in capsys.readouterr().err
    assert cli.run(["load", "--yes"]) == 2
    assert cli.run(["load", "small", "whole", "--yes"]) == 0


def test_save_needed_by_unfinished_load_cannot_be_deleted(
    make_save: Callable[..., Save], capsys: pytest.CaptureFixture[str]
) -> None:
    """Without it, the lab could be neither loaded nor saved. Other saves can be deleted."""
    make_save()
    make_save("other")
    operations.record("small", operations.OperationKind.LOAD, "whole")
    assert cli.run(["saves", "delete", "small", "whole", "--yes"]) == 2
    assert "next: labtool load small whole --yes" in capsys.readouterr().err
    assert cli.run(["saves", "delete", "small", "other", "--yes"]) == 0
    assert catalog.names("small") == ["whole"]


def test_saves_are_listed_and_deleted(
    calls: list[Any], make_save: Callable[..., Save], capsys: pytest.CaptureFixture[str]
) -> None:
    """Deletion requires confirmation, and also works on unreadable saves."""
    assert cli.run(["saves", "list"]) == 0
    assert "No saves found" in capsys.readouterr().err
    make_save()
    make_save("broken", lacks=("nodes Ready 0/1",), states={"m1": "stopped"})
    assert cli.run(["saves", "list"]) == 0
    stdout = capsys.readouterr().out
    assert "0/1 running" in stdout
    assert "nodes Ready 0/1" in stdout
    assert cli.run(["saves", "list", "small", "--json"]) == 0
    rows = json.loads(capsys.readouterr().out)
    assert {r["save"]: r["nodes"]["m1"] for r in rows} == {
        "whole": "running", "broken": "stopped"
    }  # fmt: skip
    assert cli.run(["saves", "delete", "whole"]) == 2
    assert catalog.names("small") == ["broken", "whole"]
    assert cli.run(["saves", "delete", "whole", "--yes"]) == 0
    (catalog.save_dir("small", "broken") / catalog.METADATA_FILE).write_text("{}", encoding="utf-8")
    assert cli.run(["saves", "delete", "small", "broken", "--yes"]) == 0
    assert catalog.names("small") == []


def test_exported_save_works_with_import_and_load_from(
    calls: list[Any],
    make_save: Callable[..., Save],
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    make_save()
    file = tmp_path / "file"
    assert cli.run(["saves", "export", "whole"]) == 2
    assert cli.run(["saves", "export", "small", "whole", str(file)]) == 0
    assert "labtool load --from file" in capsys.readouterr().err
    catalog.remove_all("small")
    assert cli.run(["saves", "import", str(file)]) == 0
    assert catalog.names("small") == ["whole"]
    catalog.remove_all("small")
    assert cli.run(["load", "--from", str(file), "--yes"]) == 0
    assert calls[0] == ("small", "whole")


@pytest.fixture
def deletable(calls: list[Any], monkeypatch: pytest.MonkeyPatch) -> None:
    """Let `delete` run for real, on a lab that has only its state directory."""
    real_delete = deletion.delete
    monkeypatch.setattr(
        lifecycle, "delete", lambda name, _, console, **__: real_delete(name, [], console)
    )


def write_snapshot(directory: Path, name: str) -> None:
    for file in (name, f"{name}.keys"):
        (paths.private_dir(directory) / file).write_text(file)


def test_delete_keeps_saves_and_snapshots_until_they_are_named(
    deletable: None, make_save: Callable[..., Save], capsys: pytest.CaptureFixture[str]
) -> None:
    make_save()
    write_snapshot(catalog.snapshots_dir("small"), "before-new.db")
    write_snapshot(paths.lab_dir("small") / "snapshots", "before-old.db")  # of an earlier release
    assert cli.run(["delete", "--yes"]) == 0
    assert "small: whole, before-new.db, before-old.db" in capsys.readouterr().err
    assert cli.run(["saves", "list"]) == 0
    assert str(catalog.lab_saves_dir("small") / "before-old.db") in capsys.readouterr().out
    assert cli.run(["saves", "delete", "small", "before-new.db", "--yes"]) == 0
    kept = sorted(path.name for path in catalog.lab_saves_dir("small").iterdir())
    assert kept == ["before-old.db", "before-old.db.keys", "whole"]
    assert cli.run(["delete", "small", "--delete-saves"]) == 2
    assert "small/whole, small/before-old.db?" in capsys.readouterr().err
    assert cli.run(["delete", "small", "--delete-saves", "--yes"]) == 0
    assert not catalog.lab_saves_dir("small").exists()


def test_save_of_a_deleted_lab_does_not_block_its_name(
    deletable: None, make_save: Callable[..., Save], capsys: pytest.CaptureFixture[str]
) -> None:
    topology = make_save().topology
    catalog.free_name("small", "whole", pytest.fail)
    assert cli.run(["delete", "--yes"]) == 0
    lab.save(topology)
    assert cli.run(["load", "whole"]) == 2
    assert "is from a deleted lab of the same name" in capsys.readouterr().err
    catalog.free_name("small", "whole", lambda _: None)
    assert [save.name for save in catalog.saves("small")] == ["whole-1"]


def test_saves_of_a_deleted_lab_do_not_make_a_name_ambiguous(
    calls: list[Any], make_save: Callable[..., Save]
) -> None:
    make_save()
    shutil.copytree(catalog.lab_saves_dir("small"), catalog.lab_saves_dir("deleted"))
    catalog.outlive("deleted")
    assert cli.run(["load", "whole", "--yes", "--no-kubeconfig"]) == 0
    assert calls[0] == ("small", "whole")


@pytest.mark.parametrize("args", [["delete"], ["load", "whole"]])
def test_grades_of_a_running_exam_are_stored_before_its_lab_is_discarded(
    calls, make_save, monkeypatch, args
):
    monkeypatch.setattr(lifecycle, "delete", lambda name, *_, **__: lab.delete_state(name))
    make_save()
    task = str(paths.asset("scenarios") / "service-refuses")
    exam.save("small", exam.Exam(1, 5, (task,), results=(exam.TaskGrade(task, 1, 3, 9.0),)))
    assert cli.run([*args, "--yes"]) == 0
    (file,) = score_history.files("small")
    assert json.loads(file.read_bytes())["reached"] == 1


def test_damaged_exam_does_not_prevent_deleting_its_lab(calls, monkeypatch, capsys):
    monkeypatch.setattr(lifecycle, "delete", lambda name, *_, **__: lab.delete_state(name))
    (paths.lab_dir("small") / "exam.json").write_text("{")
    assert cli.run(["delete", "--yes"]) == 0
    assert "discarding the running exam" in capsys.readouterr().err
