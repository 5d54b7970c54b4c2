"""What a machine is already that a lab would take the place of."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.plan.components import CLUSTER, Role

if TYPE_CHECKING:
    from collections.abc import Sequence

    from labtool.machines.remote.facts import Facts

# What takes away the data of a cluster that `kubeadm reset` leaves.
_RESET = {
    "/var/lib/rancher/": "k3s-uninstall.sh",
    "/var/snap/": "snap remove --purge microk8s",
    "/var/lib/etcd/": "rm -r /var/lib/etcd",
}
# Where a lab's programs have their configuration, on which machines, and what another one means.
_CONFIGURED = {
    "/etc/cni/net.d/": (CLUSTER, "already has a CNI configuration, such as Podman's"),
    "/etc/haproxy/": ((Role.LOAD_BALANCER,), "is already a load balancer"),
}


def refusal(facts: Facts, lab: str, role: Role) -> list[str]:
    """Why a machine can't be in a lab, if something of others is there, each with its cure.

    All at once: where a cluster was, the cure of one leaves the next.
    """
    if facts.lab:
        other = f"already belongs to lab {facts.lab}; use another host"
        return [other] if facts.lab != lab else []
    found = _clusters(facts.clusters)
    if role in CLUSTER and facts.engines:
        what = f"already runs a container engine ({facts.engines[0]}), whose containerd"
        cure = "use another host, or uninstall the engine if it is not needed"
        found.append(f"{what} the lab would replace; {cure}")
    cure = "use another host, or remove this configuration if it is not needed"
    for folder, (roles, what) in _CONFIGURED.items():
        files = [file for file in facts.configured if file.startswith(folder)]
        if role in roles and files:
            found.append(f"{what} ({', '.join(files)}); {cure}")
    return found


def _clusters(files: Sequence[str]) -> list[str]:
    """What is there of another cluster: its data, and its programs, which stay without them."""
    programs = [file for file in files if "/bin/" in file]
    data = [file for file in files if file not in programs]
    found = []
    if data:
        ways = [way for folder, way in _RESET.items() if any(f.startswith(folder) for f in data)]
        if any(not file.startswith(tuple(_RESET)) for file in data):
            ways.insert(0, "kubeadm reset")
        what = f"is or was part of another cluster: {', '.join(data[:3])}"
        cure = f"use another host, or destroy that cluster: {', then '.join(ways)}"
        found.append(f"{what}; {cure}")
    if programs:
        cure = "remove them if they are not needed (apt-get purge for packages)"
        found.append(f"already has Kubernetes binaries: {', '.join(programs)}; {cure}")
    return found
