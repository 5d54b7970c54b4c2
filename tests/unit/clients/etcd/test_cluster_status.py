"""Tests how a cluster's status is interpreted: quorum, overview, targets and split clusters."""

from __future__ import annotations

from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest
from httpx2 import ConnectError, HTTPError, ReadError

from labtool.clients.etcd import client, etcd_errors, quorum, target
from labtool.clients.etcd import cluster_status as inspection
from labtool.clients.etcd.client import Client
from labtool.clients.etcd.cluster_status import MemberStatus, ReadProbe
from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.etcd.etcd_errors import EtcdError, TlsError, UnreachableError
from labtool.clients.etcd.responses import Alarm, Hash, Member, Status
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.etcd.health import overview
from labtool.model.flags import parse_flags
from labtool.model.state import lab
from labtool.operations.etcd.backup import recover, restore, restore_proof, restore_state, snapshot
from labtool.operations.etcd.quantities import format_size, format_timing
from labtool.provision.ansible import inventory
from labtool.provision.artifacts.cache.store import file_sha256
from tests.fakes import etcd_fakes
from tests.fakes.etcd_fakes import MEMBERS, cluster_status, member_status, unreachable
from tests.helpers.plans import with_settings

TIMED_OUT_READ = ReadProbe(3.0, "timed out")


# -- Quorum


def test_etcd_status_shows_healthy_quorum_in_one_line_with_failure_tolerance() -> None:
    assert quorum.describe(cluster_status()) == [
        "quorum: 3 of 3 voting members available, 2 required; failure tolerance: 1"
    ]
    assert (
        "failure tolerance: 0"
        in quorum.describe(cluster_status(member_status(1), member_status(2), unreachable(3)))[0]
    )


def test_lost_etcd_quorum_lists_missing_members_and_next_commands() -> None:
    survivor = member_status(1, linear=TIMED_OUT_READ)
    cluster = cluster_status(survivor, unreachable(2), unreachable(3))
    lines = quorum.describe(cluster)
    assert lines[0] == "quorum is LOST: 1 of 3 voting members available, 2 required"
    assert lines[1:3] == ["  m2: timed out", "  m3: timed out"]
    assert "serializable reads and snapshots still work on m1" in lines[3]
    assert "labtool start lab" in lines[4]
    assert "labtool etcd recover lab" in lines[5]
    assert quorum.describe(cluster, advise=False) == lines[:4]


def test_lost_etcd_quorum_over_ssh_asks_user_to_power_on_nodes() -> None:
    """`labtool start` does not support hosts reached over SSH."""
    over_ssh = with_settings(etcd_fakes.LAB, provider="ssh")
    lines = quorum.describe(
        cluster_status(
            member_status(1, linear=TIMED_OUT_READ),
            unreachable(2),
            unreachable(3),
            topology=over_ssh,
        )
    )
    assert "next: power on m2 and m3, or check" in lines[4]


def test_etcd_client_timeouts_allow_reporting_quorum_loss_within_ten_seconds() -> None:
    """The worst case is one connection timeout plus one read timeout.

    They may use half of the time. Python's startup time varies by host, so it is not measured here.
    """
    assert client.CONNECT_SECONDS + client.RESPONSE_SECONDS <= 5


def test_silent_etcd_means_lost_quorum_in_a_lab_but_unknown_quorum_elsewhere() -> None:
    """A lab's members are known and routable. Other endpoints may just be unreachable from here."""
    members = (unreachable(1), unreachable(2), unreachable(3))
    assert (
        "0 of 3 voting members available, 2 required"
        in quorum.describe(cluster_status(*members))[0]
    )
    external = quorum.describe(cluster_status(*members, topology=None))
    assert external[0].startswith("quorum is unknown")
    assert "recovery" not in external[-1]


@pytest.mark.parametrize(
    ("error", "state"), [("timed out", "unknown"), ("Connection refused", "LOST")]
)
def test_isolated_etcd_member_means_lost_quorum_only_if_others_refuse_connections(error, state):
    others = (replace(unreachable(i), error=error) for i in (2, 3))
    lines = quorum.describe(
        cluster_status(member_status(1, linear=TIMED_OUT_READ), *others, topology=None)
    )
    assert lines[0].startswith(f"quorum is {state}")


@pytest.mark.parametrize(
    ("member", "reason"),
    [
        (
            replace(unreachable(1), error="certificate required", responded=True),
            "certificate required",
        ),
        (
            member_status(
                1,
                linear=ReadProbe(0, "user name is empty"),
                serial=ReadProbe(0, "user name is empty"),
            ),
            "user name is empty",
        ),
        (member_status(1, learner=True, members=(), linear=ReadProbe()), "a learner cannot"),
    ],
    ids=["no certificate", "etcd has users", "a learner"],
)
def test_etcd_quorum_is_unknown_if_no_voter_can_be_queried(
    member: MemberStatus, reason: str
) -> None:
    """The cluster may be serving other clients, so it is reported as neither lost nor healthy."""
    cluster = cluster_status(member, topology=None)
    lines = quorum.describe(cluster)
    assert lines[0] == "quorum is unknown: the cluster cannot be observed from here"
    assert reason in lines[1]
    summary = overview.as_dict(cluster)
    assert not summary["quorum"]["lost"]
    assert not summary["healthy"]
    with pytest.raises(LabtoolError, match="quorum is unknown"):
        quorum.require(cluster)


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (ConnectError("[SSL: CERTIFICATE_VERIFY_FAILED] has expired"), TlsError),
        (ReadError("[SSL: TLSV13_ALERT_CERTIFICATE_REQUIRED]"), TlsError),
        (ConnectError("[Errno 111] Connection refused"), UnreachableError),
    ],
)
def test_etcd_certificate_errors_are_distinguished_from_connection_errors(
    error: HTTPError, kind: type[EtcdError]
) -> None:
    assert type(etcd_errors.from_transport_error("https://10.0.0.1:2379", error)) is kind


def test_etcd_endpoint_that_closes_without_responding_leaves_quorum_unknown() -> None:
    """It may be an etcd that is waiting for a quorum, or a tunnel that leads nowhere."""

    class Silent(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            """Close the connection without responding."""

    with HTTPServer(("127.0.0.1", 0), Silent) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        cluster = inspection.inspect_cluster(target.of_endpoints([url], ClientTLS()))
        server.shutdown()
    assert quorum.describe(cluster)[0].startswith("quorum is unknown")


def test_running_etcd_learner_does_not_mask_lost_quorum() -> None:
    """All of the lab's voters were queried, and the learner may have no data."""
    cluster = cluster_status(
        unreachable(1),
        member_status(2, learner=True, members=(), linear=ReadProbe()),
        unreachable(3),
    )
    assert "quorum is LOST: 0 of 3" in quorum.describe(cluster)[0]
    assert recover._best_survivor(cluster) is None


def test_responding_etcd_members_without_leader_are_reported_as_partitioned() -> None:
    members = (member_status(i, linear=TIMED_OUT_READ, leader="0") for i in (1, 2, 3))
    lines = quorum.describe(cluster_status(*members))
    assert "cannot reach each other" in lines[1]
    assert lines[-2] == "next: labtool status lab"


def test_isolated_etcd_member_does_not_count_toward_failure_tolerance() -> None:
    """It still reports its own status, but cannot serve a linearizable read."""
    cluster = cluster_status(
        member_status(1), member_status(2), member_status(3, linear=TIMED_OUT_READ)
    )
    lines = quorum.describe(cluster)
    assert lines[0].endswith("2 of 3 voting members available, 2 required; failure tolerance: 0")
    assert lines[1].startswith("m3: responds but cannot reach a quorum (timed out)")
    assert not overview.healthy(cluster)
    with pytest.raises(LabtoolError, match=r"etcd \(lab lab\): m3 unavailable") as error:
        quorum.require(cluster, all_members=True)
    assert "peer port" in error.value.cause


def test_added_but_unstarted_etcd_member_counts_as_missing() -> None:
    member_list = (*MEMBERS, Member("9", "", ("https://10.0.0.9:2380",), ()))
    cluster = cluster_status(*(member_status(i, members=member_list) for i in (1, 2, 3)))
    lines = quorum.describe(cluster)
    assert lines[0].endswith("3 of 4 voting members available, 3 required; failure tolerance: 0")
    assert lines[1].startswith("9 (never started): was added")
    assert lines[1].endswith("etcdctl member remove 9")
    assert not overview.healthy(cluster)


def test_etcd_quorum_precondition_rejects_lost_quorum_and_optionally_any_missing_member() -> None:
    with pytest.raises(LabtoolError, match="quorum is LOST") as lost:
        quorum.require(
            cluster_status(member_status(1, linear=TIMED_OUT_READ), unreachable(2), unreachable(3))
        )
    assert "m2: timed out" in lost.value.cause
    assert "labtool start lab" in lost.value.next_step
    quorum.require(cluster_status(member_status(1), member_status(2), unreachable(3)))
    with pytest.raises(LabtoolError, match=r"etcd \(lab lab\): m3 unavailable"):
        quorum.require(
            cluster_status(member_status(1), member_status(2), unreachable(3)), all_members=True
        )


# -- Overview


def test_etcd_status_overview_shows_roles_metrics_and_health() -> None:
    good = overview.as_dict(cluster_status())
    assert good["healthy"]
    assert good["leader"] == "m1"
    first = good["members"][0]
    assert (first["role"], first["quota"], first["read"]) == ("leader", etcd_fakes.QUOTA, 0.01)
    assert list(first["round_trips"]) == ["m2"]
    cells = overview.rows(cluster_status())[1].cells()
    assert cells[:5] == ("m2", "follower", "10 MiB", "8 MiB", "0% of 2 GiB")
    expected_title = "etcd 3.7.3 of lab lab: cluster c1, leader m1, term 2, revision 100"
    assert overview.title(cluster_status()) == expected_title
    assert "cluster c1 and c2" in overview.title(
        cluster_status(member_status(1), member_status(2, cluster="c2"))
    )
    alarmed = cluster_status(
        member_status(1, errors=("memberID:1 alarm:NOSPACE ",)), member_status(2), member_status(3)
    )
    assert overview.as_dict(alarmed)["alarms"] == ["NOSPACE"]
    assert not overview.healthy(alarmed)
    assert "labtool etcd alarm lab" in overview.footnotes(alarmed)[0]
    missing = cluster_status(member_status(1), member_status(2), unreachable(3))
    assert not overview.healthy(missing)
    assert overview.rows(missing)[2].cells() == ("m3", "no response")
    assert overview.footnotes(missing) == ["m3: timed out"]
    assert "no etcd member could be queried" in overview.title(cluster_status(unreachable(1)))


def test_etcd_status_formats_sizes_and_durations_in_readable_units() -> None:
    assert [format_size(n) for n in (0, 512, 2048, 1.5 * 1024**2, 2 * 1024**3, 5 * 1024**4)] == [
        "0 B", "512 B", "2 KiB", "1.5 MiB", "2 GiB", "5120 GiB",
    ]  # fmt: skip
    assert [format_timing(s) for s in (None, 0.0012, 3, 150, 8000, 200_000)] == [
        "-", "1.2 ms", "3.0 s", "2 min", "2 h", "2 days",
    ]  # fmt: skip


# -- Targets and the client


@pytest.mark.parametrize("endpoint", ["", "host", "host:", "https://", "ftp://a:1", "https://[::1"])
def test_invalid_etcd_endpoint_is_rejected(endpoint: str) -> None:
    with pytest.raises(UsageError, match="invalid etcd endpoint"):
        target.of_endpoints([endpoint], ClientTLS())


def test_etcd_endpoints_are_normalized_and_bad_tls_files_rejected(tmp_path: Path) -> None:
    """An endpoint without a scheme uses https if TLS files are given."""
    assert target.of_endpoints(["a:1", "http://a:1/"], ClientTLS()).urls == ("http://a:1",)
    bad = tmp_path / "ca.crt"
    bad.write_text("nothing")
    with pytest.raises(UsageError, match="failed to load TLS files"):
        target.of_endpoints(["a:1"], ClientTLS(bad))


def test_suggested_etcd_commands_select_the_same_cluster() -> None:
    """Users must be able to copy and run them."""
    assert etcd_fakes.target().command("alarm disarm") == "labtool etcd alarm lab disarm"
    external = etcd_fakes.target(None).command("status")
    assert (
        external == f"labtool etcd status --endpoints {','.join(etcd_fakes.URLS)} --cacert ca.crt"
    )
    tls = ClientTLS(Path("my ca.crt"), Path("c.crt"), Path("c.key"))
    with_tls = replace(etcd_fakes.target(None), tls=tls).command("alarm disarm")
    assert with_tls.endswith("--cacert 'my ca.crt' --cert c.crt --key c.key")


def test_etcd_flags_are_parsed_with_equals_sign_space_or_no_value() -> None:
    arguments = ["etcd", "--name=m1", "--data-dir", "/d", "--client-cert-auth", "-debug"]
    flags = parse_flags(arguments)
    assert flags == {"name": "m1", "data-dir": "/d", "client-cert-auth": "true", "debug": "true"}
    assert parse_flags([]) == {}


def test_etcd_connection_error_names_the_endpoint() -> None:
    with (
        Client("http://127.0.0.1:1") as etcd_client,
        pytest.raises(EtcdError, match=r"cannot connect to http://127\.0\.0\.1:1"),
    ):
        etcd_client.status()


def test_etcd_members_with_duplicate_names_get_unique_names(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Results are stored by name, so one member would otherwise hide the other's problems."""
    rows = [{"ID": "10", "name": "default"}, {"ID": "11", "name": "default"}, {"ID": "12"}]
    monkeypatch.setattr(Client, "call", lambda *_: {"members": rows})
    with Client("http://127.0.0.1:1") as etcd_client:
        assert [m.name for m in etcd_client.members()] == ["", "default-a", "default-b"]
    statuses = [
        member_status(1, name="default"),
        member_status(2, name="default"),
        member_status(3),
    ]
    unique = inspection._deduplicate(etcd_fakes.target(None), statuses)
    assert [s.name for s in unique] == [f"default at {url}" for url in etcd_fakes.URLS[:2]] + ["m3"]


def test_etcd_response_parsers_default_omitted_fields() -> None:
    """Protobuf's JSON encoding omits zero values."""
    empty = Status.read({})
    assert (empty.leader, empty.size, empty.errors, empty.learner) == ("0", 0, (), False)
    assert Member.read({}).name == ""
    assert str(Member("a", "", (), ())) == "a (never started)"
    assert Hash.read({"hash": 5, "hash_revision": "7", "compact_revision": "-1"}) == Hash(5, 7, -1)
    assert Alarm.read({"memberID": "255", "alarm": "NOSPACE"}) == Alarm("ff", "NOSPACE")


# -- Restore state

PLAN = restore_state.RestoreState(
    "20260101T000000Z", "s.db", "", 1_000_000_100, 7, 1_000_000_100, 42, ("c1",), ("1",)
)


def test_etcd_restore_state_persists_and_rejects_a_different_snapshot(tmp_path: Path) -> None:
    lab.save(etcd_fakes.LAB)
    assert restore_state.read(etcd_fakes.LAB) is None
    file = tmp_path / "s.db"
    file.write_bytes(b"abc")
    state = replace(PLAN, sha256=file_sha256(file))
    state.write(etcd_fakes.LAB)
    assert restore_state.read(etcd_fakes.LAB) == state
    assert restore._require_same_snapshot(etcd_fakes.LAB, state, file) == state
    assert restore._require_same_snapshot(etcd_fakes.LAB, state, None) == state
    file.write_bytes(b"other")
    with pytest.raises(UsageError, match=r"the restore of s\.db, .*, must be finished first"):
        restore._require_same_snapshot(etcd_fakes.LAB, state, file)
    restore_state.clear(etcd_fakes.LAB)
    assert restore_state.read(etcd_fakes.LAB) is None


def test_etcd_restore_verification_requires_new_ids_and_all_voters() -> None:
    names = [m.name for m in MEMBERS]
    new = (member_status(i, cluster="c2", member=f"9{i}") for i in (1, 2, 3))
    assert restore_proof.membership_problems(PLAN, cluster_status(*new), names) == []
    old = restore_proof.membership_problems(PLAN, cluster_status(), names)
    assert "m1 still has the old cluster ID c1" in old
    assert "m1 still has its old member ID 1" in old
    single = member_status(1, cluster="c2", member="9", members=MEMBERS[:1])
    assert restore_proof.membership_problems(PLAN, cluster_status(single), names) == [
        "m1 reports the voting members m1"
    ]


# -- Diverged histories


def test_quorum_of_emptied_etcd_members_is_reported_as_data_mismatch() -> None:
    """Two emptied members form a quorum, while the third stays ahead of them."""
    cluster = replace(
        cluster_status(
            member_status(1), member_status(2, revision=7), member_status(3, revision=7)
        ),
        diverged=("m2", "m3"),
    )
    lines = quorum.describe(cluster)
    assert lines[0].startswith(
        "DATA MISMATCH on m2, m3: missing writes that m1 had applied by revision 100"
    )
    assert "they started empty" in lines[0]
    assert lines[-1].startswith("next: labtool etcd recover lab")
    assert quorum.quorum(cluster).lost_data
    assert not overview.healthy(cluster)
    assert overview.as_dict(cluster)["quorum"]["behind"] == ("m2", "m3")
    with pytest.raises(LabtoolError, match="DATA MISMATCH"):
        quorum.require(cluster)
    external = quorum.describe(replace(cluster, target=etcd_fakes.target(None)))
    assert "labtool etcd recover -i INVENTORY" in external[-1]


def test_etcd_status_suggests_replacing_a_member_that_diverged_from_the_quorum() -> None:
    """There is no way to tell which data is correct, so the quorum's data wins."""
    cluster = replace(
        cluster_status(member_status(1, revision=99), member_status(2), member_status(3)),
        diverged=("m1",),
    )
    assert not quorum.quorum(cluster).lost_data
    assert (
        quorum.describe(cluster)[-1]
        == "next: labtool etcd snapshot lab && labtool etcd replace lab m1"
    )
    remote = with_settings(etcd_fakes.LAB, provider="ssh")
    over_ssh = quorum.describe(replace(cluster, target=etcd_fakes.target(remote)))[-1]
    assert over_ssh.endswith("labtool etcd snapshot lab FILE && labtool etcd restore lab FILE")
    with pytest.raises(LabtoolError, match="m1: missing writes that m2 had applied"):
        recover._has_usable_quorum(cluster)


# -- Split clusters


def test_etcd_members_that_formed_a_new_cluster_do_not_count_toward_quorum() -> None:
    """Two of three members lost their data and formed a cluster. The one with more data counts."""
    new_members = [Member("8", "m2", (), ()), Member("9", "m3", (), ())]
    other = {
        "cluster": "c9",
        "leader": "8",
        "term": 7,
        "revision": 1,
        "members": tuple(new_members),
    }
    split = cluster_status(
        member_status(1, linear=TIMED_OUT_READ, leader="0"),
        member_status(2, member="8", **other),
        member_status(3, member="9", **other),
    )
    assert [s.name for s in split.in_cluster] == ["m1"]
    assert split.members == MEMBERS
    assert split.leader is None
    lines = quorum.describe(split)
    assert lines[0] == "quorum is LOST: 1 of 3 voting members available, 2 required"
    assert "m2: belongs to another cluster, c9, at revision 1: it started with empty" in lines[1]
    assert split.most_recent
    assert split.most_recent.name == "m1"
    assert not overview.healthy(split)
    assert [r.role for r in overview.rows(split)] == ["follower", *2 * ["another cluster"]]
    plan = restore.with_old_ids(PLAN, split)
    assert plan.old_clusters == ("c1", "c9")
    assert plan.old_members == ("1", "8", "9", "2", "3")


@pytest.mark.parametrize("ids", ["same IDs", "different IDs"])
def test_separately_restored_etcd_members_do_not_form_a_quorum(
    monkeypatch: pytest.MonkeyPatch, ids: str
) -> None:
    """Each is its own quorum. With etcdutl's default flags, they even share their IDs."""

    def ask(_: Target, url: str) -> MemberStatus:
        at = etcd_fakes.URLS.index(url) + 1
        member, cluster = ("7", "c7") if ids == "same IDs" else (f"7{at}", f"c{at}")
        own = (replace(MEMBERS[at - 1], id=member),)
        return member_status(
            at, member=member, cluster=cluster, revision=100 - at, members=own, name=""
        )

    monkeypatch.setattr(inspection, "inspect_member", ask)
    split = inspection.inspect_cluster(etcd_fakes.target())
    assert [s.name for s in split.in_cluster] == ["m1"]
    assert [s.name for s in split.foreign] == ["m2", "m3"]
    assert not overview.healthy(split)
    lines = quorum.describe(split)
    assert lines[0] == "quorum is LOST: 1 of 3 voting members available, 2 required"
    assert "m2: belongs to a" in lines[1]
    assert lines[-1] == "next: labtool etcd recover lab"
    assert not recover._has_usable_quorum(split)


def test_etcd_snapshot_rejects_ambiguous_endpoints_of_two_clusters() -> None:
    """The cluster with the higher revision may be the wrong one, so the user must choose."""
    rows = (
        member_status(1),
        member_status(2),
        member_status(3, member="9", cluster="c9", revision=10**9),
    )
    with pytest.raises(LabtoolError, match="belong to different etcd clusters") as error:
        snapshot._choose_source(cluster_status(*rows), Console(quiet=True))
    assert f"m3, {etcd_fakes.URLS[2]}: cluster c9, revision 1000000000" in error.value.cause
    assert error.value.next_step.startswith("labtool etcd recover lab")
    assert "snapshot FILE --endpoints URL --cacert ca.crt" in error.value.next_step
    named = replace(
        cluster_status(*rows), target=replace(etcd_fakes.target(None), urls=etcd_fakes.URLS[:1])
    )
    assert snapshot._choose_source(named, Console(quiet=True)).name == "m2"


def test_etcd_snapshot_skips_one_foreign_member_next_to_a_quorum(
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Nightly and pre-upgrade backups must still work, using the quorum's data."""
    cluster = cluster_status(
        member_status(1, member="9", cluster="c9", revision=7), member_status(2), member_status(3)
    )
    assert snapshot._choose_source(cluster, Console()).name == "m2"
    assert "skipping m1: belongs to another cluster" in capsys.readouterr().err


def test_etcd_is_unhealthy_despite_quorum_if_a_member_is_in_another_cluster() -> None:
    cluster = cluster_status(
        member_status(1), member_status(2), member_status(3, member="9", cluster="c9", revision=1)
    )
    lines = quorum.describe(cluster)
    assert "2 of 3 voting members available" in lines[0]
    assert "m3: belongs to another cluster" in lines[1]
    assert not overview.healthy(cluster)


def test_inventory_uses_cluster_token_of_the_last_etcd_restore() -> None:
    """A member that loses its data must get an ID that the others recognize."""
    lab.save(etcd_fakes.LAB)
    state = lab.state(etcd_fakes.LAB)
    variables = inventory.build(etcd_fakes.LAB, state)["all"]["vars"]["lab"]
    assert variables["etcd_generation"] == "labtool-lab"
    lab.save_etcd_token(etcd_fakes.LAB, "labtool-lab-T")
    variables = inventory.build(etcd_fakes.LAB, state)["all"]["vars"]["lab"]
    assert variables["etcd_generation"] == "labtool-lab-T"
