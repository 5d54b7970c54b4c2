"""Translates the headings and labels of `labtool explain` and the web UI into Russian.

ru.json maps each English text to its translation.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

RUSSIAN = Path(__file__).with_name("ru.json")


def translator(language: str) -> Callable[[str], str]:
    """Return a function that translates known labels and leaves other text unchanged."""
    labels: dict[str, str] = json.loads(RUSSIAN.read_bytes()) if language == "ru" else {}
    return lambda text: labels.get(text, text)
