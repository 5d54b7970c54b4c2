"""Drills with the user's settings and sites, on local etcd processes."""

from __future__ import annotations

import pytest
from playwright.sync_api import sync_playwright

from labtool.etcd.drill.settings import deployment
from tests.helpers.e2e import etcd_releases
from tests.helpers.e2e.browsers import chromium

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.drill,
    pytest.mark.usefixtures("etcd_binaries"),
    pytest.mark.feature("local-drill"),
]

SLOW = """ETCD_DATA_DIR=/var/lib/etcd
ETCD_ELECTION_TIMEOUT=5000
ETCD_HEARTBEAT_INTERVAL=250
ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True
ETCD_FORCE_NEW_CLUSTER=true
ETCD_SNAPSHOT_COUNT=many
ETCD_LOG_LEVEL=$LEVEL
"""


@pytest.fixture
def drill(cli, tmp_path):
    """Run a short drill; each keyword is an option and the content of its file."""

    def run(*args, code=0, **files):
        for option, text in files.items():
            (tmp_path / option).write_text(text)
            args += (f"--{option}={option}",)
        short = ("--for=1", "--baseline=3", "--clients=3", "--report=.", "--json")
        return cli.run("etcd", "drill", "--local", *args, *short, code=code, cwd=tmp_path).data

    return run


@pytest.mark.parametrize(("size", "effective"), [(1, False), (2, True)])
def test_faults_between_members_take_effect_only_with_a_peer(drill, size, effective):
    faults = ("kill-follower", "isolate-leader", "degrade-network")
    result = drill(*faults, f"--size={size}", "--max-outage=1m", code=0 if effective else 4)
    reason = "" if effective else "the cluster has only one member"
    assert [fault["no_effect"] for fault in result["faults"]] == [reason] * 3
    assert ("passes" in result["summary"]) is effective


def test_drill_with_two_sites_fails_on_losing_the_site_with_two_of_three_members(drill):
    result = drill("X15", "--no-rerun", sites="sites: {A: 2, B: 1}\ndefault: {rtt: 20ms}", code=1)
    assert result["summary"] == "Survives the loss of B, not A"
    assert "1 of 3 members remain" in result["faults"][0]["error"]
    assert result["same_data"]
    assert not result["recommendation"]["confirmed"]


@pytest.mark.release("variant")
def test_drill_with_three_sites_survives_the_loss_of_any_one_site(drill):
    sites = """sites: {A: [a1], B: 1, C: 1}
links: [{between: [A, C], rtt: 130ms, jitter: 10ms, loss: 0.1%}]
default: {rtt: 60ms}"""
    result = drill("X15", sites=sites)
    assert result["summary"] == "Survives the loss of A or B or C"
    assert all(fault["elections"] for fault in result["faults"])
    measured = [trip["measured_ms"] for trip in result["round_trips"]]
    assert measured == pytest.approx([60, 130, 60], rel=0.1)
    assert result["baseline"]["etcd"]["write_p99"] > 0.06
    flags = {"heartbeat-interval": "150", "election-timeout": "1500"}
    assert (
        result["recommendation"]["flags"] == result["other_runs"][0]["settings"]["flags"] == flags
    )
    assert result["recommendation"]["confirmed"]


@pytest.mark.release("variant")
def test_drill_with_a_long_election_timeout_passes_and_forces_elections(drill, tmp_path):
    result = drill("X3", "X4", settings=SLOW, compare="election-timeout: 1000")
    for run, limit in ((result, 26), (result["other_runs"][0], 10)):
        assert [(f["limit"], f["elections"] > 0) for f in run["faults"]] == [(limit, True)] * 2
    assert all(fault["seen"]["etcd"]["without_writes"] > 4.5 for fault in result["faults"])
    with sync_playwright() as playwright:
        page = chromium(playwright).new_page()
        page.goto((tmp_path / "drill.html").as_uri())
        page.screenshot(path=tmp_path / "drill.png", full_page=True)
        assert page.inner_text("h1") == "Passes freeze-leader, isolate-leader"
        bars = page.get_by_role("img", name="outage per fault").locator("rect").all()
        widths = [bar.bounding_box()["width"] for bar in bars]
    pairs = zip(result["faults"], result["other_runs"][0]["faults"], strict=True)
    outages = [fault["seen"]["etcd"]["without_writes"] for pair in pairs for fault in pair]
    assert widths == pytest.approx([max(widths) * o / max(outages) for o in outages], abs=1)


def test_drill_fails_a_fault_that_exceeds_max_outage_and_continues(drill):
    result = drill("X17", "X16", "--max-outage=500ms", code=1)
    one_way, link = result["faults"]
    assert "(limit: 0.5 s)" in one_way["error"]
    assert one_way["elections"]
    assert (link["fault"], link["no_effect"]) == ("X16", "")


@pytest.mark.parametrize("version", etcd_releases.NEWEST_IS_ROUTINE)
def test_drill_translates_etcd_flags_for_each_etcd_version(drill, version, tmp_path):
    etcd = etcd_releases.binary(version)
    environment = SLOW.replace("5000", "1250")
    settings = drill("X2", f"--etcd={etcd}", settings=environment)["settings"]
    check = {"experimental-initial-corrupt-check": "True"}
    if version >= "3.6":
        check = {"feature-gates": "InitialCorruptCheck=True"}
    assert settings["flags"] == {"heartbeat-interval": "250", "election-timeout": "1250", **check}
    omitted = [["data-dir"], ["force-new-cluster"], ["snapshot-count"], ["log-level"]]
    assert list(settings["not_reproduced"].values()) == omitted
    assert deployment.version(etcd).startswith(version)
