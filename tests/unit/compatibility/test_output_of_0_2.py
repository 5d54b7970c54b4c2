"""Tests that the JSON of `trace` and `diagram` still has every key of labtool 0.2.

Commit f51d9d26 printed both files in `tests/released/0.2/` for a real lab.
"""

import json
from dataclasses import asdict

from pydantic import TypeAdapter

from labtool import cli
from labtool.diagnosis.trace.run import Trace
from tests.helpers.checkout import ROOT
from tests.helpers.released import assert_keeps

FILES = ROOT / "tests/released/0.2"


def key_paths(value, prefix=""):
    """Return the path of each key in JSON data. A list has the keys of all its items."""
    if isinstance(value, list):
        return {path for item in value for path in key_paths(item, prefix)}
    items = value.items() if isinstance(value, dict) else ()
    return {p for key, item in items for p in (prefix + key, *key_paths(item, f"{prefix}{key}."))}


def test_trace_keeps_every_key_and_value():
    released = json.loads((FILES / "trace.json").read_bytes())
    trace = TypeAdapter(Trace).validate_python({"clock_offsets_ms": {}} | released)
    assert_keeps(asdict(trace), released)


def test_diagram_keeps_every_key(capsys):
    released = json.loads((FILES / "diagram.json").read_bytes())
    observation = ROOT / "tests/released/0.6/observation-lab.json.xz"
    assert cli.run(["diagram", "--json", f"--from={observation}"]) == 0
    assert key_paths(released) <= key_paths(json.loads(capsys.readouterr().out))
