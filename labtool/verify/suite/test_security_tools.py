"""Checks the security-tools add-on: its programs start on each node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.clients.nodes.probe_job import command
from labtool.diagnosis.root_cause.upstream_errors import command_kind
from labtool.model.plan.addons.security_tools import SECURITY_TOOLS
from labtool.verify.check_registry import check
from labtool.verify.model import cluster, expect, with_add_on

if TYPE_CHECKING:
    from labtool.verify.node.node_view import NodeView

_PROGRAMS = (*SECURITY_TOOLS.binaries, *SECURITY_TOOLS.packaged)


@check(
    "SECURITY-TOOLS-START",
    "the security tools start on the node",
    component="kubelet",
    on=with_add_on(SECURITY_TOOLS, cluster),
    probe_jobs={f"security:{name}": command(name, "--help") for name in _PROGRAMS},
)
def test_start(node: NodeView) -> None:
    for name in _PROGRAMS:
        result = node[f"security:{name}"]
        expect(
            result["code"] == 0 and name in result["out"],
            f"{name} on {node.name} failed to start",
            tried=f"{name} --help",
            got=result["err"] or result["out"],
            kind=command_kind(result),
        )
