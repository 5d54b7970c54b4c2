"""Tests how tasks and the feedback of their checks are presented."""

import json
import re
import shutil
import subprocess
from dataclasses import replace
from types import SimpleNamespace

import pytest
import yaml
from click.testing import CliRunner

from labtool import paths
from labtool.cli.commands import _labs, _scenario_text
from labtool.cli.commands.scenario import command
from labtool.console import Console
from labtool.errors import SpecError, UsageError
from labtool.process import ExecResult
from labtool.training.scenarios import grading, library
from labtool.training.scenarios.model import FILE, read
from tests.helpers.plans import plan

TASK = library.find("configure-an-application")


def own_scenario(directory, **changes):
    values = yaml.safe_load((TASK.directory / FILE).read_bytes())
    del values["docs"]
    (directory / FILE).write_text(yaml.safe_dump(values | changes))
    return read(directory)


def test_built_in_tasks_have_a_list_marked_names_and_permitted_documentation():
    for scenario in library.all_scenarios():
        assert scenario.docs, scenario.id
        for url in scenario.docs:
            assert url.startswith(("https://kubernetes.io/docs/", "https://helm.sh/docs/"))
        for story in (scenario.story.en, scenario.story.ru):
            assert re.search("^- ", story, re.MULTILINE), scenario.id
            assert not re.search(r"`|\bshop\b| /\w|\. - ", re.sub("`[^`]+`", "", story)), story


def test_own_story_needs_no_links_and_is_never_parsed_as_markup(tmp_path):
    story = "[red]Create <b>one</b>\n- `<i>` and `"
    scenario = own_scenario(tmp_path, story={"en": story})
    assert story in _scenario_text.task(scenario, plan(), "ru").plain
    assert not re.search("<[bi]>", _scenario_text.sheet([scenario], "en", solutions=False))


@pytest.mark.parametrize("url", ["javascript:void(0)", "example.test", "https://a.test/\x1b[0m"])
def test_documentation_link_must_be_an_https_url(tmp_path, url):
    with pytest.raises(SpecError):
        own_scenario(tmp_path, docs=[url])


def test_task_shows_its_domain_in_the_selected_exam_or_else_in_all():
    assert "CKA: workloads, CKAD: configuration" in _scenario_text.task(TASK, plan(), "en").plain
    assert TASK.label("ckad") == "CKAD: configuration"
    assert library.find("etcd-join-fails").label("etcd") == "etcd"


@pytest.mark.parametrize("language", ["en", "ru"])
@pytest.mark.parametrize("preloaded", [True, False])
def test_task_shows_links_and_names_an_image_unless_nginx_is_preloaded(language, preloaded):
    text = _scenario_text.task(TASK, replace(plan(), exam_images=preloaded), language).plain
    assert TASK.docs[0] in text
    assert ("agnhost" in text) != preloaded


def test_list_for_a_lab_omits_unsupported_scenarios(monkeypatch, tmp_path):
    monkeypatch.setattr(_labs, "find", lambda _: (plan("1-node"), None))
    result = CliRunner().invoke(command, ["list", "--lab=small", "--json"], obj=Console())
    listed = {row["id"] for row in json.loads(result.stdout)}
    assert listed & {TASK.id, "node-not-ready", "install-a-chart", "prepare-a-node"} == {TASK.id}
    result = CliRunner().invoke(command, ["list", "--lab=small", str(tmp_path)], obj=Console())
    assert isinstance(result.exception, UsageError)


@pytest.mark.parametrize(
    ("argument", "advice"),
    [("small", "list --lab small"), ("missing", "list"), ("x" * 5000, "list")],
    ids=["lab", "directory", "long name"],
)
def test_list_suggests_the_option_if_it_gets_the_name_of_a_lab(monkeypatch, argument, advice):
    monkeypatch.setattr("labtool.cli.commands.scenario.directory_names", lambda: ["small"])
    result = CliRunner().invoke(command, ["list", argument], obj=Console())
    assert result.exception.next_step == f"labtool scenario {advice}"


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("capability_names 0000000000003001", "CHOWN, NET_ADMIN, NET_RAW"),
        ("capability_names 0000000000000000", "none"),
        ("http_status 000", "no response"),
        ("http_status 403", "HTTP 403"),
        ("pod_counts /2/2", "of 2 pods, 0 are up to date and 2 are available"),
        ("kc() { echo no; }; NS=shop expect_access yes anna 'get pods'", "anna cannot get pods"),
    ],
)
def test_helpers_describe_raw_values(script, expected):
    if "capability" in script and not shutil.which("setpriv"):
        pytest.skip("requires util-linux")
    argv = ["bash", "-c", f'. "$0"; {script}', str(paths.asset("scenarios") / "helpers.sh")]
    assert (
        subprocess.run(argv, capture_output=True, text=True, check=False).stdout == f"{expected}\n"
    )


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ('Error from server (NotFound): services "web" not found', 'services "web" not found'),
        ("", "the condition is not met"),
    ],
)
def test_feedback_omits_error_prefixes_and_is_never_empty(output, expected):
    runner = SimpleNamespace(nodes=lambda _: plan().masters, run=lambda *_: ExecResult(1, output))
    assert grading.run_check(runner, TASK.checks[0]).detail == f"m1: {expected}"
