"""The PersistentVolumeClaims and pods with which `labtool verify` tests the storage add-on."""

from __future__ import annotations

from typing import Any, Final

from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.verify.resources.objects import (
    CORE,
    NETEXEC,
    Manifests,
    agnhost,
    manifest,
    only_on,
    pod,
    pod_on,
    pod_spec,
    service,
    workload,
)

SET = "volumes"
# The add-on's StorageClasses, with the reclaim policies Delete and Retain.
DEFAULT: Final = "local-path"
RETAIN: Final = "local-path-retain"
# A claim without a class, and one claim per class that no pod uses.
CLASSLESS: Final = "classless"
UNUSED: Final = {DEFAULT: "unused", RETAIN: "unused-retain"}
# The pods that checks delete together with their claims of the same name, and each claim's class.
DELETED: Final = {"deleted": DEFAULT, "retained": RETAIN, "deleted-after": DEFAULT}
# The StatefulSet whose data must survive the replacement of its pod.
KEPT: Final = "kept"
MOUNT_PATH: Final = "/data"
_VOLUME: Final = "data"


def objects(topology: Topology) -> Manifests:
    """Return a StatefulSet with a volume, a pod with a volume per node, and further claims."""
    mounts = [{"name": _VOLUME, "mountPath": MOUNT_PATH}]
    # Checks inspect the volume directories, which they cannot do on a manually joined node.
    on_lab_nodes: Json = {"affinity": only_on(*(node.name for node in topology.cluster_nodes))}
    stateful = pod_spec(agnhost(topology), *NETEXEC, container_volumeMounts=mounts, **on_lab_nodes)
    template = {"metadata": {"name": _VOLUME}, "spec": _claim_spec(DEFAULT)}
    stateful_set = workload(
        "StatefulSet", KEPT, 1, stateful, serviceName=KEPT, volumeClaimTemplates=[template]
    )
    manifests = [service(KEPT, {"app": KEPT}, clusterIP="None"), stateful_set]
    manifests += [
        _claim(CLASSLESS, ""),
        *(_claim(name, storage_class) for storage_class, name in UNUSED.items()),
    ]
    for name, storage_class in DELETED.items():
        manifests += _used_claim(topology, name, storage_class, **on_lab_nodes)
    for node in topology.cluster_nodes:
        placement: Json = {
            "nodeSelector": {"kubernetes.io/hostname": node.name},
            "tolerations": [{"operator": "Exists"}],
        }
        manifests += _used_claim(topology, pod_on("volume", node.name), DEFAULT, **placement)
    return manifests


def _used_claim(topology: Topology, name: str, storage_class: str, **fields: Any) -> Manifests:
    """Return a claim and a pod of the same name that mounts it."""
    spec = pod_spec(
        agnhost(topology),
        *NETEXEC,
        container_volumeMounts=[{"name": _VOLUME, "mountPath": MOUNT_PATH}],
        volumes=[{"name": _VOLUME, "persistentVolumeClaim": {"claimName": name}}],
        **fields,
    )
    return [_claim(name, storage_class), pod(name, spec)]


def _claim(name: str, storage_class: str) -> tuple[str, Json]:
    body = manifest("PersistentVolumeClaim", name, spec=_claim_spec(storage_class))
    return f"{CORE}/persistentvolumeclaims", body


def _claim_spec(storage_class: str) -> Json:
    """Return the spec of a 1 Mi claim of this class, or of the default class."""
    return {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Mi"}},
        **({"storageClassName": storage_class} if storage_class else {}),
    }
