"""Makes a Kubernetes version available to apt and kubeadm on every node, without a network.

This lets users practise a manual upgrade with `apt-get install` and `kubeadm upgrade`. The packages
go into an apt repository on the node itself, and the images into its runtime.
"""

from __future__ import annotations

from labtool import parallel
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.node import node_archive
from labtool.provision.artifacts.node.node_layer import PACKAGED
from labtool.provision.providers import Provider, require_running
from labtool.provision.providers.files import run_with_input

_TOOL = "/usr/local/sbin/labtool-packages"
# Reads an archive of binaries and images from stdin, and packages the binaries. The arguments are
# the command that imports the images.
_ADD = f"""
work=$(mktemp -d -p /var/tmp)
trap 'rm -rf "$work"' EXIT
tar -xzf - -C "$work" {node_archive.IMAGES} {" ".join(f"usr/local/bin/{n}" for n in PACKAGED)}
"$@" "$work/{node_archive.IMAGES}"
{_TOOL} "$work/usr/local/bin"
"""
# Refreshes only the node's local repository, because the others need a network.
_UPDATE = [
    *("apt-get", "update", "--no-list-cleanup", "-oDir::Etc::SourceParts=-"),
    "-oDir::Etc::SourceList=sources.list.d/labtool.list",
]
# Succeeds if the node already has the packages and images of version $1.
_PRESENT = f"""
{_TOOL}
ls /var/cache/labtool/apt/kubelet_"${{1#v}}"-*.entry
crictl inspecti --quiet "registry.k8s.io/kube-proxy:$1"
"""


def add(topology: Topology, provider: Provider, console: Console, versions: Versions) -> None:
    """Add a version's packages to each node's apt repository and import its images.

    Raises:
        UsageError: the nodes have no such repository, or one is stopped.
        LabtoolError: a node failed.
    """
    topology.require("packages", version=versions.kubernetes)
    nodes = topology.cluster_nodes
    require_running(topology, provider, [node.name for node in nodes])
    if any(provider.execute(topology, node, ["test", "-x", _TOOL]).code for node in nodes):
        raise UsageError(
            f"lab {topology.name} has no apt repository yet",
            next_step="run the original labtool create command again, then retry",
        )
    presence_check = ["sh", "-ec", _PRESENT, "sh", versions.kubernetes]
    with console.step("Check the apt repositories"):
        checked = parallel.each(
            lambda node: provider.execute(topology, node, presence_check), nodes
        )
    archives = {
        node: node_archive.ensure(versions, node.role, console, topology.cni.name)
        for node, result in zip(nodes, checked, strict=True)
        if result.code
    }

    def publish(node: Node) -> None:
        """Send the archive if the node lacks this version, then refresh apt's package lists."""
        failure = f"failed to add the {versions.kubernetes} packages on {node.name}"
        next_step = "fix the cause and retry"
        if archive := archives.get(node):
            argv = ["sh", "-ec", _ADD, "sh", *topology.runtime(node.name).import_argv]
            run_with_input(provider, topology, node, argv, archive.path).require(failure, next_step)
        provider.execute(topology, node, _UPDATE).require(failure, next_step)

    with console.step(f"Add the {versions.kubernetes} packages and images"):
        parallel.each(publish, nodes)
