"""A cluster with Kubespray's layout and defaults: Calico, IPVS and NodeLocal DNSCache."""

import re
from dataclasses import dataclass

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import AGNHOST, docker_cli, until
from tests.helpers.e2e.kubespray_defaults import (
    CACHE,
    CACHE_IMAGE,
    DNS,
    OPTIONS,
    add_cache,
    dns_service,
    use_ipvs,
)
from tests.helpers.e2e.kubespray_layout import KUBELET_CONFIG, rearrange

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.vm,
    pytest.mark.feature("inventory-kubespray-defaults"),
    pytest.mark.release("emulated guest"),
]

SYSTEM = "kubectl -n kube-system"


@dataclass(frozen=True)
class Fault:
    """A script that breaks a node, the expected cause, and what undoes it without a repair."""

    node: str
    script: str
    cause: str
    undo: str


def edit(config_map, old, new, app):
    text = f"{SYSTEM} get configmap {config_map} -o yaml | sed 's/{old}/{new}/g'"
    return f"{text} | kubectl replace -f -; {SYSTEM} delete pods -l k8s-app={app}"


def set_dns(old, new):
    return f"sed -i 's/{old}/{new}/' {KUBELET_CONFIG}; systemctl restart kubelet"


def move_service(address):
    return f"{SYSTEM} delete service coredns --ignore-not-found; {dns_service(address)}"


def disable_pool(value):
    patch = f'{{"spec": {{"disabled": {value}}}}}'
    return f"kubectl patch $(kubectl get ippools -o name) --type=merge -p '{patch}'"


BLOCK_VXLAN = "INPUT -p udp --dport 4789 -j DROP"
FAULTS = {
    "cache-flag": Fault(
        "m1",
        f"{SYSTEM} get daemonset nodelocaldns -o yaml | sed s/-upstreamsvc/-upstream-svc/ |"
        " kubectl replace --field-manager=kubectl-edit -f -",
        "node-local-dns on .*-upstream-svc",
        f"{SYSTEM} rollout undo daemonset nodelocaldns",
    ),
    "cache-upstream": Fault(
        "m1",
        edit("nodelocaldns", DNS, "10.233.0.10", "node-local-dns"),
        f"forward the cluster's names to 10.233.0.10, but the Service .* has the address {DNS}",
        edit("nodelocaldns", "10.233.0.10", DNS, "node-local-dns"),
    ),
    "dns-service-moved": Fault(
        "m1",
        move_service("10.233.0.53"),
        f"has the address 10.233.0.53, but the nodes' DNS caches forward .* to {DNS}",
        move_service(DNS),
    ),
    "dns-service-deleted": Fault(
        "m1",
        f"{SYSTEM} delete service coredns",
        "service kube-system/coredns was deleted",
        move_service(DNS),
    ),
    "cluster-dns": Fault(
        "w1",
        set_dns(CACHE, "10.233.0.1"),
        f"clusterDNS in {KUBELET_CONFIG} on w1 is 10.233.0.1, not {CACHE}",
        set_dns("10.233.0.1$", CACHE),
    ),
    "ipvs-mode": Fault(
        "m1",
        edit("kube-proxy", "mode: ipvs", "mode: ipvss", "kube-proxy"),
        "kube-proxy.*ipvss",
        edit("kube-proxy", "mode: ipvss", "mode: ipvs", "kube-proxy"),
    ),
    "vxlan-blocked": Fault(
        "w1",
        f"iptables -t raw -I {BLOCK_VXLAN.replace('INPUT', 'PREROUTING')}",
        "4789",
        f"iptables -t raw -D {BLOCK_VXLAN.replace('INPUT', 'PREROUTING')}",
    ),
    "cni-configuration": Fault(
        "w1",
        "rm /etc/cni/net.d/10-calico.conflist",
        "/etc/cni/net.d",
        "systemctl restart containerd; crictl pods -q --name calico-node | "
        "xargs crictl -t 90s rmp -f",
    ),
    "pool-disabled": Fault(
        "m1",
        f"{disable_pool('true')}; kubectl run new --image={AGNHOST} -- pause",
        "(?i)IPPool.*disabled",
        disable_pool("false"),
    ),
    "address-detection": Fault(
        "m1",
        f"{SYSTEM} set env daemonset/calico-node -c calico-node "
        "IP_AUTODETECTION_METHOD=interface=ens.*",
        "IP_AUTODETECTION_METHOD",
        f"{SYSTEM} rollout undo daemonset calico-node",
    ),
}


@pytest.fixture(scope="module")
def lab(labs, calico_images):
    if docker_cli("image", "inspect", CACHE_IMAGE, code=None).code:
        docker_cli("pull", CACHE_IMAGE)
    lab = labs.create("1-master-1-worker", "defaults", *OPTIONS, timeout=3600)
    use_ipvs(lab)
    add_cache(lab)
    rearrange(lab)
    # These pods still have the former DNS settings.
    lab.script("m1", f"{SYSTEM} delete pods -l 'k8s-app in (kube-dns, calico-kube-controllers)'")
    lab.script("m1", f"kubectl run client --image={AGNHOST} -- pause")
    yield lab
    lab.delete()


@pytest.fixture(scope="module")
def operator(lab, tmp_path_factory):
    operator = Operator(lab, tmp_path_factory.mktemp("operator"), over_ssh=True)
    operator.wait_until_healthy(600, "--strict")
    return operator


def test_healthy_cluster_has_no_findings(lab, operator):
    status = operator.run("status", "--json").data
    assert (status["causes"], status["notes"]) == ([], [])
    assert CACHE in lab.script("m1", "kubectl exec client -- cat /etc/resolv.conf")
    assert DNS in lab.script("w1", "ipvsadm --save --numeric")
    assert operator.run("explain", "service/coredns", "-n", "kube-system").code == 0


@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
def test_fault_is_named_and_its_repair_works(lab, operator, fault, tmp_path):
    healthy = tmp_path / "healthy.json"

    def saves_a_healthy_observation():
        healthy.unlink(missing_ok=True)
        return not operator.run("status", f"--save={healthy}").code

    def named_cause():
        causes = operator.run("status", "--json", f"--baseline={healthy}").data["causes"]
        return len(causes) == 1 and re.search(fault.cause, causes[0]["what"]) and causes[0]

    until(saves_a_healthy_observation, 120, "the cluster is healthy")
    lab.script(fault.node, fault.script)
    repair = until(named_cause, 120, f"the only cause matches {fault.cause}")["repair"]
    if repair and repair["script"]:
        operator.paste(repair["script"])
    else:
        lab.script(fault.node, fault.undo)
    operator.wait_until_healthy(240, "--strict")
