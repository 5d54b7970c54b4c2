"""labtool node: Add, remove or replace a node."""

from __future__ import annotations

import time
from functools import partial

import click

from labtool.cli.commands import _labs
from labtool.clients.kube import manual_upgrade
from labtool.clients.kube.drain import DRAIN_SECONDS, DrainOptions
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.components import Role
from labtool.model.plan.topology import Topology
from labtool.model.spec import group_roles
from labtool.provision.providers import Provider
lazy from labtool.operations.nodes import journal
lazy from labtool.operations.nodes.add import add
lazy from labtool.operations.nodes.change import ChangeContext
lazy from labtool.operations.nodes.remove import remove, replace

_ROLES = {"control-plane": Role.MASTER, "worker": Role.WORKER, "etcd": Role.ETCD}
SYNC_SECONDS = 180.0
_timeout_option = partial(
    click.option, "--timeout", show_default=True, type=click.FloatRange(min=0, min_open=True)
)


@click.group()
def command() -> None:
    """Add, remove or replace a node in a running lab.

    Concurrent commands run one after another. Run an interrupted command again to resume it.
    """


@command.command(
    "add",
    epilog="""\b
Examples:
  labtool node add worker
  labtool node add worker --name gpu
  labtool node add 3-master control-plane
  labtool node add control-plane --count 2   from three control-plane nodes to five
  labtool node add 3-master-3-etcd etcd""",
)
@click.argument("args", metavar="[LAB] control-plane|worker|etcd", nargs=-1)
@click.option(
    "--count", type=click.IntRange(min=1), help="Nodes to add (default: 1, or one for each --name)."
)
@click.option("--name", "names", multiple=True, help="Name of a new node (repeatable).")
@_timeout_option(default=SYNC_SECONDS, help="Seconds to wait for a new etcd member to catch up.")
@click.pass_obj
def add_command(
    console: Console,
    args: tuple[str, ...],
    count: int | None,
    names: tuple[str, ...],
    timeout: float,
) -> None:
    """Add a node and wait until it is ready.

    A new etcd member joins as a learner and is promoted once it has caught up. Load balancers and
    certificates are updated, as are the API servers' endpoints if etcd is external. The role
    master is a synonym of control-plane.
    """
    topology, provider, role_name = _parse_args(args, "labtool node add LAB worker")
    role = _parse_role(role_name)
    if names and count not in {None, len(names)}:
        raise UsageError(
            f"--count {count} does not match the number of names, which is {len(names)}",
            next_step="repeat --name for each new node, and omit --count",
        )
    started = time.monotonic()
    manual_upgrade.require_recorded(topology, provider)
    context = ChangeContext(provider, console, timeout)
    nodes = add(topology, context, role, count or len(names) or 1, names)
    _report(console, topology, f"{', '.join(n.name for n in nodes)} added", started)


@command.command(
    "remove",
    epilog="""\b
Examples:
  labtool node remove w1
  labtool node remove 3-master m3 --yes
  labtool node remove w1 --timeout 600    wait longer for PodDisruptionBudgets""",
)
@click.argument("args", metavar="[LAB] NODE", nargs=-1)
@click.option("-y", "--yes", is_flag=True, help="Skip confirmation.")
@_timeout_option(default=DRAIN_SECONDS, help="Seconds to wait for the node to drain.")
@click.option("--force", is_flag=True, help="Also evict pods that have no controller.")
@click.pass_obj
def remove_command(
    console: Console, /, *, args: tuple[str, ...], yes: bool, timeout: float, force: bool
) -> None:
    """Drain a node, and delete it with its etcd member and volumes.

    Respects PodDisruptionBudgets. Fails if etcd would lose quorum or no control-plane node would
    remain. Also reverts an interrupted `node add`.
    """
    topology, provider, name = _parse_args(args, "labtool node remove LAB NODE")
    question = f"Remove {name} from lab {topology.name}, and delete {_data_of(topology, name)}?"
    console.confirm(question, yes=yes)
    started = time.monotonic()
    draining = DrainOptions(f"labtool node remove {topology.name} {name}", timeout, force)
    manual_upgrade.require_recorded(topology, provider)
    removed = remove(topology, ChangeContext(provider, console), name, draining)
    _report(console, topology, f"{', '.join(n.name for n in removed)} removed", started)


@command.command(
    "replace",
    epilog="""\b
Examples:
  labtool node replace m2
  labtool node replace 3-master m2 --yes""",
)
@click.argument("args", metavar="[LAB] NODE", nargs=-1)
@click.option("-y", "--yes", is_flag=True, help="Skip confirmation.")
@_timeout_option(
    default=SYNC_SECONDS,
    help="Seconds to wait for the drain and for the new etcd member to catch up.",
)
@click.option("--force", is_flag=True, help="Also evict pods that have no controller.")
@click.pass_obj
def replace_command(
    console: Console, /, *, args: tuple[str, ...], yes: bool, timeout: float, force: bool
) -> None:
    """Replace a node with a new one of the same name and IP address.

    The old node may be down. Its etcd member is removed first. The new member joins as a learner
    with new keys and an empty data directory.
    """
    topology, provider, name = _parse_args(args, "labtool node replace LAB NODE")
    question = f"Replace {name} in lab {topology.name} and delete {_data_of(topology, name)}?"
    console.confirm(question, yes=yes)
    started = time.monotonic()
    context = ChangeContext(provider, console, timeout)
    draining = DrainOptions(f"labtool node replace {topology.name} {name}", timeout, force)
    node = replace(topology, context, name, draining)
    _report(console, topology, f"{node.name} replaced", started)


def _data_of(topology: Topology, name: str) -> str:
    """Describe a node's data, including what add-ons store only there."""
    stored = ["its local volumes"] if "storage" in topology.addon_names else []
    if topology.registry and name == topology.masters[0].name:
        stored.append("the registry's images")
    return "all its data" + (f", including {' and '.join(stored)}" if stored else "")


def _parse_role(name: str) -> Role:
    """Return the role with this name, in any spelling that `create --group` accepts."""
    try:
        return _ROLES[group_roles.parse(name)]
    except (KeyError, ValueError) as error:
        raise UsageError(
            f"unknown role {name!r}; available roles: {', '.join(_ROLES)}",
            next_step="labtool node add worker",
        ) from error


def _parse_args(args: tuple[str, ...], usage: str) -> tuple[Topology, Provider, str]:
    """Return the lab, its provider and the single remaining argument: a role or a node's name."""
    noun = "role" if "add" in usage else "node"
    topology, provider, rest = _labs.split_lab(args, usage, only_one=noun)
    if not rest:
        raise UsageError(f"expected one {noun}", next_step=usage)
    return topology, provider, journal.with_pending_nodes(topology).node_name(rest[0])


def _report(console: Console, topology: Topology, outcome: str, started: float) -> None:
    console.info(f"Lab {topology.name}: {outcome} ({time.monotonic() - started:.1f} s).")
    console.info(f"next: labtool verify {topology.name}")
