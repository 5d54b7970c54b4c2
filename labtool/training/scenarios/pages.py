"""Renders self-contained HTML pages: task sheets for practice scenarios, and exam score reports."""

from __future__ import annotations

import re
from functools import cache, partial

from jinja2 import Environment
from markupsafe import Markup, escape

from labtool import markup
from labtool.training.scenarios import solution_text
from labtool.training.scenarios.model import NAMESPACE


def _with_code(text: str) -> Markup:
    """Escape a scenario's text for HTML, and convert `backticks` to <code> elements."""
    return Markup(re.sub("`([^`]+)`", r"<code>\1</code>", str(escape(text.strip()))))  # noqa: S704 - escaped


def render(template: str, **values: object) -> str:
    """Render a Jinja template from this package."""
    return _environment().get_template(template).render(**values)


@cache  # so that a class's reports compile their template once
def _environment() -> Environment:
    environment = markup.environment(__file__)
    environment.filters["inline_code"] = _with_code
    environment.filters["expand_shorthands"] = partial(solution_text.expand, namespace=NAMESPACE)
    environment.filters["helpers_used"] = solution_text.helpers_used
    environment.globals["helpers_file"] = solution_text.helpers_file()
    return environment
