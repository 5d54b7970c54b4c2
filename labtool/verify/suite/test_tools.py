"""Checks the tools add-on: helm, yq and Bash completion on each node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.diagnosis.root_cause.upstream_errors import command_kind
from labtool.model.plan.addons.tools import TOOLS
from labtool.verify.check_registry import check
from labtool.verify.model import cluster, expect, with_add_on
from labtool.verify.node.tools_jobs import COMPLETED

if TYPE_CHECKING:
    from labtool.model.plan.topology import Topology
    from labtool.verify.node.node_view import NodeView


def _with_managed_bashrc(topology: Topology) -> tuple[str, ...]:
    """Select the nodes whose .bashrc labtool manages. SSH hosts keep their own."""
    return () if topology.over_ssh else cluster(topology)


@check(
    "TOOLS-HELM",
    "helm renders a local chart on the node",
    component="kubelet",
    on=with_add_on(TOOLS, cluster),
)
def test_helm(node: NodeView) -> None:
    result = node["tools:helm"]
    expect(
        result["code"] == 0 and "rendered-map" in result["out"],
        f"helm on {node.name} failed to render a chart",
        tried="helm template rendered DIR",
        got=result["err"] or result["out"],
        kind=command_kind(result),
    )


@check(
    "TOOLS-YQ",
    "yq reads YAML on the node",
    component="kubelet",
    on=with_add_on(TOOLS, cluster),
)
def test_yq(node: NodeView) -> None:
    result = node["tools:yq"]
    expect(
        result["out"].strip() == "3",
        f"yq on {node.name} failed to read a value",
        tried="echo '{a: {b: 3}}' | yq .a.b",
        got=result["err"] or result["out"],
        kind=command_kind(result),
    )


@check(
    "TOOLS-TAB",
    "Bash completion works for helm, yq and k on the node",
    component="kubelet",
    on=with_add_on(TOOLS, _with_managed_bashrc),
)
def test_tab(node: NodeView) -> None:
    result = node["tools:tab"]
    lines = [" ".join(line.split()) for line in result["out"].splitlines()]
    missing = [completion for completion in COMPLETED if completion not in lines]
    expect(
        not missing,
        f"Bash completion on {node.name} does not offer: {', '.join(missing)}",
        tried="call the Bash completion functions",
        got="\n".join([result["out"], result["err"]]),
    )
