"""Renders a lab's components and their connections as tables or Mermaid, for `labtool diagram`.

To keep the output short, all instances of a component are merged, and so are their connections.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from rich.console import Group, RenderableType
from rich.table import Column
from rich.text import Text

from labtool.console import table
from labtool.diagnosis.diagram.snapshot import RUNNING, Connection, LinkState, Snapshot

_STYLES = {LinkState.ESTABLISHED: "", LinkState.IDLE: "dim", LinkState.MISSING: "bold red"}
_WATCHES_SHOWN = 8
_SHORTEST_RANGE = 3
# Listed first, because they explain the most.
_MAIN_RESOURCES = ("pods", "nodes", "services", "endpointslices", "deployments", "replicasets")


def node_list(names: Iterable[str]) -> str:
    """Join node names, with consecutive numbers as ranges, such as `m1-m3, w1`."""
    runs: list[list[str]] = []
    for name in sorted(set(names) - {""}, key=_split_number):
        prefix, number = _split_number(name)
        if runs and _split_number(runs[-1][-1]) == (prefix, number - 1):
            runs[-1].append(name)
        else:
            runs.append([name])
    return ", ".join(
        f"{run[0]}-{run[-1]}" if len(run) >= _SHORTEST_RANGE else ", ".join(run) for run in runs
    )


def _split_number(name: str) -> tuple[str, int]:
    """Split `m1` into ("m", 1). A name without a number gets -2, so it never joins a range."""
    prefix = name.rstrip("0123456789")
    return prefix, int(name[len(prefix) :] or -2)


@dataclass(frozen=True, slots=True)
class Route:
    """The connections between two components that have the same port and state."""

    source: str
    target: str
    port: str
    state: LinkState
    reason: str
    nodes: str
    identity: str


def routes(connections: Iterable[Connection]) -> list[Route]:
    """Group connections by component; missing ones come first and idle ones last."""
    groups: dict[tuple[str, str, str, LinkState, str], list[Connection]] = defaultdict(list)
    for link in connections:
        port = f"{link.port} {link.tls}".strip()
        groups[link.source, link.target, port, link.state, link.reason].append(link)
    grouped = [Route(*key, _nodes(links), _identity(links)) for key, links in groups.items()]
    order = (LinkState.MISSING, LinkState.ESTABLISHED, LinkState.IDLE)
    return sorted(grouped, key=lambda route: order.index(route.state))


def _nodes(links: list[Connection]) -> str:
    sources = node_list(link.source_node for link in links)
    if all(link.source_node == link.target_node for link in links):
        return sources
    return f"{sources} → {node_list(link.target_node for link in links) or '*'}"


def _identity(links: list[Connection]) -> str:
    """List the client identities, merging those that differ only in a trailing node name."""
    names = {link.identity for link in links}
    if len(names) > 1:
        names = {re.sub(rf"\b{re.escape(x.source_node)}$", "<node>", x.identity) for x in links}
    return ", ".join(sorted(names - {""}))


def route_table(entries: Iterable[Route], t: Callable[[str], str] = str) -> RenderableType:
    """Render routes as a table; `t` translates its labels."""
    titles = ("From", "To", "Nodes", "Port", "Client identity", "State")
    columns = [Column(t(title).upper(), overflow="fold") for title in titles]
    rows = []
    for route in entries:
        state = t(route.state)
        if route.reason:
            state = f"✗ {state}: {t(route.reason)}"
        cells = (route.source, route.target, route.nodes, route.port, route.identity, state)
        rows.append([Text(cell, _STYLES[route.state]) for cell in cells])
    return table(columns, rows)


def as_text(snapshot: Snapshot) -> RenderableType:
    """Render the failures, leaders, connections and watches for the terminal."""
    facts = [(f"{name} leader", node or "not observed") for name, node in snapshot.leaders.items()]
    facts += [
        (f"{name} backends", ", ".join(map(" ".join, backends.items())) or "not observed")
        for name, backends in snapshot.backends.items()
    ]
    watches: dict[str, set[str]] = defaultdict(set)
    for instance in snapshot.instances:
        watches[instance.component].update(instance.watches)
    rows = [(name, watch_list(resources)) for name, resources in watches.items() if resources]
    parts: list[RenderableType] = [Text(f"✗ {text}", "bold red") for text in _failures(snapshot)]
    parts += [table(("", ""), facts), "", route_table(routes(snapshot.connections))]
    if rows:
        parts += ["", table(("COMPONENT", "WATCHES"), rows)]
    return Group(*parts)


def _failures(snapshot: Snapshot) -> list[str]:
    """Describe the nodes that are down, then the components that are down, then other problems."""
    down = {node.name: node.state for node in snapshot.nodes if node.state != RUNNING}
    failures = [f"node {name} is {state}" for name, state in down.items()]
    problems = []
    for item in snapshot.instances:
        if item.state != RUNNING and item.node not in down:
            failures.append(f"{item.component} is {item.state} on {item.node or 'any node'}")
        if item.problem:
            problems.append(f"{item.component} on {item.node} {item.problem}")
    return failures + problems


def watch_list(resources: Iterable[str]) -> str:
    """List the most informative watched resources, and count the rest."""
    ordered = sorted(resources, key=lambda name: (name not in _MAIN_RESOURCES, name))
    more = len(ordered) - _WATCHES_SHOWN
    return ", ".join(ordered[:_WATCHES_SHOWN]) + (f" (+{more})" if more > 0 else "")


def as_mermaid(snapshot: Snapshot) -> str:
    """Render a Mermaid flowchart with one box per component."""
    names = dict.fromkeys(instance.component for instance in snapshot.instances)
    ids = {name: re.sub(r"\W", "_", name) for name in names}
    lines = ["flowchart LR", "  classDef failed stroke:#d1242f,stroke-width:3px"]
    for name in names:
        instances = snapshot.instances_of(name)
        failed = [
            f"{item.node} {item.problem or item.state}".strip()
            for item in instances
            if item.state != RUNNING or item.problem
        ]
        running = node_list(item.node for item in instances if item.state == RUNNING)
        leader = snapshot.leaders.get(name, "")
        label = _label(name, running, leader and f"leader: {leader}", *failed)
        style = ":::failed" if failed else ""
        lines.append(f"  {ids[name]}[{label}]{style}")
    for number, route in enumerate(routes(snapshot.connections)):
        arrow = "-->" if route.state is LinkState.ESTABLISHED else "-.->"
        label = _label(route.port, route.identity, route.reason and f"MISSING: {route.nodes}")
        lines.append(f"  {ids[route.source]} {arrow}|{label}| {ids[route.target]}")
        if route.state is LinkState.MISSING:
            lines.append(f"  linkStyle {number} stroke:#d1242f,color:#d1242f,stroke-width:3px")
    return "\n".join(lines) + "\n"


def _label(*lines: str) -> str:
    # Replace characters that Mermaid could interpret with its numeric escapes, such as #34;.
    escaped = (re.sub(r"[^\w ,./:→-]", lambda m: f"#{ord(m[0])};", line) for line in lines if line)
    return f'"{"<br/>".join(escaped)}"'
