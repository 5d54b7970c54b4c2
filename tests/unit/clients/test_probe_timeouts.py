"""Tests that the probe jobs of operations scale with the lab's timeout multiplier."""

from __future__ import annotations

import subprocess
from types import SimpleNamespace

from labtool.clients.nodes.probe_client import run_probe_jobs
from labtool.clients.nodes.probe_job import command
from labtool.process import ExecResult
from tests.helpers.plans import plan


def execute_here(_topology, _node, argv):
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    return ExecResult(result.returncode, result.stdout, result.stderr)


def test_job_of_an_operation_may_exceed_its_timeout_on_a_patient_lab():
    lab, provider = plan("1-node", patience=20), SimpleNamespace(execute=execute_here)
    jobs = {"slow": command("sleep", "1", timeout=0.3)}
    assert run_probe_jobs(provider, lab, lab.nodes[0], jobs)["slow"]["code"] == 0
