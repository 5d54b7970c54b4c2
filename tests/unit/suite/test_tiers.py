"""Tests which tests each command line selects, and when it prepares the host."""

from __future__ import annotations

import re

import pytest
import yaml

from labtool.provision.host import engine
from labtool.training.scenarios import library
from tests.helpers import support
from tests.helpers.checkout import ROOT
from tests.plugins import groups, tiers
from tests.plugins.tiers import Selection

# The name of each sample test, and its markers.
SAMPLES = {
    "unit": (),
    "site": ("build", "lint"),
    "daemon": ("docker",),
    "core": ("e2e",),
    "ha": ("e2e", "ha", "long", "ha_lab"),
    "cni": ("e2e", "cni", "long"),
    "calico": ("e2e", "cni", "long", "release"),
}
EVERYTHING = " ".join(SAMPLES)


@pytest.fixture
def samples(request):
    def sample(name):
        item = pytest.Function.from_parent(request.node.parent, name=name, callobj=lambda: None)
        for marker in SAMPLES[name]:
            item.add_marker(marker)
        return item

    return [sample(name) for name in SAMPLES]


@pytest.mark.parametrize(
    ("arguments", "expression", "expected"),
    [
        ("tests", "", "unit"),
        ("tests/unit/model", "", "unit"),
        ("unit", "", "unit"),
        ("build", "", "site"),
        ("unit build", "", "unit site"),
        ("tests", "lint", "unit site"),
        ("tests", "release", "unit calico"),
        ("tests", "ha_lab", "unit daemon core ha"),
        ("core", "", "daemon core"),
        ("unit core", "", "unit daemon core"),
        ("routine", "", "daemon core ha cni"),
        ("release", "", "calico"),
        ("cni", "", "cni calico"),
        ("routine cni", "", "cni"),
        ("ha cni tests/e2e", "", "ha cni calico"),
        ("all", "", EVERYTHING),
        ("all ha", "", EVERYTHING),
        ("stale", "", "daemon core ha cni calico"),
        ("stale ha", "", "ha"),
        ("tests/e2e/", "", "unit daemon core"),
        ("tests", "e2e", "unit daemon core"),
        ("tests", "ha", "unit ha"),
        ("tests", "not ha", "unit"),
        ("tests", "not e2e and not molecule", "unit"),
        ("tests", "e2e and not (ha or cni)", "unit daemon core"),
        ("tests", "long or not long", EVERYTHING),
    ],
)
def test_arguments_select_tiers_and_groups(samples, arguments, expression, expected):
    selection = Selection.parse(arguments.split(), expression)
    assert [item.name for item in selection.filter(samples)] == expected.split()
    assert selection.needs_docker == bool(set(expected.split()) - {"unit", "site"})


@pytest.mark.parametrize("suffix", ["", "::test_name[a]"])
def test_named_file_runs_in_every_tier(samples, suffix):
    assert Selection.parse([__file__ + suffix]).filter(samples) == samples


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("unit/test_wait.py", False),
        ("missing.py", False),
        ("unit/suite/test_harness.py", False),
        ("e2e/model/topologies/test_failover.py::test_name", True),
        ("e2e/roles/test_molecule.py", True),
        ("unit/operations/test_image_names.py", True),
    ],
)
def test_named_file_needs_docker_only_if_one_of_its_tests_does(file, expected):
    assert Selection.parse([f"{ROOT}/tests/{file}"]).needs_docker == expected


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [("routine", True), ("release ha", True), ("stale", True), ("core", False), ("all", False)],
)
def test_only_the_long_tiers_and_stale_resume(arguments, expected):
    assert Selection.parse(arguments.split()).resumes == expected


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("tests/model", "tests/unit/model"),
        ("tests/test_wait.py::test_a", "tests/unit/test_wait.py::test_a"),
        ("tests/", "tests/"),
        ("tests/e2e", "tests/e2e"),
        ("tests/missing", "tests/missing"),
    ],
)
def test_path_of_unit_tests_can_omit_their_directory(path, expected, monkeypatch):
    monkeypatch.chdir(ROOT)
    assert Selection.parse([path]).paths == (expected,)


def test_unit_tests_cannot_reach_the_hosts_daemon():
    assert engine.ping()[0] is engine.PingResult.SILENT


def release_reason(item):
    return item.get_closest_marker("release").args[0]


def test_every_test_of_the_release_tier_has_a_known_reason(live_tests):
    reasons = set(map(release_reason, Selection.parse(["release"]).filter(live_tests)))
    assert reasons == {"emulated guest", "conformance", "temporary build", "variant"}


def test_named_area_of_the_live_tests_runs_in_every_tier(live_tests):
    area = ROOT / "tests/e2e/etcd"
    selection = Selection.parse([str(area)])
    assert selection.needs_docker
    assert selection.filter(live_tests) == [i for i in live_tests if area in i.path.parents] != []


def test_routine_tier_solves_every_scenario_that_needs_no_temporary_build(live_tests):
    routine = Selection.parse(["routine"]).filter(live_tests)
    solved = {mark.args[0] for item in routine for mark in item.iter_markers("scenario")}
    missing = [name for name in library.directories() if name not in solved]
    assert [name for name in missing if "cri-o" not in library.find(name).only] == []


def test_routine_tier_takes_every_lesson_of_the_tour(live_tests):
    def lessons(items):
        tour = (item for item in items if item.path.name == "test_tour.py")
        return {item.callspec.id for item in tour if hasattr(item, "callspec")}

    assert lessons(Selection.parse(["routine"]).filter(live_tests)) == lessons(live_tests) != set()


def test_routine_tier_tests_every_feature_of_the_support_matrix(live_tests):
    """Only what needs an emulated guest, conformance specs or a temporary build is exempt."""
    left_out = []
    for row in support.rows():
        tests = [item for item in live_tests if row.feature in groups.features_of(item)]
        only_release = all(tiers.tier_of(item) == tiers.RELEASE for item in tests)
        if only_release and "variant" in map(release_reason, tests):
            left_out.append(row.configuration)
    assert left_out == [row.configuration for row in support.rows() if row.variant]


def test_ci_and_pull_requests_run_the_two_commands_of_the_readme():
    def commands(text):
        lines = re.findall(r"(?m)^\./lab test\b.*", text)
        return {" ".join(line.partition("#")[0].split()[:3]) for line in lines}

    workflow = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_text())
    steps = [step.get("run", "") for job in workflow["jobs"].values() for step in job["steps"]]
    readme = commands((ROOT / "README.md").read_text())
    assert readme == {"./lab test", "./lab test core"}
    assert readme <= commands((ROOT / ".ci/run").read_text())
    assert readme <= commands("\n".join(steps))
    assert "pull_request" in workflow["on"]
