"""Tests checking, restoring and recovering stacked and external etcd on real labs."""

from __future__ import annotations

import base64
from pathlib import Path
from typing import Any

import pytest

from tests.helpers.e2e.harness import CommandResult, Lab, Labs, docker_cli, press_ctrl_c, until

pytestmark = [pytest.mark.e2e, pytest.mark.etcd, pytest.mark.feature("etcd-backup")]

MASTERS = ("m1", "m2", "m3")
# S10 measures this host's disk, not labtool.
DISK_CHECKS = {"S10"}


# A dropped packet would be sent again once the rule is gone, even after its member has stopped.
REJECT_PEER_TRAFFIC = (
    "add table inet lag; add chain inet lag input { type filter hook input priority -10; }; "
    "add rule inet lag input tcp dport 2380 reject with tcp reset; "
    "add rule inet lag input tcp sport 2380 reject with tcp reset"
)


def failed_checks(lab: Lab) -> dict[str, list[str]]:
    """Return the failure messages of `etcd check` by check ID, ignoring disk speed."""
    failures: dict[str, list[str]] = {}
    for row in etcd(lab, "check", "--json", code=None).data["findings"]:
        if row["level"] == "failed" and row["check"] not in DISK_CHECKS:
            failures.setdefault(row["check"], []).append(row["what"])
    return failures


def etcd(lab: Lab, *args: str, code: int | None = 0) -> CommandResult:
    """Run `labtool etcd VERB LAB ARGS`."""
    return lab.cli.run("etcd", args[0], lab.name, *args[1:], code=code)


def status(lab: Lab, code: int | None = 0) -> dict[str, Any]:
    """Return the JSON output of `etcd status`."""
    report: dict[str, Any] = etcd(lab, "status", "--json", code=code).data
    return report


def create_marker(lab: Lab, name: str) -> None:
    """Create a ConfigMap that marks a point in time."""
    result = lab.kubectl("create", "configmap", name, code=None)
    assert result.code == 0 or "already exists" in result.err, result


def has_marker(lab: Lab, name: str) -> bool:
    """Return whether a ConfigMap exists."""
    return lab.kubectl("get", "configmap", name, code=None).code == 0


def member_ids(lab: Lab) -> set[str]:
    """Return the IDs of all etcd members."""
    return {m["id"] for m in status(lab)["members"]}


def api_server_pid(lab: Lab, node: str) -> str:
    """Return the process ID of a node's API server."""
    return lab.script(node, "pidof kube-apiserver")


def assert_healthy(lab: Lab, *areas: str) -> None:
    """Assert that every member lists all members as voters, and that verify passes."""
    names = {m["member"] for m in status(lab)["members"]}
    for name in names:
        assert lab.voters(name) == names
    lab.verified(*areas)


def test_healthy_lab_passes_every_etcd_check(ha_lab: Lab) -> None:
    """No check from S1 to S20 is skipped, except that S10 may have too few samples for a p99."""
    report = etcd(ha_lab, "check", "--json", code=None).data
    rows = [r for r in report["findings"] if r["check"] not in DISK_CHECKS]
    assert not [r for r in rows if r["level"] in {"failed", "skipped"}], rows
    assert len({r["check"] for r in rows}) == 19
    result = etcd(ha_lab, "status")
    assert "3 of 3 voting members available" in result.out
    assert {m["member"] for m in status(ha_lab)["members"]} == {*MASTERS}


def test_interrupted_etcd_restore_resumes_and_restores_all_members(
    ha_lab: Lab, tmp_path: Path, log: Path
) -> None:
    etcd(ha_lab, "old-data", "--delete", "--yes")  # an earlier repair may have moved data aside
    file = tmp_path / "before.db"
    create_marker(ha_lab, "before")
    etcd(ha_lab, "snapshot", str(file))
    create_marker(ha_lab, "after")
    old, servers = member_ids(ha_lab), {name: api_server_pid(ha_lab, name) for name in MASTERS}
    assert "Cannot prompt without a terminal" in etcd(ha_lab, "restore", str(file), code=2).err
    # No repair here: the next test does that, and `create` takes a minute to find nothing to do.
    job = ha_lab.cli.start("etcd", "restore", ha_lab.name, str(file), "--yes", log=log)
    until(lambda: "Stop etcd on every member" in log.read_text(), 120, "etcd is stopped")
    assert press_ctrl_c(job) == 130
    rejection = ha_lab.create(code=2).err
    assert f"labtool etcd restore {ha_lab.name}" in rejection
    restored = etcd(ha_lab, "restore")
    assert "Resuming the restore" in restored.err
    assert has_marker(ha_lab, "before")
    assert not has_marker(ha_lab, "after")
    assert not old & member_ids(ha_lab)
    assert [row["node"] for row in etcd(ha_lab, "old-data", "--json").data] == [*MASTERS]
    etcd(ha_lab, "old-data", "--delete", "--yes")
    for name in MASTERS:
        assert api_server_pid(ha_lab, name) != servers[name]
        assert ha_lab.script(name, "ls /var/lib/etcd").split() == ["member"]
    # Watches must keep working, so that the controllers and the scheduler act on new objects.
    assert_healthy(ha_lab, "ETCD", "APISERVER", "KCM", "SCHEDULER", "DNS")
    assert not failed_checks(ha_lab)


def test_etcd_replace_rebuilds_a_member_with_a_corrupt_database(ha_lab: Lab) -> None:
    """The member's database is corrupt and it cannot start, but the others have all the data."""
    old = {m["member"]: m["id"] for m in status(ha_lab)["members"]}
    create_marker(ha_lab, "before-anew")
    with ha_lab.at_risk():
        ha_lab.script("m2", "systemctl stop kubelet; pidof etcd | xargs kill -9")
        ha_lab.script("m2", "echo >/var/lib/etcd/member/snap/db; systemctl start kubelet")
        assert "Cannot prompt without a terminal" in etcd(ha_lab, "replace", "m2", code=2).err
        assert "replaced etcd member m2" in etcd(ha_lab, "replace", "m2", "--yes").err
        new = {m["member"]: m["id"] for m in status(ha_lab)["members"]}
        assert {name for name, member_id in new.items() if old[name] != member_id} == {"m2"}
        assert has_marker(ha_lab, "before-anew")
        assert not failed_checks(ha_lab)
    assert "0 changed" in ha_lab.create().err


def lose_data(lab: Lab, *nodes: str) -> None:
    """Stop etcd on these nodes and delete its data. The manifests are moved to /root."""
    for name in nodes:
        lab.script(
            name,
            """
            mv /etc/kubernetes/manifests/etcd.yaml /root
            while pidof etcd >/dev/null; do
                crictl stop -t 0 $(crictl ps -q --name '^etcd$') >/dev/null || sleep 0.2
            done
            rm -rf /var/lib/etcd/member
            """,
        )


def test_etcd_recover_uses_a_stopped_member_that_is_ahead_of_the_survivor(ha_lab: Lab) -> None:
    """m1 misses a write, and is then the only member that runs."""
    manifest, stopped_dir = "/etc/kubernetes/manifests/etcd.yaml", "/etc/kubernetes/labtool-stopped"

    def stop_member(name: str) -> None:
        ha_lab.script(name, f"mkdir -p {stopped_dir} && mv {manifest} {stopped_dir}/")
        until(lambda: ha_lab.on(name, "pidof", "etcd", code=None).code, 90, "etcd exits")

    with ha_lab.at_risk():
        # m1 must keep running, because a member that starts without a quorum serves no client.
        ha_lab.on("m1", "nft", REJECT_PEER_TRAFFIC)
        until(
            lambda: not ha_lab.etcdctl("m2", "put", "late", "kept", code=None).code, 30, "a write"
        )
        stop_member("m2")
        stop_member("m3")
        ha_lab.on("m1", "nft", "delete table inet lag")
        recovery = etcd(ha_lab, "recover", "--yes")
        assert "the data of m1" not in recovery.err, str(recovery)
        assert ha_lab.etcdctl("m1", "get", "late", "--print-value-only").out == "kept\n"
        ha_lab.etcdctl("m1", "del", "late")
        assert_healthy(ha_lab, "ETCD", "APISERVER")


def test_etcd_recover_rebuilds_the_cluster_from_the_surviving_member(ha_lab: Lab) -> None:
    """Two of three members have lost their data."""
    create_marker(ha_lab, "kept")
    no_op = etcd(ha_lab, "recover", "--yes")
    assert "no data was replaced" in no_op.err
    with ha_lab.at_risk():
        lose_data(ha_lab, *MASTERS[1:])
        lost = etcd(ha_lab, "status", code=1)
        assert "quorum is LOST: 1 of 3 voting members available, 2 required" in lost.out
        assert f"labtool etcd recover {ha_lab.name}" in lost.out
        for name in MASTERS[1:]:  # put the manifests where labtool keeps those of stopped members
            stopped_dir = "/etc/kubernetes/labtool-stopped"
            ha_lab.script(name, f"mkdir -p {stopped_dir} && mv /root/etcd.yaml {stopped_dir}/")
        done = etcd(ha_lab, "recover", "--yes")
        assert "the data of m1" in done.err
        assert has_marker(ha_lab, "kept")
        assert_healthy(ha_lab, "ETCD", "APISERVER")


@pytest.mark.release("variant")
def test_etcd_recover_starts_stopped_nodes_whose_data_is_destroyed(ha_lab: Lab) -> None:
    """Their kubelets have never reached the API, so they would ignore a removed manifest."""
    create_marker(ha_lab, "survived")
    destroy = """
    systemctl stop kubelet
    kill -KILL $(pidof etcd)
    shred --iterations=1 --size=1M /var/lib/etcd/member/snap/db /var/lib/etcd/member/wal/*.wal
    """
    with ha_lab.at_risk():
        for name in MASTERS[1:]:
            ha_lab.script(name, destroy)
        docker_cli("stop", *map(ha_lab.machine, MASTERS[1:]))
        assert "the data of m1" in etcd(ha_lab, "recover", "--yes").err
        assert has_marker(ha_lab, "survived")
        assert_healthy(ha_lab, "ETCD", "APISERVER")
    for name in MASTERS[1:]:
        assert "Unable to attach or mount" not in ha_lab.script(name, "journalctl -b -u kubelet")


@pytest.mark.release("variant")
def test_wiped_etcd_members_never_start_an_empty_cluster(ha_lab: Lab) -> None:
    """The wiped members wait for the member that still has the data, and then sync from it."""
    create_marker(ha_lab, "kept-too")
    old = member_ids(ha_lab)
    with ha_lab.broken():
        ha_lab.script("m1", "kill -STOP $(pidof etcd)")
        try:
            lose_data(ha_lab, *MASTERS[1:])
            for name in MASTERS[1:]:
                ha_lab.script(name, "mv /root/etcd.yaml /etc/kubernetes/manifests/")
            log = "cat $(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log | head -n 1)"
            wait_message = "cannot fetch cluster info from peer urls"
            for name in MASTERS[1:]:
                until(
                    lambda n=name: wait_message in ha_lab.script(n, log),
                    90,
                    f"etcd of {name} waits",
                )  # type: ignore[misc]
        finally:
            ha_lab.script("m1", "kill -CONT $(pidof etcd)")
        until(lambda: status(ha_lab, None)["healthy"], 120, "all members are healthy")
        assert "no data was replaced" in etcd(ha_lab, "recover", "--yes").err
        assert member_ids(ha_lab) == old
        until(lambda: has_marker(ha_lab, "kept-too"), 60, "the API is ready again")


@pytest.mark.release("variant")
def test_etcd_check_recover_restore_and_replace_work_on_external_etcd(
    etcd_lab: Lab, tmp_path: Path
) -> None:
    """The faults are a peer certificate without its address and a lost quorum."""
    peer = "/etc/kubernetes/pki/etcd/peer"
    with etcd_lab.broken():
        ca = etcd_lab.state / "pki"
        for suffix in ("crt", "key"):
            docker_cli("cp", str(ca / f"etcd-ca.{suffix}"), f"{etcd_lab.machine('e2')}:/root/")
        etcd_lab.script(
            "e2",
            f"""
            cd /root
            openssl req -new -key {peer}.key -subj /CN=e2 -out peer.csr
            printf 'subjectAltName=DNS:e2\nextendedKeyUsage=serverAuth,clientAuth\n' > ext
            openssl x509 -req -in peer.csr -CA etcd-ca.crt -CAkey etcd-ca.key -CAcreateserial \
                -days 90 -extfile ext -out {peer}.crt 2>/dev/null
            rm etcd-ca.key
            """,
        )
        (failure,) = failed_checks(etcd_lab)["S1"]
        address = etcd_lab.addresses["e2"]
        assert f"lacks the SAN {address}; its peers reject it ({peer}.crt on e2)" in failure
        etcd_lab.cli.run("certs", "renew", etcd_lab.name, "etcd-peer", "--node", "e2")
    file = tmp_path / "s.db"
    etcd(etcd_lab, "snapshot", str(file))
    create_marker(etcd_lab, "after")
    with etcd_lab.broken():
        docker_cli("kill", *(etcd_lab.machine(name) for name in ("e2", "e3")))
        lost = etcd(etcd_lab, "status", code=1)
        assert "quorum is LOST: 1 of 3" in lost.out
        # The members still have their data, so nothing is lost.
        assert "no data was replaced" in etcd(etcd_lab, "recover").err
        until(lambda: has_marker(etcd_lab, "after"), 60, "the API is ready again")
        etcd(etcd_lab, "restore", str(file), "--yes")
        assert not has_marker(etcd_lab, "after")
        assert "member-before-" in etcd_lab.script("e1", "ls /var/lib/etcd")
        etcd_lab.script("e1", "rm -rf /var/lib/etcd/member-before-*")
        assert "replaced etcd member e3" in etcd(etcd_lab, "replace", "e3", "--yes").err
        assert_healthy(etcd_lab, "ETCD", "APISERVER")


@pytest.mark.release("variant")
def test_etcd_commands_work_on_five_members(labs: Labs, tmp_path: Path) -> None:
    """The quorum is three. First one member loses its data, and then three do."""
    lab, file = labs.create("5-master", "five"), tmp_path / "five.db"
    assert "5 of 5 voting members available" in etcd(lab, "status").out
    assert not failed_checks(lab)
    create_marker(lab, "before")
    etcd(lab, "snapshot", str(file))
    create_marker(lab, "after")
    old = member_ids(lab)
    etcd(lab, "restore", str(file), "--yes")
    assert has_marker(lab, "before")
    assert not has_marker(lab, "after")
    assert not old & member_ids(lab)
    etcd(lab, "replace", "m4", "--yes")
    etcd(lab, "defrag", "--compact")
    assert "no alarm" in etcd(lab, "alarm").out
    lost = ("m2", "m3", "m5")
    lose_data(lab, *lost)
    assert (
        "quorum is LOST: 2 of 5 voting members available, 3 required"
        in etcd(lab, "status", code=1).out
    )
    for name in lost:
        lab.script(name, "mv /root/etcd.yaml /etc/kubernetes/manifests/")
    etcd(lab, "recover", "--yes")
    assert has_marker(lab, "before")
    assert_healthy(lab)
    lab.delete()


@pytest.mark.release("variant")
def test_etcd_restore_accepts_a_copied_database_after_confirmation(etcd_lab, tmp_path):
    create_marker(etcd_lab, "before-the-copy")
    file = str(tmp_path / "db")
    with etcd_lab.at_risk():
        etcd_lab.script("e1", "sleep 1; systemctl stop etcd")
        docker_cli("cp", f"{etcd_lab.machine('e1')}:/var/lib/etcd/member/snap/db", file)
        etcd_lab.script("e1", "systemctl start etcd")
        create_marker(etcd_lab, "after-the-copy")
        assert "is a copy of a member's database" in etcd(etcd_lab, "restore", file, code=2).err
        assert has_marker(etcd_lab, "after-the-copy")
        etcd(etcd_lab, "restore", file, "--yes")
        assert has_marker(etcd_lab, "before-the-copy")
        assert not has_marker(etcd_lab, "after-the-copy")


@pytest.mark.release("variant")
def test_etcd_restore_publishes_the_current_ca_after_a_rotation(labs, tmp_path):
    lab, file = labs.create("1-node", "rotated"), str(tmp_path / "snapshot.db")
    etcd(lab, "snapshot", file)
    lab.cli.run("certs", "renew", lab.name, "--ca", "all", timeout=500)
    etcd(lab, "restore", file, "--yes")
    published = lab.kubectl("get", "-n", "kube-public", "configmap/cluster-info", "-ojson").data
    current = base64.b64encode((lab.state / "pki/ca.crt").read_bytes()).decode()
    assert current in published["data"]["kubeconfig"]
    lab.verified("PKI", "DNS", "KUBEADM", "PROXY", "CNI")
    lab.delete()
