"""Tests etcd drills on real labs: their verdicts, and their cleanup however they end."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.helpers.e2e.harness import Lab, press_ctrl_c, until

pytestmark = [pytest.mark.e2e, pytest.mark.drill, pytest.mark.feature("lab-drill")]

MASTERS = ("m1", "m2", "m3")
COUNT_DRILL_TABLES = "nft list tables | grep -c labtool_drill || true"


def run_passing_drill(lab: Lab, directory: Path, *args: str) -> dict[str, Any]:
    """Run a drill, assert that it passes, and return its report."""
    options = ("--report", str(directory), "--json")
    report: dict[str, Any] = lab.cli.run(
        "etcd", "drill", lab.name, *args, *options, timeout=900
    ).data
    assert (report["verdict"], report["same_data"]) == ("linearizable", True), report
    assert not [fault["no_effect"] for fault in report["faults"] if fault["no_effect"]]
    page = (directory / "drill.html").read_text()
    assert all(fault["name"] in page for fault in report["faults"])
    return report


def healthy(lab: Lab) -> bool:
    """Return whether all etcd members are healthy."""
    result = lab.cli.run("etcd", "status", lab.name, "--json", code=None)
    return bool(result.data["healthy"])


def assert_nothing_left(lab: Lab, nodes: tuple[str, ...]) -> None:
    """Assert that no drill rule or unit remains, and that the kubelet or etcd unit is active."""
    for node in nodes:
        assert lab.script(node, COUNT_DRILL_TABLES).strip() == "0"
        service = "etcd" if node.startswith("e") else "kubelet"
        assert lab.script(node, f"systemctl is-active {service}").strip() == "active"
        assert "inactive" in lab.script(node, "systemctl is-active labtool-drill || true")


def test_drill_passes_on_stacked_etcd(ha_lab: Lab, tmp_path: Path) -> None:
    """The drill freezes the leader, drops packets, and kills enough members to lose quorum."""
    report = run_passing_drill(ha_lab, tmp_path, "X3", "X5", "X6", "--for", "3")
    assert [fault["fault"] for fault in report["faults"]] == ["X3", "X5", "X6"]
    for window in report["faults"]:
        assert set(window["seen"]) == {"etcd", "API"}
    quorum_loss = report["faults"][-1]
    assert quorum_loss["without_leader"] >= 2
    assert all(f["without_writes"] >= 3 for f in quorum_loss["seen"].values())
    assert_nothing_left(ha_lab, MASTERS)
    assert "labtool-drill" not in ha_lab.kubectl("get", "configmaps", "-o", "name").out
    failed = ha_lab.run("verify", "ETCD", "APISERVER", "--json", code=None).data["results"]
    assert not [r["id"] for r in failed if r["failure"]]


@pytest.mark.release("variant")
def test_quota_fault_restarts_each_kubelet_and_restores_the_manifests(ha_lab, tmp_path):
    """A kubelet that still had a connection to its API server would wait a minute for a reply."""
    manifest = "cat /etc/kubernetes/manifests/etcd.yaml"
    before = [ha_lab.script(node, manifest) for node in MASTERS]
    since = int(ha_lab.script("m1", "date +%s"))
    run_passing_drill(ha_lab, tmp_path, "X8")
    assert [ha_lab.script(node, manifest) for node in MASTERS] == before
    assert_nothing_left(ha_lab, MASTERS)
    for node in MASTERS:
        log = ha_lab.script(node, f"journalctl -u kubelet --since @{since} -o cat")
        assert log.count("Started kubelet.service") == 2


@pytest.mark.release("variant")
def test_drill_passes_on_external_etcd(etcd_lab: Lab, tmp_path: Path) -> None:
    """External members run as systemd units instead of static pods."""
    unit = "cat /etc/systemd/system/etcd.service"
    before = etcd_lab.script("e1", unit)
    run_passing_drill(etcd_lab, tmp_path, "X2", "X7", "X8", "--for", "3")
    assert etcd_lab.script("e1", unit) == before
    assert_nothing_left(etcd_lab, ("e1", "e2", "e3"))


@pytest.mark.release("variant")
def test_drill_fails_if_all_api_servers_use_one_etcd_member(ha_lab: Lab) -> None:
    """The history is linearizable, but API writes stall although etcd still has quorum."""
    manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
    hidden = "/etc/kubernetes/manifests/.changed"  # the kubelet ignores hidden files
    endpoint = f"https://{ha_lab.addresses['m1']}:2379"
    with ha_lab.broken():
        for node in MASTERS:
            edit = f"sed 's#--etcd-servers=.*#--etcd-servers={endpoint}#' {manifest} >{hidden}"
            ha_lab.script(node, f"umask 077; {edit}; mv -f {hidden} {manifest}")
        print_args = "tr '\\0' '\\n' </proc/$(pidof kube-apiserver)/cmdline"
        count_flag = f"{print_args} | grep -cx -- '--etcd-servers={endpoint}' || true"
        until(
            lambda: all(ha_lab.script(n, count_flag).strip() == "1" for n in MASTERS),
            120,
            "restart",
        )
        until(lambda: ha_lab.kubectl("get", "nodes", code=None).code == 0, 120, "the API is ready")
        move_leader_away(ha_lab, "m1")
        result = ha_lab.cli.run("etcd", "drill", ha_lab.name, "X1", "--for", "15", "--json", code=1)
        assert result.data["verdict"] == "failed"
        assert "API writes stalled for" in result.data["faults"][0]["error"]
        assert result.data["faults"][0]["seen"]["etcd"]["without_writes"] < 10


def move_leader_away(lab: Lab, node: str) -> None:
    """Move the etcd leadership away from this node."""
    rows = lab.etcdctl(node, "endpoint", "status", "-w", "json").data
    status = rows[0]["Status"]
    if status["leader"] == status["header"]["member_id"]:
        listed = lab.etcdctl(node, "member", "list", "-w", "json").data["members"]
        other = next(m["ID"] for m in listed if m["name"] != node)
        lab.etcdctl(node, "move-leader", f"{other:x}")


def test_interrupted_drill_reverts_its_faults(ha_lab: Lab, log: Path) -> None:
    """After Ctrl-C the drill cleans up itself. After SIGKILL the next command does."""
    args = ("etcd", "drill", ha_lab.name, "--for", "100")
    with ha_lab.broken():
        job = ha_lab.cli.start(*args, "X7", log=log)
        try:
            killed = "systemctl is-active kubelet || true"
            until(
                lambda: all(ha_lab.script(n, killed).strip() == "inactive" for n in MASTERS),
                60,
                "all members are killed",
            )
        finally:
            code = press_ctrl_c(job)
        assert code == 130
        assert_nothing_left(ha_lab, MASTERS)
        until(lambda: healthy(ha_lab), 120, "all members are healthy")
        job = ha_lab.cli.start(*args, "X4", log=log)
        try:
            until(
                lambda: any(is_partitioned(ha_lab, n) for n in MASTERS),
                60,
                "a member is partitioned",
            )
        finally:
            job.kill()
            job.wait()
        status = ha_lab.cli.run("etcd", "status", ha_lab.name, code=None)
        assert "Revert the faults of an interrupted drill" in status.err
        assert not any(is_partitioned(ha_lab, n) for n in MASTERS)
        until(lambda: healthy(ha_lab), 120, "all members are healthy")
    assert_nothing_left(ha_lab, MASTERS)
    # The killed drill could not delete its ConfigMaps; normally the next drill would.
    ha_lab.kubectl("delete", "configmaps", "--all")


def is_partitioned(lab: Lab, node: str) -> bool:
    """Return whether the drill's firewall rules are active on a node."""
    return lab.script(node, COUNT_DRILL_TABLES).strip() != "0"


def rehearse(lab, directory, members, file, *faults):
    """Drill three sites with Kubespray's timeouts; the lab must get its own settings back."""
    (directory / "sites").write_text("sites: {A: 1, B: 1, C: 1}\ndefault: {rtt: 60ms, jitter: 4ms}")
    (directory / "settings").write_text("ETCD_ELECTION_TIMEOUT=5000\nETCD_HEARTBEAT_INTERVAL=250\n")
    state = f"cat {file}; iptables -t mangle -S | grep LABTOOL || pgrep -f 'drill-shape[r]' || true"
    before = [lab.script(node, state) for node in members]
    files = [f"--{name}={directory / name}" for name in ("sites", "settings")]
    report = run_passing_drill(lab, directory, *faults, *files, "--no-rerun", "--baseline=5")
    assert [trip["measured_ms"] for trip in report["round_trips"]] == pytest.approx(
        [60] * 3, rel=0.1
    )
    for fault in (f for f in report["faults"] if f["fault"] != "X16"):
        assert fault["elections"]
        assert fault["seen"]["etcd"]["without_writes"] > 4.5
    assert [lab.script(node, state) for node in members] == before
    assert_nothing_left(lab, members)
    return report


@pytest.mark.release("variant")
def test_drill_applies_etcd_settings_and_sites_to_static_pods(ha_lab, tmp_path):
    rehearse(ha_lab, tmp_path, MASTERS, "/etc/kubernetes/manifests/etcd.yaml", "X3", "X4")


@pytest.mark.release("variant")
def test_drill_applies_etcd_settings_and_sites_to_systemd_units(etcd_lab, tmp_path):
    unit = "/etc/systemd/system/etcd.service"
    report = rehearse(etcd_lab, tmp_path, ("e1", "e2", "e3"), unit, "X15", "X16", "X17")
    assert report["summary"] == "Survives the loss of A or B or C; passes X16, X17"
