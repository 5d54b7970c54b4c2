"""Clusters that are built and upgraded by hand with kubeadm, offline."""

import pytest

from tests.helpers.e2e.harness import RELEASE
from tests.helpers.e2e.kubeadm import build_cluster, eventually, install, ssh
from tests.helpers.pinned import PREVIOUS_MINOR

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("blank-labs")]


def test_a_hand_built_control_plane_passes_verify(kubeadm_lab):
    assert kubeadm_lab.ready_nodes() == {"m1", "m2", "m3", "w1"}
    assert kubeadm_lab.voters("m3") == {"m1", "m2", "m3"}
    assert "maxPerCore: 0" in ssh(
        kubeadm_lab, "m1", "kubectl -n kube-system describe cm kube-proxy"
    )
    assert {"V-ETCD-HEALTH[m3]", "V-APISERVER-READYZ[m2]"} <= {
        row["id"] for row in kubeadm_lab.verified()
    }


def test_labtool_leaves_a_hand_built_cluster_alone(kubeadm_lab):
    lab, before = kubeadm_lab, kubeadm_lab.fingerprint()
    assert "0 changed" in lab.create().err
    for command in ("node add {} worker", "certs renew {}", "addon add {} metrics", "upgrade {}"):
        assert "--blank" in lab.cli.run(*command.format(lab.name).split(), code=2).err
    assert lab.fingerprint() == before


@pytest.mark.heavy
@pytest.mark.release("variant")
def test_drill_passes_on_a_hand_built_cluster(kubeadm_lab):
    """These faults restart kubelets or edit kubeadm's manifest. A stock lab tests the others."""
    lab, digests = kubeadm_lab, "sha256sum /etc/kubernetes/manifests/*"
    before = [lab.script(node, digests) for node in ("m1", "m2", "m3")]
    faults = ("kill-leader", "kill-all", "exceed-quota", "corrupt-follower")
    report = lab.cli.run("etcd", "drill", lab.name, *faults, "--json", timeout=1800).data
    assert tuple(f["name"] for f in report["faults"] if not f["no_effect"]) == faults
    assert [lab.script(node, digests) for node in ("m1", "m2", "m3")] == before
    lab.verified("ETCD", "APISERVER")


@pytest.mark.release("variant")
def test_a_hand_built_cluster_survives_stop_and_start(kubeadm_lab):
    kubeadm_lab.run("stop")
    kubeadm_lab.run("start")
    assert len(kubeadm_lab.healthy_members("m2")) == 3
    kubeadm_lab.run_pod("after-start")
    kubeadm_lab.remove_pod("after-start")


@pytest.mark.release("variant")
def test_a_blank_lab_can_be_saved_and_initialized_again(labs):
    lab = labs.create("1-node", "again", "--blank")
    init = lab.created.err.partition(" -- ")[2].replace("\n", " ")
    assert init.startswith("kubeadm init")
    for command in ("verify", "status", "kubeconfig"):
        assert "kubeadm init" in lab.run(command, code=1).err
    lab.run("save", "empty")
    build_cluster(lab)
    lab.run("restart")
    lab.run("status")
    ssh(lab, "m1", f"kubeadm reset -f; {init}")
    assert lab.kubectl("get", "nodes", "-o", "name").out == "node/m1\n"
    lab.run("load", "empty", "--yes")
    assert lab.run("status", "--json", code=1).data["api"] == "not initialized"
    lab.delete()


@pytest.mark.release("variant")
def test_upgrade_with_apt_and_kubeadm(labs):
    new = RELEASE.kubernetes
    lab = labs.create("1-master-1-worker", "apt", "--kubernetes", PREVIOUS_MINOR, timeout=3600)
    lab.cli.run("packages", "add", lab.name, new, timeout=900)
    assert len(ssh(lab, "w1", "apt-cache madison kubeadm").splitlines()) == 2
    for node, steps in (("m1", [f"plan {new}", f"apply --yes {new}"]), ("w1", ["node"])):
        install(lab, node, "kubeadm")
        for step in steps:
            ssh(lab, node, f"sudo kubeadm upgrade {step}")
        ssh(lab, "m1", f"kubectl drain {node} --ignore-daemonsets")
        install(lab, node, "kubelet", "kubectl")
        ssh(lab, node, "sudo systemctl daemon-reload; sudo systemctl restart kubelet")
        eventually(lab, f"kubectl get node {node} | grep ' Ready.*{new}'; kubectl uncordon {node}")
    assert lab.kubectl("version", "-o", "json").data["serverVersion"]["gitVersion"] == new
    for result in (
        lab.create(code=1),
        lab.cli.run("node", "add", lab.name, "worker", code=1),
        lab.run("verify", "APISERVER-VERSION", code=1),
    ):
        assert f"labtool upgrade {lab.name} --to" in " ".join(result.err.split())
    fields = "sudo grep -o '^[a-zA-Z]*:' /var/lib/kubelet/config.yaml"
    written_by_kubeadm = set(ssh(lab, "w1", fields).split())
    lab.run("upgrade", "--to", new, timeout=1800)
    assert written_by_kubeadm <= set(ssh(lab, "w1", fields).split())
    assert ssh(lab, "w1", "apt-mark showhold").split() == ["kubeadm", "kubectl", "kubelet"]
    assert ssh(lab, "w1", "readlink -f /usr/local/bin/kubelet") == "/usr/bin/kubelet\n"
    lab.delete()
