"""The parts of a cluster that can fail, and the ways in which a request fails."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

# Parts that are not components. HOST is the computer that runs labtool, and NODE is a whole node.
HOST = "this host"
NODE = "machine"
KERNEL = "kernel settings"
CERTIFICATES = "certificates"
ADMISSION = "admission"
KUBEADM = "kubeadm's objects"
API, ETCD, KUBELET = "kube-apiserver", "etcd", "kubelet"
BALANCER, KUBE_VIP, PROXY, DNS = "haproxy", "kube-vip", "kube-proxy", "coredns"
DNS_CACHE = "node-local-dns"
SCHEDULER, CONTROLLER_MANAGER = "kube-scheduler", "kube-controller-manager"
# A node's connections to other nodes, and an administrator's kubeconfig on a node.
NETWORK, KUBECTL = "network", "kubectl"
# Whatever serves the API's address, such as a load balancer that labtool cannot see.
ENDPOINT = "control-plane endpoint"


@dataclass(frozen=True, slots=True, order=True)
class Part:
    """A part of a lab that can fail, usually one component on one node.

    Attributes:
        component: a name from `labtool.model.plan.components`, or one of the names above. In the
            subject or peer of a failure, an empty name stands for the component that the check
            tests.
        node: the node's name. Empty for a cluster-wide part, or for all instances together.
    """

    component: str
    node: str = ""


# Among the parts of a finding, this means that its effects can appear anywhere in the cluster.
EVERYTHING = Part("cluster")


class Kind(StrEnum):
    """How a check or a request failed. The values appear in the JSON report."""

    ABSENT = "absent"  # a file, process, object or node does not exist or is not running
    REFUSED = "refused"  # a connection could not be opened, or was closed
    TIMEOUT = "timeout"  # there was no response in time, or a wait reached its deadline
    TLS = "tls"  # a handshake failed
    REJECTED = "rejected"  # the server denied the request
    NOT_STARTED = "not-started"  # the container runtime or the CNI plugin cannot start a pod
    WRONG_VALUE = "wrong-value"


# The kinds of failure that do not reveal their reason.
NO_RESPONSE_KINDS = frozenset({Kind.REFUSED, Kind.TIMEOUT})
