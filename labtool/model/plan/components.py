"""The table of components, the nodes they run on and their ports.

Checks, documentation and diagrams all read this table. Port numbers come from upstream
(cmd/kubeadm/app/constants/constants.go and
https://kubernetes.io/docs/reference/networking/ports-and-protocols/).

In each entry, `where` is its configuration file or workload, and `calls` lists the components that
it connects to. CLUSTER means the nodes that run a kubelet.
"""

from __future__ import annotations

from dataclasses import replace

from labtool.model.plan import runtimes
from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.component_types import (
    BALANCERS,
    CLUSTER,
    ETCD_NODES,
    EVERYWHERE,
    KUBELET_PORT,
    MASTERS,
    Bind,
    Component,
    Port,
    Role,
    RunsAs,
    workload,
)
from labtool.model.plan.node import NODE_PROXY_PORT

__all__ = [
    "CLUSTER",
    "COMPONENTS",
    "CONTROL_PLANE",
    "ELECTED",
    "ETCD_READY",
    "KUBELET_PORT",
    "MASTERS",
    "NODE_PROXY",
    "Bind",
    "Component",
    "Port",
    "Role",
    "RunsAs",
    "named",
]

# These use leader election: only the instance that holds the Lease is active.
ELECTED = ("kube-controller-manager", "kube-scheduler")
CONTROL_PLANE = ("kube-apiserver", *ELECTED)

# Tests whether a member can commit. The CORRUPT alarm is excluded because it is unrelated to that
# and persists until it is disarmed. If it counted, the kubelet would kill starting members, and a
# corrupt member could not be replaced. `/health` and `etcdctl endpoint health` report every member
# as unhealthy during any alarm (etcd, server/etcdserver/api/etcdhttp/health.go).
ETCD_READY = "/readyz?exclude=data_corruption"


def _static_pod(
    name: str, ports: tuple[Port, ...], calls: tuple[str, ...], health: str
) -> Component:
    process = name[:15]  # the kernel truncates process names
    manifest = f"/etc/kubernetes/manifests/{name}.yaml"
    return Component(name, MASTERS, RunsAs.STATIC_POD, process, manifest, ports, calls, health)


_STACKED_ETCD = _static_pod(
    name="etcd",
    ports=(
        Port(2379, "client API", Bind.NODE, client_certificate=True),
        Port(2380, "peers", Bind.NODE_ONLY, client_certificate=True),
        Port(2381, "metrics and health", Bind.LOOPBACK, tls=False),
    ),
    calls=("etcd",),
    health=f"http://{{loopback}}:2381{ETCD_READY}",
)

STATS_PORT = 8404
_LOAD_BALANCER = Component(
    name="haproxy",
    roles=BALANCERS,
    runs_as=RunsAs.SYSTEMD_UNIT,
    process="haproxy",
    where="/etc/haproxy/haproxy.cfg",
    ports=(
        Port(6443, "Kubernetes API (TLS passthrough)", Bind.ANY),
        Port(STATS_PORT, "statistics page", Bind.LOOPBACK, tls=False),
    ),
    calls=("kube-apiserver",),
    health=f"http://{{loopback}}:{STATS_PORT}/healthz",
)
# An HAProxy on every Kubernetes node. Runs only in SSH labs that have several control-plane nodes
# and no load balancer.
NODE_PROXY = replace(
    _LOAD_BALANCER,
    roles=CLUSTER,
    ports=(
        Port(NODE_PROXY_PORT, "Kubernetes API (TLS passthrough)", Bind.LOOPBACK),
        *_LOAD_BALANCER.ports[1:],
    ),
)

COMPONENTS: tuple[Component, ...] = (
    _static_pod(
        name="kube-apiserver",
        ports=(Port(6443, "Kubernetes API", Bind.ANY),),
        calls=("etcd", "kubelet"),
        health="https://{address}:6443/readyz",
    ),
    _STACKED_ETCD,
    replace(
        _STACKED_ETCD,
        roles=ETCD_NODES,
        runs_as=RunsAs.SYSTEMD_UNIT,
        where="/etc/systemd/system/etcd.service",
    ),
    _static_pod(
        name="kube-controller-manager",
        ports=(Port(10257, "health and metrics", Bind.LOOPBACK),),
        calls=("kube-apiserver",),
        health="https://{loopback}:10257/healthz",
    ),
    _static_pod(
        name="kube-scheduler",
        ports=(Port(10259, "health and metrics", Bind.LOOPBACK),),
        calls=("kube-apiserver",),
        health="https://{loopback}:10259/healthz",
    ),
    _LOAD_BALANCER,
    NODE_PROXY,
    # Runs only if two load balancers share a virtual IP (see Topology.components).
    Component(
        name="keepalived",
        roles=BALANCERS,
        runs_as=RunsAs.SYSTEMD_UNIT,
        process="keepalived",
        where="/etc/keepalived/keepalived.conf",
        # VRRP has no ports, so this is its IANA protocol number (RFC 5798, section 5.1.1.4).
        ports=(
            Port(
                112,
                "VRRP: virtual IP failover",
                Bind.ANY_AND_NODE,
                protocol="raw",
                tls=False,
            ),
        ),
        calls=("keepalived", "haproxy"),
    ),
    Component(
        name="kubelet",
        roles=CLUSTER,
        runs_as=RunsAs.SYSTEMD_UNIT,
        process="kubelet",
        where="/etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
        ports=(
            Port(
                KUBELET_PORT, "kubelet API: logs, exec, metrics", Bind.ANY, client_certificate=True
            ),
            Port(10248, "health", Bind.LOOPBACK, tls=False),
        ),
        calls=("kube-apiserver", "haproxy", *runtimes.LAB_UNITS),
        health="http://{loopback}:10248/healthz",
    ),
    *(runtime.component for runtime in runtimes.RUNTIMES.values()),
    workload(
        name="kube-proxy",
        process="kube-proxy",
        where="kube-system/daemonset/kube-proxy",
        ports=(
            Port(10256, "health, for cloud load balancers", Bind.ANY, tls=False),
            Port(10249, "metrics", Bind.LOOPBACK, tls=False),
        ),
        calls=("kube-apiserver", "haproxy"),
        health="http://{loopback}:10256/healthz",
    ),
    # NETWORKS holds the CNI plugins.
    *(component for network in NETWORKS.values() for component in network.components),
    workload(
        name="kube-network-policies",
        process="netpol",
        where="kube-system/daemonset/kube-network-policies",
        ports=(Port(9080, "metrics", Bind.LOOPBACK, tls=False),),
        calls=("kube-apiserver", "haproxy", *runtimes.LAB_UNITS),
    ),
    workload(
        name="coredns",
        process="coredns",
        where="kube-system/deployment/coredns",
        calls=("kube-apiserver",),
    ),
    *(component for add_on in ADD_ONS.values() for component in add_on.components),
    Component(
        name="docker-dns",
        roles=EVERYWHERE,
        runs_as=RunsAs.ENGINE,
        process="",
        where="127.0.0.11 in each node's network namespace",
        ports=(
            # Port 0 means that Docker picks a free port.
            Port(0, "Docker's embedded DNS server", Bind.LOOPBACK, tls=False),
            Port(0, "Docker's embedded DNS server", Bind.LOOPBACK, protocol="udp", tls=False),
        ),
    ),
)


def named(name: str, role: Role) -> Component:
    """Return the component with this name, as it runs on nodes with this role.

    Raises:
        KeyError: the role has no such component.
    """
    for component in COMPONENTS:
        if component.name == name and role in component.roles:
            return component
    raise KeyError(name)
