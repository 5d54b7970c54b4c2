"""Adapts the findings to Kubespray, which generates kubeadm's configuration in each upgrade."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace

from labtool.diagnosis.facts.setup import SYSTEM
from labtool.model.plan.node_layout import common_api, is_from_kubespray
from labtool.rehearsal.check import add_ons, patches
from labtool.rehearsal.check.edits import STORED
from labtool.rehearsal.check.result import Finding, Gap, Outcomes, Severity
from labtool.rehearsal.original import Original

_INVENTORY = "Kubespray's inventory"
_GENERATED = "the configuration that Kubespray generates from its inventory"
_GAP = Gap(
    "what Kubespray's upgrade generates from its inventory; this check uses the stored "
    "configuration, which that upgrade replaces"
)
# Kubespray gives these names to the items of kubeadm_patches.
_OWN_PATCH = re.compile(r"[a-z-]+\d+\+(strategic|json|merge)\.yaml")
# Each part of an advice that Kubespray would undo or does not allow, and its replacement, in order.
_ADVICE = {
    r"save this patch as .*/([\w-]+)zz\+(\w+)\.yaml on .* to kubeadm upgrade": (
        rf"add this patch to kubeadm_patches in {_INVENTORY}, with target: \1 and type: \2"
    ),
    r"pass --patches .*": f"move those settings to kubeadm_patches in {_INVENTORY}",
    r"pass --ignore-preflight-errors=(\w+)( to kubeadm upgrade)?": (
        rf"add \1 to kubeadm_ignore_preflight_errors in {_INVENTORY}"
    ),
    r"set controlPlaneEndpoint in .*": (
        f"set kube_apiserver_cluster_internal_endpoint to that server in {_INVENTORY}"
    ),
    rf"merge this into {STORED}(, in place of any entries with the same names)?": (
        f"set the variables for this in {_INVENTORY}"
    ),
    r"convert it with .*": "use a release of Kubespray that supports this version",
    rf"{STORED}|the stored configuration|the ConfigMap (kube(adm|let)-config|kube-proxy)": (
        _GENERATED
    ),
}


def adapted(original: Original, outcomes: Iterable[Finding | Gap]) -> Outcomes:
    """Omit what Kubespray's upgrade handles, and direct the remaining advice to its inventory."""
    if not is_from_kubespray(original.topology):
        yield from outcomes
        return
    for item in outcomes:
        if isinstance(item, Gap):
            yield item
        elif item.id == "upgrade-drain-blocked" and item.object.startswith("pod/"):
            yield _forced_drain(item)
        elif not _is_handled(original, item):
            yield replace(item, advice=_advice(item.advice))
    yield _GAP


def _forced_drain(finding: Finding) -> Finding:
    """Kubespray passes --force to `kubectl drain`, which then deletes pods without a controller."""
    what = finding.what.replace("the drain will stop at", "Kubespray's drain will delete")
    advice = "keep their manifests, because nothing creates them again"
    return replace(finding, severity=Severity.WARNING, what=what, advice=advice)


def _is_handled(original: Original, finding: Finding) -> bool:
    setup = original.setup
    if finding.id == "upgrade-needs-patches":
        names = (n for node in finding.nodes for n in patches.patch_files(setup.nodes[node]))
        return all(map(_OWN_PATCH.fullmatch, names))
    if (finding.object, finding.field) == (add_ons.PROXY_CONFIG, "server"):
        server = add_ons.proxy_server(setup.find("configmaps", "kube-proxy", SYSTEM))
        return server == f"https://{common_api(original.topology)}"
    return finding.id == "upgrade-image-pinned"  # each release of Kubespray has its own tags


def _advice(text: str) -> str:
    for pattern, replacement in _ADVICE.items():
        text = re.sub(pattern, replacement, text)
    return text
