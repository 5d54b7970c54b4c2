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

_CNI_SECONDS = 60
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
            self._scan = scan.scan(topology, self._provider)
        reports = self._scan.reports
        keys.adopt(topology, self._store, reports, console)
        to_repair = [difference for difference in self._scan.differences if not difference.kept]
        self._announce(to_repair)
        for node in reports:
            on_node = [difference for difference in to_repair if difference.node == node.name]
            self._restore_node(node, on_node)
        if reports and self._has_undistributed_ca():
            distribute.to_nodes(topology, self._provider, console, reports)
        self._mark_changed_objects(to_repair)
        if self._was_reset(to_repair):
            self._prepare_empty_cluster()
        else:
            self._rejoin_etcd_members()

    def after_roles(self) -> int:
        """Restore Nodes and the files of the CNI pod; return the total number of repairs."""
        # If the API server was down during the scan, the roles may have repaired it since.
        if self._scan.unchecked and self.topology.configures_cluster:
            with suppress(LabtoolError):  # the readiness check reports it
                self._scan.differences += scan.api_differences(
                    self.topology, self._provider, self._scan.reports
                )
        nodes = self._nodes_to_reregister()
        for node in nodes:
            self._reregister(node)
        if self._has_undistributed_ca():
            distribute.to_pods(self.topology, self._store, self._console)
            self.changed += 1
        return self.changed + len(nodes)

    def _has_undistributed_ca(self) -> bool:
        """Return whether the user replaced a CA, and nodes or pods may still trust another."""
        return self._store.undistributed.exists()

    def _mark_changed_objects(self, to_repair: list[Difference]) -> None:
        """Make the roles run if API objects may differ. They skip a node that looks unchanged."""
        first_master = self.topology.masters[0]
        objects_may_differ = self._scan.unchecked or any(d.kind == "object" for d in to_repair)
        if objects_may_differ and first_master in self._scan.reports:
            self._run(first_master, ["touch", f"{RECORDS}/drifted"])

    def _rejoin_etcd_members(self) -> None:
        # These operations add and remove members themselves.
        member_changes = (OperationKind.NODES, OperationKind.REBUILD)
        if any(operations.find(self.topology.name, kind) for kind in member_changes):
            return
        context = change.ChangeContext(self._provider, self._console)
        self.topology = members.rejoin(self.topology, context, self._scan)

    def _prepare_empty_cluster(self) -> None:
        """Delete the records that say that the cluster exists, so that the roles create it."""
        topology = self.topology
        self._console.warn(
            f"every etcd member of lab {topology.name} was reset; creating an empty cluster"
        )
        for node in topology.etcd_members:
            self._run(node, ["rm", "-f", f"{RECORDS}/etcd.json", f"{RECORDS}/settled"])
        lab.mark_not_created(topology)
        # An empty cluster has no Node objects, so `after_roles` must register every kubelet again.
        for node in topology.cluster_nodes:
            self._scan.differences.append(
                Difference(node.name, kind="node", name=node.name, change="missing")
            )

    def _was_reset(self, to_repair: list[Difference]) -> bool:
        """Return whether `kubeadm reset` ran on all members. Moved data does not count."""
        missing = {
            (difference.node, difference.name)
            for difference in to_repair
            if difference.change == "missing"
        }
        deleted_by_reset = (scan.ETCD_DATA, f"{PKI}/etcd/ca.crt")
        return all(
            (node.name, name) in missing
            for node in self.topology.etcd_members
            for name in deleted_by_reset
        )

    def _nodes_to_reregister(self) -> list[Node]:
        """Return the nodes that lack their Node, or a file that the kubelet or CNI pod writes."""
        generated_files = {scan.CNI_CONFIG, scan.KUBELET_CONF, *scan.cni_binaries(self.topology)}
        missing = [d for d in self._scan.differences if d.change == "missing"]
        names = {d.node for d in missing if d.kind == "node" or d.name in generated_files}
        return [node for node in self._scan.reports if node.name in names]

    def _reregister(self, node: Node) -> None:
        seconds = _CNI_SECONDS * self.topology.patience if self.topology.pod_network else 0
        binaries = " ".join(scan.cni_binaries(self.topology))
        with self._console.step(f"Restart the kubelet and pods on {node.name}"):
            self._run(node, ["sh", "-ec", _REREGISTER, "sh", str(seconds), binaries])

    def _announce(self, to_repair: list[Difference]) -> None:
        for difference in to_repair:
            if difference.change == "modified" and not difference.detail:
                continue  # the roles list the edits that they overwrite, with their backups
            subject = f"{difference.kind} {difference.name}"
            if difference.node and difference.kind != "node":
                subject += f" on {difference.node}"
            reason = difference.detail or difference.change
            self._console.info(f"Restoring {subject} ({reason}).")

    def _restore_node(self, node: Node, to_repair: list[Difference]) -> None:
        """Repair those differences on a node that the roles do not."""
        installed = installed_files(self.topology, node)
        for difference in to_repair:
            if find_source := installed.get(difference.name):
                self._restore_file(node, difference, find_source())
            elif difference.kind == "sysctl":
                expected, _current = self._scan.reports[node]["sysctls"][difference.name]
                self._run(node, ["sysctl", "-w", f"{difference.name}={expected}"])
                self.changed += 1
            elif difference.name == scan.PEER_URL:
                Etcd(self._provider, self.topology).restore_peer_url(node)
                self.changed += 1
            elif difference.kind == "unit":
                self._run(node, ["systemctl", "unmask", difference.name])
        if images := {difference.name for difference in to_repair if difference.kind == "image"}:
            self._restore_images(node, images)

    def _restore_file(self, node: Node, file: Difference, source: Path) -> None:
        """Copy a file from the cache if the node lacks it, and reset its mode."""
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

    def _restore_images(self, node: Node, images: set[str]) -> None:
        """Import images from the add-ons' archives, and any others from the release archive."""
        topology, console = self.topology, self._console
        add_on_images = {image for add_on in topology.addons for image in add_on.images.values()}
        if images & add_on_images:
            addon_change.distribute_artifacts(
                replace(topology, nodes=(node,)), self._provider, console
            )
            self.changed += 1
        if images.issubset(add_on_images):
            return
        if bundle := node_archive.for_node(topology, node, console):
            with console.step(f"Import images on {node.name}"):
                archive = NodeBinaries(self._provider, topology, node, bundle)
                archive.send()  # this imports the images, and installs no binaries
                archive.remove()
            self.changed += 1

    def _run(self, node: Node, argv: Sequence[str]) -> str:
        return self._checked(node, self._provider.execute(self.topology, node, argv))

    def _checked(self, node: Node, result: ExecResult) -> str:
        next_step = f"labtool diff {self.topology.name}"
        return result.require(f"failed to repair node {node.name}", next_step)
