"""Corrects a user's own HAProxy. labtool reads only some lines of its file."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from labtool.diagnosis.facts.model import (
    BALANCER,
)
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.plans import actions
from labtool.diagnosis.plans.actions import Action, Restart
from labtool.diagnosis.plans.model import Context, Item, NoRepairError

_PLAIN_ADDRESS = re.compile(r"[\d.*]*:\d+")
_PROXY_OPTIONS = r"(check-)?send-proxy\S*|accept-proxy"


def raise_value(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Raise a timeout or `maxconn`."""
    setting = finding.field.replace(" ", r"\s+")
    yield from _edit(
        view, finding, [], [rf"s/^(\s*{setting}\s+){finding.actual}\b/\1{finding.expected}/"]
    )
    yield "This changes every section that has this value. All clients must reconnect."


def remove_proxy_protocol(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Remove the PROXY protocol from the API's servers, and from its only listener."""
    port = view.topology.endpoint.rpartition(":")[2]
    if sum(x.startswith("bind") and x.endswith(f":{port}") for x in view.facts.balancer) > 1:
        raise _unknown_section(finding)
    yield from _edit(
        view, finding, finding.items, [rf"{_lines_with(finding.items)}s/\s({_PROXY_OPTIONS})\b//g"]
    )


def create_directory(_context: Context, _view: NodeView, finding: Finding) -> Iterator[Item]:
    """Create the directory of HAProxy's socket."""
    yield actions.MakeDirectory(finding.node, finding.file, 0o755)
    yield Restart(finding.node, BALANCER)
    yield f"/run is emptied at boot, so also list {finding.file} in a file in /etc/tmpfiles.d."


def _lines_with(addresses: Sequence[str]) -> str:
    """Return a pattern for the `bind` and `server` lines that have one of these addresses."""
    return rf"/^\s*(bind|server\s+\S+)\s+({'|'.join(map(re.escape, addresses))})\s/"


def _unknown_section(finding: Finding) -> NoRepairError:
    return NoRepairError(f"find the section of {finding.file} that serves the API")


def _edit(
    view: NodeView, finding: Finding, addresses: Sequence[str], substitutions: list[str]
) -> Iterator[Action]:
    servers = {line.split()[-1] for line in view.facts.balancer if line.startswith("server")}
    serves_only_api = len(servers) == len(view.topology.masters)
    if not (serves_only_api and all(map(_PLAIN_ADDRESS.fullmatch, addresses))):
        raise _unknown_section(finding)
    values = (f"{finding.field} {value}".strip() for value in (finding.actual, finding.expected))
    before, after = values
    yield actions.EditBalancer(finding.node, finding.file, before, after, tuple(substitutions))
    yield Restart(finding.node, BALANCER)
