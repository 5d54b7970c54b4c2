"""Undoes manual damage to an existing lab when `labtool create` is run again.

labtool's Ansible roles restore configuration files, units and API objects. This module repairs the
rest, before and after they run: binaries, images, sysctls, etcd membership and Node objects.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from labtool.clients.etcd.etcd_members import Etcd
from labtool.console import Console
from labtool.diagnosis.drift import scan
from labtool.diagnosis.drift.reports import installed_files
from labtool.diagnosis.drift.scan import Difference
from labtool.errors import LabtoolError
from labtool.model.pki.cert_specs import PKI
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations.addons import addon_change
from labtool.operations.certs import distribute
from labtool.operations.manual_changes import keys, members
from labtool.operations.nodes import change
from labtool.operations.upgrade.node_binaries import NodeBinaries
from labtool.process import ExecResult
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.node import node_archive
from labtool.provision.providers import Provider
from labtool.provision.providers.archives import RECORDS
from labtool.provision.providers.files import put_file

# Restarts the kubelet and recreates all pods except the static control-plane pods, then waits up to
# $1 seconds for a CNI configuration and for the files in $2. A kubelet registers its Node only at
# startup, and may then get another pod CIDR, so the bridge is deleted. A new sandbox makes the CNI
# pod install its files again.
_REREGISTER = """
systemctl stop kubelet
static=$(crictl pods -q --label tier=control-plane)
for pod in $(crictl pods -q); do
  case $static in *$pod*) ;; *) crictl rmp -f "$pod" || true ;; esac
done
ip link delete cni0 2>/dev/null || true
rm -f /run/flannel/subnet.env
systemctl start kubelet
for _ in $(seq "$1"); do
  ! ls /etc/cni/net.d/*.conf* $2 >/dev/null 2>&1 || break
  sleep 1
done
"""


class Repair:
    """One repair of an existing lab.

    Attributes:
        topology: the lab, updated if an etcd member rejoined.
        changed: the number of repairs.
    """

    def __init__(self, topology: Topology, provider: Provider, console: Console) -> None:
        self.topology = topology
        self.changed = 0
        self._provider = provider
        self._console = console
        self._store = lab.pki_store(topology)
        self._scan = scan.Scan()

    def before_roles(self) -> None:
        """Save key material, then restore everything that the roles depend on.

        Raises:
            LabtoolError: a repair failed, or could lose data.
        """
        topology, console = self.topology, self._console
        with console.step("Check for manual changes", summary=False):
            self._scan = result = scan.scan(topology, self._provider)
        keys.adopt(topology, self._store, result.reports, console)
        to_repair = [difference for difference in result.differences if not difference.kept]
        self._announce(to_repair)
        for node in result.reports:
            self._restore(
                node, [difference for difference in to_repair if difference.node == node.name]
            )
        if result.reports and self._store.undistributed.exists():
            distribute.to_nodes(topology, self._provider, console, result.reports)
        first_master = topology.masters[0]
        objects_may_differ = result.unchecked or any(d.kind == "object" for d in to_repair)
        if objects_may_differ and first_master in result.reports:
            self._run(first_master, ["touch", f"{RECORDS}/drifted"])
        if self._was_reset(to_repair):
            self._prepare_empty_cluster()
            result.differences += [
                Difference(n.name, "node", n.name, "missing") for n in topology.cluster_nodes
            ]
            return
        # These operations add and remove members themselves.
        member_changes = (OperationKind.NODES, OperationKind.REBUILD)
        if not any(operations.find(topology.name, kind) for kind in member_changes):
            context = change.ChangeContext(self._provider, console)
            self.topology = members.rejoin(topology, context, result)

    def _prepare_empty_cluster(self) -> None:
        """Delete the records that say that the cluster exists, so that the roles create it."""
        topology = self.topology
        self._console.warn(
            f"every etcd member of lab {topology.name} was reset; creating an empty cluster"
        )
        for node in topology.etcd_members:
            self._run(node, ["rm", "-f", f"{RECORDS}/etcd.json", f"{RECORDS}/settled"])
        lab.mark_not_created(topology)

    def _was_reset(self, to_repair: list[Difference]) -> bool:
        """Return whether `kubeadm reset` ran on all members. Moved data does not count."""
        missing = {
            (difference.node, difference.name)
            for difference in to_repair
            if difference.change == "missing"
        }
        signs = (scan.ETCD_DATA, f"{PKI}/etcd/ca.crt")
        return all((n.name, sign) in missing for n in self.topology.etcd_members for sign in signs)

    def after_roles(self) -> int:
        """Restore Nodes and the files of the CNI pod; return the total number of repairs."""
        differences = self._scan.differences
        if self._scan.unchecked and self.topology.configures_cluster:
            with suppress(LabtoolError):  # the readiness check reports it
                differences += scan.api_differences(
                    self.topology, self._provider, self._scan.reports
                )
        missing = [difference for difference in differences if difference.change == "missing"]
        binaries = scan.cni_binaries(self.topology)
        files = {scan.CNI_CONFIG, scan.KUBELET_CONF, *binaries}
        names = {
            difference.node
            for difference in missing
            if difference.kind == "node" or difference.name in files
        }
        nodes = [node for node in self._scan.reports if node.name in names]
        seconds = 60 * self.topology.patience if self.topology.pod_network else 0
        for node in nodes:
            with self._console.step(f"Restart the kubelet and pods on {node.name}"):
                self._run(node, ["sh", "-ec", _REREGISTER, "sh", str(seconds), " ".join(binaries)])
        if self._store.undistributed.exists():
            distribute.to_pods(self.topology, self._store, self._console)
            self.changed += 1
        return self.changed + len(nodes)

    def _announce(self, to_repair: list[Difference]) -> None:
        """List the repairs. The roles list the edits that they overwrite, with their backups."""
        for difference in to_repair:
            if difference.change != "modified" or difference.detail:
                location = (
                    f" on {difference.node}"
                    if difference.node and difference.kind != "node"
                    else ""
                )
                reason = difference.detail or difference.change
                self._console.info(
                    f"Restoring {difference.kind} {difference.name}{location} ({reason})."
                )

    def _restore(self, node: Node, to_repair: list[Difference]) -> None:
        installed = installed_files(self.topology, node)
        for difference in to_repair:
            if source := installed.get(difference.name):
                self._install(node, difference, source())
            elif difference.kind == "sysctl":
                value = self._scan.reports[node]["sysctls"][difference.name][0]
                self._run(node, ["sysctl", "-w", f"{difference.name}={value}"])
                self.changed += 1
            elif difference.name == scan.PEER_URL:
                Etcd(self._provider, self.topology).restore_peer_url(node)
                self.changed += 1
            elif difference.kind == "unit":
                self._run(node, ["systemctl", "unmask", difference.name])
        if images := {difference.name for difference in to_repair if difference.kind == "image"}:
            self._import(node, images)

    def _install(self, node: Node, file: Difference, source: Path) -> None:
        if file.change == "missing":
            if not source.exists():
                runtime = self.topology.runtime(node.name)
                missing_parts.build_parts(self.topology.versions, self._console, runtime)
                source = installed_files(self.topology, node)[file.name]()
            # Packaged binaries are symlinks to /usr/bin.
            target = self._run(node, ["readlink", "-m", file.name]).strip()
            self._checked(node, put_file(self._provider, self.topology, node, source, target))
        self._run(node, ["chmod", "755" if file.kind == "binary" else "644", file.name])
        self.changed += 1

    def _import(self, node: Node, images: set[str]) -> None:
        topology, console = self.topology, self._console
        add_on_images = {image for add_on in topology.addons for image in add_on.images.values()}
        if images & add_on_images:
            addon_change.distribute_artifacts(
                replace(topology, nodes=(node,)), self._provider, console
            )
            self.changed += 1
        if not images - add_on_images:
            return
        if bundle := node_archive.for_node(topology, node, console):
            with console.step(f"Import images on {node.name}"):
                archive = NodeBinaries(self._provider, topology, node, bundle)
                archive.send()
                archive.remove()
            self.changed += 1

    def _run(self, node: Node, argv: Sequence[str]) -> str:
        return self._checked(node, self._provider.execute(self.topology, node, argv))

    def _checked(self, node: Node, result: ExecResult) -> str:
        next_step = f"labtool diff {self.topology.name}"
        return result.require(f"failed to repair node {node.name}", next_step)
