"""Tests that the verdicts of `etcd check` and `etcd drill` state only what was shown."""

from dataclasses import replace
from pathlib import Path

import pytest

from labtool.clients.etcd.responses import Hash
from labtool.etcd.drill import runner
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.checkers.violations import Guarantee
from labtool.etcd.drill.comparison import DrillSeries, assess
from labtool.etcd.drill.reports import report
from labtool.etcd.drill.settings.seed import Seed
from labtool.etcd.health import checks
from labtool.etcd.health.check_report import HealthResult, Report
from labtool.etcd.health.evidence import Evidence
from labtool.etcd.health.finding import HealthFinding, Level, skipped
from labtool.etcd.validation import Validation
from labtool.operations.etcd.backup.snapshot_check import FileStatus
from tests.fakes import etcd_fakes
from tests.fakes.drill_results import DIVERGED, WINDOW, drill_result

KILL = replace(WINDOW, limits={"etcd": 10}, downtime=2.0)
INEFFECTIVE = replace(KILL, no_effect="n1 still served reads")


def validate(only="alarms", **fields):
    evidence = Evidence(etcd_fakes.cluster_status())
    health = Report.of(evidence, checks.select([only], [], audit=False))
    drill = replace(drill_result(), **fields)
    return Validation(health, DrillSeries((drill,)), "", drill.backup_problems)


def verdict(**fields):
    return validate(**fields).as_dict()["verdict"]


def case(name, **fields):
    return next(c for c in report.cases(validate(**fields).drill) if name in c.name)


def test_fault_without_effect_is_neither_survived_nor_measured():
    isolate = replace(INEFFECTIVE, fault="X4", name="isolate-leader", title="isolate the leader")
    result = verdict(windows=(KILL, isolate))
    assert result["survives"][1:] == ["Writes continue after kill-leader, with consistent data"]
    assert "Isolate" not in " ".join(result["outages"])
    assert "X4 had no effect: n1 still served reads" in result["not_tested"]


def test_fault_without_effect_times_no_procedure():
    assert validate(windows=(KILL,)).drill.runbook == {"restart": 2.0}
    assert validate(windows=(INEFFECTIVE,)).drill.runbook == {}


def test_fault_without_effect_confirms_no_timeouts():
    assert not assess(validate(windows=(INEFFECTIVE,)).drill, []).confirmed


def test_fault_without_effect_is_marked_in_the_comparison():
    rows = report.comparison(validate(windows=(INEFFECTIVE,)).series)
    assert ("kill-leader", "0.8 s (no effect)") in rows


def test_fault_without_effect_keeps_its_junit_name():
    assert case("X2", windows=(INEFFECTIVE,)).name == case("X2").name


def test_site_loss_without_effect_is_not_survived():
    window = replace(INEFFECTIVE, name="lose-site", site="A")
    assert validate(windows=(window,)).drill.headline == "Did not test lose-site A"


@pytest.mark.parametrize("window", [INEFFECTIVE, replace(KILL, error="no VM", recovered=False)])
def test_incomplete_power_cut_does_not_show_durability(window):
    assert case("power loss", windows=(replace(window, tests_durability=True),)).skipped


def test_outage_without_recovery_has_no_duration():
    result = verdict(windows=(replace(KILL, error="no leader", recovered=False),))
    assert "without writes" not in " ".join(result["outages"])


def test_rejection_guarantee_passes_only_if_a_transaction_was_rejected():
    probe, load = replace(WINDOW, probes=(Guarantee.REJECTION,)), {"watches": 1}
    assert case(Guarantee.REJECTION, extended_load=load).skipped
    assert not case(Guarantee.REJECTION, extended_load=load, windows=(probe,)).skipped


def test_timed_out_history_check_is_inconclusive():
    consistency = drill_result().consistency
    keys = {"k": replace(consistency.keys["k"], verdict=Verdict.UNKNOWN)}
    result = validate(consistency=replace(consistency, keys=keys))
    assert "Drill: inconclusive" in result.headline
    assert not result.passed


def test_verdict_that_did_not_pass_never_advises_changing_nothing():
    assert verdict(violations=(DIVERGED,))["change"] == [f"Drill: {DIVERGED.what}"]
    assert replace(validate(), series=None).sections["change"][1] == ["Unknown"]


def test_faults_that_did_not_run_are_named_in_every_format(tmp_path):
    for file in validate(not_run=("kill-all", "defragment")).write(tmp_path):
        assert "Faults that did not run: kill-all, defragment" in file.read_text()


def test_skipped_checks_are_not_reported_as_passed():
    assert validate("snapshot-restore").report.summary == "Not observed: 1 skipped"


def test_partly_skipped_check_is_listed_as_not_tested():
    result = validate()
    findings = (HealthFinding(Level.OK, "m1 has none"), skipped("cannot read m2"))
    results = (HealthResult(result.report.results[0].check, findings),)
    result = replace(result, report=replace(result.report, results=results))
    assert "alarms" in " ".join(result.sections["not_tested"][1])


def digest(value, compacted=0):
    return Hash(value=value, revision=9, compacted=compacted)


@pytest.mark.parametrize(
    ("hashes", "same"),
    [
        ([digest(1)] * 3, True),
        ([digest(1), digest(2)], False),
        ([digest(1), digest(1)], None),
        ([digest(1), digest(1), "timed out"], None),
        ([digest(1), digest(1), digest(2, compacted=5)], None),
        ([], None),
    ],
)
def test_data_is_the_same_only_if_all_members_report_one_hash(hashes, same):
    assert runner._same_data(dict(enumerate(hashes)), 3) is same


def test_missing_hashes_are_not_reported_as_different_data(tmp_path):
    result = validate(same_data=None)
    assert (result.passed, result.drill.as_dict()["same_data"]) == (False, False)
    for text in (file.read_text() for file in result.write(tmp_path)):
        assert "could not be compared" in text
        assert "different data" not in text


def backup(revision, current):
    cluster = etcd_fakes.cluster_status()
    endpoints = [replace(s, status=replace(s.status, revision=current)) for s in cluster.endpoints]
    data = Seed("s.db", Path("s.db"), FileStatus("0", revision, 1, 1))
    return data.compare(replace(cluster, endpoints=tuple(endpoints)))


@pytest.mark.parametrize(
    ("revision", "current", "problem"),
    [
        (0, 1, ""),
        (0, 2, "far behind"),
        (51, 100, ""),
        (50, 100, "far behind"),
        (9_000_000, 10_000_000, ""),
        (9_000_000, 10_000_001, "far behind"),
        (101, 100, ""),
    ],
)
def test_backup_is_compared_with_its_cluster(revision, current, problem):
    problems = backup(revision, current).problems
    assert [problem in text for text in problems] == ([True] if problem else [])


def test_backup_problem_is_in_the_headline_of_every_format(tmp_path):
    result = validate(seed=backup(1, 100))
    assert result.headline.endswith("The backup is far behind the cluster (revision 1 of 100)")
    assert "labtool etcd snapshot" in result.sections["change"][1][0]
    for file in result.write(tmp_path):
        assert result.headline in file.read_text()
    for file in report.write(result.series, tmp_path)[:3]:
        assert "far behind" in file.read_text()


def test_drill_in_which_no_fault_took_effect_is_inconclusive():
    result = validate(windows=(INEFFECTIVE,))
    assert result.drill.verdict is Verdict.UNKNOWN
    assert result.headline.startswith("Not observed.")
    assert validate(windows=(INEFFECTIVE,), same_data=False).headline.startswith("Failed.")
