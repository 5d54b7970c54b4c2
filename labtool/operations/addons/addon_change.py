"""Installs and removes add-ons on a running lab, and copies their images to its nodes."""

from __future__ import annotations

import re
import shutil
from collections.abc import Collection, Sequence
from dataclasses import replace
from pathlib import Path

from labtool import parallel, paths
from labtool.clients.kube import readiness
from labtool.clients.kube.node_kubectl import kubectl
from labtool.console import Console, Step, summarize
from labtool.errors import LabtoolError, UsageError
from labtool.model import render
from labtool.model.plan.addons import ADD_ONS, KUBE_VIP, REGISTRY, AddOn
from labtool.model.plan.node import Node
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology
from labtool.model.spec import addon_names
from labtool.model.spec.addon_directory import OwnAddOn
from labtool.model.state import lab, operations
from labtool.operations import image_load
from labtool.operations.addons import cloud_nodes, local_registry, own_addons
from labtool.operations.reproduce import record
from labtool.provision.ansible import inventory
from labtool.provision.ansible.playbook import Playbook
from labtool.provision.artifacts.addons import addon_images, addon_packages
from labtool.provision.providers import Provider, binaries, host_ports, require_running
from labtool.verify.resources.objects import agnhost

_MANIFEST_DIR = "/etc/kubernetes/addons"
_DELETE_SECONDS = 60
# The file in the state directory that lists interrupted installations.
_INTERRUPTED_FILE = "addons-begun"
# `kubectl get` errors for a kind whose CRD an interrupted command removed or never created.
_UNKNOWN_KIND = re.compile(r" doesn't have a resource type |could not find the requested resource$")
# Harmless `kubectl delete` output. If a CRD is missing, its objects were deleted with it.
_ALREADY_DELETED = re.compile(
    r" deleted( from .*)?$|: no matches for kind |^ensure CRDs are installed first$"
)


def change(  # noqa: PLR0913 - two are for the user's own add-ons
    topology: Topology,
    provider: Provider,
    console: Console,
    add: Collection[str] = (),
    remove: Collection[str] = (),
    *,
    add_own: Collection[OwnAddOn] = (),
    remove_own: Collection[str] = (),
    yes: bool = False,
) -> tuple[Topology, int]:
    """Install and remove add-ons, and leave the others as they are.

    Args:
        topology: the lab.
        provider: runs commands on its nodes.
        console: reports progress.
        add: the built-in add-ons to install, unless the lab has them.
        remove: those to remove, if the lab has them or their installation was interrupted.
        add_own: the user's own add-ons to install or update. They may use the built-in ones.
        remove_own: the names of those to remove.
        yes: delete the registry's images without asking.

    Returns:
        The updated lab, and the number of add-ons installed or removed.

    Raises:
        LabtoolError: a node is stopped, or an add-on could not be built, installed or removed.
            Running the same command again resumes.
    """
    with operations.lock(topology.name):
        current = lab.current(topology)
        installed = {addon.name for addon in current.addons}
        unwanted = (installed | _interrupted(current)).intersection(remove)
        removed = [addon for name, addon in ADD_ONS.items() if name in unwanted]
        new = [addon for name, addon in ADD_ONS.items() if name in add and name not in installed]
        _require_supported(current, new)
        require_same_endpoint(current, (*new, *removed))
        if removed or new or add_own or remove_own:
            require_running(current, provider, [node.name for node in current.cluster_nodes])
            _confirm_deleted_images(current, provider, console, removed, yes=yes)
        for name in remove_own:
            current = own_addons.remove(current, provider, console, name)
        for add_on in removed:
            _check_unused(current, provider, add_on)
        for add_on in removed:
            current = _remove(current, provider, console, add_on)
        if new:
            current = _install(current, provider, console, new)

        count = len(removed) + len(new) + len(remove_own)
        for own in add_own:
            current, is_changed = own_addons.install(current, provider, console, own)
            if is_changed:
                count += 1

        if _includes_exam_preset(add) and current.lacks_exam_images:
            current = _preload_exam_images(current, provider, console)
            if current.exam_images:
                count += 1
    return current, count


def _includes_exam_preset(names: Collection[str]) -> bool:
    """Return whether the names include all add-ons of a preset for a certification exam."""
    return any(set(preset).issubset(names) for preset in addon_names.presets().values())


def require_same_endpoint(topology: Topology, changed: Collection[AddOn]) -> None:
    """Raise UsageError if installing or removing these add-ons would move the API's address."""
    if KUBE_VIP in changed:
        option = "" if topology.has_kube_vip else f" --addon {KUBE_VIP.name}"
        raise UsageError(
            f"cannot {'remove' if topology.has_kube_vip else 'add'} kube-vip: the API endpoint "
            f"of lab {topology.name} is fixed",
            next_step=f"labtool create {topology.spec.topology} --name another{option}",
        )


def _require_supported(topology: Topology, add_ons: Sequence[AddOn]) -> None:
    for add_on in add_ons:
        if not topology.owns_nodes and (error := addon_names.ssh_error(add_on.name)):
            raise UsageError(error)
    if any(addon.cloud_provider for addon in add_ons):
        topology.require("cloud provider")


def _preload_exam_images(topology: Topology, provider: Provider, console: Console) -> Topology:
    """Preload the images that candidates use for test pods, or else name a substitute."""
    try:
        image_load.preload(replace(topology, exam_images=True), provider, console)
    except LabtoolError as error:
        console.warn(
            f"nginx and busybox are not preloaded: {error.what}. For a test pod, use "
            f"{agnhost(topology)}, which has sh, curl, nc and dig"
        )
        return topology
    with console.step("Make nginx and busybox available offline") as step:
        return own_addons.save(topology, step, exam_images=True)


def _interrupted(topology: Topology) -> set[str]:
    """Return the add-ons whose installation was interrupted and may have left objects."""
    file = lab.state(topology) / _INTERRUPTED_FILE
    return {*file.read_text(encoding="ascii").split()} if file.exists() else set()


def _record_interrupted(topology: Topology, names: Collection[str]) -> None:
    file = lab.state(topology) / _INTERRUPTED_FILE
    if names:
        paths.write_private(file, " ".join(sorted(names)).encode(), durable=True)
    else:
        file.unlink(missing_ok=True)


def _remove(topology: Topology, provider: Provider, console: Console, add_on: AddOn) -> Topology:
    """Remove a fully or partly installed add-on, and return the lab without it."""
    others = {addon.name for addon in topology.addons} - {add_on.name}
    with_add_on = with_addons(topology, {*others, add_on.name})
    with console.step(f"Remove add-on {add_on.name}") as step:
        # Deletion needs the manifests, so restore any that the user has removed.
        _deploy(with_add_on, step, skip_tags=("apply",))
        _delete(with_add_on, provider, add_on)
        without = with_addons(with_add_on, others)
        _deploy(without, step)
        if add_on.cloud_provider:
            cloud_nodes.release(without, provider, step)
        if add_on is REGISTRY:
            local_registry.remove(without, provider, step)
        _clean_nodes(with_add_on, provider, add_on)
        # Save last, so that the same command resumes an interrupted removal.
        lab.save(without)
        record.update_after_change(without)
        _record_interrupted(without, _interrupted(without) - {add_on.name})
        shutil.rmtree(_crd_dir(with_add_on, add_on), ignore_errors=True)
        step.update("")
    return without


def _install(
    topology: Topology, provider: Provider, console: Console, new: Sequence[AddOn]
) -> Topology:
    """Install add-ons, then wait for all of them together, since pod startup dominates."""
    host_ports.require_free(topology, provider, new)
    current = topology
    # Install slow add-ons first, so that their pods start while other images are loaded.
    slow = [addon for addon in new if addon.slow]
    fast = [addon for addon in new if not addon.slow]
    for batch in filter(None, (slow, fast)):
        distribute_artifacts(current, provider, console, batch)
        for add_on in batch:
            _store_crds(current, add_on)
        with console.step(f"Install {', '.join(addon.name for addon in batch)}") as step:
            names = {addon.name for addon in batch}
            current = with_addons(current, {*names, *(addon.name for addon in current.addons)})
            # They count as interrupted until the lab is saved, so that `remove` can clean up.
            _record_interrupted(current, _interrupted(current) | names)
            if REGISTRY in batch:
                current = local_registry.publish(current)
            _deploy(current, step)
            if REGISTRY in batch:
                local_registry.configure_nodes(current, step)
            if any(addon.cloud_provider for addon in batch):
                cloud_nodes.initialize(current, provider, step)
            lab.save(current)
            record.update_after_change(current)
            _record_interrupted(current, _interrupted(current) - names)
            step.update(f"push images to {current.registry}" if REGISTRY in batch else "")
    with console.step("Add-ons ready") as step:
        readiness.wait_ready(current, step.update)
        step.update("")
    return current


def distribute_artifacts(
    topology: Topology, provider: Provider, console: Console, add_ons: Collection[AddOn] = ()
) -> None:
    """Copy the add-ons' images and programs to every node; by default, those of all add-ons."""
    for add_on in add_ons or topology.addons:
        if add_on.binaries or add_on.packaged:
            _install_programs(topology, provider, console, add_on)
        if not addon_images.has_archive(add_on):
            continue
        archive = addon_images.ensure(add_on, console)
        with console.step(f"Load images for add-on {add_on.name}") as step:
            loaded = image_load.load(topology, provider, archive, step.update)
            step.update(f"on {', '.join(loaded)}" if loaded else "already present")


def _crd_dir(topology: Topology, add_on: AddOn) -> Path:
    return lab.state(topology) / render.STATE_TEMPLATES / f"addons{_MANIFEST_DIR}" / add_on.name


def _store_crds(topology: Topology, add_on: AddOn) -> None:
    """Copy the add-on's CRDs into the lab's state, so that later commands need no cache."""
    for file in addon_images.crd_files(add_on):
        shutil.copy(file, paths.private_dir(_crd_dir(topology, add_on)))


def _install_programs(
    topology: Topology, provider: Provider, console: Console, add_on: AddOn
) -> None:
    """Install an add-on's binaries and its Debian package on the nodes that lack them."""
    package = f"labtool-{add_on.name}"
    nodes = topology.cluster_nodes
    files = addon_images.ensure_binaries(add_on, console) if add_on.binaries else []
    lacking = []
    if add_on.packaged:
        lacking = [n for n in nodes if not binaries.has_package(provider, topology, n, package)]
    cached = addon_images.ensure(add_on, console) if lacking else None

    def install_on(node: Node) -> None:
        shell = f"labtool shell {topology.name} {node.name} --"
        if files and not binaries.are_installed(provider, topology, node, files):
            for file in files:
                result = binaries.install(provider, topology, node, file)
                result.require(
                    f"failed to install {file.name} on {node.name}", f"{shell} df -h /usr/local"
                )
        if cached and node in lacking:
            archive = cached.with_name(addon_packages.ARCHIVE)
            result = binaries.install_package(provider, topology, node, archive, package)
            result.require(
                f"failed to install the packages of add-on {add_on.name} on {node.name}",
                f"{shell} apt-get install -f",
            )

    with console.step(f"Install programs for add-on {add_on.name}") as step:
        parallel.each(install_on, nodes)
        step.update(", ".join((*add_on.binaries, *add_on.packaged)))


def _deploy(topology: Topology, step: Step, skip_tags: Sequence[str] = ()) -> None:
    """Sync the add-on manifests to the first control-plane node, and apply them."""
    state = lab.state(topology)
    inventory.write(topology, state)
    Playbook("addons", state, skip_tags=skip_tags).start().follow(step.update)


def _confirm_deleted_images(
    topology: Topology, provider: Provider, console: Console, removed: Sequence[AddOn], *, yes: bool
) -> None:
    if REGISTRY in removed and (images := local_registry.repositories(topology, provider)):
        question = f"Remove the registry, and delete its images ({summarize(images)})?"
        console.confirm(question, yes=yes)


def _check_unused(topology: Topology, provider: Provider, add_on: AddOn) -> None:
    """Reject the removal of an add-on if it would delete or orphan the user's objects."""
    if not add_on.used_by:
        return
    code, output = kubectl(topology, provider, "get", *add_on.used_by)
    if code and _all_lines_match(_UNKNOWN_KIND, output):
        return
    if code:
        raise LabtoolError(
            f"failed to check whether add-on {add_on.name} is in use",
            cause=output[-2000:],
            next_step=f"labtool verify {topology.name}, then retry",
        )
    if output:
        raise LabtoolError(
            f"add-on {add_on.name} is in use; removing it would delete or orphan these objects",
            cause=output[-2000:],
            next_step="delete the listed objects, then labtool addon remove "
            f"{topology.name} {add_on.name}",
        )


def _all_lines_match(expected: re.Pattern[str], output: str) -> bool:
    """Return whether the output is not empty and every line matches the pattern."""
    return bool(output) and all(expected.search(line) for line in output.splitlines())


def _delete(topology: Topology, provider: Provider, add_on: AddOn) -> None:
    """Delete an add-on's objects, using the manifests that created them."""
    if not (add_on.directory / "manifests").is_dir():
        return
    args = ("delete", "-R", "-f", f"{_MANIFEST_DIR}/{add_on.name}", "--ignore-not-found")
    timeout = f"--timeout={_DELETE_SECONDS * topology.patience}s"
    code, output = kubectl(topology, provider, *args, timeout)
    if code and not _all_lines_match(_ALREADY_DELETED, output):
        raise LabtoolError(
            f"the objects of add-on {add_on.name} could not be deleted",
            cause=output[-2000:],
            next_step=f"labtool verify {topology.name}, then retry",
        )


def _clean_nodes(topology: Topology, provider: Provider, add_on: AddOn) -> None:
    """Remove the add-on's empty directories, programs and unused images from the nodes."""
    provider.execute(topology, topology.masters[0], ["rmdir", f"{_MANIFEST_DIR}/{add_on.name}"])
    for node in topology.cluster_nodes:
        if add_on.images:
            provider.execute(topology, node, ["crictl", "rmi", *add_on.images.values()])
        if add_on.directories:
            provider.execute(topology, node, ["rmdir", *add_on.directories])
        if add_on.binaries:
            binaries.remove(provider, topology, node, add_on.binaries)
        if add_on.packaged:
            binaries.remove_package(provider, topology, node, f"labtool-{add_on.name}")
