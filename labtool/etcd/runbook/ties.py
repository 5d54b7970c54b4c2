"""Checks that all members belong to the etcd that the API servers use."""

from __future__ import annotations

from collections.abc import Sequence

from labtool.clients.nodes.services import API
from labtool.errors import LabtoolError
from labtool.etcd.runbook.nodes import Node
from labtool.etcd.runbook.survey import Member
from labtool.model.plan.etcd_urls import endpoints, remote_endpoints
from labtool.provision.providers import join_names


def require_one_cluster(members: Sequence[Member], nodes: Sequence[Node]) -> None:
    """Follow the member lists from --etcd-servers or, without an API server, from one member.

    Raises:
        LabtoolError: a member may belong to another application, such as a network plugin.
    """
    clients = [node for node in nodes if node.running(API)]
    tied = [m for m in members if any(_is_server_of(node, m.node) for node in clients)]
    if not clients:
        tied = [members[0]]
    peers = {member.name: _peers(member, has_clients=bool(clients)) for member in members}
    for member in tied:
        tied.extend([m for m in members if m not in tied and peers[m.name] & peers[member.name]])
    if others := [member.name for member in members if member not in tied]:
        origin = "in --etcd-servers" if clients else f"the one on {members[0].name}"
        raise LabtoolError(
            f"etcd on {join_names(others)} may belong to another cluster, and hold other data",
            cause=f"It is not {origin}, and no member list or --initial-cluster connects them.",
            next_step="decide which etcd to recover, and pass an inventory with only its hosts",
        )


def _is_server_of(client: Node, node: Node) -> bool:
    servers = client.running(API)[0].flags.get("etcd-servers", "")
    urls = [node.etcd.flags.get(f"{use}-client-urls", "") for use in ("advertise", "listen")]
    ports = {port for _, port in endpoints(*urls)}
    own = {*remote_endpoints(*urls), *((a, p) for a in node.facts["addresses"] for p in ports)}
    local_ports = {port for _, port in endpoints(servers) - remote_endpoints(servers)}
    return bool(remote_endpoints(servers) & own or (client is node and local_ports & ports))


def _peers(member: Member, *, has_clients: bool) -> frozenset[tuple[str, str]]:
    """Return the peer addresses that a member knows. Only a standalone etcd is on loopback."""
    etcd = member.node.etcd
    listed = (url for entry in member.listed.values() for url in entry.peer_urls)
    urls = (*etcd.peer_urls, etcd.flags.get("initial-cluster", ""), *listed)
    return remote_endpoints(*urls) if has_clients else endpoints(*urls)
