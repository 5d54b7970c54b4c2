"""Takes programs out of container images: index, manifest and layers, each by its digest.

Source: https://github.com/opencontainers/distribution-spec/blob/main/spec.md
"""

from __future__ import annotations

import json
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from labtool.artifacts.releases.fetch import Fetcher
from labtool.errors import ArtifactError
from labtool.spec.downloads import Downloads

_INDEXES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
_MANIFESTS = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
ACCEPT = {"Accept": ", ".join((*_INDEXES, *_MANIFESTS))}


class Name(NamedTuple):
    """The parts of `registry.k8s.io/pause:3.10.2`."""

    host: str
    repository: str
    tag: str

    @classmethod
    def parse(cls, image: str) -> Name:
        """Take a full name apart."""
        host, _, rest = image.partition("/")
        repository, _, tag = rest.rpartition(":")
        return cls(host, repository, tag)


def urls(name: Name, what: str, downloads: Downloads) -> list[str]:
    """Where a part of an image may be had: `manifests/...` or `blobs/...`.

    A mirror's own path stands before the repository, as registries with several owners want it.
    """
    found = []
    for base in downloads.bases(name.host, files=False):
        parts = urllib.parse.urlsplit(base)
        repository = f"{parts.path}/{name.repository}".strip("/")
        found.append(f"{parts.scheme}://{parts.netloc}/v2/{repository}/{what}")
    return found


class Registry:
    """Reads images for one kind of machine.

    Args:
        fetcher: fetches and keeps what is named by a digest.
        downloads: the mirrors.
        architecture: such as amd64.
    """

    def __init__(self, fetcher: Fetcher, downloads: Downloads, architecture: str) -> None:
        self._fetcher = fetcher
        self._downloads = downloads
        self._architecture = architecture

    def layers(self, image: str, sha256: str) -> Iterator[Path]:
        """The layers of an image, the uppermost first, each fetched when it is asked for.

        Args:
            image: its full name.
            sha256: the digest of its index, or of its manifest where it is for one machine.

        Raises:
            ArtifactError: something can't be had, or it isn't for this kind of machine.
        """
        name = Name.parse(image)
        for layer in reversed(self._manifest(name, f"sha256:{sha256}")["layers"]):
            yield self._get(name, "blobs", layer["digest"])

    def _manifest(self, name: Name, digest: str) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(self._get(name, "manifests", digest).read_text("utf-8"))
        if "manifests" not in found:
            return found
        for one in found["manifests"]:
            machine = one.get("platform", {})
            if (machine.get("os"), machine.get("architecture")) == ("linux", self._architecture):
                return self._manifest(name, one["digest"])
        raise ArtifactError(
            f"{name.host}/{name.repository}:{name.tag} is not published for {self._architecture}"
        )

    def _get(self, name: Name, kind: str, digest: str) -> Path:
        where = urls(name, f"{kind}/{digest}", self._downloads)
        headers = ACCEPT if kind == "manifests" else {}
        return self._fetcher.get(where, digest.removeprefix("sha256:"), headers=headers)
