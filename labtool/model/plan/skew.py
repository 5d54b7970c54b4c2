"""Implements the Kubernetes version skew policy and kubeadm's upgrade rules.

Each rule returns a message that describes the violation, or "" if there is none.

Sources: https://kubernetes.io/releases/version-skew-policy/ and
cmd/kubeadm/app/phases/upgrade/policy.go in the Kubernetes repository.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from labtool.model.spec.versions import minor, version_tuple

POLICY = "https://kubernetes.io/releases/version-skew-policy/"
KUBEADM = "kubeadm, kubernetes/cmd/kubeadm/app/phases/upgrade/policy.go"
# How many minor versions the kubelet and kube-proxy may lag behind an API server.
MAX_NODE_LAG = 3
# How many minor versions kube-proxy may differ from the kubelet on the same node.
MAX_PROXY_KUBELET_SKEW = 3
_RELEASE = re.compile(r"v?(\d+\.\d+\.\d+)")


def parse_release(text: str) -> str:
    """Extract a release such as `v1.37.2` from version output, or return ""."""
    match = _RELEASE.search(text)
    return f"v{match[1]}" if match else ""


def is_at_least(output: str, pinned: str) -> bool:
    """Return whether version output reports the pinned version or a later one.

    A node that was created or loaded after its lab may use a newer node image.
    """
    release = parse_release(output)
    return bool(release) and version_tuple(release) >= version_tuple(pinned)


def is_patch(output: str, pinned: str) -> bool:
    """Return whether version output reports the pinned version or a later patch of it."""
    return is_at_least(output, pinned) and minor(parse_release(output)) == minor(pinned)


def api_servers(versions: Mapping[str, str]) -> str:
    """Check that all API servers are within one minor version of each other.

    Args:
        versions: each API server's release, by node name.
    """
    oldest, newest = _oldest_and_newest(versions)
    if minor(versions[newest]) - minor(versions[oldest]) <= 1:
        return ""
    return (
        f"the API servers on {oldest} ({versions[oldest]}) and {newest} ({versions[newest]}) are "
        "more than one minor version apart"
    )


def kubelet(version: str, servers: Mapping[str, str]) -> str:
    """Check that a kubelet is no newer than any API server, and at most three minors older."""
    return _check_lag("kubelet", version, servers, MAX_NODE_LAG)


def kube_proxy(version: str, kubelet_version: str, servers: Mapping[str, str]) -> str:
    """Check kube-proxy like a kubelet, and that it is within three minors of its kubelet."""
    if violation := _check_lag("kube-proxy", version, servers, MAX_NODE_LAG):
        return violation
    if abs(minor(version) - minor(kubelet_version)) > MAX_PROXY_KUBELET_SKEW:
        return (
            f"kube-proxy {version} and kubelet {kubelet_version} are more than "
            f"{MAX_PROXY_KUBELET_SKEW} minor versions apart"
        )
    return ""


def controller(name: str, version: str, servers: Mapping[str, str]) -> str:
    """Check that a controller is no newer than the API servers, and at most one minor older."""
    return _check_lag(name, version, servers, 1)


def kubectl(version: str, servers: Mapping[str, str]) -> str:
    """Check that kubectl is within one minor version of every API server."""
    for node in _oldest_and_newest(servers):
        if abs(minor(version) - minor(servers[node])) > 1:
            return (
                f"kubectl is {version}, more than one minor version from the API server on {node} "
                f"({servers[node]})"
            )
    return ""


def upgrade(current: str, target: str) -> str:
    """Check that an upgrade goes to a later patch or to the next minor version."""
    if minor(target) > minor(current) + 1:
        return (
            f"{current} and {target} are {minor(target) - minor(current)} minor versions apart; "
            "upgrade one minor version at a time, as the version skew policy requires"
        )
    if version_tuple(target) < version_tuple(current):
        return (
            f"{current} to {target} is a downgrade, which is not supported: "
            "an older API server or etcd may not be able to read the stored data"
        )
    return ""


def _check_lag(name: str, version: str, servers: Mapping[str, str], limit: int) -> str:
    oldest, newest = _oldest_and_newest(servers)
    if minor(version) > minor(servers[oldest]):
        return f"{name} is {version}, newer than the API server on {oldest} ({servers[oldest]})"
    if minor(servers[newest]) - minor(version) > limit:
        distance = "one minor version" if limit == 1 else f"{limit} minor versions"
        return (
            f"{name} is {version}, more than {distance} older than the API server on {newest} "
            f"({servers[newest]})"
        )
    return ""


def _oldest_and_newest(versions: Mapping[str, str]) -> tuple[str, str]:
    """Return the names of the nodes with the oldest and the newest release."""
    order = sorted(versions, key=lambda name: version_tuple(versions[name]))
    return order[0], order[-1]
