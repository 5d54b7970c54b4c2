"""Selects the Services with which the work of CoreDNS and kube-proxy is compared."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labtool.clients.kube.json_client import Api
from labtool.diagnosis.facts import dns_cache
from labtool.diagnosis.facts.work_facts import last_change
from labtool.model import Json
from labtool.node_scripts.config_redaction import redact_file

# How many Services each criterion of `_sample` selects.
_PER_CRITERION = 10
_MAX_ENDPOINTS = 20
_DNS_PORT = 53
_SERVICE_LABEL = "kubernetes.io/service-name"
_OTHER_PROXY_LABEL = "service.kubernetes.io/service-proxy-name"


def collect(api: Api, *, has_dns_cache: bool = False) -> Json:
    """Return the `corefile`, its age, and a `sample` of the Services that have a ClusterIP.

    `dns_services` has the `NAMESPACE/NAME` of every Service with port 53, by its address.
    `dns_cache` has the `name`, `corefile` and `age` of NodeLocal DNSCache's ConfigMap, if any.
    """
    corefile, corefile_age, cache = "", None, None
    for item in _config_maps(api, "coredns"):
        corefile = _corefile(item)
        if last_change(item) != item["metadata"]["creationTimestamp"]:
            corefile_age = api.age(last_change(item))
    for item in _config_maps(api, *(dns_cache.NAMES if has_dns_cache else ())):
        age = api.age(last_change(item))
        cache = {"name": item["metadata"]["name"], "corefile": _corefile(item), "age": age}
    services = list(_services(api))
    sample = _sample(services, corefile)
    if sample:
        _add_endpoints(api, sample)
    return {
        "corefile": corefile,
        "corefile_age": corefile_age,
        "dns_cache": cache,
        "sample": sample,
        "dns_services": {
            address: f"{service['namespace']}/{service['name']}"
            for service in services
            for address in service["dns_addresses"]
        },
    }


def _config_maps(api: Api, *names: str) -> Iterator[Json]:
    for name in names:
        selector = f"metadata.name={name}"
        yield from api.objects("v1", "configmaps", "kube-system", fieldSelector=selector)


def _corefile(config_map: Json) -> str:
    return redact_file("Corefile", config_map.get("data", {}).get("Corefile", ""))


def _services(api: Api) -> Iterator[Json]:
    for service in api.stream("v1", "services"):
        metadata, spec = service["metadata"], service["spec"]
        if spec.get("clusterIP") in {None, "", "None"} or "deletionTimestamp" in metadata:
            continue
        balancers = service.get("status", {}).get("loadBalancer", {}).get("ingress", ())
        has_other_proxy = _OTHER_PROXY_LABEL in metadata.get("labels", {})
        serves_dns = any(port["port"] == _DNS_PORT for port in spec.get("ports", ()))
        yield {
            "namespace": metadata["namespace"],
            "name": metadata["name"],
            "address": spec["clusterIP"],
            "dns_addresses": spec.get("clusterIPs", [spec["clusterIP"]]) if serves_dns else [],
            "external": [*spec.get("externalIPs", ()), *(b["ip"] for b in balancers if "ip" in b)],
            "ports": [port.get("name", "") for port in spec.get("ports", ())],
            "age": api.age(last_change(service)),
            "lifetime": api.age(metadata["creationTimestamp"]),
            "on_all_nodes": not has_other_proxy and spec.get("internalTrafficPolicy") != "Local",
        }


def _sample(services: list[Json], corefile: str) -> list[Json]:
    """Select the API's Service, those in the Corefile, the newest, and some of other namespaces."""
    labels = set(re.findall(r"[a-z0-9-]+", corefile.lower()))
    addresses = set(re.findall(r"[\da-f.:]+", corefile))
    newest = sorted(services, key=lambda service: service["age"])
    one_per_namespace = {service["namespace"]: service for service in newest}.values()
    named = [s for s in newest if s["name"] in labels or s["address"] in addresses]
    criteria = (
        [s for s in services if (s["namespace"], s["name"]) == ("default", "kubernetes")],
        sorted(named, key=lambda service: service["namespace"] not in labels),
        newest,
        sorted(one_per_namespace, key=lambda service: service["namespace"] not in labels),
    )
    return list({s["address"]: s for group in criteria for s in group[:_PER_CRITERION]}.values())


def _add_endpoints(api: Api, sample: list[Json]) -> None:
    """Add each Service's ready `endpoints`, whether those are all, and when they last changed."""
    selector = f"{_SERVICE_LABEL} in ({','.join(sorted({s['name'] for s in sample}))})"
    services = {(service["namespace"], service["name"]): service for service in sample}
    for service in sample:
        service.update(endpoints=[], has_more_endpoints=False, endpoints_age=service["age"])
    for item in api.stream("discovery.k8s.io/v1", "endpointslices", labelSelector=selector):
        metadata = item["metadata"]
        owner = services.get((metadata["namespace"], metadata["labels"][_SERVICE_LABEL]))
        if not owner or item["addressType"] != ("IPv6" if ":" in owner["address"] else "IPv4"):
            continue
        # kube-proxy ignores a slice that has none of the Service's ports.
        if {port.get("name", "") for port in item.get("ports") or ()}.isdisjoint(owner["ports"]):
            continue
        ready = [e for e in item["endpoints"] or () if e["conditions"].get("ready", True)]
        addresses = [*owner["endpoints"], *(endpoint["addresses"][0] for endpoint in ready)]
        owner["endpoints"] = addresses[:_MAX_ENDPOINTS]
        owner["has_more_endpoints"] |= len(addresses) > _MAX_ENDPOINTS
        owner["endpoints_age"] = min(owner["endpoints_age"], api.age(last_change(item)))
