"""Collects the additional evidence for `labtool etcd check --upgrade-to`."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from packaging.version import Version

from labtool.clients.etcd.client import Client
from labtool.errors import LabtoolError, SpecError, UsageError
from labtool.etcd import known_bugs
from labtool.etcd.drill.settings import settings_file
from labtool.etcd.health.evidence import Evidence, query_each
from labtool.etcd.settings import Source
from labtool.etcd.upgrade_path import WITHOUT_V2, UpgradePath
from labtool.model.flags import parse_flags

NOT_REPORTED = ("ETCD_* variables", "configuration files")


def add(evidence: Evidence, target: Version, file: Path | None) -> Evidence:
    """Add the upgrade path, the settings of the members and of a file, and the v2 keys."""
    path = _plan(evidence, target)
    query_v2 = WITHOUT_V2 in path.minors and not evidence.machines
    return replace(
        evidence,
        upgrade=path,
        settings=_settings_by_member(evidence),
        file_settings=_read(file) if file else None,
        v2_keys=query_each(evidence.cluster, Client.v2_keys) if query_v2 else {},
    )


def running(evidence: Evidence) -> Iterator[tuple[str, Source]]:
    """Yield the settings of each inspected node, or of each member that reports its flags."""
    for node in evidence.machines:
        if not node.etcd:
            continue
        flags = settings_file.config_flags(node.etcd)
        names = frozenset(node.etcd_arguments)
        yield node.name, Source(flags, names, node.has_config_file, has_command_line=True)
    for name, arguments in evidence.command_lines.items():
        flags = parse_flags(arguments)
        yield name, Source(flags, frozenset(flags), unread=NOT_REPORTED, has_command_line=True)


def rehearsed(evidence: Evidence, size: int) -> list[Source]:
    """Return the settings for each of the drill's members."""
    members = list(evidence.settings.values())[:size]
    members += [Source({})] * (size - len(members))
    if evidence.file_settings is None:
        return members
    return [_with_file(member, evidence.file_settings) for member in members]


def _with_file(member: Source, file: Source) -> Source:
    """Apply a file to a member, which keeps its arguments unless the file replaces all of them."""
    if file.has_all_arguments:
        return file
    kept = {flag: value for flag, value in member.flags.items() if flag in member.arguments}
    return replace(
        file,
        # With a configuration file, etcd parses its arguments but ignores their values.
        flags=file.flags if file.is_config else {**kept, **file.flags},
        arguments=member.arguments | file.arguments,
        has_command_line=member.has_command_line,
    )


def _plan(evidence: Evidence, target: Version) -> UpgradePath:
    """Plan the upgrade from the oldest running release."""
    parsed = [known_bugs.release(status.version) for status in evidence.cluster.statuses]
    releases = [release for release in parsed if release]
    if not releases or min(releases) < known_bugs.OLDEST:
        raise LabtoolError(
            "cannot plan the upgrade: it requires responding members with etcd 3.4 or later",
            next_step=evidence.target.command("status"),
        )
    newest = max(releases)
    precision = len(target.release)  # the target may omit the patch
    if newest.release[:precision] > target.release:
        raise UsageError(
            f"the cluster already runs etcd {newest}, which is later than {target}",
            next_step="pass a later version to --upgrade-to",
        )
    return UpgradePath.between(min(releases), target)


def _settings_by_member(evidence: Evidence) -> dict[str, Source]:
    sources = dict(running(evidence))
    settings = {}
    for member in evidence.cluster.endpoints:
        node = evidence.node_of(member)
        name = node.name if node else member.name
        if name in sources:
            settings[member.name] = sources[name]
    return settings


def _read(file: Path) -> Source:
    try:
        return settings_file.read(file)
    except ValueError as error:
        raise SpecError(str(file), [str(error)], "docs/etcd/drills.md") from error
