"""Tests when the etcd role closes a member's peer port before it restarts the member."""

import os
import subprocess

import pytest

from tests.helpers.checkout import ROOT

ONLY_MEMBER = "echo 1, started, m1, p, c, false"


@pytest.mark.parametrize(
    ("pidof", "is_learner", "member_list", "expected"),
    [
        pytest.param("true", "false", ONLY_MEMBER, "refuse 12\n", id="only member"),
        pytest.param("true", "true", "exit 1", "", id="learner"),
        pytest.param("false", "false", ONLY_MEMBER, "", id="stopped"),
    ],
)
def test_only_a_single_member_rejects_connections(
    tmp_path, pidof, is_learner, member_list, expected
):
    status = f"""echo '"IsLearner" : {is_learner}'"""
    programs = {
        "etcdctl": f"if [ $1 = endpoint ]; then {status}; else {member_list}; fi",
        "pidof": pidof,
        "etcd-begin": 'echo "$@"',
    }
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    argv = ["sh", "-u", ROOT / "roles/etcd/files/hand-over.sh", "m1", "https://127.0.0.1:2379"]
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    assert subprocess.check_output(argv, env=env, text=True) == expected
