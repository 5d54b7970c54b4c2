"""The commands that exempt the packets of failed requests from a firewall rule."""

from __future__ import annotations

import shlex
from typing import NamedTuple

from labtool.diagnosis.facts.flows import INPUT
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.plans.actions import AcceptTraffic
from labtool.diagnosis.plans.model import NoRepairError
from labtool.diagnosis.render.shell.on_node import commands
from labtool.diagnosis.render.shell.words import Commands, command


class _Exception(NamedTuple):
    """Traffic to accept. `side` is `s` if the address is its source, and `d` otherwise."""

    side: str
    address: str
    protocol: str
    port: int


@commands.register
def _accept_traffic(action: AcceptTraffic, view: NodeView) -> Commands:
    write = _nftables if action.rule["rule"].startswith("nft") else _iptables
    exceptions = {
        _Exception(
            "s" if passage.hook == INPUT else "d", passage.peer, passage.protocol, passage.port
        )
        for passage in action.passages
    }
    return write(action, sorted(exceptions), f"labtool-repair-{view.facts.time:.0f}")


def _iptables(action: AcceptTraffic, exceptions: list[_Exception], comment: str) -> Commands:
    try:
        program, operation, chain, *arguments = shlex.split(action.rule["rule"])
    except ValueError as error:
        raise NoRepairError("labtool cannot parse the rule") from error
    iptables = (program, "-w", "-t", action.rule.get("table", "filter"))
    check = command(*iptables, "-C", chain, *arguments)
    place: tuple[object, ...] = ("-I", chain, action.rule.get("number", 1))
    if operation == "-P":
        check, place = f"[[ $({command(*iptables, '-S', chain)}) == -P*DROP* ]]", ("-A", chain)
    rules = []
    for e in exceptions:
        port = ("-p", e.protocol, "--dport", e.port)
        rules.append(
            (f"-{e.side}", e.address, *port, "-m", "comment", "--comment", comment, "-j", "ACCEPT")
        )
    return Commands(
        [command(*iptables, *place, *rule) for rule in rules],
        [f"{check}  # unchanged since the diagnosis"],
        undo=[command(*iptables, "-D", chain, *rule) for rule in rules],
    )


def _nftables(action: AcceptTraffic, exceptions: list[_Exception], comment: str) -> Commands:
    chain, handle = action.rule["chain"], int(action.rule.get("handle") or 0)
    place = ("insert", "rule", *chain, "handle", handle) if handle else ("add", "rule", *chain)
    run = []
    for e in exceptions:
        address = ("ip6" if ":" in e.address else "ip", f"{e.side}addr", e.address)
        port = (e.protocol, "dport", e.port)
        run.append(command("nft", *place, *address, *port, "accept", "comment", comment))
    listing = command("nft", "-a", "list", "chain", *chain)
    mark = command(f"# handle {handle}" if handle else "policy drop")
    delete = command("xargs", "-rn1", "nft", "delete", "rule", *chain, "handle")
    return Commands(
        run,
        [f"[[ $({listing}) == *{mark}* ]]  # unchanged since the diagnosis"],
        undo=[f"{listing} | awk '/{comment}/ {{print $NF}}' | {delete}"],
    )
