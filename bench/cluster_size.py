"""Measures the CPU time and peak memory of a diagnosis for clusters of several sizes.

    python bench/cluster_size.py [NODES ...]

It copies the worker of recorded kubeadm clusters, with its Node, pods, routes and faults. It
measures labtool's own work: building requests, parsing facts, and the analysis. SSH, discovery and
the probes on the nodes are not included.
"""

from __future__ import annotations

import json
import re
import sys
import time
import tracemalloc
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1]))
from labtool.diagnosis.root_cause import diagnose, follow_up, probe_request
from labtool.diagnosis.root_cause.observation import Observation
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording

# The first is a fault of one control-plane node, and the others affect every worker.
FAULTS = ("sa-key-differs", "coredns-role-outdated", "kube-proxy-old-api-address")
RUNS = 5


def add_worker(recording: Recording, number: int) -> None:
    """Add a copy of w1 with its own name, address and pod CIDR."""
    topology, observation = recording.topology, recording.observation
    api, spec, name = observation["api"], topology["spec"], f"w{number}"
    worker = next(node for node in topology["nodes"] if node["name"] == "w1")
    subnet = api["nodes"]["w1"]["pod_cidrs"][0].rpartition(".")[0]
    new = {"w1": name, worker["address"]: f"192.0.2.{number}", subnet: f"10.244.{number + 9}"}
    old = re.compile(rf"(?<![\w+/])({'|'.join(map(re.escape, new))})(?![\w+])")

    def copy(value: Any) -> Any:
        return json.loads(old.sub(lambda match: new[match[0]], json.dumps(value)))

    topology["nodes"].append(copy(worker))
    nodes = observation["nodes"]
    for by_node in (nodes, observation["states"], api["nodes"], api["kubelets"]):
        by_node[name] = copy(by_node["w1"])
    for by_node in (spec["units"], spec["flags"]):
        by_node[name] = copy(by_node["w1"])
    api["pods"] += copy([pod for pod in api["pods"] if pod["node"] == "w1"])
    for other, facts in nodes.items():
        facts["routes"].append({"dst": f"{subnet if other == name else new[subnet]}.0/24"})
        if other != "w1":
            facts["connections"] += copy([c for c in facts["connections"] if c["node"] == "w1"])


def analyze(recording: Recording, facts: str) -> int:
    """Repeat the steps of `status` that do no I/O, and return the number of causes."""
    topology = recording.cluster()
    survey, second = (Observation.from_dict(json.loads(facts)) for _ in range(2))
    for node in topology.nodes * 2:
        probe_request.for_node(topology, node, 1, survey.nodes)
    follow_up.plan(topology, survey)
    observation = follow_up.merge(survey, second)
    diagnose.is_explained(topology, observation)
    return len(diagnose.diagnose(topology, observation).causes)


def measure(fault: str, size: int) -> str:
    """Return the shortest CPU time of several runs, and the peak of Python's allocations."""
    recording = Recording.load(DIRECTORY / f"kubeadm-{fault}{SUFFIX}")
    for number in range(size - len(recording.topology["nodes"])):
        add_worker(recording, number + 2)
    facts, seconds = json.dumps(recording.observation), []
    for _ in range(RUNS):
        started = time.process_time()
        analyze(recording, facts)
        seconds.append(time.process_time() - started)
    tracemalloc.start()
    causes = analyze(recording, facts)
    peak = tracemalloc.get_traced_memory()[1] / 2**20
    tracemalloc.stop()
    return f"{fault:28} {size:3} nodes {min(seconds):6.2f} s {peak:6.1f} MiB  causes: {causes}"


if __name__ == "__main__":
    for recorded in FAULTS:
        for count in map(int, sys.argv[1:] or ("5", "10", "20", "40")):
            print(measure(recorded, count), flush=True)
