"""Tests how live tests are divided between two workers."""

from __future__ import annotations

from collections import defaultdict
from itertools import groupby

import pytest

from labtool.provision.host import engine
from labtool.provision.providers.docker import DockerProvider
from tests.helpers.sample_project import Project
from tests.plugins import scheduling, shared_labs
from tests.plugins.tiers import Selection

SUITE = """
import pathlib, time
import pytest

pytestmark = [pytest.mark.e2e, pytest.mark.etcd]

def log(event):
    with open("order", "a") as file:
        print(event, file=file)

def wait_for(event):
    deadline = time.monotonic() + 120
    while event not in pathlib.Path("order").read_text().split():
        assert time.monotonic() < deadline
        time.sleep(0.01)

@pytest.fixture
def dual_lab():
    log("small")
    yield
    time.sleep(0.1)
    log("small-done")

def test_large_lab():
    wait_for("small")
    log("large")

@pytest.mark.drill
def test_drill():
    log("drill")
    time.sleep(0.3)
    log("drill-done")

@pytest.mark.engine_restart
def test_restart():
    log("restart")

@pytest.mark.parametrize("number", range(5))
def test_small_lab(dual_lab, number):
    wait_for("large")
"""


@pytest.mark.parametrize("heavy", ["drill", "heavy"])
def test_small_lab_runs_beside_a_large_one_but_not_beside_a_heavy_test_or_restart(tmp_path, heavy):
    project = Project(tmp_path)
    (tmp_path / "tests/test_sample.py").write_text(SUITE.replace("mark.drill", f"mark.{heavy}"))
    output, events = project.run("etcd", "-n2")
    assert "8 passed" in output
    assert events[:2] == ["small", "large"]
    assert "small-done drill drill-done" in " ".join(events)
    assert events[-1] == "restart"


@pytest.mark.docker
def test_interrupted_run_deletes_only_the_labs_of_its_own_workers(tmp_path, monkeypatch):
    monkeypatch.setenv("INTERRUPT", "1")
    provider, labs = DockerProvider(), {"e2e-this-gw0-lab", "e2e-that-gw0-lab"}
    try:
        for lab in labs:
            engine.client().volumes.create(lab, labels={engine.LAB_LABEL: lab})
        output, _ = Project(tmp_path).run("etcd", "-n1", "--testrunuid=this")
        remaining = {*provider.names(), *provider.other_users_labs()}
        assert labs & remaining == {"e2e-that-gw0-lab"}, output
    finally:
        for lab in labs:
            provider.delete(lab)


@pytest.mark.parametrize(
    ("arguments", "markers", "cores", "expected"),
    [
        ("", "", 2, 4),
        ("unit build", "", 64, 8),
        ("tests/unit/model", "", 64, 2),
        ("unit core", "", 64, 2),
        ("", "e2e", 64, 2),
    ],
)
def test_only_whole_tiers_without_docker_get_more_workers(arguments, markers, cores, expected):
    assert scheduling.worker_count(Selection.parse(arguments.split(), markers), cores) == expected


def test_each_shared_lab_belongs_to_one_queue(live_tests):
    """Otherwise, both workers would create it, and neither would know when to delete it."""
    queues = defaultdict(set)
    for item in live_tests:
        for lab in (name for name in item.fixturenames if name.endswith("_lab")):
            queues[lab].add(scheduling.queue_of(item))
    assert queues["dual_lab"] == {scheduling.SIDE}
    assert queues["ha_lab"] == {scheduling.MAIN}
    assert [lab for lab, names in queues.items() if len(names) > 1] == []


def test_heavy_tests_are_in_the_main_queue(live_tests):
    """Only the side queue pauses, so a heavy test in it would run beside a large lab."""
    heavy = filter(scheduling.is_heavy, live_tests)
    assert [item.nodeid for item in heavy if scheduling.queue_of(item) != scheduling.MAIN] == []


def test_markers_order_the_tests_of_a_shared_lab(live_tests):
    def marker(item):
        return next(filter(item.get_closest_marker, ("engine_restart", "before_lab", "early")), "")

    tests = sorted((i for i in live_tests if "ha_lab" in i.fixturenames), key=shared_labs.position)
    assert [name for name, _ in groupby(tests, marker)] == [
        "before_lab",
        "early",
        "",
        "engine_restart",
    ]
