"""Lists, in order, the steps of `labtool create` and of a `start` that recreates removed nodes.

The steps are data, so that `create --dry-run` can print the same list that `create` executes.
`steps.py` implements them; a `Run` is the state that they share during one command.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from labtool.model.state import lab, operations
from labtool.operations.lifecycle import steps
from labtool.operations.lifecycle.steps import Request, Run


@dataclass(frozen=True, slots=True)
class SequenceStep:
    """A named step.

    Attributes:
        applies: whether the step is part of a run. It reads only the plan and the state directory,
            so the steps can be listed without contacting a node.
    """

    name: str
    action: Callable[[Run], None]
    applies: Callable[[Request], bool] = lambda _: True


def execute(sequence: Iterable[SequenceStep], run: Run) -> None:
    for step in sequence:
        if step.applies(run):
            step.action(run)


def names(sequence: Iterable[SequenceStep], request: Request) -> tuple[str, ...]:
    return tuple(step.name for step in sequence if step.applies(request))


def _exists(run: Request) -> bool:
    return not run.new


def _has_cluster(run: Request) -> bool:
    """Return whether an earlier `create` completed, and etcd still has its data."""
    return lab.is_ready(run.topology)


def _has_images(run: Request) -> bool:
    return bool(run.topology.images)


_RECOVER = (
    SequenceStep("Restore the host's kernel settings", steps.restore_host_settings, _exists),
    SequenceStep("Remove the faults of an interrupted drill", steps.remove_drill_faults, _exists),
    SequenceStep(
        "Recreate outdated containers",
        partial(steps.migrate_containers, postpone_unmounts=True),
        _exists,
    ),
    SequenceStep(
        "Report interrupted operations",
        steps.report_interrupted_operations,
        lambda run: bool(operations.unfinished(run.topology.name)),
    ),
)
_FETCH = (
    SequenceStep("Fetch add-on images", steps.fetch_addon_images, lambda run: bool(run.addons)),
    SequenceStep("Pull images", steps.pull_images, lambda run: run.new and _has_images(run)),
)
_PREPARE = (
    SequenceStep("Check for existing nodes and etcd data", steps.find_removed_nodes),
    SequenceStep(
        "Build the CNI plugin's images if they cannot be pulled",
        steps.build_cni_images,
        lambda run: run.new,
    ),
    SequenceStep("Download or build the binaries", steps.prepare_provider),
    SequenceStep("Write the keys, kubeconfig and inventory", steps.write_state),
    SequenceStep(
        "Fetch the CNI plugin's CRDs", steps.fetch_cni_crds, lambda run: not _has_cluster(run)
    ),
    SequenceStep("Start stopped nodes", steps.start_nodes, _exists),
)
_REPAIR_AND_CONFIGURE = (
    SequenceStep("Find and repair manual changes", steps.begin_repair, _has_cluster),
    SequenceStep(
        "Prepare the nodes and run the Ansible roles",
        partial(steps.configure_nodes, overwrite_edits=True),
    ),
    SequenceStep("Register deleted Nodes again", steps.finish_repair, _exists),
)
_CONFIGURE_KEEPING_EDITS = (
    SequenceStep("Collect keys from the nodes", steps.collect_keys, _has_cluster),
    SequenceStep(
        "Recreate the nodes and run the Ansible roles",
        partial(steps.configure_nodes, overwrite_edits=False),
    ),
)
_FINISH = (
    SequenceStep(
        "Copy the CAs that kubeadm created",
        steps.connect_to_cluster,
        lambda run: run.topology.stock,
    ),
    SequenceStep(
        "Restart the components whose keys changed",
        steps.restart_for_new_keys,
        lambda run: _exists(run) and run.topology.owns_pki,
    ),
    SequenceStep(
        "Load add-on images", steps.load_addon_images, lambda run: bool(run.topology.addons)
    ),
    SequenceStep("Load images into the nodes", steps.load_images, _has_images),
    SequenceStep(
        "Publish the registry", steps.publish_registry, lambda run: bool(run.topology.registry)
    ),
    SequenceStep("Wait until the cluster is ready", steps.wait_for_cluster),
    SequenceStep(
        "Apply the nodes' labels and taints",
        steps.apply_labels_and_taints,
        lambda run: steps.has_node_settings(run.topology),
    ),
    SequenceStep("Apply the host's name servers", steps.update_name_servers),
)
_UNMOUNT = SequenceStep(
    "Recreate the containers that lose a mount",
    partial(steps.migrate_containers, postpone_unmounts=False),
    lambda run: _exists(run) and run.topology.has_containers,
)

CREATE = (*_RECOVER, *_FETCH, *_PREPARE, *_REPAIR_AND_CONFIGURE, *_FINISH, _UNMOUNT)
CREATE_NODES_ONLY = (
    *_RECOVER,
    *_PREPARE,
    _UNMOUNT,
    SequenceStep("Prepare the nodes", steps.prepare_nodes),
)
REBUILD = (*_PREPARE, *_CONFIGURE_KEEPING_EDITS, *_FINISH)
# These take the lab's lock themselves, so they run after a sequence has released it.
FOLLOW_UP = (
    SequenceStep("Replace etcd members that lost their data", steps.replace_lost_members, _exists),
    SequenceStep("Install add-ons", steps.install_addons, lambda run: bool(run.addons)),
)


def for_create(*, nodes_only: bool) -> tuple[tuple[SequenceStep, ...], tuple[SequenceStep, ...]]:
    """Return the steps of `create` that need the lab's lock, and those that follow them."""
    return (CREATE_NODES_ONLY, ()) if nodes_only else (CREATE, FOLLOW_UP)
