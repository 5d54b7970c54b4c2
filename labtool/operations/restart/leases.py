"""Releases the leader Leases that restarted controller managers and schedulers left behind.

A controller manager does not release its Lease when it exits, and a scheduler cannot if its API
server has stopped first. No controller would then run until the Lease expires.
"""

from __future__ import annotations

import datetime as dt

from labtool import parallel
from labtool.clients.kube import json_client, stale_state
from labtool.clients.nodes.probe_client import run_probe_jobs
from labtool.model.plan.components import ELECTED
from labtool.model.plan.node import Node
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider


def release_abandoned(provider: Provider, topology: Topology) -> None:
    """Release each Lease that was last renewed before its holder's node started the component.

    Both times come from that node's clock. The restarts must be complete, so that the former holder
    has exited.
    """

    def release_on(node: Node) -> None:
        processes = {c.name: c.process for c in topology.components(node) if c.name in ELECTED}
        jobs = {"started": {"kind": "started", "names": [*processes.values()]}}
        start_times = run_probe_jobs(provider, topology, node, jobs)["started"]
        for name, process in processes.items():
            if process in start_times:
                since = dt.datetime.fromtimestamp(start_times[process], dt.UTC)
                stale_state.release_leases(api, Restarted(frozenset({node.name}), since), [name])

    with json_client.connect(topology) as api:
        parallel.each(release_on, topology.masters)
