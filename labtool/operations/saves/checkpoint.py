"""Records a running lab that equals a save, and compares the lab with that record later.

This *checkpoint* is what a quick reset returns to. A save alone would not do: it has neither the
processes, mounts and firewall rules, nor API objects that can be read without starting etcd.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from labtool import __version__, parallel, paths
from labtool.clients.etcd import target
from labtool.clients.etcd.client import Client
from labtool.clients.kube.json_client import Api
from labtool.clients.kube.workloads import TERMINAL_PHASES
from labtool.clients.nodes.remote_call import json_of
from labtool.console import Console
from labtool.diagnosis.workloads.link import is_true
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan.components import CLUSTER, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.node_scripts import loader, node_checkpoint
from labtool.node_scripts.node_checkpoint import Action
from labtool.operations.saves import catalog, stored_objects
from labtool.operations.saves.catalog import Save
from labtool.operations.saves.stored_objects import Objects
from labtool.provision.host import endpoint
from labtool.provision.providers import Provider
from labtool.wait import poll

_FILE = "checkpoint.json"
_ATTEMPTS = 4
# If the kubelet fails to create a mirror pod, it tries again once the pod's probes succeed.
_MIRROR_POD_SECONDS = 45
# How long the user's pods may take to start after a load, which does not wait for them.
_POD_SECONDS = 20
# The resources that a restart of the nodes changes.
_RENEWED = frozenset({"leases", "csinodes", "certificatesigningrequests", "ranges"})
_DISCARDED = "The lab changed while it was being {}, so the next quick reset is a full load: {}"


class NeedsFullLoadError(LabtoolError):
    """A quick reset cannot restore the lab, or cannot prove that it has. `what` is the reason."""


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod on a node. `node_checkpoint` reads most of these fields.

    Attributes:
        name: the namespace and name, with a slash.
        is_system: whether it is one of the lab's components, whose memory follows its
            configuration.
        has_memory: whether it is the user's and is running, so that every reset must restart it.
        paths: the host paths that it mounts.
        volumes: those of `paths` that hold its data.
    """

    name: str
    node: str
    is_system: bool
    has_memory: bool
    is_ready: bool
    is_etcd: bool
    host_network: bool
    paths: list[str]
    volumes: list[str]


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The host's part of a checkpoint. The field names are the keys of checkpoint.json.

    Attributes:
        lab_data: the topology as JSON.
        containers: the identity and settings of each node's container.
        pods: the scheduled pods, by the UID that the container runtime knows.
        digests: the digest of each node's own part.
        files: what a full load must reproduce of each file, by `PATH on NODE`.
    """

    lab_data: str
    containers: dict[str, str]
    pods: dict[str, Pod]
    objects: Objects
    etcd_settings: str
    digests: dict[str, str]
    files: dict[str, str] = field(default_factory=dict)
    labtool: str = __version__

    def updated(self, objects: Objects, results: Mapping[str, Json]) -> Checkpoint:
        """Return a copy with the objects and digests of a comparison that has passed."""
        return replace(self, objects=objects, digests={n: r["digest"] for n, r in results.items()})

    def store(self, topology: Topology, save: str) -> None:
        """Write the checkpoint to a save's directory."""
        paths.write_private(_file(topology, save), json.dumps(asdict(self)).encode())


@dataclass(frozen=True, slots=True)
class Connection:
    """The clients with which a checkpoint is recorded, compared and restored."""

    topology: Topology
    provider: Provider
    save: str
    etcd: Client
    api: Api

    def on_nodes(self, action: Action, requests: Mapping[str, Json]) -> dict[str, Json]:
        """Call a function of a node script on all nodes, and return the results by node name.

        Raises:
            NeedsFullLoadError: a node has a change that cannot be reverted.
        """

        def run(node: Node) -> Json:
            request = {**requests[node.name], "save": self.save}
            argv = loader.command(action, request, urgent=True)
            output = self.provider.execute(self.topology, node, argv)
            result: Json = json_of(output, f"cannot inspect {node.name}", "")
            if "error" in result:
                raise NeedsFullLoadError(_printable(f"on {node.name}, {result['error']}"))
            return result

        nodes = self.topology.nodes
        return {n.name: result for n, result in zip(nodes, parallel.each(run, nodes), strict=True)}

    def compare_nodes(
        self, action: Action, checkpoint: Checkpoint, writers: Collection[str]
    ) -> dict[str, Json]:
        """Compare each node with the checkpoint, except for the volumes of some pods."""
        requests = {
            name: {
                "digest": digest,
                "writers": [u for u in writers if checkpoint.pods[u].node == name],
            }
            for name, digest in checkpoint.digests.items()
        }
        return self.on_nodes(action, requests)


@contextmanager
def connect(topology: Topology, provider: Provider, save: str) -> Iterator[Connection]:
    """Yield the clients of a lab.

    Raises:
        NeedsFullLoadError: the lab has state that a checkpoint does not cover.
    """
    uncovered = {
        "the lab was created with --blank": not topology.creates_cluster,
        "the kernel of a VM cannot be compared with the save": topology.vm_nodes,
        "CRI-O's storage cannot be compared with the save": topology.cri_o_nodes,
        f"the state of {topology.cni.name} cannot be compared with the save": (
            topology.cni.has_own_state
        ),
    }
    if reason := next((reason for reason, applies in uncovered.items() if applies), ""):
        raise NeedsFullLoadError(reason)
    members = target.of_lab(topology, provider)
    with members.client(members.urls[0]) as etcd, closing(Api(topology)) as api:
        yield Connection(topology, provider, save, etcd, api)


def prepare(
    topology: Topology, provider: Provider, name: str, console: Console, pod_seconds: float = 0
) -> Checkpoint | None:
    """Record a ready lab, without storing the result. Return None if that is not possible."""
    with (
        suppress(LabtoolError),
        connect(topology, provider, name) as connection,
        console.step("Record a checkpoint for quick resets") as step,
    ):
        try:
            _wait_for_mirror_pods(connection, step.update)
            step.update("")
            return _observe_settled(connection, pod_seconds * topology.patience)
        except LabtoolError as error:
            step.update(f"skipped, because {error.what}")
    return None


def confirm(provider: Provider, save: Save, prepared: Checkpoint, console: Console) -> None:
    """Store a checkpoint from before a save, if the lab is still the same after the save."""
    with suppress(LabtoolError), connect(save.topology, provider, save.name) as connection:
        for _ in range(_ATTEMPTS):
            if not (differences := _store_if_equal(connection, prepared)):
                return
        console.info(_DISCARDED.format("saved", differences[0]))


def renew(topology: Topology, provider: Provider, save: Save, console: Console) -> None:
    """Record a lab after a full load, unless it differs from the previous checkpoint."""
    previous, differences = _read_file(topology, save.name), []
    _file(topology, save.name).unlink(missing_ok=True)
    if save.lacks or not (new := prepare(topology, provider, save.name, console, _POD_SECONDS)):
        return
    if previous:  # its revisions are from before the load
        changes = stored_objects.compare(replace(previous.objects, revision=0), new.objects)
        differences = [d for d in changes.describe() if stored_objects.resource(d) not in _RENEWED]
        files = (previous.files or new.files).items() ^ new.files.items()
        differences += [f"changed file {name}" for name, _ in sorted(files)]
    if differences:
        console.info(_DISCARDED.format("loaded", _printable(differences[0])))
    else:
        new.store(topology, save.name)


def is_current(topology: Topology, provider: Provider, save: Save) -> bool:
    """Return whether a lab is known to equal a save."""
    with suppress(LabtoolError), connect(topology, provider, save.name) as connection:
        return not _store_if_equal(connection, read(connection))
    return False


def read(connection: Connection) -> Checkpoint:
    """Return the checkpoint of a save.

    Raises:
        NeedsFullLoadError: there is none, or the nodes are no longer those that it describes.
    """
    if not (checkpoint := _read_file(connection.topology, connection.save)):
        raise NeedsFullLoadError("the save has no checkpoint yet")
    if checkpoint.labtool != __version__:
        raise NeedsFullLoadError("another version of labtool recorded the checkpoint")
    if checkpoint.lab_data != connection.topology.as_json():
        raise NeedsFullLoadError("the lab's configuration has changed")
    for name, container in _containers(connection.topology).items():
        if container != checkpoint.containers[name]:
            raise NeedsFullLoadError(f"{name} was stopped, restarted or changed with Docker")
    return checkpoint


def describe(changes: stored_objects.Changes, results: Mapping[str, Json]) -> list[str]:
    """List the differences in the objects and on the nodes."""
    on_nodes = [f"{d} on {name}" for name, result in results.items() for d in result["differences"]]
    return [_printable(difference) for difference in (*changes.describe(), *on_nodes)]


def runtime_uid(pod: Json) -> str:
    """Return the UID by which the container runtime knows a pod. A mirror pod has its own."""
    metadata = pod["metadata"]
    return str(metadata.get("annotations", {}).get("kubernetes.io/config.mirror", metadata["uid"]))


def _printable(text: str) -> str:
    """Make text safe for a terminal. A course's scripts choose the names of files and keys."""
    return "".join(character if character.isprintable() else "?" for character in text[:300])


def _file(topology: Topology, save: str) -> Path:
    return catalog.save_dir(topology.name, save) / _FILE


def _read_file(topology: Topology, save: str) -> Checkpoint | None:
    try:
        data = json.loads(_file(topology, save).read_bytes())
        pods = {uid: Pod(**pod) for uid, pod in data["pods"].items()}
        return Checkpoint(**{**data, "pods": pods, "objects": Objects(**data["objects"])})
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return None


def _wait_for_mirror_pods(connection: Connection, report: Callable[[str], None]) -> None:
    """Wait until the API server lists every running pod, because a reset ends all others.

    Raises:
        NeedsFullLoadError: a pod still has no object.
    """
    requests: dict[str, Json] = {node.name: {} for node in connection.topology.nodes}
    for _ in poll(_MIRROR_POD_SECONDS * connection.topology.patience, every=1):
        running = connection.on_nodes(node_checkpoint.running_pods, requests)
        listed = {runtime_uid(pod) for pod in _scheduled_pods(connection)}
        unlisted = [
            _printable(f"{process} on {node} runs in a pod that the API server does not list")
            for node, result in running.items()
            for uid, process in result["processes"].items()
            if uid not in listed
        ]
        if not unlisted:
            return
        report(unlisted[0])
    raise NeedsFullLoadError(unlisted[0])


def _observe_settled(connection: Connection, pod_seconds: float) -> Checkpoint:
    for _ in poll(pod_seconds, every=0.5):
        pods = _scheduled_pods(connection)
        if all(is_true(pod, "Ready") or pod["status"]["phase"] in TERMINAL_PHASES for pod in pods):
            break
    for _ in range(_ATTEMPTS):
        # Two equal observations show that the lab has settled. Pods may keep writing data.
        if checkpoint := _observe(connection):
            checkpoint, differences = _compare(connection, checkpoint, checkpoint.pods)
            if not differences:
                return checkpoint
    raise NeedsFullLoadError("the lab keeps changing")


def _scheduled_pods(connection: Connection) -> list[Json]:
    nodes = {node.name for node in connection.topology.nodes}
    return [p for p in connection.api.items("v1", "pods") if p["spec"].get("nodeName") in nodes]


def _observe(connection: Connection) -> Checkpoint | None:
    """Record the nodes and the objects. Return None if a node's files changed meanwhile."""
    topology = connection.topology
    objects = stored_objects.read(connection.etcd)
    settings = stored_objects.settings(connection.etcd)
    pods = {runtime_uid(pod): _pod(topology, pod) for pod in _scheduled_pods(connection)}
    requests = {
        node.name: {
            "saves": catalog.names(topology.name),
            "pods": {uid: asdict(pod) for uid, pod in pods.items() if pod.node == node.name},
            "system_units": [
                f"{c.name}." for c in topology.components(node) if c.runs_as is RunsAs.SYSTEMD_UNIT
            ],
            "host_paths": [mount["node_path"] for mount in topology.mounts(node)],
            "pod_cidr": topology.pod_cidr,
            "has_runtime": node.role in CLUSTER,
            "balancer": topology.proxy_statistics if node in topology.api_proxies else "",
        }
        for node in topology.nodes
    }
    results = connection.on_nodes(node_checkpoint.record_node, requests)
    if any(result["differences"] for result in results.values()):
        return None
    digests = {name: result["digest"] for name, result in results.items()}
    files = {f"{p} on {name}": d for name, r in results.items() for p, d in r["files"].items()}
    containers = _containers(topology)
    return Checkpoint(topology.as_json(), containers, pods, objects, settings, digests, files)


def _compare(
    connection: Connection, checkpoint: Checkpoint, writers: Collection[str]
) -> tuple[Checkpoint, list[str]]:
    """Return the checkpoint, which is updated if the lab equals it, and the differences."""
    results = connection.compare_nodes(node_checkpoint.compare_node, checkpoint, writers)
    objects = stored_objects.read(connection.etcd, checkpoint.objects)
    differences = describe(stored_objects.compare(checkpoint.objects, objects), results)
    if stored_objects.settings(connection.etcd) != checkpoint.etcd_settings:
        differences.append("changed etcd members, alarms, users or leases")
    return checkpoint if differences else checkpoint.updated(objects, results), differences


def _store_if_equal(connection: Connection, checkpoint: Checkpoint) -> list[str]:
    """Store a checkpoint if the lab equals it, or else return the differences."""
    updated, differences = _compare(connection, checkpoint, ())
    # Custom resources are stored as JSON. Their status may have no controller that corrects it.
    written = checkpoint.objects.values.items() - updated.objects.values.items()
    differences += [_printable(f"changed status of {k}") for k, v in written if v.startswith("{")]
    if not differences:
        updated.store(connection.topology, connection.save)
    return differences


def _pod(topology: Topology, pod: Json) -> Pod:
    metadata, spec = pod["metadata"], pod["spec"]
    name, node = f"{metadata['namespace']}/{metadata['name']}", spec["nodeName"]
    owner = next(iter(metadata.get("ownerReferences", ())), {"kind": "", "name": ""})
    # A ReplicaSet is named <deployment>-<hash>, and a static pod <component>-<node>.
    workload = owner["name"].rpartition("-")[0] if owner["kind"] == "ReplicaSet" else owner["name"]
    components = topology.components(topology.masters[0])
    static = [f"kube-system/{c.name}-{node}" for c in components if c.runs_as is RunsAs.STATIC_POD]
    is_system = name in static or any(
        c.where.split("/")[::2] == [metadata["namespace"], workload] for c in components
    )
    mounts = [mount for c in spec["containers"] for mount in c.get("volumeMounts", ())]
    written = {mount["name"] for mount in mounts if not mount.get("readOnly")}
    host_paths = {
        v["name"]: v["hostPath"]["path"] for v in spec.get("volumes", ()) if "hostPath" in v
    }
    return Pod(
        name,
        node,
        is_system,
        has_memory=not is_system and pod["status"]["phase"] not in TERMINAL_PHASES,
        is_ready=is_true(pod, "Ready"),
        is_etcd=name == f"kube-system/etcd-{node}",
        host_network=spec.get("hostNetwork", False),
        paths=[*host_paths.values()],
        volumes=[] if name in static else [host_paths[v] for v in written & host_paths.keys()],
    )


def _containers(topology: Topology) -> dict[str, str]:
    """Return what identifies each node's container, its current run and its settings."""

    def inspect(node: Node) -> str:
        with suppress(OSError):
            info: dict[str, Any] = json.loads(
                endpoint.request(f"/containers/{node.machine}/json")[1]
            )
            state = [info["Id"], info["State"]["Status"], info["State"]["StartedAt"]]
            return json.dumps([state, info["HostConfig"], info["NetworkSettings"]["Networks"]])
        return ""

    return {node.name: inspect(node) for node in topology.nodes}
