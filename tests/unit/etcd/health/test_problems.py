"""Tests the order and the merging of the problems that `etcd check` reports."""

from labtool.etcd.health.finding import HealthFinding, Impact, Level
from labtool.etcd.health.problems import by_urgency


def warning(what, member="", **fields):
    return HealthFinding(Level.WARNING, what, member, **fields)


def test_imminent_outage_precedes_a_failed_security_check():
    findings = [
        HealthFinding(Level.FAILED, "no TLS", impact=Impact.SECURITY),
        warning("a bug", impact=Impact.RISK),
        warning("nearly full", impact=Impact.OUTAGE),
        HealthFinding(Level.FAILED, "no quorum", impact=Impact.OUTAGE),
        HealthFinding(Level.OK, "no alarms"),
    ]
    assert [f.what for f in by_urgency(findings)] == ["no quorum", "nearly full", "a bug", "no TLS"]


def test_merged_problem_keeps_the_value_and_fix_of_each_member():
    times = {"a": "20 ms", "etcd-2": "1.5 s", "10.0.0.3": "20 ms"}
    (problem,) = by_urgency(
        warning(f"{name} at {name}:2379 has fsync {time}", name, value=time, advice=f"fix {name}")
        for name, time in times.items()
    )
    assert problem.what.endswith("20 ms (also etcd-2: 1.5 s, 10.0.0.3)")
    assert problem.advice == "fix a; fix etcd-2; fix 10.0.0.3"


def test_different_problems_are_not_merged():
    texts = ["m1 cannot reach m2", "m2 cannot reach m3", "m1 uses a:2379", "m1 uses b:2379"]
    assert [f.what for f in by_urgency(warning(text, text[:2]) for text in texts)] == texts


def test_problem_has_the_level_of_its_worst_member():
    failure = HealthFinding(Level.FAILED, "m2 uses 96%", "m2", "96%")
    (problem,) = by_urgency([warning("m1 uses 93%", "m1", value="93%"), failure])
    assert (problem.level, problem.what) == (Level.FAILED, "m2 uses 96% (also m1: 93%)")
