"""The etcdctl commands and HTTP requests with which `labtool verify` inspects etcd members.

Each is a job: a dict that the probe script (probe.py) runs on the node. Checks read the results by
key. Keys that end in `nobody` are requests without a client certificate.
"""

from __future__ import annotations

from typing import Any

from labtool.clients.nodes.probe_job import (
    ADMIN,
    ETCD_CLIENT,
    ETCD_PKI,
    PKI,
    RETRY_UNTIL_OK,
    Jobs,
    etcdctl,
    web,
)
from labtool.model.plan.components import ETCD_READY
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.plan.urls import node_url, url


def members_tested_from(topology: Topology, node: Node) -> tuple[Node, ...]:
    """Return the etcd members that a control-plane node tests with certificates of other CAs.

    External etcd nodes have no such certificates, so the first control-plane node tests them all.
    """
    if not topology.etcd_external:
        return (node,)
    return topology.etcd_members if node == topology.masters[0] else ()


def etcd_jobs(topology: Topology, node: Node) -> Jobs:
    """Return the probe jobs for a node that runs an etcd member."""
    client, peer = node_url(topology, node, 2379), node_url(topology, node, 2380)
    ca = f"{ETCD_PKI}/ca.crt"

    def query(*argv: str) -> dict[str, Any]:
        return etcdctl(topology, node, "etcdctl", *argv, "-w", "json", seconds=3)

    return {
        "etcd_members": query("member", "list"),
        "etcd_status": query("endpoint", "status"),
        "etcd_health": web(
            f"{url(topology, node, 2379)}{ETCD_READY}", ca=ca, **ETCD_CLIENT, **RETRY_UNTIL_OK
        ),
        "etcd_alarms": query("alarm", "list"),
        "etcd_client": web(f"{client}/version", ca=ca, **ETCD_CLIENT, **RETRY_UNTIL_OK),
        "etcd_peer": web(
            f"{peer}/members", ca=ca, cert=f"{ETCD_PKI}/peer.crt", key=f"{ETCD_PKI}/peer.key"
        ),
        # `limit` is the maximum number of bytes to read.
        "etcd_metrics": web(f"{url(topology, node, 2381)}/metrics", **ETCD_CLIENT, limit=400_000),
        "etcd_2379_nobody": web(f"{client}/version"),
        "etcd_2380_nobody": web(f"{peer}/members"),
        # Plain HTTP requests to the TLS ports.
        "etcd_2379_plain": web(f"{client}/version".replace("https:", "http:")),
        "etcd_2380_plain": web(f"{peer}/members".replace("https:", "http:")),
    }


def foreign_ca_jobs(topology: Topology, member: Node) -> Jobs:
    """Return jobs that connect with certificates of other CAs, which etcd must reject."""
    front_proxy = {"cert": f"{PKI}/front-proxy-client.crt", "key": f"{PKI}/front-proxy-client.key"}
    return {
        f"etcd_{port}_{client}:{member.name}": web(
            f"{node_url(topology, member, port)}{path}", **credentials
        )
        for port, path in ((2379, "/version"), (2380, "/members"))
        for client, credentials in (("front_proxy", front_proxy), ("kubernetes", ADMIN))
    }
