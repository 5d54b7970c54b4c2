# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Stops static pods before the Ansible module labtool.node.deploy replaces their manifests.

This lets the kubelet start the new pods without a delay.
"""

from __future__ import annotations

import time
from pathlib import Path

from ansible_collections.labtool.node.plugins.module_utils.deployment import (
    commands,
    kubelet,
    systemd,
)
from ansible_collections.labtool.node.plugins.module_utils.deployment.files import MANIFESTS

CGROUPS = Path("/sys/fs/cgroup")
PROC = Path("/proc")
STOP_SECONDS = 20
# The kubelet's housekeeping can remove a cgroup just before the pod's worker finishes.
FINISH_SECONDS = 1


def stop(paths: list[str]) -> bool:
    """Stop the static pods whose manifests are among the paths that are about to be replaced.

    If the kubelet gets a new pod while the old one is running, it retries only after 10 to 15 s
    (pod_workers.go, allowPodStart). The old pod is finished when its cgroup is gone, because that
    is the kubelet's last step (kubelet.go, SyncTerminatedPod).

    Returns:
        Whether the kubelet was stopped. If so, the caller must start it again.
    """
    manifests = [Path(path) for path in paths if Path(path).parent == MANIFESTS]
    names = [path.stem for path in manifests if path.exists()]
    if names and kubelet.can_query() and not kubelet.has_synced():
        was_active = systemd.is_active("kubelet.service")
        _stop_kubelet_and_remove(names)
        return was_active
    cgroups = [cgroup for name in names for cgroup in _pod_cgroups(name)]
    for path in manifests:
        path.unlink(missing_ok=True)
    if not cgroups:
        return False
    namespace = "io.kubernetes.pod.namespace=kube-system"
    selector = ["--name", f"^({'|'.join(names)})$", "--label", namespace]
    containers = commands.run("crictl", "ps", "-q", *selector).stdout.split()
    # 3 s is enough for in-flight requests. A full graceful shutdown would also wait for watches.
    commands.run("crictl", "stop", "-t", "3", *containers)
    deadline = time.monotonic() + STOP_SECONDS
    while any(cgroup.exists() for cgroup in cgroups) and time.monotonic() < deadline:
        time.sleep(0.05)
    time.sleep(FINISH_SECONDS)
    return False


def _stop_kubelet_and_remove(names: list[str]) -> None:
    """Stop a kubelet that has not synced with the API server, and remove these static pods.

    Such a kubelet neither stops the old pod nor starts a new one with the same name. If the old
    pod is an API server with an invalid flag, the kubelet would never sync.
    """
    commands.systemctl("stop", "kubelet.service")
    selector = ["--namespace", "kube-system", "--name", f"^({'|'.join(names)})-"]
    if pods := commands.run("crictl", "pods", "-q", *selector).stdout.split():
        commands.run("crictl", "rmp", "-f", *pods)


def _pod_cgroups(binary: str) -> list[Path]:
    """Return the cgroups of the pods that run a binary."""
    candidates = []
    for pid in commands.run("pidof", binary).stdout.split():
        try:
            lines = (PROC / pid / "cgroup").read_text(encoding="ascii").splitlines()
        except OSError:  # the process has just exited
            continue
        pods = {line.partition(":/")[2].rpartition("/")[0] for line in lines if "kubepods" in line}
        candidates += [path for pod in pods for path in (CGROUPS / pod, *CGROUPS.glob(f"*/{pod}"))]
    return [path for path in candidates if path.exists()]
