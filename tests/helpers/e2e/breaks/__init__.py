"""The catalog of faults that tests inject into real labs, and the checks that must detect them."""

from __future__ import annotations

from tests.helpers.e2e.breaks import (
    calico,
    cilium,
    cloud,
    configuration,
    control_plane,
    external_etcd,
    gateway,
    ip_families,
    ipvs,
    keepalived,
    kube_vip,
    kubelets,
    metallb,
    metrics,
    monitoring,
    mutations,
    network,
    outages,
    registry,
    storage,
    tools,
    version_skew,
)
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

# Runs in every test run. These faults are visible to checks but affect no running component.
CORE_BATCH: Batch = configuration.BATCH
# Run with the `ha` test group, least disruptive first.
HA_BATCHES: tuple[Batch, ...] = (
    kubelets.FLAGS,
    network.PODS,
    network.SERVICES,
    control_plane.API_SERVER,
    control_plane.INSECURE_ENDPOINTS,
    control_plane.ETCD_PARTITION,
    version_skew.SKEW,
    outages.BALANCER_DOWN,
    kubelets.STOPPED,
    mutations.PODS,
    mutations.WORKLOADS,
    outages.NO_CONTROLLERS,
)

# For a lab with a worker.
WORKER = configuration.WORKER
# For a lab with external etcd nodes.
EXTERNAL_ETCD = external_etcd.BATCH
# For a lab with two load balancers.
TWO_BALANCERS = keepalived.BATCH
# For a lab with kube-vip.
KUBE_VIP = kube_vip.BATCH

# For dual-stack and IPv6-only labs.
DUAL_STACK = (ip_families.NETWORK, ip_families.SERVICES, ip_families.KERNEL)
ONLY_IPV6 = ip_families.ONLY_IPV6

# For labs with Calico, with Cilium, or without a pod network.
CALICO = calico.CALICO
BGP = calico.BGP
CILIUM = (cilium.AGENTS, cilium.ADDRESS, cilium.MTU)
NO_CNI = calico.NO_CNI

# For a lab with kube-proxy in ipvs mode.
IPVS = ipvs.BATCH

# For labs with add-ons. The first word of each batch's name must be the name of its add-on.
ADD_ONS = (
    metrics.BATCH,
    storage.BATCH,
    storage.IMMEDIATE_BINDING,
    gateway.BATCH,
    metallb.BATCH,
    tools.BATCH,
    tools.BUILDER,
    tools.SECURITY_TOOLS,
    tools.GVISOR,
    monitoring.BATCH,
    registry.BATCH,
)
CLOUD = (cloud.CONTROLLER, cloud.DASHBOARD)

__all__ = [
    "ADD_ONS",
    "BGP",
    "CALICO",
    "CLOUD",
    "CORE_BATCH",
    "DUAL_STACK",
    "EXTERNAL_ETCD",
    "HA_BATCHES",
    "IPVS",
    "KUBE_VIP",
    "NO_CNI",
    "ONLY_IPV6",
    "TWO_BALANCERS",
    "WORKER",
    "Batch",
    "Fault",
    "Step",
]
