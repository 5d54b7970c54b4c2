"""What is broken on a real lab, and what `labtool verify` has to say of it."""

from __future__ import annotations

from breaks import (
    balancers,
    calico,
    cilium,
    cloud,
    cluster,
    control_plane,
    families,
    files,
    gateway,
    kubelets,
    load_balancer,
    members,
    metrics,
    monitoring,
    network,
    objects,
    storage,
    tools,
    versions,
)
from breaks.model import Batch, Break, Step

# Made each time: what it touches is read by checks and by nothing that runs.
EACH_TIME: Batch = files.BATCH
# Made with the group `ha`, light ones first.
THREE_MASTERS: tuple[Batch, ...] = (
    kubelets.FLAGS,
    network.PODS,
    network.SERVICES,
    control_plane.API_SERVER,
    control_plane.OPEN,
    control_plane.CUT_OFF,
    versions.APART,
    cluster.BALANCER,
    kubelets.STOPPED,
    objects.PODS,
    objects.WORKLOADS,
    cluster.NO_CONTROLLERS,
)

# What a lab without workers can't get wrong.
WORKER = files.WORKER
# What only a lab with nodes for etcd can get wrong.
MEMBERS = members.BATCH
# What only a lab with two load balancers can get wrong.
PAIR = balancers.BATCH

# What only a lab with two address families, or with IPv6 alone, can get wrong.
DUAL = (families.NETWORK, families.SERVICES, families.KERNEL)
ONLY_IPV6 = families.ONLY_IPV6

# What only a lab with Calico can get wrong, and one without any pod network.
CALICO = calico.CALICO
BGP = calico.BGP
CILIUM = (cilium.AGENTS, cilium.ADDRESS, cilium.MTU)
NONE = calico.NONE

# What only a lab with the add-on can get wrong; each batch's first word is its add-on's name.
ADD_ONS = (
    metrics.BATCH,
    storage.BATCH,
    storage.AT_ONCE,
    gateway.BATCH,
    load_balancer.BATCH,
    tools.BATCH,
    monitoring.BATCH,
)
CLOUD = (cloud.CONTROLLER, cloud.DASHBOARD)

__all__ = [
    "ADD_ONS",
    "BGP",
    "CALICO",
    "CLOUD",
    "DUAL",
    "EACH_TIME",
    "MEMBERS",
    "NONE",
    "ONLY_IPV6",
    "PAIR",
    "THREE_MASTERS",
    "WORKER",
    "Batch",
    "Break",
    "Step",
]
