"""Checks the tools add-on: helm, yq and Bash completion on each node."""

from __future__ import annotations

from labtool.clients.nodes.probe_job import command
from labtool.diagnosis.root_cause.upstream_errors import command_kind
from labtool.model.plan.addons.tools import TOOLS
from labtool.model.plan.topology import Topology
from labtool.verify.check_registry import check
from labtool.verify.model import cluster, expect, with_add_on
from labtool.verify.node.node_view import NodeView


def _with_managed_bashrc(topology: Topology) -> tuple[str, ...]:
    """Select the nodes whose .bashrc labtool manages. SSH hosts keep their own."""
    return cluster(topology) if topology.owns_nodes else ()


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


@check(
    "TOOLS-HELM",
    "helm renders a local chart on the node",
    component="kubelet",
    on=with_add_on(TOOLS, cluster),
    probe_jobs={"tools:helm": command("sh", "-c", _CHART)},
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
    probe_jobs={"tools:yq": command("sh", "-c", "echo '{a: {b: 3}}' | yq .a.b")},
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


@check(
    "TOOLS-TAB",
    "Bash completion works for helm, yq and k on the node",
    component="kubelet",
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
