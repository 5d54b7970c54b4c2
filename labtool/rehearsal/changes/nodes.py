"""Plans new control-plane nodes, and the removal of a dead one.

Source: https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/high-availability/
"""

from __future__ import annotations

import hashlib
import ipaddress
import itertools
import posixpath
import re
from collections.abc import Iterator, Sequence

from cryptography.hazmat.primitives import serialization

from labtool.console import shell_word, summarize
from labtool.diagnosis.discovery.hosts import ClusterHost, url_hosts
from labtool.diagnosis.facts import etcd_clusters
from labtool.diagnosis.facts.manifests import mappings
from labtool.diagnosis.facts.model import API, CONTROLLER_MANAGER, ETCD, KUBELET, SCHEDULER
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.parts import address_of
from labtool.diagnosis.facts.setup import MANIFESTS, NodeSetup, manifest_path, on_node
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules import kube_vip
from labtool.diagnosis.findings.rules.credentials import chain_of
from labtool.diagnosis.findings.rules.kubeadm_settings import edits_since_kubeadm
from labtool.diagnosis.guard.loads import is_healthy
from labtool.diagnosis.plans import actions, change_actions, kubeadm
from labtool.diagnosis.plans.actions import Action
from labtool.diagnosis.plans.model import NoRepairError
from labtool.diagnosis.plans.planners import credentials
from labtool.diagnosis.workloads.link import is_true
from labtool.errors import LabtoolError, UsageError
from labtool.model import Json
from labtool.model.plan.components import CONTROL_PLANE, Role
from labtool.model.plan.node import API_PORT, ETCD_DATA, Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import host_port
from labtool.rehearsal.changes import certificates
from labtool.rehearsal.changes.model import ADMIN, SUPER_ADMIN, Block, Change, Cluster
from labtool.rehearsal.check.patches import directory_of

_PODS = (ETCD, *CONTROL_PLANE)
_SECTIONS = {API: "apiServer", CONTROLLER_MANAGER: "controllerManager", SCHEDULER: "scheduler"}
_DEFAULT_VOLUME = re.compile(
    r"(ca|k8s|etcd)-certs(-0)?|etcd-data|kubeconfig|flexvolume-dir|etc-pki.*|.*-ca-certificates"
)
# The usual size of a network, by IP version.
_HOST_BITS = {4: 8, 6: 64}


def addition(cluster: Cluster, hosts: Sequence[ClusterHost]) -> Change:
    """Join blank hosts to the control plane, one at a time."""
    cluster.require_kubeadm("use its playbook cluster.yml")
    topology, setup = cluster.original.topology, cluster.original.setup
    if not hosts:
        group = "the inventory's control-plane group"
        clone = "" if topology.has_inventory else ", and copy the cluster again"
        raise UsageError(
            f"{topology.name} has no blank control-plane host",
            cause="each is unreachable, has files in /etc/kubernetes, or has a Node",
            next_step=f"add the new hosts to {group}{clone}. If one replaces a dead node, run: "
            f"labtool plan remove-node {topology.selector} NODE",
        )
    if not setup.cluster_configuration.get("controlPlaneEndpoint"):
        endpoint = _example_endpoint(topology)
        raise UsageError(
            "kubeadm cannot add a control-plane node to a cluster without a controlPlaneEndpoint",
            next_step=f"labtool plan set-endpoint {topology.selector} {endpoint}",
        )
    if member := etcd_clusters.former_node(topology, cluster.original.observation):
        raise UsageError(
            f"kubeadm cannot add a node while etcd has the member {member}, which is not a node",
            next_step=f"labtool plan remove-node {topology.selector} {shell_word(member)}",
        )
    cluster.require_health()
    source = cluster.masters[0]
    _require_recorded_settings(source, setup.nodes[source.name])
    _require_recorded_volumes(source, setup.nodes[source.name])
    _require_no_own_address(source, setup.nodes[source.name])
    _require_no_virtual_address(source, hosts)
    nodes = [_new_node(host, source) for host in hosts]
    names = [*(node.name for node in topology.nodes), *(node.name for node in nodes)]
    if repeated := [node.name for node in nodes if names.count(node.name) > 1]:
        raise NoRepairError(f"two hosts have the host name {repeated[0]}")
    # Clients use a name that someone added to the certificates, through any API server.
    added = set.intersection(*map(kubeadm.further_names, cluster.masters))
    blocks = certificates.name_blocks(cluster, sorted(added - _endpoint_host(source)))
    blocks += [
        Block(f"Join {node.name} with the address {node.address}", [*_join(cluster, source, node)])
        for node in nodes
    ]
    forward = f"Make sure that whatever serves {topology.endpoint} also uses the new API servers."
    return Change(
        f"Add {summarize([node.name for node in nodes])} to the control plane",
        blocks,
        list(_prerequisites(cluster, source, len(nodes))),
        [] if _kube_vip(source) else [forward],
        nodes,
    )


def _example_endpoint(topology: Topology) -> str:
    """Return the load balancer of a lab, or else a placeholder."""
    balancers = () if topology.has_inventory else topology.balancers
    return host_port(balancers[0].address, API_PORT) if balancers else "HOST:PORT"


def _kube_vip(source: NodeView) -> change_actions.KubeVip | None:
    """Return the node's kube-vip, unless it has settings or files that only this node has."""
    own = rf"(?<![\w.-])({re.escape(source.name)}|{re.escape(source.node.address)})(?![\w.-])"
    for instance in kube_vip.candidates(source):
        text = source.facts.text(instance.path)
        volumes = mappings(mapping(text)["spec"], "volumes")
        files = {volume.get("hostPath", {}).get("path") for volume in volumes}
        if files <= {ADMIN, SUPER_ADMIN} and not re.search(own, text):
            interface = instance.variables.get("vip_interface", "")
            return change_actions.KubeVip(instance.path, interface)
    return None


def _endpoint_host(view: NodeView) -> set[str]:
    return set(url_hosts(f"https://{view.topology.endpoint}"))


def _prerequisites(cluster: Cluster, source: NodeView, added: int) -> Iterator[str]:
    own, version = cluster.original.setup.nodes[source.name], source.topology.versions.kubernetes
    yield (
        f"Each new host needs a container runtime, and kubeadm, kubelet and kubectl {version}. It "
        f"gets the cluster's keys, and the other files that the control plane on {source.name} "
        "reads, over SSH."
    )
    yield "If a join fails, run the command that undoes it before you plan again."
    manifests = {path for path in own.files if posixpath.dirname(path) == MANIFESTS}
    if instance := _kube_vip(source):
        manifests.discard(instance.path)
        yield f"Each new node also gets kube-vip's manifest, {instance.path}."
    if others := sorted(manifests - {*map(manifest_path, _PODS)}):
        yield f"These static pods of {source.name} are not copied: {', '.join(others)}."
    if ETCD in source.components and (count := len(cluster.masters) + added) % 2 == 0:
        yield f"With {count} members, etcd tolerates no more failures than with {count - 1}."


def _require_recorded_settings(source: NodeView, own: NodeSetup) -> None:
    """Refuse if kubeadm would give a new node other settings, such as no encryption of Secrets."""
    patches = " ".join(own.patches.values())
    for path in map(manifest_path, _PODS):
        for edit in edits_since_kubeadm(source, path):
            setting = edit.name.rpartition(".")[2] or (edit.new or edit.old).partition("=")[0]
            if setting not in patches:
                raise NoRepairError(
                    f"{setting} in {path} on {source.name} differs from the ConfigMap "
                    "kubeadm-config, which a new node would use, so record it there first"
                )


def _require_recorded_volumes(source: NodeView, own: NodeSetup) -> None:
    """Refuse if a new node's component would lack a volume, and so not start."""
    patches, stored = " ".join(own.patches.values()), source.stored["cluster"]
    for component in _PODS:
        section = stored.get(_SECTIONS.get(component)) or {}
        recorded = {volume["name"] for volume in section.get("extraVolumes") or ()}
        for volume in mappings(mapping(own.manifest(component)).get("spec", {}), "volumes"):
            name = volume["name"]
            if not (name in recorded or name in patches or _DEFAULT_VOLUME.fullmatch(name)):
                raise NoRepairError(
                    f"the volume {name} of {component} on {source.name} is not in the ConfigMap "
                    "kubeadm-config, which a new node would use, so record it there first"
                )


def _require_no_own_address(source: NodeView, own: NodeSetup) -> None:
    """Refuse if a new node would try to listen on the address of a present one."""
    stored = source.stored["cluster"]
    sections = [*map(stored.get, _SECTIONS.values()), (stored.get("etcd") or {}).get("local")]
    flags = str([(section or {}).get("extraArgs") for section in sections])
    for place, text in {"a flag in the ConfigMap kubeadm-config": flags, **own.patches}.items():
        if re.search(rf"\b{re.escape(source.node.address)}\b", text):
            raise NoRepairError(
                f"{place} has the address of {source.name}, which a new node would use too"
            )


def _require_no_virtual_address(source: NodeView, hosts: Sequence[ClusterHost]) -> None:
    """Refuse if a host would try to join itself. `kubeadm reset` leaves kube-vip's address."""
    for instance, host in itertools.product(kube_vip.candidates(source), hosts):
        if instance.address in host.facts["addresses"]:
            raise UsageError(
                f"the blank host {host.name} still has the virtual IP {instance.address}",
                next_step=f"on {host.name}: sudo ip address flush to {instance.address}",
            )


def _new_node(host: ClusterHost, source: NodeView) -> Node:
    """Choose the address in the network that is nearest to a present node."""
    present = ipaddress.ip_address(source.node.address)
    own = set(host.facts["addresses"]) - _endpoint_host(source)
    addresses = map(ipaddress.ip_address, own)
    candidates = [address for address in addresses if address.version == present.version]
    if not candidates:
        raise NoRepairError(f"{host.name} has no IPv{present.version} address")
    distances = {str(address): (int(address) ^ int(present)).bit_length() for address in candidates}
    limit = max(min(distances.values()), _HOST_BITS[present.version])
    nearest = sorted(address for address, distance in distances.items() if distance <= limit)
    if len(nearest) > 1 and host.destination not in nearest:  # one may be a floating address
        raise NoRepairError(
            f"{host.name} has the addresses {summarize(nearest)}, so set its ansible_host to the "
            "one that the node should keep"
        )
    chosen = host.destination if host.destination in nearest else nearest[0]
    return Node(host.facts["hostname"].lower(), Role.MASTER, host.name, chosen)


def _join(cluster: Cluster, source: NodeView, node: Node) -> Iterator[Action]:
    own, stored = cluster.original.setup.nodes[source.name], source.stored["cluster"]
    sections = [stored.get(name) or {} for name in _SECTIONS.values()]
    volumes = [volume for section in sections for volume in section.get("extraVolumes") or ()]
    kinds = {v["hostPath"]: own.stored_paths.get(v["hostPath"], {}).get("kind") for v in volumes}
    files = [path for path, kind in kinds.items() if kind not in {None, "directory", "absent"}]
    local = (stored.get("etcd") or {}).get("local") or {}
    yield change_actions.JoinControlPlane(
        node.name,
        source.name,
        tuple(sorted({*_shared_files(source, own), *own.patches, *files})),
        tuple(path for path, kind in kinds.items() if kind == "directory"),
        _configuration(source, own, node),
        local.get("dataDir", ETCD_DATA) if ETCD in source.components else "",
        source.flags(ETCD).get("advertise-client-urls", "").partition(",")[0],
        _kube_vip(source),
    )
    yield actions.AwaitObject(source.name, f"node/{node.name}")


def _shared_files(source: NodeView, own: NodeSetup) -> Iterator[str]:
    """Yield the CAs, and each file that a component reads and kubeadm does not issue."""
    for name in ("ca", "front-proxy-ca", *(["etcd/ca"] if ETCD in source.components else [])):
        if not credentials.can_sign(source, f"{name}.crt"):
            raise NoRepairError(f"{source.name} has no valid {name}.crt with its key")
        yield from (f"{source.certificates_dir}/{name}.{kind}" for kind in ("crt", "key"))
    for component, inputs in own.inputs.items():
        pod = mapping(own.manifest(component))
        paths = filter(None, (on_node(pod, path) for path in inputs if pod))
        yield from (path for path in paths if not credentials.kubeadm_name(source, path))


def _configuration(source: NodeView, own: NodeSetup, node: Node) -> Json:
    key = chain_of(source, f"{source.certificates_dir}/ca.crt")[0].public_key()
    der = key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    version, port = (
        source.stored["cluster"]["apiVersion"],
        address_of(source.topology, source.node, API)[1],
    )
    registration: Json = {"name": node.name}
    if "node-ip" in source.flags(KUBELET):
        arguments = [{"name": "node-ip", "value": node.address}]
        is_mapping = version.endswith("v1beta3")
        registration["kubeletExtraArgs"] = {"node-ip": node.address} if is_mapping else arguments
    discovery = {
        "apiServerEndpoint": source.topology.endpoint,
        "caCertHashes": [f"sha256:{hashlib.sha256(der).hexdigest()}"],
    }
    return {
        "apiVersion": version,
        "kind": "JoinConfiguration",
        "discovery": {"bootstrapToken": discovery},
        "controlPlane": {"localAPIEndpoint": {"advertiseAddress": node.address, "bindPort": port}},
        "nodeRegistration": registration,
        **({"patches": {"directory": directory_of(own)}} if own.patches else {}),
    }


def removal(cluster: Cluster, name: str) -> Change:
    """Remove the etcd member and the Node of a control-plane node that is dead."""
    cluster.require_kubeadm("use its playbook remove-node.yml")
    original = cluster.original
    topology, registered = original.topology, original.setup.find("nodes", name)
    etcd = etcd_clusters.find(topology, original.observation).main
    member = etcd.by_node.get(name) or next((m for m in etcd.members if m.name == name), None)
    masters = [node.name for node in topology.masters]
    if not (member or (registered and name in masters)):
        raise UsageError(
            f"{name} is neither a control-plane node nor an etcd member",
            next_step=f"choose one of {summarize(masters)}",
        )
    if registered and is_true(registered, "Ready"):
        if name not in cluster.views:
            raise LabtoolError(
                f"{name} is Ready for Kubernetes, although labtool cannot reach it",
                cause="a Node becomes NotReady about a minute after it fails",
                next_step="if it has just failed, wait and then run: "
                f"labtool plan remove-node {topology.selector} {shell_word(name)}",
            )
        raise NoRepairError(f"{name} is Ready, so drain it and run kubeadm reset on it instead")
    working = [v for v in cluster.masters if v.name != name and is_healthy(v.facts, API)]
    if not working:
        raise NoRepairError("no other control-plane node is known to work")
    view = working[0]
    steps: list[Action] = []
    if ETCD in view.components and not etcd.members:
        raise NoRepairError("labtool could not read etcd's members")
    if member and ETCD not in view.components:
        raise NoRepairError(f"etcd is external, so remove its member on {name} with etcdctl first")
    steps += [change_actions.RemoveMember(view.name, name, member)] if member else []
    steps += [change_actions.DeleteNode(view.name, f"node/{name}")] if registered else []
    before = (
        f"**This cannot be undone.** Make sure that the host of {name} never starts again with its "
        "present disk. The pods that were on it start elsewhere."
    )
    join = f"`labtool plan add-nodes {topology.selector}`"
    after = f"To join {name} again once it is blank, run {join}."
    if topology.has_inventory:
        after = (
            f"To replace it, put a blank host in its place in the inventory, and run {join}. "
            "Otherwise, remove it from the inventory, and from whatever serves "
            f"{topology.endpoint}."
        )
    blocks = [Block(f"Remove {name}", steps)]
    return Change(f"Remove the dead control-plane node {name}", blocks, [before], [after])
