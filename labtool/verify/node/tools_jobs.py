"""The commands with which `labtool verify` tests the `tools` add-on: helm, yq and completion.

Each is a job that the probe script (probe.py) runs on a node. They leave no files behind.
"""

from __future__ import annotations

from labtool.clients.nodes.probe_job import Jobs, command
from labtool.model.plan.addons.tools import TOOLS
from labtool.model.plan.topology import Topology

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
COMPLETED = ("helm install", "yq eval-all", "k describe")


def tools_jobs(topology: Topology) -> Jobs:
    """Return the probe jobs for a node, or none if the lab does not have the add-on."""
    if TOOLS not in topology.addons:
        return {}
    return {
        "tools:helm": command("sh", "-c", _CHART),
        "tools:yq": command("sh", "-c", "echo '{a: {b: 3}}' | yq .a.b"),
        # Only an interactive shell loads completion. It has no terminal for job control.
        "tools:tab": command("bash", "+m", "-ic", _TAB),
    }
