"""Finds the name servers and search domains that a pod uses."""

from __future__ import annotations

import ipaddress
from itertools import takewhile

from labtool.diagnosis.facts import dns_cache
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.model import Json


def is_cluster_first(pod: Json) -> bool:
    """Return whether the kubelet gives a pod its clusterDNS."""
    policy, on_host = pod["spec"].get("dnsPolicy"), pod["spec"].get("hostNetwork")
    return bool(policy == "ClusterFirstWithHostNet" or (policy == "ClusterFirst" and not on_host))


def cache_addresses(facts: ObjectFacts) -> list[str]:
    """Return the addresses on which NodeLocal DNSCache listens, if the cluster has it."""
    return facts.scan(
        Listing("daemonsets", "kube-system"),
        "DNS cache addresses",
        lambda stream: (address for item in stream for address in dns_cache.addresses(item)),
    )


def usual_server(facts: ObjectFacts) -> str:
    """Return the name server that most pods use, without a request to any node."""
    cached, service = cache_addresses(facts), str(facts.lab["dns_address"])
    return cached[0] if cached and service not in cached else service


def is_service(facts: ObjectFacts, server: str) -> bool:
    """Return whether a name server is a Service, so that the queries reach pods."""
    if server in cache_addresses(facts):  # in iptables mode, the cache takes the Service's address
        return False
    if server == facts.lab["dns_address"]:
        return True
    services = facts.items("services", "kube-system")
    return any(server in service["spec"].get("clusterIPs", ()) for service in services)


def is_cache(facts: ObjectFacts, server: str) -> bool:
    """Return whether a name server of the cluster runs on each node."""
    return server in cache_addresses(facts) or ipaddress.ip_address(server).is_link_local


def configuration(facts: ObjectFacts, pod: Json) -> Json:
    """Return a pod's `nameservers` and `searches`, or an empty mapping if they are unknown."""
    if pod["spec"].get("dnsPolicy") == "None":
        return {"nameservers": [], "searches": [], **pod["spec"].get("dnsConfig", {})}
    return facts.resolv_conf(pod)


def serves_cluster(facts: ObjectFacts, pod: Json, server: str) -> bool:
    """Return whether a name server is the cluster's DNS or a cache of it."""
    if server == facts.lab["dns_address"] or server in cache_addresses(facts):
        return True
    return server in facts.cluster_dns(pod)


def cluster_servers(facts: ObjectFacts, pod: Json) -> list[str]:
    """Return the cluster's name servers that a pod queries before any other, in order."""
    servers = configuration(facts, pod).get("nameservers", [])
    if not is_cluster_first(pod):
        return list(takewhile(lambda server: serves_cluster(facts, pod, server), servers))
    # The kubelet appends those of dnsConfig, which can be outside the cluster.
    added = pod["spec"].get("dnsConfig", {}).get("nameservers", ())
    servers = [s for s in servers if s not in added or serves_cluster(facts, pod, s)]
    return servers or facts.cluster_dns(pod) or [usual_server(facts)]


def completes(host: str, searches: list[str], name: str) -> bool:
    """Return whether a resolver expands a host to a full name, or to a name below that."""
    candidates = [host] if host.endswith(".") else [host, *(f"{host}.{s}" for s in searches)]
    return any(f".{candidate.rstrip('.')}".endswith(f".{name}") for candidate in candidates)
