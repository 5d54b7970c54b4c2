"""labtool delete: Delete a lab."""

from __future__ import annotations

import click

from labtool.cli.commands import _equivalents, _labs
from labtool.console import Console, summarize
from labtool.errors import UsageError
from labtool.model.state import lab
from labtool.operations import lifecycle, lookup
from labtool.operations.saves import catalog
from labtool.provision.providers import Provider
from labtool.training.scenarios import score_history


@click.command(
    epilog="""\b
Examples:
  labtool delete 3-master
  labtool delete 3-master --delete-saves   also if the lab was deleted before
  labtool delete --all --yes"""
)
@click.argument("name", metavar="[LAB]", required=False)
@click.option("-y", "--yes", is_flag=True, help="Skip confirmation.")
@click.option("--all", "everything", is_flag=True, help="Delete all your labs.")
@click.option("--others", is_flag=True, help="Allow deleting other users' labs.")
@click.option(
    "--keep-saves/--delete-saves", default=True,
    help="Keep (default) or delete the lab's saves and the etcd snapshots of its upgrades.",
)  # fmt: skip
@click.option("--forget", is_flag=True, help="Forget a lab whose SSH hosts no longer exist.")
@click.pass_obj
def command(  # noqa: PLR0913 - one per option
    console: Console,
    /,
    *,
    name: str | None,
    yes: bool,
    everything: bool,
    others: bool,
    forget: bool,
    keep_saves: bool,
) -> None:
    """Delete a lab's nodes, volumes, network, kubeconfig entry and state.

    SSH hosts are reset. The command also succeeds if the lab is incomplete or does not exist.
    """
    providers = lookup.all_providers()
    own_names = {*(n for p in providers for n in p.names()), *lab.directory_names()}
    names = _select_labs(providers, own_names, name, everything=everything, others=others)
    losing_saves = (
        [] if keep_saves else _labs_to_clear(names, own_names, name, everything=everything)
    )
    saves = [f"{n}/{save}" for n in losing_saves for save in _stored_files(n)]
    if not (names or saves):
        _report_nothing(console, name)
        return
    description = ", ".join(names)
    if saves:
        description = f"{description} and " if names else ""
        description += f"the saves and snapshots {', '.join(saves)}"
    console.confirm(f"Permanently delete {description}?", yes=yes)
    if yes and saves:
        console.info(f"Deleting {description}.")
    for lab_name in names:
        score_history.store_unfinished(lab_name, console)
        # Another user's Docker lab may have the same name as this user's SSH lab.
        lab_providers = [p for p in providers if others or lab_name not in p.other_users_labs()]
        lifecycle.delete(lab_name, lab_providers, console, forget=forget)
        if keep_saves and lab_name in own_names:
            _report_kept(console, lab_name)
    for lab_name in losing_saves:
        catalog.remove_all(lab_name)


def _labs_to_clear(
    selected: list[str], own_names: set[str], name: str | None, *, everything: bool
) -> list[str]:
    """Return the labs whose saves --delete-saves removes, including labs that no longer exist."""
    if everything:
        return sorted({*own_names, *catalog.labs(), *catalog.labs_with_snapshots()})
    if name and not selected:
        return [name] if name in {*catalog.labs(), *catalog.labs_with_snapshots()} else []
    # Another user may have taken the name of a lab whose saves this user has kept.
    return [lab_name for lab_name in selected if lab_name in own_names]


def _stored_files(name: str) -> list[str]:
    return [*catalog.names(name), *(file.name for file in catalog.snapshots(name))]


def _report_kept(console: Console, name: str) -> None:
    if kept := _stored_files(name):
        console.info(
            f"Kept the saves and snapshots of lab {name}: {summarize(kept)}. "
            f"next: labtool saves list {name}   or   labtool delete {name} --delete-saves"
        )


def _report_nothing(console: Console, name: str | None) -> None:
    subject = f"lab {name!r}" if name else "lab"
    console.info(f"There is no {subject}; nothing to delete.")
    if name and _stored_files(name):
        _report_kept(console, name)
    elif name and _equivalents.error(["delete", name]):
        console.warn(
            f"labtool delete takes a lab's name, without kind's word {name!r}. "
            "next: labtool list, then labtool delete LAB"
        )


def _select_labs(
    providers: list[Provider],
    own_names: set[str],
    name: str | None,
    *,
    everything: bool,
    others: bool,
) -> list[str]:
    """Return the names of the labs to delete.

    Raises:
        UsageError: the choice is ambiguous, or the lab belongs to another user.
    """
    foreign_owners = {
        n: owner
        for p in providers
        for n, (owner, _) in p.other_users_labs().items()
        if n not in own_names
    }
    deletable = sorted({*own_names, *foreign_owners} if others else own_names)
    if everything:
        return deletable
    if name is None:
        if len(own_names) <= 1:
            return sorted(own_names)
        # The other names may be only remnants. This raises if there are several labs.
        topology, _ = _labs.find(None)
        return [topology.name]
    if name in foreign_owners and not others:
        raise UsageError(
            f"lab {name} is {foreign_owners[name]}",
            next_step=f"to delete it anyway: labtool delete {name} --others",
        )
    return [name] if name in deletable else []
