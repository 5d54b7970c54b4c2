"""Connects labtool.drift.objects to a control-plane node's own API server."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence

from labtool.drift import objects
from labtool.machines import Provider
from labtool.plan.node import API_PORT, Node
from labtool.plan.topology import Topology
from labtool.process import ExecResult
from labtool.spec.networks import host_port
from labtool.state import lab


def managed_objects(topology: Topology, provider: Provider, node: Node) -> objects.Cluster:
    """Return the objects that labtool manages, accessed with kubectl on the node."""

    def run(argv: Sequence[str], stdin: bytes) -> ExecResult:
        command = provider.argv(topology, node, argv)
        result = subprocess.run(command, input=stdin, capture_output=True, check=False)
        return ExecResult(
            result.returncode, result.stdout.decode(), result.stderr.decode(errors="replace")
        )

    server = f"https://{host_port(topology.loopback, API_PORT)}"
    return objects.Cluster(run, server, lab.state(topology))
