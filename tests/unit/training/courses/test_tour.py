"""Tests the guided tour's files, and the selection of its lessons."""

import json
import re
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from labtool import cli, paths
from labtool.cli.commands import _tour
from labtool.diagnosis.translations import RUSSIAN
from labtool.errors import UsageError
from labtool.model.plan.components import COMPONENTS
from labtool.model.plan.planning import with_addons
from labtool.training.courses import catalog, loader, terminal_text
from labtool.training.courses.lessons import TOUR, all_lessons
from labtool.training.courses.model import CourseError
from labtool.training.scenarios import progress
from tests.helpers.plans import plan

ROOT = paths.asset("scenarios") / "tour"
LESSONS = pytest.mark.parametrize("lesson", TOUR.lessons, ids=lambda lesson: lesson.id)


def test_every_lesson_directory_is_loaded():
    assert [entry.error for entry in catalog.load(ROOT).entries if entry.error] == []
    directories = {f"tour/{index.parent.name}" for index in ROOT.glob("*/index.json")}
    assert {lesson.id for lesson in TOUR.lessons} == directories


@pytest.mark.parametrize("lesson", all_lessons(), ids=lambda lesson: lesson.id)
def test_russian_lesson_has_the_same_commands_and_answers(lesson):
    russian = lesson.in_language("ru")
    assert not russian.title.isascii()
    assert not russian.description.isascii()
    structure = re.compile(r"```(?:ba)?sh\n.*?```\{\{exec\}\}|</?details>", re.DOTALL)
    for original, translated in zip(lesson.pages, russian.pages, strict=True):
        assert not translated.title.isascii()
        assert translated.text != original.text
        assert structure.findall(translated.text) == structure.findall(original.text)


@LESSONS
def test_lesson_has_a_prediction_a_final_check_and_only_existing_files_and_components(lesson):
    text = "".join(page.text for page in lesson.pages)
    assert "**Predict:**" in text
    assert lesson.pages[-1].verify
    highlighted = {name for page in lesson.pages for name in page.highlight}
    assert highlighted
    assert highlighted <= {component.name for component in COMPONENTS}
    used = set(re.findall(r"(?:cat|-f|-file) (/tour/[\w-]+\.yaml)", text))
    assert used <= {asset.target for asset in lesson.assets}


def test_tour_scripts_are_valid_bash():
    scripts = [*ROOT.rglob("*.sh"), *(f for f in (ROOT / "files").iterdir() if not f.suffix)]
    assert [s for s in scripts if subprocess.run(["bash", "-n", s], check=False).returncode] == []


@pytest.mark.parametrize("name", ["3", "03", "scheduler", "Scheduler", "tour/scheduler", "tour/3"])
def test_lesson_is_found_by_number_name_or_id(name):
    assert TOUR.find(name).id == "tour/scheduler"


@pytest.mark.parametrize("name", ["0", "13", "", "../files", "schedular"])
def test_unknown_lesson_lists_the_lessons(name):
    with pytest.raises(UsageError, match="3 scheduler"):
        TOUR.find(name)


@pytest.mark.parametrize(
    ("topology", "settings", "difference"),
    [
        ("5-master", {}, "nodes other than"),
        ("1-master-3-etcd", {}, "external etcd"),
        ("1-node", {"cni": "none"}, "no pod network"),
        ("3-master", {"lb": 2}, "nodes other than"),
        ("3-master-3-etcd", {}, "external etcd"),
        ("3-master", {"cni": "none"}, "no pod network"),
        ("3-master", {"network_policies": "none"}, "no NetworkPolicy"),
        ("3-master", {"stock": True}, "a cluster from kubeadm"),
        ("3-master", {"network": {"family": "ipv6"}}, "IPv6"),
    ],
)
def test_tour_names_what_is_different_about_an_unsuitable_lab(topology, settings, difference):
    with pytest.raises(UsageError, match=difference) as raised:
        TOUR.require_suitable(plan(topology, **settings), TOUR.find("1"))
    assert raised.value.next_step.startswith("labtool create 3-master")


def test_optional_lesson_is_skipped_unless_the_lab_has_its_add_ons():
    assert TOUR.following(plan("3-master-1-worker"), 10).id == "tour/quorum"
    lab = with_addons(plan("3-master"), ["storage"])
    assert TOUR.following(lab, 11) is None
    assert TOUR.remedy(lab, TOUR.find("12")).endswith("add 3-master gateway metrics monitoring")
    complete = with_addons(plan("3-master"), ["gateway", "storage", "metrics", "monitoring"])
    assert TOUR.following(complete, 11).id == "tour/add-ons"


def test_one_node_lab_skips_the_lessons_that_need_several_nodes():
    lab = plan("1-node")
    following = [TOUR.following(lab, number).lesson for number in range(9)]
    assert following == [1, 2, 4, 4, 6, 6, 7, 8, 9]
    assert TOUR.following(lab, 9) is None
    assert TOUR.remedy(lab, TOUR.find("add-ons")).startswith("labtool addon add 1-node")
    with pytest.raises(UsageError, match="only one control-plane node") as raised:
        TOUR.require_suitable(lab, TOUR.find("scheduler"))
    assert raised.value.next_step == "labtool create 3-master --name beginner"
    for name in ("first-pod", "api-server"):
        progress.record(f"tour/{name}", 60, hints=0)
    assert TOUR.suggested(lab, Mock()).id == "tour/controllers"


def test_one_node_lab_does_not_suit_the_whole_tour():
    """`labtool learn` without options offers the tour only if this is empty."""
    assert TOUR.mismatch(plan("1-node")) == "only one control-plane node"


@LESSONS
def test_lesson_runs_on_one_node_unless_its_commands_name_another(lesson):
    text = "".join(page.text for page in lesson.pages)
    code = re.findall(r"```sh\n(.*?)```", text, re.DOTALL)
    code += [file.read_text() for file in ROOT.glob(f"{lesson.id.removeprefix('tour/')}/*.sh")]
    used = [ROOT / "files" / name for name in re.findall(r"/tour/([\w.-]+)", "".join(code))]
    code += [file.read_text() for file in used if file.exists()]
    names_another = re.search(r"\b(m2|m3|lb1)\b", "\n".join(code))
    assert bool(TOUR.mismatch(plan("1-node"), lesson)) == bool(names_another)


def test_terminal_tour_says_what_each_skipped_lesson_needs():
    console = Mock()
    _tour.Tour(console, plan("1-node"), Mock(), "en", TOUR)._print_skipped(TOUR.lessons[10:])
    quorum, add_ons = (call.args[0].plain for call in console.show_unwrapped.call_args_list)
    assert "Lesson 11 needs another lab: labtool create 3-master --name beginner" in quorum
    assert "Lesson 12 is optional, and needs add-ons: labtool addon add 1-node" in add_ons


def test_tour_continues_with_the_first_unsolved_lesson():
    for name in ("first-pod", "scheduler"):
        progress.record(f"tour/{name}", 60, hints=0)
    assert TOUR.suggested(plan("3-master"), Mock()).id == "tour/api-server"


def test_terminal_tour_has_russian_labels():

    source = Path(_tour.__file__).read_text(encoding="utf-8")
    labels = set(re.findall(r'(?:_print|_language\))\(\s*"([A-Z][^"]+)"', source))
    labels |= {_tour._KEYS, _tour._POSITION, _tour._INSTRUCTIONS, _tour._LEFT_RUNNING}
    labels |= {_tour._NEEDS_LAB, _tour._NEEDS_ADD_ONS, TOUR.closing_text}
    assert labels - json.loads(RUSSIAN.read_bytes()).keys() == set()


def test_any_course_can_have_translations_that_stay_inside_its_directory(tmp_path):
    def load(text):
        step = {"title": "One", "text": "en.md", "labtool": {"ru": {"text": text}}}
        index = {"backend": {"imageid": "kubernetes"}, "details": {"steps": [step]}}
        (tmp_path / "index.json").write_text(json.dumps(index))
        return loader.load(tmp_path)

    (tmp_path / "en.md").write_text("Hello")
    (tmp_path / "ru.md").write_text("Привет", encoding="utf-8")
    page = load("ru.md").in_language("ru").pages[0]
    assert (page.title, page.text) == ("One", "Привет")
    with pytest.raises(CourseError, match="leads out of"):
        load("../ru.md")


@pytest.mark.parametrize(
    ("markdown", "text"),
    [("a **node**, or **two words**", "a node, or two words"), ("src/**/a/**/b", "src/**/a/**/b")],
)
def test_terminal_shows_bold_text_without_its_markers(markdown, text):
    assert terminal_text.render(markdown, ())[0].plain == text


@pytest.mark.parametrize(("language", "text"), [("en", "Stores the entire"), ("ru", "Хранит всё")])
def test_explain_without_an_argument_gives_the_overview(language, text, capsys):
    assert cli.run(["explain", "--lang", language]) == 0
    output = capsys.readouterr().out
    assert re.search(f"kube-apiserver.*{text}.*kubelet.*coredns.*learn --tour", output, re.DOTALL)
