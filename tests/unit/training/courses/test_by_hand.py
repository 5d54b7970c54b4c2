"""Tests the files of the course "Build a cluster by hand", and the labs that it accepts."""

import json
import re
import subprocess

import pytest

from labtool import paths
from labtool.diagnosis.translations import RUSSIAN
from labtool.errors import UsageError
from labtool.model import render
from labtool.model.plan.components import COMPONENTS
from labtool.training.courses import by_hand, lessons
from labtool.training.courses.lessons import BY_HAND
from tests.helpers.plans import plan

TEMPLATES = paths.asset("templates")
LESSONS = pytest.mark.parametrize("lesson", BY_HAND.lessons, ids=lambda lesson: lesson.id)


def test_every_lesson_directory_is_loaded():
    indexes = (paths.asset("scenarios") / "by-hand").glob("*/index.json")
    assert {lesson.id for lesson in BY_HAND.lessons} == {
        f"by-hand/{i.parent.name}" for i in indexes
    }
    assert lessons.course_of("by-hand/3").find("by-hand/3").id == "by-hand/etcd"


@LESSONS
def test_every_step_has_a_check_valid_commands_and_known_components(lesson):
    for page in lesson.pages:
        commands = "".join(re.findall(r"(?ms)^```(?:ba)?sh\n(.*?)^```", page.text))
        subprocess.run(["bash", "-n"], input=commands + page.verify.text, text=True, check=True)
        assert set(page.highlight) <= {component.name for component in COMPONENTS}


@LESSONS
def test_lesson_ends_with_roles_and_templates_that_exist(lesson):
    closing = lesson.pages[-1].text.partition("**In labtool:**")[2]
    names = re.findall(r"`((?:roles|templates|labtool|playbooks)/[^`]+)`", closing)
    assert len(names) > 1
    assert [name for name in names if not (TEMPLATES.parent / name).exists()] == []


@pytest.mark.parametrize(
    ("topology", "settings", "difference"),
    [
        ("3-master", {"blank": False}, "a cluster that labtool created"),
        ("1-node", {}, "nodes other than"),
        ("3-master-1-worker", {}, "nodes other than"),
        ("3-master", {"cni": "none"}, "no Flannel"),
        ("3-master", {"runtime": "cri-o"}, "CRI-O"),
        ("3-master", {"network": {"family": "ipv6"}}, "IPv6"),
    ],
)
def test_course_names_what_is_different_about_an_unsuitable_lab(topology, settings, difference):
    with pytest.raises(UsageError, match=difference) as raised:
        BY_HAND.require_suitable(plan(topology, **{"blank": True} | settings), BY_HAND.find("1"))
    assert "create 3-master --blank" in raised.value.next_step


def test_course_has_russian_messages():
    assert {by_hand.REBUILD_QUESTION, BY_HAND.closing_text} <= json.loads(
        RUSSIAN.read_bytes()
    ).keys()


def test_edited_files_of_a_blank_lab_can_be_shown():
    """kubelet.service includes one of two templates, and only one of them exists."""
    assert render.is_public("blank", "/etc/systemd/system/kubelet.service", "")
