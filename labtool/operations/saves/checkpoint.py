"""Records a running lab that equals a save, and compares the lab with that record later.

This *checkpoint* is what a quick reset returns to. A save alone would not do: it has neither the
processes, mounts and firewall rules, nor API objects that can be read without starting etcd.

A save calls `prepare` before it pauses the nodes, and `confirm` afterwards. A full load, which
recreates the nodes, calls `renew`. These three suppress errors, because a missing checkpoint only
makes the next reset a full load. A quick reset calls `connect` and `read`.
"""

from __future__ import annotations

import datetime as dt
import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from labtool import __version__, parallel, paths
from labtool.clients.etcd import target
from labtool.clients.etcd.client import Client
from labtool.clients.kube import json_client
from labtool.clients.kube.json_client import Api, runtime_uid
from labtool.clients.kube.workloads import TERMINAL_PHASES, parse_time
from labtool.clients.nodes.remote_call import json_of
from labtool.console import Console
from labtool.diagnosis.workloads.link import is_true
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan import api_urls, node_storage
from labtool.model.plan.components import CLUSTER, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.storage_names import SHARED_DIRECTORY
from labtool.node_scripts import loader, node_checkpoint
from labtool.node_scripts.node_checkpoint import Action
from labtool.operations.saves import catalog, stored_objects
from labtool.operations.saves.catalog import Save
from labtool.operations.saves.stored_objects import Objects, resource
from labtool.provision.host import endpoint
from labtool.provision.providers import Provider
from labtool.wait import poll

_FILE = "checkpoint.json"
_ATTEMPTS = 4
# If the kubelet fails to create a mirror pod, it tries again once the pod's probes succeed.
_MIRROR_POD_SECONDS = 45
# A namespace that has been terminating for longer than this is probably stuck.
_NAMESPACE_SECONDS = 15
# How long the user's pods may take to start after a load, which does not wait for them.
_POD_SECONDS = 20
# The keys that a restart of the nodes changes, such as /registry/leases/kube-node-lease/m1.
_RENEWED = re.compile(
    "/[^/]+/(leases|csinodes|certificatesigningrequests|ranges)/"
    "|/[^/]+/(endpointslices|services/endpoints)/default/kubernetes$"
)
# Numbers, and the suffixes that Kubernetes generates (k8s.io/apimachinery/pkg/util/rand).
# Without them, `web-5d78c9869d-x7k2p` becomes `web--`.
_GENERATED = re.compile(r"(?<=-)[b-df-hj-np-tv-xz\d]{5,10}\b|\d+")
_UNPROVEN = "a full load might not reproduce {}"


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
        contents: a digest of each file or setting that a full load must reproduce, by name.
        unproven: the contents and objects that might differ after a full load. If there are any,
            the checkpoint serves only to check the next one.
    """

    lab_data: str
    containers: dict[str, str]
    pods: dict[str, Pod]
    objects: Objects
    etcd_settings: str
    digests: dict[str, str]
    contents: dict[str, str]
    unproven: list[str]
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
        """Call a function of a node script on each requested node. Return the results by name.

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

        nodes = [node for node in self.topology.nodes if node.name in requests]
        return {n.name: result for n, result in zip(nodes, parallel.each(run, nodes), strict=True)}

    def compare_nodes(
        self, action: Action, checkpoint: Checkpoint, writers: Collection[str]
    ) -> dict[str, Json]:
        """Compare each node with the checkpoint, except the volumes of `writers` (pod UIDs)."""
        requests = {
            name: {
                "digest": digest,
                "writers": [u for u in writers if checkpoint.pods[u].node == name],
            }
            for name, digest in checkpoint.digests.items()
        }
        return self.on_nodes(action, requests)


@contextmanager
def connect(
    topology: Topology, provider: Provider, save: str, unready: Collection[str]
) -> Iterator[Connection]:
    """Yield the clients of a lab. `unready` lists why it was not ready when it was saved.

    Raises:
        NeedsFullLoadError: the lab has state that a checkpoint does not cover.
    """
    uncovered = {
        "the lab was not ready when it was saved": unready,
        "the lab was created with --blank": not topology.creates_cluster,
        "the kernel of a VM cannot be compared with the save": topology.vm_nodes,
        "CRI-O's storage cannot be compared with the save": topology.cri_o_nodes,
        f"the state of {topology.cni.name} cannot be compared with the save": (
            topology.cni.has_own_state
        ),
    }
    for reason, applies in uncovered.items():
        if applies:
            raise NeedsFullLoadError(reason)
    members = target.of_lab(topology, provider)
    with members.client(members.urls[0]) as etcd, closing(json_client.connect(topology)) as api:
        yield Connection(topology, provider, save, etcd, api)


def prepare(
    topology: Topology, provider: Provider, name: str, unready: Collection[str], console: Console
) -> Checkpoint | None:
    """Record a lab before a save, without storing the result. Return None if that fails."""
    with suppress(LabtoolError), connect(topology, provider, name, unready) as connection:
        return _record(connection, console, pod_seconds=0)
    return None


def confirm(provider: Provider, save: Save, prepared: Checkpoint, console: Console) -> None:
    """Store a checkpoint from before a save. It is unproven if the lab has changed since."""
    with suppress(LabtoolError), connect(save.topology, provider, save.name, ()) as connection:
        for _ in range(_ATTEMPTS):
            updated, differences = _compare_exactly(connection, prepared)
            if not differences:
                break
        changes = [f"the {difference} during the save" for difference in differences]
        _store(connection, updated, [*changes, *prepared.unproven], console)


def renew(topology: Topology, provider: Provider, save: Save, console: Console) -> None:
    """Record a lab after a full load, and check the record against the previous one."""
    with suppress(LabtoolError), connect(topology, provider, save.name, save.lacks) as connection:
        previous = _read_file(topology, save.name)
        if new := _record(connection, console, _POD_SECONDS):
            _store(connection, new, unexpected(previous, new), console)


def unexpected(previous: Checkpoint | None, new: Checkpoint) -> list[str]:
    """Return what someone may have changed during the full load that a new checkpoint follows.

    What was unproven before may differ again: either this load has undone it, or every load
    changes it.
    """
    if not previous:
        return ["this state, because there is no earlier checkpoint to compare it with"]
    # The previous revisions are from before the load.
    changes = stored_objects.compare(replace(previous.objects, revision=0), new.objects)
    keys = [*changes.deleted, *changes.edited, *_changed_custom_resources(previous, new)]
    keys = [key for key in keys if not _RENEWED.match(key)]
    keys += [key for key in changes.added if resource(key) != "events"]
    changed_contents = {name for name, _ in previous.contents.items() ^ new.contents.items()}
    differing = sorted(changed_contents.union(keys))
    unproven_before = {_GENERATED.sub("", name) for name in previous.unproven}
    return [name for name in differing if _GENERATED.sub("", name) not in unproven_before]


def is_current(topology: Topology, provider: Provider, save: Save) -> bool:
    """Return whether a lab is known to equal a save."""
    with suppress(LabtoolError), connect(topology, provider, save.name, save.lacks) as connection:
        updated, differences = _compare_exactly(connection, read(connection))
        if not differences:
            updated.store(topology, save.name)
            return True
    return False


def read(connection: Connection) -> Checkpoint:
    """Return the checkpoint of a save.

    Raises:
        NeedsFullLoadError: there is none, or the nodes are no longer those that it describes.
    """
    checkpoint = _read_file(connection.topology, connection.save)
    if not checkpoint:
        raise NeedsFullLoadError("the save has no checkpoint yet")
    if checkpoint.labtool != __version__:
        raise NeedsFullLoadError("another version of labtool recorded the checkpoint")
    if checkpoint.lab_data != connection.topology.as_json():
        raise NeedsFullLoadError("the lab's configuration has changed")
    for name, container in _containers(connection.topology).items():
        if container != checkpoint.containers[name]:
            raise NeedsFullLoadError(f"{name} was stopped, restarted or changed with Docker")
    if checkpoint.unproven:
        raise NeedsFullLoadError(_printable(_UNPROVEN.format(checkpoint.unproven[0])))
    return checkpoint


def describe(changes: stored_objects.Changes, results: Mapping[str, Json]) -> list[str]:
    """List the differences in the objects and on the nodes."""
    on_nodes = [f"{d} on {name}" for name, result in results.items() for d in result["differences"]]
    return [_printable(difference) for difference in (*changes.describe(), *on_nodes)]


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
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return None


def _store(
    connection: Connection, checkpoint: Checkpoint, unproven: list[str], console: Console
) -> None:
    replace(checkpoint, unproven=unproven).store(connection.topology, connection.save)
    if unproven:
        reason = _printable(_UNPROVEN.format(unproven[0]))
        console.info(f"The next quick reset recreates the nodes, because {reason}")


def _record(connection: Connection, console: Console, pod_seconds: float) -> Checkpoint | None:
    with console.step("Record a checkpoint for quick resets") as step:
        try:
            _wait_for_deleted_namespaces(connection, step.update)
            _wait_for_mirror_pods(connection, step.update)
            step.update("")
            return _observe_settled(connection, pod_seconds * connection.topology.patience)
        except LabtoolError as error:
            step.update(f"skipped, because {error.what}")
    return None


def _wait_for_deleted_namespaces(connection: Connection, report: Callable[[str], None]) -> None:
    """Wait for namespaces that were just deleted, such as by `verify` or a scenario's reset.

    They would otherwise vanish during the save, and make the first quick reset a full load.
    """
    seconds = _NAMESPACE_SECONDS * connection.topology.patience
    recently = dt.datetime.now(dt.UTC) - dt.timedelta(seconds=seconds)
    for _ in poll(seconds, every=0.5):
        namespaces = [item["metadata"] for item in connection.api.objects("v1", "namespaces")]
        deleted = {item["name"]: parse_time(item.get("deletionTimestamp")) for item in namespaces}
        terminating = [name for name, time in deleted.items() if time and time > recently]
        if not terminating:
            return
        report(f"namespace {terminating[0]} is terminating")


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
    """Give the pods up to `pod_seconds` to become ready, then record the lab either way."""
    for _ in poll(pod_seconds, every=0.5):
        pods = _scheduled_pods(connection)
        if all(is_true(pod, "Ready") or pod["status"]["phase"] in TERMINAL_PHASES for pod in pods):
            break
    for _ in range(_ATTEMPTS):
        # Two equal observations show that the lab has settled. Pods may keep writing data.
        if checkpoint := _observe(connection):
            checkpoint, differences = _compare(connection, checkpoint, writers=checkpoint.pods)
            if not differences:
                return checkpoint
    raise NeedsFullLoadError("the lab keeps changing")


def _scheduled_pods(connection: Connection) -> list[Json]:
    nodes = {node.name for node in connection.topology.nodes}
    return [p for p in connection.api.objects("v1", "pods") if p["spec"].get("nodeName") in nodes]


def _observe(connection: Connection) -> Checkpoint | None:
    """Record the nodes and the objects. Return None if a node's files changed meanwhile."""
    topology = connection.topology
    objects = stored_objects.read(connection.etcd)
    settings = stored_objects.settings(connection.etcd)
    pods = {runtime_uid(pod): _pod(topology, pod) for pod in _scheduled_pods(connection)}
    requests = {node.name: _record_request(topology, node, pods) for node in topology.nodes}
    results = connection.on_nodes(node_checkpoint.record_node, requests)
    if any(result["differences"] for result in results.values()):
        return None
    digests = {name: result["digest"] for name, result in results.items()}
    contents = {}
    unproven = []
    for node_name, result in results.items():
        for name, content in result["contents"].items():
            contents[f"{name} on {node_name}"] = content
        unproven += [f"{name} on {node_name}" for name in result["unproven"]]
    contents["etcd's members, alarms, users and leases"] = settings
    return Checkpoint(
        lab_data=topology.as_json(),
        containers=_containers(topology),
        pods=pods,
        objects=objects,
        etcd_settings=settings,
        digests=digests,
        contents=contents,
        unproven=unproven,
    )


def _record_request(topology: Topology, node: Node, pods: dict[str, Pod]) -> dict[str, Any]:
    """Return the argument of `node_checkpoint.record_node` for one node."""
    units = [c for c in topology.components(node) if c.runs_as is RunsAs.SYSTEMD_UNIT]
    return {
        "saves": catalog.names(topology.name),
        "pods": {uid: asdict(pod) for uid, pod in pods.items() if pod.node == node.name},
        "system_units": [f"{unit.name}." for unit in units],
        "host_paths": [mount.node_path for mount in node_storage.mounts(topology, node)],
        "shared_volume": SHARED_DIRECTORY
        if node_storage.owns_shared_volume(topology, node)
        else "",
        "pod_cidr": topology.pod_cidr,
        "has_runtime": node.role in CLUSTER,
        "balancer": api_urls.proxy_statistics(topology) if node in topology.api_proxies else "",
    }


def _compare(
    connection: Connection, checkpoint: Checkpoint, writers: Collection[str]
) -> tuple[Checkpoint, list[str]]:
    """Return the checkpoint, which is updated if the lab equals it, and the differences."""
    results = connection.compare_nodes(node_checkpoint.compare_node, checkpoint, writers)
    objects = stored_objects.read(connection.etcd, checkpoint.objects)
    differences = describe(stored_objects.compare(checkpoint.objects, objects), results)
    if stored_objects.settings(connection.etcd) != checkpoint.etcd_settings:
        differences.append("changed etcd members, alarms, users or leases")
    if differences:
        return checkpoint, differences
    return checkpoint.updated(objects, results), []


def _compare_exactly(
    connection: Connection, checkpoint: Checkpoint
) -> tuple[Checkpoint, list[str]]:
    """Like `_compare`, but include all volumes, and the status of custom resources."""
    updated, differences = _compare(connection, checkpoint, writers=())
    written = _changed_custom_resources(checkpoint, updated)
    return updated, [*differences, *(f"changed status of {key}" for key in written)]


def _changed_custom_resources(old: Checkpoint, new: Checkpoint) -> list[str]:
    """Custom resources are stored as JSON. Their status may have no controller that corrects it."""
    written = old.objects.values.items() - new.objects.values.items()
    return [key for key, value in written if value.startswith("{")]


def _workload_name(metadata: Json) -> str:
    """Return the name of a pod's Deployment or other owner, or an empty string."""
    owners = metadata.get("ownerReferences")
    if not owners:
        return ""
    name: str = owners[0]["name"]
    if owners[0]["kind"] == "ReplicaSet":
        return name.rpartition("-")[0]  # a ReplicaSet is named <deployment>-<hash>
    return name


def _pod(topology: Topology, pod: Json) -> Pod:
    metadata, spec = pod["metadata"], pod["spec"]
    name = f"{metadata['namespace']}/{metadata['name']}"
    node = spec["nodeName"]
    workload = _workload_name(metadata)
    components = topology.components(topology.masters[0])
    static = [f"kube-system/{c.name}-{node}" for c in components if c.runs_as is RunsAs.STATIC_POD]
    # A workload's `where` is NAMESPACE/KIND/NAME. Compare the namespace and the name.
    system_workloads = [component.where.split("/")[::2] for component in components]
    is_system = name in static or [metadata["namespace"], workload] in system_workloads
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
