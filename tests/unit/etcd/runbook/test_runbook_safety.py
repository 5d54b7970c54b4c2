"""A runbook neither discards data without a choice, nor mixes two histories."""

import hashlib
import os
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from labtool.clients.nodes.services import API, Service
from labtool.errors import LabtoolError
from labtool.etcd.runbook import choices, decision, findings, nodes, renewal, shell, stages
from labtool.etcd.runbook.survey import Member
from labtool.model.pki.certificates import new_key, self_signed
from labtool.node_scripts import etcd_wal

LISTED = [{"id": n, "name": f"n{n}", "peerURLs": [f"http://n{n}:2380"]} for n in (1, 2, 3)]


def member(number, revision, index=None, objects=None, cluster="c", **outputs):
    flags = {"name": f"n{number}", "initial-advertise-peer-urls": f"http://n{number}:2380"}
    node = nodes.Node(f"n{number}", None, (), {}, (Service("etcd", "etcd", flags, {}, ()),))
    database = {"revision": revision, "index": index or revision, "members": LISTED}
    log = {"member": str(number), "cluster": cluster, "term": 2, "index": database["index"]}
    copy = {**database, "objects": {"/registry/secrets/": objects or {}}}
    copy |= {"deleted": {}, "compacted": 0}
    files = {"database": database, "log": log, "exists": True, "nearby": {}}
    return Member(node, files, {"method": "log", **outputs}, copy)


def with_copy(source, **fields):
    return replace(source, copy={**source.copy, **fields})


def backup(revision, objects):
    return choices.Backup(Path("backup.db"), "", member(1, revision, objects=objects).copy)


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        pytest.param(member(2, 10**9, index=9), False, id="restored"),
        pytest.param(member(2, 9, objects={"a": "5:bbb"}), False, id="recreated"),
        pytest.param(member(2, 9), False, id="started empty"),
        pytest.param(member(2, 4), True, id="behind"),
        pytest.param(with_copy(member(2, 91), deleted={"a": 91}), True, id="deleted later"),
        pytest.param(with_copy(member(2, 91), compacted=91), True, id="compacted later"),
        pytest.param(with_copy(member(2, 91), deleted={"a": 70}), False, id="deleted earlier"),
        pytest.param(member(2, 91), False, id="never written"),
        pytest.param(
            with_copy(member(2, 10**9, index=500), compacted=10**9), False, id="restored long ago"
        ),
        pytest.param(member(2, 91, objects={"a": "91:bbb"}), True, id="changed later"),
    ],
)
def test_histories_with_the_same_ids_are_told_apart(other, expected):
    assert choices.are_consistent([member(1, 90, objects={"a": "5:aaa"}), other]) == expected


@pytest.mark.parametrize(
    ("newest", "replaced"),
    [
        (member(1, 91), ["n1"]),
        (member(1, 91, fatal="found data inconsistency"), []),
        (replace(member(1, 91), copy={}), []),
    ],
)
def test_user_chooses_if_the_newest_data_is_suspect(newest, replaced):
    with pytest.raises(LabtoolError, match="n1 has the higher revision 91"):
        choices.select([newest, member(2, 90), member(3, 90)], None, None, replaced)


def test_user_chooses_if_a_majority_was_restored_with_the_same_ids():
    old = {"a": "5:aaa", "b": "6:bbb"}
    restored = [member(n, 10**9, index=9, objects=old) for n in (1, 2)]
    with pytest.raises(LabtoolError, match=r"n3 has data that n. lacks"):
        choices.select([*restored, member(3, 90, objects={**old, "c": "80:ccc"})], None, None)


@pytest.mark.parametrize(
    ("running", "outputs", "is_noted"),
    [({}, {"quorum": "yes"}, True), ({API: {}}, {"quorum": "yes"}, False), ({}, {}, False)],
)
def test_runbook_names_an_api_server_whose_failure_etcd_does_not_explain(
    running, outputs, is_noted
):
    first = member(1, 90, **outputs)
    api = Service(API, API, {}, {}, (), manifest="/etc/kubernetes/manifests/kube-apiserver.yaml")
    node = replace(first.node, services=(*first.node.services, api), facts={"running": running})
    repair = decision.Decision(
        decision.Action.REPAIR, decision.Request(), [node], [replace(first, node=node)], ()
    )
    assert ("No API server is running on n1" in " ".join(findings.notes(repair))) == is_noted


OLD = {"a": "5:aaa", "b": "6:bbb", "d": "7:ddd"}


def test_user_chooses_if_a_majority_was_restored_with_a_new_token():
    restored = [member(n, 10**9, index=9, objects=OLD, cluster="new", quorum="yes") for n in (1, 2)]
    with pytest.raises(LabtoolError, match="n3 has data that n1 lacks"):
        choices.select([*restored, member(3, 90, objects={**OLD, "c": "80:ccc"})], None, None)


def test_single_member_with_other_ids_is_passed_over_only_if_it_started_empty():
    restored = [member(n, 10**9, index=9, objects=OLD, cluster="new", quorum="yes") for n in (1, 2)]

    def alone(objects):
        original = member(3, 90, objects=objects)
        database = original.files["database"]
        database["members"] = original.copy["members"] = database["members"][2:]
        assert len(original.listed) == 1
        return original

    recreated = alone({"a": "9:zzz", "c": "80:ccc"})
    assert choices.select([*restored, recreated], None, None).name == "n1"
    with pytest.raises(LabtoolError, match="n3 has data that n1 lacks"):
        choices.select([*restored, alone({**OLD, "c": "80:ccc"})], None, None)


def test_unapplied_log_entry_does_not_hide_a_split_history():
    majority = [member(n, 95, objects={**OLD, "e": "60:eee"}) for n in (1, 2)]
    separate = with_copy(member(3, 90, objects={**OLD, "c": "80:ccc"}), revision=91)
    assert not choices.are_consistent([*majority, separate])
    with pytest.raises(LabtoolError, match="n3 has data that n1 lacks"):
        choices.select([*majority, separate], None, None)


@pytest.mark.parametrize(
    ("newer", "index"),
    [
        pytest.param({"a": "85:fff", "c": "80:ccc"}, 9, id="added and changed"),
        pytest.param({"c": "80:ccc"}, 500, id="added"),
    ],
)
def test_user_chooses_if_the_members_were_restored_from_an_older_backup(newer, index):
    restored = [with_copy(member(n, 10**9, index, OLD), compacted=10**9) for n in (1, 2, 3)]
    with pytest.raises(LabtoolError, match="backup has data that n1 lacks") as error:
        choices.select(restored, backup(90, OLD | newer), None)
    assert "n1 (revision 1000000000) loses compared with backup: 1 object" in error.value.cause


@pytest.mark.parametrize("compacted", [0, 150])
def test_members_that_started_empty_lose_the_objects_of_the_backup(compacted):
    empty = with_copy(member(1, 200, objects={"e": "120:eee"}), compacted=compacted)
    sources = [empty, backup(90, OLD)]
    assert [choices.loss(source, sources) for source in sources] == [
        "compared with backup: 3 objects (secrets: 3)",
        "compared with n1: 1 object (secrets: 1)",
    ]


def test_members_that_continued_after_the_backup_are_selected():
    current = {"a": "150:fff", "b": OLD["b"]}
    members = [with_copy(member(n, 200, objects=current), compacted=180) for n in (1, 2, 3)]
    assert choices.select(members, backup(90, OLD), None) is members[0]


def test_newer_backup_of_the_same_history_is_selected():
    members = [member(n, 50, objects={**OLD, "c": "9:ccc"}) for n in (1, 2, 3)]
    newer = with_copy(backup(90, {**OLD, "a": "80:fff"}), deleted={"c": 70})
    assert choices.select(members, newer, None) is newer
    assert choices.loss(newer, members) == choices.NO_LOSS


@pytest.mark.parametrize(
    ("older", "reason"),
    [
        (member(1, 50, objects={**OLD, "c": "45:ccc"}), "n1 has data that backup lacks"),
        (member(1, 50, objects=OLD, quorum="yes"), "n1 may have changes that backup lacks"),
    ],
)
def test_user_chooses_if_a_member_may_have_writes_that_a_newer_backup_lacks(older, reason):
    newer = with_copy(backup(90, {**OLD, "a": "80:fff"}), compacted=85)
    with pytest.raises(LabtoolError, match=reason):
        choices.select([older], newer, None)


def repair(members, other_nodes=(), **options):
    request = decision.Request(**options)
    start = decision.Decision(decision.Action.ADVANCE, request, other_nodes, members, [])
    return decision._repair(start, members[0])


def test_chosen_member_does_not_catch_up_with_the_others():
    assert not repair([member(1, 80), member(2, 90), member(3, 90)], use="n1")
    assert repair([member(1, 90), member(2, 90), member(3, 80)], use="n1")


def test_stopped_control_plane_of_a_healthy_etcd_is_started():
    status = '[{"Status": {"header": {"member_id": %d, "cluster_id": 1, "revision": 9}}}]'
    members = [member(n, 9, quorum="yes", status=status % n) for n in (1, 2, 3)]
    api = Service(API, "api", {}, {}, (), is_stopped=True)
    assert repair(members).action == "advance"
    facts = {"stopped_by_runbook": ["api"]}
    assert repair(members, [nodes.Node("m1", None, (), facts, (api,))]).action == "repair"


@pytest.mark.parametrize("first_size", [100, 480], ids=["in the value", "in the header"])
def test_entries_before_an_unfinished_record_are_committed(tmp_path, first_size):
    data, crc, number = b"", 0, etcd_wal._encoded
    for index, size in ((5, first_size - 2), (6, 2000)):
        entry = b"\x10\x07\x18" + number(index) + b"\x22" + number(size) + b"x" * size
        crc = etcd_wal._crc(entry, crc)
        record = b"\x08\x02\x10" + number(crc) + b"\x1a" + number(len(entry)) + entry
        data += len(record).to_bytes(8, "little") + record + bytes(-len(record) % 8)
    (tmp_path / f"{0:016x}-{0:016x}.wal").write_bytes(data[:512] + bytes(4096))
    etcd_wal.commit_all(tmp_path)
    log = etcd_wal.read_log(tmp_path)
    assert (log["index"], log["current_term"], log.get("is_torn")) == (5, 7, None)


def run(directory, commands, *, listens="false"):
    """Return the output of commands on a node that only prints what it starts and stops."""
    controls = ("start_etcd", "stop_etcd", "start_control_plane")
    lines = [
        shell.PRELUDE,
        shell.functions(commands),
        *(f"{name}() {{ echo {name}; }}" for name in controls),
        f"is_listening() {{ {listens}; }}; systemctl() {{ false; }}",
        "data_dir=. snap_dir=. wal_dir=.; exec 2>&1",
        commands,
    ]
    argv = ["bash", "-c", "\n".join(lines)]
    return subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False).stdout


def test_way_back_starts_no_empty_member(tmp_path):
    commands = shell.step("start_unless_empty", "start_stacked_clients")
    (tmp_path / "0.wal").touch()
    assert run(tmp_path, commands) == "start_etcd\nstart_control_plane\n"
    (tmp_path / "0.wal").unlink()
    assert "start_" not in run(tmp_path, commands)


def control_plane_node(servers="n1", **flags):
    """Return a member whose etcd and API server are static pods."""
    first = member(1, 9)
    flags |= {"listen-client-urls": "http://n1:2379", "advertise-client-urls": "http://n1:2379"}
    etcd = replace(first.node.etcd, manifest="etcd.yaml", flags={**first.node.etcd.flags, **flags})
    api = Service(API, "api", {"etcd-servers": servers}, {}, ())
    return replace(first, node=replace(first.node, services=(etcd, api)))


def way_back_of_repair(first):
    way_back = stages._start_as_before([first], [first.node])
    return "\n".join(stage.commands["n1"] for stage in way_back)


def way_back_of_renewal(first):
    return renewal._undo(first.node, [])


each_way_back = pytest.mark.parametrize("way_back", [way_back_of_repair, way_back_of_renewal])


@each_way_back
@pytest.mark.parametrize(
    ("servers", "started"), [("n1", []), ("n1,n2", ["start_control_plane"])], ids=["stacked", "not"]
)
def test_way_back_keeps_the_kubelet_from_starting_an_empty_member(
    tmp_path, way_back, servers, started
):
    output = run(tmp_path, way_back(control_plane_node(servers))).splitlines()
    assert [line for line in output if not line.startswith("WARNING")] == ["stop_etcd", *started]


@each_way_back
def test_way_back_turns_off_force_new_cluster_before_it_starts_a_member(tmp_path, way_back):
    manifest = tmp_path / "etcd.yaml"
    manifest.write_text("- --force-new-cluster\n")
    (tmp_path / "0.wal").touch()
    commands = way_back(control_plane_node(**{"force-new-cluster": "true"}))
    commands = f"settings_files=({manifest}); start_etcd() {{ cat {manifest}; }}\n{commands}"
    assert "- --force-new-cluster\n" in run(tmp_path, commands, listens="true")
    assert "- --force-new-cluster=false\n" in run(tmp_path, commands)


def test_changed_certificate_is_no_proof_that_force_new_cluster_is_off(tmp_path):
    (tmp_path / "files").mkdir()
    assert "STOPPED" in run(tmp_path, shell.step("disable_force_new_cluster"))


@pytest.mark.parametrize(
    ("status", "kubectl_error", "expected"),
    [
        (200, "unused", "ready"),
        (500, "", "not ready"),
        (401, "", "ready"),
        (401, "Error from server (InternalError): [-]etcd failed", "not ready"),
        (403, "Error from server (Forbidden): forbidden", "not ready"),
        (401, "error: You must be logged in to the server", "not tested"),
        (401, None, "not tested"),
    ],
)
def test_api_server_that_rejects_anonymous_requests_is_tested_as_admin(
    tmp_path, status, kubectl_error, expected
):
    if kubectl_error is not None:
        (tmp_path / "admin.conf").touch()
    fakes = f"""curl() {{ echo {status}; }}; admin_kubeconfig=admin.conf
    kubectl() {{ echo '{kubectl_error}' >&2; [ -z '{kubectl_error}' ]; }}
    sleep() {{ SECONDS=$((SECONDS + 300)); }}"""
    output = run(tmp_path, f"{fakes}\n{shell.step('start_clients')}")
    assert ("STOPPED" in output) == (expected == "not ready")
    assert ("was not tested" in output) == (expected == "not tested")


def test_way_back_frees_space_and_leaves_an_untouched_member_running(tmp_path):
    commands = stages._stop_to_go_back(member(1, 9).node)
    (tmp_path / "partial").mkdir()
    assert run(tmp_path, commands) == "stop_etcd\n"
    assert not list(tmp_path.iterdir())
    assert "keeps running\nOK" in run(tmp_path, commands, listens="true")


@pytest.mark.parametrize("file", ["db", "0.wal"])
def test_advance_runbook_replaces_surviving_data_only_after_confirmation(tmp_path, file):
    commands = shell.step("require_no_survivor")
    assert not run(tmp_path, commands)
    (tmp_path / file).write_text("data")
    assert "STOPPED" in run(tmp_path, commands)
    (tmp_path / "use-backup").touch()
    assert not run(tmp_path, commands)


def test_advance_runbook_uses_outdated_settings_only_after_confirmation(tmp_path):
    settings = tmp_path / "etcd.env"
    settings.write_text("ETCD_NAME=m1")
    digest = hashlib.sha256(settings.read_bytes()).hexdigest()[:16]
    commands = f"settings_files=(etcd.env); settings_digest={digest}\n"
    commands += shell.step("require_same_settings")
    assert not run(tmp_path, commands)
    settings.write_text("ETCD_NAME=other")
    assert "STOPPED" in run(tmp_path, commands)
    (tmp_path / "use-settings").touch()
    assert not run(tmp_path, commands)


def test_stopped_kubelet_does_not_start_a_member_that_is_down(tmp_path):
    assert run(tmp_path, shell.step("keep_member_down")) == "stop_etcd\n"
    assert not run(tmp_path, shell.step("keep_member_down"), listens="true")


def test_hashes_are_compared_if_etcd_rejects_the_compacted_revision(tmp_path):
    old_etcd = """ctl() {
        [[ $* != *--rev* ]] || { echo has been compacted >&2; return 1; }
        echo '"revision":9,"hash":1'
    }"""
    assert run(tmp_path, f"{old_etcd}; hashes_match && echo same").endswith("same\n")


@pytest.mark.parametrize("version", ["3.5.9", "3.6.1"])
def test_binaries_of_the_node_must_have_the_minor_version_of_the_image(tmp_path, version):
    for tool in ("etcd", "etcdctl", "etcdutl"):
        (tmp_path / tool).write_text(f"echo etcd Version: {version}\n")
        (tmp_path / tool).chmod(0o755)
    output = run(tmp_path, "crictl() { false; }; binary_dir=$PWD image=etcd:3.6.4-0; find_tools")
    assert ("is not etcd 3.6" in output) == (version == "3.5.9")


@pytest.mark.parametrize(
    ("voters", "down", "is_stopped"),
    [(3, "", True), (3, "n3", False), (5, "n3", True), (5, "n3 n4", False), (1, "", True)],
)
def test_member_stops_only_if_the_others_are_still_a_quorum(tmp_path, voters, down, is_stopped):
    rows = [f"{n}, started, n{n}, p{n}, n{n},x, false" for n in range(1, voters + 1)]
    (tmp_path / "members").write_text("\n".join([*rows, "9, started, n9, p9, n9, true\n"]))
    commands = f"""node=n1 endpoint=n1 peer_urls=p1
    ctl() {{ [[ " {down} " != *" $endpoint "* ]] && cat members; }}
    sleep() {{ SECONDS=$((SECONDS + 60)); }}
    {shell.step("keep_quorum")}
    stop_etcd"""
    output = run(tmp_path, commands, listens="true")
    assert ("stop_etcd" in output, "lose its quorum" in output) == (is_stopped, not is_stopped)


@pytest.mark.parametrize("missing", ["db", "0.wal"])
def test_member_without_its_database_or_log_is_not_restarted(tmp_path, missing):
    for name in {"db", "0.wal", "snapshot.db"} - {missing}:
        (tmp_path / name).touch()
    assert "could start as a new cluster" in run(tmp_path, shell.step("require_files"))


@pytest.mark.parametrize("stage", ["2", "B1"])
def test_runbook_stops_once_another_has_acted_on_the_node(tmp_path, stage):
    own, other = (tmp_path / f"labtool-recovery-{name}/n1" for name in "ab")
    for directory in (own, other):
        directory.mkdir(parents=True)

    def paste(directory, number):
        block = f"node=n1 stages=(1 2 3) way_back=(B1); begin {number} n1; finish"
        return run(directory, block)

    assert paste(own, "1").startswith("OK")
    os.utime(own / "started", (0, 0))
    assert all(paste(other, number).startswith("OK") for number in "12")
    assert "labtool-recovery-b has run here since" in paste(own, stage)
    assert not (own / "turned-back").exists()
    assert paste(other, "3").startswith("OK")
    (own / "started").touch()
    assert paste(own, stage).startswith("OK")


def test_nothing_is_renewed_if_all_nodes_are_ahead_of_this_computer():
    def node_at(offset):
        return replace(member(1, 9).node, facts={"time": time.time() + offset})

    renewal._require_same_time([node_at(0)])
    with pytest.raises(LabtoolError, match="ahead of that of this computer"):
        renewal._require_same_time([node_at(2 * 365 * 86400)])


def test_key_of_a_new_ca_is_created_on_a_member():
    authority = self_signed("etcd-ca", new_key("ecdsa")).certificate

    def trusting(name, component, flag):
        service = Service(component, component, {flag: "/ca.crt"}, {}, ())
        return nodes.Node(name, None, (), {}, (service,), {"/ca.crt": [authority]})

    hosts = [trusting("m1", API, "etcd-cafile"), trusting("e1", "etcd", "trusted-ca-file")]
    assert renewal._issuer(authority, hosts).node.name == "e1"
