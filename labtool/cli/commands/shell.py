"""labtool shell: Open a shell or run a command on a node."""

from __future__ import annotations

import os
import sys

import click

from labtool.cli.commands._empty_values import require_name
from labtool.clients.nodes.terminal import LOGIN_SHELL
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations import lookup
from labtool.provision import providers
from labtool.provision.providers import guests

# Runs the command on the node. It falls back to admin.conf, because SSH hosts and nodes of older
# labs have no ~/.kube/config. As with ssh, a single argument that is not an executable is run as a
# shell command line.
_RUN = """
[ -e ~/.kube/config ] || [ ! -e /etc/kubernetes/admin.conf ] ||
  export KUBECONFIG=/etc/kubernetes/admin.conf
[ $# != 1 ] || [ -x "$1" ] || exec bash -c "$1"
exec "$@"
"""


@click.command(
    context_settings={"ignore_unknown_options": True},
    epilog="""\b
Examples:
  labtool shell m1
  labtool shell 3-master m2
  labtool shell m1 -- kubectl get nodes
  labtool shell e1 --console
  labtool shell m1 'crictl ps | grep etcd'""",
)
@click.argument("args", nargs=-1, type=click.UNPROCESSED, metavar="[LAB] NODE [-- COMMAND]")
@click.option("--console", "serial", is_flag=True, help="Attach to the serial console of a VM.")
@click.pass_obj
def command(console: Console, /, args: tuple[str, ...], *, serial: bool) -> None:
    """Open a root shell or run a command on a node.

    kubectl, kubeadm, crictl, etcdctl and ctr are installed.
    """
    name, node_name, rest = _split(list(args))
    topology = lab.find(name)
    node = topology.node(node_name)
    terminal = sys.stdin.isatty() and sys.stdout.isatty()
    login = LOGIN_SHELL if terminal else ("bash", "-l")
    node_command = ["sh", "-c", _RUN, node.name, *(rest or login)]
    provider = lookup.provider_for(topology)
    if serial:
        _require_console(topology, node, has_command=bool(rest), terminal=terminal)
        providers.require_running(topology, provider, [node.name])
        console.info(f"Serial console of {node.name}. Press Enter for a shell, or Ctrl-] to exit.")
        argv = guests.console_command(node)
    else:
        argv = provider.argv(topology, node, node_command, terminal=terminal)
    sys.stdout.flush()
    os.execvp(argv[0], argv)  # noqa: S606 - replaces this process on purpose


def _require_console(topology: Topology, node: Node, *, has_command: bool, terminal: bool) -> None:
    shell = f"labtool shell {topology.name} {node.name}"
    if not topology.capabilities(node).virtual_hardware:
        raise UsageError(f"{node.name} is not a VM, so it has no serial console", next_step=shell)
    if has_command:
        raise UsageError("--console takes no command", next_step=f"{shell} -- COMMAND")
    if not terminal:
        raise UsageError(
            "--console requires a terminal",
            next_step=f"to read the console log: docker logs {node.machine}",
        )


def _split(args: list[str]) -> tuple[str | None, str, list[str]]:
    """Return the lab name, the node name and the command.

    click drops the first `--`, so this looks for it in sys.argv.
    """
    after = sys.argv[sys.argv.index("--") + 1 :] if "--" in sys.argv else []
    before = args[: len(args) - len(after)]
    require_name(before[:2])
    if not before:
        raise UsageError("missing node name", next_step="labtool shell m1")
    labs = lab.known()
    nodes = {name for topology in labs for n in topology.nodes for name in (n.name, n.machine)}
    nodes |= {default for topology in labs for default in topology.node_names}
    # The first of several arguments is a lab, unless it names a node and no lab.
    is_lab = before[0] in {topology.name for topology in labs}
    has_lab = len(before) > 1 and (is_lab or before[0] not in nodes)
    name = before.pop(0) if has_lab else None
    node, *command_start = before
    # After the start of a command, as in `kubectl exec web -- ls`, the dashes are part of it.
    dashes = ["--"] if command_start and after else []
    return name, node, [*command_start, *dashes, *after]
