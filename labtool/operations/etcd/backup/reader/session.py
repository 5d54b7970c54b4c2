"""Opens a backup: restores a private copy, and starts etcd and an API server on it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from labtool.clients.etcd import standalone
from labtool.clients.etcd.client import Client
from labtool.console import Console, counted
from labtool.errors import CommandError
from labtool.model.pki.encryption import Key
from labtool.model.spec import versions
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import scratch
from labtool.operations.etcd.backup.reader import api_server, catalog, objects, private_copy
from labtool.provision.artifacts import patch_releases
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import kubernetes_part
from labtool.provision.artifacts.missing_parts import obtain_parts

CRD_PATH = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_FLOW_CONTROL = "/apis/flowcontrol.apiserver.k8s.io/v1"
# The server exits, or never becomes ready, if it cannot read one object of these types.
_ESSENTIAL = {
    "namespaces": "/api/v1/namespaces",
    "services/specs": "/api/v1/services",
    "services/endpoints": "/api/v1/endpoints",
    "endpointslices": "/apis/discovery.k8s.io/v1/endpointslices",
    "servicecidrs": "/apis/networking.k8s.io/v1/servicecidrs",
    "ipaddresses": "/apis/networking.k8s.io/v1/ipaddresses",
    "priorityclasses": "/apis/scheduling.k8s.io/v1/priorityclasses",
    "flowschemas": f"{_FLOW_CONTROL}/flowschemas",
    "prioritylevelconfigurations": f"{_FLOW_CONTROL}/prioritylevelconfigurations",
    "apiregistration.k8s.io/apiservices": "/apis/apiregistration.k8s.io/v1/apiservices",
    catalog.CRDS: CRD_PATH,
}
# Discovery is complete after these. The whole /readyz fails if a Secret cannot be decrypted.
_READY = (
    "poststarthook/crd-informer-synced",
    "poststarthook/start-apiextensions-controllers",
    "poststarthook/apiservice-registration-controller",
    "poststarthook/apiservice-discovery-controller",
    "autoregister-completion",
)


@dataclass(frozen=True, slots=True)
class Request:
    """A backup and its keys. The version and the prefix are detected unless they are set."""

    file: Path
    keys: tuple[Key, ...] = field(default=(), repr=False)
    kubernetes: str | None = None
    prefix: str | None = None


@dataclass(frozen=True, slots=True)
class Session:
    """An open backup.

    Attributes:
        omitted: by directory, the unreadable objects that were removed so that the server starts.
    """

    request: Request
    stored: catalog.Catalog
    server: api_server.Server
    kubectl: Path
    version: str
    omitted: dict[str, dict[str, objects.Obstacle]]

    @property
    def version_choice(self) -> str:
        """The server's version, and the backup's."""
        origin = f"is from {self.stored.version}" if self.stored.version else "names no version"
        return f"Kubernetes {self.version} (the backup {origin})"

    def caveats(self) -> Iterator[str]:
        """Yield the ways in which any object can differ from the cluster's."""
        if not self.stored.has_checksum:
            yield (
                "the backup is a copy of a member's database: it has no checksum, and lacks any "
                "writes that were only in the write-ahead log"
            )
        if self.stored.version and not versions.same_minor(self.stored.version, self.version):
            yield (
                f"Kubernetes {self.version} omits the fields of {self.stored.version} that it does "
                "not know, and adds its own defaults; --kubernetes selects another version"
            )

    def gaps(self) -> Iterator[str]:
        """Yield what kubectl cannot show, as far as is known without reading every object."""
        needed = {key for stored in self.stored.directories.values() for key in stored.values()}
        for key in sorted(filter(None, needed)):
            if obstacle := objects.key_obstacle(key, self.request.keys):
                fix = "" if key.is_kms else "; pass --encryption-config FILE"
                yield f"some objects cannot be read, because {obstacle}{fix}"
        for directory, obstacles in self.omitted.items():
            reasons = "; ".join(sorted(map(str, set(obstacles.values()))))
            count = counted(len(obstacles), "object")
            yield f"{catalog.type_name(directory)}: {count} omitted, because {reasons}"


@contextmanager
def opened(request: Request, console: Console) -> Iterator[Session]:
    """Serve a backup during a `with` block. This requires Linux.

    Raises:
        LabtoolError: the backup is damaged, or a binary cannot be obtained or does not start.
    """
    # etcd also reads the data of earlier versions.
    binary = executables.obtain(versions.RELEASES[versions.NEWEST].etcd.removeprefix("v"), console)
    with scratch.directory() as directory, ExitStack() as stack:
        data = directory / "data"
        with console.step(f"Restore a copy of {request.file}", summary=False):
            stored = private_copy.restore(
                binary.with_name("etcdutl"), request.file, data, request.prefix
            )
            member = standalone.serving(
                binary, directory, data, "--quota-backend-bytes=-1", "--log-level=fatal"
            )
            try:
                etcd = stack.enter_context(member)
            except CommandError as error:
                raise private_copy.failure(request.file, error.output) from None
            _prepare(etcd, stored)
        version, binaries = _obtain(request.kubernetes or nearest_version(stored.version), console)
        with console.step(f"Start kube-apiserver {version}", summary=False):
            start = partial(
                api_server.running, binaries / "kube-apiserver", directory, stored, request.keys
            )
            first_start = stack.enter_context(ExitStack())
            server = first_start.enter_context(start())
            if omitted := _remove_unreadable(etcd, server, stored, request.keys):
                # The server does not repeat its check of the Services, and would exit in a minute.
                first_start.close()
                server = stack.enter_context(start())
            server.wait_until(
                lambda: all(server.client.get(f"/readyz/{check}").is_success for check in _READY)
            )
        yield Session(request, stored, server, binaries / "kubectl", version, omitted)


def nearest_version(detected: str) -> str:
    """Return the pinned release that is closest to a backup's minor version."""
    if not detected:
        return versions.DEFAULT
    minor = versions.minor(detected)
    return min(versions.RELEASES, key=lambda release: abs(versions.minor(release) - minor))


def _obtain(requested: str, console: Console) -> tuple[str, Path]:
    """Return a release's full version and the directory of its binaries."""
    part = kubernetes_part(patch_releases.select(requested, console, or_pinned=True))
    obtain_parts([part], console, nodes=False)
    return part.version, builder.entry(part).path


def _prepare(etcd: Client, stored: catalog.Catalog) -> None:
    """Remove what the server would act on: encrypted allocations, and the deletions of CRDs."""
    # The server rebuilds a missing allocation, but exits if it cannot decrypt one.
    for name in ("serviceips", "secondaryserviceips", "servicenodeports"):
        key = f"{stored.prefix}/ranges/{name}"
        if catalog.key_name_of(etcd.get(key) or b""):
            etcd.delete(key)
    # The server would delete all the custom resources of a terminating CRD.
    for name in stored.directories.get(catalog.CRDS, ()):
        key = f"{stored.prefix}/{catalog.CRDS}/{name}"
        with suppress(ValueError, KeyError, TypeError):  # encrypted, damaged or not terminating
            definition = json.loads(etcd.get(key, serializable=True) or b"")
            del definition["metadata"]["deletionTimestamp"]
            etcd.put(key, json.dumps(definition, separators=(",", ":")))


def _remove_unreadable(
    etcd: Client, server: api_server.Server, stored: catalog.Catalog, keys: tuple[Key, ...]
) -> dict[str, dict[str, objects.Obstacle]]:
    omitted = {}
    for directory, path in _ESSENTIAL.items():
        obstacles = objects.unreadable(
            server.client, path, stored.directories.get(directory, {}), keys
        )
        for name in obstacles:
            etcd.delete(f"{stored.prefix}/{directory}/{name}")
        if obstacles:
            omitted[directory] = obstacles
    return omitted
