"""Runs the whole default drill once on a lab, and checks each fault against etcd's own records."""

from __future__ import annotations

import shlex
from datetime import UTC, datetime
from functools import partial

import pytest

from labtool.model.plan.node import client_url, peer_url
from labtool.model.plan.topology import Topology
from labtool.model.state import lab as lab_state
from tests.helpers.e2e import drill_evidence
from tests.helpers.e2e.harness import Lab

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.drill,
    pytest.mark.feature("default-drill"),
    pytest.mark.release("variant"),
]

MEMBERS = ("m1", "m2", "m3")
UNIT, DIRECTORY = "e2e-evidence", "/var/log/e2e-evidence"
# The kubelet deletes the logs of old containers, and reuses their names.
KEEP_LOGS = f"""
for file in /var/log/pods/kube-system_etcd-*/etcd/*.log; do
    ln "$file" "{DIRECTORY}/$(stat -c %i "$file").log" 2>/dev/null || true
done"""
# Prints the write limit of etcd's cgroup, if it has one, with cgroup v1 or v2.
PRINT_LIMIT = """
groups=/proc/$(pidof -s etcd)/cgroup
v1=/sys/fs/cgroup/blkio$(sed -n 's/^[0-9]*:blkio://p' $groups)/blkio.throttle.write_iops_device
v2=/sys/fs/cgroup$(sed -n 's/^0:://p' $groups)/io.max
cat "$v1" "$v2" 2>/dev/null || true"""
COLLECT = f"while sleep 1; do {KEEP_LOGS}\n{{ {PRINT_LIMIT}; }} >>{DIRECTORY}/limits; done"
START = f"""
mkdir {DIRECTORY}
printf '%s\\n' {shlex.quote(COLLECT)} >{DIRECTORY}/collect
systemd-run --quiet --collect --unit {UNIT} sh {DIRECTORY}/collect"""


def read_log(lab: Lab, member: str, since: datetime) -> list[str]:
    """Return what all containers of a member have logged since a time, without the CRI's prefix."""
    text = lab.script(member, f"{KEEP_LOGS}\ncat {DIRECTORY}/*.log")
    rows = [line.split(" ", 3) for line in text.split("\n")]
    entries = [(datetime.fromisoformat(row[0]), row[3]) for row in rows if len(row) == 4]
    return [line for at, line in sorted(entries, key=lambda entry: entry[0]) if at >= since]


@pytest.fixture(scope="module")
def drilled(ha_lab: Lab):
    """The evidence of one default drill, and the write limits that each member's cgroup had."""
    if ha_lab.needs_repair:
        ha_lab.heal()
    topology = Topology.from_dict(ha_lab.topology)
    files = lab_state.etcd_client(topology, topology.etcd_members[0])
    own_files = (ha_lab.state / file.relative_to(lab_state.state(topology)) for file in files)
    context = drill_evidence.tls_context(*own_files)
    queries = {
        node.name: partial(drill_evidence.sample, client_url(node), peer_url(node), context)
        for node in topology.etcd_members
    }
    since = datetime.now(UTC)
    ha_lab.needs_repair = True
    try:
        for member in MEMBERS:
            ha_lab.script(member, START)
        with drill_evidence.sampling(queries) as evidence:
            result = ha_lab.cli.run("etcd", "drill", ha_lab.name, "--json", code=None, timeout=1800)
        ha_lab.needs_repair = bool(result.code)
        assert result.out, result
        evidence.report = result.data
        evidence.logs = {member: read_log(ha_lab, member, since) for member in MEMBERS}
        limits = {m: ha_lab.script(m, f"sort -u {DIRECTORY}/limits").split() for m in MEMBERS}
    finally:
        for member in MEMBERS:
            ha_lab.script(member, f"systemctl stop {UNIT} || true; rm -rf {DIRECTORY}", code=None)
    return evidence, limits


def test_default_drill_passes_on_a_lab_and_leaves_it_working(drilled, ha_lab):
    evidence, _ = drilled
    expected = [f"X{number}" for number in (*range(1, 12), 13, 14, 12)]
    drill_evidence.assert_passed(evidence, *expected)
    report = evidence.report
    assert [fault["fault"] for fault in report["faults"]] == expected
    assert (report["verdict"], report["same_data"]) == ("linearizable", True), report
    for member in MEMBERS:
        assert ha_lab.script(member, "find /run/labtool -name 'drill-*'") == ""
    assert ha_lab.voters("m1") == set(MEMBERS)
    ha_lab.verified()


@pytest.mark.parametrize("fault", drill_evidence.CHECKS)
def test_fault_of_the_default_drill_happens_on_a_lab(drilled, fault):
    evidence, _ = drilled
    drill_evidence.assert_passed(evidence, fault)
    drill_evidence.CHECKS[fault](evidence)


def test_default_drill_throttles_the_disks_of_two_members(drilled):
    """The kernel reports the limit, and etcd's metrics show that its syncs waited."""
    evidence, limits = drilled
    drill_evidence.assert_passed(evidence, "X14")
    throttled = [member for member in MEMBERS if {"10", "wiops=10"} & set(limits[member])]
    assert len(throttled) == 2, limits
    waited = {member: drill_evidence.slow_sync_seconds(evidence, member) for member in MEMBERS}
    assert all(waited[member] >= 1.5 for member in throttled), waited
