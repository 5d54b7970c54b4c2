"""Damages etcd members on loopback, pastes their runbook, and finds the earlier data."""

import shutil
from contextlib import ExitStack

import pytest
import yaml

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd.runbook import choices, rehearsal
from tests.helpers.e2e import etcd_releases
from tests.helpers.e2e.directory_nodes import DirectoryCluster
from tests.helpers.e2e.harness import until
from tests.helpers.e2e.runbooks import EXPIRE, attempt, blocks, paste, through

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("etcd-runbook"),
    pytest.mark.side_queue,
]
variant = pytest.mark.release("variant")

EARLY, LATE = "/registry/configmaps/default/early", "/registry/secrets/default/late"
NEWEST = etcd_releases.VERSIONS[-1]


@pytest.fixture
def create(tmp_path):
    """Start a cluster that has the key EARLY, and a backup with that key."""

    def start(size=3, version=NEWEST, configure=lambda _: None):
        cluster = DirectoryCluster(tmp_path, etcd_releases.binary(version), size)
        stack.callback(cluster.kill)
        for node in cluster.nodes:
            configure(node)
        cluster.start()
        cluster.nodes[0].eventually("put", EARLY, "private-value")
        cluster.nodes[0].ctl("snapshot", "save", tmp_path / "backup.db")
        return cluster

    with ExitStack() as stack:
        yield start


def backup(cluster):
    return choices.read_backup(cluster.path / "backup.db")


def files(node):
    return {path: hash(path.read_bytes()) for path in node.data.rglob("*") if path.is_file()}


def overwrite(file, old, new):
    content = file.read_bytes()
    assert old in content
    file.write_bytes(content.replace(old, new))


@pytest.mark.parametrize("version", etcd_releases.NEWEST_IS_ROUTINE)
def test_rebuild_keeps_a_write_that_is_only_in_the_survivors_log(create, version):
    cluster = create(version=version)
    n1, n2, n3 = cluster.nodes
    database = n2.data / "member/snap/db"
    n2.ctl("defrag")  # this commits the database
    earlier = database.read_bytes()
    n2.ctl("put", LATE, "private-value")
    cluster.kill()
    database.write_bytes(earlier)
    n1.wipe()
    for file in files(n3):
        file.write_bytes(b"damaged" * 9000)
    before = files(n2)
    text = cluster.runbook(backup=backup(cluster))
    assert files(n2) == before
    assert "| backup | 2 |  | compared with n2: 1 revision, 1 object (secrets: 1) |" in text
    assert "private-value" not in text
    assert "default/late" not in text
    paste(cluster.shell, blocks(text), times=2)
    cluster.assert_has(EARLY, LATE)
    if version != "3.4":
        assert "has been compacted" in n1.ctl("get", EARLY, "--rev=3", code=1).err


def test_blocks_reject_mistakes_and_the_way_back_restores_every_file(create):
    cluster = create()
    n1, n2, n3 = cluster.nodes
    n1.ctl("put", LATE, "x")
    text = cluster.runbook(backup=backup(cluster), use="backup")
    steps = through(blocks(text), "Join")
    *preparation, stop_n2, stop_n3, stop_n1, start, join = steps

    def rejection(block, node=None):
        succeeded, output = attempt(cluster.shell, node or block.node, block.commands)
        assert not succeeded
        return output

    (n1.path / "bin/df").write_text("#!/bin/sh\necho; echo disk 9 8 1")
    (n1.path / "bin/df").chmod(0o755)
    assert "has 1 MiB free" in rejection(steps[0])
    (n1.path / "bin/df").unlink()
    paste(cluster.shell, preparation)
    assert "this block is for n1" in rejection(start, "n2")
    assert f"complete stage {stop_n1.stage} on n1 first" in rejection(start)
    incomplete = stop_n1.commands.replace("finish\n} </dev/null\n", "")
    assert "syntax error" in attempt(cluster.shell, "n1", incomplete)[1]
    n1.ctl("endpoint", "health")
    paste(cluster.shell, [stop_n2])
    assert [*cluster.path.glob("n?/stopped/*")] == [n2.path / "stopped/etcd.service"]
    assert "the cluster to join does not run" in rejection(join)
    paste(cluster.shell, [stop_n1])
    assert "still accepts connections" in rejection(start)
    paste(cluster.shell, [stop_n3])
    before = [files(node) for node in (n1, n2, n3)]
    paste(cluster.shell, [start, join])
    assert not n2.ctl("get", LATE).out
    way_back = blocks(text, way_back=True)
    paste(cluster.shell, way_back[:-3], times=2)
    assert [files(node) for node in (n1, n2, n3)] == before
    paste(cluster.shell, way_back[-3:])
    assert "you took the way back" in rejection(start)
    assert not [*cluster.path.glob("n?/stopped")]
    cluster.assert_has(EARLY, LATE)


@variant
def test_restart_is_enough_and_turns_off_force_new_cluster(create):
    cluster = create()
    cluster.kill()
    cluster.nodes[0].configure(force_new_cluster="true")
    text = cluster.recover("It is enough to restart etcd on n1, n2 and n3.")
    cluster.assert_has(EARLY)
    undo = blocks(text, way_back=True)[0]
    assert "the recovery is complete" in attempt(cluster.shell, undo.node, undo.commands)[1]


def wiped(cluster):
    cluster.nodes[2].wipe()


def removed(cluster):
    status = cluster.nodes[2].ctl("endpoint", "status").out
    cluster.nodes[0].eventually("member", "remove", status.split(", ")[1])
    cluster.nodes[0].eventually("put", "after", "removal")


def added_but_never_started(cluster):
    removed(cluster)
    wiped(cluster)
    cluster.nodes[0].eventually("member", "add", "n3", f"--peer-urls={cluster.nodes[2].peer_url}")


def silently_corrupt(cluster):
    node = cluster.nodes[2]
    node.ctl("defrag")
    node.kill()
    overwrite(node.data / "member/snap/db", b"private-value", b"private-vAlue")
    cluster.start()


def corruption_alarm(cluster):
    silently_corrupt(cluster)
    cluster.kill()
    for node in cluster.nodes:
        node.configure(corrupt_check_time="2s")
    cluster.start()
    until(lambda: "CORRUPT" in cluster.nodes[0].ctl("alarm", "list").out, 60, "the alarm")


def started_its_own_empty_cluster(cluster):
    node = cluster.nodes[2]
    node.wipe()
    node.configure(initial_cluster=f"n3={node.peer_url}")
    node.start()
    node.eventually("alarm", "list")


def disk_was_rolled_back(cluster):
    n1, _, node = cluster.nodes
    node.kill()
    n1.eventually("put", "leader", "elected")
    node.run("cp", "-a", node.data, "earlier")
    node.start()
    node.eventually("put", "acknowledged", "yes")
    node.wipe()
    (node.path / "earlier").rename(node.data)
    node.start()
    until(lambda: "tocommit" in (node.path / "log").read_text(), 60, "the member exits")


def deleted_while_running(cluster):
    shutil.rmtree(cluster.nodes[2].data)


@variant
@pytest.mark.parametrize(
    "damage",
    [
        wiped,
        removed,
        added_but_never_started,
        silently_corrupt,
        corruption_alarm,
        started_its_own_empty_cluster,
        disk_was_rolled_back,
        deleted_while_running,
    ],
)
def test_replacing_one_member_is_enough(create, damage):
    cluster = create()
    cluster.nodes[0].ctl("put", LATE, "x")
    damage(cluster)
    cluster.nodes[0].eventually("alarm", "list")
    cluster.recover("It is enough to replace the member on n3")
    cluster.assert_has(EARLY, LATE)
    assert "private-value" in cluster.nodes[2].ctl("get", EARLY).out


def second_member_never_started(node):
    node.ctl("member", "add", "n2", f"--peer-urls={node.url}")


def damaged_log(node):
    node.ctl("defrag")
    node.kill()
    overwrite(next(node.data.glob("member/wal/*.wal")), b"private-value", b"private-vAlue")


def damaged_database(node):
    node.kill()
    (node.data / "member/snap/db").write_bytes(b"damaged" * 9000)


def deleted_files(node):
    shutil.rmtree(node.data)


@variant
@pytest.mark.parametrize(
    "damage", [second_member_never_started, damaged_log, damaged_database, deleted_files]
)
def test_single_member_is_rebuilt_from_what_it_still_has(create, damage):
    cluster = create(size=1)
    cluster.nodes[0].ctl("put", LATE, "x")
    damage(cluster.nodes[0])
    cluster.recover("from the data of n1", backup=backup(cluster))
    cluster.assert_has(EARLY, LATE)


@variant
def test_unreachable_members_must_be_confirmed_as_gone(create):
    cluster = create()
    for name, summary in (("n3", "remove the member n3"), ("n2", "from the data of n1")):
        cluster.nodes.pop().kill()
        with pytest.raises(LabtoolError, match=f"add --gone {name}"):
            cluster.runbook()
        cluster.recover(summary, gone=[name])
        cluster.assert_has(EARLY)


@variant
def test_majority_that_started_empty_does_not_outvote_the_survivor(create):
    cluster = create()
    n1, n2, n3 = cluster.nodes
    n3.ctl("put", LATE, "x")
    n3.ctl("defrag")
    cluster.kill()
    for node in (n1, n2):
        node.wipe()
        node.start()
    n1.eventually("alarm", "list")
    cluster.recover("from the data of n3")
    cluster.assert_has(EARLY, LATE)


@variant
def test_user_chooses_between_members_that_were_restored_separately(create):
    cluster = create()
    n1, n2, _ = cluster.nodes
    for node in cluster.nodes:
        node.wipe()
        node.run("etcdutl", "snapshot", "restore", "../backup.db", "--data-dir", node.data)
    cluster.start()
    n2.ctl("put", LATE, "x")
    for _ in range(3):
        n1.ctl("put", "/registry/leases/kube-system/scheduler", "x")
    with pytest.raises(LabtoolError, match=r"n1 \(revision 5\) loses .* \(secrets: 1\)"):
        cluster.runbook()
    cluster.recover("from the data of n2", use="n2")
    cluster.assert_has(EARLY, LATE)


@variant
def test_member_that_was_forced_into_its_own_cluster_keeps_its_later_writes(create):
    cluster = create()
    node = cluster.nodes[0]
    cluster.kill()
    node.configure(force_new_cluster="true")
    node.start()
    node.eventually("put", LATE, "x")
    cluster.recover("from the data of n1")
    cluster.kill()
    cluster.start()
    cluster.assert_has(EARLY, LATE)


@variant
def test_old_backup_with_a_bumped_revision_is_not_taken_for_the_newest_data(create):
    cluster = create()
    n1, n2, _ = cluster.nodes
    n1.wipe()
    n2.eventually("put", LATE, "x")
    bump = ("--bump-revision=3000000000", "--mark-compacted")
    n1.run("etcdutl", "snapshot", "restore", "../backup.db", "--data-dir", n1.data, *bump)
    cluster.start()
    with pytest.raises(LabtoolError, match="n2 has data that n1 lacks"):
        cluster.runbook()
    cluster.recover("from the data of n2", use="n2")
    cluster.assert_has(EARLY, LATE)
    assert n1.ctl("get", LATE, "-w", "json").data["header"]["revision"] > 4_000_000_000


BUMP = ("--bump-revision=1000000000", "--mark-compacted")


def restore_together(nodes, *flags):
    """Restore the backup on some members, with the flags that the cluster was created with."""
    for node in nodes:
        node.wipe()
        member = (
            f"--name={node.name}",
            f"--data-dir={node.data}",
            f"--initial-cluster={node.settings['initial_cluster']}",
            f"--initial-advertise-peer-urls={node.peer_url}",
        )
        node.run("etcdutl", "snapshot", "restore", "../backup.db", *member, *flags)
    for node in nodes:
        node.start()
    for node in nodes:
        node.eventually("alarm", "list")


@variant
def test_user_chooses_if_a_majority_was_restored_with_a_new_token(create):
    cluster = create()
    n1, n2, n3 = cluster.nodes
    n3.ctl("put", LATE, "x")
    cluster.kill()
    restore_together([n1, n2], "--initial-cluster-token=new", *BUMP)
    with pytest.raises(LabtoolError, match=r"n3 has data that n. lacks"):
        cluster.runbook()


@variant
def test_user_chooses_if_the_members_were_restored_from_an_older_backup(create):
    cluster = create(size=1)
    (node,) = cluster.nodes
    node.ctl("put", LATE, "x")
    node.ctl("snapshot", "save", cluster.path / "newer.db")
    restore_together([node], *BUMP)
    with pytest.raises(LabtoolError, match="backup has data that n1 lacks"):
        cluster.runbook(backup=choices.read_backup(cluster.path / "newer.db"))


@variant
def test_tombstones_tell_a_deleted_object_from_a_split_history(create):
    cluster = create()
    n1, n2, n3 = cluster.nodes
    n3.ctl("put", LATE, "x")
    n3.ctl("defrag")
    n3.kill()
    n1.eventually("del", LATE)
    cluster.kill()
    assert "It is enough to restart etcd" in cluster.runbook()
    for node in (n1, n2):
        node.wipe()
        node.start()
    n1.eventually("put", EARLY, "private-value")
    for _ in range(20):
        n1.ctl("put", "/registry/leases/kube-system/scheduler", "x")
    cluster.kill()
    with pytest.raises(LabtoolError, match=r"n3 has data that n. lacks"):
        cluster.runbook()


@variant
@pytest.mark.parametrize("summary", ["promote the learner on n2", "from the data of n2"])
def test_learner_is_promoted_or_is_the_last_copy(create, summary):
    cluster = create(size=2)
    n1, n2 = cluster.nodes
    n1.eventually("member", "remove", n2.ctl("endpoint", "status").out.split(", ")[1])
    n2.wipe()
    n1.eventually("member", "add", "n2", "--learner", f"--peer-urls={n2.peer_url}")
    n2.configure(initial_cluster_state="existing")
    n2.start()
    n2.eventually("endpoint", "status")
    if "promote" not in summary:
        n1.wipe()
    cluster.recover(summary)
    cluster.assert_has(EARLY)


@variant
def test_way_back_from_a_failed_join_leaves_the_other_members_working(create):
    cluster = create()
    n1, _, n3 = cluster.nodes
    n3.configure(listen_peer_urls=n1.peer_url)
    text = cluster.runbook(replace=["n3"])
    *earlier, join = through(blocks(text), "Join")
    paste(cluster.shell, earlier)
    before = files(n3)
    assert "n3 did not join" in attempt(cluster.shell, "n3", join.commands)[1]
    paste(cluster.shell, blocks(text, way_back=True))
    assert files(n3) == before
    cluster.nodes.pop().kill()
    cluster.assert_has(EARLY)


def use_config_file(node):
    """Move a member's settings to a file, and give it a separate WAL directory."""
    config = {name.replace("_", "-"): str(value) for name, value in node.settings.items()}
    for section, prefix in (("client", ""), ("peer", "peer-")):
        names = ("trusted-ca-file", "cert-file", "key-file")
        config[f"{section}-transport-security"] = {n: config.pop(prefix + n) for n in names}
    (node.path / "etcd.yaml").write_text(yaml.safe_dump(config | {"wal-dir": f"{node.path}/wal"}))
    node.configure(config_file=node.path / "etcd.yaml", data_dir=node.path / "ignored")


@variant
def test_advance_runbook_restores_members_with_a_config_file_and_a_wal_directory(create):
    cluster = create(size=2, configure=use_config_file)
    text = cluster.runbook()
    assert "etcd is healthy" in text
    for node in cluster.nodes:
        node.wipe()  # its separate write-ahead log survives
        _, output = attempt(cluster.shell, node.name, blocks(text)[0].commands)
        assert "may have newer data than the backup" in output
        (next(cluster.path.glob("labtool-recovery-*")) / node.name / "use-backup").touch()
    paste(cluster.shell, blocks(text))
    cluster.assert_has(EARLY)
    assert not list(cluster.path.glob("n?/*/member/wal"))


@variant
def test_new_runbook_completes_an_interrupted_one(create):
    cluster = create()
    cluster.kill()
    for node in cluster.nodes:
        node.wipe()
    with pytest.raises(LabtoolError, match="no member has data"):
        cluster.runbook()
    paste(cluster.shell, through(blocks(cluster.runbook(backup=backup(cluster))), "Start the new"))
    cluster.recover("replace the member on n2 and n3", backup=backup(cluster))
    cluster.assert_has(EARLY)


@variant
@pytest.mark.parametrize("keys", [1, 100], ids=["history", "current values"])
def test_full_database_gets_a_higher_quota_only_if_compaction_is_not_enough(create, keys):
    cluster = create(configure=lambda node: node.configure(quota_backend_bytes=4 << 20))
    names = (f"large-{number % keys}" for number in range(100))
    assert any(cluster.nodes[0].ctl("put", n, stdin="x" * 100_000, code=None).code for n in names)
    text = cluster.recover("compact and defragment")
    assert ("raises the quota" in text) == (keys > 1)
    cluster.assert_has(EARLY, "large-0")


@variant
def test_wiped_member_joins_before_the_others_restart_with_a_higher_quota(create):
    cluster = create(configure=lambda node: node.configure(quota_backend_bytes=4 << 20))
    n1, _, n3 = cluster.nodes
    assert any(n1.ctl("put", f"large-{n}", stdin="x" * 100_000, code=None).code for n in range(100))
    n3.wipe()
    n1.eventually("alarm", "list")
    text = cluster.recover("replace the member on n3")
    assert text.index(": Join the cluster") < text.index(": Correct etcd's settings")
    cluster.assert_has(EARLY, "large-0")


@variant
def test_member_to_replace_keeps_running_if_another_has_failed_since(create):
    cluster = create()
    n1, _, n3 = cluster.nodes
    steps = blocks(cluster.runbook(replace=["n2"]))
    *earlier, stop = through(steps, "Stop the members")
    paste(cluster.shell, earlier)
    n3.kill()
    assert "would lose its quorum" in attempt(cluster.shell, "n2", stop.commands)[1]
    n1.eventually("put", LATE, "x")
    n3.start()
    paste(cluster.shell, steps)
    cluster.assert_has(EARLY, LATE)


@variant
def test_member_to_replace_votes_until_another_is_back(create):
    cluster = create()
    cluster.nodes[2].kill()
    cluster.nodes[0].eventually("put", LATE, "x")
    text = cluster.runbook(replace=["n2"])
    for block in blocks(text):
        paste(cluster.shell, [block])
        cluster.nodes[0].eventually("put", "writable", block.stage)
    cluster.assert_has(EARLY, LATE)


@variant
@pytest.mark.parametrize("has_key", [True, False], ids=["key on n1", "no key"])
@pytest.mark.parametrize("file", ["member.crt", "ca.crt"])
def test_expired_certificates_are_renewed(create, file, has_key):
    cluster = create(size=2)
    key = cluster.path / "n1/ca.key"
    script = f"{EXPIRE}; expire member.crt member.key ca.crt {key}"
    if file == "ca.crt":
        script = f"openssl x509 -in ca.crt -signkey {key} -days 0 -out new; mv new ca.crt"
    for node in cluster.nodes:
        node.run("sh", "-ec", script)
    shutil.copy(cluster.path / "n1/ca.crt", cluster.path / "n2/ca.crt")
    until(lambda: node.ctl("alarm", "list", "--command-timeout=1s", code=None).code, 9, "expiry")
    if not has_key:
        key.unlink()
    text = cluster.recover("Certificates have expired")
    assert ("No node has the key" in text) != has_key
    cluster.assert_has(EARLY)
    assert "etcd is healthy" in cluster.runbook()


def test_backup_of_a_later_storage_version_is_rejected_before_any_change(create, tmp_path):
    later = DirectoryCluster(tmp_path / "later", etcd_releases.binary("3.7"), 1)
    cluster = create(size=1, version="3.6")
    advance = blocks(cluster.runbook())
    try:
        later.start()
        until(lambda: "3.7" in storage_version(later.nodes[0]), 30, "a storage version")
        later.nodes[0].ctl("snapshot", "save", tmp_path / "backup.db")
    finally:
        later.kill()
    cluster.nodes[0].wipe()
    with pytest.raises(LabtoolError, match=r"has storage version 3\.7"):
        cluster.runbook(backup=backup(cluster), use="backup")
    with pytest.raises(AssertionError, match=r"the data has storage version 3\.7"):
        paste(cluster.shell, advance)
    assert not cluster.nodes[0].data.exists()


def storage_version(node):
    return node.ctl("endpoint", "status", "-w", "json").data[0]["Status"].get("storageVersion", "")


@variant
def test_member_that_rejects_etcdctl_does_not_count_as_down(create):
    cluster = create(size=1)
    other_ca = ("-newkey", "rsa:2048", "-nodes", "-subj", "/CN=other", "-keyout", "ca.key")
    cluster.nodes[0].run("openssl", "req", "-x509", *other_ca, "-out", "ca.crt")
    with pytest.raises(LabtoolError, match="etcdctl cannot query it"):
        cluster.runbook()


@variant
def test_rehearsal_restores_a_backup_on_local_members(create):
    cluster = create(size=1)
    version = cluster.nodes[0].run("etcd", "--version").out.split()[2]
    result = rehearsal.rehearse(cluster.path / "backup.db", 3, version, Console(quiet=True))
    assert (result["keys"], result["revision"], result["version"]) == (1, 2, version)
