"""The rules, each of which yields the findings about one subject. catalog.tsv lists their IDs.

A rule decides neither that a finding causes a symptom, nor how to repair it.
"""

from __future__ import annotations

from dataclasses import replace

from labtool.diagnosis.facts.observation import Observation, baseline_of
from labtool.diagnosis.findings import compare
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import node_views
from labtool.diagnosis.findings.rules import (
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
    kube_vip,
    kubeconfigs,
    leases,
    local_proxy,
    local_state,
    network,
    operations,
    outdated_pods,
    pod_network,
    reset_node,
    service_addresses,
    service_proxy,
    shared_keys,
    static_pods,
    unit_files,
    units,
)
from labtool.model.plan.topology import Topology

# Each group runs for all nodes before the next, whose causes are less deep.
_NODE_FINDINGS = (
    (reset_node, units, host),
    (credentials, kubeconfigs, expiry),
    (static_pods, unit_files, local_proxy, outdated_pods),
    (kernel, network),
    (consistency, controllers),
    (changes, local_state, binaries),
)


def find(topology: Topology, observation: Observation) -> list[Finding]:
    """Return all findings. Of two that fit a symptom equally well, the earlier is deeper."""
    # Several steps of a diagnosis need them, and the rules parse every file of every node.
    return list(observation.cached(_with_changes, topology))


def _with_changes(topology: Topology, observation: Observation) -> list[Finding]:
    findings = _find(topology, observation)
    if baseline := baseline_of(observation):
        return compare.with_changes(topology, observation, baseline, findings, find(*baseline))
    return findings


def _find(topology: Topology, observation: Observation) -> list[Finding]:
    views = node_views(topology, observation)
    shared = list(shared_keys.findings(views)) or consistency.keys(views)
    findings = [*etcd.findings(topology, observation), *shared]
    for modules in _NODE_FINDINGS:
        for view in views:
            findings += [finding for module in modules for finding in module.findings(view)]
    findings += [*network.small_mtus(views), *pod_network.missing_pod_routes(views)]
    findings += [
        *kube_vip.findings(views),
        *leases.findings(topology, observation, views),
        *dns.findings(topology, observation),
    ]
    findings += [*default_roles.findings(views), *service_addresses.findings(views)]
    findings += service_proxy.findings(views)
    if not topology.configures_cluster:
        findings += baselines.findings(views)
    defects = [finding for finding in findings if finding.weight > Weight.CHANGE]
    findings = [finding for finding in findings if not _is_redundant(finding, defects)]
    findings += [
        *cluster.findings(topology, observation),
        *datastore.findings(topology, observation),
    ]
    if any(finding.id == "kube-vip-during-init" for finding in findings):
        findings = [finding for finding in findings if finding.id != "etcd-data-lost"]
    started = list(operations.findings(views))
    if any(operation.id == "recovery-in-progress" for operation in started):
        findings = [replace(finding, advice="") for finding in findings]
    return [*started, *findings]


def _is_redundant(finding: Finding, defects: list[Finding]) -> bool:
    """Return whether a finding says only that a file changed, and a defect says what is wrong."""
    places = ((d.file, d.actual, *d.items) for d in defects if d.node == finding.node)
    return finding.is_opaque and any(finding.file in place for place in places)
