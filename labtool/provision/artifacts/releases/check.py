"""Queries upstream for the digests of releases, and compares them with the recorded ones.

labtool ships the SHA-256 digest of every file that it downloads for a pinned release. `labtool
artifacts check-releases` uses this module to detect files that upstream has replaced.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass

import httpx2

from labtool import parallel
from labtool.errors import ArtifactError
from labtool.model.spec import downloads
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.addons.addon_parts import all_parts
from labtool.provision.artifacts.binaries.parts import cri_o_part, parts
from labtool.provision.artifacts.releases import (
    checksums,
    http_client,
    reachability,
    registry,
    sources,
)
from labtool.provision.artifacts.releases.sources import ARCHITECTURES, Source


@dataclass(frozen=True, slots=True)
class Comparison:
    """The recorded and upstream digests of an address.

    Attributes:
        recorded: empty if no digest is recorded.
        upstream: empty if the query failed.
        why: the reason that the query failed.
    """

    address: str
    recorded: str
    upstream: str
    why: str = ""

    @property
    def state(self) -> str:
        """The result of the comparison."""
        if not self.upstream:
            return "not there" if self.recorded else "not released"
        if not self.recorded:
            return "not recorded"
        return "same" if self.recorded == self.upstream else "DIFFERENT"


def addresses(releases: Iterable[Versions]) -> list[Source]:
    """Return every file and image of these releases and of the add-ons, for all architectures."""
    by_address = {
        source.address: source
        for versions in releases
        for part in (*parts(versions), cri_o_part(versions), *all_parts())
        for arch in ARCHITECTURES
        for alternative in sources.download_options(part, arch)
        for source in alternative
    }
    return [by_address[address] for address in sorted(by_address)]


def compare(
    to_check: Iterable[Source], on_progress: Callable[[str], None], *, whole: bool = False
) -> list[Comparison]:
    """Query upstream for the digest of each source.

    Args:
        to_check: the files and images to check.
        on_progress: called with each address before it is queried.
        whole: download and hash every file, instead of reading upstream's checksum files.

    Raises:
        ArtifactError: every query failed.
    """
    settings, known = downloads.effective(), sources.digests()

    def compare_source(source: Source) -> Comparison:
        on_progress(source.address)
        recorded = known.get(source.address, "")
        try:
            if source.is_image or whole or source.sums == source.address:
                headers = registry.ACCEPT if source.is_image else None
                urls = reachability.addresses(source, settings)
                upstream_digest = _hash_download(client, urls, headers)
            else:
                upstream_digest = checksums.read(client, source, checksums.urls(source, settings))
        except (httpx2.HTTPError, ArtifactError) as error:
            why = http_client.explain(error) if isinstance(error, httpx2.HTTPError) else error.what
            return Comparison(source.address, recorded, "", why)
        return Comparison(source.address, recorded, upstream_digest)

    with http_client.client(settings.ca) as client:
        comparisons = parallel.each(compare_source, to_check)
    if comparisons and not any(comparison.upstream for comparison in comparisons):
        raise ArtifactError("cannot query the upstream release servers", cause=comparisons[0].why)
    return comparisons


def _hash_download(client: httpx2.Client, urls: list[str], headers: dict[str, str] | None) -> str:
    """Return the digest of the response from the first URL that serves the file."""
    reason = "not found on any mirror"
    for url in urls:
        hasher = hashlib.sha256()
        with client.stream("GET", url, headers=headers) as response:
            if response.is_success:
                for chunk in response.iter_raw():
                    hasher.update(chunk)
                return hasher.hexdigest()
            reason = f"{response.url.host} returned {response.status_code} {response.reason_phrase}"
    raise ArtifactError(reason)
