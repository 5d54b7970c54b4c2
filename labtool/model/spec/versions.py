"""The supported Kubernetes releases and the component versions that go with each.

Each Kubernetes release specifies the etcd, CoreDNS and pause versions that it was tested with
(cmd/kubeadm/app/constants/constants.go). For each minor version, labtool pins one patch release,
which is the default and the only one that it can build from source.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Final


@dataclass(frozen=True, slots=True)
class Versions:
    """The versions of all components in a lab.

    Labs run the latest patch of the etcd minor version that kubeadm specifies. The image is also
    tagged with kubeadm's own tag, `etcd_kubeadm_tag`, so that kubeadm commands find it.

    Attributes:
        checksums: the SHA-256 digest of each Kubernetes download, by address. Empty if labtool
            ships the digests, or if the binaries are built from source.
    """

    kubernetes: str
    etcd: str
    etcd_kubeadm_tag: str
    coredns: str
    pause: str
    containerd: str
    runc: str
    crictl: str
    cni_plugins: str
    flannel: str
    flannel_cni_plugin: str
    agnhost: str
    # Empty in older labs, which do not have the image either.
    kube_network_policies: str = ""
    calico: str = "v3.32.1"
    cilium: str = "v1.20.2"
    checksums: Mapping[str, str] = field(default_factory=dict, compare=False)

    def as_dict(self) -> dict[str, str]:
        """Return the version of each component."""
        return {name: value for name, value in asdict(self).items() if name != "checksums"}

    def stored(self) -> dict[str, Any]:
        """Return the form that a lab stores, which has `checksums` only if there are any."""
        return asdict(self) if self.checksums else self.as_dict()


@dataclass(frozen=True, slots=True)
class _UpstreamPins:
    """The versions that a release pins, in kubeadm and in test/images/agnhost."""

    kubernetes: str
    etcd: str
    coredns: str
    pause: str
    agnhost: str


# One entry per minor version, at the latest available patch, copied from that release's sources.
_UPSTREAM_PINS = (
    _UpstreamPins("v1.34.4", etcd="3.6.5-0", coredns="v1.12.1", pause="3.10.1", agnhost="2.56"),
    _UpstreamPins("v1.35.12", etcd="3.6.6-0", coredns="v1.13.1", pause="3.10.1", agnhost="2.59"),
    _UpstreamPins("v1.36.8", etcd="3.6.8-0", coredns="v1.14.2", pause="3.10.2", agnhost="2.63.0"),
    _UpstreamPins("v1.37.3", etcd="3.7.0-0", coredns="v1.14.6", pause="3.10.2", agnhost="2.66.1"),
)
# The latest patch of each etcd minor version. Upgrading to 3.7 requires a recent 3.6 patch
# (https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/).
_ETCD = {"3.6": "v3.6.17", "3.7": "v3.7.4"}

# CRI-O has the same minor versions as Kubernetes.
_CRI_O = {"v1.34": "v1.34.11", "v1.35": "v1.35.6", "v1.36": "v1.36.3", "v1.37": "v1.37.0"}


def cri_o(kubernetes: str) -> str:
    """Return the CRI-O release for a Kubernetes version."""
    minor = kubernetes.rpartition(".")[0]
    return _CRI_O.get(minor, f"{minor}.0")


def _release(pins: _UpstreamPins) -> Versions:
    """Combine a release's pinned versions with those that all releases share."""
    return Versions(
        kubernetes=pins.kubernetes,
        etcd=_ETCD[pins.etcd.rpartition(".")[0]],
        etcd_kubeadm_tag=pins.etcd,
        coredns=pins.coredns,
        pause=pins.pause,
        containerd="v2.4.2",
        runc="v1.5.3",
        crictl="v1.37.0",
        cni_plugins="v1.10.0",
        flannel="v0.28.10",
        flannel_cni_plugin="v0.9.1",
        kube_network_policies="v1.1.1",
        agnhost=pins.agnhost,
    )


# The pinned patch of each minor version. Only these can be built from source.
RELEASES: dict[str, Versions] = {
    upstream.kubernetes: _release(upstream) for upstream in _UPSTREAM_PINS
}
DEFAULT = next(reversed(RELEASES))


# MAJOR.MINOR with an optional `v` and an optional patch number, such as 1.37 or v1.37.3.
_VERSION = re.compile(r"v?(\d+\.\d+)(?:\.(0|[1-9]\d{0,2}))?", re.ASCII)


def pinned(requested: str) -> Versions | None:
    """Return the pinned release of a version's minor version, or None if it is not supported."""
    match = _VERSION.fullmatch(requested)
    return next(
        (v for name, v in RELEASES.items() if match and name.startswith(f"v{match[1]}.")), None
    )


def resolve(requested: str) -> str | None:
    """Return the full form of a version such as `v1.37` or `1.37.3`, or None if it is unsupported.

    A minor version resolves to its pinned patch. labtool.provision.artifacts.patch_releases decides
    whether another patch can be obtained.
    """
    if (default := pinned(requested)) is None:
        return None
    return f"v{requested.removeprefix('v')}" if _has_patch(requested) else default.kubernetes


def _has_patch(version: str) -> bool:
    return version.count(".") > 1


def release(version: str, checksums: Mapping[str, str] | None = None) -> Versions:
    """Return a resolved version with the other components of its minor version."""
    default = pinned(version) or RELEASES[version]
    return replace(default, kubernetes=version, checksums=checksums or {})


def satisfies(requested: str, running: str) -> bool:
    """Return whether a lab's version satisfies a request.

    A request for an earlier patch of the same minor version is satisfied too, because labtool
    installs the pinned patch when the requested one cannot be obtained.
    """
    if minor(requested) != minor(running):
        return False
    wants_later_patch = _has_patch(requested) and is_later(requested, running)
    return not wants_later_patch


def successor(versions: Versions) -> Versions | None:
    """Return what this labtool release installs for a lab, if its minor version is supported.

    A lab with recorded checksums keeps its patch. Any other lab gets the pinned one.
    """
    default = pinned(versions.kubernetes)
    if default and versions.checksums:
        return release(versions.kubernetes, versions.checksums)
    return default


def images(versions: Versions) -> dict[str, str]:
    """Return each component's image reference, by component name."""
    kubernetes = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
    return {
        **{name: f"registry.k8s.io/{name}:{versions.kubernetes}" for name in kubernetes},
        "etcd": f"registry.k8s.io/etcd:{versions.etcd.removeprefix('v')}-0",
        "coredns": f"registry.k8s.io/coredns/coredns:{versions.coredns}",
        "pause": f"registry.k8s.io/pause:{versions.pause}",
        "flannel": f"ghcr.io/flannel-io/flannel:{versions.flannel}",
        "kube-network-policies": "registry.k8s.io/networking/kube-network-policies:"
        f"{versions.kube_network_policies}",
        "agnhost": f"registry.k8s.io/e2e-test-images/agnhost:{versions.agnhost}",
    }


DEFAULT_CNI: Final = "flannel"


def is_later(requested: str, other: str) -> bool:
    """Return whether `requested` is a later version than `other`."""
    requested_parts, other_parts = (
        [int(number) for number in version.removeprefix("v").split(".")]
        for version in (resolve(requested) or requested, other)
    )
    return requested_parts > other_parts


def same_minor(version: str, other: str) -> bool:
    """Return whether two versions, such as 3.7.1 and v3.7.4, share a minor version."""
    first, second = (v.removeprefix("v").rpartition(".")[0] for v in (version, other))
    return first == second


def minor(version: str) -> int:
    """Return the minor version of a release, such as 37 for `v1.37.3`. The major is always 1."""
    return int(version.removeprefix("v").split(".")[1])
