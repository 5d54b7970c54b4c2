"""Supplies the arguments of checks: views of the nodes, the API client and the test objects."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from labtool.model.plan.topology import Topology
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import CheckFailed, Row, family_of
from labtool.verify.node.node_view import Lab, NodeView, StoppedView


class CheckArguments:
    """The values that the checks of one run share.

    Attributes:
        stopped: why each node that does not run is unavailable.
        nodes: a view of each node, which gives access to it and caches its probe results.
        cluster: the test objects, once their creation has started.
    """

    def __init__(self, topology: Topology, stopped: Mapping[str, str]) -> None:
        self.topology = topology
        self.stopped = stopped
        self.nodes: dict[str, NodeView] = {}
        self.cluster: Cluster | None = None
        self._api: CheckApi | None = None
        self._api_lock = threading.Lock()
        self.reset_connections()

    @property
    def api(self) -> CheckApi:
        """The lab's API client."""
        with self._api_lock:
            if self._api is None:
                self._api = CheckApi.for_lab(self.topology)
            return self._api

    def running_topology(self) -> Topology:
        """Return the topology without its stopped nodes, so that no check waits for their pods."""
        nodes = tuple(node for node in self.topology.nodes if node.name not in self.stopped)
        return replace(self.topology, nodes=nodes)

    def reset_connections(self) -> None:
        """Forget whether the API was reachable, and replace the views and their cached results."""
        if self._api is not None:
            self._api.reset_reachability()
        for node in self.topology.nodes:
            if node.name in self.nodes:
                self.nodes[node.name].close()
            if node.name in self.stopped:
                # This stand-in fails every check without contacting the node.
                self.nodes[node.name] = StoppedView(self.topology, node)
            else:
                self.nodes[node.name] = NodeView(self.topology, node, peers=self.nodes)

    def value(self, name: str, row: Row) -> Any:
        """Return the value of a check's parameter."""
        row_values = {
            "where": row.label,
            "family": family_of(self.topology, row.label),
            "script": row.check.script,
        }
        if name in row_values:
            return row_values[name]
        if name == "node":
            return self.nodes[row.nodes[0]]
        if name == "host":
            return self.nodes[row.nodes[0]].host
        if name == "lab":
            return Lab(self.topology, self.nodes)
        if name == "api":
            return self.api
        if name == "cluster":
            if self.cluster is None:
                raise CheckFailed(
                    "no test objects were created", got=f"{row.id} declares no test objects"
                )
            return self.cluster
        raise LookupError(f"{row.check.function}: unknown check parameter {name!r}")
