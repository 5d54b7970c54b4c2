"""Compares the recorded digests with what upstream says, and makes new ones."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass

import httpx2

from labtool import parallel
from labtool.artifacts.addon_parts import every_part
from labtool.artifacts.parts import parts
from labtool.artifacts.releases import reach, registry, sources, web
from labtool.artifacts.releases.sources import ARCHITECTURES, Source
from labtool.errors import ArtifactError
from labtool.spec import downloads
from labtool.spec.versions import Versions

_DIGEST = re.compile("[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class Compared:
    """An address with both digests.

    Attributes:
        recorded: empty where none is.
        upstream: empty where upstream couldn't be asked.
        why: the reason for that.
    """

    address: str
    recorded: str
    upstream: str
    why: str = ""

    @property
    def state(self) -> str:
        """What follows from the two."""
        if not self.upstream:
            return "not there" if self.recorded else "not released"
        if not self.recorded:
            return "not recorded"
        return "same" if self.recorded == self.upstream else "DIFFERENT"


def addresses(releases: Iterable[Versions]) -> list[Source]:
    """Every file and image that labs of these releases may be made of, add-ons too.

    Those for all kinds of machines.
    """
    every = {
        source.address: source
        for versions in releases
        for part in (*parts(versions), *every_part())
        for arch in ARCHITECTURES
        for way in sources.ways(part, arch)
        for source in way
    }
    return [every[address] for address in sorted(every)]


def compare(
    some: Iterable[Source], tell: Callable[[str], None], *, whole: bool = False
) -> list[Compared]:
    """Ask upstream for each digest.

    Args:
        some: files and images.
        tell: called with what is asked for.
        whole: read every file itself, instead of upstream's list of digests.

    Raises:
        ArtifactError: nothing could be asked for.
    """
    asked, known = downloads.chosen(), sources.digests()

    def look(source: Source) -> Compared:
        tell(source.address)
        recorded = known.get(source.address, "")
        try:
            if source.is_image:
                found = _image(client, reach.addresses(source, asked))
            elif whole or source.sums == source.address:
                found = _hashed(client, reach.addresses(source, asked))
            else:
                found = _listed(client, source, asked)
        except (httpx2.HTTPError, ArtifactError) as error:
            why = web.explain(error) if isinstance(error, httpx2.HTTPError) else error.what
            return Compared(source.address, recorded, "", why)
        return Compared(source.address, recorded, found)

    with closing(web.client(asked.ca)) as client:
        found = parallel.each(look, some)
    if found and not any(row.upstream for row in found):
        raise ArtifactError("cannot query the upstream release servers", cause=found[0].why)
    return found


def _hashed(client: httpx2.Client, urls: list[str], headers: dict[str, str] | None = None) -> str:
    """The digest of what the first address with the file sends."""
    said = "not found on any mirror"
    for url in urls:
        total = hashlib.sha256()
        with client.stream("GET", url, headers=headers) as answer:
            if answer.is_success:
                for chunk in answer.iter_raw():
                    total.update(chunk)
                return total.hexdigest()
            said = f"{answer.url.host} returned {answer.status_code} {answer.reason_phrase}"
    raise ArtifactError(said)


def _image(client: httpx2.Client, urls: list[str]) -> str:
    return _hashed(client, urls, registry.ACCEPT)


def _listed(client: httpx2.Client, source: Source, asked: downloads.Downloads) -> str:
    """The digest in upstream's list: beside the file's name, or alone in its line."""
    name = source.address.rpartition("/")[2]
    said = "failed to download the upstream checksum file"
    for url in reach.addresses(Source(source.sums, sums=source.sums), asked):
        answer = client.get(url)
        lines = answer.text.splitlines() if answer.is_success else []
        words = [line.split() for line in lines]
        found = {w[0] for w in words if w and (not w[1:] or w[-1].removeprefix("*") == name)}
        found = {word for word in found if _DIGEST.fullmatch(word)}
        if len(found) == 1:
            return found.pop()
        where = web.shown(str(answer.url))
        said = f"{where} returned {answer.status_code} with {len(found)} checksums for {name}"
    raise ArtifactError(said)
