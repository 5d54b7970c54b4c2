"""A user's own pytest-testinfra files, run for real on a lab that isn't there."""

from __future__ import annotations

import json
import shutil
import signal
import time
from pathlib import Path
from types import SimpleNamespace
from typing import cast
from xml.etree import ElementTree as ET

import pytest

from labtool import verify
from labtool.console import Console
from labtool.errors import UsageError
from labtool.plan.topology import Topology
from labtool.verify.causes import facts
from labtool.verify.causes.model import Machine
from labtool.verify.results import Report, Result
from labtool.verify.running import runner, user_plugin

HABITS = '''
"""Files as people write them."""
import pytest

@pytest.fixture
def limit():
    return 2

def test_machine(host, prefix):
    """The machine is one of the lab's."""
    assert host.backend.hostname.startswith(prefix)

@pytest.mark.parametrize("port", [80, 443])
def test_port(host, port):
    print("looked at port", port)
    assert port == 80, f"port {port} is closed"

def test_sum(limit):
    assert limit + 1 == 4

@pytest.mark.skip(reason="not on Fridays")
def test_skipped(host):
    raise RuntimeError

@pytest.mark.xfail(reason="known")
def test_known():
    assert False

def test_needs(nothing_of_the_kind):
    pass
'''
CHOSEN = """
import pytest
testinfra_hosts = ["ansible://load_balancers", "m2"]

def test_module(host): pass

@pytest.mark.testinfra_hosts("masters")
def test_marked(host): pass

@pytest.mark.testinfra_hosts("workers")
def test_nobody(host): pass
"""


@pytest.fixture(autouse=True)
def off(monkeypatch: pytest.MonkeyPatch) -> dict[str, Machine]:
    """The machines that are off: none, until a test says otherwise."""
    found: dict[str, Machine] = {}
    monkeypatch.setattr(facts, "machines", lambda _: found)
    return found


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder of checks with a conftest.py of its own, below one that must not matter."""
    (tmp_path / "conftest.py").write_text("raise SystemExit(9)\n", encoding="utf-8")
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = --no-such\n", encoding="utf-8")
    found = tmp_path / "my_checks"
    found.mkdir()
    conftest = "import pytest\n@pytest.fixture\ndef prefix():\n    return 'no-such-lab-m'\n"
    (found / "conftest.py").write_text(conftest, encoding="utf-8")
    return found


def run(lab: Topology, folder: Path, *words: str, **files: str) -> Report:
    """Run some files of the user's, and nothing of ours."""
    for name, text in files.items():
        (folder / f"{name}.py").write_text(text, encoding="utf-8")
    return verify.run(lab, (*words, str(folder)), Console(quiet=True), folder.parent / "out")


def by_test(report: Report) -> dict[str, Result]:
    """The results, by their ids without the folder."""
    return {r.id.removeprefix("my_checks/"): r for r in report.results}


def test_plain_pytest_habits(nowhere: Topology, folder: Path) -> None:
    """Fixtures, conftest.py, parametrize, skip and xfail; each failure in its own words."""
    report = run(nowhere, folder, test_habits=HABITS)
    found = {name.removeprefix("test_habits.py::test_"): r for name, r in by_test(report).items()}
    failed = {name: r.failure.what for name, r in found.items() if r.failure}
    assert failed == {
        **{f"port[m{n}-443]": "port 443 is closed" for n in (1, 2, 3)},
        "sum": "assert (2 + 1) == 4",
        "needs": "fixture 'nothing_of_the_kind' not found",
    }
    skipped = {name: r.skipped for name, r in found.items() if r.skipped}
    assert skipped == {
        **{f"skipped[m{n}]": "not on Fridays" for n in (1, 2, 3)},
        "known": "expected failure: known",
    }
    assert found["machine[m2]"].passed
    assert found["machine[m2]"].claim == "The machine is one of the lab's"
    failure = found["port[m2-443]"].failure
    assert failure
    assert failure.node == "m2"
    assert "looked at port 443" in failure.got
    test = f"{folder}/test_habits.py::test_port[m2-443]"
    assert failure.next_step == f"labtool verify no-such-lab '{test}'"
    again = verify.run(nowhere, [test], Console(quiet=True))
    assert [r.id for r in again.results] == ["my_checks/test_habits.py::test_port[m2-443]"]


def test_reports_have_them_as_pytest_names_them(nowhere: Topology, folder: Path) -> None:
    """JSON, JUnit and HTML count what was skipped apart."""
    report = run(nowhere, folder, test_habits=HABITS)
    out = folder.parent / "out"
    data = json.loads((out / "verify.json").read_text(encoding="utf-8"))
    assert data["counts"] == {"all": 15, "passed": 6, "failed": 5, "skipped": 4}
    assert data["passed"] is report.passed is False
    root = ET.parse(out / "verify.xml").getroot()  # noqa: S314 - our own text
    (suite,) = root
    assert (suite.get("failures"), suite.get("skipped")) == ("5", "4")
    assert {case.get("classname") for case in suite} == {"my_checks.test_habits"}
    assert len(root.findall(".//skipped")) == 4
    html = (out / "verify.html").read_text(encoding="utf-8")
    assert "5 of 11 checks failed, 4 skipped" in html
    assert "skipped: not on Fridays" in html


def test_a_test_chooses_its_machines(nowhere: Topology, folder: Path) -> None:
    """By testinfra's list for a file, or for one test by a marker; a node limits both."""
    found = by_test(run(nowhere, folder, test_x=CHOSEN))
    assert set(found) == {
        *(f"test_x.py::test_module[{name}]" for name in ("lb1", "m2")),
        *(f"test_x.py::test_marked[m{n}]" for n in (1, 2, 3)),
        "test_x.py::test_nobody[workers]",
    }
    assert found["test_x.py::test_nobody[workers]"].skipped == "lab no-such-lab has no workers"
    chosen = runner.choose(nowhere, ["m2", "HOST-SWAP"], [str(folder)])
    assert chosen.nodes == ("m2",)
    limited = list(chosen.tests[0].run(nowhere, chosen.nodes, {}))
    assert {r.label for r in limited} == {"m2"}
    listed = chosen.tests[0].listed(nowhere, ["m2"])
    assert [row["node"] for row in listed] == ["m2", "m2"]


# What is in a file, which one that is, and what is said of it.
BROKEN = {
    "import no_such_module": ("test_bad", "test_bad.py", "No module named 'no_such_module'"),
    "def (": ("test_bad", "test_bad.py", "SyntaxError"),
    "testinfra_hosts = ['moon']\ndef test_x(host): pass": (
        "test_bad",
        "test_bad.py",
        "no group or node moon",
    ),
    "import no_module_either": ("conftest", "", "No module named 'no_module_either'"),
}


@pytest.mark.parametrize("text", BROKEN)
def test_a_file_that_cannot_be_imported_is_named(
    nowhere: Topology, folder: Path, text: str
) -> None:
    """And hides none of the user's other files."""
    name, wrong, what = BROKEN[text]
    (folder / "test_good.py").write_text("def test_it(): pass\n", encoding="utf-8")
    report = run(nowhere, folder, **{name: text})
    found = by_test(report)
    failure = found[wrong].failure
    assert failure
    assert what in failure.what
    assert not report.passed
    assert ("test_good.py::test_it" in found) is (name != "conftest")


def test_ours_and_theirs_in_one_report(
    nowhere: Topology, folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """`--also` adds; theirs alone pass, ours fail without machines."""
    (folder / "test_good.py").write_text("def test_it(): pass\n", encoding="utf-8")
    report = verify.run(nowhere, ["HOST-SWAP[m1]"], Console(), also=[str(folder)], every=True)
    assert [r.id for r in report.results] == ["V-HOST-SWAP[m1]", "my_checks/test_good.py::test_it"]
    assert [r.id for r in report.failed] == ["V-HOST-SWAP[m1]"]
    assert "✓ my_checks/test_good.py::test_it" in capsys.readouterr().err


def test_a_folder_without_tests_proves_nothing(nowhere: Topology, folder: Path) -> None:
    """One that isn't there is a mistake of the command line."""
    (result,) = run(nowhere, folder).results
    assert result.failure
    assert "pytest found no tests in" in result.failure.what
    shutil.rmtree(folder)
    with pytest.raises(UsageError, match=r"no such file or directory: .*my_checks"):
        verify.run(nowhere, [], Console(quiet=True), also=[str(folder)])


def test_each_failure_is_reported_in_its_own_words(
    nowhere: Topology, folder: Path, off: dict[str, Machine], capsys: pytest.CaptureFixture[str]
) -> None:
    """Once for all its nodes; a machine that is off is the cause of what isn't tried there."""
    off["m3"] = Machine("exited", 40.0)
    (folder / "test_x.py").write_text(
        "def test_disk(host):\n    assert not host, 'the disk is full'\n"
        "def test_clock():\n    assert 0, 'the clock is late'\n",
        encoding="utf-8",
    )
    report = verify.run(nowhere, [str(folder)], Console())
    assert [(cause.what, cause.nodes) for cause in report.causes] == [
        ("m3 is off (stopped 40 s ago)", ("m3",)),
        ("the disk is full", ("m1", "m2")),
        ("the clock is late", ()),
    ]
    assert report.causes[0].untried == ("my_checks/test_x.py::test_disk[m3]",)
    assert "m3 is off" in {result.failure.what for result in report.failed if result.failure}
    told = capsys.readouterr().err
    assert "✗ no-such-lab: the disk is full" in told
    assert "test_x.py:2: in test_disk" in told
    assert "test_x.py:4: in test_clock" in told


def test_a_test_that_never_ends_has_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    """And leaves the alarm clock as it was."""
    monkeypatch.setattr(user_plugin, "TEST_SECONDS", 1)
    order = SimpleNamespace(topology=SimpleNamespace(patience=1))
    item = SimpleNamespace(config=SimpleNamespace(stash={user_plugin.KEY: order}))
    before = signal.getsignal(signal.SIGALRM)
    guard = user_plugin.pytest_runtest_protocol(cast("pytest.Item", item))
    next(guard)
    with pytest.raises(pytest.fail.Exception, match="timed out after 1 s"):
        time.sleep(30)
    guard.close()
    assert signal.getsignal(signal.SIGALRM) is before
