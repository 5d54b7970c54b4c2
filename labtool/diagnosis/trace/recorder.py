"""Records what the cluster does while `labtool trace` follows the creation of a pod.

It collects audit events, etcd writes, scheduler metrics, and kubelet and runtime logs from the
nodes. A source that cannot be read is left empty instead of failing the command.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from labtool import parallel
from labtool.clients.etcd.metrics import Metrics
from labtool.clients.nodes.agent import Agent
from labtool.diagnosis.diagram.monitor import node_states
from labtool.diagnosis.diagram.snapshot import RUNNING
from labtool.diagnosis.trace import attribution
from labtool.diagnosis.workloads import facts
from labtool.errors import ProviderError
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider

ATTEMPT_METRIC = "scheduler_scheduling_algorithm_duration_seconds"


def etcd_key(obj: Json) -> str:
    """Return the etcd key of a workload or an EndpointSlice."""
    metadata = obj["metadata"]
    return f"/registry/{obj['kind'].lower()}s/{metadata['namespace']}/{metadata['name']}"


@dataclass(frozen=True, slots=True)
class Evidence:
    """The records from the nodes. Each entry has its `node`, and its `time` on a common clock.

    Attributes:
        requests: audit events, in order; `end` is when the response was complete, and `client` is
            the control-plane node that sent the request, if that is known.
        writes: etcd keys and revisions. Their `node` is the member that was watched.
        logs: lines from the pod's node, by unit.
        attempt_seconds: how long choosing a node took, if there was exactly one attempt.
        etcd_servers: the endpoints of the API server on each node.
        etcd_members: the member that the API server on each node writes to, if that is known.
        offsets: how many seconds each node's clock is ahead; empty if they share one.
        api_node: the node of the only API server; empty if there are several.
        exchange: the request as labtool observed it. Set only if no audit log recorded it.
        pod_versions: the pod's first versions, in order. Set only together with `exchange`.
    """

    requests: list[Json] = field(default_factory=list)
    writes: list[Json] = field(default_factory=list)
    logs: dict[str, list[Json]] = field(default_factory=dict)
    scheduler_node: str = ""
    attempt_seconds: float | None = None
    offsets: dict[str, float] = field(default_factory=dict)
    etcd_servers: dict[str, list[str]] = field(default_factory=dict)
    etcd_members: dict[str, str] = field(default_factory=dict)
    api_node: str = ""
    exchange: Json = field(default_factory=dict)
    pod_versions: list[Json] = field(default_factory=list)


class Recorder:
    """Collects the records through a helper process (an `Agent`) on each node that is involved."""

    def __init__(self, topology: Topology, provider: Provider) -> None:
        self._topology, self._provider = topology, provider
        self._agents: dict[str, Agent] = {}
        self._offsets: dict[str, float] = {}
        self._member = self._scheduler = ""
        self._attempts_before = (0.0, 0.0)
        self._started = time.time()

    def start(self, scheduler_host: str) -> None:
        """Start recording. Workers are contacted later, and only the one that gets the pod."""
        topology = self._topology
        states = node_states(topology, self._provider)
        running = [node for node in topology.masters if states[node.name] == RUNNING]
        parallel.each(self._connect, [node.name for node in running])
        members = (node.name for node in topology.etcd_members if states[node.name] == RUNNING)
        # Every member sees all writes, so stop at the first on which a watch starts.
        self._member = next((name for name in members if self.query(name, "watch_etcd")), "")
        self._scheduler = next(
            (n.name for n in running if n.effective_hostname == scheduler_host), ""
        )
        self._attempts_before = self._attempts()

    def _connect(self, name: str) -> None:
        """Start a node's agent once. Only a node that responds gets a clock offset."""
        node = next((node for node in self._topology.nodes if node.name == name), None)
        if node is None or name in self._agents:
            return
        # The agent times each etcd write, so it must not wait for the CPU.
        agent = self._agents[name] = Agent(self._topology, self._provider, node, urgent=True)
        with suppress(ProviderError):
            agent.call("clock")  # returns once Python has started
            before, node_time, after = time.time(), agent.call("clock"), time.time()
            self._offsets[name] = node_time - (before + after) / 2

    def query(self, node: str, method: str, *arguments: Any) -> Any:
        """Return a node's response to a request, or None if it fails."""
        self._connect(node)
        with suppress(ProviderError):
            return self._agents[node].call(method, *arguments) if node in self._offsets else None
        return None

    def first_written(self, objects: list[Json]) -> Json:
        """Return the object that was created first; creationTimestamp has only whole seconds."""
        by_key = {etcd_key(obj): obj for obj in objects}
        keys = (write["key"] for write in self.query(self._member, "writes") or ())
        return next((by_key[key] for key in keys if key in by_key), objects[0])

    def _attempts(self) -> tuple[float, float]:
        """Return the number of scheduling attempts so far, and their total duration in seconds."""
        lines = (self.query(self._scheduler, "scheduler_metrics") or "").splitlines()
        metrics = Metrics.parse("\n".join(x for x in lines if x.startswith(ATTEMPT_METRIC)))
        return metrics.count(ATTEMPT_METRIC), metrics.value(f"{ATTEMPT_METRIC}_sum") or 0

    def _only_attempt_seconds(self) -> float | None:
        """Return how long scheduling took, if there was exactly one attempt since the start."""
        count_before, seconds_before = self._attempts_before
        count, seconds = self._attempts()
        return seconds - seconds_before if count - count_before == 1 else None

    def collect(self, pod_node: str) -> Evidence:
        """Return everything that was recorded since the start."""
        topology = self._topology
        self._connect(pod_node)
        # Containers share the kernel's clock, so a measured offset would only add noise.
        own_clocks = {n.name for n in topology.nodes if topology.capabilities(n).own_kernel}
        offsets = {node: value for node, value in self._offsets.items() if node in own_clocks}

        def entries(node: str, *request: Any) -> list[Json]:
            response = self.query(node, *request) or ()
            return [{**x, "node": node, "time": x["time"] - offsets.get(node, 0)} for x in response]

        since = self._started + self._offsets.get(pod_node, 0)
        units = ("kubelet", topology.runtime(pod_node).unit)
        logs = {unit: entries(pod_node, "journal", unit, since) for unit in units}
        attempt = self._only_attempt_seconds()
        requests = self._audited_requests(offsets)
        writes = entries(self._member, "writes")
        api_node = topology.masters[0].name if len(topology.masters) == 1 else ""
        api_nodes = {api_node, *(event["node"] for event in requests)} - {""}
        servers = {node: self.query(node, "etcd_servers") or [] for node in api_nodes}
        members = {n: attribution.etcd_member(topology, n, urls) for n, urls in servers.items()}
        return Evidence(
            requests=requests,
            writes=writes,
            logs=logs,
            scheduler_node=self._scheduler,
            attempt_seconds=attempt,
            offsets=offsets,
            etcd_servers=servers,
            etcd_members=members,
            api_node=api_node,
        )

    def _audited_requests(self, offsets: dict[str, float]) -> list[Json]:
        """Return the audit events of all nodes in order, corrected for their clocks' offsets."""
        requests = []
        for node in self._agents:
            offset = offsets.get(node, 0)
            for event in self.query(node, "requests") or ():
                source_ips = event.get("sourceIPs", ())
                details = {
                    "node": node,
                    "client": attribution.client_node(self._topology, node, source_ips),
                    "time": facts.seconds(event["requestReceivedTimestamp"]) - offset,
                    "end": facts.seconds(event["stageTimestamp"]) - offset,
                }
                requests.append(event | details)
        return sorted(requests, key=lambda event: event["time"])

    def close(self) -> None:
        """Stop the agents."""
        parallel.each(Agent.close, self._agents.values())
