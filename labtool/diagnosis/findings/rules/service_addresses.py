"""Rules about a Service that no longer has the address which its clients were given."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from labtool.diagnosis import commands
from labtool.diagnosis.facts import dns_cache
from labtool.diagnosis.facts.flows import is_within
from labtool.diagnosis.facts.model import DNS, DNS_CACHE, KUBELET, Part
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model import Json
from labtool.model.plan.topology import Topology

_DNS_SERVICE = "kube-system/kube-dns"


def findings(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield a finding if no Service has the DNS address that the kubelets or the caches use."""
    kubelets = [view for view in views if KUBELET in view.components]
    if not kubelets:
        return
    topology, api = kubelets[0].topology, kubelets[0].observation.api
    facts = (api and api.services) or {}
    services = facts.get("dns_services", {})
    # labtool discovers the Service's address only in a cluster that it did not configure.
    named = (ip for ip, name in services.items() if name == _DNS_SERVICE)
    actual = next(named, "") if topology.configures_cluster else topology.dns_address
    if actual in services:
        yield from _of_kubelets(kubelets, services, actual)
        yield from _of_caches(kubelets, facts, actual)


def _of_kubelets(kubelets: Sequence[NodeView], services: Json, actual: str) -> Iterator[Finding]:
    addresses = {_cluster_dns(view) for view in kubelets}
    if len(addresses) != 1:  # consistency.py reports a kubelet that differs
        return
    (address,), view = addresses, kubelets[0]
    is_served = address in services or any(kubelet.has_address(address) for kubelet in kubelets)
    if is_served or not is_within(address, view.topology.service_cidr):
        return
    if address in _stored_addresses(view):  # otherwise the kubelets were edited
        clients = f"the kubelets give pods {address} as their DNS server"
        yield _moved(view.topology, services[actual], actual, address, clients)


def _of_caches(kubelets: Sequence[NodeView], facts: Json, actual: str) -> Iterator[Finding]:
    """Blame whichever changed last: the Service, or the address in the caches' Corefile."""
    topology, cache = kubelets[0].topology, facts.get("dns_cache")
    queries = (query for view in kubelets for query in view.facts.queries if query["error"])
    failing = tuple(Part(DNS_CACHE, q["node"]) for q in queries if q["component"] == DNS_CACHE)
    if not (cache and failing):
        return
    upstreams = dns_cache.upstreams(cache["corefile"], topology.domain)
    if not upstreams or facts["dns_services"].keys() & upstreams:
        return
    address, service = upstreams[0], facts["dns_services"][actual]
    clients = f"the nodes' DNS caches forward the cluster's names to {address}"
    is_newer = any(s["lifetime"] < cache["age"] for s in facts["sample"] if s["address"] == actual)
    if is_newer and is_within(address, topology.service_cidr):
        yield replace(_moved(topology, service, actual, address, clients), parts=failing, down=True)
        return
    yield about_object(
        topology,
        f"configmap/kube-system/{cache['name']}",
        "dns-cache-upstream",
        Weight.FAULT,
        f"{clients}, but the Service {service} has the address {actual}",
        failing,
        down=True,
        age=cache["age"],
        field="data.Corefile",
        actual=address,
        expected=actual,
    )


def _moved(topology: Topology, service: str, actual: str, expected: str, clients: str) -> Finding:
    return Finding(
        "dns-service-address",
        Weight.FAULT,
        f"the Service {service} has the address {actual}, but {clients}",
        (Part(DNS),),
        "",
        commands.kubectl(topology, "get services -n kube-system"),
        object=f"service/{service}",
        field="spec.clusterIP",
        actual=actual,
        expected=expected,
    )


def _cluster_dns(view: NodeView) -> str:
    configured = view.kubelet_config.get("clusterDNS")
    first = str(configured[0]) if configured and isinstance(configured, list) else ""
    return view.flags(KUBELET).get("cluster-dns", first).partition(",")[0]


def _stored_addresses(view: NodeView) -> list[str]:
    if view.topology.configures_cluster:
        return [view.topology.dns_address]
    addresses = view.stored.get("kubelet", {}).get("clusterDNS")
    return addresses if isinstance(addresses, list) else []
