"""The tests of labtool. README.md describes the directories."""

from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
