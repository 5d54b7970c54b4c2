"""The steps that create, repair or rebuild a lab. `sequences.py` puts them in order.

Each step is a function that takes the shared `Run`; "the roles" are the Ansible roles that
configure the nodes. Every step is idempotent, so running the same command again resumes an
interrupted one. The slow imports are lazy, so that they do not delay the first container.
"""

from __future__ import annotations

import importlib
import json
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from labtool.clients.kube import blank
from labtool.console import Console, counted
from labtool.errors import LabtoolError
from labtool.model import pki, render
from labtool.model.plan import api_urls, kvm
from labtool.model.plan.addons import ADD_ONS, KUBE_VIP
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.spec.addon_directory import OwnAddOn
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import image_load, name_servers, power, timed_faults
from labtool.operations.addons import local_registry, own_addons
from labtool.operations.lifecycle import migrate_nodes, rebuild, stock
from labtool.operations.lifecycle.crash_watch import API_COMPONENTS, COMPONENTS, CrashWatch
from labtool.operations.lifecycle.stopped_nodes import start_stopped_nodes
from labtool.preflight import image_access, inspection
from labtool.provision.ansible import inventory
from labtool.provision.ansible.playbook import Playbook, PlaybookResult
from labtool.provision.artifacts.cni import cni_crds
from labtool.provision.providers import Provider, guests
lazy from labtool.operations.addons import addon_change
lazy from labtool.operations.certs import install
lazy from labtool.operations.manual_changes import keys, repair
lazy from labtool.operations.nodes import labels_and_taints
lazy from labtool.provision.artifacts.addons import addon_images
lazy from labtool.provision.artifacts.cni import cni_images

if TYPE_CHECKING:  # a dataclass would load a lazy import of its annotations
    from labtool.operations.manual_changes.repair import Repair


@dataclass(slots=True)
class Request:
    """The part of a `Run` that decides which steps apply. `create --dry-run` supplies it too."""

    topology: Topology
    new: bool = field(default=False, kw_only=True)
    addons: tuple[str, ...] = field(default=(), kw_only=True)


@dataclass(slots=True)
class Run(Request):
    """The inputs of one run, and the results that its steps pass on.

    Attributes:
        new: whether this run planned the lab.
        addons: the add-ons to install or update.
        own_addons: the requested add-on directories, once they have been read.
        changed: the number of changes so far.
        had_nodes: whether any node existed before this run.
        lost: the etcd members without data. They are replaced once the cluster is ready.
        started: the stopped nodes that this run started.
        rebuilt: the removed nodes that this run, or an interrupted one, recreated.
        created: the containers or hosts that this run created or prepared.
        repair: the repair of manual changes, which has steps before and after the roles.
        playbook: the result of the Ansible run.
        previous: the lab before this run, if the run changes its settings.
        watch: observes the components from the start of the Ansible run.
    """

    provider: Provider
    console: Console
    own_addons: list[OwnAddOn] = field(default_factory=list)
    changed: int = 0
    had_nodes: bool = False
    lost: tuple[str, ...] = ()
    started: Restarted = field(default_factory=Restarted)
    rebuilt: Restarted = field(default_factory=Restarted)
    created: list[str] = field(default_factory=list)
    repair: Repair | None = None
    playbook: PlaybookResult = field(default_factory=PlaybookResult)
    previous: Topology | None = None
    watch: CrashWatch = field(init=False, repr=False, compare=False)

    @property
    def available(self) -> Topology:
        """The topology without the nodes of lost etcd members."""
        nodes = tuple(node for node in self.topology.nodes if node.name not in self.lost)
        return replace(self.topology, nodes=nodes)

    @property
    def state(self) -> Path:
        return lab.state(self.topology)


def restore_host_settings(run: Run) -> None:
    inspection.restore_settings(run.topology, run.console)


def remove_drill_faults(run: Run) -> None:
    timed_faults.revert_leftover_faults(run.topology, run.provider, run.console)


def migrate_containers(run: Run, *, postpone_unmounts: bool) -> None:
    run.changed += migrate_nodes.migrate(
        run.topology, run.provider, run.console, postpone_unmounts=postpone_unmounts
    )


def report_interrupted_operations(run: Run) -> None:
    for operation in operations.unfinished(run.topology.name):
        run.console.warn(str(operation))


def fetch_addon_images(run: Run) -> None:
    """Fetch add-on images first, so that a failed download is reported before any node exists."""
    requested = run.addons
    with _release_new_lab_on_failure(run):
        run.own_addons = own_addons.read(requested, run.topology.versions, run.console)
        if run.new:
            for own in run.own_addons:
                image_load.pull(own.record.images, run.console)
    installed = () if run.new else run.topology.addon_names
    missing = [ADD_ONS[name] for name in requested if name in ADD_ONS and name not in installed]
    if not missing:
        return
    if not run.new:
        addon_change.require_same_endpoint(run.topology, missing)
    with _release_new_lab_on_failure(run):
        image_access.require_for_add_ons(run.topology, missing)
        for addon in missing:
            addon_images.ensure_all(addon, run.console)


def pull_images(run: Run) -> None:
    with _release_new_lab_on_failure(run):
        image_load.pull(run.topology.spec.images, run.console)


def find_removed_nodes(run: Run) -> None:
    """Find the containers and etcd volumes that were removed outside labtool."""
    topology = run.topology
    run.had_nodes = any(state != "missing" for state in run.provider.states(topology).values())
    removed = run.provider.removed(topology)
    if len(removed.etcd_data) == len(topology.etcd_members):
        if lab.is_ready(topology):
            run.console.warn(
                f"lab {topology.name} has no etcd data left; creating an empty cluster"
            )
        lab.mark_not_created(topology)
    run.lost, run.rebuilt = rebuild.begin_rebuild(topology, removed)


def build_cni_images(run: Run) -> None:
    """Build the CNI plugin's images if they can be neither pulled nor found in the cache."""
    with _release_new_lab_on_failure(run):
        if image_access.should_build(run.topology):
            cni_images.ensure(run.topology.versions, run.topology.cni.name, run.console)


def prepare_provider(run: Run) -> None:
    with _release_new_lab_on_failure(run):
        run.provider.prepare(run.topology, run.console)


@contextmanager
def _release_new_lab_on_failure(run: Run) -> Iterator[None]:
    """Free a new lab's name and subnet if a step fails before the lab has any node."""
    try:
        yield
    except BaseException:
        if run.new and run.topology.has_containers:
            run.provider.delete(run.topology.name)
            lab.delete_state_if_empty(run.topology)
        raise


def write_state(run: Run) -> None:
    """Write the topology, keys, kubeconfig and inventory to the state directory."""
    name = run.topology.name
    lab.save(run.topology)
    store = lab.pki_store(run.topology)
    pki.write_admin_kubeconfig(store, name, api_urls.api_server(run.topology))
    # Certificates that `labtool certs age` shortened are not renewed: they are an exercise.
    if aged := store.aged_leaves():
        run.console.warn(
            f"{len(aged)} certificates keep the expiry date set by `labtool certs age`. "
            f"next: labtool certs show {name}   undo: labtool certs renew {name}"
        )
    inventory.write(run.topology, run.state)


def fetch_cni_crds(run: Run) -> None:
    cni_crds.install(run.topology.cni, run.state / render.STATE_TEMPLATES, run.console)


def start_nodes(run: Run) -> None:
    """Start stopped nodes, even etcd members without data, which must run to be replaced."""
    count, run.started = start_stopped_nodes(run.topology, run.provider, run.console)
    run.changed += count


def collect_keys(run: Run) -> None:
    """Save the keys that the user added on the nodes, so that the roles do not overwrite them."""
    keys.collect(run.available, run.provider, run.console, fresh=True)


def begin_repair(run: Run) -> None:
    run.repair = repair.Repair(run.available, run.provider, run.console)
    run.repair.before_roles()
    if not run.lost:
        run.topology = run.repair.topology
    inventory.write(run.topology, run.state)


def prepare_nodes(run: Run) -> None:
    """Create the missing containers, or copy the binaries to SSH hosts."""
    with run.console.step(f"Prepare nodes ({_node_counts(run.available)})") as step:
        run.created = run.provider.ensure(run.available, step)
        count = len(run.created)
        step.update(f"{count} {run.provider.ensure_verb}" if count else "nothing to do")
    run.changed += count
    # Preflight has already warned if the host offers no KVM.
    if kvm.is_available() and any(map(guests.is_emulated, run.available.vm_nodes)):
        run.console.warn(
            "QEMU cannot use KVM, so the VMs are emulated and ten to twenty times slower. "
            "next: if commands time out, add --set patience=10"
        )


def _node_counts(topology: Topology) -> str:
    counts = [f"{len(topology.masters)} control-plane"]
    if topology.workers:
        counts.append(counted(len(topology.workers), "worker"))
    if topology.etcd_nodes:
        counts.append(counted(len(topology.etcd_nodes), "etcd node"))
    if count := len(topology.balancers):
        counts.append("load balancer" if count == 1 else f"{count} load balancers")
    return ", ".join(counts)


def configure_nodes(run: Run, *, overwrite_edits: bool) -> None:
    """Prepare the nodes and run the roles. With containers, Ansible starts up in parallel."""
    overlaps = run.provider.overlaps_with_roles and not (
        run.topology.vm_nodes or run.topology.cri_o_nodes or run.topology.has_kube_vip
    )
    if not overlaps:
        prepare_nodes(run)
    if run.topology.has_kube_vip and (run.created or not lab.is_ready(run.topology)):
        _load_kube_vip(run)
    playbook = Playbook(
        "create",
        run.state,
        limit=[node.machine for node in run.available.nodes],
        skip_tags=() if run.had_nodes else ("existing",),
    )
    # An edit that is kept may have broken a component without which the cluster can be ready.
    watched = COMPONENTS if overwrite_edits else API_COMPONENTS
    run.watch = CrashWatch(run.available, run.provider, watched)
    playbook.start(overwrite=overwrite_edits)
    try:
        if overlaps:
            prepare_nodes(run)
        # Import the Kubernetes client now, while this process has nothing else to do.
        importlib.import_module("labtool.clients.kube.readiness")

        with run.console.step("Run Ansible roles") as step, _stop_on_crash_loop(run, playbook):
            run.playbook = playbook.follow(step.update)
            step.update(f"{len(run.playbook.changed)} changed")
    except BaseException:
        playbook.stop()
        raise
    run.changed += len(run.playbook.changed)
    (run.state / "logs" / "tasks.json").write_text(json.dumps(run.playbook.seconds, indent=1))


def _load_kube_vip(run: Run) -> None:
    """Load kube-vip's image before the roles run, because the cluster starts only with it."""
    machines = [node.machine for node in run.available.cluster_nodes]
    with run.console.step("Start the container runtimes") as step:
        Playbook("containerd", run.state, limit=machines).start().follow(step.update)
    addon_change.distribute_artifacts(run.available, run.provider, run.console, [KUBE_VIP])


def _stop_on_crash_loop(run: Run, playbook: Playbook) -> AbstractContextManager[None]:
    if run.topology.configures_cluster and lab.is_ready(run.topology):
        # The roles' own waits detect it. An interrupted task would keep running on its node, and
        # interfere with restoring the previous settings.
        return nullcontext()
    return run.watch.during_playbook(playbook.stop)


def connect_to_cluster(run: Run) -> None:
    """Copy the CAs right after the `stock` role has run.

    Raises:
        LabtoolError: no control-plane node has intact CAs.
    """
    if not blank.connect(run.topology, run.provider):
        raise LabtoolError(
            f"failed to read the CAs of lab {run.topology.name} from its control-plane nodes",
            cause="a CA certificate or key in /etc/kubernetes/pki is missing or damaged",
            next_step=f"labtool status {run.topology.name}",
        )


def finish_repair(run: Run) -> None:
    if run.repair:
        run.changed += run.repair.after_roles()


def restart_for_new_keys(run: Run) -> None:
    if run.playbook.rekeyed:
        install.load_new_certificates(run.available, run.provider, run.console)


def load_addon_images(run: Run) -> None:
    # The containers of an interrupted rebuild exist, but may lack the images.
    if run.created or run.rebuilt.nodes:
        addon_change.distribute_artifacts(run.available, run.provider, run.console)


def load_images(run: Run) -> None:
    run.changed += image_load.preload(run.available, run.provider, run.console)


def publish_registry(run: Run) -> None:
    local_registry.restore(run.topology, run.console)


def wait_for_cluster(run: Run) -> None:
    """Wait until the cluster is ready, and record that the lab is complete."""
    power.wait_ready(run.available, run.console, _restarted_nodes(run), run.watch.check)
    if run.topology.stock:
        stock.wait_until_usable(run.topology, run.provider, run.console, run.watch.check)
    with run.console.step("Check that the components keep running", summary=False):
        run.watch.wait_until_settled(settings_changed=run.previous is not None)
    if run.new:
        power.record_boot(run.topology, run.provider)
    if run.new and run.topology.creates_cluster and not run.topology.pod_network:
        run.console.info(
            "The nodes stay NotReady until you install a CNI plugin (docs/labs/cni.md)."
        )
    guests.flush_disks(run.available.vm_nodes)  # the lab must survive a power loss from now on
    lab.mark_ready(run.topology)
    operations.finish(run.topology.name, OperationKind.REBUILD)


def _restarted_nodes(run: Run) -> Restarted:
    """Return the started and recreated nodes, for which the API still lists the old pods."""
    started = replace(run.started, nodes=run.started.nodes - set(run.lost))
    if not run.rebuilt.nodes:
        return started
    since = min(group.since for group in (started, run.rebuilt) if group.nodes)
    nodes = started.nodes | run.rebuilt.nodes
    return Restarted(nodes, since, wake=power.kubelet_restarter(run.available, run.provider))


def _node_settings_marker(topology: Topology) -> Path:
    return lab.state(topology) / "node-settings"


def has_node_settings(topology: Topology) -> bool:
    """Return whether lab.yaml has settings for nodes, or had some that are not removed yet."""
    return bool(topology.spec.nodes) or _node_settings_marker(topology).exists()


def apply_labels_and_taints(run: Run) -> None:
    topology = run.topology
    if absent := topology.spec.nodes.keys() - {n.name for n in topology.cluster_nodes}:
        run.console.warn(
            f"nodes: lab {topology.name} has no Kubernetes node {', '.join(sorted(absent))}; "
            "the settings apply when such a node is added"
        )
    _node_settings_marker(topology).touch()
    changed = labels_and_taints.apply(topology)
    if not topology.spec.nodes:
        _node_settings_marker(topology).unlink()
    if changed:
        run.changed += changed
        # A NoExecute taint evicts pods.
        power.wait_ready(run.available, run.console, None, run.watch.check)


def update_name_servers(run: Run) -> None:
    # This needs every node. If one is lost, the next `create` or `start` does it.
    if not run.lost:
        run.changed += name_servers.sync(run.topology, run.console)


def replace_lost_members(run: Run) -> None:
    rebuild.replace_lost_members(run.topology, run.provider, run.console, run.lost)


def install_addons(run: Run) -> None:
    run.topology, changed = addon_change.change(
        run.topology, run.provider, run.console, add=run.addons, add_own=run.own_addons
    )
    run.changed += changed
