"""Builders for a fake, healthy three-member etcd cluster. Any value can be overridden."""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from cryptography import x509

from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus, ReadProbe
from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.etcd.metrics import Metrics
from labtool.clients.etcd.responses import Hash, Member, Status
from labtool.clients.etcd.target import Target
from labtool.clients.etcd.tls import PortProbe
from labtool.etcd.health.evidence import Evidence
from labtool.etcd.health.node_facts import NodeFacts
from labtool.model.pki import CertSpec
from labtool.model.pki.cert_specs import CLIENT, SERVER
from labtool.model.pki.certificates import Authority, issue, new_key, self_signed
from labtool.model.plan.topology import Topology
from labtool.operations.etcd.backup.snapshot_check import Comparison, FileStatus, TrialRestore
from tests.helpers.plans import plan

CA, OTHER_CA = self_signed("etcd-ca", new_key("ecdsa")), self_signed("other", new_key("ecdsa"))
QUOTA = 2 * 1024**3
BOTH = (SERVER, CLIENT)


def planned_lab(preset: str = "3-master") -> Topology:
    """Return the topology of a lab that has not been created."""
    return plan(preset, name="lab")


LAB = planned_lab()
NODES = LAB.etcd_members
MEMBERS = tuple(
    Member(f"{i}", n.name, (f"https://{n.address}:2380",), (f"https://{n.address}:2379",))
    for i, n in enumerate(NODES, 1)
)
URLS = tuple(m.client_urls[0] for m in MEMBERS)


def certificate(
    names: tuple[str, ...],
    *,
    by: Authority = CA,
    usages: tuple[x509.ObjectIdentifier, ...] = BOTH,
    days: float | None = None,
) -> x509.Certificate:
    """Return a certificate for these names that expires in `days` days."""
    end = None if days is None else dt.datetime.now(dt.UTC) + dt.timedelta(days=days)
    leaf = CertSpec("x", "etcd-ca", "x", usages=usages, names=names)
    return issue(leaf, by, new_key("ecdsa"), end)


def status(at: int, **overrides: Any) -> Status:
    """Return the status of member number `at`, counting from 1."""
    healthy = Status(
        cluster="c1",
        member=str(at),
        leader="1",
        version="3.7.3",
        revision=100,
        term=2,
        index=50,
        applied=50,
        size=10 * 1024**2,
        in_use=8 * 1024**2,
        quota=QUOTA,
    )
    return replace(healthy, **overrides)


def histogram(name: str, slow: float, label: str = "") -> str:
    """Return a histogram of 1000 observations between `slow / 2` and `slow`."""
    label_prefix = f"{label}," if label else ""
    return (
        f'{name}_bucket{{{label_prefix}le="{slow / 2}"}} 0\n'
        f'{name}_bucket{{{label_prefix}le="{slow}"}} 1000\n'
        f'{name}_bucket{{{label_prefix}le="+Inf"}} 1000\n'
        f"{name}_count{{{label}}} 1000\n"
    )


def metrics(  # noqa: PLR0913 - one argument per metric
    *,
    fsync: float = 0.004,
    commit: float = 0.008,
    trip: float = 0.001,
    elections: float = 1,
    failed: float = 0,
    initial: int = 1,
    compact: int = 0,
    up: float = 3600,
) -> Metrics:
    """Return a member's parsed /metrics output."""
    return Metrics.parse(
        histogram("etcd_disk_wal_fsync_duration_seconds", fsync)
        + histogram("etcd_disk_backend_commit_duration_seconds", commit)
        + histogram("etcd_network_peer_round_trip_time_seconds", trip, 'To="2"')
        + f"etcd_server_leader_changes_seen_total {elections}\n"
        + f"etcd_server_proposals_failed_total {failed}\n"
        + f"process_start_time_seconds {time.time() - up}\n"
        + f'etcd_server_feature_enabled{{name="InitialCorruptCheck",stage="ALPHA"}} {initial}\n'
        + f'etcd_server_feature_enabled{{name="CompactHashCheck",stage="ALPHA"}} {compact}\n'
    )


def member_status(at: int, **overrides: Any) -> MemberStatus:
    """Return the query result for member number `at`. Status fields can be overridden too."""
    healthy = MemberStatus(
        url=URLS[at - 1],
        name=MEMBERS[at - 1].name,
        status=status(at),
        members=MEMBERS,
        metrics=metrics(),
        linear=ReadProbe(0.01, ""),
        serial=ReadProbe(0.005, ""),
        clock_offset=(-0.2, 0.1),
    )
    member_fields = {k: v for k, v in overrides.items() if k in MemberStatus.__slots__}
    status_fields = {k: v for k, v in overrides.items() if k not in member_fields}
    if status_fields:
        member_fields["status"] = status(at, **status_fields)
    return replace(healthy, **member_fields)


def unreachable(at: int) -> MemberStatus:
    """Return the query result for a member that does not respond."""
    return MemberStatus(URLS[at - 1], "timed out", name=MEMBERS[at - 1].name)


def target(topology: Topology | None = LAB) -> Target:
    """Return a target for the lab, or for an external cluster if `topology` is None."""
    return Target(
        "lab lab" if topology else "10.0.0.1:2379", URLS, ClientTLS(Path("ca.crt")), topology
    )


def cluster_status(*members: MemberStatus, topology: Topology | None = LAB) -> ClusterStatus:
    """Return a cluster status with these members, or with three healthy ones."""
    return ClusterStatus(
        target(topology), members or (member_status(1), member_status(2), member_status(3))
    )


def fake_node(at: int, **overrides: Any) -> NodeFacts:
    """Return the facts of node number `at`."""
    node = NODES[at - 1]
    healthy = NodeFacts(
        name=node.name,
        has_member=True,
        has_api=True,
        etcd={"name": node.name, "quota-backend-bytes": str(QUOTA)},
        apiserver={"etcd-servers": "https://127.0.0.1:2379"},
        data_dir={"mode": "0700", "uid": 0},
        client=(certificate((), usages=(CLIENT,)),),
        trusted=(CA.certificate,),
    )
    return replace(healthy, **overrides)


def port_probes(port: int, **overrides: Any) -> dict[str, PortProbe]:
    """Return the result of probing a port on each member."""
    return {
        n.name: PortProbe(
            **{
                "url": f"https://{n.address}:{port}",
                "certificate": certificate((n.address,)),
                **overrides,
            }
        )
        for n in NODES
    }


def trial_result(restored: int = 7, compacted: int = 1) -> TrialRestore:
    """Return a test restore of a snapshot whose source has the hash 7."""
    file = FileStatus("abc", 100, 42, 10 * 1024**2)
    source = Hash(7, 100, 1)
    return TrialRestore(
        "", "", "m2", Comparison(file, 100, source, Hash(restored, 100, compacted), 0.8)
    )


def evidence(**overrides: Any) -> Evidence:
    """Return the evidence of a healthy cluster, with any overrides."""
    hashes: Mapping[str, Hash | str] = {n.name: Hash(7, 100, 1) for n in NODES}
    healthy = Evidence(
        cluster=cluster_status(),
        clients=port_probes(2379),
        peers=port_probes(2380),
        trusted=(CA.certificate,),
        client_certificates=(certificate((), usages=(CLIENT,)),),
        hashes=hashes,
        apply_lag={n.name: 0 for n in NODES},
        machines=(fake_node(1), fake_node(2), fake_node(3)),
        trial=trial_result(),
    )
    return replace(healthy, **overrides)
