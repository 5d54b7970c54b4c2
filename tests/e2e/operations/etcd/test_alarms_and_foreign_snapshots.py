"""Tests real labs with a NOSPACE or CORRUPT alarm, and with a snapshot from another lab."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.helpers.e2e.harness import Lab, Labs

pytestmark = [pytest.mark.e2e, pytest.mark.etcd, pytest.mark.feature("etcd-backup")]

_GATEWAY = """
pki=/etc/kubernetes/pki/etcd
curl -sf --cacert $pki/ca.crt --cert $pki/healthcheck-client.crt \
    --key $pki/healthcheck-client.key https://127.0.0.1:2379/v3/maintenance/alarm -d '{body}'
"""


def raise_alarm(lab: Lab, kind: str) -> None:
    """Raise an alarm for m1's member, as etcd does if it is full or its data is inconsistent."""
    status = lab.etcdctl("m1", "endpoint", "status", "-w", "json").data[0]["Status"]
    member = str(status["header"]["member_id"])
    body = {"action": "ACTIVATE", "memberID": member, "alarm": kind}
    lab.script("m1", _GATEWAY.format(body=json.dumps(body)))


def test_lab_with_nospace_alarm_restarts_and_reports_the_fix(small_lab: Lab) -> None:
    """No heartbeat can be written, so `restart` does not wait for one. The suggested fix works."""
    small_lab.kubectl("create", "namespace", "stays")
    small_lab.kubectl("create", "configmap", "goes")
    raise_alarm(small_lab, "NOSPACE")
    stderr = " ".join(small_lab.run("restart").err.split())
    assert "alarm NOSPACE: etcd has exceeded its space quota and rejects writes" in stderr
    assert f"labtool etcd alarm {small_lab.name}" in stderr
    rejected = small_lab.kubectl("delete", "namespace", "stays", "--wait=false", code=None)
    assert "database space exceeded" in rejected.err
    small_lab.kubectl("delete", "configmap", "goes")
    added = small_lab.cli.run("node", "add", small_lab.name, "worker", code=1).err
    assert "etcd rejects writes" in " ".join(added.split())
    small_lab.cli.run("etcd", "defrag", small_lab.name, "--compact")
    small_lab.cli.run("etcd", "alarm", small_lab.name, "disarm")
    small_lab.kubectl("delete", "namespace", "stays")


@pytest.mark.release("variant")
def test_etcd_member_can_be_replaced_during_a_corrupt_alarm(ha_lab: Lab) -> None:
    """All members still commit under this alarm, so one can be removed and added again."""
    raise_alarm(ha_lab, "CORRUPT")
    ha_lab.cli.run("etcd", "replace", ha_lab.name, "m2", "--yes")
    ha_lab.cli.run("etcd", "alarm", ha_lab.name, "disarm", "--corrupt")
    ha_lab.verified("ETCD")


@pytest.mark.release("variant")
def test_etcd_snapshot_of_a_deleted_lab_restores_into_a_new_lab(labs: Labs, tmp_path: Path) -> None:
    """The restore needs the keys file next to the snapshot. Without it, nothing is stopped."""
    old, file = labs.create("1-node", "old"), tmp_path / "s.db"
    old.kubectl("create", "secret", "generic", "hidden", "--from-literal=a=b")
    old.cli.run("etcd", "snapshot", old.name, str(file))
    old.delete()
    new = labs.create("1-node", "new")
    keys = file.with_name("s.db.keys").rename(tmp_path / "away")
    api_server_pid = new.script("m1", "pidof kube-apiserver")
    rejection = new.cli.run("etcd", "restore", new.name, str(file), "--yes", code=1).err
    assert "nothing was changed" in " ".join(rejection.split())
    assert new.script("m1", "pidof kube-apiserver") == api_server_pid
    keys.rename(tmp_path / "s.db.keys")
    new.cli.run("etcd", "restore", new.name, str(file), "--yes")
    assert new.kubectl("get", "secret", "hidden", "-o", "jsonpath={.data.a}").out == "Yg=="
    new.verified("APISERVER", "ETCD", "KCM", "PROXY", "DNS")
    new.delete()
