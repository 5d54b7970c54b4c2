"""Replays the faults of tests/e2e/diagnosis/test_kube_vip_faults.py."""

import re
from pathlib import Path

import pytest

from tests.helpers.recordings import SUFFIX, Recording

MANIFEST = "/etc/kubernetes/manifests/kube-vip.yaml"


def load(name):
    return Recording.load(Path(__file__).with_name("kube_vip") / f"{name}{SUFFIX}")


def causes(recording):
    return [cause.what for cause in recording.diagnoses()["status"].causes]


def replace_in_manifests(recording, old, new):
    for facts in recording.observation["nodes"].values():
        file = facts["files"][MANIFEST]
        assert re.search(old, file["text"])
        file["text"] = re.sub(old, new, file["text"])


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("interface", "on m1, m2 and m3 is ens192, which does not exist"),
        ("kubeconfig-of-init", "/etc/kubernetes/super-admin.conf does not exist"),
        ("kubeconfig-denied", "clusterrolebinding kubeadm:cluster-admins was deleted"),
        ("during-init", "mounts admin.conf, which has no permissions"),
        ("no-leader", "no node has the virtual IP 172.30.0.5"),
        ("two-leases", "m1 and m3 have the virtual IP 172.30.0.5 at the same time"),
    ],
)
def test_fault_has_one_cause(name, expected):
    (cause,) = causes(load(name))
    assert expected in cause


def test_every_node_may_have_the_address_without_arp():
    recording = load("two-leases")
    replace_in_manifests(recording, r'(vip_arp\s+value: )"true"', r'\1"false"')
    assert causes(recording) == []


def test_address_is_not_reported_as_missing_if_a_node_was_not_observed():
    recording = load("no-leader")
    recording.observation["nodes"]["m3"]["interfaces"] = None
    assert not [cause for cause in causes(recording) if "no node has" in cause]


def test_older_cluster_without_objects_has_lost_its_data():
    recording = load("during-init")
    facts = recording.observation["nodes"]["m1"]
    later = 2 * 24 * 3600
    facts["time"] += later
    instance = facts["components"]["kube-vip"]
    instance["log"] = [(time + later, line) for time, line in instance["log"]]
    assert "the cluster's objects are gone" in causes(recording)[0]
