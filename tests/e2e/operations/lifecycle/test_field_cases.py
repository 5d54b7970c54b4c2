"""Regression tests for real-world problems that only a real lab can reproduce."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
import yaml

from tests.helpers.e2e.harness import (
    AGNHOST,
    CommandLine,
    CommandResult,
    Lab,
    Labs,
    docker_cli,
    execute,
    non_test_resources,
    until,
)

pytestmark = [pytest.mark.e2e, pytest.mark.early, pytest.mark.feature("debian-12")]

# The files in sections 1.1 and 4.1 of the CIS Kubernetes Benchmark, with their most permissive
# modes.
CIS_CONTROL_PLANE = {
    "/etc/kubernetes/manifests/kube-apiserver.yaml": 0o600,
    "/etc/kubernetes/manifests/kube-controller-manager.yaml": 0o600,
    "/etc/kubernetes/manifests/kube-scheduler.yaml": 0o600,
    "/etc/kubernetes/manifests/etcd.yaml": 0o600,
    "/etc/kubernetes/admin.conf": 0o600,
    "/etc/kubernetes/super-admin.conf": 0o600,
    "/etc/kubernetes/scheduler.conf": 0o600,
    "/etc/kubernetes/controller-manager.conf": 0o600,
    "/var/lib/etcd": 0o700,
}
CIS_NODE = {
    "/etc/kubernetes/kubelet.conf": 0o600,
    "/etc/kubernetes/pki/ca.crt": 0o644,
    "/var/lib/kubelet/config.yaml": 0o600,
    # Newer editions require 0600. The kubeadm packages install it with 0644, and so does labtool.
    "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf": 0o644,
}
# The process names that kube-bench looks for (`bins` in cfg/config.yaml).
CIS_PROCESSES = {
    "kube-apiserver",
    "kube-controller",
    "kube-scheduler",
    "etcd",
    "kubelet",
    "kube-proxy",
    "flanneld",
}


# -- names ---------------------------------------------------------------------------

INVALID_NAMES = {
    "Cluster2": "cluster2",
    "name_with_underscore": "name-with-underscore",
    "a.": "lowercase",
    "naïve": "lowercase",
    "x" * 60: "at most",
}


@pytest.mark.nodes
@pytest.mark.parametrize("name", INVALID_NAMES, ids=range(len(INVALID_NAMES)))
def test_invalid_lab_name_is_rejected(cli: CommandLine, name: str) -> None:
    """The error states the naming rule, and nothing is created."""
    before = non_test_resources()
    rejected = cli.run("create", "1-node", "--name", name, code=2)
    assert INVALID_NAMES[name] in rejected.err
    assert non_test_resources() == before
    assert not cli.state(name).exists()
    assert INVALID_NAMES[name] in cli.run("status", name, code=2).err


@pytest.mark.nodes
def test_empty_or_option_like_lab_name_is_rejected(cli: CommandLine) -> None:
    before = non_test_resources()
    assert "lowercase" in cli.run("create", "1-node", "--name=-a", code=2).err
    cli.run("status", "", code=2)
    assert non_test_resources() == before


# -- hostile environments, RSA ------------------------------------------------------


@pytest.mark.core
def test_create_succeeds_in_a_hostile_environment(small_lab: Lab) -> None:
    """The environment has dead proxies, an unknown locale and an unrelated ansible.cfg."""
    assert small_lab.created.code == 0
    assert small_lab.ready_nodes() == {"m1"}


@pytest.mark.nodes
@pytest.mark.release("variant")
def test_labtool_commands_work_with_unreachable_http_proxies(ha_lab: Lab) -> None:
    """Requests to the API on loopback must bypass the proxy."""
    dead = dict.fromkeys(("http_proxy", "https_proxy", "HTTPS_PROXY"), "http://127.0.0.1:9")
    assert ha_lab.run("status", "--json", env=dead).data["api"] == "ready"
    assert "0 changed" in ha_lab.create(env=dead).err
    assert "node/m1" in ha_lab.kubectl("get", "nodes", "-o", "name", env=dead).out


@pytest.mark.core
def test_rsa_key_and_iptables_proxy_mode_settings_take_effect(small_lab: Lab) -> None:
    text = """
    for f in $(find /etc/kubernetes/pki /var/lib/kubelet/pki -name '*.crt'); do
        openssl x509 -in $f -noout -text | grep -o 'Public Key Algorithm: .*'
    done | sort -u"""
    assert small_lab.script("m1", text).split(": ")[1:] == ["rsaEncryption\n"]
    assert "KUBE-SERVICES" in small_lab.script("m1", "iptables-save -t nat")


# -- pods and Services ---------------------------------------------------------------


@pytest.mark.cni
def test_pod_reaches_a_service_backed_on_the_same_node(ha_lab: Lab) -> None:
    pin = json.dumps({"spec": {"nodeName": "m2"}})
    serve = ("--restart=Never", "--port=8080", "--expose", f"--overrides={pin}")
    try:
        ha_lab.kubectl(
            "run", "served", f"--image={AGNHOST}", *serve, "--", "netexec", "--http-port=8080"
        )
        ha_lab.run_pod("client", f"--overrides={pin}")
        ha_lab.await_condition("Ready", "pod/served")
        connect = ("/agnhost", "connect", "--timeout=2s", "served:8080")
        until(
            lambda: ha_lab.kubectl("exec", "client", "--", *connect, code=None).code == 0,
            20,
            "a pod reaches the Service on its own node",
        )
    finally:
        ha_lab.kubectl("delete", "svc", "served", "--ignore-not-found")
        ha_lab.remove_pod("served")
        ha_lab.remove_pod("client")


# -- kube-proxy, CoreDNS, Flannel ----------------------------------------------------


@pytest.mark.cni
def test_kube_proxy_sets_only_per_node_conntrack_settings(ha_lab: Lab) -> None:
    """Half-closed connections last an hour. Setting the host-wide table size would fail."""
    config = config_map(ha_lab, "kube-system", "kube-proxy")["config.conf"]
    conntrack = yaml.safe_load(config)["conntrack"]
    assert (conntrack["maxPerCore"], conntrack["min"]) == (0, 0)
    timeouts = [
        f"net.netfilter.nf_conntrack_tcp_timeout_{s}" for s in ("close_wait", "established")
    ]
    for node in ha_lab.cluster_nodes:
        assert ha_lab.on(node, "sysctl", "-n", *timeouts).out.split() == ["3600", "86400"]
        logs = ha_lab.run("logs", node, "kube-proxy", "-n", "1000").out
        assert "nf_conntrack_max: permission denied" not in logs


def config_map(lab: Lab, namespace: str, name: str) -> dict[str, str]:
    """Return the data of a ConfigMap."""
    data: dict[str, str] = lab.kubectl("-n", namespace, "get", "cm", name, "-o", "json").data[
        "data"
    ]
    return data


@pytest.mark.cni
def test_no_pod_gets_a_resolver_on_loopback(ha_lab: Lab) -> None:
    """CoreDNS would detect a forwarding loop with the host's or Docker's loopback resolver."""
    for node in ha_lab.cluster_nodes:
        resolv_conf = ha_lab.script(
            node, "sed -n 's/^resolvConf: //p' /var/lib/kubelet/config.yaml"
        )
        assert resolv_conf.strip() == "/etc/kubernetes/resolv.conf"
        sandboxes = "/var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes"
        text = (
            f"cat /etc/kubernetes/resolv.conf; find {sandboxes} -name resolv.conf -exec cat {{}} +"
        )
        servers = [line.split() for line in ha_lab.script(node, text).splitlines()]
        nameservers = {fields[1] for fields in servers if fields[:1] == ["nameserver"]}
        assert not [address for address in nameservers if address.startswith("127.")]
    pods = ha_lab.kubectl(
        "-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-dns", "-o", "json"
    )
    for pod in pods.data["items"]:
        assert pod["status"]["containerStatuses"][0]["ready"]


@pytest.mark.cni
def test_all_components_use_the_same_pod_cidr(ha_lab: Lab) -> None:
    """The controller manager, Flannel, kube-proxy, the Nodes and subnet.env must agree."""
    cidr = ha_lab.topology["pod_cidr"]
    flannel = json.loads(config_map(ha_lab, "kube-flannel", "kube-flannel-cfg")["net-conf.json"])
    proxy = yaml.safe_load(config_map(ha_lab, "kube-system", "kube-proxy")["config.conf"])
    assert flannel["Network"] == proxy["clusterCIDR"] == cidr
    nodes = ha_lab.kubectl("get", "nodes", "-o", "json").data["items"]
    node_cidrs = {n["metadata"]["name"]: n["spec"]["podCIDR"] for n in nodes}
    assert len(set(node_cidrs.values())) == 3
    for node, node_cidr in node_cidrs.items():
        env = dict(
            line.split("=", 1)
            for line in ha_lab.script(node, "cat /run/flannel/subnet.env").split()
        )
        assert env["FLANNEL_NETWORK"] == cidr
        assert env["FLANNEL_SUBNET"] == node_cidr.replace(".0/", ".1/")
        manager = ha_lab.script(node, "cat /etc/kubernetes/manifests/kube-controller-manager.yaml")
        assert f"--cluster-cidr={cidr}" in manager


# -- benchmark layout ----------------------------------------------------------------


@pytest.mark.certs
def test_node_file_permissions_meet_the_cis_benchmark(ha_lab: Lab) -> None:
    """The files must be at kube-bench's default paths for kubeadm, and owned by root."""
    limits = CIS_CONTROL_PLANE | CIS_NODE
    pki = "/etc/kubernetes/pki /var/lib/kubelet/pki"
    text = f"""
    stat -c '%a %U:%G %n' {" ".join(limits)}
    find {pki} -type f -exec stat -c '%a %U:%G %n' {{}} +"""
    for node in ha_lab.cluster_nodes:
        rows = [line.split() for line in ha_lab.script(node, text).splitlines()]
        assert len(rows) > len(limits) + 20
        bad = [row for row in rows if too_open(row[2], int(row[0], 8), limits)]
        assert not bad
        assert {row[1] for row in rows} == {"root:root"}


def too_open(path: str, mode: int, limits: dict[str, int]) -> bool:
    """Return whether a mode exceeds the file's limit: 0600 by default, 0644 for certificates."""
    widest = 0o644 if path.endswith(".crt") else 0o600
    return bool(mode & ~limits.get(path, widest))


@pytest.mark.certs
def test_process_names_match_those_that_kube_bench_expects(ha_lab: Lab) -> None:
    """With other names, kube-bench would report components as not running."""
    for node in ha_lab.cluster_nodes:
        running = set(ha_lab.script(node, "ps -eo comm=").split())
        assert running >= CIS_PROCESSES


# -- workers and kubeadm --------------------------------------------------------------


@pytest.mark.nodes
@pytest.mark.release("variant")
def test_a_worker_joins_by_tls_bootstrap(worker_lab: Lab) -> None:
    """The cluster itself must approve and sign the worker's client certificate."""
    assert worker_lab.ready_nodes() == {"m1", "w1"}
    requests = worker_lab.kubectl("get", "csr", "-o", "json").data["items"]
    bootstrap_requests = [
        r for r in requests if r["spec"]["username"].startswith("system:bootstrap:")
    ]
    assert bootstrap_requests
    for request in bootstrap_requests:
        assert request["spec"]["signerName"] == "kubernetes.io/kube-apiserver-client-kubelet"
        assert request["status"]["certificate"]
    text = """
    readlink /var/lib/kubelet/pki/kubelet-client-current.pem
    openssl x509 -in /var/lib/kubelet/pki/kubelet-client-current.pem -noout -subject
    grep -c kubelet-client-current.pem /etc/kubernetes/kubelet.conf
    """
    link, subject, _ = worker_lab.script("w1", text).splitlines()
    assert link.startswith("/var/lib/kubelet/pki/kubelet-client-20")
    assert "system:node:w1" in subject
    assert "system:nodes" in subject
    keys = worker_lab.script("w1", "find /etc/kubernetes -name '*.key'")
    assert keys == ""


def taints(lab: Lab) -> str:
    """Return the keys of the taints on m1."""
    return lab.kubectl("get", "node", "m1", "-o", "jsonpath={.spec.taints[*].key}").out


@pytest.mark.nodes
def test_control_plane_is_schedulable_without_workers(ha_lab: Lab) -> None:
    """Upstream's own HA tests use the same setup."""
    assert taints(ha_lab) == ""


@pytest.mark.nodes
def test_control_plane_is_tainted_and_pods_run_on_workers(worker_lab: Lab) -> None:
    assert taints(worker_lab) == "node-role.kubernetes.io/control-plane"
    worker_lab.run_pod("placed")
    node_name = worker_lab.kubectl("get", "pod", "placed", "-o", "jsonpath={.spec.nodeName}")
    assert node_name.out == "w1"
    worker_lab.remove_pod("placed")


@pytest.mark.certs
def test_kubeadm_checks_certificates_and_creates_join_tokens_on_a_lab_node(worker_lab: Lab) -> None:
    expiry = worker_lab.on("m1", "kubeadm", "certs", "check-expiration").out
    for name in ("admin.conf", "apiserver-etcd-client", "etcd-peer", "front-proxy-client"):
        assert name in expiry
    assert "MISSING" not in expiry
    tokens = worker_lab.on("m1", "kubeadm", "token", "list", "-o", "json").out
    assert "authentication" in tokens
    join = worker_lab.on("m1", "kubeadm", "token", "create", "--print-join-command").out
    assert join.startswith(f"kubeadm join {worker_lab.topology['endpoint']}")
    assert "--discovery-token-ca-cert-hash sha256:" in join


@pytest.mark.nodes
def test_repeated_create_changes_nothing_on_a_lab_with_workers(worker_lab: Lab) -> None:
    """The certificate that the cluster issued to the worker must be kept."""
    before = worker_lab.fingerprint()
    assert "0 changed" in worker_lab.create().err
    assert worker_lab.fingerprint() == before


# -- no network ----------------------------------------------------------------------


def can_isolate_network() -> bool:
    """Return whether the user has the privileges and tools to create network namespaces."""
    return os.geteuid() == 0 and all(map(shutil.which, ("unshare", "nsenter", "ip", "iptables")))


@contextmanager
def isolated_network() -> Iterator[int]:
    """Create a network namespace with only loopback, and yield the PID that holds it."""
    holder = subprocess.Popen(["unshare", "--net", "sleep", "600"], start_new_session=True)
    try:
        until(lambda: run_in_namespace(holder.pid, "true", code=None).code == 0, 5, "the namespace")
        run_in_namespace(holder.pid, "ip", "link", "set", "lo", "up")
        yield holder.pid
    finally:
        holder.kill()
        holder.wait()


def run_in_namespace(pid: int, *argv: str, code: int | None = 0) -> CommandResult:
    """Run a command in the network namespace of a process."""
    return execute("nsenter", "--target", str(pid), "--net", *argv, code=code)


def connect_to_lab(pid: int, lab: str, port: int, stop: threading.Event) -> None:
    """Connect the namespace to the lab's bridge as soon as the bridge exists.

    The only route leads to the lab's subnet. The API's host port is forwarded to the node.
    """
    template = "{{.Id}} {{(index .IPAM.Config 0).Subnet}}"
    fields: list[str] = []
    while not fields and not stop.is_set():
        fields = docker_cli("network", "inspect", lab, "--format", template, code=None).out.split()
        time.sleep(0.05)
    if len(fields) != 2:
        return
    bridge, (prefix, _, _) = f"br-{fields[0][:12]}", fields[1].rpartition(".")
    outer, inner = f"e2e{pid}", "lab0"
    execute("ip", "link", "add", outer, "type", "veth", "peer", "name", inner, "netns", str(pid))
    execute("ip", "link", "set", outer, "master", bridge, "up")
    run_in_namespace(pid, "ip", "address", "add", f"{prefix}.250/24", "dev", inner)
    run_in_namespace(pid, "ip", "link", "set", inner, "up")
    nat = ("iptables", "-t", "nat", "-A")
    to_api = ("-d", "127.0.0.1", "-p", "tcp", "--dport", str(port), "-j", "DNAT")
    run_in_namespace(pid, "sysctl", "-qw", "net.ipv4.conf.all.route_localnet=1")
    run_in_namespace(pid, *nat, "OUTPUT", *to_api, "--to-destination", f"{prefix}.11:6443")
    run_in_namespace(pid, *nat, "POSTROUTING", "-o", inner, "-j", "MASQUERADE")


@pytest.mark.nodes
@pytest.mark.skipif(
    not can_isolate_network(), reason="needs root, unshare, nsenter, ip and iptables"
)
def test_create_succeeds_without_network_access(labs: Labs) -> None:
    """labtool can reach only the Docker socket and the lab, and the nodes pull no images."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = int(probe.getsockname()[1])
    name, stop = labs.name("unplugged"), threading.Event()
    with isolated_network() as pid:
        enter = ("nsenter", "--target", str(pid), "--net", *labs.cli.command)
        cli = CommandLine(labs.cli.home, labs.cli.cache, enter)
        assert "LABTOOL_CONTROLLER=never" in cli.run("create", "1-node", "--name", name, code=1).err
        cli.env["LABTOOL_CONTROLLER"] = "never"  # the namespace gets a route to the nodes
        cable = threading.Thread(target=connect_to_lab, args=(pid, name, port, stop))
        cable.start()
        try:
            lab = labs.create("1-node", "unplugged", "--set", f"api_port={port}", cli=cli)
        finally:
            stop.set()
            cable.join()
        assert has_no_default_route(pid)
        assert lab.ready_nodes() == {"m1"}
    lab.cli = labs.cli
    events = lab.kubectl("get", "events", "-A", "-o", "json").data["items"]
    assert not [e for e in events if e["reason"] == "Pulling"]
    lab.delete()


def has_no_default_route(pid: int) -> bool:
    """Return whether the namespace has no default route."""
    return "default" not in run_in_namespace(pid, "ip", "route").out
