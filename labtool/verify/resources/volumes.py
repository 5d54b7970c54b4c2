"""Claims for volumes of each kind, and the pods that write to them."""

from __future__ import annotations

from typing import Any, Final

from labtool.plan.topology import Topology
from labtool.verify.resources.objects import (
    APPS,
    CORE,
    NETEXEC,
    Json,
    Made,
    agnhost,
    meta,
    only_on,
    pod,
    pod_on,
    pod_spec,
    service,
    workload,
)

DEFAULT: Final = "local-path"
RETAINS: Final = "local-path-retain"
# A claim that names no class, and those that no pod uses: one of each class.
CLASSLESS: Final = "classless"
UNUSED: Final = {DEFAULT: "unused", RETAINS: "unused-retain"}
# Each is the name of a pod and of its claim, which are deleted; with the claim's class.
DELETED: Final = {"deleted": DEFAULT, "retained": RETAINS, "deleted-after": DEFAULT}
KEPT: Final = "kept"
PLACE: Final = "/data"
_VOLUME: Final = "data"


def objects(topology: Topology) -> Made:
    """A StatefulSet with a volume, a pod with one on each node, and claims to look at."""
    mounts = [{"name": _VOLUME, "mountPath": PLACE}]
    # Checks look at the folders there; into a machine that joined by kubeadm they can't.
    ours: Json = {"affinity": only_on(*(node.name for node in topology.cluster_nodes))}
    stateful = pod_spec(agnhost(topology), *NETEXEC, container_volumeMounts=mounts, **ours)
    template = {"metadata": {"name": _VOLUME}, "spec": _claim_spec(DEFAULT)}
    body = workload(
        "StatefulSet", KEPT, 1, stateful, serviceName=KEPT, volumeClaimTemplates=[template]
    )
    made = [service(KEPT, {"app": KEPT}, clusterIP="None"), (f"{APPS}/statefulsets", body)]
    made += [_claim(CLASSLESS, ""), *(_claim(name, kind) for kind, name in UNUSED.items())]
    for name, kind in DELETED.items():
        made += _used_claim(topology, name, kind, **ours)
    for node in topology.cluster_nodes:
        where: Json = {
            "nodeSelector": {"kubernetes.io/hostname": node.name},
            "tolerations": [{"operator": "Exists"}],
        }
        made += _used_claim(topology, pod_on("volume", node.name), DEFAULT, **where)
    return made


def _used_claim(topology: Topology, name: str, kind: str, **more: Any) -> Made:
    """A claim, and a pod of the same name that uses it."""
    spec = pod_spec(
        agnhost(topology),
        *NETEXEC,
        container_volumeMounts=[{"name": _VOLUME, "mountPath": PLACE}],
        volumes=[{"name": _VOLUME, "persistentVolumeClaim": {"claimName": name}}],
        **more,
    )
    return [_claim(name, kind), pod(name, spec)]


def _claim(name: str, kind: str) -> tuple[str, Json]:
    body = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": meta(name)}
    return f"{CORE}/persistentvolumeclaims", {**body, "spec": _claim_spec(kind)}


def _claim_spec(kind: str) -> Json:
    """A megabyte of this class, or of the default one."""
    return {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Mi"}},
        **({"storageClassName": kind} if kind else {}),
    }
