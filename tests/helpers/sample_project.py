"""Runs pytest on a sample suite, with this project's plugins."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

from tests.helpers.checkout import ROOT
from tests.plugins import junit_files

SUITE = """
import os, pathlib, time
import pytest

pytestmark = [pytest.mark.e2e, pytest.mark.etcd]

@pytest.fixture(autouse=True)
def log(request):
    with open("order", "a") as file:
        print(request.node.name, file=file)

@pytest.fixture
def leaks():
    yield
    raise RuntimeError

def test_passes(record_property):
    record_property("retried", "V-DNS[m1]: timed out")
    if os.environ.get("OVERRUN"):
        monotonic = time.monotonic
        time.monotonic = lambda: monotonic() + 3600

def test_fails():
    if os.environ.get("INTERRUPT"):
        raise KeyboardInterrupt
    if os.environ.get("KILL"):
        os._exit(9)
    assert pathlib.Path("fixed").exists()

def test_skips():
    pytest.skip("no\\tloop device")

def test_leaks(leaks):
    pass
"""


class Project:
    """A project with this one's test configuration, and a sample suite."""

    def __init__(self, root):
        self.root = root
        (root / "tests").mkdir()
        shutil.copy(ROOT / "tests/conftest.py", root / "tests")
        (root / "pytest.ini").write_text("[pytest]\ntestpaths=tests\nmarkers=\n e2e\n long\n")
        (root / "tests/test_sample.py").write_text(SUITE)

    def run(self, *arguments):
        """Run pytest, and return its output and the names of the tests that it started."""
        order = self.root / "order"
        order.write_text("")
        argv = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", *arguments]
        env = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}  # the others only take time
        env["PYTHONPATH"] = str(ROOT)
        done = subprocess.run(
            argv, cwd=self.root, env=env, capture_output=True, text=True, check=False
        )
        return f"{done.stdout}{done.stderr}exit {done.returncode}", order.read_text().split()

    @property
    def files(self):
        return sorted(self.root.glob("reports/tests/*"))

    @property
    def record(self):
        """Each test's latest result, by its name without `test_`."""
        results = (result for file in self.files for result in junit_files.read(file))
        return {result.test.rpartition("::test_")[2]: result for result in results}

    @property
    def outcomes(self):
        return {name: result.outcome for name, result in self.record.items()}
