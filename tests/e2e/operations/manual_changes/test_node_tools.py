"""Everyday tools, SSH and apt on the nodes of an ordinary lab."""

import os
import re

import pytest

from tests.helpers.e2e.harness import RELEASE
from tests.helpers.e2e.inventories import write_inventory
from tests.helpers.e2e.kubeadm import ssh

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("kubernetes-io")]


@pytest.fixture(scope="module")
def lab(labs):
    created = labs.create("1-master-1-worker", "tasks")
    yield created
    created.delete()


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("kubectl get nodes", "w1"),
        ("sudo kubectl get nodes", "w1"),
        ("sudo -i kubectl auth whoami", "kubernetes-admin"),
        ("sudo vim --version", "+syntax"),
        ("ssh w1 sudo crictl ps", "kube-proxy"),
        ("ssh root@{w1} ssh m1 hostname", "m1"),
        ("ssh w1 kubectl get nodes", "m1"),
        ("scp /etc/hostname w1:copied && ssh w1 cat copied", "m1"),
        ("wget -qO- http://127.0.0.1:10248/healthz", "ok"),
        ("netstat -tlnp", "/etcd"),
        ("lsof -nPi :10250", "kubelet"),
        ("killall -s 0 kube-apiserver && echo found", "found"),
    ],
)
def test_everyday_admin_commands_succeed_in_a_node_shell(worker_lab, command, expected):
    result = worker_lab.run("shell", "m1", "--", command.format(**worker_lab.addresses))
    assert expected in result.out
    assert not result.err


def test_ssh_to_a_node_requires_the_labs_key(lab):
    without_key = (
        "ssh -F none -o BatchMode=yes -o GlobalKnownHostsFile=/etc/ssh/labtool/known_hosts"
    )
    assert "denied (publickey)" in ssh(lab, "m1", f"{without_key} w1 true 2>&1", code=255)


def test_advice_for_an_unknown_host_key_prints_the_fingerprint_of_only_that_node(lab, tmp_path):
    write_inventory(lab, tmp_path, {"control_plane": ["m1"]})
    status = "status", "--inventory=hosts.ini"
    error = " ".join(lab.cli.run(*status, code=None, cwd=tmp_path).err.split())
    fingerprint = re.search(r"SHA256:\S+", error)[0]
    advice = re.search(r"\((ssh-keygen .*?)\)", error)[1]
    assert fingerprint in lab.script("m1", advice).split()
    assert fingerprint not in lab.script("w1", advice)
    assert "m1" in lab.cli.run(*status, "--accept-new", code=None, cwd=tmp_path).out


def test_cp_copies_files_between_the_host_and_nodes(lab, tmp_path):
    data = os.urandom(1 << 20)
    (tmp_path / "a b").mkdir()
    (tmp_path / "a b/data").write_bytes(data)
    for paths in (("a b", "m1:"), ("m1:a b", "w1:/tmp"), ("w1:/tmp/a b/data", "back")):
        lab.run("cp", *paths, cwd=tmp_path)
    assert "cannot read m1:/root/typo" in lab.run("cp", "m1:typo", "back", cwd=tmp_path, code=1).err
    assert (tmp_path / "back").read_bytes() == data


def test_apt_on_a_node_holds_and_reinstalls_packages_offline(lab):
    version = RELEASE.kubernetes
    ssh(lab, "w1", "apt-mark hold kubeadm kubelet; rm /usr/bin/kubectl; unshare --net apt update")
    assert "kube" not in ssh(lab, "w1", "apt list --upgradable")
    ssh(lab, "w1", f"unshare --net apt-get install -y --reinstall kubectl='{version[1:]}-*'")
    assert version in ssh(lab, "w1", "kubectl version --client")
    assert ssh(lab, "w1", "apt-mark showhold").split() == ["kubeadm", "kubelet"]


def test_kubectl_package_from_another_repository_replaces_the_nodes_binary(lab):
    script = r"""
    mkdir -p other/DEBIAN other/usr/bin
    dpkg --status kubectl | sed '/^Status/d; s/^Version.*/&.1/' > other/DEBIAN/control
    printf '#!/bin/sh\necho other' | install /dev/stdin other/usr/bin/kubectl
    dpkg-deb --build other && apt-get install -y ./other.deb
    """
    ssh(lab, "w1", script)
    assert ssh(lab, "w1", "kubectl; /usr/local/bin/kubectl").split() == ["other", "other"]
    ssh(lab, "w1", "unshare --net apt-get update")
    ssh(lab, "w1", f"apt-get install -y --allow-downgrades kubectl={RELEASE.kubernetes[1:]}-1.1")
    assert RELEASE.kubernetes in ssh(lab, "w1", "kubectl version --client")
