"""Measures the CPU time and peak memory of a diagnosis for clusters of several sizes.

    python bench/cluster_size.py [NODES ...]
    python bench/cluster_size.py --lab LAB

It copies the worker of recorded kubeadm clusters, with its Node, pods, routes and faults. It
measures labtool's own work: building requests, parsing facts, and the analysis. SSH, discovery and
the probes on the nodes are not included. With --lab, it instead measures how long it takes to
observe an existing lab, and the size of the observation.
"""

from __future__ import annotations

import argparse
import gc
import json
import re
import sys
import time
import tracemalloc
from dataclasses import asdict
from functools import partial
from ipaddress import IPv4Network, collapse_addresses
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1]))
from labtool.cli.commands import _labs
from labtool.diagnosis import diagnose, examine
from labtool.diagnosis.facts import probe_request, second_look
from labtool.diagnosis.facts.observation import Observation, with_baseline
from labtool.diagnosis.root_cause import follow_up
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording

# The first is a fault of one control-plane node, and the others affect every worker.
FAULTS = ("sa-key-differs", "coredns-role-outdated", "kube-proxy-old-api-address")
RUNS = 3
TUNNEL = "flannel.1"
KUBELET_CLIENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
KUBELET_CONF = "/etc/kubernetes/kubelet.conf"


def add_workers(recording: Recording, count: int) -> None:
    """Add copies of w1, each with its own name, address and pod CIDR, and routes between all."""
    topology, observation = recording.topology, recording.observation
    api, spec, nodes = observation["api"], topology["spec"], observation["nodes"]
    worker = next(node for node in topology["nodes"] if node["name"] == "w1")
    subnet = api["nodes"]["w1"]["pod_cidrs"][0].rpartition(".")[0]
    pods = [pod for pod in api["pods"] if pod["node"] == "w1"]
    tests = {
        n: [c for c in facts["connections"] if c["node"] == "w1"] for n, facts in nodes.items()
    }
    # These would give every copy the identity of w1.
    nodes["w1"]["certificates"].pop(KUBELET_CLIENT)
    nodes["w1"]["kubeconfigs"][KUBELET_CONF]["pem"] = []
    for number in range(2, count + 2):
        name, (high, low) = f"w{number}", divmod(number + 9, 256)
        new = {
            "w1": name,
            worker["address"]: f"198.18.{high}.{low}",
            subnet: f"10.{244 + high}.{low}",
        }
        copy = partial(_renamed, new=new)
        topology["nodes"].append(copy(worker))
        tables = (nodes, observation["states"], api["nodes"], api["kubelets"])
        for by_node in (*tables, spec["units"], spec["flags"]):
            by_node[name] = copy(by_node["w1"])
        api["pods"] += copy(pods)
        for other in tests.keys() - {"w1"}:
            nodes[other]["connections"] += copy(tests[other])
    cidrs = {name: IPv4Network(node["pod_cidrs"][0]) for name, node in api["nodes"].items()}
    # Joining every node's routes separately would take longer than the measurement.
    joined = list(collapse_addresses(cidrs.values()))
    for name, own in cidrs.items():
        others = (r for n in joined for r in (n.address_exclude(own) if own.subnet_of(n) else [n]))
        routes = [route for route in nodes[name]["routes"] if route.get("dev") != TUNNEL]
        routes += ({"dst": str(r), "dev": TUNNEL, "each": own.prefixlen} for r in sorted(others))
        nodes[name]["routes"] = routes


def _renamed(value: Any, new: dict[str, str]) -> Any:
    old = rf"(?<![\w+/])({'|'.join(map(re.escape, new))})(?![\w+])"
    return json.loads(re.sub(old, lambda match: new[match[0]], json.dumps(value)))


def analyze(recording: Recording, facts: str) -> int:
    """Repeat the steps of `status` that do no I/O, and return the number of causes."""
    topology = recording.cluster()
    survey, second = (Observation.from_dict(json.loads(facts)) for _ in range(2))
    for node in topology.nodes * 2:
        probe_request.for_node(topology, node, 1, survey.nodes)
    follow_up.plan(topology, survey)
    observation = second_look.merge(survey, second)
    diagnose.is_explained(topology, observation)
    return len(diagnose.diagnose(topology, observation).causes)


def measure(fault: str, size: int) -> str:
    """Return the shortest CPU time of several runs, and the peak of Python's allocations."""
    recording = Recording.load(DIRECTORY / f"kubeadm-{fault}{SUFFIX}")
    add_workers(recording, size - len(recording.topology["nodes"]))
    facts, seconds = json.dumps(recording.observation), []
    for _ in range(RUNS):
        started = time.process_time()
        analyze(recording, facts)
        seconds.append(time.process_time() - started)
    tracemalloc.start()
    causes = analyze(recording, facts)
    peak = tracemalloc.get_traced_memory()[1] / 2**20
    tracemalloc.stop()
    return f"{fault:28} {size:4} nodes {min(seconds):6.2f} s {peak:6.1f} MiB  causes: {causes}"


def measure_lab(name: str) -> str:
    """Observe and diagnose a lab once, as `status` does."""
    topology, provider = _labs.find(name)
    started, cpu_started = time.monotonic(), time.process_time()
    observation, _ = examine.observe(topology, provider)
    seconds, cpu = time.monotonic() - started, time.process_time() - cpu_started
    causes = diagnose.diagnose(topology, observation).causes
    facts = asdict(with_baseline(observation, None))
    sizes = [len(json.dumps(node)) for node in facts["nodes"].values()]
    return (
        f"{len(sizes)} of {len(topology.nodes)} nodes observed in {seconds:.1f} s, with {cpu:.1f} "
        f"CPU seconds here; {len(json.dumps(facts)) // 1024} KiB, the largest node "
        f"{max(sizes, default=0) // 1024} KiB; load {observation.load:.1f}; causes: {len(causes)}"
    )


def main() -> None:
    """Measure a lab, or each fault at each size."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("sizes", nargs="*", type=int, default=[10, 100, 1000], metavar="NODES")
    parser.add_argument("--lab", help="measure the collection on this running lab")
    options = parser.parse_args()
    gc.set_threshold(50_000)  # as the command line does
    if options.lab:
        for _ in range(RUNS):
            print(measure_lab(options.lab), flush=True)
        return
    for fault in FAULTS:
        for size in options.sizes:
            print(measure(fault, size), flush=True)


if __name__ == "__main__":
    main()
