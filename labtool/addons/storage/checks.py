"""Checks the storage add-on: volume provisioning, persistence and reclaim policies."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

from labtool.addons.storage.objects import CLASSLESS, DEFAULT, KEPT, MOUNT_PATH, RETAIN, UNUSED
from labtool.verify.check_registry import check
from labtool.verify.cluster.default_class import STORAGE_GROUP, default_class
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.cluster.leftovers import VOLUMES
from labtool.verify.model import cluster, expect
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.resources.objects import CORE, NONCE, pod_on
from labtool.verify.waits import wait

_CLAIMS = f"{CORE}/persistentvolumeclaims"
_FILE = f"{MOUNT_PATH}/written"
SECONDS = 25
# The provisioner creates and deletes directories with a helper pod, which it polls every second.
HELPER_POD_SECONDS = 30

storage_check = partial(check, component="local-path-provisioner", uses=["volumes"])


class _Volume(NamedTuple):
    """A PersistentVolume, and where its data is stored."""

    name: str
    node: str
    directory: str


def _write(cluster: Cluster, pod: str) -> None:
    """Write a file to a pod's volume."""
    _, error = cluster.shell(pod, f"echo {NONCE} >{_FILE}")
    expect(not error, f"pod {pod} cannot write to its volume", tried=f"echo >{_FILE}", got=error)


def _volume(cluster: Cluster, claim: str) -> _Volume:
    """Return a claim's PersistentVolume, and its node and directory."""
    name = cluster.api.get(f"{_CLAIMS}/{claim}")["spec"]["volumeName"]
    volume = cluster.api.get(f"{VOLUMES}/{name}")
    (term,) = volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"]
    (node,) = term["matchExpressions"][0]["values"]
    return _Volume(name, node, directory=volume["spec"]["hostPath"]["path"])


def _read_on_node(node: NodeView, directory: str) -> str:
    """Read the file from `_write` directly on the node. Return "" if it does not exist."""
    file = node.host.file(f"{directory}/{_FILE.rpartition('/')[2]}")
    return str(file.content_string).strip() if file.exists else ""


@storage_check("STORAGE-DEFAULT", "a PVC without a class gets the default StorageClass")
def test_default(cluster: Cluster) -> None:
    path = f"{_CLAIMS}/{CLASSLESS}"
    actual = cluster.api.get(path)["spec"].get("storageClassName")
    expected = default_class(cluster.api, STORAGE_GROUP)
    expect(
        actual and actual == expected,
        f"a PVC without a class got {actual or 'none'}, not {expected or DEFAULT}",
        tried=f"GET {path}",
        got=actual,
    )


@storage_check("STORAGE-WAITS", "an unused PVC waits for its first consumer")
def test_waits(cluster: Cluster) -> None:
    for kind, name in UNUSED.items():
        wait(f"PVC {name} has an event", partial(cluster.events, name), seconds=SECONDS)
        reasons = [event["reason"] for event in cluster.events(name)]
        expect(
            set(reasons) == {"WaitForFirstConsumer"},
            f"a PVC of class {kind} does not wait for its first consumer",
            tried=f"list the events of PVC {name}",
            got=reasons,
        )


@storage_check(
    "STORAGE-NODE",
    "a pod gets a local volume, and its data is stored on the node",
    on=cluster,
)
def test_node(node: NodeView, cluster: Cluster) -> None:
    name = pod_on("volume", node.name)
    _write(cluster, name)
    _, volume_node, directory = _volume(cluster, name)
    expect(volume_node == node.name, f"the volume of pod {name} is on {volume_node}", got=directory)
    content = _read_on_node(node, directory)
    expect(
        content == NONCE,
        f"the data written by pod {name} was not found on {node.name}",
        tried=f"read the file in {directory}",
        got=content,
        node=node.name,
    )


@storage_check("STORAGE-KEPT", "a StatefulSet pod keeps its data when it is recreated")
def test_kept(cluster: Cluster) -> None:
    pod = f"{KEPT}-0"
    old = cluster.ready_pod(pod)
    _write(cluster, pod)
    cluster.replace_pod(old, "the StatefulSet pod is recreated", SECONDS)
    content, error = cluster.shell(pod, f"cat {_FILE}")
    expect(
        content.strip() == NONCE,
        "the StatefulSet pod lost its data when it was recreated",
        tried=f"cat {_FILE}",
        got=content or error,
    )


def _write_and_release(cluster: Cluster, name: str) -> _Volume:
    """Write to a volume, then delete its pod and claim. Return the volume, node and directory."""
    _write(cluster, name)
    volume = _volume(cluster, name)
    cluster.api.delete(f"{CORE}/pods/{name}")
    cluster.api.delete(f"{_CLAIMS}/{name}")
    return volume


def _wait_for_deletion(cluster: Cluster, volume: str) -> None:
    path = f"{VOLUMES}/{volume}"
    wait(
        "the volume of a deleted PVC is removed",
        lambda: cluster.api.find(path) is None,
        seconds=HELPER_POD_SECONDS,
        last=lambda: (cluster.api.find(path) or {}).get("status"),
    )


@storage_check("STORAGE-DELETED", "deleting a PVC removes its data from the node")
def test_deleted(cluster: Cluster, lab: Lab) -> None:
    volume, node, directory = _write_and_release(cluster, "deleted")
    _wait_for_deletion(cluster, volume)
    expect(
        not lab.nodes[node].host.file(directory).exists,
        f"the directory of a deleted PVC still exists on {node}",
        tried=f"find {directory}",
        got="\n".join([directory, *lab.nodes[node].find(directory)]),
        node=node,
    )


@storage_check(
    "STORAGE-RETAINED", f"a volume of class {RETAIN} keeps its data after the PVC is deleted"
)
def test_retained(cluster: Cluster, lab: Lab) -> None:
    volume, node, directory = _write_and_release(cluster, "retained")
    path = f"{VOLUMES}/{volume}"

    def phase_and_policy() -> tuple[str, str]:
        if not (stored := cluster.api.find(path)):
            return "gone", "none"
        return stored["status"]["phase"], stored["spec"]["persistentVolumeReclaimPolicy"]

    wait(
        "a deleted PVC releases its volume",
        lambda: phase_and_policy()[0] != "Bound",
        seconds=SECONDS,
    )
    # Release another volume afterwards. Once it is deleted, the provisioner has seen this one too.
    # It deletes volumes concurrently, so only the policy shows that no deletion is in progress.
    _wait_for_deletion(cluster, _write_and_release(cluster, "deleted-after").name)
    phase, policy = phase_and_policy()
    is_retained = phase == "Released" and policy == "Retain"
    expect(
        is_retained and _read_on_node(lab.nodes[node], directory) == NONCE,
        f"a volume of class {RETAIN} lost its data when the PVC was deleted",
        tried=f"read the file in {directory} on {node}",
        got=f"the volume is {phase}, and its reclaim policy is {policy}",
        node=node,
    )
