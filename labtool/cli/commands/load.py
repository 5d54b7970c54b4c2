"""labtool load: Restore a lab from a save.

A save is a named snapshot of a whole lab, created with `labtool save`.
"""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Sequence
from pathlib import Path

import click

from labtool.cli.commands import _consent, kubeconfig
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.kubeconfig import user_config
from labtool.model.state import lab
from labtool.operations.saves import catalog
from labtool.operations.saves.catalog import Save
lazy from labtool.operations.saves import archive, restore
lazy from labtool.training.scenarios import score_history

# No save has a tag, a registry or a directory in its name.
_IMAGE_OR_ARCHIVE = re.compile(r"[:/]|\.(tar(\.\w+)?|tgz)$")


@click.command(
    epilog="""\b
Examples:
  labtool load healthy
  labtool load 3-master healthy --quick --yes
  labtool load --from 3-master.labtool    a file from labtool saves export"""
)
@click.argument("args", nargs=-1, metavar="[LAB] NAME")
@click.option("--from", "file", type=click.Path(path_type=Path), help="Load an exported save.")
@click.option("--quick", is_flag=True, help="Revert the running nodes if possible.")
@click.option("-y", "--yes", is_flag=True, help="Skip confirmation.")
@click.option("--no-kubeconfig", is_flag=True, help="Do not modify your kubeconfig.")
@click.pass_obj
def command(  # noqa: PLR0913 - one for each option
    console: Console,
    args: tuple[str, ...],
    *,
    file: Path | None,
    quick: bool,
    yes: bool,
    no_kubeconfig: bool,
) -> None:
    """Restore a lab from a save and discard all later changes.

    Waits for the cluster if it was ready when saved. Nodes that were stopped stay stopped. Run an
    interrupted command again to resume it. To load a container image, use `labtool image load`.
    """
    started = time.monotonic()
    if file:
        if args:
            raise UsageError(
                "specify a name or --from FILE, not both", next_step=f"labtool load --from {file}"
            )
        save = archive.import_save(file, console)
    else:
        save = _find_save_or_suggest_image_load(args)
        save.show_host_paths(console.warn)
    confirm_code(save, console, yes=yes)
    if not yes and lab.state(save.topology).exists():
        question = f"Discard the current state of lab {save.lab}?"
        if catalog.has_outlived(save.lab, save.name):
            question = f"Save {save.name} is from a deleted lab of the same name. {question}"
        console.confirm(question)
    score_history.store_unfinished(save.lab, console)
    loaded = restore.load(save, console, quick=quick)
    topology = loaded.topology
    if not no_kubeconfig:
        lab_kubeconfig = lab.published_kubeconfig(topology)
        context = topology.context
        if not user_config.refresh(lab_kubeconfig, context):
            kubeconfig.merge(console, lab_kubeconfig, context)
    when = f"as of {save.made[:19].replace('T', ' ')} UTC"
    elapsed = f"{time.monotonic() - started:.1f} s"
    console.info(f"Restored lab {save.lab} from save {save.name}, {when} ({elapsed}).")
    if loaded.waited:
        console.info(f"next: labtool kubectl {save.lab} -- get nodes")
    else:
        console.info(f"Not ready when the lab was saved: {'; '.join(save.lacks)}.")
        console.info(f"next: labtool status {save.lab}")


def _find_save_or_suggest_image_load(args: Sequence[str]) -> Save:
    """Like `find_save`, but the error also helps a user who means `kind load`."""
    try:
        return find_save(args)
    except UsageError as error:
        if not args:
            raise
        image_load = f"labtool image load {shlex.join(args)}"
        if args[-1].endswith(".labtool"):
            error.next_step = f"labtool load --from {shlex.quote(args[-1])}"
        elif _IMAGE_OR_ARCHIVE.search(args[-1]):
            raise UsageError(
                f"{args[-1]} is not a save; labtool load restores a whole lab, and loads no images",
                cause="To load an exported save, use labtool load --from FILE.",
                next_step=image_load,
            ) from error
        elif not any(args[-1] in catalog.names(name) for name in catalog.labs()):
            error.cause = f"To load a container image instead, use {image_load}"
        raise


def confirm_code(save: Save, console: Console, *, yes: bool) -> None:
    """Ask before an imported save selects a directory of this host as its overrides."""
    if save.is_imported:
        _consent.ask(console, _consent.new_code(save.topology.spec.as_dict()).values(), yes=yes)


def _is_superseded(name: str) -> bool:
    """Return whether a lab was deleted, and the user has other labs now."""
    existing = lab.directory_names()
    is_deleted = any(catalog.has_outlived(name, save) for save in catalog.names(name))
    return is_deleted and bool(existing) and name not in existing


def find_save(args: Sequence[str]) -> Save:
    """Return the save that `[LAB] NAME` selects.

    LAB is optional if only one lab has saves. A deleted lab counts only while no lab exists.

    Raises:
        UsageError: the save does not exist, or the choice is ambiguous.
    """
    labs = catalog.labs()
    if not labs:
        raise UsageError("no saves found", next_step="labtool save NAME")
    candidates = [name for name in labs if not _is_superseded(name)]
    match tuple(args):
        case (lab_name, name):
            return catalog.find(lab_name, name)
        case (name,) if len(candidates) == 1:
            return catalog.find(candidates[0], name)
        case (_,):
            raise UsageError(
                f"specify a lab; these labs have saves: {', '.join(labs)}",
                next_step=f"labtool load LAB {shlex.quote(args[0])}",
            )
        case _:
            raise UsageError("expected one save name", next_step="labtool saves list")
