"""Downloads an image's index, manifest and layers from a registry, each by digest.

Source: https://github.com/opencontainers/distribution-spec/blob/main/spec.md
"""

from __future__ import annotations

import json
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from labtool.errors import ArtifactError
from labtool.model.spec.downloads import Downloads
from labtool.provision.artifacts.releases.fetch import Fetcher

_INDEXES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
_MANIFESTS = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
ACCEPT = {"Accept": ", ".join((*_INDEXES, *_MANIFESTS))}


class ImageReference(NamedTuple):
    """The components of an image reference such as `registry.k8s.io/pause:3.10.2`."""

    host: str
    repository: str
    tag: str

    @classmethod
    def parse(cls, image: str) -> ImageReference:
        """Parse a fully qualified image reference."""
        host, _, rest = image.partition("/")
        repository, _, tag = rest.rpartition(":")
        return cls(host, repository, tag)


def urls(name: ImageReference, resource: str, downloads: Downloads) -> list[str]:
    """Return the URLs of an image resource: `manifests/...` or `blobs/...`.

    A mirror's path is inserted before the repository, as multi-tenant registries require.
    """
    result = []
    for base in downloads.base_urls(name.host, files=False):
        parts = urllib.parse.urlsplit(base)
        repository = f"{parts.path}/{name.repository}".strip("/")
        result.append(f"{parts.scheme}://{parts.netloc}/v2/{repository}/{resource}")
    return result


class Registry:
    """Downloads images for one architecture.

    Args:
        fetcher: downloads and stores content by digest.
        downloads: the mirror settings.
        architecture: such as amd64.
    """

    def __init__(self, fetcher: Fetcher, downloads: Downloads, architecture: str) -> None:
        self._fetcher = fetcher
        self._downloads = downloads
        self._architecture = architecture

    def layers(self, image: str, sha256: str) -> Iterator[Path]:
        """Yield an image's layers, top layer first, downloading each on demand.

        Args:
            image: the fully qualified image name.
            sha256: the digest of its index, or of its manifest if it has only one platform.

        Raises:
            ArtifactError: a download failed, or the image does not support this architecture.
        """
        name = ImageReference.parse(image)
        for layer in reversed(self._manifest(name, f"sha256:{sha256}")["layers"]):
            yield self._get(name, "blobs", layer["digest"])

    def _manifest(self, name: ImageReference, digest: str) -> dict[str, Any]:
        document: dict[str, Any] = json.loads(
            self._get(name, "manifests", digest).read_text("utf-8")
        )
        if "manifests" not in document:
            return document
        for descriptor in document["manifests"]:
            platform = descriptor.get("platform", {})
            if (platform.get("os"), platform.get("architecture")) == ("linux", self._architecture):
                return self._manifest(name, descriptor["digest"])
        raise ArtifactError(
            f"{name.host}/{name.repository}:{name.tag} is not published for {self._architecture}"
        )

    def _get(self, name: ImageReference, kind: str, digest: str) -> Path:
        candidates = urls(name, f"{kind}/{digest}", self._downloads)
        headers = ACCEPT if kind == "manifests" else {}
        return self._fetcher.get(candidates, digest.removeprefix("sha256:"), headers=headers)
