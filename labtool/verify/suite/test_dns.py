"""Checks that every node's pods resolve Service and pod names, and that every replica works.

`cluster.off` lists the stopped nodes.
"""

from __future__ import annotations

import re
import shlex
import time
from functools import partial

from labtool.clients.kube.workloads import is_ready, should_run
from labtool.diagnosis.facts.model import Kind
from labtool.diagnosis.facts.upstream_errors import response_kind
from labtool.model import Json
from labtool.model.spec import networks
from labtool.model.spec.networks import IPV4, IPV6
from labtool.verify import configuration
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import cluster, expect, once, per_family, with_pods
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.resources.objects import NAMESPACE, pod_on
from labtool.verify.waits import wait_for

QUICK_SECONDS = 2.0
LABEL = "labelSelector=k8s-app%3Dkube-dns"
PODS = f"/api/v1/namespaces/kube-system/pods?{LABEL}"

dns_check = partial(check, component="coredns", uses=["probes"])


def parse_nslookup(text: str) -> list[str]:
    """Return the addresses in nslookup's output, excluding the server's own."""
    _, _, after = text.partition("\n\n")
    # `Address: 10.96.0.1`, or `Address 1: fd00::1`
    return re.findall(r"^Address(?: \d+)?:\s+([\da-f.:]*[.:][\da-f]+)\s*$", after, re.MULTILINE)


def nslookup_command(name: str, family: str, server: str = "") -> str:
    """Return the shell command that looks up a name's addresses in one family."""
    record = {IPV4: "a", IPV6: "aaaa"}[family]
    return f"nslookup -type={record} {shlex.quote(name)} {server}".strip()


def expect_live_endpoints(cluster: Cluster) -> None:
    """Fail immediately if DNS queries are still routed to a stopped node, to avoid timeouts."""
    if not cluster.off:
        return
    for pod in filter(is_ready, _replicas(cluster.api)):
        node = pod["spec"]["nodeName"]
        message = f"the DNS Service still routes to a pod on {node}, which is off"
        cluster.expect_running(node, message, got=pod["metadata"]["name"])


def _lookup(cluster: Cluster, pod: str, name: str, family: str, server: str = "") -> str:
    line = nslookup_command(name, family, server)
    out, error = cluster.shell(pod, line)
    return out if not error else f"{out}\n{error}"


def _expect_resolves(
    cluster: Cluster, pod: str, name: str, expected: str, server: str = ""
) -> None:
    expect_live_endpoints(cluster)
    output = wait_for(
        f"{name} resolves in pod {pod}",
        lambda: _lookup(cluster, pod, name, networks.family(expected), server),
        parse_nslookup,
        seconds=8,
    )
    addresses = parse_nslookup(output)
    expect(
        expected in addresses,
        f"{name} resolves to {', '.join(addresses)} in pod {pod}, not to {expected}",
        tried=f"nslookup {name} in pod {pod}",
        got=output,
    )


@dns_check(
    "DNS-SERVICE",
    "a pod on the node resolves a Service by short name and by FQDN",
    on=with_pods(per_family(cluster)),
)
def test_service(node: NodeView, family: str, cluster: Cluster) -> None:
    pod = pod_on("probe", node.name)
    domain = cluster.topology.domain
    address = cluster.service_address("probe", family)
    _expect_resolves(cluster, pod, f"probe.{NAMESPACE}.svc.{domain}.", address)
    # The short name needs the search list that the kubelet writes.
    _expect_resolves(cluster, pod, "probe", address)


@dns_check(
    "DNS-POD",
    "a pod's DNS name under a headless Service resolves to the pod IP",
    on=with_pods(per_family(cluster)),
)
def test_pod(node: NodeView, family: str, cluster: Cluster) -> None:
    target = cluster.topology.cluster_nodes[-1].name
    name = f"{pod_on('probe', target)}.pods.{NAMESPACE}.svc.{cluster.topology.domain}."
    expected = cluster.address(pod_on("probe", target), family)
    _expect_resolves(cluster, pod_on("probe", node.name), name, expected)


@dns_check(
    "DNS-API", "kubernetes.default resolves to the ClusterIP of the API", on=with_pods(cluster)
)
def test_api(node: NodeView, cluster: Cluster) -> None:
    name = f"kubernetes.default.svc.{cluster.topology.domain}."
    expected = cluster.topology.api_service_address
    _expect_resolves(cluster, pod_on("probe", node.name), name, expected)


@dns_check("DNS-NODE", "the node can query the DNS Service over UDP", on=with_pods(cluster))
def test_node(node: NodeView, cluster: Cluster) -> None:
    expect_live_endpoints(cluster)
    result = cluster.reachability(node.name, "dns")
    first = cluster.topology.cluster_nodes[0].name
    expect(
        result.get("addresses") == [cluster.address(pod_on("probe", first))],
        f"DNS server {cluster.topology.dns_address} did not return the expected record to "
        f"{node.name}",
        tried=f"a query for probe-{first}.pods.{NAMESPACE} to {cluster.topology.dns_address}",
        got=result.get("error") or result,
        kind=response_kind(result),
    )


@dns_check(
    "DNS-UNKNOWN", "a nonexistent name returns NXDOMAIN without delay", on=with_pods(cluster)
)
def test_unknown(node: NodeView, cluster: Cluster) -> None:
    pod = pod_on("probe", node.name)
    # First show that cluster DNS responds. Any other server would return NXDOMAIN too.
    known = f"kubernetes.default.svc.{cluster.topology.domain}."
    _expect_resolves(cluster, pod, known, cluster.topology.api_service_address)
    name = f"nobody.{NAMESPACE}.svc.{cluster.topology.domain}."

    def timed_lookup() -> tuple[str, float]:
        started_at = time.monotonic()
        text = _lookup(cluster, pod, name, cluster.topology.families[0])
        return text, time.monotonic() - started_at

    wait_for(
        f"{name} returns NXDOMAIN within {QUICK_SECONDS:.0f} s",
        timed_lookup,
        lambda lookup: "NXDOMAIN" in lookup[0] and lookup[1] < QUICK_SECONDS,
        seconds=8,
        show=lambda lookup: f"after {lookup[1]:.1f} s: {lookup[0]}",
    )


@dns_check(
    "DNS-RESOLV",
    "pods are configured with the cluster DNS server and search domains",
    component="kubelet",
    on=with_pods(cluster),
)
def test_resolv(node: NodeView, cluster: Cluster) -> None:
    out, error = cluster.shell(pod_on("probe", node.name), "cat /etc/resolv.conf")
    topology = cluster.topology
    servers = configuration.flag(node.running, "kubelet", "cluster-dns", topology.dns_address)
    domain = configuration.flag(topology, "kubelet", "cluster-domain", topology.domain)
    for expected in (
        *(f"nameserver {server}" for server in servers.split(",")),
        f"{NAMESPACE}.svc.{domain} svc.{domain} {domain}",
    ):
        expect(
            expected in out,
            f"/etc/resolv.conf of a pod on {node.name} does not contain {expected!r}",
            tried="cat /etc/resolv.conf in a pod",
            got=out or error,
        )


@dns_check(
    "DNS-REPLICA", "CoreDNS has at least one pod, and each resolves names", on=with_pods(once)
)
def test_replica(cluster: Cluster) -> None:
    pods = _replicas(cluster.api)
    expect(pods, "expected at least 1 CoreDNS pod, found 0", tried="GET pods k8s-app=kube-dns")
    client = pod_on("probe", cluster.topology.cluster_nodes[0].name)
    name = f"kubernetes.default.svc.{cluster.topology.domain}."
    for pod in pods:
        node = pod["spec"].get("nodeName", "")
        address = pod["status"].get("podIP", "")
        message = f"pod {pod['metadata']['name']} is on {node}, which is off"
        cluster.expect_running(node, message, got=pod["status"].get("phase"))
        expect(
            address,
            f"pod {pod['metadata']['name']} has no IP address",
            got=pod["status"],
            kind=Kind.ABSENT,
        )
        _expect_resolves(cluster, client, name, cluster.topology.api_service_address, address)


def _replicas(api: CheckApi) -> list[Json]:
    return [p for p in api.items(PODS) if should_run(p)]


@check(
    "DNS-LOOP",
    "CoreDNS does not forward to itself, and found no forwarding loop",
    component="coredns",
    on=with_pods(once),
)
def test_loop(api: CheckApi, lab: Lab) -> None:
    path = "/api/v1/namespaces/kube-system/configmaps/coredns"
    corefile = api.get(path)["data"]["Corefile"]
    own = {"127.0.0.1", "::1", lab.topology.dns_address}
    # This captures the servers in `forward . 10.0.0.2 [fd00::2]:53 {`.
    for line in re.findall(r"^\s*forward\s+\S+([^#{\n]*)", corefile, re.MULTILINE):
        upstreams = {server.removesuffix(":53").strip("[]") for server in line.split()}
        expect(
            own.isdisjoint(upstreams), f"CoreDNS forwards to itself:{line.rstrip()}", got=corefile
        )
    for pod in _replicas(api):
        name = pod["metadata"]["name"]
        for status in pod["status"].get("containerStatuses", []):
            crash = status.get("lastState", {}).get("terminated", {}).get("message", "")
            waiting = status.get("state", {}).get("waiting", {}).get("reason", "")
            expect(
                waiting != "CrashLoopBackOff" and "Loop" not in crash,
                f"CoreDNS pod {name} keeps crashing",
                tried=f"GET pods/{name} in kube-system",
                got=crash or waiting,
            )
        text = api.log(pod, "tailLines=50")
        looping = [line for line in text.splitlines() if "Loop (" in line]
        expect(
            not looping, f"CoreDNS pod {name} detected a forwarding loop", got="\n".join(looping)
        )
