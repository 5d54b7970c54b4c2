"""The `cluster` argument that checks of `labtool verify` use to work with test pods and Services.

It waits for those objects and sends requests from pods and nodes. The objects come in named sets,
which a check lists in `uses`. `patience` is the lab's timeout multiplier, and netexec is the test
server in Kubernetes' agnhost image.
"""

from __future__ import annotations

import json
import re
import threading
import time
import urllib.parse
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any

from labtool import wait
from labtool.clients.kube.workloads import is_ready
from labtool.clients.nodes.probe_job import Jobs
from labtool.diagnosis.facts.model import NODE, Kind, Part
from labtool.diagnosis.facts.upstream_errors import CNI_ERROR, NO_NETWORK, NOT_STARTED, error_kind
from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import networks
from labtool.verify.cluster import reachability_jobs
from labtool.verify.cluster.api import ApiRejected, CheckApi
from labtool.verify.cluster.object_manager import START_SECONDS, ObjectManager
from labtool.verify.cluster.pod_progress import PodProgress
from labtool.verify.cluster.pod_watch import PodWatch
from labtool.verify.model import POD_NETWORK, RUNTIME, CheckFailed, expect
from labtool.verify.node.node_view import ProbeRun
from labtool.verify.resources import manifests
from labtool.verify.resources.objects import CORE, HTTP, NAMESPACE, pod_on
from labtool.verify.waits import (
    BUDGET,
    LISTEN_SECONDS,
    STEP,
    CheckTimeout,
    poll,
    wait_for,
)

READY_SECONDS = 40.0
# Waits are extended until no pod has made progress for this long. A large lab takes minutes.
QUIET_SECONDS = 15.0
# The default timeout of a probe job that competes with the starting test pods for the CPU.
_JOB_SECONDS = 12
# The duration of each repetition of a node's failed request.
_REPEAT_SECONDS = 5
# Boilerplate to strip from event messages: gRPC prefixes, container IDs and the "combined" note.
_NOISE = re.compile(
    r'rpc error: code = \w+ desc = | "[0-9a-f]{64}"|\(combined from similar events\): '
)


class NoResponse(CheckFailed):
    """A request from a pod got no response."""


class Cluster(ObjectManager):
    """Gives checks access to the test objects in the cluster.

    Attributes:
        off: the nodes that are not running, which `topology` omits.
        api: the API client, for requests that have no helper here.
        listen_seconds: how long a container may take to listen after it starts.
    """

    def __init__(
        self, topology: Topology, api: CheckApi, uses: Iterable[str], off: Collection[str] = ()
    ) -> None:
        super().__init__(topology, api, uses, off)
        self.listen_seconds = LISTEN_SECONDS * topology.patience
        self._quiet_seconds = QUIET_SECONDS * topology.patience
        self._pods = PodWatch(api)
        self._progress = PodProgress(api)
        # By node, the background run of the probe script, which sends that node's requests.
        self._reach: dict[str, ProbeRun] = {}
        self._reach_jobs: Jobs = {}
        self._reach_lock = threading.Lock()

    # --- lifecycle ----------------------------------------------------------

    def start(self) -> None:
        """Start creating the test objects in the background."""
        # Waits and API requests get more time while the pods are starting.
        BUDGET.is_busy = self._pods_are_starting
        self.api.is_busy = lambda: self._progress.seen_within(self._quiet_seconds)
        super().start()

    def settle(self) -> None:
        """Wait until no more pods become ready, including those that controllers create."""
        if self._creation is None:
            return
        self.wait_until_created()
        while self._seconds_since_progress() < START_SECONDS * self.topology.patience:
            self.pods()
            time.sleep(STEP * self.topology.patience)

    # --- pods ---------------------------------------------------------------

    def pods(self) -> dict[str, Json]:
        """Return the test pods by name."""
        self.wait_until_created()
        pods = self._pods.current()
        self._progress.observe(pods)
        return pods

    def ready_pod(self, name: str, seconds: float = READY_SECONDS) -> Json:
        """Wait until a pod is ready, and return it.

        The timeout counts from the creation of the test objects. If a pod never starts, only the
        first checks that need it have to wait.
        """
        self.wait_until_created()
        patience = self.topology.patience
        # Divide by `patience`, because `poll` multiplies its timeout by it.
        remaining = max(self._created_at + seconds * patience - time.monotonic(), 0.5) / patience

        pod = poll(
            lambda: self.pods().get(name, {}),
            is_ready,
            seconds=remaining,
            give_up=self._startup_stalled,
        )
        if not is_ready(pod):
            raise self._not_ready(name)
        return pod

    def wait_for_pod(
        self, name: str, what: str, accept: Callable[[Json], object], seconds: float
    ) -> Json:
        """Wait until `accept` is true of a pod. A timeout reports the pod's state and node."""
        try:
            return wait_for(
                what,
                lambda: self.pods().get(name, {}),
                lambda pod: pod and accept(pod),
                seconds=seconds,
                show=lambda _: self.describe_pod(name),
            )
        except CheckTimeout as error:
            _, error.subject = pod_problem(self._event(name), self.node_name(name))
            raise

    def running_pod(self, name: str) -> Json:
        """Wait until a pod is running, whether or not it is ready, and return it."""
        what = f"pod {name} is running"
        return self.wait_for_pod(
            name, what, lambda p: p["status"].get("phase") == "Running", seconds=25
        )

    def replace_pod(self, old: Json, what: str, seconds: float) -> None:
        """Delete a StatefulSet's pod, and wait until its replacement is ready."""
        name, uid = old["metadata"]["name"], old["metadata"]["uid"]
        self.api.delete(f"{CORE}/pods/{name}")
        wait_for(
            what,
            lambda: self.pods().get(name, {}),
            lambda pod: is_ready(pod) and pod["metadata"]["uid"] != uid,
            seconds=seconds,
            show=lambda _: "",
        )

    def node_name(self, pod: str) -> str:
        """Return the node that a pod is assigned to, or an empty string."""
        return str(self.pods().get(pod, {}).get("spec", {}).get("nodeName", ""))

    def _not_ready(self, name: str) -> CheckFailed:
        event, node = self._event(name), self.node_name(name)
        kind, subject = pod_problem(event, node)
        return CheckFailed(
            f"pod {name} is not Ready: {event}",
            tried=f"kubectl -n {NAMESPACE} describe pod {name}",
            got=self.describe_pod(name).removesuffix(f"; {event}"),
            node=node,
            kind=kind,
            subject=subject,
        )

    def expect_started(self, uses: Iterable[str], nodes: Collection[str]) -> None:
        """Explain a timeout: fail if the runtime could not start a pod that the check needs.

        Args:
            uses: the check's sets of objects.
            nodes: consider only pods on these nodes, or all pods if empty.
        """
        bodies = (body for name in uses for _, body in manifests.SETS[name](self.topology))
        # A pod has the name of its object, with a suffix if a controller created it.
        prefixes = tuple(f"{body['metadata']['name']}-" for body in bodies)
        for name, pod in self.pods().items():
            on_node = not nodes or pod["spec"].get("nodeName") in nodes
            waiting = on_node and f"{name}-".startswith(prefixes) and not is_ready(pod)
            if waiting and NOT_STARTED.search(self._event(name)):
                raise self._not_ready(name)

    def expect_running(self, node: str, what: str, got: object = "") -> None:
        """Fail if a node that the check needs is stopped, and blame that node."""
        if node in self.off:
            raise CheckFailed(what, got=got, node=node, kind=Kind.ABSENT, subject=Part(NODE, node))

    def _pods_are_starting(self) -> bool:
        return bool(self._created_at) and self._progress.within(self._quiet_seconds)

    def _startup_stalled(self) -> bool:
        """Return whether some pods became ready, but none has made progress recently."""
        return self._progress.any_ready and not self._pods_are_starting()

    def _seconds_since_progress(self) -> float:
        """Return the time since a pod last made progress, or since the objects were created."""
        return time.monotonic() - max(self._progress.last_at, self._created_at)

    def describe_pod(self, name: str) -> str:
        """Describe a pod's state and last event in one line."""
        pod = self.pods().get(name)
        if pod is None:
            return f"pod {name} not found"
        status = pod["status"]
        states = [json.dumps(c.get("state", {})) for c in status.get("containerStatuses", [])]
        node = pod["spec"].get("nodeName", "no node yet")
        return "; ".join(
            [f"pod {name} on {node}: {status.get('phase')}", *states, self._event(name)]
        )

    def events(self, name: str) -> list[Json]:
        """Return the events of a test object."""
        return self.api.items(f"{CORE}/events?fieldSelector=involvedObject.name%3D{name}")

    def _event(self, name: str) -> str:
        """Return the message of a pod's most informative warning, or else name its last event."""
        items = self.events(name)
        messages = [str(e.get("message", "")) for e in items if e.get("type") == "Warning"]
        if not messages:
            return f"its last event is {items[-1].get('reason')}" if items else "no events"
        # The runtime's error is more informative than the back-off event that follows it.
        runtime_errors = [message for message in messages if NOT_STARTED.search(message)]
        latest = runtime_errors[-1] if runtime_errors else messages[-1]
        return _NOISE.sub("", latest)

    def address(self, name: str, family: str = "") -> str:
        """Return a pod's IP address in a family, by default the primary one."""
        addresses = [str(pod_ip["ip"]) for pod_ip in self.ready_pod(name)["status"]["podIPs"]]
        return _address_in_family(addresses, family, f"pod {name}")

    def service_address(self, name: str, family: str = "") -> str:
        """Return a Service's cluster IP in a family, by default the primary one."""
        return _address_in_family(self.service(name)["clusterIPs"], family, f"Service {name}")

    def ready_endpoints(self, service: str) -> list[Json]:
        """Return the ready endpoints in a Service's EndpointSlices."""
        path = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
        slices = self.api.items(f"{path}?labelSelector=kubernetes.io%2Fservice-name%3D{service}")
        return [e for s in slices for e in s.get("endpoints") or () if e["conditions"].get("ready")]

    def service(self, name: str) -> Json:
        """Return a Service's spec."""
        self.wait_until_created()
        return dict(self.api.get(f"{CORE}/services/{name}")["spec"])

    # --- requests from pods ---------------------------------------------------

    def connection_attempts(self) -> Iterator[None]:
        """Yield at least once, and again for as long as a pod's server may still be starting.

        A container is running before its server listens. The delay is longer while other pods
        start, because they compete for the CPU.
        """
        yield from wait.poll(self.listen_seconds, every=STEP)
        while self._pods_are_starting():
            time.sleep(STEP)
            yield

    def request(self, pod: str, path: str, **query: str | int) -> str:
        """Send a request to a netexec pod through the API server's proxy, and return the body."""
        self.ready_pod(pod)
        query_string = f"?{urllib.parse.urlencode(query)}" if query else ""
        for _ in self.connection_attempts():
            try:
                return self.api.text(f"{CORE}/pods/{pod}:{HTTP}/proxy/{path}{query_string}")
            except ApiRejected as error:
                if "connection refused" not in error.got:
                    raise
                refused = error
        raise refused

    def dial(
        self, pod: str, host: str, port: int, *, once: bool = False, **query: str | int
    ) -> list[str]:
        """Send a request from a pod, and return the responses.

        Args:
            pod: the client pod.
            host: the target's address or name.
            port: the target's port.
            once: send only one request. By default it is repeated if it is refused, because a
                container is running shortly before its server listens, or if UDP times out.
            query: netexec's parameters `protocol` (http or udp), `request` and `tries`.

        Raises:
            NoResponse: a request got no response.
        """
        params: dict[str, str | int] = {
            "request": "hostname",
            "protocol": "http",
            "tries": 1,
            **query,
        }
        tried = f"{params['protocol']} from pod {pod} to {host}:{port}"
        self.ready_pod(pod)
        for _ in self.connection_attempts():
            try:
                result = json.loads(self.request(pod, "dial", host=host, port=port, **params))
            except ApiRejected as error:
                raise self._no_response(pod, tried, error.message) from error
            # An unexpected response, such as a 404 from another server, is in neither list.
            if not result.get("errors") and result.get("responses"):
                return list(result["responses"])
            reason = (result.get("errors") or ["empty response"])[0]
            # The kernel drops a packet that is queued for kube-network-policies whenever that
            # rewrites its rules, and rate-limits the ICMP errors of a closed port.
            may_be_lost = params["protocol"] == "udp" and "i/o timeout" in reason
            if once or not (may_be_lost or "connection refused" in reason):
                break
        raise self._no_response(pod, tried, reason)

    def _no_response(self, pod: str, tried: str, error: str) -> NoResponse:
        return NoResponse(
            f"no response over {tried}",
            tried=tried,
            got=error,
            # The sender now fragments its packets, so a retry would pass and hide the MTU problem.
            final="message too long" in error,
            kind=error_kind(error, Kind.TIMEOUT),
            peer=Part("", self.node_name(pod)),
        )

    def shell(self, pod: str, line: str) -> tuple[str, str]:
        """Run a shell command in a netexec pod, and return its output and error."""
        result = json.loads(self.request(pod, "shell", cmd=line))
        return str(result.get("output", "")), str(result.get("error", ""))

    # --- requests from nodes ----------------------------------------------------

    def reachability(self, name: str, key: str) -> dict[str, Any]:
        """Return the result of a node's request to a pod or a Service.

        The first call starts the requests on all nodes. A failed request is repeated while pods
        are starting, because kube-proxy competes with them for the CPU.
        """
        self.wait_until_created()
        with self._reach_lock:
            if not self._reach:
                self._reach_jobs = reachability_jobs.jobs(self.topology, _probe_targets(self))
                for node in self.topology.cluster_nodes:
                    self._reach[node.name] = ProbeRun(self.topology, node, self._reach_jobs)
        result = dict(self._reach[name].results()[key])
        while "error" in result and self._pods_are_starting():
            job = self._reach_jobs[key] | {"seconds": _REPEAT_SECONDS}
            result = self.probe_from(self.topology.node(name), key, job)
        return result

    def clear_cache(self) -> None:
        """Discard the cached results of `reachability`."""
        with self._reach_lock:
            self._reach = {}

    def probe_from(self, node: Node, key: str, job: dict[str, Any]) -> dict[str, Any]:
        """Run one more probe job on a node, for a target that did not exist earlier."""
        jobs = {key: {"timeout": _JOB_SECONDS} | job}
        return dict(ProbeRun(self.topology, node, jobs).results()[key])


def _probe_targets(cluster: Cluster) -> dict[str, tuple[str, int]]:
    """Return the addresses of the pods and Services in the set `probes`, by job key.

    NodePorts are included if a check uses them and the API accepted their Service.
    """
    topology = cluster.topology
    targets = {
        f"cluster_ip:{networks.family(cluster_ip)}": (cluster_ip, 80)
        for cluster_ip in cluster.service("probe")["clusterIPs"]
    }
    if cluster.has("node-ports"):
        port = cluster.service("probe-nodes")["ports"][0]["nodePort"]
        for node in topology.cluster_nodes:
            for address in node.addresses:
                targets[f"node_port:{node.name}:{networks.family(address)}"] = (address, port)
    for node in topology.cluster_nodes:
        for pod_ip in cluster.ready_pod(pod_on("probe", node.name))["status"]["podIPs"]:
            targets[f"pod:{node.name}:{networks.family(pod_ip['ip'])}"] = (pod_ip["ip"], HTTP)
    return targets


def _address_in_family(addresses: list[str], family: str, owner: str) -> str:
    matching = [a for a in addresses if not family or networks.family(a) == family]
    expect(matching, f"{owner} has no {family} address", got=", ".join(addresses), kind=Kind.ABSENT)
    return matching[0]


def pod_problem(event: str, node: str) -> tuple[Kind, Part]:
    """Return the kind and subject of a failure, given the event of a pod that is not ready."""
    if node and (CNI_ERROR.search(event) or NO_NETWORK.search(event)):
        component = POD_NETWORK
    elif node and NOT_STARTED.search(event):
        component = RUNTIME
    else:
        return Kind.TIMEOUT, Part("", node)
    kind = Kind.TIMEOUT if "deadline exceeded" in event else Kind.NOT_STARTED
    return kind, Part(component, node)
