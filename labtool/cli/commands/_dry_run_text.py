"""Prints what `labtool create --dry-run` would do: the lab's nodes, settings and steps."""

from __future__ import annotations

from labtool.console import Console, table
from labtool.operations.lifecycle.dry_run import DryRun

_UNKNOWN = "(from the host)"


def show(console: Console, plan: DryRun) -> None:
    """Print the nodes, the changes to an existing lab, and the steps."""
    verb = "create" if plan.new else "update"
    console.show(f"Would {verb} lab {plan.name} ({plan.topology}, Kubernetes {plan.kubernetes}).\n")
    rows = (
        (n.name or _UNKNOWN, ",".join(n.roles), ",".join(n.addresses) or _UNKNOWN, n.host)
        for n in plan.nodes
    )
    host = "HOST" if plan.provider == "ssh" else "CONTAINER"
    console.show(table(("NODE", "ROLES", "ADDRESSES", host), rows))
    port = "127.0.0.1:{host_port} -> {node}:{node_port}/{protocol}"
    changes = plan.changes or ["none"]
    sections = {
        "Settings": [
            f"CNI plugin: {plan.cni}",
            f"Pod CIDR: {plan.pod_cidr}",
            f"Service CIDR: {plan.service_cidr}",
            f"Add-ons: {', '.join(plan.addons) or 'none'}",
            *(f"Port: {port.format(**published)}" for published in plan.ports),
        ],
        "Settings that differ from the defaults": plan.settings,
        "Changed settings": () if plan.new else changes,
        "Steps": [f"{number:>2}. {name}" for number, name in enumerate(plan.steps, 1)],
        "Notes": [*plan.notes, "Nothing was changed, and no preflight checks were run."],
    }
    for title, lines in sections.items():
        if lines:
            console.show("\n  ".join([f"\n{title}:", *lines]))
