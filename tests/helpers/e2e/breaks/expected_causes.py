"""The true cause of each fault, which the first line of verify's output must name.

Each entry has a pattern for the component and one for the node. The node is empty if the fault
affects the whole cluster. Entries describe what a fault does, not what verify reports. Only tests
read them.
"""

from __future__ import annotations

import re

_POLICY = ("MutatingAdmissionPolicy labtool-break", "")

EXPECTED_CAUSES: dict[str, dict[str, tuple[str, str]]] = {
    "files": {
        "the hostname is wrong": ("hostname", "lb1"),
        "a systemd unit has failed": ("labtool-break.service", "lb1"),
        "two nodes have the same machine-id": ("machine-id", "m3 and lb1"),
        "the clock is a minute behind": ("clock", "lb1"),
        "swap is on and the kubelet does not allow it": ("kubelet", "m2"),
        "resolv.conf has a loopback name server": ("resolv.conf", "m1"),
        "a private key is world-readable": ("apiserver.key", "m1"),
        "a kubeconfig is world-readable": ("admin.conf", "m2"),
        "a certificate has the wrong common name": ("front-proxy", "m1"),
        "a certificate expires tomorrow": ("apiserver-etcd-client", "m2"),
        "a key does not match its certificate": ("front-proxy-ca", "m2"),
        "a kubeconfig is for the wrong user": ("super-admin.conf", "m2"),
        "a kubeconfig is missing": ("scheduler.conf", "m3"),
        "one node trusts an extra CA": ("front-proxy-ca", "m3"),
        "one node trusts an extra service account key": ("sa.pub", "m2"),
        "the API server certificate lacks a SAN": ("kube-apiserver", "m1"),
        "the etcd certificates lack a SAN": ("etcd", "m3"),
        "the kubelet's client certificate is not a symlink": ("kubelet", "m3"),
        "the HAProxy unit is disabled": ("haproxy", "lb1"),
        "HAProxy has a short timeout and skips TLS verification": ("haproxy", "lb1"),
        "the kubelet unit is disabled": ("kubelet", "m1"),
        "the kubelet and containerd use different cgroup drivers": ("kubelet", "m3"),
        "the sandbox image is wrong": ("containerd", "m1"),
        "etcd's data directory is world-readable": ("etcd", "m2"),
        "etcd has an unknown member": ("etcd.*member", ""),
        "the audit log is world-readable": ("audit.log", "m3"),
        "one node has a different encryption key": ("encryption configuration", "m3"),
        "flannel's network differs from the pod CIDR": ("flannel", ""),
        "CoreDNS forwards a zone to itself": ("CoreDNS", ""),
        "kubeadm-config has the wrong version": ("kubeadm-config", ""),
        "joining nodes cannot read cluster-info": ("cluster-info", ""),
        "bootstrap tokens cannot request certificates": ("bootstrap token|system:bootstrap", ""),
        "joining nodes cannot get Nodes": ("default-node-token", ""),
    },
    "kubelets": {
        "the read-only port is open": ("kubelet", "m1"),
        "pods get the wrong cluster domain": ("kubelet", "m1"),
        "the kubelet's certificate lacks its host name": ("kubelet", "m1"),
        "containerd has the wrong version": ("containerd", "m1"),
        "anonymous requests are enabled": ("kubelet", "m2"),
        "runc lacks seccomp support": ("runc", "m2"),
        "another process holds the kubelet's health port": ("kubelet|python3", "m3"),
        "containerd's streaming port is blocked": ("containerd", "m3"),
        "a backend has weight 0 and the stats page is exposed": ("haproxy", "lb1"),
    },
    "pod network": {
        "pod traffic is masqueraded": ("flannel", "m1"),
        "the pod MTU is too small": ("flannel", "m1"),
        "the kubelet's port is blocked": ("kubelet", "m1"),
        "eth0's MTU does not match flannel's": ("flannel", "m2"),
        "pod traffic within a node is blocked": ("flannel", "m2"),
        "the kubelet's probes are dropped": ("kubelet|flannel", "m3"),
        "large packets are dropped": ("flannel", "m3"),
    },
    "services": {
        "hairpin mode is disabled": ("kube-proxy|flannel", "m1"),
        "bridged packets bypass netfilter": ("bridge-nf-call-iptables", "m2"),
        "external traffic to NodePorts is blocked": ("kube-proxy", "m1"),
        "local pod and external traffic is masqueraded": (
            "kube-proxy",
            "m1|m2",
        ),
        "network policies are not enforced on one node": ("kube-network-policies", "m1"),
        "kube-proxy hangs and its rules are gone": ("kube-proxy", "m3"),
        "CoreDNS is scaled to zero": ("CoreDNS|coredns", ""),
    },
    "api server": {
        "anonymous users can read metrics and Secrets": ("kube-apiserver", "m1"),
        "Secrets are stored unencrypted": ("kube-apiserver", "m1"),
        "an API server has the wrong version and flags": ("kube-apiserver", "m1"),
        "the API is blocked on loopback": ("kube-apiserver", "m1"),
        "two backends are missing from HAProxy": ("haproxy", "lb1"),
        "one node's VXLAN is blocked": ("flannel", "m3"),
    },
    "insecure endpoints": {
        "etcd accepts any client and has the wrong version": ("etcd", "m1"),
        "no kube-scheduler on m2": ("kube-scheduler", "m2"),
        "no kube-controller-manager on m3": ("kube-controller-manager", "m3"),
    },
    "etcd partition": {
        "one etcd member is partitioned from the others": ("etcd", "m3"),
    },
    "version skew": {
        "an API server is two minor versions newer than the others": ("kube-apiserver", "m3"),
        "a kubelet is newer than its API server": ("kubelet", "m1"),
        "a kube-proxy is newer than the API servers": ("kube-proxy", "m2"),
    },
    "load balancer down": {
        "HAProxy is stopped": ("haproxy", "lb1"),
        "IP forwarding is disabled": ("ip_forward", "m3"),
        "etcd has no space left": ("etcd.*(alarm|NOSPACE)", ""),
    },
    "nodes not ready": {
        "the kubelet is stopped": ("kubelet", "m3"),
        "the CNI configuration is missing": ("flannel|cni", "m2"),
    },
    "pods": {
        "a nonexistent scheduler: plain": _POLICY,
        "wrong node affinity and slow termination: affine": _POLICY,
        "no node affinity: nowhere": _POLICY,
        "no liveness probe: liveness": _POLICY,
        "no readiness probe: gated": _POLICY,
        "no readiness probe, behind a Service: gate": _POLICY,
        "a subPath mount and a world-readable Secret: config": _POLICY,
        "host networking: peer-m3": _POLICY,
        "no session affinity: probe-sticky": _POLICY,
        "session affinity: probe": _POLICY,
        "the wrong target port: webhook": _POLICY,
        "a policy that selects no pods: isolated": _POLICY,
    },
    "workloads": {
        "all pods are replaced at once: web": _POLICY,
        "no pods: replaced": _POLICY,
        "parallel startup and the wrong Service name: ordered": _POLICY,
        "a selector for only one node: daemon": _POLICY,
        "the wrong command: job": _POLICY,
        "a suspended schedule: cron": _POLICY,
        "a higher quota without an object count: quota": _POLICY,
        "wrong defaults and no pod limit: limits": _POLICY,
    },
    "no controllers": {
        "no scheduler or controller manager is running": (
            "kube-scheduler|kube-controller-manager",
            "m1.*m2.*m3",
        ),
        "etcd is stopped on one node": ("etcd", "m2"),
    },
}


def names_expected_cause(line: str, batch: str, name: str) -> bool:
    """Return whether a headline, `✗ LAB: problem  next: ...`, names the fault's true cause."""
    component, node = EXPECTED_CAUSES[batch][name]
    problem = line.partition(": ")[2].partition(" next: ")[0]
    return bool(
        re.search(component, problem) and (not node or re.search(rf"\b({node})\b", problem))
    )
