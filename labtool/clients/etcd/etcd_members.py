"""Queries and changes etcd's membership, one member at a time.

A new member joins as a non-voting learner and is promoted once it has caught up, so a member that
fails to start never counts towards quorum. See https://etcd.io/docs/v3.6/learning/design-learner/
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from labtool.clients.etcd import advice, error_messages
from labtool.clients.etcd.responses import Member, Status, members_of
from labtool.clients.nodes.probe_client import run_probe_jobs
from labtool.clients.nodes.probe_job import ETCD_CLIENT, ETCD_PKI, etcdctl, web
from labtool.errors import LabtoolError, ProviderError, WaitTimeoutError
from labtool.model.plan.components import ETCD_READY
from labtool.model.plan.node import Node, peer_url
from labtool.model.plan.topology import Topology
from labtool.model.spec.quorum import quorum_size
from labtool.provision.providers import Provider
from labtool.wait import poll

# etcd rejects a new member until all voters have been connected for 5 s, such as after a restart
# (HealthInterval in server/etcdserver/server.go).
SETTLE_SECONDS = 30.0
SYNC_SECONDS = 180.0
ELECTION_SECONDS = 15.0
# A learner can be promoted before it serves clients, and until then a query would only time out.
_STARTUP_SECONDS = 5
_POLL_SECONDS = 0.5


class Etcd:
    """Manages a lab's etcd membership by running etcdctl on one of its members.

    Args:
        provider: the provider of the lab's nodes.
        topology: the lab.
        exclude: the name of a node not to query, because it is joining or leaving.
    """

    def __init__(self, provider: Provider, topology: Topology, exclude: str = "") -> None:
        self._provider = provider
        self._topology = topology
        self._query_nodes = [m for m in topology.etcd_members if m.name != exclude]

    # Queries

    def members(self) -> list[Member]:
        """Return the member list that the cluster has agreed on.

        Raises:
            LabtoolError: etcd has no quorum.
        """
        result = self._run(self._query_nodes, "member", "list", "-w", "json")
        if result["code"]:
            name = self._topology.name
            count = len(self._topology.etcd_members)
            raise LabtoolError(
                f"etcd in lab {name} has no quorum: {quorum_size(count)} of {count} "
                "members must respond",
                cause=result["err"],
                next_step=f"labtool status {name}; if the members' data is lost: "
                f"{advice.last_resort(self._topology)}",
            )
        return list(members_of(json.loads(result["out"])))

    def find_member(self, node: Node) -> Member | None:
        """Return the member that has a node's peer URL, if there is one."""
        return next((m for m in self.members() if peer_url(node) in m.peer_urls), None)

    def alive(self, members: Sequence[Member]) -> list[str]:
        """Return the names of the members that are ready, ignoring alarms.

        The cluster had quorum when it returned `members`. If fewer than a majority respond now, a
        leader election is in progress, so the check is retried.
        """
        voters = {m.name for m in members if m.is_started_voter}
        for _ in poll(ELECTION_SECONDS * self._topology.patience, every=_POLL_SECONDS):
            responding = self._probe_members(members)
            if len(voters & {*responding}) >= quorum_size(len(voters)):
                break
        return responding

    def _probe_members(self, members: Sequence[Member]) -> list[str]:
        credentials = {"ca": f"{ETCD_PKI}/ca.crt", **ETCD_CLIENT}
        jobs = {
            m.client: web(f"{m.client}{ETCD_READY}", **credentials) for m in members if m.client
        }
        for node in self._query_nodes:
            with suppress(ProviderError):
                # Probe jobs are commands and HTTP requests that a script runs on a node.
                responses = run_probe_jobs(self._provider, self._topology, node, jobs)
                return [
                    m.name
                    for m in members
                    if responses.get(m.client, {}).get("status") == HTTPStatus.OK
                ]
        return []

    # Membership changes

    def add_learner(self, node: Node) -> None:
        """Add a node's member as a learner."""
        self._run_with_retries(
            "member", "add", node.name, "--learner", f"--peer-urls={peer_url(node)}"
        )

    def restore_peer_url(self, node: Node) -> None:
        """Make the only member advertise its node's address."""
        (member,) = self.members()
        self._run_with_retries("member", "update", member.id, f"--peer-urls={peer_url(node)}")

    def remove(self, member: Member) -> None:
        """Remove a member. Succeed if it has already been removed."""
        self._run_with_retries("member", "remove", member.id)

    def promote(self, node: Node, seconds: float, on_progress: Callable[[str], None]) -> None:
        """Promote a learner as soon as etcd allows it, which is at 90% of the leader's log.

        Args:
            node: the learner's node.
            seconds: the timeout.
            on_progress: called with a progress message after each attempt.

        Raises:
            LabtoolError: the node has stopped, or etcd does not list the member.
            WaitTimeoutError: the learner has not caught up. The error reports its lag.
        """
        member = self.find_member(node)
        if member is None:
            raise LabtoolError(f"{node.name} is not in the etcd member list")
        query_lag_at = time.monotonic() + _STARTUP_SECONDS
        for _ in poll(seconds, every=_POLL_SECONDS):
            result = self._run(self._query_nodes, "member", "promote", member.id)
            error = result["err"].strip()
            if not result["code"] or error_messages.already_applied("member promote", error):
                return
            on_progress(self._lag(node) if time.monotonic() > query_lag_at else "")
            still_syncing = error_messages.LEARNER_NOT_IN_SYNC in error
            if not (still_syncing or error_messages.is_transient(error)):
                raise LabtoolError(f"failed to promote etcd member {node.name}", cause=error)
        raise WaitTimeoutError(
            f"etcd member {node.name} did not catch up within {seconds:.0f} s: {self._lag(node)}",
            cause=error,
            next_step="run the same command again to resume; use --timeout to wait longer",
        )

    def _lag(self, node: Node) -> str:
        """Describe how much of the log a learner has replicated."""
        learner_index = _raft_index(self._run([node], "endpoint", "status", "-w", "json"))
        cluster_index = _raft_index(
            self._run(self._query_nodes, "endpoint", "status", "-w", "json")
        )
        if not learner_index:
            return f"the learner on {node.name} is not responding yet"
        percent = 100 * learner_index // max(cluster_index, 1)
        lag = cluster_index - learner_index
        return (
            f"{node.name} has {learner_index} of {cluster_index} entries, "
            f"{lag} behind ({percent} %)"
        )

    # Running etcdctl

    def _run_with_retries(self, *args: str) -> None:
        request = " ".join(args[:2])
        for _ in poll(SETTLE_SECONDS * self._topology.patience, every=_POLL_SECONDS):
            result = self._run(self._query_nodes, *args)
            error = result["err"].strip()
            if not result["code"] or error_messages.already_applied(request, error):
                return
            if not error_messages.is_transient(error):
                break
        raise LabtoolError(
            f"etcd rejected the request: {request}",
            cause=error,
            next_step=f"labtool verify {self._topology.name} ETCD",
        )

    def _run(self, nodes: Sequence[Node], *args: str) -> dict[str, Any]:
        """Run etcdctl on each node in turn, and return the first response from etcd."""
        last: dict[str, Any] = {"code": 1, "out": "", "err": "no etcd node is running"}
        for node in nodes:
            # `seconds=0` runs etcdctl once, without retries.
            job = {"ctl": etcdctl(self._topology, node, "etcdctl", *args, seconds=0)}
            try:
                last = dict(run_probe_jobs(self._provider, self._topology, node, job)["ctl"])
            except ProviderError as error:
                last = {"code": 1, "out": "", "err": str(error)}
            else:
                # An error from etcd counts as a response. Otherwise, try the next node.
                if not last["code"] or last["out"] or "etcdserver:" in last["err"]:
                    return last
        return last


def _raft_index(result: dict[str, Any]) -> int:
    """Return the index of the last entry in a member's log, or 0 if the query failed."""
    return 0 if result["code"] else Status.from_etcdctl(result["out"]).index
