"""Measures how the time and memory of `create` grow with the number of nodes.

    python bench/shapes.py [TOPOLOGY ...]

Run it on an idle host. Memory is the nodes' anonymous memory when `create` returns.
"""

from __future__ import annotations

import argparse

import docker
import usage
from measurement import command, temporary_lab

from labtool.model.state import lab

NAME = "bench-shape"
TOPOLOGIES = (
    "1-master",
    "5-master",
    "1-master-4-worker",
    "1-master-9-worker",
    "1-master-19-worker",
)


def report(topology: str) -> None:
    """Create and delete one lab, and print its cost in total and for each Kubernetes node."""
    with temporary_lab(NAME):
        creation = command("create", topology, "--name", NAME, "--no-kubeconfig")
        nodes, client = lab.find(NAME).cluster_nodes, docker.from_env()
        ids = [client.containers.get(node.machine).id or "" for node in nodes]
        memory = sum(map(usage.container_memory, ids)) >> 20
    print(
        f"{topology:<20} {creation.wall:6.1f} s {creation.host_cpu:6.1f} CPU-s {memory:6} MiB; "
        f"per node: {creation.wall / len(nodes):.1f} s, {memory // len(nodes)} MiB",
        flush=True,
    )


def main() -> None:
    """Measure each topology."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("topologies", nargs="*", metavar="TOPOLOGY", default=TOPOLOGIES)
    for topology in parser.parse_args().topologies:
        report(topology)


if __name__ == "__main__":
    main()
