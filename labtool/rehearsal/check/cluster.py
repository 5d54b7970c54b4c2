"""Checks the cluster's health, versions, APIs and stored configuration."""

from __future__ import annotations

from collections.abc import Iterator

from labtool.console import summarize
from labtool.diagnosis import examine
from labtool.diagnosis.facts import summary
from labtool.diagnosis.facts.model import HOST
from labtool.diagnosis.facts.setup import SYSTEM, Setup
from labtool.diagnosis.facts.setup_reader import PRERELEASE_OBJECTS
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.link import is_true
from labtool.diagnosis.workloads.names import name_of
from labtool.model.plan import skew
from labtool.model.spec import known_names
from labtool.model.spec.versions import Versions, minor, version_tuple
from labtool.rehearsal.check.add_ons import is_managed
from labtool.rehearsal.check.edits import DEFAULT_REPOSITORY, KUBEADM_CONFIG, STORED, value_at
from labtool.rehearsal.check.kubeadm import CONTROL_PLANE
from labtool.rehearsal.check.kubelet import KUBELET_CONFIG
from labtool.rehearsal.check.path import manifest_version
from labtool.rehearsal.check.result import Finding, Gap, Severity
from labtool.rehearsal.original import Original

CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"
# The upgrade creates these again, so that new nodes can join without anyone's approval.
_APPROVALS = ("kubeadm:node-autoapprove-bootstrap", "kubeadm:node-autoapprove-certificate-rotation")


def gaps(original: Original) -> Iterator[Gap]:
    """Yield the nodes and objects that were not read."""
    setup, topology = original.setup, original.topology
    for name, reason in setup.unread.items():
        yield Gap(f"{name}: {reason}")
    yield from map(Gap, summary.failed_observations(topology, original.observation))
    known = {*setup.nodes, *setup.unread}
    if others := [name for name in map(name_of, setup.objects["nodes"]) if name not in known]:
        yield Gap(f"the settings of the nodes that the inventory lacks: {summarize(others)}")
    if silent := [name for name, node in setup.nodes.items() if node.deprecated_requests is None]:
        yield Gap(f"the requests for deprecated APIs on {summarize(silent)}")


def health(original: Original) -> Iterator[Finding]:
    """Yield the faults that the diagnosis finds, and the nodes that kubeadm waits for."""
    diagnosis = examine.replay(original.as_inspection())
    advice = f"repair it before the upgrade; see labtool status {original.topology.selector}"
    causes = [cause for cause in diagnosis.causes if cause.component != HOST]
    for cause in causes:
        what = f"the cluster has a fault: {cause.what}"
        next_step = original.caveat(cause) or advice
        yield Finding("upgrade-cluster-broken", Severity.BLOCKER, what, next_step, cause.nodes)
    for note in (note for note in diagnosis.notes if note.urgent):
        yield Finding("upgrade-cluster-broken", Severity.WARNING, note.what, advice, field=note.id)
    for node in original.setup.objects["nodes"]:
        if CONTROL_PLANE_LABEL in labels_of(node) and not is_true(node, "Ready"):
            what = "kubeadm will stop, because a control-plane node is not ready"
            advice = "repair the node, or delete its Node object if it no longer exists"
            yield Finding(
                "upgrade-node-not-ready", Severity.BLOCKER, what, advice, (name_of(node),)
            )


def skews(setup: Setup, first: str, last: str) -> Iterator[Finding]:
    """Yield the versions that do not fit the first or the last step."""
    releases = {}
    for name, node in setup.nodes.items():
        releases[name] = set(filter(None, (manifest_version(node, c) for c in CONTROL_PLANE)))
        if newer := [v for v in releases[name] if version_tuple(v) > version_tuple(last)]:
            what = f"the upgrade to {last} would downgrade a component from {max(newer)}"
            advice = "upgrade to that version instead"
            yield Finding("upgrade-version-skew", Severity.BLOCKER, what, advice, (name,))
    running = sorted(set().union(*releases.values()), key=version_tuple)
    if len(running) > 1:
        what = f"an upgrade is unfinished: the control plane runs {' and '.join(running)}"
        advice = f"finish the upgrade to {running[-1]} before you start another"
        behind = tuple(name for name, own in releases.items() if own - {running[-1]})
        yield Finding("upgrade-unfinished", Severity.WARNING, what, advice, behind)
    for obj in setup.objects["nodes"]:
        kubelet = skew.parse_release(str(value_at(obj, ("status", "nodeInfo", "kubeletVersion"))))
        if kubelet and minor(first) - minor(kubelet) > skew.MAX_NODE_LAG:
            what = f"kubeadm will stop, because the kubelet {kubelet} is too old for {first}"
            advice = "upgrade this kubelet first, or delete the Node if it no longer exists"
            yield Finding("upgrade-version-skew", Severity.BLOCKER, what, advice, (name_of(obj),))


def stored_objects(setup: Setup) -> Iterator[Finding]:
    """Yield the objects of kubeadm that are missing or immutable."""
    if not setup.stored("kubelet-config", "kubelet"):
        what = "kubeadm will stop, because the stored configuration of the kubelets is missing"
        advice = "restore it with kubeadm init phase upload-config kubelet --config FILE"
        yield Finding(
            "upgrade-object-missing", Severity.BLOCKER, what, advice, object=KUBELET_CONFIG
        )
    for obj in setup.objects["configmaps"]:
        if obj.get("immutable"):
            what = "kubeadm will fail when it updates this ConfigMap, because it is immutable"
            advice = "create it again without the field immutable"
            name = f"configmap/{SYSTEM}/{name_of(obj)}"
            # kubeadm changes the others only if their content is outdated.
            severity = Severity.BLOCKER if "kubeadm" in name else Severity.WARNING
            yield Finding("upgrade-object-immutable", severity, what, advice, object=name)
    for name in _APPROVALS if "clusterrolebindings" in setup.objects else ():
        if not setup.find("clusterrolebindings", name):
            yield Finding(
                "upgrade-adds-setting",
                Severity.WARNING,
                "kubeadm upgrade will create this binding, which approves the kubelets' requests "
                "for certificates",
                "if you deleted it on purpose, delete it again after the upgrade",
                object=f"clusterrolebinding/{name}",
            )


def images(setup: Setup, target: Versions) -> Iterator[Finding]:
    """Yield the settings that change where the new images come from, or hold one back."""
    cluster = setup.cluster_configuration
    dns = (cluster.get("dns") or {}) if is_managed(cluster, "coredns") else {}
    etcd = value_at(cluster, ("etcd", "local")) or {}
    repositories = [section.get("imageRepository") for section in (cluster, etcd)]
    if dns.get("imageRepository") != f"{DEFAULT_REPOSITORY}/coredns":
        repositories.append(dns.get("imageRepository"))
    for name in sorted({str(repository) for repository in repositories if repository}):
        if name != DEFAULT_REPOSITORY:
            yield Finding(
                "upgrade-image-repository",
                Severity.WARNING,
                f"kubeadm will stop unless {name} has the images of {target.kubernetes}",
                "check with the new kubeadm: kubeadm config images pull --config FILE",
                object=KUBEADM_CONFIG,
                field=name,
            )
    tag = dns.get("imageTag")
    if tag and tag != target.coredns:
        what = f"CoreDNS is pinned to {tag}, so the upgrade will not install {target.coredns}"
        advice = f"remove dns.imageTag from {STORED}, unless you need that version"
        yield Finding(
            "upgrade-image-pinned",
            Severity.WARNING,
            what,
            advice,
            object=KUBEADM_CONFIG,
            field="dns",
        )


def removed_apis(setup: Setup, version: str) -> Iterator[Finding]:
    """Yield the APIs that a version lacks, but that clients request or etcd stores."""
    for node in setup.nodes.values():
        for labels in node.deprecated_requests or ():
            removal = labels.get("removed_release")
            if removal and minor(removal) <= minor(version):
                api = f"{labels['group']}/{labels['version']} {labels['resource']}".lstrip("/")
                what = f"{version} no longer serves {api}, which a client has requested"
                advice = "find the client by k8s.io/deprecated in the audit log, and update it"
                yield Finding("upgrade-api-requested", Severity.WARNING, what, advice, field=api)
    for obj in setup.objects.get(PRERELEASE_OBJECTS, ()):
        api, kind = obj["apiVersion"], obj["kind"]
        if known_names.missing_api(api, version):
            names = (kind.lower(), obj["metadata"].get("namespace"), name_of(obj))
            yield Finding(
                "upgrade-api-stored",
                Severity.BLOCKER,
                f"{version} cannot read the {kind} objects that are stored as {api}",
                "export and delete all of them, and create them again after the upgrade",
                object="/".join(filter(None, names)),
            )
