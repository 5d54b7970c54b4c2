"""Finds the files that each host uses, and whether it reaches the API through a local address."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress

from labtool.diagnosis.discovery.hosts import ClusterHost
from labtool.diagnosis.facts.manifests import mappings, read_manifest
from labtool.diagnosis.facts.model import API, ETCD, KUBELET
from labtool.diagnosis.facts.parsing import InvalidFileError
from labtool.model.plan.components import CLUSTER, Role
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import PROXY_PODS, LocalProxy, NodeLayout
from labtool.model.spec.networks import is_loopback
from labtool.node_scripts.proxy_config import DEFAULT_CONFIGS, addresses

_LOCAL_SERVER = re.compile(r"https://(?:localhost|127\.0\.0\.1|\[::1\]):(\d{1,5})/?")
_KUBESPRAY_KUBELET_CONFIG = "/etc/kubernetes/kubelet-config.yaml"
_KUBESPRAY_ETCD_ENVIRONMENT = "/etc/etcd.env"


def find_layout(host: ClusterHost, hosts: Sequence[ClusterHost], local_api: str) -> NodeLayout:
    """Return the paths that the units and processes of one of the hosts name."""
    default = NodeLayout()
    etcd_environment = host.unit_command(ETCD).get("environment_files", [])
    by_kubespray = bool(host.facts.get("kubespray"))
    if _KUBESPRAY_ETCD_ENVIRONMENT in etcd_environment:  # other installers use that path too
        by_kubespray = any(other.facts.get("kubespray") for other in hosts)
    usual_config = _KUBESPRAY_KUBELET_CONFIG if by_kubespray else default.kubelet_config
    kubelet_environment = host.unit_command(KUBELET).get("environment_files")
    return NodeLayout(
        kubelet_config=_kubelet_path(host, hosts, "config") or usual_config,
        kubelet_config_dir=_kubelet_path(host, hosts, "config-dir") or default.kubelet_config_dir,
        kubelet_kubeconfig=_kubelet_path(host, hosts, "kubeconfig") or default.kubelet_kubeconfig,
        kubelet_environment=kubelet_environment or list(default.kubelet_environment),
        etcd_environment=etcd_environment,
        kubeadm_config=host.facts.get("kubeadm_config", "") if by_kubespray else "",
        by_kubespray=by_kubespray,
        local_api=local_api,
        kube_vip=host.facts.get("kube_vip", ""),
    )


def _kubelet_path(host: ClusterHost, hosts: Sequence[ClusterHost], flag: str) -> str:
    """Return the path in a flag. If it exists on no host, the flag is wrong, and is ignored."""
    path = host.flags[KUBELET].get(flag, "")
    exists = any(path in other.facts.get("kubelet_paths", ()) for other in hosts)
    return path.rstrip("/") if exists else ""


def local_apis(
    hosts: dict[Node, ClusterHost], proxies: dict[str, LocalProxy], endpoint: str
) -> dict[str, str]:
    """Return the `host:port` of the API for each node that does not depend on the endpoint.

    Without a load balancer, Kubespray names one control-plane node as the endpoint, only for joins.
    """
    servers = {name: f"localhost:{proxy.port}" for name, proxy in proxies.items()}
    masters = {node: host for node, host in hosts.items() if node.role is Role.MASTER}
    own_addresses = {"127.0.0.1", "localhost", *(node.url_host for node in masters)}
    if endpoint.rpartition(":")[0] in own_addresses:
        for node, host in masters.items():
            if proxies or host.facts.get("kubespray"):
                servers[node.name] = host.api_server.replace("127.0.0.1", node.url_host)
    return servers


def serving_api(hosts: dict[Node, ClusterHost], local: dict[str, str], endpoint: str) -> str:
    """Return the endpoint, or a running API server if the endpoint is down and no node needs it."""
    inspected = {node: host for node, host in hosts.items() if host.facts and node.role in CLUSTER}
    if any(node.name not in local for node in inspected):
        return endpoint
    running = [local[n.name] for n, h in inspected.items() if API in h.facts.get("running", ())]
    return endpoint if endpoint in running else next(iter(running), endpoint)


def find_proxies(hosts: dict[Node, ClusterHost]) -> dict[str, LocalProxy]:
    """Return the static pod through which each node reaches the API servers, if it has one."""
    masters = {node.address for node in hosts if node.role is Role.MASTER}
    proxies = {}
    for node, host in hosts.items():
        if node.role in CLUSTER and (proxy := _proxy(node, host, masters)):
            proxies[node.name] = proxy
    return proxies


def _proxy(node: Node, host: ClusterHost, masters: set[str]) -> LocalProxy | None:
    """Either the kubelet's server or the proxy's configuration may be the one that is broken."""
    server = _LOCAL_SERVER.fullmatch("".join(host.facts.get("servers", {}).get("kubelet.conf", ())))
    kubelet_ports = [int(server[1])] if server and node.role is Role.WORKER else []
    candidates = list(_proxy_pods(host))
    if kubelet_ports and host.facts.get("kubespray"):
        candidates += _kubespray_proxies(host)
    without_routes = []
    for name, process, manifest, config in candidates:
        text = host.facts["proxy_configs"].get(config, "")
        listeners = addresses(text, "listen", "bind")
        ports = [port for address, port in listeners if is_loopback(address)]
        if ports and masters.intersection(address for address, _ in addresses(text, "server")):
            port = next((port for port in kubelet_ports if port in ports), ports[0])
            others = sorted({number for _, number in listeners} - {port})
            return LocalProxy(name, process, manifest, config, port, others)
        without_routes += [
            LocalProxy(name, process, manifest, config, p, []) for p in kubelet_ports
        ]
    return next(iter(without_routes), None)


def _proxy_pods(host: ClusterHost) -> Iterator[tuple[str, str, str, str]]:
    """Yield the name, process, manifest and configuration of each nginx or HAProxy pod."""
    for path, text in host.facts.get("proxy_manifests", {}).items():
        with suppress(InvalidFileError, LookupError, TypeError):
            manifest = read_manifest(path, text)
            spec, image = manifest.pod["spec"], manifest.containers[0]["image"]
            mounted = [str(volume["hostPath"]["path"]) for volume in mappings(spec, "volumes")]
            for process, default in DEFAULT_CONFIGS.items():
                is_named = re.fullmatch(r"[a-z0-9-]+", manifest.name)
                if is_named and spec["hostNetwork"] and process in f"{image} {manifest.name}":
                    yield manifest.name, process, path, _config_path(host, mounted, default)


def _config_path(host: ClusterHost, mounted: list[str], default: str) -> str:
    """Return a proxy's configuration file, which is mounted by itself or with its directory."""
    name = posixpath.basename(default)
    paths = [path if path.endswith(name) else posixpath.join(path, name) for path in mounted]
    return next((path for path in paths if path in host.facts["proxy_configs"]), paths[0])


def _kubespray_proxies(host: ClusterHost) -> Iterator[tuple[str, str, str, str]]:
    """Like `_proxy_pods`, for a pod whose manifest is missing or invalid."""
    for process, config in DEFAULT_CONFIGS.items():
        if config in host.facts["proxy_configs"] and process not in host.facts["units"]:
            name = PROXY_PODS[process]
            yield name, process, f"/etc/kubernetes/manifests/{name}.yml", config
