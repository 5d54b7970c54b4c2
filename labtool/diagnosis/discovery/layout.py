"""Builds the topology of a kubeadm cluster from its hosts and, if the API works, its objects."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, fields
from typing import Any

from labtool.diagnosis.discovery import node_layouts
from labtool.diagnosis.discovery.hosts import ClusterHost, url_hosts
from labtool.diagnosis.facts import dns_cache
from labtool.diagnosis.facts.flows import is_within
from labtool.diagnosis.facts.model import API, BALANCER, DNS, DNS_CACHE, ETCD, PROXY
from labtool.diagnosis.facts.parsing import mapping
from labtool.model import Json
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.components import Component, Role, RunsAs, named
from labtool.model.plan.discovered import DiscoveredTopology
from labtool.model.plan.node import Node
from labtool.model.spec import networks
from labtool.model.spec.stored_spec import Discovered, NodeSettings, Ssh, StoredSpec
from labtool.model.spec.versions import Versions

# The objects of each plural, by name.
Objects = Mapping[str, Mapping[str, Json]]
# `api.example.com`, `10.0.0.1:6443` or `[fd00::1]:6443`.
_ENDPOINT = re.compile(
    r"(?P<host>[\w.-]+|\[[\da-fA-F:]+\])(?::(?P<port>[1-5]?\d{1,4}|6[0-4]\d{3}))?"
)
_DEFAULT_SERVICES = "10.96.0.0/12"
# The positions of these Services' addresses in the Service CIDR.
_API_OFFSET, _DNS_OFFSET = 1, 10


def build(
    inventory: str,
    hosts: dict[Node, ClusterHost],
    objects: Objects,
    blank_hosts: Iterable[str] = (),
    kind: type[DiscoveredTopology] = DiscoveredTopology,
) -> DiscoveredTopology:
    """Return the topology. `objects` is empty if the API does not respond."""
    masters = [host for node, host in hosts.items() if node.role is Role.MASTER]
    stored = _cluster_configuration(objects)
    networking = stored.get("networking") or {}
    services = _service_cidr(masters)
    api_address = _cluster_ip(objects, "kubernetes") or networks.host_address(services, _API_OFFSET)
    domain = networking.get("dnsDomain") or _kubelet_domain(hosts.values())
    dns_address = _cluster_ip(objects, "kube-dns", DNS) or _former_dns(objects, services, domain)
    endpoint = _endpoint(stored, hosts)
    proxies = node_layouts.find_proxies(hosts)
    local_apis = node_layouts.local_apis(hosts, proxies, endpoint)
    api = node_layouts.serving_api(hosts, local_apis, endpoint)
    cni = _cni(hosts.values(), objects)
    return kind(
        name=inventory,
        spec=StoredSpec(
            provider="ssh",
            ssh=Ssh(inventory=inventory, api=api),
            patience=2,
            cni=cni,
            nodes={
                node.name: NodeSettings(runtime=host.runtime.name) for node, host in hosts.items()
            },
            discovered=Discovered(
                workloads=_workloads(cni, objects),
                etcd_members=tuple(_etcd_members(hosts)),
                units={node.name: _units(node, host) for node, host in hosts.items()},
                flags={node.name: host.flags for node, host in hosts.items()},
                layouts=_layouts(hosts, local_apis),
                local_proxies={name: asdict(proxy) for name, proxy in proxies.items()},
                has_dns_cache=bool(_cache_workload(objects) or _dns_cache(objects, "daemonsets")),
                dns_cache_addresses=_cache_addresses(objects),
                blank_hosts=tuple(blank_hosts),
            ),
        ),
        versions=_versions(masters),
        nodes=tuple(hosts),
        subnet="",
        gateway="",
        pod_cidr=networking.get("podSubnet") or services,  # only its IP families matter then
        service_cidr=services,
        api_service_address=api_address,
        dns_address=dns_address,
        domain=domain,
        endpoint=endpoint,
        api_port=0,
        api_sans=(api_address, *url_hosts(f"https://{endpoint}")),
        cgroup_version=0,
        nameservers=(),
    )


def _layouts(hosts: dict[Node, ClusterHost], local_apis: dict[str, str]) -> Json:
    all_hosts = list(hosts.values())
    return {
        node.name: asdict(node_layouts.find_layout(host, all_hosts, local_apis.get(node.name, "")))
        for node, host in hosts.items()
    }


def _cluster_configuration(objects: Objects) -> Json:
    config_map = objects.get("configmaps", {}).get("kubeadm-config", {})
    return mapping(config_map.get("data", {}).get("ClusterConfiguration", ""))


def _cluster_ip(objects: Objects, *names: str) -> str:
    """Return the address of the first of these Services that has one."""
    for name in names:
        spec = objects.get("services", {}).get(name, {}).get("spec", {})
        if address := spec.get("clusterIP"):
            return str(address)
    return ""


def _dns_cache(objects: Objects, plural: str) -> Json:
    return next(filter(None, map(objects.get(plural, {}).get, dns_cache.NAMES)), {})


def _cache_corefile(objects: Objects) -> str:
    return str(_dns_cache(objects, "configmaps").get("data", {}).get("Corefile", ""))


def _cache_addresses(objects: Objects) -> tuple[str, ...]:
    return dns_cache.addresses(_dns_cache(objects, "daemonsets"), _cache_corefile(objects))


def _stored_dns(objects: Objects) -> list[str]:
    """Return the DNS servers that the kubelets' stored configuration gives to pods."""
    stored = objects.get("configmaps", {}).get("kubelet-config", {}).get("data", {})
    servers = mapping(stored.get("kubelet", "")).get("clusterDNS")
    return [*map(str, servers)] if isinstance(servers, list) else []


def _former_dns(objects: Objects, services: str, domain: str) -> str:
    """Return the address of a missing DNS Service: that which its clients use, or kubeadm's."""
    used = *_stored_dns(objects), *dns_cache.upstreams(_cache_corefile(objects), domain)
    default = networks.host_address(services, _DNS_OFFSET)
    return next((address for address in used if is_within(address, services)), default)


def _cache_workload(objects: Objects) -> str:
    """Locate the DNS cache, if every node should run it."""
    if cache := _dns_cache(objects, "daemonsets"):
        is_expected = cache["status"].get("desiredNumberScheduled") == len(objects["nodes"])
    else:  # without a cache, only the DNS Service's own address keeps working
        cache, services = _dns_cache(objects, "configmaps"), _cluster_ip(objects, "kube-dns", DNS)
        is_expected = bool({*_stored_dns(objects)[:1]} & {*_cache_addresses(objects)} - {services})
    return "{namespace}/daemonset/{name}".format_map(cache["metadata"]) if is_expected else ""


def _versions(masters: Iterable[ClusterHost]) -> Versions:
    """Return the version of Kubernetes from the control plane's images. The others stay empty."""
    manifests = " ".join(text for host in masters for text in host.services.manifests.values())
    tags = re.findall(r"apiserver\S*:(v[\d.]+)", manifests)
    tags = tags or re.findall(r"kube-(?:scheduler|controller-manager)\S*:(v[\d.]+)", manifests)
    versions: dict[str, Any] = {field.name: "" for field in fields(Versions)}
    versions.update(kubernetes=_most_common(tags) or "unknown", checksums={})
    return Versions(**versions)


def _kubelet_domain(hosts: Iterable[ClusterHost]) -> str:
    configs = (mapping(host.facts.get("kubelet", "")) for host in hosts)
    return _most_common(str(config.get("clusterDomain", "")) for config in configs)


def _most_common(values: Iterable[str]) -> str:
    counts = Counter(value for value in values if value)
    return max(counts, key=counts.__getitem__, default="")


def _service_cidr(masters: Iterable[ClusterHost]) -> str:
    cidrs = _most_common(host.flags[API].get("service-cluster-ip-range", "") for host in masters)
    with suppress(ValueError, IndexError):
        cidr = networks.parts(cidrs)[0]
        networks.host_address(cidr, _DNS_OFFSET)  # fails if the CIDR is invalid or too small
        return cidr
    return _DEFAULT_SERVICES


def _endpoint(stored: Json, hosts: dict[Node, ClusterHost]) -> str:
    """Return the API's `host:port`. Without a configured one, that is the only API server's."""
    master = next(node for node in hosts if node.role is Role.MASTER)
    default_port = hosts[master].api_server.rpartition(":")[2]
    configured = (
        stored.get("controlPlaneEndpoint", "") if stored else _shared_server(hosts.values())
    )
    endpoint = _ENDPOINT.fullmatch(str(configured))
    if not endpoint:
        return f"{master.url_host}:{default_port}"
    return f"{endpoint['host']}:{endpoint['port'] or default_port}"


def _shared_server(hosts: Iterable[ClusterHost]) -> str:
    """Return the server of most kubeconfigs. A single edited one must not redirect requests."""
    urls = []
    for host in hosts:
        for servers in host.facts.get("servers", {}).values():
            urls += servers
    shared = [url for url in urls if urls.count(url) > 1]
    return _most_common(url.partition("://")[2].rstrip("/") for url in shared)


def _cni(hosts: Iterable[ClusterHost], objects: Objects) -> str:
    """Name the CNI plugin by its DaemonSet or, if that is gone, by its configuration file."""
    daemon_sets = objects.get("daemonsets", {})
    for name, network in NETWORKS.items():
        if network.components and _workload_name(network.components[0], objects):
            return name
    first_file = _most_common(host.facts["cni"][0] for host in hosts if host.facts.get("cni"))
    for name in NETWORKS:
        is_renamed = any(name in daemon_set for daemon_set in daemon_sets)
        if name in first_file and not is_renamed:
            return name
    return "none"


def _workloads(cni: str, objects: Objects) -> dict[str, str]:
    """Locate the components that run as workloads. kube-proxy and CoreDNS are optional."""
    if not objects:
        return {}
    network = NETWORKS[cni]
    workloads = {PROXY: _locate(PROXY, objects, is_required=network.needs_kube_proxy)}
    if network.component:
        workloads[network.component] = _locate(network.component, objects, is_required=True)
    workloads[DNS] = _locate(DNS, objects, is_required=DNS in objects["configmaps"])
    workloads[DNS_CACHE] = _cache_workload(objects)
    for component in network.components:
        if component.runs_as is RunsAs.DEPLOYMENT:
            workloads[component.name] = _locate(component.name, objects, is_required=False)
    return {name: location for name, location in workloads.items() if location}


def by_name(items: Iterable[Json]) -> dict[str, Json]:
    """Index objects by name. A tenant's workload must not pass for a component."""
    usual = {
        where[-1]: where[0]
        for network in NETWORKS.values()
        for component in (*network.components, named(PROXY, Role.WORKER))
        if len(where := component.where.split("/")) > 1
    }

    def rank(item: Json) -> tuple[bool, bool]:
        namespace = item["metadata"].get("namespace")
        return namespace == usual.get(item["metadata"]["name"]), namespace == "kube-system"

    indexed = {item["metadata"]["name"]: item for item in sorted(items, key=rank)}
    return {name: item for name, item in indexed.items() if name != PROXY or any(rank(item))}


def _locate(component: str, objects: Objects, *, is_required: bool) -> str:
    """Return a workload as `namespace/kind/name`, or "" if the cluster does without it."""
    default = named(component, Role.WORKER)
    kind, name = default.where.split("/")[1], _workload_name(default, objects)
    if not name:
        return default.where if is_required else ""
    workload = objects[f"{kind}s"][name]
    # A node selector that matches no node is the documented way to disable kube-proxy.
    is_disabled = workload["status"].get("desiredNumberScheduled") == 0
    if is_disabled and not is_required:
        return ""
    return f"{workload['metadata']['namespace']}/{kind}/{name}"


def _workload_name(component: Component, objects: Objects) -> str:
    """Find a component's workload by its usual name, or else a DaemonSet by what it runs."""
    _, kind, usual_name = component.where.split("/")
    workloads = objects.get(f"{kind}s", {})
    if usual_name in workloads:
        return usual_name
    matches = []
    for name, workload in workloads.items():
        pod = workload.get("spec", {}).get("template", {}).get("spec", {})
        programs = ["".join(c.get("command", ())[:1]) for c in pod.get("containers", ())]
        runs_it = any(program.rpartition("/")[2] == component.process for program in programs)
        # Kubespray has one DaemonSet of Flannel for each CPU architecture.
        if runs_it and component.name in name and workload["status"].get("desiredNumberScheduled"):
            matches.append(name)
    return matches[0] if len(matches) == 1 else ""


def _etcd_members(hosts: dict[Node, ClusterHost]) -> list[str]:
    servers = _most_common(host.flags[API].get("etcd-servers", "") for host in hosts.values())
    is_stacked = servers and all(map(networks.is_loopback, url_hosts(servers)))

    def is_member(node: Node, host: ClusterHost) -> bool:
        if Role.ETCD in host.roles:
            return True
        if is_stacked and node.role is Role.MASTER:
            return True
        is_used = node.address in url_hosts(servers)
        return host.runs(ETCD) and (node.role is not Role.WORKER or is_used)

    return [node.name for node, host in hosts.items() if is_member(node, host)]


def _units(node: Node, host: ClusterHost) -> list[str]:
    units = set(host.units)
    if node.role is not Role.LOAD_BALANCER and Role.LOAD_BALANCER not in host.roles:
        units.discard(BALANCER)  # it may serve something else
    return sorted(units)
