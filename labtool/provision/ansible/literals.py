"""Keeps Ansible from evaluating the strings of a generated inventory.

Ansible treats each string in an inventory as a template, and a template can run commands on this
host. labtool generates no templates, so it tags whatever resembles one as `!unsafe`. Any other
inventory stays plain YAML, which every parser can read.
"""

from __future__ import annotations

import re
from pathlib import Path

import yaml

from labtool.paths import write_private

# Jinja's opening delimiters, and the header with which a string selects other delimiters.
TEMPLATE_SYNTAX = re.compile(r"\{[{%#]|#jinja2:")


def protect(text: str) -> str:
    """Tag the strings that have template syntax in a document that PyYAML wrote."""
    if not TEMPLATE_SYNTAX.search(text):
        return text
    events = list(yaml.parse(text, yaml.SafeLoader))
    for event in events:
        if isinstance(event, yaml.ScalarEvent) and TEMPLATE_SYNTAX.search(event.value):
            event.tag, event.implicit = "!unsafe", (False, False)
    return str(yaml.emit(events, width=1000))


def protect_stored(inventory: Path) -> None:
    """Add the tags to an inventory that an earlier release wrote without them."""
    text = inventory.read_text(encoding="utf-8") if inventory.exists() else ""
    if (protected := protect(text)) != text:
        write_private(inventory, protected.encode())
