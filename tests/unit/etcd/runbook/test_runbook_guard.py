"""A runbook has commands only if the guard accepts all of its effects."""

import json
from dataclasses import replace

import pytest

from labtool.clients.nodes.services import API, Service
from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.errors import LabtoolError
from labtool.etcd.runbook import approval, decision, document, nodes, stages
from labtool.etcd.runbook.decision import Action, Decision, Request
from labtool.etcd.runbook.model import Procedure, Stage
from labtool.etcd.runbook.survey import Member
from labtool.model.etcd_settings import DEFAULTS


def cluster(size, down=(), **flags):
    listed = [
        {"id": n, "name": f"n{n}", "peerURLs": [f"http://n{n}:2380"]} for n in range(1, size + 1)
    ]
    database = {"revision": 9, "index": 9, "last_write": 9, "members": listed}
    copy = {**database, "objects": {}, "deleted": {}, "compacted": 0}

    def member(number, name):
        own = {"name": name, "initial-advertise-peer-urls": f"http://{name}:2380"}
        services = (
            Service("etcd", "etcd", DEFAULTS | own | flags, {}, ()),
            Service(API, API, {}, {}, ()),
        )
        node = nodes.Node(name, None, (), {"addresses": [], "uname": name}, services)
        log = {"member": str(number), "cluster": "c", "term": 2, "index": 9}
        status = [{"Status": {"header": {"member_id": number, "cluster_id": 12, "revision": 9}}}]
        outputs = {} if name in down else {"quorum": "yes", "status": json.dumps(status)}
        files = {"database": database, "log": log, "exists": True}
        return Member(node, files, {"method": "log", **outputs}, copy)

    return [member(entry["id"], entry["name"]) for entry in listed]


def start(action, members, **options):
    all_nodes = [member.node for member in members]
    return Decision(action, Request(**options), all_nodes, members, [], source=members[0])


def repair(members, **options):
    return decision._repair(start(Action.ADVANCE, members, **options), members[0])


def approved_titles(recovery):
    procedure = stages.procedure(recovery, "/work")
    approval.require(recovery, procedure)
    return [stage.title.split()[0] for stage in procedure.stages if stage.commands]


def test_member_to_replace_stops_first_unless_the_quorum_needs_it():
    with_spare = approved_titles(repair(cluster(5, down=["n3"]), replace=["n2"]))
    assert with_spare.index("Stop") < with_spare.index("Preserve")
    without_spare = approved_titles(repair(cluster(3, down=["n3"]), replace=["n2"]))
    assert without_spare.index("Preserve") < without_spare.index("Stop")


def test_new_member_joins_before_a_rolling_restart():
    titles = approved_titles(repair(cluster(3, **{"force-new-cluster": "true"}), replace=["n3"]))
    assert titles.index("Join") < titles.index("Correct")


def test_only_member_may_restart():
    assert "Correct" in approved_titles(repair(cluster(1, **{"force-new-cluster": "true"})))


def test_no_runbook_is_written_if_a_restart_would_lose_the_quorum():
    recovery = repair(cluster(2, **{"force-new-cluster": "true"}))
    with pytest.raises(LabtoolError, match="would lose its quorum while its member on n1 restarts"):
        document.build(recovery, "labtool etcd recover")


@pytest.mark.parametrize(
    ("omitted", "reason"),
    [("Stop the control plane", "would still run on n1"), ("Stop etcd,", "would be replaced")],
)
def test_rebuild_is_accepted_only_with_the_stages_that_stop_and_preserve(omitted, reason):
    recovery = start(Action.REBUILD, cluster(3))
    procedure = stages.procedure(recovery, "/work")
    approval.require(recovery, procedure)
    remaining = [stage for stage in procedure.stages if not stage.title.startswith(omitted)]
    with pytest.raises(LabtoolError, match=reason):
        approval.require(recovery, replace(procedure, stages=remaining))


def test_key_goes_to_no_node_without_a_member():
    sending = Effect(Verb.SEND, Target.FILE, "/etc/kubernetes/pki/etcd/ca.key", "n1", to="w1")
    procedure = Procedure([Stage("", "", {"n1": "cat"}, [sending])], [], "")
    with pytest.raises(LabtoolError, match="private key"):
        approval.require(start(Action.REBUILD, cluster(3)), procedure)


RECOVERIES = {
    "replace": lambda: repair(cluster(3), replace=["n2"]),
    "restart": lambda: repair(cluster(3, down=["n3"]), replace=["n2"]),
    "rolling": lambda: repair(cluster(3, **{"force-new-cluster": "true"})),
    "rebuild": lambda: start(Action.REBUILD, cluster(3)),
}
# The commands that matter to the guard, and the effects of which a stage must then declare one.
DECLARATIONS = {
    "preserve_data": {(Verb.CREATE, Target.ETCD_DATA)},
    "install_data": {(Verb.REPLACE, Target.ETCD_DATA), (Verb.CHANGE, Target.ETCD_DATA)},
    "touch member-stopped": {(Verb.STOP, Target.COMPONENT), (Verb.RESTART, Target.COMPONENT)},
    "stop_control_plane": {(Verb.STOP, Target.COMPONENT), (Verb.RESTART, Target.COMPONENT)},
    "start_etcd": {(Verb.START, Target.COMPONENT), (Verb.RESTART, Target.COMPONENT)},
    "promote_learner": {(Verb.CREATE, Target.ETCD_MEMBER)},
}


@pytest.mark.parametrize("name", RECOVERIES)
def test_each_block_declares_what_its_commands_do(name):
    procedure = stages.procedure(RECOVERIES[name](), "/work")
    for stage in (*procedure.stages, *procedure.way_back):
        for node, commands in stage.commands.items():
            declared = {(x.verb, x.target) for x in stage.effects if x.node == node}
            undeclared = [c for c, x in DECLARATIONS.items() if c in commands and not x & declared]
            assert not undeclared, f"{stage.title} on {node}"


@pytest.mark.parametrize("name", RECOVERIES)
def test_each_block_that_stops_a_member_first_checks_the_cluster_again(name):
    checks = ("has_spare_vote", "endpoint status --cluster", "has a quorum again")
    blocks = [
        commands.partition("stop_member")[0]
        for stage in stages.procedure(RECOVERIES[name](), "/work").stages
        for commands in stage.commands.values()
        if "touch member-stopped" in commands
    ]
    assert blocks
    assert all(any(check in block for check in checks) for block in blocks)
