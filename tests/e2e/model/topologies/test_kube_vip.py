"""A lab whose control-plane nodes share the API's address with kube-vip."""

import pytest

from tests.helpers.e2e.harness import docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.ha, pytest.mark.feature("kube-vip")]


def holders(lab, among=("m1", "m2")):
    show = ("ip", "-o", "address", "show", "to", lab.topology["virtual_address"])
    return [name for name in among if lab.on(name, *show).out]


def test_lab_has_no_load_balancer_and_passes_verify(kube_vip_lab):
    lab = kube_vip_lab
    assert set(lab.addresses) == {"e1", "m1", "m2"}
    rows = {row["id"] for row in lab.verified()}
    assert {"V-LB-ADDRESS", "V-LB-LEASE", "V-LB-ENDPOINT[m2]", "V-PORTS-OPEN[m2:2112]"} <= rows
    assert lab.run("diagram", "--json").data["leaders"]["kube-vip"] == holders(lab)[0]
    assert "0 changed" in lab.create().err
    refusal = lab.cli.run("addon", "remove", lab.name, "kube-vip", code=2)
    assert "cannot remove kube-vip" in refusal.err


def test_other_node_takes_the_address_of_a_lost_leader(kube_vip_lab):
    lab = kube_vip_lab
    (lost,) = holders(lab)
    others = {"m1", "m2"} - {lost}
    with lab.broken():
        docker_cli("kill", lab.machine(lost))
        until(lambda: holders(lab, others), 60, "the virtual IP moves")
        until(lambda: not lab.kubectl("get", "nodes", code=None).code, 30, "the API responds")
        lab.run("start")
    lab.verified("LB")


def test_kube_vip_uses_the_new_ca_after_a_rotation(kube_vip_lab):
    kube_vip_lab.cli.run("certs", "renew", kube_vip_lab.name, "--ca", "all", timeout=900)
    kube_vip_lab.verified("LB", "PKI")


def test_cluster_returns_after_a_load_and_an_etcd_restore(kube_vip_lab, tmp_path):
    lab, snapshot = kube_vip_lab, str(tmp_path / "snapshot.db")
    lab.run("save", "before")
    lab.run("load", "before", "--yes", timeout=900)
    lab.cli.run("etcd", "snapshot", lab.name, snapshot)
    lab.cli.run("etcd", "restore", lab.name, snapshot, "--yes", timeout=900)
    lab.verified("LB")
