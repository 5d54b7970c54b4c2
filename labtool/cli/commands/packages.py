"""labtool packages: Offer another Kubernetes version to apt on the nodes."""

from __future__ import annotations

import click

from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.spec.versions import RELEASES, resolve
from labtool.model.state import operations
from labtool.provision.artifacts import patch_releases
lazy from labtool.operations.upgrade import packages


@click.group()
def command() -> None:
    """Manage the nodes' offline apt repository of kubeadm, kubectl and kubelet."""


@command.command(
    epilog="\b\nExamples:\n  labtool packages add 1.37\n  labtool packages add 3-master v1.37.3"
)
@click.argument("args", nargs=-1, metavar="[LAB] VERSION")
@click.pass_obj
def add(console: Console, args: tuple[str, ...]) -> None:
    """Add a version's packages and images, for a manual `kubeadm upgrade`.

    Nothing is installed or restarted. See docs/learn/kubeadm.md.
    """
    topology, provider, rest = _labs.split_lab(
        args, "labtool packages add LAB VERSION", only_one="version"
    )
    version = rest[0] if rest else ""
    release = resolve(version.lower())
    if release is None:
        raise UsageError(
            f"unsupported Kubernetes version {version!r}" if rest else "missing Kubernetes version",
            next_step=f"use one of: {', '.join(RELEASES)}",
        )
    versions = patch_releases.choose(release, console)
    with operations.lock(topology.name):
        packages.add(topology, provider, console, versions)
    number = versions.kubernetes.removeprefix("v")
    console.info(f"next, on a node: apt-get install -y kubeadm='{number}-*'")
