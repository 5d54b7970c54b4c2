"""Selects the Kubernetes patch release for a request, and the checksums that a lab records.

Each minor version has one pinned patch, which can be downloaded or built. Any other patch can only
be downloaded.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from labtool.console import Console
from labtool.errors import ArtifactError, UsageError
from labtool.model.spec import downloads, versions
from labtool.model.spec.versions import RELEASES, Versions
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import kubernetes_part
from labtool.provision.artifacts.releases import sources


def select(requested: str, console: Console) -> Versions:
    """Return the versions for a new lab or an upgrade, with the checksums to record in the lab.

    Raises:
        UsageError: see `choose`.
    """
    chosen = choose(requested, console)
    if chosen.checksums or sources.is_shipped(kubernetes_part(chosen)):
        return chosen
    with suppress(ArtifactError):  # a pinned patch can also be built
        return versions.release(chosen.kubernetes, _checksums(chosen))
    return chosen


def choose(requested: str, console: Console) -> Versions:
    """Return the requested patch, or the pinned one in place of an unobtainable earlier patch.

    Raises:
        UsageError: the minor version is not supported, or a later patch cannot be obtained.
    """
    version, pinned = versions.resolve(requested), versions.pinned(requested)
    if version is None or pinned is None:
        raise UsageError(
            f"unsupported Kubernetes version {requested!r}",
            next_step=f"use one of: {', '.join(RELEASES)}, or another patch of these versions",
        )
    if version == pinned.kubernetes:
        return pinned
    try:
        return versions.release(version, _checksums(versions.release(version)))
    except ArtifactError as error:
        if versions.is_later(version, pinned.kubernetes):
            raise UsageError(
                f"Kubernetes {version} cannot be downloaded",
                cause=error.what,
                next_step="check the version and the download settings and run the command again, "
                f"or use {pinned.kubernetes}",
            ) from error
        console.info(
            f"Kubernetes {version} cannot be downloaded ({error.what}); using the pinned patch "
            f"release, {pinned.kubernetes}."
        )
        return pinned


def _checksums(release: Versions) -> Mapping[str, str]:
    """Return the digests of a release's downloads, from the cache or else from upstream.

    Raises:
        ArtifactError: the release is not cached and cannot be downloaded.
    """
    part = kubernetes_part(release)
    if (entry := builder.entry(part)).present:
        return entry.checksums()
    if downloads.effective().source == "build":
        raise ArtifactError("the source is set to build")
    from labtool.provision.artifacts.releases import checksums  # noqa: PLC0415 - slow import

    return {source.address: source.sha256 for source in checksums.verified_sources(part)}
