"""Gives a node the files that kubeadm reads during an upgrade."""

from __future__ import annotations

import posixpath
import re

import yaml

from labtool.model import Json
from labtool.model.pki.cert_specs import PKI
from labtool.model.pki.files import EXTERNAL_ETCD_PKI
from labtool.rehearsal.check import patches
from labtool.rehearsal.copy.node_files import Changes, NodePair

# labtool finds a directory of patches if a file such as this one names it.
_PATCHES_RECORD = "/etc/kubernetes/labtool-kubeadm.yaml"
# A field of a merge patch, or the end of a JSON patch's path. The copy cannot pull an image.
_IMAGE = re.compile(r"""\bimage["']?:|/image["']?(?:[\s,}]|$)""")
_ETCD_FILES = {"caFile": "ca.crt", "certFile": "client.crt", "keyFile": "client.key"}


def add(pair: NodePair, changes: Changes, cluster_configuration: Json) -> None:
    """Add the patches, and the copy's certificates where the ClusterConfiguration expects them."""
    directory = posixpath.normpath(cluster_configuration.get("certificatesDir") or PKI)
    if directory != PKI:
        script = 'mkdir -p "$2"; cp -a "$1/." "$2"'
        changes.commands.append(["sh", "-ec", script, "sh", PKI, directory])
    external = (cluster_configuration.get("etcd") or {}).get("external") or {}
    for field, name in _ETCD_FILES.items():
        if external.get(field) and pair.node in pair.topology.masters:
            changes.copy_file(f"{EXTERNAL_ETCD_PKI}/{name}", external[field])
    for path, text in pair.original.patches.items():
        if _IMAGE.search(text):
            changes.differences.append(f"the patch {path} is not copied, as it names an image")
        else:
            changes.files[path] = pair.translate(text)
    if directory := patches.directory_of(pair.original):
        changes.files[_PATCHES_RECORD] = yaml.safe_dump({
            "apiVersion": "kubeadm.k8s.io/v1beta4",
            "kind": "UpgradeConfiguration",
            "node": {"patches": {"directory": directory}},
        })  # fmt: skip


def set_server(changes: Changes, url: str) -> None:
    """Make the kubeconfigs bypass the lab's load balancer."""
    files = "find /etc/kubernetes -maxdepth 1 -name '*admin.conf' -o -name kubelet.conf"
    changes.commands.append(
        ["sh", "-ec", f'sed -i "s|server: .*|server: $1|" $({files})', "sh", url]
    )
