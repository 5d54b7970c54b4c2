"""Connects labtool to the cluster that kubeadm built in a blank or stock lab.

The user runs kubeadm in a blank lab, and the `stock` role runs it in a stock lab. kubeadm generates
the CAs, so labtool must copy them from a node before it can issue its own client certificates.
"""

from __future__ import annotations

import hashlib
import time
from contextlib import suppress
from dataclasses import replace
from http.client import HTTPException

from labtool import __version__
from labtool.clients.kube.manual_upgrade import READ_IMAGE, release_of
from labtool.errors import LabtoolError, ProviderError
from labtool.model.plan import api_urls
from labtool.model.plan.component_types import Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import release
from labtool.model.state import lab
from labtool.paths import write_private
from labtool.provision.host import container_exec, endpoint, suitability
lazy from labtool.model import pki
lazy from labtool.model.pki import cert_specs, certificates, rotation
lazy from labtool.model.plan.planning import with_versions
lazy from labtool.provision.providers import NodeAccess

# Names in the state directory, and the paths of the same files on a control-plane node.
_CA_FILES = {
    f"{path.replace('/', '-')}.{suffix}": f"/etc/kubernetes/pki/{path}.{suffix}"
    for path in ("ca", "front-proxy-ca", "etcd/ca")
    for suffix in ("crt", "key")
}
# The file that shows that a node of each role has joined the cluster.
_JOIN_MARKERS = {
    Role.MASTER: "/etc/kubernetes/manifests/kube-apiserver.yaml",
    Role.WORKER: "/etc/kubernetes/kubelet.conf",
}
# This file is on each node of a copy that stands for a blank host of the original.
BLANK_HOST = "/var/lib/labtool-blank-host"
# Prints the API server's image, then each file named as an argument, separated by NUL bytes.
_READ_SCRIPT = rf"""
{READ_IMAGE}
for file; do printf '\0'; cat "$file"; done
"""
# The file in the state directory that holds the `_fingerprint` of the last successful `connect`.
_CONNECTED = "connected"


def _ca_files(topology: Topology) -> dict[str, str]:
    """Return the CAs that kubeadm creates. That of an external etcd is labtool's."""
    own = "etcd-" if topology.etcd_external else ()
    return {name: path for name, path in _CA_FILES.items() if not name.startswith(own)}


def _read_command(topology: Topology) -> tuple[str, ...]:
    return "sh", "-ec", _READ_SCRIPT, "sh", *_ca_files(topology).values()


def init_command(topology: Topology) -> str:
    """Return the command that creates the cluster."""
    return (
        f"labtool shell {topology.name} {topology.masters[0].name} -- "
        "kubeadm init --config /root/kubeadm-config.yaml --upload-certs"
    )


def connect(topology: Topology, provider: NodeAccess) -> Topology | None:
    """Copy kubeadm's CAs to the state directory and issue labtool's client certificates.

    Returns:
        The lab at the version that it runs now, or None if no running node has a control plane.
        A lab whose keys labtool issued is returned as it is.
    """
    if topology.owns_pki:
        return topology
    if not lab.has_keys(topology):
        return None
    for node in topology.masters:
        with suppress(ProviderError):  # the node is stopped
            result = provider.execute(topology, node, _read_command(topology))
            image, *texts = result.output.split("\0")
            files = dict(zip(_ca_files(topology), texts, strict=False))
            if result.code == 0 and _store_cas(topology, files):
                _record_connection(topology, result.output)
                return _at_running_version(topology, image)
    return None


def _record_connection(topology: Topology, node_output: str) -> None:
    """Let later commands skip `connect`; see `is_connected`."""
    with suppress(OSError):  # the next command then connects again
        fingerprint = _fingerprint(topology, node_output)
        write_private(lab.state(topology) / _CONNECTED, fingerprint)


def _at_running_version(topology: Topology, api_server_image: str) -> Topology:
    """Return the lab at its API server's version, because the user may have upgraded it."""
    running_version = release_of(api_server_image)
    if running_version is None or running_version == topology.versions.kubernetes:
        return topology
    return with_versions(topology, release(running_version))


def is_connected(topology: Topology) -> bool:
    """Return whether nothing that `connect` reads has changed since it last succeeded.

    This reads the CAs from the first control-plane node, but imports neither a provider nor
    cryptography. After any error it returns False, and `connect` handles or reports the error.
    """
    if not topology.has_containers or suitability.address_problem(endpoint.url()):
        return False
    node = topology.masters[0]
    with suppress(OSError, HTTPException, ValueError):
        recorded = (lab.state(topology) / _CONNECTED).read_bytes()
        endpoint.request("/_ping", timeout=5)  # running a command has no timeout
        argv = [*topology.capabilities(node).exec_prefix, *_read_command(topology)]
        code, output, _ = container_exec.run(node.machine, argv)
        return code == 0 and recorded == _fingerprint(topology, output.decode())
    return False


def _fingerprint(topology: Topology, node_output: str) -> bytes:
    """Hash the inputs of `connect`. The date is one, because it renews expiring certificates."""
    files = sorted((lab.state(topology) / "pki").rglob("[!.]*"))
    stored = [(str(file), file.read_bytes()) for file in files if file.is_file()]
    today = time.gmtime()[:3]
    inputs = (
        node_output,
        stored,
        topology.as_json(),
        api_urls.api_server(topology),
        today,
        __version__,
    )
    return hashlib.sha256(repr(inputs).encode()).hexdigest().encode()


def require_cluster(topology: Topology, provider: NodeAccess) -> Topology:
    """Like `connect`, for commands that need the cluster.

    Raises:
        LabtoolError: there is no control plane.
    """
    if connected := connect(topology, provider):
        return connected
    lab.require_keys(topology)
    if topology.creates_cluster:
        # The CAs were copied earlier, so a stopped or broken control plane can still be examined.
        lab.require_created(topology)
        return topology
    any_node_stopped = set(provider.states(topology).values()) != {"running"}
    raise LabtoolError(
        f"lab {topology.name} is blank, and no running node has a control plane",
        next_step=f"labtool start {topology.name}" if any_node_stopped else init_command(topology),
    )


def joined_topology(topology: Topology, provider: NodeAccess) -> Topology | None:
    """Return a topology with only the load balancers and the nodes that have joined the cluster.

    Its CNI plugin is `none` until the user installs one. Return None if there is no cluster yet.
    """

    def file_exists(node: Node, pattern: str) -> bool:
        with suppress(ProviderError):  # the node is stopped
            return provider.execute(topology, node, ["sh", "-c", f"ls {pattern}"]).code == 0
        return False

    # In the course scenarios/by-hand, the learner may have left any part unfinished.
    if file_exists(topology.masters[0], "/var/lib/labtool-by-hand"):
        return None
    nodes = [node for node in topology.cluster_nodes if file_exists(node, _JOIN_MARKERS[node.role])]
    joined_lab = replace(topology, nodes=(*topology.balancers, *nodes))
    if not joined_lab.masters or not connect(topology, provider):
        return None
    if file_exists(joined_lab.masters[0], f"/etc/cni/net.d/*{topology.cni.name}*"):
        return joined_lab
    return replace(joined_lab, spec=replace(joined_lab.spec, cni="none"))


def unjoined_hosts(topology: Topology, provider: NodeAccess) -> list[str]:
    """Return the nodes of a copy that `clone` left blank, and that have no kubelet.conf."""
    if not (topology.is_lab and topology.stock and topology.spec.network.isolated):
        return []
    argv = "sh", "-c", f"test -e {BLANK_HOST} && test ! -e {_JOIN_MARKERS[Role.WORKER]}"
    names = []
    for node in topology.masters[1:]:
        with suppress(ProviderError):  # the node is stopped
            if provider.execute(topology, node, argv).code == 0:
                names.append(node.name)
    return names


def _store_cas(topology: Topology, files: dict[str, str]) -> bool:
    """Store the CAs and issue client certificates with them. Return False if a CA is damaged."""
    try:
        for name in (name for name in rotation.AUTHORITIES if f"{name}.key" in files):
            # Loading a CA validates it.
            certificates.Authority.load(
                files[f"{name}.crt"].encode(), files[f"{name}.key"].encode()
            )
    except ValueError, TypeError:
        return False
    directory = lab.state(topology) / "pki"
    for name, text in files.items():
        if (directory / name).read_bytes() != text.encode():
            write_private(directory / name, text.encode())
    store = lab.pki_store(topology)
    for member in topology.etcd_members:
        *_, client = cert_specs.etcd_member_leaves(member.name, member.addresses)
        store.leaf(member.name, client)
    pki.write_admin_kubeconfig(store, topology.name, api_urls.api_server(topology))
    return True
