"""Rules about a Service that no longer has the address which its clients were given."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labtool.diagnosis import commands
from labtool.diagnosis.facts.flows import is_within
from labtool.diagnosis.facts.model import DNS, KUBELET, Part
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView

_DNS_SERVICE = "kube-system/kube-dns"


def findings(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield a finding if no Service has the DNS address that all kubelets give to pods."""
    kubelets = [view for view in views if KUBELET in view.components]
    addresses = {_cluster_dns(view) for view in kubelets}
    if len(addresses) != 1:  # consistency.py reports a kubelet that differs
        return
    (address,), view = addresses, kubelets[0]
    topology, api = view.topology, view.observation.api
    services = ((api and api.services) or {}).get("dns_services", {})
    # labtool discovers the Service's address only in a cluster that it did not configure.
    named = (ip for ip, name in services.items() if name == _DNS_SERVICE)
    actual = next(named, "") if topology.configures_cluster else topology.dns_address
    service = services.get(actual)
    is_served = address in services or any(kubelet.has_address(address) for kubelet in kubelets)
    if not service or is_served or not is_within(address, topology.service_cidr):
        return
    if address not in _stored_addresses(view):
        return  # the kubelets were edited, and not the Service
    yield Finding(
        "dns-service-address",
        Weight.FAULT,
        f"the Service {service} has the address {actual}, but the kubelets give "
        f"pods {address} as their DNS server",
        (Part(DNS),),
        "",
        commands.kubectl(topology, "get services -n kube-system"),
        object=f"service/{service}",
        field="spec.clusterIP",
        actual=actual,
        expected=address,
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
