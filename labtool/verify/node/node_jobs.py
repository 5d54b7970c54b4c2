"""Lists the commands and HTTP requests that `labtool verify` runs on each node, by node role.

Each is a job: a dict for the probe script (probe.py), which runs a node's jobs in one
batch. A check reads a job's result by its key, as in `node["readyz"]`, and can declare further
jobs.

`web` builds an HTTP request and `command` a command. `limit` is the maximum number of bytes to
read, `name` is the TLS server name, and `until_ok` retries a command for that many seconds.
"""

from __future__ import annotations

import json
import uuid

from labtool.clients.nodes.probe_job import (
    ADMIN,
    BUILD_INFO,
    KUBELET_CA,
    PKI,
    RETRY_UNTIL_OK,
    RETRY_UNTIL_REACHED,
    Jobs,
    command,
    web,
)
from labtool.model.plan.components import KUBELET_PORT, Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.plan.urls import url, url_host
from labtool.model.spec.networks import in_url
from labtool.verify import check_registry
from labtool.verify.configuration import audit_log
from labtool.verify.model import is_master
from labtool.verify.node.balancer_jobs import balancer_jobs
from labtool.verify.node.etcd_jobs import etcd_jobs, foreign_ca_jobs, members_tested_from
from labtool.verify.node.tools_jobs import tools_jobs

KUBELET_CERT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
KUBECONFIG_FILES = [
    f"/etc/kubernetes/{name}.conf"
    for name in (
        "admin",
        "super-admin",
        "controller-manager",
        "scheduler",
        "kubelet",
        "bootstrap-kubelet",
    )
]
# Searches the audit log ($1) for a string ($0). It reads the log through the API server's own root
# directory, because the file may have a different path on the node.
_GREP_LOG = 'grep -F "$0" "/proc/$(pidof -s kube-apiserver)/root$1"'
# A unique object name that identifies this run's request in the audit log.
AUDIT_MARK = f"labtool-verify-{uuid.uuid4().hex[:12]}"


def jobs(topology: Topology, node: Node) -> Jobs:
    """Return all probe jobs for a node."""
    result = _host_jobs(topology, node) | check_registry.declared_jobs(topology, node)
    # `api_proxies` are the nodes that run HAProxy.
    if node in topology.api_proxies:
        result |= balancer_jobs(topology)
    if node.role is Role.LOAD_BALANCER:
        return result
    if node in topology.etcd_members:
        result |= etcd_jobs(topology, node)
    if node.role is Role.ETCD:
        return result | _key_jobs()
    result |= _kubernetes_node_jobs(topology, node)
    if node.role is Role.MASTER:
        result |= _api_jobs(topology, node) | _control_plane_jobs(topology, node)
        for member in members_tested_from(topology, node):
            result |= foreign_ca_jobs(topology, member)
    return result


def _host_jobs(topology: Topology, node: Node) -> Jobs:
    result: Jobs = {"clock": {"kind": "clock"}}
    for port in (p for component in topology.components(node) for p in component.ports):
        if port.number and port.protocol == "tcp":
            address = url_host(topology, node, port)
            result[f"port:{port.number}"] = {
                "kind": "port",
                "address": address,
                "port": port.number,
            }
    return result


def _kubernetes_node_jobs(topology: Topology, node: Node) -> Jobs:
    kubelet = url(topology, node, KUBELET_PORT)
    return {
        **_key_jobs(),
        **_runtime_jobs(),
        **_identity_jobs(topology, node),
        **tools_jobs(topology),
        "device": command("ip", "-j", "address", "show", "to", node.address),
        **{
            f"vxlan:{family}": command("ip", "-j", "-d", "link", "show", name)
            for family, name in topology.cni.devices.items()
            if family in topology.families
        },
        **{
            f"ready:{component.name}": web(topology.health(component, node), **RETRY_UNTIL_OK)
            for component in topology.cni.components
            if component.health
        },
        "kubelet_healthz": web(f"{url(topology, node, 10248)}/healthz", **RETRY_UNTIL_OK),
        "kubelet_anonymous": web(f"{kubelet}/pods"),
        "kubelet_by_address": web(f"{kubelet}/healthz", ca=KUBELET_CA),
        "kubelet_by_name": web(f"{kubelet}/healthz", ca=KUBELET_CA, name=node.name),
        "kubelet_version": command("sh", "-c", 'exec "/proc/$(pidof -s kubelet)/exe" --version'),
        "endpoint": web(
            f"https://{topology.endpoint}/readyz", ca=KUBELET_CA, **RETRY_UNTIL_REACHED
        ),
        **(_proxy_jobs(topology, node) if topology.spec.get("proxy_mode") != "none" else {}),
    }


def _proxy_jobs(topology: Topology, node: Node) -> Jobs:
    metrics, healthz = url(topology, node, 10249), url(topology, node, 10256)
    service = in_url(topology.api_service_address)
    return {
        "proxy_build": web(f"{metrics}/metrics", **BUILD_INFO),
        "proxy_mode": web(f"{metrics}/proxyMode", **RETRY_UNTIL_OK),
        "proxy_healthz": web(f"{healthz}/healthz", **RETRY_UNTIL_OK),
        "service_address": web(
            f"https://{service}:443/readyz",
            ca=KUBELET_CA,
            name="kubernetes.default.svc",
            **RETRY_UNTIL_REACHED,
        ),
    }


def _identity_jobs(topology: Topology, node: Node) -> Jobs:
    """Return jobs that test what the kubelet's client certificate is allowed to do."""
    # A control-plane node uses its own API server, so that a broken load balancer has no effect.
    api = f"https://{f'{node.url_host}:6443' if is_master(node) else topology.endpoint}"
    as_node = {"cert": KUBELET_CERT, "ca": KUBELET_CA}
    patch = {"method": "PATCH", "headers": {"Content-Type": "application/merge-patch+json"}}
    label = json.dumps({"metadata": {"labels": {"node-restriction.kubernetes.io/labtool": "x"}}})
    other = next((n.name for n in topology.cluster_nodes if n.name != node.name), "")
    return {
        "client_cert": command("openssl", "x509", "-in", KUBELET_CERT),
        # NodeRestriction must reject a reserved label on this node, and any change to another node.
        "restricted_own": web(
            f"{api}/api/v1/nodes/{node.name}?dryRun=All", body=label, **patch, **as_node
        ),
        "restricted_other": web(
            f"{api}/api/v1/nodes/{other or 'nobody'}?dryRun=All",
            body=json.dumps({"metadata": {"labels": {"labtool": "x"}}}),
            **patch,
            **as_node,
        ),
        "own_node": web(f"{api}/api/v1/nodes/{node.name}", limit=200, **as_node, **RETRY_UNTIL_OK),
    }


def _key_jobs() -> Jobs:
    """Return the jobs that must run on the node because they read private keys."""
    certificates = [f"{PKI}/**/*.crt", "/var/lib/kubelet/pki/*.crt"]
    return {
        "key_pairs": {"kind": "key_pairs", "paths": certificates},
        "kubeconfigs": {"kind": "kubeconfigs", "paths": KUBECONFIG_FILES},
    }


def _runtime_jobs() -> Jobs:
    return {
        "cri_info": command("crictl", "info"),
        "cri_version": command("crictl", "version"),
        "cri_containers": command("crictl", "ps", "-o", "json"),
    }


def _api_jobs(topology: Topology, node: Node) -> Jobs:
    base, loopback = f"https://{node.url_host}:6443", in_url(topology.loopback)
    admin = {"ca": KUBELET_CA, **ADMIN}
    review = json.dumps({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"})
    as_remote_user = {
        "method": "POST",
        "body": review,
        "headers": {"Content-Type": "application/json", "X-Remote-User": "labtool-verify"},
    }
    marker_url = f"{base}/api/v1/namespaces/default/configmaps/{AUDIT_MARK}-{node.name}"
    audit_log_path = audit_log(topology)
    audit_steps = [
        web(marker_url, method="DELETE", **admin),
        command("sh", "-c", _GREP_LOG, f"{AUDIT_MARK}-{node.name}", audit_log_path, until_ok=4),
    ]
    return {
        "readyz": web(f"{base}/readyz?verbose", **admin, **RETRY_UNTIL_OK),
        "livez": web(f"{base}/livez?verbose", **admin, **RETRY_UNTIL_OK),
        "api_version": web(f"{base}/version", **admin),
        # The metrics are several megabytes, and grow with each resource type.
        "metrics": web(
            f"{base}/metrics", lines="apiserver_request_total", limit=50_000_000, timeout=6, **admin
        ),
        "metrics_anonymous": web(f"{base}/metrics", ca=KUBELET_CA),
        "api_anonymous": web(f"{base}/api/v1/namespaces/kube-system/secrets", ca=KUBELET_CA),
        "api_anonymous_readyz": web(f"{base}/readyz", ca=KUBELET_CA, **RETRY_UNTIL_REACHED),
        "api_loopback": web(f"https://{loopback}:6443/readyz", ca=KUBELET_CA, name="kubernetes"),
        "front_proxy": web(
            f"{base}/apis/authentication.k8s.io/v1/selfsubjectreviews",
            ca=KUBELET_CA,
            cert=f"{PKI}/front-proxy-client.crt",
            key=f"{PKI}/front-proxy-client.key",
            **as_remote_user,
        ),
        # The same X-Remote-User header from a client that is not the front proxy.
        "front_proxy_imposter": web(
            f"{base}/apis/authentication.k8s.io/v1/selfsubjectreviews", **admin, **as_remote_user
        ),
        # Send a request, then find it in the audit log.
        **({"own_call": {"kind": "steps", "steps": audit_steps}} if audit_log_path else {}),
        "api_to_etcd": command("ss", "-Hntp", "state", "established", etcd_filter(topology)),
    }


def etcd_filter(topology: Topology) -> str:
    """Return the `ss` filter for connections to the etcd servers of an API server."""
    ports = {server.rstrip("/").rpartition(":")[2] for server in topology.etcd_servers}
    return " or ".join(f"dport = :{port}" for port in sorted(ports))


def _control_plane_jobs(topology: Topology, node: Node) -> Jobs:
    scheduler, manager = url(topology, node, 10259), url(topology, node, 10257)
    return {
        "scheduler_healthz": web(f"{scheduler}/healthz", **RETRY_UNTIL_OK),
        "scheduler_metrics": web(f"{scheduler}/metrics"),
        "scheduler_build": web(f"{scheduler}/metrics", **ADMIN, **BUILD_INFO),
        "kcm_build": web(f"{manager}/metrics", **ADMIN, **BUILD_INFO),
        "kubectl_version": command(
            "kubectl", "version", "--client", "-o", "json", env={"KUBECONFIG": "/dev/null"}
        ),
        "kcm_healthz": web(f"{manager}/healthz", **RETRY_UNTIL_OK),
        "kcm_metrics": web(f"{manager}/metrics"),
        "kubeadm_certs": command("kubeadm", "certs", "check-expiration", timeout=20),
    }
