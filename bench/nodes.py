"""Runs scripts on the nodes of the lab that bench/speed.py measures."""

from __future__ import annotations

import tempfile
from pathlib import Path

from labtool.model.state import lab
from labtool.provision.providers import files
from labtool.provision.providers.docker import DockerProvider

NAME = "bench"
_SCRIPT_SECONDS = 900
_PRELUDE = """export KUBECONFIG=/etc/kubernetes/admin.conf
trap 'echo "exit code $?: $BASH_COMMAND" >&2' ERR
"""
# A member without any data would simply get it again from the survivor.
_DESTROY_DATA = """
systemctl stop kubelet
kill -KILL $(pidof etcd)
shred --iterations=1 --size=1M /var/lib/etcd/member/snap/db /var/lib/etcd/member/wal/*.wal
"""


def run_on(node: str, script: str) -> str:
    """Run a bash script on a node as a cluster administrator, and return its output.

    The benchmark exits if the script fails or does not finish in time.
    """
    topology = lab.find(NAME)
    argv = ["timeout", "--verbose", str(_SCRIPT_SECONDS), "bash", "-Eeuo", "pipefail", "-c"]
    result = DockerProvider().execute(topology, topology.node(node), [*argv, _PRELUDE + script])
    if result.code:
        raise SystemExit(f"a script failed on {node}:\n{result.output}{result.error}")
    return result.output


def copy_to_masters(path: str) -> None:
    """Copy a file from the first control-plane node to the others."""
    topology, provider = lab.find(NAME), DockerProvider()
    first, *others = topology.masters
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "file"
        result = files.get_output(provider, topology, first, ["cat", path], file)
        result.require(f"failed to read {path} on {first.name}")
        for node in others:
            result = files.put_file(provider, topology, node, file, path)
            result.require(f"failed to write {path} on {node.name}")


def lose_quorum() -> None:
    """Destroy the etcd data of all control-plane nodes but the first, and stop those nodes."""
    topology = lab.find(NAME)
    for node in topology.masters[1:]:
        run_on(node.name, _DESTROY_DATA)
    DockerProvider().stop(topology, topology.masters[1:])
