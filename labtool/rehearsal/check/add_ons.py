"""Checks CoreDNS and kube-proxy, whose objects the upgrade replaces."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.setup import Setup
from labtool.diagnosis.facts.setup_reader import DNS_SERVICES
from labtool.model import Json
from labtool.model.flags import flag_occurrences
from labtool.model.spec.versions import minor
from labtool.rehearsal.check import differences, edits, patches
from labtool.rehearsal.check.differences import Difference
from labtool.rehearsal.check.edits import STORED, Place, value_at
from labtool.rehearsal.check.kubeadm import KubeadmError
from labtool.rehearsal.check.result import Finding, Outcomes, Severity
from labtool.rehearsal.check.step import Source, Step
from labtool.rehearsal.check.trial import Start

PROXY_CONFIG = "configmap/kube-system/kube-proxy"
# The section of the ClusterConfiguration, and the target of the patches.
_NAMES = {"coredns": ("dns", "corednsdeployment"), "kube-proxy": ("proxy", "kubeproxydaemonset")}
# From this minor version, kubeadm can patch kube-proxy.
_PATCHES_PROXY = 37


def is_managed(cluster: Json, name: str) -> bool:
    """Return whether the upgrade installs `coredns` or `kube-proxy`."""
    return not value_at(cluster, (_NAMES[name][0], "disabled"))


def coredns(step: Step) -> Outcomes:
    """Yield the edits of CoreDNS that are discarded."""
    return _outcomes(step, "coredns", "")


def kube_proxy(step: Step) -> Outcomes:
    """Yield the edits of kube-proxy that are discarded, and the settings that it rejects."""
    return _outcomes(step, "kube-proxy", step.setup.stored("kube-proxy", "config.conf"))


def _outcomes(step: Step, name: str, configuration: str) -> Outcomes:
    if not (step.masters and is_managed(step.cluster, name)):
        return
    node = step.masters[-1]  # the upgrade of the last control-plane node replaces the add-ons
    inputs = replace(step.inputs(node), components=(configuration,))
    try:
        after = step.release.kubeadm.add_on(inputs, name)
        before = step.current.add_on(inputs, name) if step.current else []
    except KubeadmError as error:
        yield step.failure(error, node, object=PROXY_CONFIG if configuration else "")
        return
    by_kind = {obj["kind"]: obj for obj in after}
    if name == "kube-proxy":
        yield from _rejected(step, by_kind, configuration)
    directory = patches.directory_of(step.setup.nodes[node])
    can_patch = name == "coredns" or minor(step.release.version) >= _PATCHES_PROXY
    place = Place("", _NAMES[name][1] if can_patch else "", directory)
    for old in before:
        yield from _compared(step.setup, name, place, by_kind.get(old["kind"], old), old)


def _rejected(step: Step, objects: dict[str, Json], stored: str) -> Outcomes:
    command = differences.command(objects["DaemonSet"]["spec"]["template"], "kube-proxy")
    flags = tuple(flag_occurrences(command))
    file = {"kind": "configuration", "text": objects["ConfigMap"]["data"]["config.conf"]}
    start = Start("kube-proxy", flags, {dict(flags).get("config", ""): file})
    for rejection in step.release.rejections(start):
        sources = [Source(stored, object=PROXY_CONFIG)]
        yield step.rejected("kube-proxy", replace(rejection, file=""), "", sources)


def _compared(
    setup: Setup, name: str, place: Place, after: Json, before: Json
) -> Iterator[Finding]:
    kind, metadata = after["kind"], after["metadata"]
    plural = DNS_SERVICES if kind == "Service" else f"{kind.lower()}s"
    if plural not in setup.objects:
        return
    names = [metadata.get("namespace", ""), metadata["name"]]
    place = replace(place, object="/".join(filter(None, (kind.lower(), *names))))
    actual = setup.find(plural, metadata["name"], names[0])
    if kind in {"Deployment", "DaemonSet"}:
        yield from edits.workload(place, actual, after, before) if actual else _absent(place, name)
    elif kind == "Service":
        yield from _service(place, actual, after)
    elif actual and kind == "ConfigMap":
        yield from _proxy_server(place, actual, after) if name == "kube-proxy" else ()
    elif actual:
        yield from _rbac(place, actual, after, before)


def _skipping(name: str) -> tuple[str, Json]:
    advice = f"to manage {name} yourself, merge this into {STORED}"
    return advice, {_NAMES[name][0]: {"disabled": True}}


def _absent(place: Place, name: str) -> Iterator[Finding]:
    for finding in place.discarded([Difference((name,), None, {})], *_skipping(name)):
        what = f"kubeadm upgrade will install {name}, which the cluster does not have"
        yield replace(finding, what=what)


def _service(place: Place, actual: Json, after: Json) -> Iterator[Finding]:
    expected = after["spec"]["clusterIP"]
    if not actual:
        what = f"kubeadm will create this Service, and fail if another has the address {expected}"
        advice = f"if another Service serves DNS, set dns.disabled: true in {STORED}"
        yield Finding("upgrade-dns-address", Severity.WARNING, what, advice, object=place.object)
        return
    address = actual["spec"].get("clusterIP")
    if address != expected:
        what = (
            f"kubeadm upgrade will fail at its end, because it cannot change the address of the "
            f"Service kube-dns from {address} to {expected}"
        )
        advice = f"correct networking.serviceSubnet in {STORED}, or set dns.disabled: true there"
        yield Finding("upgrade-dns-address", Severity.BLOCKER, what, advice, object=place.object)
    defaults = {"type": "ClusterIP", "sessionAffinity": "None", "internalTrafficPolicy": "Cluster"}
    compared = (*defaults, "selector", "externalIPs", "trafficDistribution")
    own, new = ({k: (defaults | o["spec"]).get(k) for k in compared} for o in (actual, after))
    lost = list(differences.fields({"spec": own}, {"spec": new}, {"spec": new}))
    yield from place.discarded(lost, *_skipping("coredns"))


def proxy_server(config_map: Json) -> object:
    """Return the API server in the kubeconfig of kube-proxy's ConfigMap, or None."""
    clusters = mapping(config_map["data"].get("kubeconfig.conf", "")).get("clusters") or [{}]
    return value_at(clusters[0], ("cluster", "server"))


def _proxy_server(place: Place, actual: Json, after: Json) -> Iterator[Finding]:
    own, new = proxy_server(actual), proxy_server(after)
    if own and own != new:
        lost = [Difference(("server",), own, new)]
        advice = f"set controlPlaneEndpoint in {STORED}, or edit kubeconfig.conf again afterwards"
        text = actual["data"]["kubeconfig.conf"]
        yield from replace(place, text=text).discarded(lost, advice, None)


def _rbac(place: Place, actual: Json, after: Json, before: Json) -> Iterator[Finding]:
    def grants(obj: Json) -> set[str]:
        subjects = {f"{s['kind']} {s['name']}" for s in obj.get("subjects") or ()}
        return subjects | {
            f"{verb} {resource}"
            for rule in obj.get("rules") or ()
            for verb in rule["verbs"]
            for resource in rule.get("resources") or rule.get("nonResourceURLs") or ()
        }

    if value_at(actual, ("roleRef", "name")) != value_at(after, ("roleRef", "name")):
        what = "kubeadm upgrade will fail at its end, because it cannot change this binding's role"
        advice = "give your binding another name, and delete this one"
        yield Finding(
            "upgrade-object-immutable", Severity.BLOCKER, what, advice, object=place.object
        )
    extra = sorted(grants(actual) - grants(after) - grants(before))
    lost = [Difference((grant,), [], None) for grant in extra]
    yield from place.discarded(lost, "grant this through a role and a binding of your own", None)
