"""Faults of a `3-master` lab that `status` must name, without blaming anything else."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

_MANIFESTS = "/etc/kubernetes/manifests"
_API_SERVER = f"{_MANIFESTS}/kube-apiserver.yaml"
_KUBECTL = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system"
_DROP = "INPUT -i eth0 -p tcp --dport 10250 -j DROP"


@dataclass(frozen=True)
class Fault:
    """Shell scripts for one node, and a pattern for the only cause that `status` may report."""

    node: str
    inject: str
    revert: str
    cause: str

    def is_named(self, status: dict[str, Any]) -> bool:
        """Return whether the first cause in the output of `status --json` is this fault."""
        return any(re.search(self.cause, cause["what"]) for cause in status["causes"][:1])

    def false_findings(self, status: dict[str, Any]) -> list[str]:
        """Return the other causes, and the warnings."""
        texts = [c["what"] for c in status["causes"] if not re.search(self.cause, c["what"])]
        return texts + [note["what"] for note in status["notes"] if note["level"] == "warning"]


FAULTS = {
    "cni-configuration": Fault(
        "m2",
        "cp -r /etc/cni/net.d /root; rm -r /etc/cni/net.d",
        "mkdir -p /etc/cni/net.d; cp /root/net.d/* /etc/cni/net.d; rm -r /root/net.d; "
        "systemctl restart containerd",
        "/etc/cni/net.d on m2 has no CNI configuration",
    ),
    "cni-configuration-moved-back": Fault(
        "m2",
        "mv /etc/cni/net.d/*.conflist /root; sleep 2; mv /root/*.conflist /etc/cni/net.d",
        "systemctl restart containerd",
        "Cause: containerd on m2 has not loaded /etc/cni/net.d/",
    ),
    "kubelet": Fault(
        "m3",
        "systemctl stop kubelet",
        "systemctl start kubelet",
        "kubelet.service on m3 is inactive",
    ),
    "containerd": Fault(
        "m2",
        "systemctl stop containerd",
        "systemctl start containerd",
        "containerd.service on m2 is inactive",
    ),
    "haproxy": Fault(
        "lb1",
        "systemctl stop haproxy",
        "systemctl start haproxy",
        "haproxy.service on lb1 is inactive",
    ),
    "firewall": Fault(
        "m3",
        f"iptables -I {_DROP}",
        f"iptables -D {_DROP}",
        "Cause: a firewall rule on m3 drops packets",
    ),
    "forwarding": Fault(
        "m2",
        "sysctl -w net.ipv4.ip_forward=0",
        "sysctl -w net.ipv4.ip_forward=1",
        "net.ipv4.ip_forward on m2 is 0",
    ),
    "frozen-scheduler": Fault(
        "m1",
        "pkill -STOP -x kube-scheduler",
        "pkill -CONT -x kube-scheduler || true",
        "kube-scheduler on m1 is frozen",
    ),
    "coredns-replicas": Fault(
        "m1",
        f"{_KUBECTL} scale deployment coredns --replicas=0",
        f"{_KUBECTL} scale deployment coredns --replicas=2",
        "coredns has no pod.*replicas",
    ),
    "api-server-flag": Fault(
        "m3",
        rf"sed -i 's/^    - kube-apiserver$/&\n    - --no-such-flag/' {_API_SERVER}",
        f"sed -i /--no-such-flag/d {_API_SERVER}",
        "kube-apiserver on m3 exits.*--no-such-flag",
    ),
    "etcd-manifest": Fault(
        "m2",
        f"mv {_MANIFESTS}/etcd.yaml /root",
        f"mv /root/etcd.yaml {_MANIFESTS}",
        "etcd on m2 is not running.*does not contain etcd.yaml",
    ),
}
