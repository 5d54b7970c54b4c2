"""Whether a lab serves, from API servers to what runs on its nodes, and waiting until it does."""

from __future__ import annotations

import contextlib
import ssl
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

import httpx2
from lightkube import Client
from lightkube.core.exceptions import ApiError
from lightkube.resources.core_v1 import Node as KubeNode

from labtool.errors import WaitTimeoutError
from labtool.etcd_client import alarms
from labtool.kube import api_client, stale_state, workloads
from labtool.plan.components import ETCD_READY
from labtool.plan.node import API_PORT, Node, client_url, peer_url
from labtool.plan.restarted import Restarted
from labtool.plan.topology import Topology
from labtool.state import lab
from labtool.wait import poll

if TYPE_CHECKING:
    from lightkube.models.core_v1 import NodeStatus

READY_SECONDS = 180
# Nodes may have to fetch the images of the pod network, each by itself (docs/cni.md).
FETCH_SECONDS = 300
MEMBER_SECONDS = 15
_POLL_SECONDS = 0.2
_ASK_FOR_ALARMS_SECONDS = 5


def wait_ready(
    topology: Topology, on_progress: Callable[[str], None], restarted: Restarted | None = None
) -> None:
    """Wait until each API server is ready, each node Ready and the add-ons serve.

    Args:
        topology: the lab.
        on_progress: called with what is still missing.
        restarted: machines whose state from before doesn't count.

    Raises:
        WaitTimeoutError: the deadline passed; says what was missing last.
    """
    allowed = READY_SECONDS * topology.patience
    if topology.cni.registry:
        allowed += FETCH_SECONDS
    refusing = _Refusing(topology, _ASK_FOR_ALARMS_SECONDS)
    # One connection for all polls: each new one costs the few cores a handshake.
    with (
        api_client.client(topology, again=0) as api,
        httpx2.Client(
            verify=api_client.trust(topology), trust_env=False, timeout=5 * topology.patience
        ) as direct,
    ):
        for _ in poll(allowed, every=_POLL_SECONDS * topology.patience):
            missing = _missing(topology, direct, api, restarted or Restarted(), refusing)
            if not missing:
                return
            on_progress("; ".join(missing))
    raise WaitTimeoutError(
        f"lab {topology.name} was not ready within {allowed} s",
        cause="\n".join(missing),
        next_step=f"labtool verify {topology.name}",
    )


def lacks(topology: Topology) -> list[str]:
    """What keeps the lab from serving at this moment; empty where nothing does."""
    with (
        api_client.client(topology, again=0) as api,
        httpx2.Client(
            verify=api_client.trust(topology), trust_env=False, timeout=5 * topology.patience
        ) as direct,
    ):
        return _missing(topology, direct, api, Restarted(), _Refusing(topology))


def serves(topology: Topology) -> bool:
    """Whether each API server is ready now, with a certificate of the lab's CA."""
    timeout = 5 * topology.patience
    known = api_client.trust(topology)
    with httpx2.Client(verify=known, trust_env=False, timeout=timeout) as direct:
        return all(_serves(direct, _instance(topology, n)) for n in topology.masters)


def wait_for_member(topology: Topology, node: Node) -> None:
    """Wait until a machine's member of etcd serves its peers, for MEMBER_SECONDS at most.

    Members that start at the same moment ask each other for a hash before any of them
    answers, and each waits twice for 7 s in vain (etcd, server/etcdserver/corrupt.go,
    InitialCheck).
    """
    known = etcd_trust(topology, node)
    if known is None:
        return  # the lab was stopped before it was made
    # The handshake alone proves nothing: it is answered before the check.
    with httpx2.Client(verify=known, trust_env=False, timeout=topology.patience) as peer:
        pause = _POLL_SECONDS / 2 * topology.patience
        for _ in poll(MEMBER_SECONDS * topology.patience, every=pause):
            with contextlib.suppress(httpx2.HTTPError):
                peer.get(f"{peer_url(node)}/version")
                return


def etcd_trust(topology: Topology, node: Node) -> ssl.SSLContext | None:
    """How to talk to a machine's member of etcd; None where it never got a certificate."""
    ca, cert, key = lab.etcd_client(topology, node)
    if not cert.exists():
        return None
    known = ssl.create_default_context(cafile=ca)
    known.load_cert_chain(cert, key)
    return known


class _Refusing:
    """Whether etcd refuses writes: what the API says of nodes and pods then stays as it was.

    Args:
        topology: whose etcd.
        after: seconds until it is asked at first; then it is asked as often.
    """

    def __init__(self, topology: Topology, after: float = 0) -> None:
        self._topology = topology
        self._after = after
        self._next = time.monotonic() + after
        self._found = False

    def __call__(self) -> bool:
        if time.monotonic() >= self._next:
            self._found = bool(alarms.raised(self._topology))
            self._next = time.monotonic() + self._after
        return self._found


def _missing(
    topology: Topology,
    direct: httpx2.Client,
    api: Client,
    restarted: Restarted,
    refusing: Callable[[], bool],
) -> list[str]:
    """What still keeps the lab from being ready, in boot order; asks no further than needed."""
    late = [n.name for n in topology.masters if not _serves(direct, _instance(topology, n))]
    if len(late) < len(topology.masters) and restarted.nodes:
        stale_state.release_leases(api, restarted)
    if late:
        return [f"the API server on {', '.join(late)}"]
    try:
        missing = stale_state.stale(topology, api, restarted) or _missing_objects(topology, api)
        if missing and refusing():
            missing = []
        return missing or _missing_members(topology)
    except (ApiError, httpx2.HTTPError) as error:
        return [f"the API at {topology.api_server}: {error}"]


def _instance(topology: Topology, master: Node) -> str:
    """One master's API server; where machines can't be reached directly, the way that leads in."""
    if topology.reached_directly:
        return f"https://{master.url_host}:{API_PORT}"
    return topology.api_server


def _serves(direct: httpx2.Client, server: str) -> bool:
    return _serves_path(direct, f"{server}/readyz")


def _serves_path(server: httpx2.Client, url: str) -> bool:
    try:
        return server.get(url).status_code == httpx2.codes.OK
    except httpx2.HTTPError:
        return False


def _missing_objects(topology: Topology, api: Client) -> list[str]:
    nodes = {n.metadata.name: n.status for n in api.list(KubeNode) if n.metadata}
    wanted = [n.name for n in topology.cluster_nodes]
    # Without a network no node can be Ready; registered is as far as it gets.
    bare = not topology.pod_network
    missing = [f"node {name}" for name in wanted if name not in nodes] if bare else []
    ready = [name for name in wanted if name in nodes and node_is_ready(nodes[name])]
    if not bare and len(ready) < len(wanted):
        missing.append(f"nodes Ready {len(ready)}/{len(wanted)}")
    return missing + workloads.unfinished(topology, api, without_network=bare)


def _missing_members(topology: Topology) -> list[str]:
    """Members of etcd that don't serve, which a majority hides from the API."""
    if not topology.reached_directly:
        return []
    late = [n.name for n in topology.etcd_members if not _is_healthy(topology, n)]
    return [f"the etcd member on {', '.join(late)}"] if late else []


def _is_healthy(topology: Topology, node: Node) -> bool:
    known = etcd_trust(topology, node)
    if known is None:
        return True  # an earlier labtool left no certificate here; verify looks from the inside
    with httpx2.Client(verify=known, trust_env=False, timeout=5 * topology.patience) as member:
        return _serves_path(member, f"{client_url(node)}{ETCD_READY}")


def node_is_ready(status: NodeStatus | None) -> bool:
    """Whether a node's Ready condition is True."""
    conditions = (status.conditions or []) if status else []
    return any(c.type == "Ready" and c.status == "True" for c in conditions)
