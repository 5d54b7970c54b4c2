"""Damages etcd, follows the advice that labtool prints, and finds the earlier data."""

import shlex
import uuid
from contextlib import contextmanager

import pytest

from tests.helpers.e2e.harness import until
from tests.helpers.e2e.inventories import PKI, write_inventory

pytestmark = [pytest.mark.e2e, pytest.mark.etcd, pytest.mark.feature("inventory-status")]

MASTERS = ["m1", "m2", "m3"]
DAMAGE = """
kill -STOP $(pidof etcd)
shred --iterations=1 --size=1M /var/lib/etcd/member/snap/db
kill -KILL $(pidof etcd)
"""
SECOND_ETCD = f"""
systemd-run --unit=etcd-events --service-type=notify etcd --data-dir=/run/etcd-events \
    --listen-client-urls=https://127.0.0.1:2383 --advertise-client-urls=https://127.0.0.1:2383 \
    --listen-peer-urls=http://127.0.0.1:2384 \
    --cert-file={PKI}/etcd/server.crt --key-file={PKI}/etcd/server.key
"""


@pytest.fixture
def over_ssh(ha_lab, tmp_path):
    """Run a command as if the lab were the user's own cluster."""
    write_inventory(ha_lab, tmp_path, {"control_plane": MASTERS})
    options = "--inventory=hosts.ini", "--accept-new"
    return lambda *args: ha_lab.cli.run(*args, *options, code=None, cwd=tmp_path)


@contextmanager
def keeping_data(lab, *moved_aside):
    """Require that the block leaves a working lab, an earlier object, and the nodes' old data."""
    marker = f"kept-{uuid.uuid4().hex[:8]}"
    lab.kubectl("create", "configmap", marker)
    with lab.at_risk():
        yield
        until(lambda: not lab.run("status", "--strict", code=None).code, 240, "the lab is healthy")
        lab.kubectl("delete", "configmap", marker)
        assert lab.voters("m1") == set(MASTERS)
        for node in moved_aside:
            lab.script(node, "cd /var/lib/etcd; ls member-before-*/wal; rm -r member-before-*")


def wait_for_advice(status, text):
    def advising_cause():
        causes = status().data["causes"]
        return causes and text in causes[0]["next_step"] and causes[0]

    return until(advising_cause, 150, f"status advises {text}")


def follow_status(lab, directory, command):
    cause = wait_for_advice(lambda: lab.run("status", "--json", code=None), command)
    *backups, repair = (shlex.split(step)[1:] for step in cause["next_step"].split(" && "))
    for backup in backups:
        lab.cli.run(*backup, cwd=directory)
    lab.cli.run(*repair, "--yes", cwd=directory)


def member_id(lab, node):
    rows = (line.split(", ") for line in lab.etcdctl("m1", "member", "list").out.splitlines())
    return next(row[0] for row in rows if row[2] == node)


def test_second_etcd_and_second_peer_url_are_no_fault(ha_lab, over_ssh):
    update = "member", "update", member_id(ha_lab, "m2")
    url = f"https://{ha_lab.addresses['m2']}:2380"
    ha_lab.script("m1", SECOND_ETCD)
    try:
        ha_lab.etcdctl("m1", *update, f"--peer-urls={url},https://m2:2380")
        status = over_ssh("status", "--strict")
        assert status.code == 0, status
        check = over_ssh("etcd", "check", "--only=S2,S3,S4,S6,A6")
        assert check.code == 0, check
        ha_lab.run("status", "--strict")
    finally:
        ha_lab.script("m1", "systemctl stop etcd-events; rm -r /run/etcd-events")
        ha_lab.etcdctl("m1", *update, f"--peer-urls={url}")


def test_advice_replaces_a_damaged_member(ha_lab, tmp_path):
    with keeping_data(ha_lab, "m2"):
        ha_lab.script("m2", DAMAGE)
        follow_status(ha_lab, tmp_path, "etcd replace")
        assert list(tmp_path.glob("*.db"))


def test_advice_recovers_from_a_rack_failure(ha_lab, tmp_path):
    name = ha_lab.name
    with keeping_data(ha_lab):
        ha_lab.cli.run("scenario", "start", name, "etcd-down-after-rack-failure")
        for command in (f"etcd replace {name} m1 --yes", f"trace {name}", f"etcd status {name}"):
            result = ha_lab.cli.run(*command.split(), code=1)
            output = result.out or result.err
            assert "quorum is LOST" in output.splitlines()[0]
            assert f"labtool etcd recover {name}" in output
        for command in ("status", "diagram", "diff"):
            assert "lost its quorum" in ha_lab.run(command, code=None).out.splitlines()[0]
        follow_status(ha_lab, tmp_path, "etcd recover")
        ha_lab.cli.run("scenario", "check", name)
        ha_lab.cli.run("scenario", "reset", name, "--yes")


def test_recover_skips_damaged_data_if_no_member_responds(ha_lab):
    with keeping_data(ha_lab, *MASTERS):
        for node in ("m1", "m2"):
            ha_lab.script(node, DAMAGE)
        ha_lab.script("m3", "systemctl stop kubelet; kill -KILL $(pidof etcd)")
        recovery = ha_lab.cli.run("etcd", "recover", ha_lab.name, "--yes")
        assert "skipping m1" in recovery.err
