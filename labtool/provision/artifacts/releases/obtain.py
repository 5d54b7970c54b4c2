"""Decides which parts to download from upstream releases, and downloads them into the cache.

A part is a group of binaries that are built from one pinned source, such as etcd and etcdctl.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Mapping, Sequence
from concurrent import futures
from dataclasses import dataclass
from pathlib import Path

from labtool import parallel, paths
from labtool.console import Step
from labtool.errors import ArtifactError
from labtool.model.spec import downloads
from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.releases import (
    checksums,
    http_client,
    reachability,
    registry,
    sources,
    unpack,
)
from labtool.provision.artifacts.releases.failures import RETRY
from labtool.provision.artifacts.releases.fetch import Fetcher, Meter
from labtool.provision.artifacts.releases.sources import Source

# How long to wait for canceled downloads. They stop at their next chunk; a stalled one is
# abandoned.
STOP_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class Plan:
    """The parts to download with their sources, and the parts to build with the reasons."""

    fetched: Mapping[ArtifactPart, tuple[Source, ...]]
    built: Mapping[ArtifactPart, str]


def downloads_dir() -> Path:
    """Return the directory that holds downloads until their part is complete."""
    return paths.cache_dir() / "downloads"


def delete_downloads() -> None:
    """Delete the downloads. Call this once their content is in the cache."""
    shutil.rmtree(downloads_dir(), ignore_errors=True)


def plan(parts: Sequence[ArtifactPart]) -> Plan:
    """Decide whether to download or build each part. Only `--source auto` probes upstream.

    Raises:
        ArtifactError: a part cannot be downloaded, and it must not or cannot be built.
    """
    source = downloads.effective().source
    # A part without a Go module is downloaded whatever the setting.
    built = {part: "" for part in parts if source == "build" and part.module}
    _require_buildable(dict.fromkeys(built, "the source is set to build"))
    fetched = {}
    for part in parts:
        if part in built:
            continue
        try:
            if part_sources := checksums.verified_sources(part):
                fetched[part] = part_sources
            else:
                built[part] = _no_digest_reason(part)
        except ArtifactError as error:
            built[part] = f"{part.name} {part.version}: {error.what}\n{RETRY}"
    if source == "auto":
        reachable = _avoid_unreachable_hosts(fetched)
        fetched = dict(reachable.fetched)
        built.update(reachable.built)
    _require_buildable(built)
    if source == "release" and built:
        raise ArtifactError(
            "some artifacts cannot be downloaded from upstream releases",
            cause="\n".join(built.values()),
            next_step="use --source auto to build them from pinned sources",
        )
    return Plan(fetched, built)


def _avoid_unreachable_hosts(wanted: Mapping[ArtifactPart, tuple[Source, ...]]) -> Plan:
    """Probe the hosts. A part on an unreachable one comes from another host, or else is built."""
    unreachable = reachability.unreachable(s for option in wanted.values() for s in option)
    reasons = "; ".join(unreachable.values())
    fetched, built = {}, {}
    for part, part_sources in wanted.items():
        blocked = [source for source in part_sources if source.host in unreachable]
        if not blocked:
            fetched[part] = part_sources
        elif alternative := checksums.alternative_sources(part, blocked, unreachable):
            fetched[part] = alternative
        else:
            built[part] = f"cannot reach the upstream release servers: {reasons}\n{RETRY}"
    return Plan(fetched, built)


def _require_buildable(to_build: Mapping[ArtifactPart, str]) -> None:
    """Reject a part without pinned sources, given why each part was not downloaded.

    Raises:
        ArtifactError: there is such a part.
    """
    for part, reason in to_build.items():
        if part.buildable:
            continue
        preferred_sources = sources.download_options(part, architecture())[0]
        host = preferred_sources[-1].host
        if part.module:
            why = "only pinned patch releases can be built"
            setting = ", and with LABTOOL_SOURCE=auto"
        else:
            why = "labtool cannot build it"
            setting = ""
        raise ArtifactError(
            f"{part.name} {part.version} was not downloaded, and {why}",
            cause=reason.removesuffix(f"\n{RETRY}"),
            next_step=f"run the command again with access to {host} or a mirror "
            f"(docs/labs/artifacts.md){setting}, or load a bundle that contains it",
        )


def _no_digest_reason(part: ArtifactPart) -> str:
    """Explain why a part cannot be downloaded, and how to record a missing digest."""
    if not (missing := sources.missing(part)):
        return f"{part.name} {part.version}: upstream publishes no suitable binary"
    return (
        f"{part.name} {part.version}: no checksum is recorded for {missing[0]}; on a host with "
        "internet access, run: labtool artifacts digests --add"
    )


def download_parts(
    wanted: Mapping[ArtifactPart, tuple[Source, ...]],
    entries: Mapping[ArtifactPart, Entry],
    step: Step,
) -> dict[ArtifactPart, str]:
    """Download parts in parallel, and cache each part as soon as it is complete.

    If a download fails, and upstream also publishes the part elsewhere, it is taken from there.

    Args:
        wanted: the sources of each part.
        entries: the cache entry of each part.
        step: shows progress.

    Returns:
        The parts that must be built instead, with the reason that each download failed.

    Raises:
        ArtifactError: a download failed, and the part must not or cannot be built.
    """
    meter = Meter()
    failed: dict[ArtifactPart, str] = {}
    alternatives: dict[ArtifactPart, tuple[Source, ...]] = {}

    def build_instead(part: ArtifactPart, _source: Source, error: ArtifactError) -> None:
        if downloads.effective().source != "auto":
            raise error
        failed[part] = f"{part.name} {part.version}: {error.what}\n{error.cause}\n{RETRY}"
        _require_buildable(failed)

    def find_alternative(part: ArtifactPart, source: Source, error: ArtifactError) -> None:
        if alternative := checksums.alternative_sources(part, [source]):
            alternatives[part] = alternative
        else:
            build_instead(part, source, error)

    _download_all(wanted, entries, step, meter, on_failure=find_alternative)
    if alternatives:
        _download_all(alternatives, entries, step, meter, on_failure=build_instead)
    step.update(meter.total())
    return failed


def _download_all(
    wanted: Mapping[ArtifactPart, tuple[Source, ...]],
    entries: Mapping[ArtifactPart, Entry],
    step: Step,
    meter: Meter,
    on_failure: Callable[[ArtifactPart, Source, ArtifactError], None],
) -> None:
    """Download and cache parts. `on_failure` gets each part's first error, and may raise it."""
    directory = paths.private_dir(downloads_dir())
    remaining = {part: set(part_sources) for part, part_sources in wanted.items()}
    with (
        http_client.client(downloads.effective().ca) as client,
        tempfile.TemporaryDirectory(prefix=".programs-", dir=directory) as scratch,
    ):
        fetcher = Fetcher(client, directory, meter)
        pending = _start_downloads(fetcher, wanted, Path(scratch))
        try:
            while pending:
                step.update(meter.text())
                for future in futures.wait(pending, 0.5, futures.FIRST_COMPLETED).done:
                    part, source = pending.pop(future)
                    if part not in remaining:  # another of its sources has failed
                        continue
                    try:
                        future.result()
                    except ArtifactError as error:
                        del remaining[part]
                        on_failure(part, source, error)
                        continue
                    remaining[part].remove(source)
                    if not remaining[part]:
                        _store_part(part, wanted[part], entries[part], Path(scratch, part.name))
        finally:
            # Cancel the remaining downloads before their client and directory are closed.
            fetcher.stop()
            futures.wait(pending, STOP_SECONDS)


def _start_downloads(
    fetcher: Fetcher, wanted: Mapping[ArtifactPart, tuple[Source, ...]], scratch: Path
) -> dict[futures.Future[None], tuple[ArtifactPart, Source]]:
    """Start one thread for each source, which extracts its binaries to `scratch/<part>`."""
    started = {}
    for part, part_sources in wanted.items():
        target = scratch / part.name
        target.mkdir()
        for source in part_sources:
            # This is a daemon thread, so that Ctrl-C does not wait for a stalled server.
            future = parallel.start(_download_and_extract, fetcher, source, target)
            started[future] = part, source
    return started


def download(address: str, sha256: str, target: Path) -> None:
    """Download one file, through the configured mirrors.

    Raises:
        ArtifactError: its host is unreachable, or the download failed.
    """
    settings, source = downloads.effective(), Source(address, sums=address)
    if reason := reachability.unreachable([source]).get(source.host):
        raise ArtifactError(f"cannot reach {source.host}", cause=reason)
    with http_client.client(settings.ca) as client:
        fetcher = Fetcher(client, target.parent, Meter())
        fetcher.get(reachability.addresses(source, settings), sha256).rename(target)


def _store_part(
    part: ArtifactPart, part_sources: Sequence[Source], entry: Entry, binaries_dir: Path
) -> None:
    """Move a part's binaries into the cache entry that a build would have created."""

    def move(target: Path) -> dict[str, object]:
        for binary in part.binaries:
            (binaries_dir / binary.name).rename(target / binary.name)
        return {
            "fetched": store.now(),
            "released": {s.address: s.sha256 for s in part_sources},
        }

    entry.create(move)


def _download_and_extract(fetcher: Fetcher, source: Source, directory: Path) -> None:
    """Download a source and extract its binaries into a directory."""
    digest, remaining = source.sha256, dict(source.programs)
    if source.is_image:
        files = registry.layers(fetcher, downloads.effective(), source.address, digest)
    else:
        files = iter([fetcher.get(reachability.addresses(source, downloads.effective()), digest)])
    for file in files:
        for name in unpack.extract(file, remaining, directory):
            del remaining[name]
        if not remaining:
            return
    raise ArtifactError(f"{source.address} has no {', '.join(remaining.values())}")
