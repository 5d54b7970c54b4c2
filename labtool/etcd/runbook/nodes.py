"""Selects the main etcd member of each node, and the certificates that a runbook uses."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath
from typing import Any

from cryptography import x509

from labtool.clients.nodes import services
from labtool.clients.nodes.remote_call import Python, call
from labtool.clients.nodes.services import API, ETCD, Service
from labtool.errors import LabtoolError
from labtool.model.etcd_settings import split
from labtool.model.pki import rules
from labtool.model.pki.x509_info import parse_certificates
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.etcd_urls import endpoints, is_only_override
from labtool.model.spec.networks import host_port
from labtool.node_scripts import etcd_services


@dataclass(frozen=True, slots=True)
class Node:
    """A host that runs etcd or the control plane.

    Attributes:
        login: the command with which the user runs another there, as root.
        facts: the result of etcd_services.services and etcd_services.stops.
        certificates: the content of etcd's and its clients' certificate files, by path.
        ca_keys: the path of each CA's private key, by its public key.
        other_members: the pods and units of other etcd clusters.
    """

    name: str
    python: Python
    login: Sequence[str]
    facts: Mapping[str, Any]
    services: tuple[Service, ...]
    certificates: Mapping[str, Sequence[x509.Certificate]] = field(default_factory=dict)
    ca_keys: Mapping[str, str] = field(default_factory=dict)
    settings_digest: str = ""
    other_members: Sequence[Service] = ()

    def running(self, *components: str) -> list[Service]:
        """Return the services that are configured to run these components."""
        return [service for service in self.services if service.component in components]

    @property
    def etcd(self) -> Service:
        return self.running(ETCD)[0]

    def was_stopped_by_hand(self, service: Service) -> bool:
        """Return whether someone stopped a unit or a pod's kubelet, and no runbook did."""
        if service.manifest:
            return not service.is_stopped and bool(self.facts.get("is_kubelet_stopped"))
        return service.is_stopped and service.name not in self.facts.get("stopped_by_runbook", ())

    @property
    def control_plane(self) -> list[Service]:
        """The components that a runbook stops and starts. A unit stopped by hand stays so."""
        services = self.running(*CONTROL_PLANE)
        return [s for s in services if s.manifest or not self.was_stopped_by_hand(s)]

    @property
    def should_serve_api(self) -> bool:
        return any(service.component == API for service in self.control_plane)

    @property
    def is_stacked(self) -> bool:
        """Whether its member is a static pod, and the only one that its API server uses."""
        servers = [split(api.flags.get("etcd-servers", "")) for api in self.running(API)]
        return (
            bool(self.etcd.manifest)
            and self.should_serve_api
            and any(len(urls) == 1 for urls in servers)
        )

    @property
    def api_url(self) -> str:
        """The URL of its own API server, whose advertised address may be a load balancer's."""
        flags = self.running(API)[0].flags
        hosts = (flags.get(name, "") for name in ("bind-address", "advertise-address"))
        host = next((host for host in hosts if host in self.facts["addresses"]), "localhost")
        port = flags.get("secure-port", "")
        return f"https://{host_port(host, int(port) if port.isdecimal() else 6443)}"

    @property
    def authority_files(self) -> list[str]:
        flags = ("trusted-ca-file", "peer-trusted-ca-file", "etcd-cafile")
        paths = (service.path(flag) for flag in flags for service in self.running(ETCD, API))
        return [path for path in dict.fromkeys(paths) if path]

    @property
    def other_authority_files(self) -> list[str]:
        """The files with CAs that are trusted for anything else than the main etcd."""
        services = (*self.running(*CONTROL_PLANE), *self.other_members)
        return [
            path
            for service in services
            for flag in service.flags
            if flag.endswith(("ca-file", "certificate-authority", "signing-cert-file"))
            and (path := service.path(flag))
        ]

    @property
    def peer_certificates(self) -> list[str]:
        """The certificate files with which its member identifies itself to the others."""
        return [self.etcd.path(flag) for flag in ("peer-cert-file", "peer-client-cert-file")]

    def uses(self, component: str, paths: Sequence[str]) -> bool:
        """Return whether a component's flags name one of these files."""
        return any(s.path(flag) in paths for s in self.running(component) for flag in s.flags)

    @property
    def key_pairs(self) -> dict[str, str]:
        """The key file of each certificate that etcd may use or accept. Clients come first."""
        pairs = [(api.path("etcd-certfile"), api.path("etcd-keyfile")) for api in self.running(API)]
        for etcd in self.running(ETCD):
            check = f"{posixpath.dirname(etcd.path('trusted-ca-file'))}/healthcheck-client"
            pairs[:0] = [etcd.admin_key_pair, (f"{check}.crt", f"{check}.key")]
            uses = ("", "peer-", "peer-client-")
            pairs += [(etcd.path(f"{use}cert-file"), etcd.path(f"{use}key-file")) for use in uses]
        return {certificate: key for certificate, key in pairs if certificate and key}

    @property
    def client_certificate(self) -> str:
        """The certificate file for etcdctl, or "" if there is none."""
        leaves = {
            path: chain[0] for path in self.key_pairs if (chain := self.certificates.get(path))
        }
        return next((p for p in leaves if not rules.usage_problem(leaves[p], {rules.CLIENT})), "")


def read(name: str, python: Python, login: Sequence[str]) -> Node:
    """Return a node with all its etcd members, including those of a second cluster."""
    host = services.read(python)
    for service in host.definitions:
        if service.settings.unread:
            raise LabtoolError(
                f"etcd's configuration {service.settings.config_file} is missing or invalid"
            )
    facts = {**host.facts, **call(python, etcd_services.stops)}
    return Node(name, python, login, facts, tuple(host.definitions))


def with_main_member(node: Node, api_servers: Sequence[Mapping[str, str]]) -> Node:
    """Keep only the member that stores Kubernetes' main objects, and read its certificates.

    Raises:
        LabtoolError: the node's settings do not show where the member's data is.
    """
    members = _main_members(node, api_servers)
    if len(members) > 1:
        names = " and ".join(member.manifest or member.name for member in members)
        raise LabtoolError(
            f"{node.name} defines etcd more than once: {names}",
            next_step="move the definition that is not in use to another directory",
        )
    others = [etcd for etcd in node.running(ETCD) if etcd not in members]
    node = replace(node, services=(*members, *node.running(*CONTROL_PLANE)), other_members=others)
    if members:
        _require_storage(node)
    paths = [*node.key_pairs, *node.other_authority_files]
    files = call(node.python, etcd_services.credentials, paths, node.authority_files)
    return replace(
        node,
        certificates={path: parse_certificates(pem) for path, pem in files["certificates"].items()},
        ca_keys=files["keys"],
        settings_digest=call(node.python, etcd_services.digest, node.etcd.files if members else ()),
    )


def _main_members(node: Node, api_servers: Sequence[Mapping[str, str]]) -> list[Service]:
    def ports(flag: str, *all_flags: Mapping[str, str]) -> set[str]:
        return {port for flags in all_flags for _, port in endpoints(flags.get(flag, ""))}

    main_ports = ports("etcd-servers", *api_servers) or {"2379"}
    other_ports = ports("etcd-servers-overrides", *api_servers) - main_ports
    members = [
        etcd
        for etcd in node.running(ETCD)
        if not is_only_override(endpoints(etcd.flags["advertise-client-urls"]), api_servers)
        and not ports("listen-client-urls", etcd.flags) & other_ports
    ]
    members = [m for m in members if ports("listen-client-urls", m.flags) & main_ports] or members
    # A package that was installed for its etcdctl can add a unit.
    return [member for member in members if member.manifest] or members


def _require_storage(node: Node) -> None:
    etcd = node.etcd
    if not (etcd.data_dir and etcd.wal_dir):
        raise LabtoolError(
            f"{node.name}: etcd's data or WAL directory is not on a hostPath volume",
            next_step=f"if etcd runs there, take a snapshot; then correct {etcd.manifest}",
        )
    for mount in node.facts["unmounted"]:
        if any(PurePosixPath(path).is_relative_to(mount) for path in (etcd.data_dir, etcd.wal_dir)):
            raise LabtoolError(
                f"{node.name}: {mount} is not mounted, and may have the newest data",
                next_step="stop etcd there and mount it; if the disk is lost, edit /etc/fstab",
            )
