"""Checks the add-ons that install programs on nodes, such as helm and Podman."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import partial
from typing import Any

from labtool.clients.nodes.probe_job import command
from labtool.diagnosis.root_cause.upstream_errors import command_kind
from labtool.model.plan.addons.builder import BUILDER
from labtool.model.plan.addons.gvisor import GVISOR
from labtool.model.plan.addons.security_tools import SECURITY_TOOLS
from labtool.model.plan.addons.tools import TOOLS
from labtool.model.plan.topology import Topology
from labtool.verify.check_registry import check
from labtool.verify.model import cluster, expect, with_add_on
from labtool.verify.node.node_view import NodeView

tool_check = partial(check, component="kubelet")


def _with_managed_bashrc(topology: Topology) -> tuple[str, ...]:
    """Select the nodes whose .bashrc labtool manages. SSH hosts keep their own."""
    return cluster(topology) if topology.owns_nodes else ()


def _expect_output(result: Mapping[str, Any], pattern: str, problem: str, tried: str) -> None:
    """Require a command to succeed, and its output to match a regular expression."""
    expect(
        result["code"] == 0 and bool(re.search(pattern, result["out"])),
        problem,
        tried=tried,
        got=result["err"] or result["out"],
        kind=command_kind(result),
    )


# Renders a minimal Helm chart in a temporary directory.
_CHART = """
set -e
chart=$(mktemp -d); trap 'rm -rf "$chart"' EXIT
export HOME="$chart/home"
mkdir "$chart/templates"
printf 'apiVersion: v2\\nname: chart\\nversion: 1.0.0\\n' > "$chart/Chart.yaml"
cat > "$chart/templates/map.yaml" <<'END'
apiVersion: v1
kind: ConfigMap
metadata: {name: "{{ .Release.Name }}-map"}
END
helm template rendered "$chart"
"""


@tool_check(
    "TOOLS-HELM",
    "helm renders a local chart on the node",
    on=with_add_on(TOOLS, cluster),
    probe_jobs={"tools:helm": command("sh", "-c", _CHART)},
)
def test_helm(node: NodeView) -> None:
    problem = f"helm on {node.name} failed to render a chart"
    _expect_output(node["tools:helm"], "rendered-map", problem, "helm template rendered DIR")


@tool_check(
    "TOOLS-YQ",
    "yq reads YAML on the node",
    on=with_add_on(TOOLS, cluster),
    probe_jobs={"tools:yq": command("sh", "-c", "echo '{a: {b: 3}}' | yq .a.b")},
)
def test_yq(node: NodeView) -> None:
    problem = f"yq on {node.name} failed to read a value"
    _expect_output(node["tools:yq"], "^3$", problem, "echo '{a: {b: 3}}' | yq .a.b")


# Simulates tab completion by calling the completion function that Bash would call. The sed
# command extracts that function's name from the output of `complete -p`.
_TAB = """
tab() {
  complete -p "$1" >/dev/null 2>&1 || _completion_loader "$1"
  COMP_WORDS=("$@") COMP_CWORD=1 COMP_LINE="$*" COMPREPLY=()
  COMP_POINT=${#COMP_LINE}
  $(complete -p "$1" | sed 's/.* -F \\([^ ]*\\).*/\\1/') "$1" "$2" "$1"
  echo "$1 ${COMPREPLY[*]}"
}
tab helm insta
tab yq eval-a
tab k descr
"""
# What the three `tab` calls above must complete to.
_COMPLETED = ("helm install", "yq eval-all", "k describe")


@tool_check(
    "TOOLS-TAB",
    "Bash completion works for helm, yq and k on the node",
    on=with_add_on(TOOLS, _with_managed_bashrc),
    # Only an interactive shell loads completion. It has no terminal for job control.
    probe_jobs={"tools:tab": command("bash", "+m", "-ic", _TAB)},
)
def test_tab(node: NodeView) -> None:
    result = node["tools:tab"]
    lines = [" ".join(line.split()) for line in result["out"].splitlines()]
    missing = [completion for completion in _COMPLETED if completion not in lines]
    expect(
        not missing,
        f"Bash completion on {node.name} does not offer: {', '.join(missing)}",
        tried="call the Bash completion functions",
        got="\n".join([result["out"], result["err"]]),
    )


# Builds an image that contains only the node's BusyBox, runs it, and removes it.
_BUILD = """
set -e
context=$(mktemp -d); image=localhost/labtool-verify
trap 'rm -rf "$context"; podman rmi --ignore --force $image >/dev/null' EXIT
cp /bin/busybox "$context"
printf 'FROM scratch\\nCOPY busybox /\\n' > "$context/Containerfile"
buildah build --quiet --tag $image "$context"
podman run --rm --network=none $image /busybox echo container started
"""


@tool_check(
    "BUILDER-IMAGE",
    "Buildah builds an image on the node, and Podman runs it",
    on=with_add_on(BUILDER, cluster),
    probe_jobs={"builder:image": command("sh", "-c", _BUILD)},
)
def test_image(node: NodeView) -> None:
    problem = f"failed to build and run an image on {node.name}"
    _expect_output(node["builder:image"], "container started", problem, "buildah build; podman run")


_PROGRAMS = (*SECURITY_TOOLS.binaries, *SECURITY_TOOLS.packaged)
_SANDBOX = "runsc --network=none --ignore-cgroups do dmesg"


@tool_check(
    "SECURITY-TOOLS-START",
    "the security tools start on the node",
    on=with_add_on(SECURITY_TOOLS, cluster),
    probe_jobs={f"security:{name}": command(name, "--help") for name in _PROGRAMS},
)
def test_start(node: NodeView) -> None:
    for name in _PROGRAMS:
        problem = f"{name} on {node.name} failed to start"
        _expect_output(node[f"security:{name}"], name, problem, f"{name} --help")


@tool_check(
    "GVISOR-SANDBOX",
    "runsc runs a command in a sandbox on the node",
    on=with_add_on(GVISOR, cluster),
    probe_jobs={"gvisor:dmesg": command(*_SANDBOX.split())},
)
def test_sandbox(node: NodeView) -> None:
    problem = f"runsc on {node.name} failed to start a sandbox"
    _expect_output(node["gvisor:dmesg"], "Starting gVisor", problem, _SANDBOX)
