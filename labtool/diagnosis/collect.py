"""Observes a lab: runs the probes on all nodes and queries the API, in parallel and with deadlines.

A quick observation is enough to see whether anything is wrong. A detailed one adds what explains a
fault and takes longer: logs, exit codes, kubeconfig tests, events and edits of managed objects.
"""

from __future__ import annotations

import base64
import datetime as dt
import json
import math
import os
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import replace

from labtool import parallel, render
from labtool.diagnosis.model import API, BALANCER, DNS, ETCD, KUBELET, PROXY
from labtool.diagnosis.observation import RUNNING, ApiFacts, Json, NodeFacts, Observation
from labtool.diagnosis.parts import HOME_CERTIFICATE, kubeconfigs, pod_pattern
from labtool.diagnosis.probes import components, files, network
from labtool.drift import node_probe
from labtool.drift.reports import installed_files
from labtool.errors import LabtoolError
from labtool.machines import Provider
from labtool.machines.docker import DockerProvider
from labtool.node_scripts.loader import collector_command
from labtool.plan import vm_sizes
from labtool.plan.components import CLUSTER, KUBELET_PORT, STATS_PORT, Role, RunsAs
from labtool.plan.node import API_PORT, CLIENT_PORT, PEER_PORT, Node
from labtool.plan.topology import Topology
from labtool.spec.networks import IPV4, host_port
from labtool.state import lab

# The timeout of each request, and how long a node has to respond with all of them.
_REQUEST_SECONDS, _NODE_SECONDS = 1.5, 4.0
# Each multiple of this load average per CPU adds the timeouts once more.
_BUSY_LOAD, _MAX_BUSY_FACTOR = 4.0, 3
_NODES_AT_ONCE = 5
_OWN_CHAINS = ("KUBE-", "DOCKER", "LABTOOL", "labtool", "cali", "CNI-")
_OWN_TABLES = ("kube-", "labtool", "docker-")


def node_states(topology: Topology, provider: Provider) -> Observation:
    """Observe only which nodes run, and this host's load unless the nodes are elsewhere."""
    states = provider.states(topology)
    load = 0.0 if topology.over_ssh else os.getloadavg()[0] / (os.cpu_count() or 1)
    return Observation(states, dict(_stopped_seconds(topology, provider, states)), load=load)


def observe(topology: Topology, provider: Provider, *, detailed: bool) -> Observation:
    """Collect the facts about a lab. Whatever does not respond in time is left unknown."""
    return Observer(topology, provider, node_states(topology, provider)).observe(detailed=detailed)


class Observer:
    """Observes a lab repeatedly, and waits only once for a node that hangs.

    Args:
        topology: the lab.
        provider: the provider of its nodes.
        states: the result of `node_states`.
    """

    def __init__(self, topology: Topology, provider: Provider, states: Observation) -> None:
        self._topology, self._provider, self._states = topology, provider, states
        self._previous: dict[str, Future[NodeFacts]] = {}

    def observe(self, *, detailed: bool) -> Observation:
        """Collect the facts. Whatever does not respond in time is left unknown."""
        topology, provider, states = self._topology, self._provider, self._states
        running = [node for node in topology.nodes if states.states[node.name] == RUNNING]
        busy = min(math.ceil(states.load / _BUSY_LOAD), _MAX_BUSY_FACTOR)
        crowding = max(busy, math.ceil(len(running) / _NODES_AT_ONCE), 1)
        scale = vm_sizes.probe_patience(topology) * crowding
        timeout = _REQUEST_SECONDS * scale
        # Under emulation, the probes would slow the cluster down enough to fail the API's checks.
        api_first = vm_sizes.is_emulated(topology)
        api = self._api(running, timeout, detailed=detailed) if api_first else None
        deadline = time.monotonic() + _NODE_SECONDS * scale
        pending = {
            node.name: parallel.start(
                _node_facts,
                topology,
                provider,
                node,
                _request(topology, node, timeout, detailed=detailed),
            )
            for node in running
        }
        if not api_first:
            api = self._api(running, timeout, detailed=detailed)
        # A node that is only slow finishes its previous probes while the others are awaited.
        for _ in range(2):
            awaited = [future for name, future in pending.items() if not self._hangs(name)]
            wait(awaited, max(deadline - time.monotonic(), 0.1))
        nodes = {}
        for name, future in pending.items():
            with suppress(TimeoutError, LabtoolError, ValueError):
                nodes[name] = future.result(0)
        self._previous = pending
        return replace(states, nodes=nodes, api=api)

    def _api(self, running: Sequence[Node], timeout: float, *, detailed: bool) -> ApiFacts | None:
        topology = self._topology
        if not running or (topology.blank and not lab.kubeconfig(topology).exists()):
            return None
        from labtool.diagnosis import api_facts  # noqa: PLC0415 - loads while the probes run

        responsive = [node for node in running if not self._hangs(node.name)]
        return api_facts.collect(topology, self._provider, responsive, timeout, detailed=detailed)

    def _hangs(self, node: str) -> bool:
        """Return whether the probes of the previous observation are still running on a node."""
        return node in self._previous and not self._previous[node].done()


def etcd_members(topology: Topology, provider: Provider, nodes: Sequence[Node]) -> Observation:
    """Observe only the view that the etcd member on each of the nodes has of its cluster."""

    def view(node: Node) -> tuple[str, NodeFacts]:
        timeout = _NODE_SECONDS * vm_sizes.probe_patience(topology)
        request = _request(topology, node, timeout, detailed=False)
        command = collector_command([components], {**request, "components": []})
        with suppress(LabtoolError, ValueError):
            return node.name, NodeFacts.from_dict(
                json.loads(provider.execute(topology, node, command).output)
            )
        return node.name, NodeFacts()

    return Observation({}, nodes=dict(parallel.each(view, nodes)))


def _node_facts(topology: Topology, provider: Provider, node: Node, request: Json) -> NodeFacts:
    """Run the probes on a node.

    Raises:
        ValueError: the node did not respond with facts.
    """
    command = collector_command((components, files, network, node_probe), request)
    facts = NodeFacts.from_dict(json.loads(provider.execute(topology, node, command).output))
    overrides = topology.spec.get("overrides", "")
    for row in facts.drift["files"] if facts.drift else ():
        public = row.get("current") and render.is_public(row["role"], row["path"], overrides)
        for key in ("content", "current"):
            row[key] = base64.b64decode(row[key]).decode(errors="replace") if public else ""
    return facts


def _request(topology: Topology, node: Node, timeout: float, *, detailed: bool) -> Json:
    """Return what the probes need to know about the node."""
    installed = {c.name: c for c in topology.components(node) if c.runs_as is not RunsAs.ENGINE}
    has_services = node.role in CLUSTER and topology.pod_network and not topology.blank
    leftovers = topology.cni.leftovers
    name = f"kubernetes.default.svc.{topology.domain}"
    return {
        "detailed": detailed,
        "timeout": timeout,
        "components": [
            {
                "name": component.name,
                "process": component.process,
                "pods": pod_pattern(component, node),
                "health": health
                if (health := topology.health(component, node)).startswith("http")
                else "",
            }
            for component in installed.values()
        ],
        "etcd": host_port(topology.loopback, CLIENT_PORT) if ETCD in installed else "",
        "haproxy": f"http://{host_port(topology.loopback, STATS_PORT)}/stats;csv"
        if BALANCER in installed
        else "",
        "kubeconfigs": {
            path: config.resource for path, config in kubeconfigs(topology, node).items()
        },
        "paths": [HOME_CERTIFICATE],
        "image_files": list(installed_files(topology, node)),
        "families": ["-4" if family == IPV4 else "-6" for family in topology.families],
        "own_chains": [*_OWN_CHAINS, *leftovers.get("chains", ())],
        "own_tables": [*_OWN_TABLES, *leftovers.get("tables", ())],
        "connect": [
            {"component": component, "node": peer, "host": host, "port": port}
            for component, peer, host, port in _connections(topology, node)
        ],
        # A refused connection also shows that the tunnel works.
        "tunnel": {"devices": [topology.cni.devices[IPV4]], "port": KUBELET_PORT}
        if has_services and topology.cni.tunnel
        else None,
        "resolve": [{"component": DNS, "node": "", "host": topology.dns_address, "name": name}]
        if has_services and PROXY in installed
        else [],
    }


def _connections(topology: Topology, node: Node) -> Iterator[tuple[str, str, str, int]]:
    """Yield the component, node, address and port of each connection that a node needs."""
    others = [peer for peer in topology.nodes if peer != node]
    if node in topology.etcd_members:
        yield from (
            (ETCD, p.name, p.address, PEER_PORT) for p in others if p in topology.etcd_members
        )
    if node.role is Role.MASTER and topology.etcd_external:
        yield from ((ETCD, peer.name, peer.address, CLIENT_PORT) for peer in topology.etcd_members)
    if node.role is Role.MASTER:
        for peer in (peer for peer in others if peer.role in CLUSTER):
            kubelet = next(c for c in topology.components(peer) if c.name == KUBELET)
            yield KUBELET, peer.name, peer.address, kubelet.ports[0].number
    if node in topology.api_proxies or (node.role in CLUSTER and not topology.api_proxies):
        yield from ((API, peer.name, peer.address, API_PORT) for peer in topology.masters)
    if node.role in CLUSTER:
        yield from ((BALANCER, peer.name, peer.address, API_PORT) for peer in topology.balancers)
        if not topology.blank and topology.spec.get("proxy_mode") != "none":
            yield PROXY, node.name, topology.api_service_address, 443


def _stopped_seconds(
    topology: Topology, provider: Provider, states: dict[str, str]
) -> Iterator[tuple[str, float]]:
    if not isinstance(provider, DockerProvider):
        return
    for node in topology.nodes:
        if states[node.name] != RUNNING and (stopped := provider.stopped_at(node.machine)):
            yield node.name, max(time.time() - dt.datetime.fromisoformat(stopped).timestamp(), 0.0)
