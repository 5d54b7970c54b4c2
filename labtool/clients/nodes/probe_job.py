"""Builds jobs for the probe, the script that `labtool verify` runs on each node (probe.py).

A job is a dict that describes a command or an HTTP request. The constants are common job options:
CAs, client credentials and retries.

The options `until` and `seconds` retry a request until it returns that HTTP status, for at most
that long. `limit` is the maximum number of bytes to read, and `lines` keeps only the lines with
that prefix.
"""

from __future__ import annotations

from typing import Any

from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.plan.urls import url

PKI = "/etc/kubernetes/pki"
ETCD_PKI = f"{PKI}/etcd"
KUBELET_CA = f"{PKI}/ca.crt"
ADMIN = {"kubeconfig": "/etc/kubernetes/admin.conf"}
ETCD_CLIENT = {
    "cert": f"{ETCD_PKI}/healthcheck-client.crt",
    "key": f"{ETCD_PKI}/healthcheck-client.key",
}

Jobs = dict[str, dict[str, Any]]
# Retry for a few seconds, because a healthy node may be briefly busy.
RETRY_UNTIL_OK = {"until": 200, "seconds": 5}
# An API server that rejects anonymous requests is reachable nevertheless.
REACHED = (200, 401)
RETRY_UNTIL_REACHED = {**RETRY_UNTIL_OK, "until": REACHED}

# Read only the metric that contains a component's version.
BUILD_INFO = {"lines": "kubernetes_build_info", "limit": 4_000_000, "until": 200, "seconds": 5}


def command(*argv: str, **options: Any) -> dict[str, Any]:
    """Return a job that runs a command."""
    return {"kind": "run", "argv": list(argv), **options}


def web(address: str, **options: Any) -> dict[str, Any]:
    """Return a job that sends an HTTP request."""
    return {"kind": "web", "url": address, **options}


def etcdctl(topology: Topology, node: Node, *argv: str, seconds: float) -> dict[str, Any]:
    """Return a job that runs etcdctl, directly or in a shell, against the local member."""
    env = {
        "ETCDCTL_CACERT": f"{ETCD_PKI}/ca.crt",
        "ETCDCTL_CERT": ETCD_CLIENT["cert"],
        "ETCDCTL_KEY": ETCD_CLIENT["key"],
        "ETCDCTL_ENDPOINTS": url(topology, node, 2379),
        "ETCDCTL_DIAL_TIMEOUT": "2s",
        "ETCDCTL_COMMAND_TIMEOUT": "4s",
    }
    # `until_ok` retries the command for that many seconds until it succeeds.
    return command(*argv, env=env, until_ok=seconds)
