"""A save whose node image is gone and can't be made any more: its files over today's image.

What a machine's archive holds is the lab's: etcd's data, keys, manifests, the kubelet's state and
pods' volumes, logs, whatever its user changed. Only what refers to the old image stays behind:

- containerd's snapshots are links into it, and its database names them. Images that were pulled or
  loaded are whole, though, and are copied when the machine starts (templates/node_image,
  labtool-earlier-images), where pods also find the lab's own images under their names of then.
- With its database go the sandboxes of pods, and so the addresses that these held.
- Programs that an upgrade had put over the image's own.
"""

from __future__ import annotations

import tarfile
from pathlib import Path

from labtool.ansible import inventory
from labtool.ansible.playbook import Playbook
from labtool.artifacts import ensure_node_image, network_images, node_image_tag
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.host import engine
from labtool.kube import power
from labtool.plan.planning import upgraded
from labtool.plan.topology import Topology
from labtool.preflight import image_access
from labtool.saves.catalog import Save
from labtool.spec.versions import RELEASES, Versions, successor
from labtool.state import lab

# What an upgrade put on the machine, and the list of it (labtool.upgrade.node_binaries).
_UPGRADE = ("var/lib/labtool/programs", "var/lib/labtool/bundle")
_OF_THE_IMAGE = (
    *_UPGRADE,
    "var/lib/cni",
    "var/lib/containerd/io.containerd.snapshotter.v1.overlayfs",
)
_ASIDE = "--transform=s,^var/lib/containerd/,var/lib/containerd/earlier/,"


def images(save: Save, console: Console) -> dict[str, str]:
    """The node image for each machine: its own if it is there or can be made, else today's.

    Raises:
        LabtoolError: the minor of the save is no longer offered; says the way.
    """
    cni = save.topology.spec["cni"]
    missing = {image for image in save.images.values() if not engine.has_image(image)}
    if missing and image_access.builds(save.topology):
        # Of a pod network that labtool builds, node images have its images, and names by these.
        network_images.ensure(save.topology.versions, cni, console)
    # A lab that was upgraded lies over the image of the release that it was made with.
    mine = {node_image_tag(versions, cni): versions for versions in RELEASES.values()}
    # The build yields another image if it first replaces an outdated root file system.
    if missing <= mine.keys() and all(
        ensure_node_image(mine[image], console, cni) == image for image in sorted(missing)
    ):
        return save.images
    now = _successor(save)
    console.say(
        f"The node image of save {save.name} can no longer be built; restoring onto the current "
        f"{now.kubernetes} image (docs/saves.md)."
    )
    return dict.fromkeys(save.images, ensure_node_image(now, console, cni))


def _successor(save: Save) -> Versions:
    release = save.topology.versions.kubernetes
    if now := successor(save.topology.versions):
        return now
    raise LabtoolError(
        f"save {save.name} of lab {save.lab} uses Kubernetes {release}, and that minor version "
        "is no longer supported; nothing was changed",
        cause=f"supported versions: {', '.join(RELEASES)}",
        next_step=f"load it with labtool {save.labtool}, which created it, and run "
        f"labtool upgrade {save.lab}, then labtool save",
    )


def options(archive: Path) -> list[str]:
    """tar's options to unpack a machine's archive over another image than its own."""
    left = [*_OF_THE_IMAGE, *_programs(archive)]
    return ["--anchored", "--no-wildcards", *(f"--exclude={path}" for path in left), _ASIDE]


def _programs(archive: Path) -> list[str]:
    """The files that an upgrade brought, by its own list; none where there was no upgrade."""
    with tarfile.open(archive) as tar:
        try:
            listed = tar.extractfile(_UPGRADE[0])
        except KeyError:
            return []
        return listed.read().decode().splitlines() if listed else []


def bring_to_date(topology: Topology, console: Console) -> Topology:
    """Have a lab that serves say what it runs by now, as the roles write it for today's release.

    Files that its user changed stay as they are, as after any load.

    Raises:
        LabtoolError: a role failed; the lab is back all the same, and an upgrade completes it.
    """
    then = upgraded(topology, successor(topology.versions) or topology.versions)
    state = lab.state(then)
    inventory.write(then, state)
    try:
        with console.step(f"Run roles for {then.versions.kubernetes}") as step:
            done = Playbook("create", state).start(keep_changed=True).follow(step.update)
            step.update(f"{len(done.changed)} changed")
        power.wait_ready(then, console)
    except LabtoolError as error:
        release = then.versions.kubernetes
        error.next_step = (
            f"the lab is restored; finish with labtool upgrade {then.name} --to {release}"
        )
        raise
    lab.save(then)
    return then
