"""Tests that advice to replace etcd's data has evidence, and is possible in the observed state."""

import copy
import re
from dataclasses import fields, replace

import pytest

from labtool.diagnosis.facts import summary
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.findings.rules import etcd
from labtool.diagnosis.render import terminal
from tests.helpers.plans import with_settings
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording

MASTERS = ("m1", "m2", "m3")
DAMAGE = "panic: assertion failed: Page expected to be: 284, but self identifies as 0"
# With an inventory, `etcd recover` only reads.
REPLACES_DATA = re.compile(
    r"etcd (replace|recover(?! -i)|restore)|, get a runbook|snapshot restore|empty data"
)


def load(name):
    return replace(Recording.load(DIRECTORY / f"{name}{SUFFIX}"), failures=None)


def lab():
    return load("healthy")


def own_cluster():
    recording = load("kubeadm-sa-key-differs")
    nodes = recording.observation["nodes"]
    nodes["m3"]["keys"] = nodes["m1"]["keys"]
    for facts in nodes.values():
        for component in facts["components"].values():
            component["log"] = []
    recording.observation["api"]["events"] = []
    return recording


def causes(recording):
    return recording.diagnoses()["status"].causes


def replacements(recording):
    return [c.next_step for c in causes(recording) if REPLACES_DATA.search(c.next_step)]


def listed_members(recording):
    for name in MASTERS:
        yield from recording.observation["nodes"][name]["etcd"]["members"]["members"]


def crash(recording, name, error=DAMAGE):
    facts = recording.observation["nodes"][name]
    facts["etcd"] = {"error": "[Errno 111] Connection refused"}
    member = facts["components"]["etcd"]
    health = {"url": "", "status": 0, "text": "Connection refused"}
    member.update(process=None, health=health, log=[(facts["time"] - 2, error)])
    member["containers"][0].update(running=False, exit_code=2)
    return recording


def lose_leader(recording, name):
    facts = recording.observation["nodes"][name]
    del facts["etcd"]["status"]["leader"]
    facts["components"]["etcd"]["health"].update(status=503, text="no leader")
    return recording


def power_off(recording, name):
    del recording.observation["nodes"][name]
    recording.observation["states"][name] = "exited"
    return recording


def with_two_damaged_members(recording):
    return lose_leader(crash(crash(recording, "m2"), "m3"), "m1")


def with_dns_peer_urls():
    recording = own_cluster()
    for name in MASTERS:
        del recording.topology["spec"]["flags"][name]["etcd"]["initial-advertise-peer-urls"]
    for member in listed_members(recording):
        member["peerURLs"] = [f"https://{member['name']}.example.test:2380"]
    return recording


def with_two_peer_urls():
    recording = own_cluster()
    for name in MASTERS:
        flags = recording.topology["spec"]["flags"][name]["etcd"]
        flags["initial-advertise-peer-urls"] += f",https://[fd00::{name[1]}]:2380"
    for member in listed_members(recording):
        member["peerURLs"].append(f"https://[fd00::{member['name'][1]}]:2380")
    return recording


def with_events_cluster(*, first=False, overrides="https://172.30.0.2{}:2379"):
    """Add three hosts whose members have the same names as the main cluster's."""
    recording = own_cluster()
    topology, nodes = recording.topology, recording.observation["nodes"]
    spec, numbers = topology["spec"], (1, 2, 3)
    members = [
        {"ID": str(i), "name": f"m{i}", "peerURLs": [f"https://172.30.0.2{i}:2380"]}
        for i in numbers
    ]
    for i in numbers:
        name = f"ev{i}"
        host = {"name": name, "role": "etcd", "machine": name, "address": f"172.30.0.2{i}"}
        topology["nodes"].append(topology["nodes"][0] | host)
        spec["units"][name], spec["flags"][name] = ["etcd"], {"etcd": {"name": f"m{i}"}}
        spec["etcd_members"].append(name)
        header = {"cluster_id": "42", "member_id": str(i), "revision": "7"}
        nodes[name] = {
            "time": nodes["m1"]["time"],
            "components": {"etcd": copy.deepcopy(nodes["m1"]["components"]["etcd"])},
            "etcd": {"status": {"header": header, "leader": "1"}, "members": {"members": members}},
        }
        recording.observation["states"][name] = "running"
        urls = ";".join(map(overrides.format, numbers))
        spec["flags"][f"m{i}"]["kube-apiserver"]["etcd-servers-overrides"] = f"/events#{urls}"
    if first:
        recording.observation["nodes"] = dict(reversed(nodes.items()))
    return recording


HEALTHY_LAYOUTS = {
    "DNS peer URLs": with_dns_peer_urls,
    "two peer URLs": with_two_peer_urls,
    "Events": with_events_cluster,
    "Events, listed first": lambda: with_events_cluster(first=True),
    "Events by alias": lambda: with_events_cluster(first=True, overrides="https://e{}.test:2379"),
}


@pytest.mark.parametrize("layout", HEALTHY_LAYOUTS)
def test_healthy_etcd_layout_has_no_cause(layout):
    recording = HEALTHY_LAYOUTS[layout]()
    observation = Observation.from_dict(recording.observation)
    assert causes(recording) == ()
    assert list(etcd.findings(recording.cluster(), observation)) == []
    assert list(summary.control_plane_failures(recording.cluster(), observation)) == []


@pytest.mark.parametrize("layout", HEALTHY_LAYOUTS)
def test_only_the_damaged_member_is_replaced_in_any_layout(layout):
    (step,) = replacements(crash(HEALTHY_LAYOUTS[layout](), "m2"))
    assert step.startswith("to replace m2, get a runbook: labtool etcd recover -i ")


def test_cluster_for_events_is_not_a_copy_of_the_main_data():
    recording = with_events_cluster(overrides="https://e{}.test:2379")
    for name in MASTERS:
        crash(recording, name)
    assert causes(recording)
    assert replacements(recording) == []


@pytest.mark.parametrize(
    "reason",
    [
        "permission denied",
        "no space left on device",
        "fileutil: file already locked",
        "input/output error",
    ],
)
def test_data_that_cannot_be_opened_is_not_taken_for_damaged(reason):
    recording = crash(lab(), "m2", f"panic: failed to open WAL: {reason}")
    assert reason in causes(recording)[0].what
    assert replacements(recording) == []
    log = recording.observation["nodes"]["m2"]["components"]["etcd"]["log"]
    log.append((log[0][0], "panic: failed to open WAL"))
    assert replacements(recording) == []


@pytest.mark.parametrize(
    ("cluster", "step"),
    [
        (lab, "labtool etcd recover lab"),
        (own_cluster, "to recover from m1, get a runbook: labtool etcd recover -i "),
    ],
)
def test_lost_quorum_comes_first_and_the_survivor_is_backed_up(cluster, step):
    (cause,) = causes(with_two_damaged_members(cluster()))
    assert cause.next_step.startswith(step)
    assert terminal.cause_lines("lab", cause)[0].plain == (
        "✗ lab: etcd has lost its quorum: 2 of 3 voting members are required, "
        "but m2 and m3 are down"
    )


def test_two_empty_members_with_new_addresses_need_a_recovery():
    (cause,) = causes(load("etcd-down-after-rack-failure"))
    assert "m1 and m3 was emptied" in cause.what
    assert re.fullmatch(r"labtool etcd recover \S+", cause.next_step)


def test_stopped_member_is_started_before_a_damaged_one_is_replaced():
    recording = lose_leader(power_off(crash(lab(), "m2"), "m3"), "m1")
    first, second = causes(recording)
    assert (bool(first.quorum_loss), second.quorum_loss) == (True, "")
    assert first.next_step == "labtool start lab"
    assert "labtool etcd recover lab" in first.evidence[-1]
    assert replacements(recording) == []


def test_hosts_that_ssh_cannot_reach_do_not_show_a_lost_quorum():
    recording = power_off(power_off(own_cluster(), "m2"), "m3")
    assert not causes(recording)[0].quorum_loss
    assert causes(lose_leader(recording, "m1"))[0].quorum_loss == (
        "etcd has no quorum on m1, and m2 and m3 could not be observed"
    )


def test_step_that_needs_a_quorum_is_postponed():
    recording = with_two_damaged_members(lab())
    recording.observation["nodes"]["m1"]["etcd"]["status"]["errors"] = ["alarm:NOSPACE"]
    steps = [cause.next_step for cause in causes(recording) if "alarm" in cause.next_step]
    assert steps == ["once etcd has a quorum: labtool etcd alarm lab"]


def test_separate_member_with_newer_data_is_not_replaced():
    recording = load("restore-on-one-of-three")
    assert replacements(recording)
    recording.observation["nodes"]["m1"]["etcd"]["status"]["header"]["revision"] = "99999"
    assert replacements(recording) == []


def without_each_key(mapping, depth):
    for key, value in mapping.items():
        yield (key,), {k: v for k, v in mapping.items() if k != key}
        if depth > 1 and isinstance(value, dict):
            for path, reduced in without_each_key(value, depth - 1):
                yield (key, *path), mapping | {key: reduced}


def without_each_field(facts):
    unknown = type(facts)()
    for name in (field.name for field in fields(facts)):
        if getattr(facts, name) != getattr(unknown, name):
            yield (name,), replace(facts, **{name: getattr(unknown, name)})


def without_each_node_fact(facts):
    yield from without_each_field(facts)
    for path, reduced in without_each_key(facts.etcd or {}, 3):
        yield path, replace(facts, etcd=reduced)
    if member := facts.components.get("etcd"):
        for path, reduced in without_each_field(member):
            yield path, replace(facts, components=facts.components | {"etcd": reduced})


def without_each_fact(topology, observation):
    yield "api", topology, replace(observation, api=None)
    for path, api in without_each_field(observation.api) if observation.api else ():
        yield path, topology, replace(observation, api=api)
    for path, nodes in without_each_key(observation.nodes, 1):
        yield path, topology, replace(observation, nodes=nodes)
    for name, facts in observation.nodes.items():
        for path, reduced in without_each_node_fact(facts):
            nodes = observation.nodes | {name: reduced}
            yield (name, *path), topology, replace(observation, nodes=nodes)
    for path, flags in without_each_key(topology.spec.discovered.flags, 3):
        if len(path) < 3 or re.search("etcd-servers|urls|^name$", path[-1]):
            yield path, with_settings(topology, flags=flags), observation


def replacing_fixes(topology, observation):
    return {
        c.advice for c in etcd.findings(topology, observation) if REPLACES_DATA.search(c.advice)
    }


RECORDED = sorted(
    str(path.relative_to(DIRECTORY)).removesuffix(SUFFIX) for path in DIRECTORY.rglob(f"*{SUFFIX}")
)
EDITED = HEALTHY_LAYOUTS | {
    "two damaged members": lambda: with_two_damaged_members(own_cluster()),
    "damaged and stopped": lambda: lose_leader(power_off(crash(lab(), "m2"), "m3"), "m1"),
}


@pytest.mark.parametrize("name", [*RECORDED, *EDITED])
def test_missing_fact_never_leads_to_advice_that_replaces_data(name):
    recording = EDITED[name]() if name in EDITED else load(name)
    topology, observation = recording.cluster(), Observation.from_dict(recording.observation)
    justified = replacing_fixes(topology, observation)
    # Only etcd's findings give such advice, so the loop below need not repeat the whole diagnosis.
    assert {*replacements(recording)} <= justified
    for fix in justified:
        takes_own_snapshot = "runbook" in fix or fix == f"labtool etcd recover {topology.name}"
        assert takes_own_snapshot or "snapshot" in REPLACES_DATA.split(fix)[0]
        assert "labtool etcd" in fix or "runbook" in fix
    for fact, *reduced in without_each_fact(topology, observation):
        assert replacing_fixes(*reduced) <= justified, fact


@pytest.mark.parametrize(("node", "fact"), [("m2", "components"), ("m1", "etcd"), ("m3", "etcd")])
def test_advice_is_withdrawn_without_evidence_of_the_damage_or_of_the_copies(node, fact):
    recording = load("etcd-member-data-wiped")
    assert replacements(recording)
    del recording.observation["nodes"][node][fact]
    assert replacements(recording) == []
