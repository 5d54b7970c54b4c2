"""Joins the commands of each stage into a step, and formats the steps for the user's shell.

Each step is a here-document for `bash -e` on its node, and runs only if the previous one succeeded.
The user's shell expands nothing in it, and stays open if it fails.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Protocol, runtime_checkable

from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.plans.actions import Action, ApiAction
from labtool.diagnosis.plans.model import NoRepairError
from labtool.diagnosis.plans.plan import Plan, Stage
from labtool.diagnosis.render.shell import firewall, kubectl, planned, waits  # noqa: F401 - they register commands
from labtool.diagnosis.render.shell.on_node import commands
from labtool.diagnosis.render.shell.words import BACKUP, RECEIVED, UNDO, Commands, command
from labtool.diagnosis.root_cause.model import Step
from labtool.model.plan.topology import Topology

# The command that runs another as root on each host, by its name in the inventory.
Logins = Mapping[str, Sequence[str]]

_END = "END"
# Some distributions' sudo omits /usr/local/bin.
_PATH = "PATH=$PATH:/usr/local/bin"
_PRELUDE = f"""set -eo pipefail; trap 'echo "Stopped at: $BASH_COMMAND" >&2' ERR; {_PATH}"""
_CREATE_BACKUP = "backup=$(mktemp -d /root/labtool-repair-XXXX)"
_CREATE_SCRATCH = "backup=$(mktemp -d); trap 'rm -r $backup' EXIT"
_QUOTED = re.compile(r"""'[^']*'("'")?""")
_TOOL = re.compile(
    r"(?:^|[(|;] ?|until )(crictl|curl|haproxy|jq|kubeadm|kubectl|nft|openssl|ip6?tables[\w-]*) "
)


@runtime_checkable
class HasLogins(Protocol):
    """Nodes that the user reaches with SSH."""

    @property
    def logins(self) -> Logins:
        """How to become root on each host."""


def steps(views: Mapping[str, NodeView], plan: Plan, tests: Sequence[Action]) -> tuple[Step, ...]:
    """Return the steps: the checks on all nodes, the changes on each, and then the tests."""
    checks: list[Step] = []
    changes: list[Step] = []
    for stage in plan.stages:
        view = views[stage.node]
        parts = [commands(action, view) for action in stage.actions]
        setup = [kubectl.use_api(view)] if isinstance(stage.actions[0], ApiAction) else []
        sources = [part.source for part in parts if part.source]
        if len(sources) > 1:
            raise NoRepairError(f"{stage.node} needs files from several steps. Copy them by hand")
        own_checks = [*setup, *_unique(part.checks for part in parts)]
        lines = list(_changes(stage, parts, setup))
        api = view.observation.api
        if lines and (
            changes or sources
        ):  # its objects can be checked only if the API already works
            early = [] if setup and (not api or api.error) else own_checks
            checks.append(_step(stage.node, [*_tools([*own_checks, *lines]), *early]))
        changes += [_step(node, sent, output_to=stage.node) for node, sent in sources]
        received = [f"test -s {RECEIVED}"] if sources else []
        changes.append(
            _step(stage.node, [*_tools([*own_checks, *lines]), *received, *own_checks, *lines])
        )
    return (*(step for step in checks if step.commands[1:]), *_with_tests(views, changes, tests))


def _changes(stage: Stage, parts: Sequence[Commands], setup: Sequence[str]) -> Iterator[str]:
    """Yield a stage's backups, the script that undoes it, and then its commands."""
    edited = list(_unique(part.edits for part in parts))
    replaced = [path for path in _unique(part.replaces for part in parts) if path not in edited]
    undo = [f"cat {BACKUP}{command(path)} >{command(path)}" for path in edited]
    if edited:  # with -p, coreutils 9.1 fails unless the working directory is /
        yield f"cp -L --parents {command(*edited)} {BACKUP}"
    if replaced:
        names = command("--", *(path.lstrip("/") for path in replaced))
        yield f"tar -C / --ignore-failed-read -cf {BACKUP}/files.tar {names} 2>/dev/null"
        undo.append(f"{command('rm', '-df', *replaced)}; tar -C / -xf {BACKUP}/files.tar")
    yield from _unique(part.saves for part in parts)
    if undo := [*undo, *(line for part in parts for line in part.undo)]:
        yield from (f"cat >{UNDO} <<'UNDO'", f'backup=$(dirname "$0"); {_PATH}')
        yield from (*setup, *undo, "UNDO", f'echo "To undo this on $(uname -n): bash {UNDO}" >&2')
    for line in (line for part in parts for line in part.run):
        # An etcd unit of Type=notify finishes starting only when it has a quorum.
        is_blocked = line == "systemctl restart etcd" and not stage.has_quorum
        yield f"{line} --no-block" if is_blocked else line
    if stage.has_quorum:  # it needs the API
        yield from _unique(part.cleanup for part in parts)


def _with_tests(
    views: Mapping[str, NodeView], changes: list[Step], tests: Sequence[Action]
) -> list[Step]:
    """Add the tests that the steps do not already make."""
    result, made = list(changes), {(step.node, line) for step in changes for line in step.commands}
    last = changes[-1].node
    for node in sorted({test.node for test in tests}, key=lambda node: (node != last, node)):
        view, own = views[node], [test for test in tests if test.node == node]
        new = [
            line for line in _unique(commands(t, view).run for t in own) if (node, line) not in made
        ]
        if new and any(isinstance(test, ApiAction) for test in own):
            new.insert(0, kubectl.use_api(view))
        if new and node == last:
            result[-1] = Step(node, (*result[-1].commands, *new))
        elif new:
            result.append(_step(node, new))
    return result


def _unique(groups: Iterable[Sequence[str]]) -> Iterable[str]:
    return dict.fromkeys(line for group in groups for line in group)


def _tools(lines: Iterable[str]) -> list[str]:
    """Return a check for the programs that a node may lack."""
    unquoted = (_QUOTED.sub("", line) for line in lines if "|| true" not in line)
    tools = {name for line in unquoted for name in _TOOL.findall(line)}
    return [command("hash", *sorted(tools))] if tools else []


def _step(node: str, lines: Sequence[str], output_to: str = "") -> Step:
    text = " ".join(lines)
    if not text.isprintable() or _END in lines:
        raise NoRepairError("a name in the cluster has control characters")
    directory = [_CREATE_BACKUP if UNDO in text else _CREATE_SCRATCH] if BACKUP in text else []
    return Step(node, (_PRELUDE, *directory, *lines), output_to)


def render(topology: Topology, logins: Logins, all_steps: Sequence[Step], *then: str) -> str:
    """Return the text to paste into bash or zsh. `then` runs on the user's computer at the end."""
    lines = []
    for number, step in enumerate(all_steps, 1):
        head = f"{on_node(topology, logins, step.node, 'bash')} <<'{_END}'"
        if step.output_to:
            receive = ("sh", "-c", f"umask 077; cat >{RECEIVED}")
            head += f" | {on_node(topology, logins, step.output_to, *receive)}"
        # The commands after a here-document belong on the line that starts it.
        head = f"{head} &&" if number < len(all_steps) else " && ".join([head, *then])
        lines += [head, *step.commands, _END]
    return "\n".join(lines)


def on_node(topology: Topology, logins: Logins, node: str, *argv: str) -> str:
    """Return the command that runs another as root on a node."""
    if not topology.has_inventory:
        return command("labtool", "shell", topology.name, node, "--", *argv)
    host = topology.node(node).machine
    login = logins.get(host, ("ssh", "--", host, "sudo"))
    # The host's shell parses the command again. It consists only of labtool's own words.
    remote = argv[0] if len(argv) == 1 else f'"{command(*argv)}"'
    return f"{command(*login)} {remote}"
