"""Queries a lab's nodes to build snapshots of which components run and how they are connected.

`observe` takes one snapshot, for `labtool diagram` and `explain`. `Monitor` keeps taking them for
the web UI. It often requests a "pulse", the cheap state of a node's processes, etcd and HAProxy,
and reads the more expensive list of sockets less often.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from typing import NamedTuple

from labtool import parallel
from labtool.clients.etcd.responses import Status
from labtool.clients.kube import json_client
from labtool.clients.kube.json_client import Api
from labtool.clients.nodes.agent import Agent
from labtool.diagnosis.diagram.snapshot import RUNNING, Snapshot
from labtool.diagnosis.diagram.survey import (
    API_SERVER,
    CERTIFICATE_FLAGS,
    VIRTUAL_IP_OWNERS,
    Sample,
    observable,
    survey,
)
from labtool.diagnosis.facts import summary
from labtool.diagnosis.facts.parts import process_names
from labtool.errors import LabtoolError, ProviderError
from labtool.model.pki import x509_info
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.provision.providers import NodeAccess


class _Intervals(NamedTuple):
    """The seconds between pulses, and between socket samples."""

    pulse: float
    sockets: float


# The fast intervals apply for _ALERT_SECONDS after a change.
_SLOW_INTERVALS = _Intervals(pulse=1.5, sockets=10.0)
_FAST_INTERVALS = _Intervals(pulse=0.3, sockets=2.0)
_ALERT_SECONDS = 30
_API_TIMEOUT_SECONDS = 2
# A leader keeps working for this long without the API (--leader-elect-renew-deadline).
_LEASE_SECONDS = 10
_STATES = {"exited": "stopped", "created": "stopped", "dead": "stopped"}
_UNREACHABLE = Sample("unreachable")


def node_states(topology: Topology, provider: NodeAccess) -> dict[str, str]:
    """Return each node's state. Without a container, only a failed request shows it is down."""
    if not topology.has_containers:
        return {node.name: RUNNING for node in topology.nodes}
    return {name: _STATES.get(state, state) for name, state in provider.states(topology).items()}


def lease_holders(api: Api) -> dict[str, str]:
    """Return the host name of the holder of each Lease in kube-system."""
    return {
        lease["metadata"]["name"]: (lease["spec"].get("holderIdentity") or "").partition("_")[0]
        for lease in api.objects("coordination.k8s.io/v1", "leases", "kube-system")
    }


def observe(topology: Topology, provider: NodeAccess) -> Snapshot:
    """Take one snapshot. Nodes that do not respond are part of the result, not an error."""
    states = node_states(topology, provider)

    def sample(node: Node) -> tuple[str, Sample]:
        if states[node.name] != RUNNING:
            return node.name, Sample(states[node.name])
        with suppress(ProviderError), closing(Agent(topology, provider, node)) as agent:
            return node.name, _with_sockets(topology, agent, _pulse(topology, agent, Sample()))
        return node.name, _UNREACHABLE

    def leases() -> dict[str, str]:
        with (
            suppress(LabtoolError),
            closing(json_client.connect(topology, _API_TIMEOUT_SECONDS, provider)) as api,
        ):
            return lease_holders(api)
        return {}

    holders = parallel.start(leases, daemon=False)
    return survey(topology, dict(parallel.each(sample, topology.nodes)), holders.result())


def _pulse(topology: Topology, agent: Agent, previous: Sample) -> Sample:
    names = [name for c in observable(topology, agent.node) for name in process_names(c)]
    pulse = agent.call("pulse", names)
    member = Status.read(pulse["etcd"]) if pulse["etcd"] else None
    backends = summary.parse_backends(pulse["haproxy"])
    may_hold = not VIRTUAL_IP_OWNERS.isdisjoint(names)
    has_virtual_ip = may_hold and agent.call("has_address", topology.virtual_address)
    return replace(
        previous,
        processes=pulse["processes"],
        etcd_role=summary.role(member) if member else "",
        etcd_term=member.term if member else 0,
        etcd_cluster=member.cluster if member else "",
        etcd_members=pulse["etcd_members"],
        # HAProxy appends the progress of a transition, as in `UP 1/2`.
        backends={name: status.partition(" ")[0] for name, status in backends.items()},
        has_virtual_ip=has_virtual_ip,
    )


def _with_sockets(topology: Topology, agent: Agent, sample: Sample) -> Sample:
    """Add the node's sockets, open API watches and client certificate names to a sample."""
    common_names = _client_certificate_names(agent, sample)
    api_start_times = [p["started"] for p in sample.processes.values() if p["name"] == API_SERVER]
    sockets = agent.call("sockets", sample.processes, topology.api_service_address)
    watches = agent.call("watches", min(api_start_times)) if api_start_times else []
    return replace(sample, sockets=sockets, watches=watches, common_names=common_names)


def _client_certificate_names(agent: Agent, sample: Sample) -> dict[str, str]:
    """Return the common name of each parsable client certificate, by the flag that names it."""
    flag_by_path = {
        path: flag
        for process in sample.processes.values()
        for flag, path in process["certificate_flags"].items()
        if flag in CERTIFICATE_FLAGS.values()
    }
    common_names = {}
    for path, pem in agent.call("certificates", list(flag_by_path)).items():
        for certificate in x509_info.parse_certificates(pem)[:1]:
            common_names[flag_by_path[path]] = x509_info.common_name(certificate)
    return common_names


class Monitor:
    """Reports each new snapshot of a lab until it is closed.

    Every node has its own thread, so a node that hangs does not delay the others.

    Args:
        topology: the lab; nodes and add-ons that are added later are picked up.
        provider: its nodes.
        report: called from a thread with each snapshot that differs, or with an error.
    """

    def __init__(
        self,
        topology: Topology,
        provider: NodeAccess,
        report: Callable[[Snapshot | LabtoolError], None],
    ) -> None:
        self._topology = topology
        self._provider = provider
        self._report = report
        self._closed = threading.Event()
        self._changed = threading.Event()
        self._alert_until = 0.0
        self._states: dict[str, str] = {}
        self._samples: dict[str, Sample] = {}
        self._leases: dict[str, str] | None = None
        for loop in (self._follow_states, self._follow_leases, self._publish):
            threading.Thread(target=loop, daemon=True).start()

    def alert(self) -> None:
        """Sample quickly for a while, because something has changed or is about to."""
        self._alert_until = time.monotonic() + _ALERT_SECONDS

    def close(self) -> None:
        """Stop sampling."""
        self._closed.set()
        self._changed.set()

    @property
    def _intervals(self) -> _Intervals:
        return _FAST_INTERVALS if time.monotonic() < self._alert_until else _SLOW_INTERVALS

    def _publish(self) -> None:
        """After each change, report a new snapshot if the Leases and all nodes have been read."""
        last = None
        while self._changed.wait() and not self._closed.is_set():
            self._changed.clear()
            snapshot = self._complete_snapshot()
            if snapshot is not None and snapshot != last:
                self._report(snapshot)
            last = snapshot

    def _complete_snapshot(self) -> Snapshot | None:
        topology, states = self._topology, self._states
        samples = {}
        for name, state in states.items():
            sample = self._samples.get(name) if state == RUNNING else Sample(state)
            if sample:
                samples[name] = sample
        if self._leases is None or samples.keys() != {node.name for node in topology.nodes}:
            return None
        return survey(topology, samples, self._leases)

    def _follow_states(self) -> None:
        """Poll which nodes exist and run, and start a thread for each new one."""
        followed: set[Node] = set()
        while not self._closed.is_set():
            self._topology = lab.current(self._topology)
            try:
                states = node_states(self._topology, self._provider)
            except OSError as error:
                states = {}
                self._report(ProviderError("failed to list the nodes", cause=str(error)))
            if states != self._states:
                if self._states:  # the first reading is not a change
                    self.alert()
                self._states = states
                self._changed.set()
            for node in set(self._topology.nodes) - followed:
                followed.add(node)
                threading.Thread(target=self._follow_node, args=(node,), daemon=True).start()
            self._closed.wait(self._intervals.pulse)

    def _follow_leases(self) -> None:
        """Poll the Leases, and reconnect after every error.

        While the API is down, the last holders are shown for as long as they would keep working.
        """
        valid_until = 0.0
        while not self._closed.is_set():
            with (
                suppress(LabtoolError),
                closing(json_client.connect(self._topology, _API_TIMEOUT_SECONDS)) as api,
            ):
                while not self._closed.is_set():
                    if (leases := lease_holders(api)) != self._leases:
                        self._leases = leases
                        self._changed.set()
                    valid_until = time.monotonic() + _LEASE_SECONDS
                    self._closed.wait(2 * self._intervals.pulse)
            if time.monotonic() > valid_until:
                self._leases = {}
                self._changed.set()
            self._closed.wait(1)

    def _follow_node(self, node: Node) -> None:
        """Sample a node. Whenever its agent fails, show it as unreachable and reconnect."""
        while not self._closed.is_set():
            if self._states.get(node.name) == RUNNING:
                agent = Agent(self._topology, self._provider, node)
                with suppress(ProviderError), closing(agent):
                    self._sample(agent)
            self._store(node, _UNREACHABLE)
            self._closed.wait(1)

    def _sample(self, agent: Agent) -> None:
        """Request pulses until closed. Reread the sockets after a change, or when they are due."""
        previous = Sample()
        is_first = True
        sockets_read_at = 0.0
        while not self._closed.is_set():
            sample = _pulse(self._topology, agent, previous)
            now = time.monotonic()
            has_changed = not is_first and sample != previous
            if has_changed:
                self.alert()
                self._store(agent.node, sample)  # an election must not wait for the sockets
            are_sockets_due = is_first or now > sockets_read_at + self._intervals.sockets
            if are_sockets_due or has_changed:
                sample = _with_sockets(self._topology, agent, sample)
                sockets_read_at = now
            self._store(agent.node, sample)
            previous = sample
            is_first = False
            self._closed.wait(self._intervals.pulse)

    def _store(self, node: Node, sample: Sample) -> None:
        if self._samples.get(node.name) != sample:
            self._samples[node.name] = sample
            self._changed.set()
