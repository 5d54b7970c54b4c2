"""Rules about static pods that a kubelet does not replace, because it has not registered."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labtool.diagnosis.facts.manifests import read_manifest
from labtool.diagnosis.facts.model import KUBELET
from labtool.diagnosis.facts.observation import Instance
from labtool.diagnosis.facts.parsing import InvalidFileError
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model.plan.components import Component, RunsAs

# Until it has registered its Node, a kubelet logs one of these errors at least this often.
_UNREGISTERED = re.compile(r"Unable to register (node|mirror pod)")
_REGISTRATION_SECONDS = 20
_STUCK = (
    "The kubelet has not reached the API since it started, so it replaces no pod. "
    "Restart the kubelet, and remove the old pod with crictl rmp --force."
)


def ignores_manifest_edits(view: NodeView) -> bool:
    """Return whether the kubelet has not registered its Node since it started.

    Until the API server has told it which pods belong on the node, it stops none. So it does not
    replace a static pod whose manifest changes.
    """
    since = view.facts.time - min(view.facts.uptime(KUBELET), _REGISTRATION_SECONDS)
    log = view.facts.components.get(KUBELET, Instance()).log or ()
    return any(logged >= since and _UNREGISTERED.search(line) for logged, line in log)


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield a finding for each static pod that still has an earlier version of its manifest."""
    if not ignores_manifest_edits(view):
        return
    for name, component in view.components.items():
        path = component.where
        if component.runs_as is not RunsAs.STATIC_POD or not _is_valid_manifest(view, path):
            continue
        instance = view.facts.components.get(name, Instance())
        if _predates_edit(view, path, instance):
            what = f"the kubelet on {view.name} has not applied the last edit of {path}"
        elif _old_pod_holds_port(view, component, instance):
            what = f"the kubelet on {view.name} has not stopped the previous pod of {name}"
        else:
            continue
        yield view.finding(
            "static-pod-outdated",
            Weight.DEFECT,
            what,
            [name],
            f"crictl pods --name {name}",
            details=(_STUCK,),
            outlook="",
            file=path,
        )


def _is_valid_manifest(view: NodeView, path: str) -> bool:
    """Return whether a new pod could replace the old one. static_pods.py reports other files."""
    try:
        read_manifest(path, view.facts.text(path))
    except InvalidFileError:
        return False
    return True


def _predates_edit(view: NodeView, path: str, instance: Instance) -> bool:
    """Return whether the manifest was edited after both the kubelet and the pod had started."""
    if instance.sandbox_created is None:
        return False
    sandbox_age = view.facts.time - instance.sandbox_created
    return view.age(path) < min(sandbox_age, view.facts.uptime(KUBELET))


def _old_pod_holds_port(view: NodeView, component: Component, instance: Instance) -> bool:
    """Return whether the pod that a restarted kubelet added cannot bind the old pod's port."""
    if not any("address already in use" in line for _, line in instance.log or ()):
        return False
    ports = {port.number for port in component.ports}
    own_pid = view.facts.process(component.name).get("pid")
    return any(
        listener["port"] in ports
        and listener.get("pod") == instance.pod
        and listener["pid"] != own_pid
        for listener in view.facts.listeners
    )
