"""Checks the security-tools and gvisor add-ons: their programs start on each node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.clients.nodes.probe_job import command
from labtool.diagnosis.root_cause.upstream_errors import command_kind
from labtool.model.plan.addons.gvisor import GVISOR
from labtool.model.plan.addons.security_tools import SECURITY_TOOLS
from labtool.verify.check_registry import check
from labtool.verify.model import cluster, expect, with_add_on

if TYPE_CHECKING:
    from labtool.verify.node.node_view import NodeView

_PROGRAMS = (*SECURITY_TOOLS.binaries, *SECURITY_TOOLS.packaged)
_SANDBOX = "runsc --network=none --ignore-cgroups do dmesg"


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


@check(
    "GVISOR-SANDBOX",
    "runsc runs a command in a sandbox on the node",
    component="kubelet",
    on=with_add_on(GVISOR, cluster),
    probe_jobs={"gvisor:dmesg": command(*_SANDBOX.split())},
)
def test_sandbox(node: NodeView) -> None:
    result = node["gvisor:dmesg"]
    expect(
        "Starting gVisor" in result["out"],
        f"runsc on {node.name} failed to start a sandbox",
        tried=_SANDBOX,
        got=result["err"] or result["out"],
        kind=command_kind(result),
    )
