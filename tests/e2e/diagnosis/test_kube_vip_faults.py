"""kube-vip in a kubeadm cluster that labtool reaches only over SSH."""

import json
import re

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import until
from tests.helpers.e2e.inventories import LOSE_DISK

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("kube-vip")]

MASTERS = ("m1", "m2", "m3")
MANIFEST = "/etc/kubernetes/manifests/kube-vip.yaml"
ROOT = "kubectl --kubeconfig=/etc/kubernetes/super-admin.conf --server=https://$(uname -n):6443"
LEASE = f"{ROOT} -n kube-system patch lease plndr-cp-lock --type=merge -p"
BIND = f"{ROOT} create clusterrolebinding kubeadm:cluster-admins --clusterrole=cluster-admin"


def edit(expression):
    return f"cp {MANIFEST} /root/kube-vip.yaml; sed -i '{expression}' {MANIFEST}"


# Where kubeadm stalls if it creates the binding of admin.conf through the virtual IP.
INIT_WITH_ADMIN_CONF = f"""
kubeadm reset phase cleanup-node; rm -rf /var/lib/etcd/member
ip -4 address flush dev eth0 to VIRTUAL_IP
install -D -m 600 /var/lib/labtool/kube-vip.yaml {MANIFEST}
for phase in "certs all" "kubeconfig all" "etcd local" "control-plane all" kubelet-start; do
  kubeadm init phase $phase --config /var/lib/labtool/kubeadm.yaml
done
"""
RESTORE = f"cat /root/kube-vip.yaml >{MANIFEST}"
# The nodes, the fault, its undo, and the expected cause.
FAULTS = {
    "interface": (
        "all",
        edit("s/eth0/ens192/"),
        RESTORE,
        "vip_interface in .* is ens192, which does not exist",
    ),
    "kubeconfig-of-init": (
        "joined",
        edit("s|path: /etc/kubernetes/admin|path: /etc/kubernetes/super-admin|"),
        RESTORE,
        "volume kubeconfig in .*kube-vip.yaml on m[23] .*super-admin.conf",
    ),
    "kubeconfig-denied": (
        "m1",
        f"{ROOT} delete clusterrolebinding kubeadm:cluster-admins",
        f"{BIND} --group=kubeadm:cluster-admins",
        "clusterrolebinding kubeadm:cluster-admins was deleted",
    ),
    "no-leader": (
        "m1",
        LEASE + """ '{"spec": {"holderIdentity": "gone", "leaseDurationSeconds": 9000}}'""",
        LEASE + """ '{"spec": {"holderIdentity": ""}}'""",
        "no node has the virtual IP",
    ),
    "two-leases": (
        "standby",
        edit("s/plndr-cp-lock/other-lock/"),
        RESTORE,
        "m. and m. have the virtual IP .* at the same time",
    ),
}


@pytest.fixture(scope="module")
def lab(labs):
    lab = labs.create("3-master", "stock-vip", "--stock", "--addon", "kube-vip", timeout=1800)
    lab.verified("LB")
    for node in MASTERS:  # kube-vip's own generator writes no labels
        lab.script(node, f"sed -i '/^  labels:/,+2d' {MANIFEST}")
    yield lab
    lab.delete()


@pytest.fixture(scope="module")
def operator(lab, tmp_path_factory):
    operator = Operator(lab, tmp_path_factory.mktemp("operator"), over_ssh=True)
    operator.wait_until_healthy(240)
    return operator


def select(lab, nodes):
    show = f"ip address show to {lab.topology['virtual_address']}"
    standby = [node for node in MASTERS if not lab.script(node, show)][:1]
    return {"all": MASTERS, "joined": ["m2"], "m1": ["m1"], "standby": standby}[nodes]


@pytest.mark.parametrize("name", FAULTS)
def test_status_names_a_fault(lab, operator, name):
    nodes, fault, undo, cause = FAULTS[name]
    selected = select(lab, nodes)

    def is_named():
        causes = operator.run("status", "--json").data["causes"]
        return causes and re.search(cause, causes[0]["what"]) and causes

    try:
        for node in selected:
            lab.script(node, fault)
        causes = until(is_named, 75, cause)
    finally:
        for node in selected:
            lab.script(node, undo)
        operator.wait_until_healthy(240)
    assert len(causes) == 1


def test_planned_renewal_restarts_kube_vip(lab, operator):
    before = {node: lab.script(node, "pidof kube-vip") for node in MASTERS}
    for stage in operator.run("plan renew-certs", "--json").data["stages"]:
        operator.paste(stage["script"])
    operator.wait_until_healthy(240)
    assert all(lab.script(node, "pidof kube-vip") != before[node] for node in MASTERS)


def test_replaced_node_gets_kube_vip_and_can_take_the_address(lab, operator):
    lab.script("m1", FAULTS["kubeconfig-of-init"][1])  # only m1 has that file
    address = lab.topology["virtual_address"]
    lab.script("m3", f"{LOSE_DISK}; ip address flush to {address}")
    for plan in ("plan remove-node m3 --json", "plan add-nodes --json"):
        printed = until(lambda: operator.run(plan).out, 180, f"there is a {plan}")  # noqa: B023
        for stage in json.loads(printed)["stages"]:
            operator.paste(stage["script"])
    operator.wait_until_healthy(240)

    for node in ("m1", "m2"):
        lab.script(node, f"mv {MANIFEST} /root")
    until(lambda: lab.script("m3", f"ip address show to {address}"), 90, "m3 has the address")


def test_status_names_the_kubeconfig_that_init_needs(labs, tmp_path):
    lab = labs.create("1-node", "vip-init", "--stock", "--addon", "kube-vip", timeout=1800)
    operator = Operator(lab, tmp_path, over_ssh=True)
    lab.script("m1", INIT_WITH_ADMIN_CONF.replace("VIRTUAL_IP", lab.topology["virtual_address"]))

    def is_named():
        causes = operator.run("status", "--json").data["causes"]
        return [f["id"] for cause in causes for f in cause["findings"]] == ["kube-vip-during-init"]

    until(is_named, 90, "the only cause is kube-vip's kubeconfig")
    lab.delete()
