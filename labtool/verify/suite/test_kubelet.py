"""Checks each kubelet's unit, configuration, authentication, Node status and static pods."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from testinfra.host import Host

from labtool.clients.kube.workloads import is_ready
from labtool.clients.nodes.probe_job import KUBELET_CA, RETRY_UNTIL_OK, command, web
from labtool.diagnosis.facts.model import Kind, Part
from labtool.diagnosis.facts.upstream_errors import NO_NETWORK
from labtool.model import Json
from labtool.model.pki import x509_info
from labtool.model.plan.components import KUBELET_PORT, RunsAs
from labtool.model.plan.skew import is_patch
from labtool.verify import configuration
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.model import POD_NETWORK, cluster, expect, masters
from labtool.verify.node import cert_checks
from labtool.verify.node.http_assertions import (
    expect_ok,
    expect_response,
    expect_status,
    is_ok,
)
from labtool.verify.node.inspection import (
    expect_service,
    flags,
    kubelet_config,
)
from labtool.verify.node.node_jobs import CLIENT_CERT_JOB, KUBELET_CERT, own_node_job
from labtool.verify.node.node_view import NodeView
from labtool.verify.waits import age_seconds, wait, wait_for

DNS_PORT = 53
LEASE_CREATION_SECONDS = 10.0  # a re-registering kubelet retries at least every 7 s
LEASE_SECONDS = 40.0  # the smallest upstream default of node-monitor-grace-period

kubelet_check = partial(check, component="kubelet", on=cluster)


@kubelet_check(
    "KUBELET-UNIT", "kubelet.service is running and enabled, with kubeadm's drop-in", presence=True
)
def test_unit(host: Host, node: NodeView) -> None:
    expect_service(node, "kubelet")
    drop_ins = host.service("kubelet").systemd_properties.get("DropInPaths", "")
    expect(
        "/10-kubeadm.conf" in drop_ins,
        f"kubelet.service on {node.name} has no 10-kubeadm.conf",
        tried="systemctl show kubelet",
        got=drop_ins,
    )


@kubelet_check(
    "KUBELET-FLAGS",
    "the kubelet runs with --config and --kubeconfig, and kubeadm's flags file exists",
)
def test_flags(node: NodeView) -> None:
    actual = flags(node, "kubelet")
    for flag in ("--config", "--kubeconfig"):
        expect(
            flag in actual,
            f"the kubelet on {node.name} runs without {flag}",
            tried="read the process arguments",
            got=" ".join(actual),
        )
    node.file("/var/lib/kubelet/kubeadm-flags.env")  # raises if it is missing


@kubelet_check(
    "KUBELET-HEALTHZ",
    "the kubelet's /healthz returns 200",
    health=True,
    probe_jobs=lambda node: {
        "kubelet_healthz": web(f"{node.url(10248)}/healthz", **RETRY_UNTIL_OK)
    },
)
def test_healthz(node: NodeView) -> None:
    expect_ok(node["kubelet_healthz"], f"{node.url(10248)}/healthz", f"kubelet on {node.name}")


@kubelet_check(
    "KUBELET-ANONYMOUS",
    "the kubelet API returns 401 to anonymous clients",
    probe_jobs=lambda node: {"kubelet_anonymous": web(f"{node.url(KUBELET_PORT)}/pods")},
)
def test_anonymous(node: NodeView) -> None:
    url = f"{node.url(KUBELET_PORT)}/pods"
    expect_status(node["kubelet_anonymous"], {401}, url, f"the kubelet on {node.name}")


@kubelet_check(
    "KUBELET-SERVING-CERT",
    "the kubelet serving certificate is signed by the cluster CA and covers the node name and IP",
    probe_jobs=lambda node: {
        "kubelet_by_address": web(f"{node.url(KUBELET_PORT)}/healthz", ca=KUBELET_CA),
        "kubelet_by_name": web(f"{node.url(KUBELET_PORT)}/healthz", ca=KUBELET_CA, name=node.name),
    },
)
def test_serving_cert(node: NodeView) -> None:
    for key, name in (("kubelet_by_address", node.address), ("kubelet_by_name", node.name)):
        response = node[key]
        expect_response(
            response.get("tls") and response.get("certificate"),
            f"the kubelet's certificate on {node.name} is not valid for {name}",
            tried=f"a TLS handshake with {node.url(KUBELET_PORT)} as {name}, trusting {KUBELET_CA}",
            got=response,
        )


@kubelet_check(
    "KUBELET-ROTATION",
    "kubelet client certificate rotation is enabled",
    probe_jobs=lambda node: CLIENT_CERT_JOB | own_node_job(node),
)
def test_rotation(node: NodeView) -> None:
    config = kubelet_config(node)
    expect(
        config.get("rotateCertificates") is True,
        "rotateCertificates is not enabled",
        tried="cat /var/lib/kubelet/config.yaml",
        got=config.get("rotateCertificates"),
    )
    expect(
        node.file(KUBELET_CERT).is_symlink,
        f"{KUBELET_CERT} is not a symlink to the current certificate",
    )
    certificate = cert_checks.load(node.output("client_cert"))
    expect(
        x509_info.common_name(certificate) == f"system:node:{node.name}"
        and x509_info.organisation(certificate) == "system:nodes",
        f"the kubelet's client certificate is not for system:node:{node.name}",
        tried=f"openssl x509 -subject -in {KUBELET_CERT}",
        got=certificate.subject.rfc4514_string(),
    )
    expect_response(
        is_ok(node["own_node"]),
        f"{node.name} cannot read its Node object with the kubelet client certificate",
        tried=f"GET /api/v1/nodes/{node.name} with {KUBELET_CERT}",
        got=node["own_node"],
    )


@kubelet_check(
    "KUBELET-CONFIG",
    "the running kubelet has working DNS and static pod settings, and restricts access to its API",
)
def test_config(node: NodeView, api: CheckApi) -> None:
    config = api.get(f"/api/v1/nodes/{node.name}/proxy/configz")["kubeletconfig"]
    topology = node.topology
    flag = partial(configuration.flag, topology, "kubelet")
    expected: dict[str, Any] = {"clusterDomain": flag("cluster-domain", topology.domain)}
    servers = flag("cluster-dns", topology.dns_address).split(",")
    first = (config.get("clusterDNS") or [""])[0]
    # Any DNS server of the cluster is acceptable. Otherwise the comparison below must fail.
    if first not in servers and not _is_dns_server(api, first):
        expected["clusterDNS"] = servers
    if node.is_master:
        expected["staticPodPath"] = "/etc/kubernetes/manifests"
    for name, value in expected.items():
        expect(
            config.get(name) in (value, f"{value}/"),
            f"the kubelet on {node.name} runs with {name}={config.get(name)}, not {value}",
            tried=f"GET /api/v1/nodes/{node.name}/proxy/configz",
            got=config.get(name),
        )
    _expect_restricted_api(node, config)


def _expect_restricted_api(node: NodeView, config: Json) -> None:
    """Fail if the kubelet's API is more open than the lab's configuration asks for."""
    topology = node.topology
    flag = partial(configuration.flag, topology, "kubelet")
    anonymous = config["authentication"]["anonymous"]["enabled"]
    expect(
        not anonymous or flag("anonymous-auth") == "true",
        "the kubelet allows anonymous requests",
        got=anonymous,
    )
    planned = topology.spec.kubelet_config.get("authorization", {}).get("mode", "")
    expect(
        config["authorization"]["mode"] in {"Webhook", flag("authorization-mode", planned)},
        f"the kubelet on {node.name} authorizes every request (AlwaysAllow)",
        got=config["authorization"]["mode"],
    )


def _is_dns_server(api: CheckApi, address: str) -> bool:
    """Return whether an address is that of a node-local cache or of a Service with port 53."""
    if address.startswith("169.254."):
        return True
    for service in api.items("/api/v1/services"):
        ports = [port["port"] for port in service["spec"].get("ports", ())]
        if address in service["spec"].get("clusterIPs", ()) and DNS_PORT in ports:
            return True
    return False


@kubelet_check("KUBELET-NODE", "the Node is Ready and has the expected IP and version")
def test_node(node: NodeView, api: CheckApi) -> None:
    node_object = api.get(f"/api/v1/nodes/{node.name}")
    status = node_object["status"]
    ready: Json = next((c for c in status["conditions"] if c["type"] == "Ready"), {})
    if node.topology.pod_network:  # without a CNI plugin, nodes never become Ready
        no_network = NO_NETWORK.search(ready.get("message", ""))
        expect(
            ready.get("status") == "True",
            f"node {node.name} is not Ready",
            tried=f"GET /api/v1/nodes/{node.name}",
            got=ready.get("message"),
            subject=Part(POD_NETWORK, node.name) if no_network else None,
        )
    addresses = [a["address"] for a in status["addresses"] if a["type"] == "InternalIP"]
    expect(
        addresses == list(node.node.addresses),
        f"node {node.name} has InternalIP {addresses}, not {', '.join(node.node.addresses)}",
        tried=f"GET /api/v1/nodes/{node.name}",
        got=status["addresses"],
    )
    version = status["nodeInfo"]["kubeletVersion"]
    expected = node.topology.versions.kubernetes
    expect(
        is_patch(version, expected),
        f"the kubelet on {node.name} is {version}, not {expected}",
        got=version,
    )


@kubelet_check("KUBELET-LEASE", "the kubelet renews its node Lease")
def test_lease(node: NodeView, api: CheckApi) -> None:
    path = f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node.name}"
    lease = wait(
        f"Lease {node.name} exists in kube-node-lease",
        lambda: api.find(path),
        seconds=LEASE_CREATION_SECONDS,
    )
    duration = max(
        LEASE_SECONDS * node.topology.patience, lease["spec"].get("leaseDurationSeconds", 0)
    )
    age = age_seconds(lease["spec"]["renewTime"])
    expect(
        age < duration,
        f"the last heartbeat of {node.name} is {age:.0f} s old",
        tried=f"GET leases/{node.name} in kube-node-lease",
        got=lease["spec"]["renewTime"],
    )


@kubelet_check(
    "KUBELET-STATIC-PODS",
    "every control-plane static pod is running and its mirror pod is Ready",
    on=masters,
    probe_jobs={"cri_containers": command("crictl", "ps", "-o", "json")},
)
def test_static_pods(node: NodeView, api: CheckApi) -> None:
    running = {
        c["metadata"]["name"]
        for c in node.json("cri_containers")["containers"]
        if c["state"] == "CONTAINER_RUNNING"
    }
    components = node.topology.components(node.node)
    for name, manifest in ((c.name, c.where) for c in components if c.runs_as is RunsAs.STATIC_POD):
        node.file(manifest, name)  # raises if it is missing
        expect(
            name in running,
            f"container {name} is not running on {node.name}",
            tried="crictl ps",
            got=", ".join(sorted(running)),
            kind=Kind.ABSENT,
            subject=Part(name, node.name),
        )
        _expect_mirror(api, f"{name}-{node.name}")


def _expect_mirror(api: CheckApi, name: str) -> None:
    """Wait for a static pod's mirror pod, which the kubelet syncs within 15 s."""
    pod = wait_for(
        f"static pod {name} is Ready",
        lambda: api.find(f"/api/v1/namespaces/kube-system/pods/{name}") or {},
        is_ready,
        seconds=20,
        show=lambda pod: json.dumps(pod.get("status", "mirror pod not found"))[:600],
    )
    source = pod["metadata"]["annotations"].get("kubernetes.io/config.source")
    expect(source == "file", f"pod {name} is not a static pod", got=source)
