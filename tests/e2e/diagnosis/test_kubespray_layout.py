"""Diagnoses and repairs a cluster that has Kubespray's layout, only over SSH."""

import re
from dataclasses import dataclass

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import AGNHOST, until
from tests.helpers.e2e.inventories import API_SERVER
from tests.helpers.e2e.kubespray_layout import (
    KUBELET_CONFIG,
    KUBELET_ENVIRONMENT,
    PROXY_CONFIG,
    rearrange,
)

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("inventory-kubespray")]


@dataclass(frozen=True)
class Fault:
    """A script that breaks a node, and the expected cause.

    Attributes:
        overwritten: the file that the repair warns of. It is empty if the user must decide.
    """

    node: str
    script: str
    cause: str
    overwritten: str = ""


RESTART_KUBELET = "systemctl restart kubelet"
RESTART_PROXY = "crictl pods -q --name haproxy | xargs crictl -t 60s rmp -f"
FAULTS = {
    "proxy-backend": Fault(
        "w1",
        f"sed -i 's/:6443 check/:8443 check/' {PROXY_CONFIG}; {RESTART_PROXY}",
        f"{PROXY_CONFIG} on w1 forwards to .*:8443",
    ),
    "kubelet-flag": Fault(
        "w1",
        f"sed -i 's/--config=/--network-plugin=cni &/' {KUBELET_ENVIRONMENT}; {RESTART_KUBELET}",
        f"rejects a flag in {KUBELET_ENVIRONMENT} on w1",
        KUBELET_ENVIRONMENT,
    ),
    "kubelet-config": Fault(
        "w1",
        f"sed -i 's|ssl/ca.crt|ssl/ca.pem|' {KUBELET_CONFIG}; {RESTART_KUBELET}",
        f"clientCAFile in {KUBELET_CONFIG} on w1",
    ),
    "kubelet-kubeconfig": Fault(
        "w1",
        f"rm /etc/kubernetes/kubelet.conf; {RESTART_KUBELET}",
        "kubelet.conf on w1 is missing",
    ),
    "cluster-dns": Fault(
        "w1",
        f"sed -i 's/10.96.0.10/10.233.0.3/' {KUBELET_CONFIG}; {RESTART_KUBELET}",
        f"clusterDNS in {KUBELET_CONFIG} on w1 is 10.233.0.3",
    ),
    "api-certificate": Fault(
        "m1",
        "rm /etc/kubernetes/ssl/apiserver.crt; pkill -KILL kube-apiserver",
        "/etc/kubernetes/ssl/apiserver.crt, which does not exist",
    ),
    "etcd-client-key": Fault(
        "m1",
        f"sed -i 's/node-m1-key.pem/node-m1.key/' {API_SERVER}",
        "--etcd-keyfile .* names /etc/ssl/etcd/ssl/node-m1.key",
        API_SERVER,
    ),
}


@pytest.fixture(scope="module")
def lab(labs):
    lab = labs.create("1-master-1-worker", "kubespray", "--stock")
    rearrange(lab)
    # `explain` sends its requests from a pod.
    lab.script("m1", f"kubectl run client --image={AGNHOST} -- pause")
    lab.script("m1", "kubectl wait --for=condition=Ready pod/client --timeout=180s")
    yield lab
    lab.delete()


@pytest.fixture(scope="module")
def operator(lab, tmp_path_factory):
    operator = Operator(lab, tmp_path_factory.mktemp("operator"), over_ssh=True)
    operator.wait_until_healthy(120, "--strict")
    return operator


def test_healthy_cluster_with_kubesprays_layout_has_no_findings(operator):
    status = operator.run("status", "--json").data
    assert (status["causes"], status["notes"]) == ([], [])
    assert operator.run("explain", "service/kube-dns", "-n", "kube-system").code == 0

    def connections():
        links = operator.run("diagram", "--json").data["connections"]
        return all(link["state"] != "missing" for link in links) and links

    links = until(connections, 60, "all components are connected")
    from_worker = {
        (link["source"], link["target"]) for link in links if link["source_node"] == "w1"
    }
    assert {("kubelet", "haproxy"), ("haproxy", "kube-apiserver")} <= from_worker


@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
def test_cause_and_repair_use_kubesprays_files_and_keep_the_local_proxy(
    lab, operator, fault, tmp_path
):
    baseline = f"--baseline={tmp_path}/healthy.json"
    save = f"--save={tmp_path}/healthy.json"

    def saves_a_healthy_observation():
        (tmp_path / "healthy.json").unlink(missing_ok=True)
        return not operator.run("status", save).code

    def named_cause():
        causes = operator.run("status", "--json", baseline).data["causes"]
        return len(causes) == 1 and re.search(fault.cause, causes[0]["what"]) and causes[0]

    until(saves_a_healthy_observation, 120, "the cluster is healthy")
    lab.script(
        fault.node, "tar -C / -cf /root/before.tar --ignore-failed-read etc/kubernetes etc/haproxy"
    )
    lab.script(fault.node, fault.script)
    repair = until(named_cause, 60, f"the only cause matches {fault.cause}")["repair"]
    assert bool(repair["script"]) == bool(fault.overwritten), repair
    if repair["script"]:
        operator.paste(repair["script"])
    else:
        restart = RESTART_PROXY if PROXY_CONFIG in fault.script else RESTART_KUBELET
        lab.script(fault.node, f"tar -C / -xf /root/before.tar; {restart}")
    operator.wait_until_healthy(120, "--strict")

    overwritten = re.findall(r"Kubespray's next run .* overwrites (\S+)\.", str(repair["notes"]))
    assert "".join(overwritten) == fault.overwritten
    assert "https://localhost:6443" in lab.script("w1", "grep server: /etc/kubernetes/kubelet.conf")
