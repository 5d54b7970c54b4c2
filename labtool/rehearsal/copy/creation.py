"""The steps that create a copy."""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from labtool import parallel
from labtool.clients.kube import blank, json_client
from labtool.clients.kube.json_client import Api, resource_path
from labtool.clients.kube.workloads import is_ready
from labtool.console import Console, summarize
from labtool.diagnosis.facts import setup_reader
from labtool.diagnosis.facts.manifests import manifest_flags
from labtool.diagnosis.facts.model import API, ETCD
from labtool.diagnosis.facts.setup import Setup
from labtool.diagnosis.render.shell.script import Logins
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan import subnets
from labtool.model.plan.components import ELECTED
from labtool.model.plan.node import API_PORT, Node
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.spec import versions
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.state import lab, operations
from labtool.node_scripts.redaction import MARK
from labtool.operations import lifecycle, lookup, power
from labtool.operations.etcd import start
from labtool.operations.lifecycle import stock, target
from labtool.operations.lifecycle.crash_watch import COMPONENTS, CrashWatch
from labtool.provision.artifacts import patch_releases
from labtool.provision.host import host_facts
from labtool.provision.providers.docker import DockerProvider
from labtool.rehearsal import original as originals
from labtool.rehearsal.copy import (
    containerd,
    differences,
    etcd_release,
    images,
    kubeadm,
    kubelet,
    layout,
    node_files,
    record,
    stand_ins,
    static_pods,
    stored_objects,
    substitutes,
    translation,
)
from labtool.rehearsal.copy.layout import Layout
from labtool.rehearsal.copy.node_files import Changes, NodePair
from labtool.rehearsal.copy.objects import Objects
from labtool.rehearsal.copy.record import Record
from labtool.rehearsal.original import Original
from labtool.wait import poll

_SERVING_SIGNER = "kubernetes.io/kubelet-serving"
_SECONDS = 60


@dataclass(frozen=True)
class Request:
    """What the user asks of a copy.

    Attributes:
        allow: the addresses and CIDRs that it may reach.
        snapshot: an etcd backup with the original's other objects.
        blank_hosts: the original's hosts that have not joined, if the copy should have them too.
    """

    name: str
    allow: Sequence[str] = ()
    snapshot: Path | None = None
    blank_hosts: Sequence[str] = ()


def create(
    original: Original, logins: Logins, request: Request, console: Console
) -> tuple[Topology, Record]:
    """Create a lab that is a copy of a cluster. If a step fails, the lab stays for inspection.

    Raises:
        UsageError: the name is taken, or the cluster's version is not available.
        LabtoolError: a node could not be read, or the copy does not work.
    """
    _require_free_name(request.name, console)
    version = _version(original, console)
    plan = layout.plan(original, request.name, version, request.allow, request.blank_hosts)
    if request.snapshot:
        stored_objects.require_readable(request.snapshot)
    etcd = etcd_release.obtain(original, versions.release(plan.spec.release), console)
    topology = lifecycle.create(_on_free_subnet(plan.spec, original), console).topology
    try:
        with operations.lock(topology.name):
            joined = _without_blank_hosts(original, plan, topology, console)
            notes = _Copier(original, plan, joined, console).run(etcd, request.snapshot)
            with console.step("Compare the copy with the original", summary=False):
                initial = originals.read(joined, DockerProvider())
            translate = _translation(original, plan, joined)
            measured = differences.measured(original, initial, plan.originals, translate)
            all_differences = (*differences.ALWAYS, *plan.differences, *measured, *notes)
            result = Record(original, initial, plan.originals, all_differences, logins)
            record.write(topology.name, result)
    except LabtoolError as error:
        error.what = f"the copy does not work with the original's settings: {error.what}"
        error.next_step = f"labtool status {topology.name}; then labtool delete {topology.name}"
        raise
    return topology, result


def _require_free_name(name: str, console: Console) -> None:
    """Raise UsageError if a lab has the name. An existing lab is never turned into a copy."""
    if name in lookup.labs() or name in lab.directory_names():
        raise UsageError(
            f"lab {name} already exists",
            next_step=f"labtool delete {name}, or choose another name: "
            + console.command_line("--name", f"{name}-2"),
        )


def _version(original: Original, console: Console) -> str:
    """Return the cluster's version, or the pinned patch if that one cannot be downloaded."""
    version = original.topology.versions.kubernetes
    if versions.resolve(version) is None:
        oldest = versions.series(next(iter(versions.RELEASES)))
        raise UsageError(
            f"cannot copy {original.topology.name}: labs cannot run Kubernetes {version}",
            cause=f"the oldest supported version is {oldest}",
            next_step=f"upgrade the cluster to {oldest} without a rehearsal",
        )
    return patch_releases.choose(version, console, or_pinned=True).kubernetes


def _on_free_subnet(spec: LabSpec, original: Original) -> LabSpec:
    """Choose a subnet that does not hide the original's hosts from this computer."""
    used = (*DockerProvider().used_subnets(), *(t.subnet for t in lab.known() if t.shares_host))
    avoided = (*target.saved_subnets(except_lab=spec.lab_name), *layout.addresses(original))
    cidrs = subnets.choose(spec, host_facts.gather(), used, avoided)
    network = spec.network.model_copy(update={"nodes": ",".join(cidrs)})
    return spec.model_copy(update={"network": network})


def _translation(original: Original, plan: Layout, copy: Topology) -> translation.Translation:
    return translation.between(original, copy, plan.originals, layout.external_etcd(original))


def _without_blank_hosts(
    original: Original, plan: Layout, copy: Topology, console: Console
) -> Topology:
    """Make the nodes that stand for blank hosts leave the cluster, and return the rest of it."""
    for name in plan.blank:
        with console.step(f"Make {name} a blank host"):
            used = images.of_cluster(original, _translation(original, plan, copy))
            aliases = (images.alias(copy.versions, *image) for image in used.items())
            leave = ["/usr/local/sbin/labtool-kubeadm", "leave"]
            for argv in (leave, ["touch", blank.BLANK_HOST], *aliases):
                result = DockerProvider().execute(copy, copy.node(name), argv)
                result.require(f"failed to make {name} a blank host")
    return replace(copy, nodes=tuple(node for node in copy.nodes if node.name not in plan.blank))


class _Copier:
    """Turns a new stock lab into the copy."""

    def __init__(self, original: Original, plan: Layout, copy: Topology, console: Console) -> None:
        self._original, self._plan, self._copy, self._console = original, plan, copy, console
        self._provider = DockerProvider()
        self._translate = _translation(original, plan, copy)
        self._encryption_key = static_pods.new_encryption_key()

    def run(self, etcd: Path | None, snapshot: Path | None) -> list[str]:
        """Run the steps, and return what they could not copy. `etcd` replaces the lab's binary."""
        copy, console = self._copy, self._console
        with json_client.connect(copy, retry=True) as api:
            with console.step("Copy the objects"):
                built = setup_reader.read(copy, self._provider)
                objects = Objects(api, copy, self._original.setup, built, self._translate)
                changes = {node: self._changes(node, built, etcd) for node in copy.cluster_nodes}
                objects.copy_foundation()
                objects.copy_nodes(self._plan.originals)
                parallel.each(self._tag_add_on_images, copy.cluster_nodes)
                objects.copy_add_ons(self._server)
            with console.step("Copy the nodes' files"):
                if etcd:
                    etcd_release.replace_external(self._provider, copy, etcd)
                if any(ETCD in own.static_pods for own in changes.values()):
                    start.install_temporary_unit(copy, self._provider)
                parallel.each(
                    lambda node: node_files.install(self._provider, copy, node, changes[node]),
                    changes,
                )
            self._wait_for_cluster(api, changes)
            with console.step("Copy the workloads and policies"):
                objects.copy_workloads()
                if unready := _wait_for_stand_ins(api, copy):
                    objects.differences.append(
                        f"the stand-ins {summarize(unready)} cannot run on the copy's nodes"
                    )
                objects.copy_admission()
            if snapshot:
                with console.step(f"Copy the objects of {snapshot.name}"):
                    objects.differences += stored_objects.load(copy, snapshot)
        nodes: dict[str, list[str]] = {}
        for node, node_changes in changes.items():
            for sentence in dict.fromkeys(node_changes.differences):
                nodes.setdefault(sentence, []).append(node.name)
        return [
            *substitutes.used(self._original.setup),
            *differences.grouped(nodes),
            *objects.differences,
        ]

    def _changes(self, node: Node, built: Setup, etcd: Path | None) -> Changes:
        setup = self._original.setup
        source = setup.nodes[self._plan.originals[node.name][0]]
        if node.name not in built.nodes:
            raise LabtoolError(f"cannot read {node.name}", cause=built.unread[node.name])
        pair = NodePair(self._copy, node, built.nodes[node.name], source, self._translate)
        changes = Changes()
        kubeadm.add(pair, changes, setup.cluster_configuration)
        static_pods.add(pair, changes, self._encryption_key)
        if etcd:
            etcd_release.replace_stacked(self._provider, pair, changes, etcd)
        kubelet.add(pair, changes, needs_signed_certificate=self._verifies_kubelets)
        containerd.add(pair, changes)
        if self._server:
            kubeadm.set_server(changes, self._server)
        redacted = (path for path, text in changes.files.items() if MARK in text)
        changes.differences += [
            f"{path} has {MARK} in place of a possible secret" for path in redacted
        ]
        return changes

    @property
    def _server(self) -> str:
        """The API's URL if the original's clients use its only server, or else ""."""
        has_endpoint = self._original.setup.cluster_configuration.get("controlPlaneEndpoint")
        is_direct = self._plan.blank and not has_endpoint
        return f"https://{self._copy.masters[0].url_host}:{API_PORT}" if is_direct else ""

    @property
    def _verifies_kubelets(self) -> bool:
        flags = (manifest_flags(node.manifest(API)) for node in self._original.setup.nodes.values())
        return any(own.get("kubelet-certificate-authority") for own in flags)

    def _tag_add_on_images(self, node: Node) -> None:
        for name, image in images.of_add_ons(self._original, self._translate).items():
            argv = images.alias(self._copy.versions, name, image)
            self._provider.execute(self._copy, node, argv).require(f"cannot tag {image}")

    def _wait_for_cluster(self, api: Api, changes: Mapping[Node, Changes]) -> None:
        copy = self._copy
        watch = CrashWatch(copy, self._provider, COMPONENTS)
        # The wait releases the Leases of these nodes' leaders, which would last another 15 s.
        nodes = frozenset(n.name for n, own in changes.items() if own.static_pods >= {*ELECTED})
        restarted = Restarted(nodes, dt.datetime.now(dt.UTC), pods=False, kubelets=False)
        power.wait_ready(copy, self._console, restarted, watch.check)
        stock.wait_until_usable(copy, self._provider, self._console, watch.check)
        _approve_serving_certificates(api)
        blank.connect(copy, self._provider)


def _approve_serving_certificates(api: Api) -> None:
    """Approve what the original's administrator or an approver would. No controller does that."""
    path = resource_path("certificates.k8s.io/v1", "certificatesigningrequests")
    for request in api.items(f"{path}?fieldSelector=spec.signerName={_SERVING_SIGNER}"):
        if not request["status"].get("conditions"):
            request["status"]["conditions"] = [{"type": "Approved", "status": "True"}]
            api.call("PUT", f"{path}/{request['metadata']['name']}/approval", request)


def _wait_for_stand_ins(api: Api, copy: Topology) -> list[str]:
    """Wait until each stand-in pod is ready or cannot be scheduled, and return the latter."""
    selector = stand_ins.LABEL
    workloads = [
        obj for plural in ("deployments", "statefulsets")
        for obj in api.stream("apps/v1", plural, labelSelector=selector)
    ]  # fmt: skip
    expected = sum(obj["spec"]["replicas"] for obj in workloads)
    for _ in poll(_SECONDS * copy.patience, every=0.5):
        pods = api.objects("v1", "pods", labelSelector=selector)
        unready = [pod for pod in pods if not is_ready(pod)]
        owned = sum("ownerReferences" in pod["metadata"] for pod in pods)
        if owned >= expected and not any(
            pod["spec"].get("nodeName") or "conditions" not in pod["status"] for pod in unready
        ):
            break
    return ["{namespace}/{name}".format_map(pod["metadata"]) for pod in unready]
