"""The finding that nothing serves a cluster's Services."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labtool.diagnosis import commands
from labtool.diagnosis.facts.flows import is_to_service
from labtool.diagnosis.facts.model import DNS, PROXY, Part
from labtool.diagnosis.facts.observation import Instance
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView


def findings(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield a finding if kube-proxy is absent, and a working CNI plugin does not replace it."""
    tests = [test for view in views for test in view.facts.connections if is_to_service(test)]
    if not tests or any(test["component"] == PROXY or not test["error"] for test in tests):
        return
    topology, api = views[0].topology, views[0].observation.api
    if not api or api.error or any(map(_reaches_dns_service, views)):
        return
    senders = [view for view in views if any(map(is_to_service, view.facts.connections))]
    ready = {pod["name"].replace("_", "/") for pod in api.pods or () if pod["ready"]}
    plugins = (view.facts.components.get(topology.pod_network, Instance()) for view in senders)
    if not all(plugin.pod in ready for plugin in plugins):
        return
    yield Finding(
        "service-proxy-missing",
        Weight.FAULT,
        f"no node reaches the kubernetes Service: no {PROXY} runs, and {topology.pod_network} does "
        "not replace it",
        (Part(topology.pod_network), Part(DNS)),
        "",
        commands.kubectl(topology, "get daemonsets -n kube-system"),
        details=(f"The DaemonSet {PROXY} is missing, or its node selector matches no node.",),
    )


def _reaches_dns_service(view: NodeView) -> bool:
    """Return whether CoreDNS responded, and not a cache or a router that intercepts queries."""
    cached = view.topology.spec.discovered.dns_cache_addresses
    queries = (q for q in view.facts.queries if q["component"] == DNS and q["host"] not in cached)
    return any(query["error"] in {"", "SERVFAIL"} for query in queries)
