"""Lists how a finished copy differs from its original, by reading both in the same way."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping, Sequence

from labtool.console import summarize
from labtool.diagnosis.facts.setup import Setup
from labtool.model.pki.cert_specs import PKI
from labtool.rehearsal import settings
from labtool.rehearsal.copy.translation import Translation
from labtool.rehearsal.original import Original

ALWAYS = (
    "the copy has new keys and certificates, and none of the original's Secrets or other data",
    "its nodes are containers with other addresses, and it has only Flannel as its network",
)


def measured(
    original: Original,
    copy: Original,
    originals: Mapping[str, Sequence[str]],
    translate: Translation,
) -> Iterator[str]:
    """Yield a sentence for each fact or setting that differs, apart from names and addresses."""
    nodes: dict[str, list[str]] = {}
    for name, (source, *_) in originals.items():
        ours, theirs = _facts(copy.setup, name), _facts(original.setup, source)
        for fact, value in theirs.items():
            if value and ours[fact] and value != ours[fact]:
                nodes.setdefault(f"{fact} is {ours[fact]} instead of {value}", []).append(name)
    yield from grouped(nodes)
    if copy.topology.etcd_nodes and _etcd_version(copy) != _etcd_version(original):
        yield f"the external etcd is {_etcd_version(copy)} instead of {_etcd_version(original)}"
    if _has_external_ca(original):
        yield "it has its CA's key, so kubeadm can renew its certificates, unlike the original's"
    documents = settings.of_cluster(original.setup)
    sources = {"": "", **{name: group[0] for name, group in originals.items()}}
    expected = {name: translate.data(documents.get(source, {})) for name, source in sources.items()}
    changes = settings.changes(expected, settings.of_cluster(copy.setup))
    # That flag can list the same members in another order.
    yield from (f"for the copy, {c}" for c in changes if c.edit.name != "--initial-cluster")


def grouped(nodes_by_sentence: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield each sentence once, with the nodes to which it applies."""
    return (f"{summarize(nodes)}: {text}" for text, nodes in nodes_by_sentence.items())


def _has_external_ca(cluster: Original) -> bool:
    path = f"{cluster.setup.cluster_configuration.get('certificatesDir') or PKI}/ca.crt"
    masters = (cluster.observation.nodes.get(node.name) for node in cluster.topology.masters)
    cas = [facts.certificates.get(posixpath.normpath(path)) for facts in masters if facts]
    return any(ca and not ca.get("key_matches") for ca in cas)


def _etcd_version(cluster: Original) -> str:
    versions = (_facts(cluster.setup, node.name)["etcd"] for node in cluster.topology.etcd_members)
    return next(filter(None, versions), "an unknown version")


def _facts(setup: Setup, name: str) -> dict[str, str]:
    node = setup.nodes.get(name)
    info = setup.find("nodes", name).get("status", {}).get("nodeInfo", {})
    return {
        "the kernel": info.get("kernelVersion", ""),
        "the operating system": info.get("osImage", ""),
        "the architecture": info.get("architecture", ""),
        "the container runtime": info.get("containerRuntimeVersion", ""),
        "the kubelet": info.get("kubeletVersion", ""),
        "the cgroup version": str(node.host.get("cgroup_version", "")) if node else "",
        "etcd": node.etcd.get("version", "") if node else "",
    }
