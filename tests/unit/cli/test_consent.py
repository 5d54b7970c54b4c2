"""labtool asks before it uses code that a configuration or a bundle supplies."""

import io
from pathlib import Path

import click
import pytest

from labtool import cli
from labtool.cli import dispatch
from labtool.cli.commands import create
from labtool.console import Console
from labtool.model.spec import versions
from labtool.model.state import lab
from labtool.operations.saves import offline_bundle
from labtool.provision.host import engine
from tests.helpers import plans

MIRROR = "downloads: {mirrors: ['https://user:secret@mirror.test']}"
FILES = {
    "overrides: link": "'@/real'",
    "provider: ssh\nssh: {inventory: link}": "'@/real'",
    f"kubernetes: {versions.DEFAULT.rpartition('.')[0]}.99\n{MIRROR}": "'https://mirror.test'",
}


@pytest.fixture
def output(tmp_path, monkeypatch, capsys):
    """Simulate a terminal whose user declines. Return a function that gives what it showed."""
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to("real")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Console, "interactive", True)
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    return lambda: " ".join(capsys.readouterr().err.replace(str(tmp_path), "@").split())


def load(text, *options):
    Path("lab.yaml").write_text(text)
    parameters = create.command.make_context("create", ["-f", "lab.yaml", *options]).params
    return create.spec_from_options(parameters, Console())


@pytest.mark.parametrize(("text", "shown"), FILES.items())
def test_declining_the_code_of_a_file_stops_the_command(output, text, shown):
    with pytest.raises(click.Abort):
        load(text)
    assert f"{shown}, which can run commands" in output()


@pytest.mark.parametrize(("text", "shown"), FILES.items())
def test_script_is_stopped_and_told_how_to_consent(output, monkeypatch, text, shown):
    monkeypatch.setattr(Console, "interactive", False)
    monkeypatch.setattr(create.lifecycle, "create", lambda *_, **__: pytest.fail("ran the code"))
    Path("lab.yaml").write_text(text)
    assert cli.run(["create", "-f", "lab.yaml"]) == 2
    error = output()
    assert f"{shown}, which can run commands" in error
    assert "labtool create -f lab.yaml --allow-external" in error


def test_script_cannot_load_a_bundle_without_consent(output, monkeypatch):
    monkeypatch.setattr(Console, "interactive", False)
    monkeypatch.setattr(offline_bundle, "load", lambda *_: pytest.fail("opened the bundle"))
    assert cli.run(["bundle", "load", "link"]) == 2
    assert "labtool bundle load link --yes" in output()


@pytest.mark.parametrize(
    ("text", "options"),
    [
        *((text, ["--allow-external"]) for text in FILES),
        ("overrides: link", ["--set", "overrides=real"]),
        ("provider: ssh\nssh: {inventory: link}", ["--inventory", "real"]),
        (MIRROR, []),
    ],
)
def test_code_that_the_user_or_a_digest_selects_needs_no_consent(output, text, options):
    load(text, *options)
    assert "can run commands" not in output()


def test_overrides_that_a_lab_already_uses_need_no_consent(output, tmp_path):
    lab.save(plans.plan("1-node", overrides=str(tmp_path / "real")))
    load("overrides: link")
    assert "can run commands" not in output()


def test_class_asks_before_it_uses_overrides(output, tmp_path):
    (tmp_path / "lab.yaml").write_text("overrides: link")
    assert cli.run(["class", "create", "k8s", "--students", "1", "-f", "lab.yaml"]) != 0
    assert "Do you trust the author?" in output()


def test_declined_bundle_is_not_opened(output, monkeypatch):
    for name in ("load", "load_image"):
        monkeypatch.setattr(offline_bundle, name, lambda *_: pytest.fail("opened the bundle"))
    assert cli.run(["bundle", "load", "link"]) != 0
    assert "'@/real', which can run commands" in output()
    monkeypatch.setattr(engine, "require_rootful", lambda: None)
    monkeypatch.setattr(engine, "has_image", lambda _: False)
    with pytest.raises(click.Abort):
        dispatch.run_in_controller(["bundle", "load", "link"])
