"""Installs certificates on a node and restarts the components that do not reload them.

Certificate renewal and CA rotation use this to copy files from labtool's local PKI directory (the
`Store`). Installation can be interrupted and repeated at any point, because it keeps no record of
its progress: a component needs a restart ("is stale") if its process is older than a file that it
reads only at startup.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from labtool import parallel
from labtool.clients.kube import readiness
from labtool.clients.nodes.probe_client import run_probe_jobs
from labtool.clients.nodes.probe_job import ADMIN, web
from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.pki import Store
from labtool.model.plan.node import API_PORT, Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.certs.inspection import NodeCerts, inspect_node
from labtool.operations.restart.pods_and_units import Restart
from labtool.provision.ansible.playbook import Playbook
from labtool.provision.providers import Provider
from labtool.wait import poll

# The API server watches its certificate files, and also reloads them every minute regardless
# (k8s.io/apiserver, pkg/server/dynamiccertificates).
RELOAD_SECONDS = 75
KUBELET_CONNECTION_SECONDS = 30
_POLL_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class InstallStep:
    """The settings for installing certificates, shared by all nodes.

    Attributes:
        playbook: the playbook that writes the files, `certs` or `rotation`.
        wait_for_ready: whether to wait for restarted components to become ready before moving to
            the next node. False if the cluster is already down, because a node may then depend on
            the next one.
    """

    provider: Provider
    topology: Topology
    store: Store
    playbook: str
    wait_for_ready: bool


def install_on_node(step: InstallStep, node: Node, report: Callable[[str], None]) -> list[str]:
    """Write a node's certificates from the store and make its components use them.

    Args:
        step: the installation settings.
        node: the node to update.
        report: called with progress messages.

    Returns:
        The names of the restarted components.

    Raises:
        AnsibleError: the files could not be written.
        WaitTimeoutError: a component did not become ready, or still serves the old certificate.
    """
    report("writing files")
    play = Playbook(step.playbook, lab.state(step.topology), limit=[node.machine]).start()
    play.follow(lambda _: None)
    observed = inspect_node(step.provider, step.store, step.topology, node)
    if observed.error:
        raise LabtoolError(f"failed to query {node.name}", cause=observed.error)
    restart = Restart(step.provider, step.topology, node, step.wait_for_ready)
    restarted = restart.components({*observed.stale, *observed.absent}, report)
    report("handshakes")
    _wait_until_served(step, node)
    if step.wait_for_ready and node in step.topology.masters:
        wait_for_kubelet_connection(step, node)
    return restarted


def wait_for_kubelet_connection(step: InstallStep, node: Node) -> None:
    """Wait until the API server on a control-plane node can reach the local kubelet.

    The first handshake with a new client certificate closes every connection that used the old one,
    and even the new connection (client-go, transport/cert_rotation.go, loadClientCert). This
    request absorbs that failure, which would otherwise hit the user's next `kubectl logs`.
    """
    url = f"https://{node.url_host}:{API_PORT}/api/v1/nodes/{node.name}/proxy/healthz"
    # Repeat the request from the node until it returns status 200.
    job = web(url, **ADMIN, until=200, seconds=KUBELET_CONNECTION_SECONDS)
    response = run_probe_jobs(step.provider, step.topology, node, {"reach": job})["reach"]
    if response.get("status") != 200:  # noqa: PLR2004 - HTTP's OK
        raise WaitTimeoutError(
            f"the API server on {node.name} cannot reach its kubelet",
            cause=str(response.get("error") or response.get("body")),
            next_step=f"labtool verify {step.topology.name} {node.name}",
        )


def restart_stale(
    topology: Topology, provider: Provider, report: Callable[[str], None], *, wait_for_ready: bool
) -> None:
    """Restart the components that still use a replaced file, one node at a time."""
    inspect = partial(inspect_node, provider, lab.pki_store(topology), topology)
    for node, observed in zip(topology.nodes, parallel.each(inspect, topology.nodes), strict=True):
        report(node.name)
        Restart(provider, topology, node, wait_for_ready).components(observed.stale, report)


def load_new_certificates(topology: Topology, provider: Provider, console: Console) -> None:
    """Restart the components that have not loaded a reissued certificate."""
    with console.step("Load new certificates") as progress:
        is_ready = readiness.api_servers_ready(topology)
        restart_stale(topology, provider, progress.update, wait_for_ready=is_ready)


def _wait_until_served(step: InstallStep, node: Node) -> None:
    """Wait until TLS handshakes show that each port serves the certificate on the node's disk."""
    for _ in poll(RELOAD_SECONDS * step.topology.patience, every=_POLL_SECONDS):
        observed = inspect_node(step.provider, step.store, step.topology, node)
        if not (mismatches := mismatched_ports(observed)):
            return
        if not step.wait_for_ready and all(observed.served[p] is None for p in mismatches):
            return  # nothing is listening yet; the caller waits for the whole lab
    raise WaitTimeoutError(
        f"{node.name} does not serve the certificates on its disk",
        cause="\n".join(f"port {p}: {path}" for p, path in mismatches.items()),
        next_step=f"labtool certs show {step.topology.name}",
    )


def mismatched_ports(observed: NodeCerts) -> dict[int, str]:
    """Return the certificate file of each port that does not serve it."""
    return {
        port: path
        for port, path in observed.serving_files.items()
        if port in observed.served
        and path in observed.files
        and observed.served[port] != observed.files[path][0]
    }
