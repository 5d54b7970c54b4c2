"""Grades a class's exam on a real lab whose API server is down, or that restarts."""

from __future__ import annotations

import json
import subprocess

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import Lab, one_creation_at_a_time, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.observe,
    pytest.mark.feature("class-grading"),
    pytest.mark.release("variant"),
]

TASK = ROOT / "scenarios" / "set-namespace-limits"
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"


@pytest.fixture
def student_lab(labs):
    name = labs.name("grade-1")
    classroom = name.removesuffix("-1")
    try:
        with one_creation_at_a_time():
            created = labs.cli.run("class", "create", classroom, "1-node", "--students=1")
        yield Lab(labs.cli, name, ("1-node",), created)
    finally:
        labs.cli.run("class", "delete", classroom, "--yes", code=None)


def test_grade_survives_an_api_outage_and_the_load_of_a_save(student_lab):
    lab = student_lab

    def exam(verb, *args, **options):
        return lab.cli.run("class", "exam", verb, lab.name.removesuffix("-1"), *args, **options)

    def result():
        (score,) = exam("scores", "--json").data["scores"]
        return score["state"], score["per_cent"]

    def has_quota():
        query = ("-n", "shop", "get", "quota", "memory", "-o", "jsonpath={.status.hard}")
        return "256Mi" in lab.kubectl(*query, code=None).out

    exam("start", f"--only={TASK}", "--tasks=1", "--minutes=60", "--yes")
    lab.run("save", "during")
    lab.kubectl("-n", "shop", "create", "quota", "memory", "--hard=limits.memory=256Mi")
    until(has_quota, 60, "the quota's status")
    lab.script("m1", f"mv {MANIFEST} /root/")
    kill = ("pkill", "-KILL", "-x", "kube-apiserver")
    until(lambda: lab.on("m1", *kill, code=None).code == 1, 30, "the API server to exit")

    assert "--accept-zero" in exam("end", "--yes", code=1).err
    assert result() == ("not graded", None)
    assert lab.cli.run("exam", "scores", lab.name, "--json").data == []

    lab.script("m1", f"mv /root/kube-apiserver.yaml {MANIFEST}; systemctl restart kubelet")
    until(lambda: lab.kubectl("get", "--raw=/readyz", code=None).code == 0, 120, "the API server")
    until(has_quota, 30, "the student's work")
    exam("end", "--yes")
    assert result() == ("finished", 50)

    lab.run("load", "during", "--yes")
    assert "no exam is running" in lab.cli.run("exam", "end", lab.name, code=2).err
    assert result() == ("finished", 50)


def test_restart_that_solves_a_task_earns_no_points(student_lab, tmp_path):
    lab, classroom = student_lab, student_lab.name.removesuffix("-1")
    text, rules = {"en": "Remove the firewall"}, "nft list table ip firewall"
    task = {
        **dict.fromkeys(("title", "story", "explanation"), text),
        "topology": "1-node",
        "domain": "networking",
        "minutes": 5,
        "begin": "m1",
        "hints": [text],
        "faults": [{"where": "m1", "do": "drop 'input: tcp dport 9 drop'", "undo": "pass"}],
        "symptom": {"where": "m1", "shows": rules},
        "checks": [{"claim": text, "advice": text, "where": "m1", "look": f"! {rules}"}],
        "solutions": [{"name": text, "steps": [{"where": "m1", "do": "pass"}]}] * 2,
    }
    (tmp_path / "scenario.yaml").write_text(json.dumps(task))

    def has_fault():
        return lab.on("m1", *rules.split(), code=None).code == 0

    def best_points():
        stored = json.loads((lab.cli.state(lab.name) / "exam.json").read_text())
        return [result["reached"] for result in stored["results"]]

    lab.cli.run("class", "exam", "start", classroom, f"--only={tmp_path}", "--minutes=60", "--yes")
    subprocess.run(["docker", "restart", f"{lab.name}-m1"], check=True, capture_output=True)
    until(lambda: lab.kubectl("get", "--raw=/readyz", code=None).code == 0, 120, "the API server")
    assert not has_fault()
    assert "a restart of the lab" in lab.cli.run("exam", "next", lab.name, code=1).err
    assert best_points() == []

    assert "task 1 starts over" in lab.cli.run("exam", "open", lab.name).err
    assert has_fault()
    lab.script("m1", "nft delete table ip firewall")
    lab.cli.run("class", "stop", classroom)
    assert best_points() == [1]
    assert "may have changed task 1" in lab.cli.run("class", "start", classroom).err
    lab.cli.run("class", "exam", "end", classroom, "--yes")
    (score,) = lab.cli.run("class", "exam", "scores", classroom, "--json").data["scores"]
    assert score["per_cent"] == 100
