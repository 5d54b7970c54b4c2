"""Checks what kubeadm and the kubelet require of each node's host and files."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.setup import MANIFESTS, NodeSetup, Setup, manifest_path
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.names import name_of
from labtool.model.spec.versions import minor
from labtool.rehearsal.check.cluster import CONTROL_PLANE_LABEL
from labtool.rehearsal.check.edits import KUBELET_FILE, value_at
from labtool.rehearsal.check.kubeadm import CONTROL_PLANE
from labtool.rehearsal.check.kubelet import WITHOUT_CGROUP_V1
from labtool.rehearsal.check.result import Finding, Severity
from labtool.rehearsal.check.step import ENDPOINT_ANNOTATION, api_endpoint

# Source: k8s.io/system-validators, validators/types_unix.go.
_SUPPORTED_KERNEL = re.compile(r"5\.(4|10|15)|([6-9]|\d\d+)\.")
_BACKUPS = "/etc/kubernetes/tmp"
_MIB = 1 << 20


def files(setup: Setup) -> Iterator[Finding]:
    """Yield the files that an upgrade cannot replace, or replaces although they were edited."""
    for name, node in setup.nodes.items():
        obj = setup.find("nodes", name)
        written = {MANIFESTS, KUBELET_FILE, *map(manifest_path, (*CONTROL_PLANE, "etcd"))}
        for path in sorted(written.intersection(node.host.get("immutable", ()))):
            what = "kubeadm will fail, because it cannot replace an immutable file"
            advice = "remove the attribute with chattr -i for the upgrade"
            yield Finding("upgrade-file-immutable", Severity.BLOCKER, what, advice, (name,), path)
        for path in node.host.get("edited_units", ()):
            what = "the new package will replace this file, and discard your edit of it"
            advice = "move your settings to a new file in /etc/systemd/system/kubelet.service.d/"
            yield Finding("upgrade-unit-edited", Severity.BLOCKER, what, advice, (name,), path)
        if obj and (CONTROL_PLANE_LABEL in labels_of(obj) or node.manifest("kube-apiserver")):
            yield from _manifests(name, node)
            yield from _duplicates(name, node)
            yield from _disk(name, node)


def _manifests(name: str, node: NodeSetup) -> Iterator[Finding]:
    def finding(cause: str, advice: str, file: str) -> Finding:
        what = f"kubeadm will fail, because {cause}"
        return Finding("upgrade-manifest-unusable", Severity.BLOCKER, what, advice, (name,), file)

    for component in CONTROL_PLANE:
        pod, path = mapping(node.manifest(component)), manifest_path(component)
        if not node.manifest(component):
            yield finding("this manifest is missing", "restore it under this name", path)
        elif pod and value_at(pod, ("metadata", "name")) != component:
            yield finding(f"the pod is not named {component}", "restore its name", path)
        elif pod and component == "kube-apiserver":
            labels = {"component": component, "tier": "control-plane"}
            if not api_endpoint(node):
                advice = "restore it, with the node's ADDRESS:PORT"
                yield finding(f"the pod lacks the annotation {ENDPOINT_ANNOTATION}", advice, path)
            if not labels.items() <= labels_of(pod).items():
                advice = "restore the labels component: kube-apiserver and tier: control-plane"
                yield finding("it cannot find the pod by its labels", advice, path)


def _duplicates(name: str, node: NodeSetup) -> Iterator[Finding]:
    for path, text in node.files.items():
        pod = value_at(mapping(text), ("metadata", "name"))
        is_copy = pod in (*CONTROL_PLANE, "etcd") and path != manifest_path(pod)
        if is_copy and posixpath.dirname(path) == MANIFESTS and node.manifest(pod):
            yield Finding(
                "upgrade-manifest-duplicated",
                Severity.BLOCKER,
                f"the kubelet can run the old {pod} from this file instead of the new one, "
                "because it also reads backups of manifests",
                "move the file out of the directory, and restart the kubelet",
                (name,),
                path,
            )


def _disk(name: str, node: NodeSetup) -> Iterator[Finding]:
    free, needed = node.host.get("free_bytes"), node.host.get("etcd_bytes", 0)
    if free is not None and free < needed + _MIB:
        old = node.host.get("backup_bytes", 0) // _MIB
        yield Finding(
            "upgrade-disk-full",
            Severity.BLOCKER,
            f"kubeadm will fail to back up etcd's {needed // _MIB} MiB, because only "
            f"{free // _MIB} MiB are free",
            f"free disk space; the backups of earlier upgrades in this directory use {old} MiB",
            (name,),
            _BACKUPS,
        )


def systems(setup: Setup, version: str) -> Iterator[Finding]:
    """Yield the kernels, cgroup versions and runtimes that a version does not support."""
    for name, node in setup.nodes.items():
        if not setup.find("nodes", name) or node.host.get("skips_verification"):
            continue
        kernel, reasons = node.host.get("kernel", ""), {}
        if kernel and not _SUPPORTED_KERNEL.match(kernel):
            reasons["kernel"] = f"the kernel {kernel}"
        if node.host.get("cgroup_version") == 1 and minor(version) >= WITHOUT_CGROUP_V1:
            reasons["cgroup"] = "cgroup v1"
        for field, reason in reasons.items():
            yield Finding(
                "upgrade-system-verification",
                Severity.WARNING,
                f"kubeadm's preflight check SystemVerification rejects {reason}",
                "update the host, or pass --ignore-preflight-errors=SystemVerification to kubeadm "
                "upgrade",
                (name,),
                field=field,
            )
    for obj in setup.objects["nodes"]:
        runtime = str(value_at(obj, ("status", "nodeInfo", "containerRuntimeVersion")))
        if re.match(r"containerd://v?1\.", runtime) and minor(version) >= WITHOUT_CGROUP_V1:
            # Upstream has postponed this several times, so an announced version is no blocker.
            yield Finding(
                "upgrade-runtime-old",
                Severity.WARNING,
                f"Kubernetes has announced the end of its support for {runtime}",
                "upgrade containerd to version 2",
                (name_of(obj),),
            )
