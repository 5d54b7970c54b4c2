"""labtool bundle: Pack binaries, images and saves for offline use."""

from __future__ import annotations

from pathlib import Path

import click

from labtool.artifacts import missing_parts
from labtool.commands.load import wanted
from labtool.console import Console
from labtool.errors import UsageError
from labtool.spec.versions import DEFAULT, RELEASES, resolve


@click.group()
def command() -> None:
    """Pack binaries, images and saves into one file for offline use.

    The contents are verified by digest. The target host needs only labtool and Docker.
    """


@command.command(
    epilog="""\b
Examples:
  labtool bundle create class.bundle
  labtool bundle create class.bundle --save 3-master/begin --save 3-master/broken"""
)
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--save", "saves", multiple=True, metavar="[LAB/]NAME", help="Include a save.")
@click.option(
    "--kubernetes", default=DEFAULT, show_default=True, metavar="V", help="Kubernetes version."
)
@click.option("--replace", is_flag=True, help="Overwrite the file.")
@click.pass_obj
def create(
    console: Console, file: Path, saves: tuple[str, ...], kubernetes: str, *, replace: bool
) -> None:
    """Write the binaries, node image and saves to FILE."""
    from labtool.saves import offline_bundle  # noqa: PLC0415 - the engine's SDK, only here

    release = resolve(kubernetes)
    if release is None:
        raise UsageError(
            f"unsupported version: --kubernetes {kubernetes}",
            next_step=f"use one of: {', '.join(RELEASES)}",
        )
    chosen = [wanted(name.split("/")) for name in saves]
    made = offline_bundle.create(file, RELEASES[release], chosen, console, replace=replace)
    console.say(
        f"{file}: {file.stat().st_size / 1e6:.0f} MB, unpacked {made.size / 1e6:.0f} MB; "
        f"Kubernetes {release} and {len(chosen)} saves"
    )
    console.say(f"next, on the target host: labtool bundle load {file.name}")


@command.command(epilog="\b\nExamples:\n  labtool bundle load class.bundle")
@click.argument("file", type=click.Path(path_type=Path))
@click.pass_obj
def load(console: Console, file: Path) -> None:
    """Import the bundle in FILE so that labs can be created offline."""
    from labtool.saves import offline_bundle  # noqa: PLC0415 - as above

    found = offline_bundle.load(file, console)
    own = RELEASES.get(found.kubernetes)
    whole = missing_parts.rootfs_entry().present
    if own is None or missing_parts.missing_parts(own) or not whole:
        console.warn(
            f"this bundle was created by labtool {found.labtool} and lacks artifacts that this "
            "version needs. To work offline, use the same version on both hosts"
        )
    console.say(f"next: labtool create --kubernetes {found.kubernetes}   or   labtool saves list")
