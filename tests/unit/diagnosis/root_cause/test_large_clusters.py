"""Nodes send their routes as ranges, which must give the same diagnosis as the routes."""

import ipaddress
import random
from dataclasses import replace

import pytest

from bench.cluster_size import TUNNEL, add_workers
from labtool.diagnosis.diagnose import diagnose
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.findings.node_view import node_views
from labtool.diagnosis.findings.rules import pod_network
from labtool.node_scripts.network import compact_routes, without_plugin_routes
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording


def cluster(name, workers):
    recording = Recording.load(DIRECTORY / f"{name}{SUFFIX}")
    add_workers(recording, workers)
    return recording.cluster(), Observation.from_dict(recording.observation)


@pytest.fixture(scope="module")
def large():
    return cluster("kubeadm-sa-key-differs", 30)


def expanded(routes):
    for route in routes:
        if "each" in route:
            subnets = ipaddress.ip_network(route["dst"]).subnets(new_prefix=route["each"])
            yield from ({"dst": str(subnet), "dev": route["dev"]} for subnet in subnets)
        else:
            yield route


def route_findings(topology, observation, routes):
    nodes = observation.nodes | {"w1": replace(observation.nodes["w1"], routes=routes)}
    views = node_views(topology, replace(observation, nodes=nodes))
    (worker,) = (view for view in views if view.name == "w1")
    return {c.what for c in (*pod_network.findings(worker), *pod_network.missing_pod_routes(views))}


@pytest.mark.parametrize("seed", range(10))
def test_missing_and_shadowed_routes_are_found_in_ranges(large, seed):
    rng = random.Random(seed)  # noqa: S311
    routes = list(expanded(large[1].nodes["w1"].routes))
    missing, shadowed, intact = rng.sample([r for r in routes if r.get("dev") == TUNNEL], 3)
    routes.remove(missing)
    rival = {"dst": shadowed["dst"].replace("/24", rng.choice(["/24", "/26"])), "dev": "docker0"}
    bridge = {"dst": large[1].api.nodes["w1"]["pod_cidrs"][0], "dev": "cni0"}
    routes = [rival, *routes, {"dst": intact["dst"], "dev": "docker0"}, bridge]
    compact = compact_routes(routes, [TUNNEL])
    assert sorted(map(str, expanded(compact))) == sorted(map(str, routes))
    assert len(compact) < len(routes)
    findings = route_findings(*large, compact)
    assert findings == route_findings(*large, routes)
    assert len(findings) == 2
    assert any(f"no route to {missing['dst']}," in finding for finding in findings)
    assert any(f"traffic for {shadowed['dst']} away" in finding for finding in findings)


def test_routes_to_a_thousand_nodes_are_a_few_ranges():
    subnets = list(ipaddress.ip_network("10.244.0.0/14").subnets(new_prefix=24))[:1000]
    routes = [{"dst": str(subnet), "dev": TUNNEL} for subnet in subnets if subnet != subnets[7]]
    assert len(compact_routes(routes, [TUNNEL])) < 20


@pytest.mark.parametrize(
    "way",
    [
        {"dev": "eth0", "protocol": "bird"},
        {"dev": "eth0", "protocol": "80"},
        {"dev": "tunl0", "protocol": "bird"},
        {"dev": "vxlan.calico"},
        {"dev": "cilium_host", "protocol": "kernel"},
    ],
)
def test_routes_of_calico_and_cilium_are_sent_only_beside_a_bridge(way):
    blocks = [{"dst": f"10.{number}.7.64/26", **way} for number in range(200)]
    others = [{"dst": "default", **way}, {"type": "blackhole", "dst": "10.3.0.0/16"}]
    assert without_plugin_routes([*blocks, *others]) == others
    bridged = [*blocks, {"dst": "10.3.7.0/24", "dev": "cni0"}]
    assert without_plugin_routes(bridged) == bridged


@pytest.mark.parametrize("name", ["healthy", "mesh-off", "wrong-interface"])
def test_omitted_routes_do_not_change_the_diagnosis_of_calico(name):
    recording = Recording.load(DIRECTORY / f"calico/{name}{SUFFIX}")
    expected = recording.diagnoses()
    for facts in recording.observation["nodes"].values():
        facts["routes"] = without_plugin_routes(facts["routes"])
    assert recording.diagnoses() == expected


def test_one_cause_on_many_nodes_is_one_entry():
    causes = diagnose(*cluster("kubeadm-kube-proxy-old-api-address", 40)).causes
    assert [len(cause.nodes) > 40 for cause in causes] == [True]
    assert len(causes[0].what) < 300
