"""`labtool explain` without a lab, and the completeness of the translations."""

from __future__ import annotations

import json
import re

import pytest

from labtool import cli
from labtool.diagnosis.translations import RUSSIAN
from labtool.model.plan.components import COMPONENTS
from labtool.training.ui.server import STATIC


@pytest.mark.parametrize("name", sorted({component.name for component in COMPONENTS}))
@pytest.mark.parametrize("language", ["en", "ru"])
def test_every_component_has_an_explanation_text(name, language, capsys):
    assert cli.run(["explain", name, "--lang", language, "--json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert {result[key].isascii() for key in ("purpose", "without_it")} == {language == "en"}


def test_explain_accepts_short_names_and_suggests_for_unknown_ones(capsys):
    assert cli.run(["explain", "Scheduler", "--lang", "ru"]) == 0
    assert re.search(r"kube-scheduler.*При отказе.*10259", capsys.readouterr().out, re.DOTALL)
    assert cli.run(["explain", "schedular"]) == 2
    assert "kube-scheduler" in capsys.readouterr().err


def test_every_web_ui_text_is_translated_with_the_same_placeholders():
    russian = json.loads(RUSSIAN.read_bytes())
    source = "".join(path.read_text("utf-8") for path in STATIC.glob("*.js"))
    labels = set(re.findall(r'\bt\(\s*"([^"]+)"', source))
    assert "Run trace" in labels
    assert labels - russian.keys() == set()
    for label, translation in russian.items():
        assert set(re.findall(r"{\w+}", label)) == set(re.findall(r"{\w+}", translation))
