"""Tests the suite under `pytest --hosts`, without a lab."""

import socket
import subprocess
import sys

import pytest


@pytest.mark.parametrize("backend", ["ssh", "paramiko"])
def test_verify_suite_under_plain_pytest_reports_unreachable_host_as_usage_error(backend, tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        hosts = f"--hosts={backend}://127.0.0.1:{closed.getsockname()[1]}"
        argv = [sys.executable, "-m", "pytest", "--pyargs", "labtool.verify.suite", hosts]
        process = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert process.returncode == pytest.ExitCode.USAGE_ERROR
    assert f"cannot run commands on {backend}://127.0.0.1" in process.stderr
    assert "Traceback" not in process.stdout + process.stderr
