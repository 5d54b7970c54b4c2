"""Rules about the API: edited or deleted objects, the state of Nodes, webhooks and API services."""

from __future__ import annotations

from collections.abc import Iterator

from labtool.diagnosis.commands import kubectl
from labtool.diagnosis.facts.model import KUBELET, Part
from labtool.diagnosis.facts.observation import ApiFacts, Observation
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.rules import admission, namespace_limits, nodes, objects
from labtool.model.plan.components import RunsAs
from labtool.model.plan.topology import Topology


def findings(topology: Topology, observation: Observation) -> Iterator[Finding]:
    """Yield the findings about the cluster's objects."""
    api = observation.api
    if not api:
        return
    yield from admission.blocked_pods(topology, api)
    yield from nodes.out_of_memory(topology, api.out_of_memory or [])
    yield from admission.other_webhooks(topology, observation, api)
    yield from _unavailable_apis(topology, api)
    yield from admission.pod_security(topology, api)
    yield from namespace_limits.findings(topology, api)
    yield from admission.configurations(topology, api)
    yield from _pending_csrs(topology, api)
    yield from (_unready(topology, **workload) for workload in api.unready or ())
    yield from _network_policies(topology, api)
    yield from objects.findings(topology, observation, api.objects or [])
    if api.nodes:
        yield from nodes.findings(topology, observation, api.nodes)


def _unavailable_apis(topology: Topology, api: ApiFacts) -> Iterator[Finding]:
    for name, message in (api.unavailable_apis or {}).items():
        what = f"the APIService {name} is not available: {message}"
        details = ("API discovery fails for it, and deleted namespaces stay Terminating.",)
        command = kubectl(topology, f"get apiservice {name}")
        is_orphaned = message.endswith("is not present")
        yield Finding(
            "api-service-orphaned" if is_orphaned else "api-service-unavailable",
            Weight.FAULT,
            what,
            (Part("API aggregation"),),
            "",
            command,
            details=details,
            object=f"apiservice/{name}",
        )


def _pending_csrs(topology: Topology, api: ApiFacts) -> Iterator[Finding]:
    for request in api.pending_csrs or ():
        node = request["user"].removeprefix("system:node:")
        what = (
            f"the CSR {request['name']} of {request['user']} ({request['signer']}) is not approved"
        )
        command = kubectl(topology, "get csr")
        yield Finding(
            "csr-pending",
            Weight.CHANGE,
            what,
            (Part(KUBELET, node),),
            node,
            command,
            ("tls: internal error",),
            is_state=True,
            object=f"csr/{request['name']}",
            actual=request["signer"],
        )


def _network_policies(topology: Topology, api: ApiFacts) -> Iterator[Finding]:
    for namespace, name, _ in api.policies or ():
        what = f"the NetworkPolicy {namespace}/{name} restricts the traffic of system pods"
        command = kubectl(topology, f"describe networkpolicy {name} -n {namespace}")
        parts = _in_namespace(topology, namespace)
        yield Finding(
            "network-policy",
            Weight.CHANGE,
            what,
            parts,
            "",
            command,
            is_note=topology.is_lab,
            object=f"networkpolicy/{namespace}/{name}",
        )


def _unready(topology: Topology, namespace: str, name: str) -> Finding:
    """Point to `explain`. A user's workload breaks no part of the lab, so this stays a note."""
    command = f"labtool explain {topology.selector} {name} -n {namespace}"
    what = f"{name} in namespace {namespace} is not ready. To find out why: {command}"
    return Finding(
        "workload-not-ready",
        Weight.CHANGE,
        what,
        (),
        "",
        command,
        loaded=False,
        is_state=True,
        object=name.replace("/", f"/{namespace}/"),
    )


def _in_namespace(topology: Topology, namespace: str) -> tuple[Part, ...]:
    """Return the components with pods that a NetworkPolicy in the namespace can select."""
    components = topology.components(topology.cluster_nodes[0])
    deployments = (c for c in components if c.runs_as is RunsAs.DEPLOYMENT)
    return tuple(Part(c.name) for c in deployments if c.where.startswith(f"{namespace}/"))
