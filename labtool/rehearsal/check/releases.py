"""Obtains the binaries of a release, and remembers what they have answered."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

from labtool.console import Console
from labtool.errors import ArtifactError, LabtoolError
from labtool.model.spec import downloads, versions
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts import patch_releases
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import etcd_part, kubernetes_part, part_named
from labtool.provision.artifacts.missing_parts import obtain_parts
from labtool.rehearsal.check import trial
from labtool.rehearsal.check.kubeadm import Kubeadm
from labtool.rehearsal.check.trial import Rejection, Start


class Release:
    """The binaries that one step of the upgrade installs. Threads can share it."""

    def __init__(self, release: Versions, etcd: str, scratch: Path, console: Console) -> None:
        """Download or build Kubernetes, and the minor version of `etcd` unless that is empty."""
        parts = {"kubernetes": kubernetes_part(release)}
        if etcd and versions.same_minor(etcd, release.etcd):
            parts["etcd"] = part_named(release, "etcd")
        elif pinned := etcd and versions.PINS["etcd"].get(versions.series(etcd)):
            parts["etcd"] = etcd_part(pinned)
        obtain_parts(parts.values(), console, nodes=False)
        self.version = release.kubernetes
        self._directories = {name: builder.entry(part).path for name, part in parts.items()}
        self.kubeadm = Kubeadm(self._directories["kubernetes"] / "kubeadm", self.version, scratch)
        self._results: dict[str, Any] = {}
        self._locks: dict[str, threading.Lock] = {}

    def once[T](self, key: str, compute: Callable[[], T]) -> T:
        """Compute a result only for the first node that needs it."""
        with self._locks.setdefault(key, threading.Lock()):
            if key not in self._results:
                self._results[key] = compute()
        return cast("T", self._results[key])

    def rejections(self, start: Start) -> list[Rejection]:
        """Return the settings with which a component of this release does not start."""
        directory = self._directories.get("etcd" if start.component == "etcd" else "kubernetes")
        if not directory:
            return [Rejection("labtool has no binary of its version", is_certain=False)]
        binary, scratch = directory / start.component, self.kubeadm.scratch
        return self.once(start.key, lambda: trial.rejections(binary, start, scratch))


def current_kubeadm(version: str, scratch: Path, console: Console) -> Kubeadm:
    """Return the kubeadm of the cluster's version, or else of another patch.

    Raises:
        LabtoolError: it is not cached, and can be neither downloaded nor built.
    """
    pinned = versions.pinned(version)
    if pinned and downloads.effective().source == "build":
        obtain_parts([kubernetes_part(pinned)], console, nodes=False)
    try:
        return Kubeadm(patch_releases.kubeadm(version, console), version, scratch)
    except ArtifactError:
        with suppress(LabtoolError):
            if pinned and pinned.kubernetes != version:
                return Kubeadm(patch_releases.kubeadm(pinned.kubernetes, console), version, scratch)
        raise
