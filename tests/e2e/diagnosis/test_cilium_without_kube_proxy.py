"""A cluster whose Services Cilium serves. That attaches to the cgroup root, so the node is a VM."""

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import AGNHOST, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.vm,
    pytest.mark.feature("inventory-cilium"),
    pytest.mark.release("emulated guest"),
]

REMOVE_KUBE_PROXY = """
kubectl -n kube-system delete daemonset/kube-proxy configmap/kube-proxy --cascade=foreground
nft delete table ip kube-proxy
# Some networks answer any request that leaves the lab.
ip route add 10.96.0.0/12 via $(hostname -i | cut -d. -f1-3).250
"""
REPLACE_KUBE_PROXY = """
kubectl -n kube-system patch configmap cilium-config \
  -p '{"data": {"kube-proxy-replacement": "true", "cgroup-root": "/run/cilium/cgroupv2"}}'
kubectl -n kube-system delete pods -l k8s-app=cilium
"""


@pytest.fixture(scope="module")
def lab(labs):
    lab = labs.create("1-node", "kpr", "--cni=cilium", "--vm=all", timeout=3600)
    lab.script("m1", f"kubectl run client --image={AGNHOST} -- pause")
    lab.script("m1", REMOVE_KUBE_PROXY)
    yield lab
    lab.delete()


@pytest.fixture(scope="module")
def operator(lab, tmp_path_factory):
    return Operator(lab, tmp_path_factory.mktemp("operator"), over_ssh=True)


def test_services_that_nothing_serves_are_the_cause(operator):
    def findings():
        causes = operator.run("status", "--json").data["causes"]
        return [finding["id"] for cause in causes for finding in cause["findings"]]

    until(lambda: findings() == ["service-proxy-missing"], 120, "the missing proxy is named")


def test_cluster_is_healthy_once_cilium_replaces_kube_proxy(lab, operator):
    lab.script("m1", REPLACE_KUBE_PROXY)
    operator.wait_until_healthy(600, "--strict")
    assert "kube-proxy" not in operator.run("diagram", "--json").out
    assert operator.run("explain", "service/kube-dns", "-n", "kube-system").code == 0
