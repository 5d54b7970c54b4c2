"""Builds the topology of a kubeadm cluster from its hosts and, if the API works, its objects."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import fields
from typing import Any

from labtool.diagnosis.discovery.hosts import ClusterHost, url_hosts
from labtool.diagnosis.root_cause.clues.parsing import mapping
from labtool.diagnosis.root_cause.model import API, BALANCER, DNS, ETCD, PROXY
from labtool.model import Json
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.components import Role, RunsAs, named
from labtool.model.plan.discovered import DiscoveredTopology
from labtool.model.plan.node import Node
from labtool.model.spec import networks
from labtool.model.spec.versions import Versions

# The objects of each plural, by name.
Objects = Mapping[str, Mapping[str, Json]]
_DEFAULT_SERVICES = "10.96.0.0/12"


def build(inventory: str, hosts: dict[Node, ClusterHost], objects: Objects) -> DiscoveredTopology:
    """Return the topology. `objects` is empty if the API does not respond."""
    masters = {node: host for node, host in hosts.items() if node.role is Role.MASTER}
    config = objects.get("configmaps", {}).get("kubeadm-config", {}).get("data", {})
    stored = mapping(config.get("ClusterConfiguration", ""))
    networking, services = stored.get("networking") or {}, _service_cidr(masters.values())
    cluster_ips = {n: s["spec"].get("clusterIP") for n, s in objects.get("services", {}).items()}
    api_address = cluster_ips.get("kubernetes") or networks.host_address(services, 1)
    endpoint, cni = _endpoint(stored, hosts), _cni(hosts.values(), objects)
    manifests = " ".join(h.facts.get("manifests", {}).get(API, "") for h in masters.values())
    versions: dict[str, Any] = {field.name: "" for field in fields(Versions)} | {
        "kubernetes": _most_common(re.findall(r"apiserver\S*:(v[\d.]+)", manifests)) or "unknown",
        "checksums": {},
    }
    kubelets = (mapping(host.facts.get("kubelet", "")) for host in hosts.values())
    return DiscoveredTopology(
        name=inventory,
        spec={
            "provider": "ssh",
            "ssh": {"inventory": inventory, "api": endpoint},
            "patience": 2,
            "cni": cni,
            "workloads": _workloads(cni, objects),
            "etcd_members": _etcd_members(hosts),
            "nodes": {node.name: {"runtime": host.runtime.name} for node, host in hosts.items()},
            "units": {node.name: _units(node, host) for node, host in hosts.items()},
            "flags": {node.name: host.flags for node, host in hosts.items()},
        },
        versions=Versions(**versions),
        nodes=tuple(hosts),
        subnet="",
        gateway="",
        pod_cidr=networking.get("podSubnet") or services,  # only its IP families matter then
        service_cidr=services,
        api_service_address=api_address,
        dns_address=cluster_ips.get("kube-dns")
        or cluster_ips.get(DNS)
        or networks.host_address(services, 10),
        domain=networking.get("dnsDomain")
        or _most_common(str(config.get("clusterDomain", "")) for config in kubelets),
        endpoint=endpoint,
        api_port=0,
        api_sans=(api_address, *url_hosts(f"https://{endpoint}")),
        cgroup_version=0,
        nameservers=(),
    )


def _most_common(values: Iterable[str]) -> str:
    return "".join(value for value, _ in Counter(filter(None, values)).most_common(1))


def _service_cidr(masters: Iterable[ClusterHost]) -> str:
    cidrs = _most_common(host.flags[API].get("service-cluster-ip-range", "") for host in masters)
    with suppress(ValueError, IndexError):
        networks.host_address(cidr := networks.parts(cidrs)[0], 10)
        return cidr
    return _DEFAULT_SERVICES


def _endpoint(stored: Json, hosts: dict[Node, ClusterHost]) -> str:
    """Return the API's `host:port`. Without a configured one, that is the only API server's."""
    node, host = next(item for item in hosts.items() if item[0].role is Role.MASTER)
    port = host.api_server.rpartition(":")[2]
    urls = [u for h in hosts.values() for own in h.facts.get("servers", {}).values() for u in own]
    # A single edited kubeconfig must not direct requests to another host.
    in_use = _most_common(
        url.partition("://")[2].rstrip("/") for url in urls if urls.count(url) > 1
    )
    endpoint = str(stored.get("controlPlaneEndpoint", "") if stored else in_use)
    parts = re.fullmatch(r"([\w.-]+|\[[\da-fA-F:]+\])(?::([1-5]?\d{1,4}|6[0-4]\d{3}))?", endpoint)
    return f"{parts[1]}:{parts[2] or port}" if parts else f"{node.url_host}:{port}"


def _cni(hosts: Iterable[ClusterHost], objects: Objects) -> str:
    """Name the CNI plugin by its DaemonSet or, if that is gone, by its configuration file."""
    first_file = _most_common(name for host in hosts for name in host.facts.get("cni", ())[:1])
    running = [
        name
        for name, network in NETWORKS.items()
        for component in network.components[:1]
        if component.where.rpartition("/")[2] in objects.get("daemonsets", {})
    ]
    renamed = " ".join(objects.get("daemonsets", ()))
    configured = [name for name in NETWORKS if name in first_file and name not in renamed]
    return next(iter(running + configured), "none")


def _workloads(cni: str, objects: Objects) -> dict[str, str]:
    """Locate the components that run as workloads. kube-proxy and CoreDNS are optional."""
    workloads = {}
    for name in filter(None, (PROXY, NETWORKS[cni].component, DNS)) if objects else ():
        namespace, kind, workload = named(name, Role.WORKER).where.split("/")
        expected = {PROXY: NETWORKS[cni].needs_kube_proxy, DNS: DNS in objects["configmaps"]}
        is_required = expected.get(name, True)
        if obj := objects[f"{kind}s"].get(workload):
            namespace = obj["metadata"]["namespace"]
            # A node selector that matches no node is the documented way to disable kube-proxy.
            is_required |= obj["status"].get("desiredNumberScheduled") != 0
        if is_required:
            workloads[name] = f"{namespace}/{kind}/{workload}"
    for name in (c.name for c in NETWORKS[cni].components if c.runs_as is RunsAs.DEPLOYMENT):
        if obj := objects.get("deployments", {}).get(name):
            workloads[name] = f"{obj['metadata']['namespace']}/deployment/{name}"
    return workloads


def _etcd_members(hosts: dict[Node, ClusterHost]) -> list[str]:
    servers = _most_common(host.flags[API].get("etcd-servers", "") for host in hosts.values())
    is_stacked = servers and all(map(networks.is_loopback, url_hosts(servers)))
    return [
        node.name
        for node, host in hosts.items()
        if Role.ETCD in host.roles
        or (host.runs(ETCD) and node.role is not Role.WORKER)
        or (is_stacked and node.role is Role.MASTER)
    ]


def _units(node: Node, host: ClusterHost) -> list[str]:
    units = set(host.facts.get("units", ())) - set(host.facts.get("manifests", ()))
    if node.role is not Role.LOAD_BALANCER and Role.LOAD_BALANCER not in host.roles:
        units.discard(BALANCER)  # it may serve something else
    return sorted(units)
