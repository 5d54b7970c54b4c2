"""Reads the checksum files that upstream publishes beside its binaries.

They verify the downloads that follow the Kubernetes version, if labtool ships no digests for them.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Collection
from dataclasses import replace
from functools import cache

import httpx2

from labtool import parallel
from labtool.errors import ArtifactError
from labtool.model.spec import downloads
from labtool.model.spec.downloads import Downloads
from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.releases import fetch, http_client, reachability, registry, sources
from labtool.provision.artifacts.releases.sources import Source

_DIGEST = re.compile("[0-9a-f]{64}")
_MAX_BYTES = 1 << 20


def verified_sources(part: ArtifactPart) -> tuple[Source, ...]:
    """Return a part's sources with their digests, or nothing if it cannot be downloaded.

    A recorded digest takes precedence. Only etcd and the parts that follow the lab's Kubernetes
    version fall back to upstream's checksum files.

    Raises:
        ArtifactError: the checksum files could not be downloaded.
    """
    if recorded := sources.released(part):
        return recorded
    is_unpinned = bool(part.module) and not part.buildable
    if not is_unpinned and part.name not in sources.WITH_CHECKSUM_FILES:
        return ()
    # Prefer plain files. An image has no checksum file, so its tag has to be trusted instead.
    options = sources.download_options(part, architecture())
    files = min(options, key=lambda option: any(source.is_image for source in option))
    if reason := reachability.unreachable(files).get(files[0].host):
        raise ArtifactError(f"cannot reach {files[0].host}: {reason}")
    return _with_published_digests(files, downloads.effective())


def alternative_sources(
    part: ArtifactPart, failed: Collection[Source], unreachable: Collection[str] = ()
) -> tuple[Source, ...]:
    """Return other sources for a part with their digests, or nothing if there are none.

    Args:
        part: the part. If a lab recorded its digests, nothing may replace those downloads.
        failed: the sources that could not be downloaded.
        unreachable: the hosts that need not be probed again.
    """
    if part.checksums:
        return ()
    failed_addresses = {source.address for source in failed}
    for option in sources.download_options(part, architecture()):
        if any(s.address in failed_addresses or s.host in unreachable for s in option):
            continue
        if verified := _verified_alternative(part, option):
            return verified
    return ()


def _verified_alternative(part: ArtifactPart, option: tuple[Source, ...]) -> tuple[Source, ...]:
    """Return the sources with their digests, or nothing if one is unknown or unreachable."""
    known = sources.digests()
    recorded = tuple(replace(s, sha256=known[s.address]) for s in option if s.address in known)
    unrecorded = tuple(source for source in option if source.address not in known)
    if any(source.is_image for source in unrecorded):
        return ()
    if unrecorded and part.name not in sources.WITH_CHECKSUM_FILES:
        return ()
    if reachability.unreachable(option):
        return ()
    try:
        # A mirror in a lab.yaml must not bypass a recorded digest: these binaries run on the host.
        return recorded + _with_published_digests(unrecorded, downloads.trusted())
    except ArtifactError:
        return ()  # the caller reports why the preferred sources failed


@cache
def _with_published_digests(files: tuple[Source, ...], settings: Downloads) -> tuple[Source, ...]:
    def with_digest(source: Source) -> Source:
        # Query upstream first, so that a mirror vouches for its own files only as a last resort.
        candidates = urls(source, settings)
        if not settings.mirrors_only:
            *mirrors, upstream = candidates
            candidates = [upstream, *mirrors]
        return replace(source, sha256=read(client, source, candidates))

    with http_client.client(settings.ca) as client:
        return tuple(parallel.each(with_digest, files))


def urls(source: Source, settings: Downloads) -> list[str]:
    """Return the URLs of a source's checksum file or an image's manifest, mirrors first."""
    if source.is_image:
        return reachability.addresses(source, settings)
    # `sums` is the checksum file's address. Wrap it in a Source to look up its mirrors.
    return reachability.addresses(Source(source.sums, sums=source.sums), settings)


def read(client: httpx2.Client, source: Source, candidates: list[str]) -> str:
    """Return a source's digest from the first URL that has it, retrying temporary failures.

    Raises:
        ArtifactError: every URL failed.
    """
    name = source.address.rpartition("/")[2]
    reasons, pending = {}, list(candidates)
    for delay in (0.0, *fetch.RETRY_DELAYS[:2]):
        time.sleep(delay if pending else 0)
        for url in tuple(pending):
            try:
                status, content = _get(client, url, registry.ACCEPT if source.is_image else {})
            except httpx2.HTTPError as error:
                reasons[url] = http_client.explain(error)
                continue
            if source.is_image and b'"schemaVersion"' in content:
                digest = hashlib.sha256(content).hexdigest()  # an image's digest is its manifest's
            else:
                digest = parse(content, name)
            if httpx2.codes.is_success(status) and digest:
                return digest
            detail = f" without a checksum for {name}" if httpx2.codes.is_success(status) else ""
            reasons[url] = f"{http_client.redact(url)} returned {status}{detail}"
            if not fetch.is_temporary(status):
                pending.remove(url)
    raise ArtifactError("; ".join(reasons.values()) or "no mirror is configured")


def _get(client: httpx2.Client, url: str, headers: dict[str, str]) -> tuple[int, bytes]:
    with client.stream("GET", url, headers=headers) as response:
        return response.status_code, next(response.iter_bytes(_MAX_BYTES), b"")


def parse(content: bytes, name: str) -> str:
    """Return the only digest for a file in sha256sum's format, or "". The name is optional."""
    digests = set()
    for line in content.decode("utf-8-sig", "replace").splitlines():
        if not line.strip():
            continue
        digest, *names = line.split()
        if names and names[-1].lstrip("*") != name:
            continue
        if _DIGEST.fullmatch(digest.lower()):
            digests.add(digest.lower())
    return digests.pop() if len(digests) == 1 else ""
