"""Lists the checks of `labtool etcd check` (docs/etcd/checks.md and docs/etcd/audit.md).

S1 to S20 are the IDs of the health checks. A1 to A9 are the audit checks that --inventory adds.

certificates.py  served certificates and client authentication
members.py       member lists, leader, term, data consistency and alarms
performance.py   database size, latency, counters and clock skew
on_nodes.py      flags and files on the nodes, and the test restore of a snapshot
hazards.py       unsafe flags, and the published bugs of the running versions
audit.py         single points of failure in an existing cluster
upgrade.py       the blockers that --upgrade-to reports, U1 to U4
backup.py        the objects and keys of a backup, B1 to B3
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from labtool.errors import UsageError
from labtool.etcd import names
from labtool.etcd.health.checks import (
    audit,
    backup,
    certificates,
    hazards,
    members,
    on_nodes,
    performance,
    upgrade,
)
from labtool.etcd.health.finding import HealthCheck, HealthFinding, Impact

_ETCD = "https://etcd.io/docs/v3.6"
_GUIDE = f"{_ETCD}/op-guide"
_MIXIN = "https://github.com/etcd-io/etcd/blob/main/contrib/mixin/alerts/alerts.libsonnet"
_CHANGELOG = "https://github.com/etcd-io/etcd/tree/main/CHANGELOG"
_DIAGNOSIS = "https://github.com/ahrtr/etcd-diagnosis"
_KUBEADM = "https://kubernetes.io/docs/setup/best-practices/certificates/"
_HA = "https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/high-availability/"
_ENCRYPTION = "https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/"
_UPGRADES = "https://etcd.io/docs/v3.7/upgrades/"
_CIS = "CIS Kubernetes Benchmark, sections 1.1 and 2"

VOTERS = HealthCheck("S3", "voting-members", "voting members", f"{_ETCD}/faq/", members.voters)
CHECKS = (
    HealthCheck("S1", "certificates", "endpoints and certificates", _KUBEADM,
                certificates.served_certificates),
    HealthCheck("S2", "member-lists", "member lists match", _DIAGNOSIS, members.member_lists),
    VOTERS,
    HealthCheck("S4", "cluster-identity", "cluster ID, version and leader", _DIAGNOSIS,
                members.one_cluster),
    HealthCheck("S5", "raft-progress", "raft term and progress", _DIAGNOSIS, members.progress),
    HealthCheck("S6", "data-consistency", "data consistency", f"{_GUIDE}/data_corruption/",
                members.data_consistency),
    HealthCheck("S7", "alarms", "alarms", f"{_GUIDE}/maintenance/#space-quota", members.alarms),
    HealthCheck("S8", "database-size", "database size", f"{_MIXIN}; {_DIAGNOSIS}",
                performance.space),
    HealthCheck("S9", "reads", "reads", f"{_ETCD}/learning/api_guarantees/; etcdctl check perf",
                performance.reads),
    HealthCheck("S10", "latency", "disk and network latency", f"{_ETCD}/faq/; {_MIXIN}",
                performance.latency),
    HealthCheck("S11", "elections", "elections and failed proposals", _MIXIN, performance.counters),
    HealthCheck("S12", "clock-skew", "clock skew", "etcd, rafthttp/probing_status.go: 1 s",
                performance.clocks),
    HealthCheck("S13", "api-server-connections", "API server connections", _KUBEADM,
                on_nodes.api_servers),
    HealthCheck("S14", "client-authentication", "client authentication", f"{_GUIDE}/security/",
                certificates.client_authentication, Impact.SECURITY),
    HealthCheck("S15", "data-directory", "data directory", _CIS, on_nodes.data_directories,
                Impact.SECURITY),
    HealthCheck("S16", "etcd-flags", "etcd flags match", f"{_GUIDE}/configuration/",
                on_nodes.same_flags),
    HealthCheck("S17", "corruption-checks", "corruption checks", f"{_GUIDE}/data_corruption/",
                on_nodes.corruption_checks),
    HealthCheck("S18", "snapshot-restore", "snapshot restore", f"{_GUIDE}/recovery/",
                on_nodes.snapshot_restore),
    HealthCheck("S19", "unsafe-flags", "unsafe flags", f"{_GUIDE}/configuration/",
                hazards.unsafe_flags, Impact.OUTAGE),
    HealthCheck("S20", "known-bugs", "known bugs", _CHANGELOG, hazards.published_bugs),
)  # fmt: skip


AUDIT = (
    HealthCheck("A1", "components", "nodes and components", _HA, audit.components),
    HealthCheck("A2", "kubelet-endpoints", "kubelet API endpoints", _HA, audit.kubelets),
    HealthCheck("A3", "service-account-keys", "service account keys", _HA,
                audit.service_account_keys),
    HealthCheck("A4", "encryption-keys", "encryption keys", _ENCRYPTION, audit.encryption_keys),
    HealthCheck("A5", "api-server-certificates", "API server certificates", _KUBEADM,
                audit.serving_certificates),
    HealthCheck("A6", "stale-members", "stale members", f"{_GUIDE}/runtime-configuration/",
                audit.stale_members),
    HealthCheck("A7", "api-server-flags", "API server flags match", _HA, audit.api_server_flags),
    HealthCheck("A8", "zones", "zones", f"{_ETCD}/faq/", audit.zones),
    HealthCheck("A9", "control-plane-certificates", "the control plane's other certificates",
                _KUBEADM, audit.control_plane_certificates),
)  # fmt: skip

UPGRADE = (
    HealthCheck("U1", "patch-versions", "required patch versions", _UPGRADES,
                upgrade.patch_versions, Impact.UPGRADE),
    HealthCheck("U2", "removed-flags", "removed and renamed flags", _UPGRADES,
                upgrade.removed_flags, Impact.UPGRADE),
    HealthCheck("U3", "v2-data", "data of the v2 API", _UPGRADES, upgrade.v2_data, Impact.UPGRADE),
    HealthCheck("U4", "membership-records", "membership records", _UPGRADES,
                upgrade.membership_records, Impact.UPGRADE),
)  # fmt: skip
REHEARSAL = "U5"

BACKUP_OBJECTS = HealthCheck(
    "B1", "backup-objects", "the backup's objects are readable", _ENCRYPTION, backup.objects
)
BACKUP_KEYS = HealthCheck(
    "B2", "backup-keys", "the nodes have the backup's keys", _ENCRYPTION, backup.keys
)
BACKUP_ORIGIN = HealthCheck(
    "B3", "backup-origin", "the backup is of this cluster", f"{_GUIDE}/recovery/", backup.origin
)
BACKUP = (BACKUP_OBJECTS, BACKUP_KEYS, BACKUP_ORIGIN)


def rehearsal(findings: Sequence[HealthFinding]) -> HealthCheck:
    """Return the results of an upgrade drill as a check."""
    title = "upgrade and downgrade"
    return HealthCheck(
        REHEARSAL, "upgrade-drill", title, _UPGRADES, lambda _: findings, Impact.UPGRADE
    )


def listing() -> list[dict[str, Any]]:
    """Return the rows of `--list`."""
    return [
        {"id": check.id, "name": check.name, "title": check.title, "requires": requires}
        for checks, requires in (
            (CHECKS, []),
            (AUDIT, ["--inventory"]),
            (UPGRADE, ["--upgrade-to"]),
            ((BACKUP_OBJECTS,), ["--read-objects"]),
            ((BACKUP_KEYS,), ["--read-objects", "--inventory"]),
            ((BACKUP_ORIGIN,), ["--from"]),
        )
        for check in checks
    ]


def select(  # noqa: PLR0913 - one for each option that adds checks
    only: Sequence[str],
    skip: Sequence[str],
    *,
    audit: bool,
    upgrading: bool = False,
    reading: bool = False,
    has_backup: bool = False,
) -> list[HealthCheck]:
    """Apply --only and --skip, each a list of comma-separated names or IDs.

    Raises:
        UsageError: a check is unknown or requires an option, or no check remains.
    """
    included, excluded = _find(only), _find(skip)
    known = list(CHECKS)
    if audit:
        known += AUDIT
    if upgrading:
        known += UPGRADE
        if included.isdisjoint(UPGRADE):
            included |= set(UPGRADE)
    if reading:
        backup_checks = (BACKUP_OBJECTS, BACKUP_KEYS) if audit else (BACKUP_OBJECTS,)
        known += backup_checks
        if included.isdisjoint(BACKUP):
            included |= set(backup_checks)
    if has_backup:
        known.append(BACKUP_ORIGIN)
    unavailable = (included | excluded) - set(known)
    if unavailable:
        first = min(unavailable, key=lambda check: check.id)
        options = next(row["requires"] for row in listing() if row["id"] == first.id)
        raise UsageError(f"check {first.name} requires {' and '.join(options)}")
    chosen = [check for check in known if check not in excluded]
    if only:
        chosen = [check for check in chosen if check in included]
    if not chosen:
        raise UsageError("--only and --skip leave no check to run")
    return chosen


def _find(values: Sequence[str]) -> set[HealthCheck]:
    words = " ".join(values).replace(",", " ").split()
    return {
        names.find(word, CHECKS + AUDIT + UPGRADE + BACKUP, "check", "labtool etcd check")
        for word in words
    }
