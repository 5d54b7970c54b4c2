"""Finds the clues in an observation: what could break a part of the lab, whether or not it has.

No module here decides that a clue is the cause of a symptom; attribution.py does.

etcd.py         separate clusters, alarms, lost data and membership
credentials.py  certificates; kubeconfigs.py and shared_keys.py build on it
static_pods.py  manifests that cannot work, with manifests.py and volumes.py
outdated_pods.py  static pods that an unregistered kubelet does not replace
units.py        stopped units and frozen processes
reset_node.py   a node on which `kubeadm reset` has run
unit_files.py   missing files of the kubelet's and etcd's units
local_proxy.py  the static pod through which a node reaches the API
host.py         host names, disks and ports, with binaries.py and local_state.py
network.py      addresses, routes and firewall rules, with pod_network.py and cni_config.py
datastore.py    the CNI plugin's custom resources, node addresses and token
cluster.py      API services and CSRs, with admission.py, namespace_limits.py, objects.py,
                config_maps.py and nodes.py
changes.py      every other difference from what labtool deployed
baselines.py    without that record, the differences from kubeadm_settings.py and between nodes
consistency.py  valid settings that keep a component from doing its work
balancer.py     the settings of a user's HAProxy, with passthrough.py
controllers.py  controllers that are turned off, and a short grace period for nodes
default_roles.py  deleted or edited RBAC objects that the API server reconciles when it starts
leases.py       leader elections that elect no instance, or several
dns.py          lines of the Corefile that give wrong answers, with service_addresses.py
kernel.py       a full conntrack table and a wrong clock
"""

from __future__ import annotations

from dataclasses import replace

from labtool.diagnosis.repair import withheld
from labtool.diagnosis.root_cause.clues import (
    baselines,
    binaries,
    changes,
    cluster,
    consistency,
    controllers,
    credentials,
    datastore,
    default_roles,
    dns,
    etcd,
    expiry,
    host,
    kernel,
    kubeconfigs,
    leases,
    local_proxy,
    local_state,
    network,
    outdated_pods,
    pod_network,
    reset_node,
    service_addresses,
    shared_keys,
    static_pods,
    unit_files,
    units,
)
from labtool.diagnosis.root_cause.clues.node_view import node_views
from labtool.diagnosis.root_cause.model import Clue, Weight
from labtool.diagnosis.root_cause.observation import Observation
from labtool.model.plan.topology import Topology

# Each group runs for all nodes before the next, whose causes are less deep.
_NODE_CLUES = (
    (reset_node, units, host),
    (credentials, kubeconfigs, expiry),
    (static_pods, unit_files, local_proxy, outdated_pods),
    (kernel, network),
    (consistency, controllers),
    (changes, local_state, binaries),
)


def find(topology: Topology, observation: Observation) -> list[Clue]:
    """Return all clues. Of two that fit a symptom equally well, the earlier is the deeper cause."""
    # Several steps of a diagnosis need the clues, and finding them parses every file of every node.
    cache = observation.derived
    if cache.get("topology") is not topology:
        cache.update(topology=topology, clues=_find(topology, observation))
    return list(cache["clues"])


def _find(topology: Topology, observation: Observation) -> list[Clue]:
    views = node_views(topology, observation)
    shared = list(shared_keys.clues(views)) or consistency.keys(views)
    clues = [*etcd.clues(topology, observation), *shared]
    for modules in _NODE_CLUES:
        for view in views:
            clues += [clue for module in modules for clue in module.clues(view)]
    clues += [*network.small_mtus(views), *pod_network.missing_pod_routes(views)]
    clues += [*leases.clues(topology, observation, views), *dns.clues(topology, observation)]
    clues += [*default_roles.clues(views), *service_addresses.clues(views)]
    if not topology.configures_cluster:
        clues += baselines.clues(views)
    defects = [clue for clue in clues if clue.weight > Weight.CHANGE]
    clues = [clue for clue in clues if not _is_redundant(clue, defects)]
    clues += [*cluster.clues(topology, observation), *datastore.clues(topology, observation)]
    # A clue's fix is a short form of its repair.
    return [replace(c, fix="") if withheld.is_withheld(topology, c.remedy) else c for c in clues]


def _is_redundant(clue: Clue, defects: list[Clue]) -> bool:
    """Return whether a clue says only that a file changed, and a defect says what is wrong."""
    return bool(clue.file) and any(d.node == clue.node and clue.file in d.what for d in defects)
