"""Reads the checksum files that upstream publishes beside its binaries.

They verify the downloads of Kubernetes and CRI-O releases for which labtool ships no digests.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

import re
import time
from contextlib import closing
from dataclasses import replace
from functools import cache

import httpx2

from labtool import parallel
from labtool.errors import ArtifactError
from labtool.model.spec import downloads
from labtool.model.spec.downloads import Downloads
from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.releases import fetch, http_client, reachability, sources
from labtool.provision.artifacts.releases.sources import Source

_DIGEST = re.compile("[0-9a-f]{64}")
_MAX_BYTES = 1 << 20


def verified_sources(part: ArtifactPart) -> tuple[Source, ...]:
    """Return a part's sources with their digests, or nothing if it cannot be downloaded.

    A recorded digest takes precedence. Only the parts whose version follows the lab's Kubernetes
    version fall back to upstream's checksum files.

    Raises:
        ArtifactError: the checksum files could not be downloaded.
    """
    recorded = sources.released(part)
    if recorded or part.name not in sources.WITH_CHECKSUM_FILES:
        return recorded
    # The last option has only plain files; the other includes images, which have no checksum file.
    files = sources.download_options(part, architecture())[-1]
    if reason := reachability.unreachable(files).get(files[0].host):
        raise ArtifactError(f"cannot reach {files[0].host}: {reason}")
    return _with_published_digests(files, downloads.effective())


@cache
def _with_published_digests(files: tuple[Source, ...], settings: Downloads) -> tuple[Source, ...]:
    def with_digest(source: Source) -> Source:
        # Query upstream first, so that a mirror vouches for its own files only as a last resort.
        candidates = urls(source, settings)
        if not settings.mirrors_only:
            candidates.insert(0, candidates.pop())
        return replace(source, sha256=read(client, source, candidates))

    with closing(http_client.client(settings.ca)) as client:
        return tuple(parallel.each(with_digest, files))


def urls(source: Source, settings: Downloads) -> list[str]:
    """Return the URLs of a source's checksum file, mirrors first."""
    # `sums` is the checksum file's address. Wrap it in a Source to look up its mirrors.
    # A Source without `sums` would be treated as an image.
    return reachability.addresses(Source(source.sums, sums=source.sums), settings)


def read(client: httpx2.Client, source: Source, candidates: list[str]) -> str:
    """Return a source's digest from the first URL that has it, retrying temporary failures.

    Raises:
        ArtifactError: every URL failed.
    """
    reasons, pending = {}, list(candidates)
    for delay in (0.0, *fetch.RETRY_DELAYS[:2]):
        time.sleep(delay if pending else 0)
        for url in tuple(pending):
            try:
                status, content = _get(client, url)
            except httpx2.HTTPError as error:
                reasons[url] = http_client.explain(error)
                continue
            name = source.address.rpartition("/")[2]
            if httpx2.codes.is_success(status) and (digest := parse(content, name)):
                return digest
            detail = f" without a checksum for {name}" if httpx2.codes.is_success(status) else ""
            reasons[url] = f"{http_client.redact(url)} returned {status}{detail}"
            if not fetch.is_temporary(status):
                pending.remove(url)
    raise ArtifactError("; ".join(reasons.values()) or "no mirror is configured")


def _get(client: httpx2.Client, url: str) -> tuple[int, bytes]:
    with client.stream("GET", url) as response:
        return response.status_code, next(response.iter_bytes(_MAX_BYTES), b"")


def parse(content: bytes, name: str) -> str:
    """Return the only digest for a file in sha256sum's format, or "". The name is optional."""
    rows = [line.split() for line in content.decode("utf-8-sig", "replace").splitlines()]
    digests = {
        row[0].lower()
        for row in rows
        if row
        and _DIGEST.fullmatch(row[0].lower())
        and (len(row) == 1 or row[-1].lstrip("*") == name)
    }
    return digests.pop() if len(digests) == 1 else ""
