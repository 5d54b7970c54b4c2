"""`labtool explain` uses the name server of the pod, such as a NodeLocal DNSCache."""

import json
import os
import subprocess
from types import SimpleNamespace

import pytest

from labtool.diagnosis.workloads import dependencies, network
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.reader import LabReader
from labtool.errors import LabtoolError

CACHE, SERVICE, UPSTREAM = "169.254.25.10", "10.233.0.3", "192.0.2.1"
RESOLVED, SERVFAIL = {"code": 0, "addresses": ["10.233.0.1"]}, {"code": 2, "addresses": []}
TIMEOUT = {"error": "TimeoutError: timed out"}
DNS_PORT = [{"port": 53, "protocol": "UDP"}]
TO_CACHE = {"to": [{"ipBlock": {"cidr": f"{CACHE}/32"}}], "ports": DNS_PORT}
TO_PODS = {"to": [{"namespaceSelector": {}}], "ports": DNS_PORT}
HOST_SEARCHES = ["default.svc.cluster.local", "svc.cluster.local"]


def make(kind, name, namespace, **spec):
    metadata = {"name": name, "namespace": namespace, "uid": name}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}


def pod(name="client", namespace="shop", **spec):
    spec = {"nodeName": "w1", "dnsPolicy": "ClusterFirst", "containers": [], **spec}
    ready = [{"type": "Ready", "status": "True"}]
    status = {"phase": "Running", "podIP": "10.233.64.5", "conditions": ready}
    return make("Pod", name, namespace, **spec) | {"status": status}


class Cluster:
    """A reader of a cluster with a cache, in which each query succeeds by default."""

    def __init__(self):
        dns_pod = pod("coredns", "kube-system")
        dns_pod["metadata"]["labels"] = {"k8s-app": "kube-dns"}
        template = {"spec": {"hostNetwork": True, "containers": [{"args": ["-localip", CACHE]}]}}
        self.objects = {
            "pods": [dns_pod],
            "services": [make("Service", "coredns", "kube-system", clusterIP=SERVICE)],
            "daemonsets": [make("DaemonSet", "cache", "kube-system", template=template)],
        }
        self.resolver = {"nameservers": [CACHE], "searches": HOST_SEARCHES}
        self.kubelet, self.results, self.queries, self.is_lab = [CACHE], {}, [], True

    def __call__(self, method, *arguments):
        match method, arguments:
            case "lab", _:
                lab = {"name": "a", "domain": "cluster.local", "dns_address": SERVICE}
                return lab | {"is_lab": self.is_lab}
            case "stream", (plural, namespace, *_):
                objects = self.objects.get(plural, ())
                return (obj for obj in objects if obj["metadata"]["namespace"] == namespace)
            case "resolve", (_, uid, _, *server):
                self.queries.append((uid or "node", *(server or [SERVICE])))
                return self.results.get(self.queries[-1], RESOLVED)
        return {"resolv_conf": self.resolver, "cluster_dns": self.kubelet}.get(method)

    def allow(self, rule):
        policy = make("NetworkPolicy", "egress", "shop", policyTypes=["Egress"], egress=[rule])
        self.objects["networkpolicies"] = [policy]

    def dns(self, **spec):
        client = pod(**spec)
        return network.dns(ObjectFacts({}, self), client, client, "web.shop")


@pytest.fixture
def cluster():
    return Cluster()


@pytest.mark.parametrize("unread", [(), ("resolver",), ("resolver", "kubelet")])
def test_query_goes_to_the_cache(cluster, unread):
    cluster.allow(TO_CACHE)
    for source in unread:
        setattr(cluster, source, None)
    assert (cluster.dns().state, cluster.queries) == ("ok", [("client", CACHE)])


def test_pod_from_before_the_cache_still_queries_the_service(cluster):
    cluster.resolver["nameservers"] = [SERVICE]
    assert (cluster.dns().state, cluster.queries) == ("ok", [("client", SERVICE)])


def test_second_name_server_counts_if_the_first_does_not_respond(cluster):
    cluster.resolver["nameservers"] = [CACHE, SERVICE]
    cluster.results["client", CACHE] = TIMEOUT
    assert cluster.dns().state == "ok"


@pytest.mark.parametrize("policy", ["ClusterFirst", "Default", "None"])
def test_name_server_outside_the_cluster_is_not_queried(cluster, policy):
    cluster.resolver["nameservers"] = [CACHE, UPSTREAM]
    cluster.results["client", CACHE] = TIMEOUT
    cluster.dns(dnsPolicy=policy, dnsConfig={"nameservers": [UPSTREAM]})
    assert UPSTREAM not in {server for _, server in cluster.queries}


@pytest.mark.parametrize("is_lab", [True, False])
def test_policy_that_allows_only_pods_gets_a_rule_for_the_cache(cluster, is_lab):
    cluster.allow(TO_PODS)
    cluster.results["client", CACHE], cluster.is_lab = TIMEOUT, is_lab
    link = cluster.dns()
    assert "egress blocks the DNS queries" in link.summary
    assert json.dumps(TO_CACHE["to"]) in link.fix
    assert bool(link.fix_commands) is is_lab


@pytest.mark.parametrize("rule", [TO_CACHE, TO_PODS, {"ports": DNS_PORT}])
@pytest.mark.parametrize("result", [TIMEOUT, SERVFAIL])
def test_broken_cache_is_blamed_instead_of_a_policy(cluster, rule, result):
    cluster.allow(rule)
    cluster.results = {("client", CACHE): result, ("node", CACHE): result}
    link = cluster.dns()
    assert (link.state, link.cluster) == ("broken", True)
    assert link.summary.startswith(f"the DNS cache {CACHE}")


def test_policy_that_allows_the_cache_is_not_blamed(cluster):
    cluster.allow(TO_CACHE)
    cluster.results["client", CACHE] = TIMEOUT
    assert cluster.dns().cluster


def test_cache_is_not_blamed_if_coredns_is_down(cluster):
    cluster.objects["pods"] = []
    cluster.results = {("client", CACHE): SERVFAIL, ("node", SERVICE): TIMEOUT}
    assert cluster.dns().summary == "the cluster's DNS has no ready pod"


def own_servers(*servers, **config):
    return {"dnsPolicy": "None", "dnsConfig": {"nameservers": list(servers), **config}}


@pytest.mark.parametrize(
    ("spec", "node_server", "host", "problem"),
    [
        ({"dnsPolicy": "Default"}, CACHE, "web.shop", ""),
        ({"hostNetwork": True}, CACHE, "web.shop", ""),
        ({"hostNetwork": True}, CACHE, "web-0.web.shop.svc.cluster.local.", ""),
        ({"hostNetwork": True}, CACHE, "web", "has no search domain"),
        ({"hostNetwork": True}, None, "web", ""),
        ({"dnsPolicy": "Default"}, UPSTREAM, "web.shop", "bypasses cluster DNS"),
        (own_servers(CACHE), UPSTREAM, "web.shop.svc.cluster.local", ""),
        (own_servers(CACHE, searches=["shop.svc.cluster.local"]), UPSTREAM, "web", ""),
        (own_servers(CACHE), CACHE, "web.shop", "has no search domain"),
        (own_servers(UPSTREAM), CACHE, "web.shop", "bypasses cluster DNS"),
    ],
)
def test_dns_policy_is_broken_only_if_the_name_cannot_resolve(
    cluster, spec, node_server, host, problem
):
    cluster.resolver = node_server and {"nameservers": [node_server], "searches": HOST_SEARCHES}
    facts, service = ObjectFacts({}, cluster), make("Service", "web", "shop")
    links = list(dependencies._dns_policy(facts, pod(**spec), host, service))
    assert [problem in link.summary for link in links] == ([True] if problem else [])


@pytest.mark.parametrize("has_sandbox", [True, False])
def test_reader_parses_the_resolv_conf_of_the_sandbox(tmp_path, monkeypatch, has_sandbox):
    file, crictl = tmp_path / "resolv.conf", tmp_path / "crictl"
    file.write_text(f"search a b\nnameserver {CACHE}\nnameserver a.test\noptions ndots:5\n")
    crictl.write_text(f"#!/bin/sh\necho {file if has_sandbox else ''}\n")
    crictl.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def probe(*_, argv, **__):
        process = subprocess.run(argv, capture_output=True, text=True, check=False)
        return {"code": process.returncode, "out": process.stdout}

    monkeypatch.setattr(LabReader, "_probe", probe)
    expected = {"nameservers": [CACHE], "searches": ["a", "b"]} if has_sandbox else {}
    assert LabReader(None, None, None).resolv_conf("w1", "uid") == expected


def test_reader_gets_cluster_dns_only_from_a_reachable_kubelet():
    def get(path):
        if path != "/api/v1/nodes/w1/proxy/configz":
            raise LabtoolError("no route to host")
        return {"kubeletconfig": {"clusterDNS": [CACHE]}}

    reader = LabReader(None, None, SimpleNamespace(get=get))
    assert (reader.cluster_dns("w1"), reader.cluster_dns("w2")) == ([CACHE], [])
