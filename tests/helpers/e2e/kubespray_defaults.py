"""Gives a stock lab Kubespray's DNS Service, NodeLocal DNSCache and IPVS.

The worker w1 is a VM, whose kernel has IPVS and dummy interfaces. m1 is a container, because an
emulated control plane loses its Leases. Its kube-proxy keeps using iptables.
"""

from __future__ import annotations

import json

from tests.helpers.e2e.harness import Lab

CACHE_IMAGE = "registry.k8s.io/dns/k8s-dns-node-cache:1.26.8"
CACHE, DNS = "169.254.25.10", "10.233.0.3"
OPTIONS = (
    *("--stock", "--cni", "calico", "--vm", "worker"),
    *("--set", "network.pods=10.233.64.0/18", "--set", "network.services=10.233.0.0/18"),
)
_METADATA = {"name": "nodelocaldns", "namespace": "kube-system"}


def dns_service(address: str) -> str:
    """Return a command that creates CoreDNS's Service."""
    ports = [{"name": p.lower(), "port": 53, "protocol": p} for p in ("UDP", "TCP")]
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "coredns", "namespace": "kube-system"},
        "spec": {"clusterIP": address, "selector": {"k8s-app": "kube-dns"}, "ports": ports},
    }
    return _create(service)


def use_ipvs(lab: Lab) -> None:
    """Switch kube-proxy to IPVS, except on m1."""
    get = "-n", "kube-system", "get", "-o", "json"
    config_map = lab.kubectl(*get, "configmap/kube-proxy").data
    data = config_map["data"]
    data["m1.conf"] = data["config.conf"]
    data["config.conf"] = data["config.conf"].replace("mode: iptables", "mode: ipvs")
    daemon_set = lab.kubectl(*get, "daemonset/kube-proxy").data
    del daemon_set["metadata"]["resourceVersion"]
    pod = daemon_set["spec"]["template"]["spec"]
    pod["containers"][0]["command"][1] = "--config=/var/lib/kube-proxy/$(NODE_NAME)"
    paths = {"m1.conf": "m1", "config.conf": "w1", "kubeconfig.conf": "kubeconfig.conf"}
    pod["volumes"][0]["configMap"]["items"] = [{"key": k, "path": p} for k, p in paths.items()]
    for obj in (config_map, daemon_set):
        lab.kubectl("replace", "--field-manager=kubeadm", "-f", "-", stdin=json.dumps(obj))


def add_cache(lab: Lab) -> None:
    """Run a cache on each node, and let the kubelets give its address to pods."""
    lab.cli.run("image", "load", lab.name, CACHE_IMAGE, timeout=900)
    lab.script("m1", f"ip address add {CACHE}/32 dev lo")  # instead of a dummy interface
    set_address = f"s/10.233.0.10$/{CACHE}/"
    commands = (
        "kubectl -n kube-system delete service kube-dns",
        dns_service(DNS),
        _create(_config_map()),
        _create(_daemon_set()),
        "kubectl -n kube-system get configmap kubelet-config kubeadm-config coredns -o yaml |",
        f"  sed '{set_address}; s/dns: {{}}/dns: {{disabled: true}}/' |",
        "  sed 's/max_concurrent.*/prefer_udp/' |",
        "  kubectl replace --field-manager=kubeadm -f -",
    )
    lab.script("m1", "\n".join(commands))
    for node in lab.cluster_nodes:
        lab.script(node, f"sed -i '{set_address}' /var/lib/kubelet/config.yaml")


def _create(obj: dict) -> str:
    return f"printf %s '{json.dumps(obj)}' | kubectl create -f -"


def _config_map() -> dict:
    common = f"errors\n  reload\n  cache 5\n  bind {CACHE}"
    zones = [
        f"{zone}:53 {{\n  {common}\n  forward . {DNS} {{\n    force_tcp\n  }}\n}}\n"
        for zone in ("cluster.local", "in-addr.arpa", "ip6.arpa")
    ]
    others = f".:53 {{\n  {common}\n  forward . /etc/resolv.conf\n  health {CACHE}:9254\n}}\n"
    data = {"Corefile": "".join([*zones, others])}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": _METADATA, "data": data}


def _daemon_set() -> dict:
    labels = {"k8s-app": "node-local-dns"}
    health = {"host": CACHE, "port": 9254, "path": "/health"}
    container = {
        "name": "node-cache",
        "image": CACHE_IMAGE,
        "args": ["-localip", CACHE, "-conf", "/etc/coredns/Corefile", "-upstreamsvc", "coredns"],
        "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}},
        "readinessProbe": {"httpGet": health, "timeoutSeconds": 10},
        "volumeMounts": [{"name": "config", "mountPath": "/etc/coredns"}],
    }
    pod = {
        "hostNetwork": True,
        "dnsPolicy": "Default",
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0,
        "containers": [container],
        "volumes": [{"name": "config", "configMap": {"name": _METADATA["name"]}}],
    }
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": _METADATA, "spec": spec}
