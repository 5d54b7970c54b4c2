"""Checks or waits until a lab's API servers, nodes, system pods and etcd members are ready.

Commands such as `labtool create` and `labtool start` wait for this before they finish. Timeouts are
scaled by `topology.patience`, the lab's timeout multiplier for slow hosts.
"""

from __future__ import annotations

import contextlib
import ssl
import time
from collections.abc import Callable, Iterator

import httpx2

from labtool.clients.etcd import alarms
from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.kube import api_client, json_client, pages, stale_state, workloads
from labtool.clients.kube.json_client import Api
from labtool.clients.kube.retries import RequestError
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.plan import api_urls
from labtool.model.plan.components import ETCD_READY
from labtool.model.plan.node import API_PORT, Node, client_url, peer_url
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.wait import poll

READY_SECONDS = 240
# Extra time for each node to pull the CNI plugin's images (docs/labs/cni.md).
IMAGE_PULL_SECONDS = 300
MEMBER_SECONDS = 15
_POLL_SECONDS = 0.2
_ALARM_CHECK_SECONDS = 5


def wait_ready(
    topology: Topology, on_progress: Callable[[str], None], restarted: Restarted | None = None
) -> None:
    """Wait until every API server, node and add-on is ready.

    Args:
        topology: the lab.
        on_progress: called with what is still pending.
        restarted: the nodes whose status from before their restart must be ignored.

    Raises:
        WaitTimeoutError: the deadline passed. The error lists what was still pending.
    """
    timeout_seconds = READY_SECONDS * topology.patience
    if topology.cni.registry:
        timeout_seconds += IMAGE_PULL_SECONDS
    has_alarms = _AlarmCheck(topology, _ALARM_CHECK_SECONDS)
    # Reuse the connections, because a TLS handshake per poll is costly on a small host.
    with json_client.connect(topology) as api, _direct_client(topology) as direct:
        for _ in poll(timeout_seconds, every=_POLL_SECONDS * topology.patience):
            missing = _missing(topology, direct, api, restarted or Restarted(), has_alarms)
            if not missing:
                return
            on_progress("; ".join(missing))
    raise WaitTimeoutError(
        f"lab {topology.name} was not ready within {timeout_seconds} s",
        cause="\n".join(missing),
        next_step=f"labtool verify {topology.name}",
    )


def pending(topology: Topology) -> list[str]:
    """Return what is not ready at this moment, or an empty list if the lab is ready."""
    with json_client.connect(topology) as api, _direct_client(topology) as direct:
        return _missing(topology, direct, api, Restarted(), _AlarmCheck(topology))


def api_servers_ready(topology: Topology) -> bool:
    """Return whether every API server is ready and has a certificate from the lab's CA."""
    with _direct_client(topology) as direct:
        return not any(_unready_servers(topology, direct))


def wait_for_api_servers(topology: Topology, on_progress: Callable[[str], None]) -> None:
    """Wait until every API server is ready, regardless of nodes and pods.

    Raises:
        WaitTimeoutError: the deadline passed.
    """
    timeout_seconds = READY_SECONDS * topology.patience
    on_progress("the API servers")
    for _ in poll(timeout_seconds, every=_POLL_SECONDS * topology.patience):
        if api_servers_ready(topology):
            return
    raise WaitTimeoutError(
        f"an API server in lab {topology.name} was not ready within {timeout_seconds} s",
        next_step=f"labtool verify {topology.name} APISERVER",
    )


def wait_for_member(
    topology: Topology, node: Node, cannot_start: Callable[[Node], bool] = lambda _: False
) -> None:
    """Wait up to MEMBER_SECONDS until a node's etcd member responds to its peers, or cannot start.

    Members that start simultaneously request each other's hash before any of them can respond, so
    each waits out two 7 s timeouts (etcd, server/etcdserver/corrupt.go, InitialCheck).
    """
    context = etcd_ssl_context(topology, node)
    if context is None:
        return  # the lab was stopped before its creation finished
    # A TLS handshake is not enough, because it succeeds before the initial check.
    with httpx2.Client(verify=context, trust_env=False, timeout=topology.patience) as peer:
        pause = _POLL_SECONDS / 2 * topology.patience
        for _ in poll(MEMBER_SECONDS * topology.patience, every=pause):
            with contextlib.suppress(httpx2.HTTPError):
                peer.get(f"{peer_url(node)}/version")
                return
            if cannot_start(node):
                return


def etcd_ssl_context(topology: Topology, node: Node) -> ssl.SSLContext | None:
    """Return the SSL context for a node's etcd member, or None if it has no client certificate."""
    ca, cert, key = lab.etcd_client(topology, node)
    try:
        return ClientTLS(ca, cert, key).context() if cert.exists() else None
    except LabtoolError as error:
        error.next_step = f"restore {cert.parent} from a backup, or load a save of the lab"
        raise


class _AlarmCheck:
    """A rate-limited check for etcd alarms.

    During an alarm etcd rejects writes, so the status of nodes and pods cannot change.

    Args:
        topology: the lab.
        interval: the seconds before the first query, and between queries.
    """

    def __init__(self, topology: Topology, interval: float = 0) -> None:
        self._topology = topology
        self._interval = interval
        self._next = time.monotonic() + interval
        self._raised = False

    def __call__(self) -> bool:
        if time.monotonic() >= self._next:
            self._raised = bool(alarms.active_alarms(self._topology))
            self._next = time.monotonic() + self._interval
        return self._raised


def _missing(
    topology: Topology,
    direct: httpx2.Client,
    api: Api,
    restarted: Restarted,
    has_alarms: Callable[[], bool],
) -> list[str]:
    """Return what is not ready, in boot order, stopping at the first stage that is pending."""
    unready = list(_unready_servers(topology, direct))
    # Releasing leases needs only one ready API server.
    if len(unready) < len(topology.masters) and restarted.nodes:
        stale_state.release_leases(api, restarted)
    if unready:
        return [f"the API server on {', '.join(unready)}"]
    try:
        missing = stale_state.stale(topology, api, restarted) or _missing_objects(topology, api)
        # During an etcd alarm the status of objects cannot change, so do not wait for it.
        if missing and has_alarms():
            missing = []
        return missing or _missing_members(topology)
    except RequestError as error:
        return [f"the API at {api_urls.api_server(topology)}: {pages.describe_failure(error)}"]


def _api_server_url(topology: Topology, master: Node) -> str:
    """Return the URL of a node's API server, or the lab's endpoint if nodes are not routable."""
    if api_urls.reached_directly(topology):
        return f"https://{master.url_host}:{API_PORT}"
    return api_urls.api_server(topology)


def _direct_client(topology: Topology) -> httpx2.Client:
    """Return an anonymous client for the health endpoints of the API servers."""
    context = api_client.ssl_context(topology)
    return httpx2.Client(verify=context, trust_env=False, timeout=5 * topology.patience)


def _unready_servers(topology: Topology, direct: httpx2.Client) -> Iterator[str]:
    urls = {node.name: f"{_api_server_url(topology, node)}/readyz" for node in topology.masters}
    return (name for name, url in urls.items() if not _responds_ok(direct, url))


def _responds_ok(server: httpx2.Client, url: str) -> bool:
    try:
        return server.get(url).status_code == httpx2.codes.OK
    except httpx2.HTTPError:
        return False


def _missing_objects(topology: Topology, api: Api) -> list[str]:
    nodes = {node["metadata"]["name"]: node for node in api.stream("v1", "nodes")}
    wanted = [n.name for n in topology.cluster_nodes]
    if not topology.pod_network:
        # Without a CNI plugin, nodes register but never become Ready.
        unregistered = [f"node {name}" for name in wanted if name not in nodes]
        return unregistered + workloads.unfinished(topology, api, without_network=True)
    missing = []
    ready = [name for name in wanted if name in nodes and workloads.is_ready(nodes[name])]
    if len(ready) < len(wanted):
        missing.append(f"nodes Ready {len(ready)}/{len(wanted)}")
    return missing + workloads.unfinished(topology, api, without_network=False)


def _missing_members(topology: Topology) -> list[str]:
    """Return the unhealthy etcd members, which the API hides as long as etcd has quorum."""
    if not api_urls.reached_directly(topology):
        return []
    unhealthy = [n.name for n in topology.etcd_members if not _is_healthy(topology, n)]
    return [f"the etcd member on {', '.join(unhealthy)}"] if unhealthy else []


def _is_healthy(topology: Topology, node: Node) -> bool:
    context = etcd_ssl_context(topology, node)
    if context is None:
        return True  # kubeadm's CAs have not been copied yet; verify checks on the node
    with httpx2.Client(verify=context, trust_env=False, timeout=5 * topology.patience) as member:
        return _responds_ok(member, f"{client_url(node)}{ETCD_READY}")
