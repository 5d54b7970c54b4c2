"""Tests that a student who has only the class's page can follow every built-in lesson."""

import json
import re

import pytest

from labtool.training.courses import terminal_text
from labtool.training.courses.lessons import TOUR, all_lessons
from labtool.training.ui import document

NEEDS_THE_HOST = re.compile(
    r"(`|^)(labtool|\./lab|docker) |your (own )?computer|(ваш|сво)\w+ компьютер", re.MULTILINE
)


def rendered(page, *, in_class):
    result = document.render(page.file, page.markdown(in_class=in_class), (), lambda _: None)
    return json.dumps(result, ensure_ascii=False)


@pytest.mark.parametrize("language", ["en", "ru"])
@pytest.mark.parametrize("lesson", all_lessons(), ids=lambda lesson: lesson.id)
def test_lesson_in_a_class_has_all_its_commands_and_none_for_the_host(lesson, language):
    for page in lesson.in_language(language).pages:
        text = page.markdown(in_class=True)
        prose_and_commands = re.sub(r"(?m)^labtool (configures|настраивает) ", "", text)
        assert not NEEDS_THE_HOST.search(prose_and_commands), page.file
        assert text.count("{{exec") == page.text.count("{{exec")


def test_learner_with_their_own_lab_sees_the_hosts_commands_without_the_marker():
    page = TOUR.find("pod-creation").pages[-1]
    terminal = terminal_text.render(page.text, ())[0].plain
    for text in (terminal, rendered(page, in_class=False)):
        assert "labtool trace" in text
        assert "host --" not in text
    assert "labtool trace" not in rendered(page, in_class=True)
