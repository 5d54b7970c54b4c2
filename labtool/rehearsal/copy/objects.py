"""Copies the API objects that affect the control plane."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from http import HTTPStatus

import yaml

from labtool import parallel
from labtool.clients.kube.json_client import Api, RejectedError, node_path, resource_path
from labtool.console import summarize
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.setup import SYSTEM, Setup
from labtool.diagnosis.facts.setup_reader import ADD_ONS
from labtool.diagnosis.workloads.labels import labels_of
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan.node import API_PORT
from labtool.model.plan.topology import Topology
from labtool.rehearsal.check.webhooks import backends
from labtool.rehearsal.copy import images, stand_ins, substitutes
from labtool.rehearsal.copy.translation import Translation
from labtool.wait import retry

_RBAC = ("clusterroles", "clusterrolebindings", "roles", "rolebindings")
# Each group needs the previous ones.
_FOUNDATION = (
    ("namespaces", "priorityclasses", "prioritylevelconfigurations", "customresourcedefinitions"),
    ("clusterroles", "roles", "flowschemas"),
    ("clusterrolebindings", "rolebindings", "poddisruptionbudgets"),
)
_OWN_OBJECTS = frozenset({"kubeadm:cluster-admins", "flannel", "kube-flannel"})
_ANY_OBJECT = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
# Kubernetes sets these taints from the state of the real node.
_CONDITION_TAINT = re.compile(r"node\.(cloudprovider\.)?kubernetes\.io/|node\.cilium\.io/")
_NOT_A_STAND_IN = {"key": stand_ins.LABEL, "operator": "DoesNotExist"}


class Objects:
    """Writes the objects of an original to its copy.

    Args:
        built: the copy as kubeadm left it.

    Attributes:
        differences: what could not be copied, as sentences.
    """

    def __init__(
        self, api: Api, copy: Topology, original: Setup, built: Setup, translate: Translation
    ) -> None:
        self._api, self._copy, self._translate = api, copy, translate
        self._original, self._built = original, built
        self.differences: list[str] = []

    def copy_foundation(self) -> None:
        """Copy what the components and the workloads depend on."""
        for plurals in _FOUNDATION:
            self._put_all(self._listed(plurals))
        for crd in self._original.objects.get("customresourcedefinitions", ()):
            stored = crd.get("status", {}).get("storedVersions", [])
            if stored and stored != [v["name"] for v in crd["spec"]["versions"] if v["storage"]]:
                with suppress(RejectedError):  # the rejected CRD is already listed
                    path = f"{_path('customresourcedefinitions', crd)}/status"
                    self._api.patch(path, {"status": {"storedVersions": stored}})
        for plural in (plural for plural in _RBAC if plural in self._original.objects):
            for obj in self._built.objects.get(plural, ()):
                is_kubeadms = obj["metadata"]["name"].startswith("kubeadm:")
                if is_kubeadms and not (_same(self._original, plural, obj) or self._is_needed(obj)):
                    self._api.delete(_path(plural, obj))

    def _is_needed(self, obj: Json) -> bool:
        """Return whether the copy keeps its own object, for labtool or for its network."""
        lacks_proxy = not self._original.find("daemonsets", "kube-proxy", SYSTEM)
        return _name(obj) in _OWN_OBJECTS or (lacks_proxy and _name(obj) == "kubeadm:node-proxier")

    def copy_nodes(self, originals: dict[str, tuple[str, ...]]) -> None:
        """Give each Node the labels and taints of its original."""
        for name, (source, *_) in originals.items():
            obj = self._original.find("nodes", source)
            if not obj:
                continue
            labels = self._translate.data(labels_of(obj)) | labels_of(
                self._built.find("nodes", name)
            )
            taints = [
                t for t in obj["spec"].get("taints", ()) if not _CONDITION_TAINT.match(t["key"])
            ]
            spec = {"taints": taints, "unschedulable": obj["spec"].get("unschedulable")}
            self._api.patch(node_path(name), {"metadata": {"labels": labels}, "spec": spec})

    def copy_add_ons(self, server: str = "") -> None:
        """Copy kubeadm's ConfigMaps, CoreDNS and kube-proxy. Their images must have been tagged.

        kube-proxy uses `server` instead of the lab's endpoint, if that is set.
        """
        for built in self._built.objects["configmaps"]:
            if original := _same(self._original, "configmaps", built):
                data = self._config_map(built, self._translate.data(original["data"]))
                if server and (text := data.get("kubeconfig.conf")):
                    data["kubeconfig.conf"] = re.sub("server: .*", f"server: {server}", text)
                if data != built["data"]:
                    self._put("configmaps", original | {"data": data})
                    self._restart_pods_of(built["metadata"]["name"])
        for plural, name in ADD_ONS.items():
            if original := self._original.find(plural, name, SYSTEM):
                self._put(plural, _add_on(self._translate.data(original)))
            else:
                self.differences.append(f"the copy has {name}, which the original lacks")

    def _config_map(self, built: Json, data: dict[str, str]) -> dict[str, str]:
        """Keep the copy's own endpoint, and what kube-proxy needs in a container."""
        if text := data.get("ClusterConfiguration"):
            if mapping(text).get("controlPlaneEndpoint"):
                text = _updated(text, {"controlPlaneEndpoint": self._copy.endpoint})
            data["ClusterConfiguration"] = substitutes.cluster_configuration(text)
        if text := data.get("config.conf"):
            conntrack = (mapping(text).get("conntrack") or {}) | {"maxPerCore": 0}
            proxy_mode = self._copy.spec.proxy_mode
            mode = (
                {}
                if proxy_mode == (mapping(text).get("mode") or "iptables")
                else {"mode": proxy_mode}
            )
            data["config.conf"] = _updated(text, {"conntrack": conntrack, **mode})
            data["kubeconfig.conf"] = built["data"]["kubeconfig.conf"]
        return data

    def _restart_pods_of(self, config_map: str) -> None:
        if app := {"coredns": "kube-dns", "kube-proxy": "kube-proxy"}.get(config_map):
            query = {"labelSelector": f"k8s-app={app}", "gracePeriodSeconds": "1"}
            self._api.delete(resource_path("v1", "pods", SYSTEM), params=query)

    def copy_workloads(self) -> None:
        """Create the stand-ins."""
        built = stand_ins.build(self._original, self._copy, self._translate, self.differences)
        self._put_all(list(built))

    def copy_admission(self) -> None:
        """Copy whatever can reject a request. It comes last, so that the other steps pass."""
        admission = [
            plural for plural in self._original.objects if re.search("admission|webhook", plural)
        ]
        self._put_all(self._listed(["limitranges", "resourcequotas", *admission]))
        self.differences += _omissions(self._original)

    def _listed(self, plurals: Iterable[str]) -> Iterator[tuple[str, Json]]:
        for plural in plurals:
            for obj in self._original.objects.get(plural, ()):
                if "deletionTimestamp" not in obj["metadata"] and not self._is_needed(obj):
                    yield plural, _adapted(self._original, obj)

    def _put_all(self, objects: Iterable[tuple[str, Json]]) -> None:
        parallel.each(lambda item: self._put(*item), objects)

    def _put(self, plural: str, obj: Json) -> None:
        """Create or replace an object, unless the copy already has it."""
        obj = {key: value for key, value in obj.items() if key != "status"}
        existing = _same(self._built, plural, obj)
        if existing and all(existing.get(key) == value for key, value in obj.items()):
            return
        collection = _path(plural, obj).rpartition("/")[0]

        def write() -> str:
            method, path = ("PUT", _path(plural, obj)) if existing else ("POST", collection)
            try:
                self._api.request(method, path, {HTTPStatus.CONFLICT}, json=obj)
            except RejectedError as error:
                if error.response.is_server_error or "not found" in error.cause:
                    raise  # a new namespace soon has its service account
                return error.cause
            return ""

        try:
            reason = retry(write, seconds=10 * self._copy.patience, every=0.3)
        except LabtoolError as error:
            reason = error.cause or error.what
        if reason:
            self.differences.append(f"the copy rejects the {obj['kind']} {_name(obj)}: {reason}")


def _name(obj: Json) -> str:
    metadata = obj["metadata"]
    return "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))


def _path(plural: str, obj: Json) -> str:
    metadata = obj["metadata"]
    return resource_path(obj["apiVersion"], plural, metadata.get("namespace", ""), metadata["name"])


def _same(setup: Setup, plural: str, obj: Json) -> Json:
    return setup.find(plural, obj["metadata"]["name"], obj["metadata"].get("namespace", ""))


def _updated(text: str, fields: Json) -> str:
    config = mapping(text)
    return text if config | fields == config else yaml.safe_dump(config | fields)


def _add_on(workload: Json) -> Json:
    """Keep only the main container, whose image the copy has."""
    pod = workload["spec"]["template"]["spec"]
    pod["containers"] = pod["containers"][:1]
    pod.pop("initContainers", None)
    container = pod["containers"][0]
    container |= {
        "image": images.without_digest(container["image"]),
        "imagePullPolicy": "IfNotPresent",
    }
    for volume in pod.get("volumes", ()):
        source = volume.get("configMap") or volume.get("secret") or {}
        if source and source.get("name") not in ADD_ONS.values():
            source["optional"] = True
    return workload


def _adapted(setup: Setup, obj: Json) -> Json:
    if "aggregationRule" in obj:  # a controller fills in the rules
        return {key: value for key, value in obj.items() if key != "rules"}
    if obj["kind"] == "CustomResourceDefinition":
        served = [version | {"schema": _ANY_OBJECT} for version in obj["spec"]["versions"]]
        return obj | {
            "spec": obj["spec"] | {"versions": served, "conversion": {"strategy": "None"}}
        }
    if "webhooks" in obj:
        return obj | {"webhooks": [_webhook(setup, webhook) for webhook in obj["webhooks"]]}
    if obj["kind"].endswith("AdmissionPolicyBinding"):
        resources = obj["spec"].get("matchResources") or {}
        selector = resources.get("objectSelector") or {}
        expressions = [*selector.get("matchExpressions", ()), _NOT_A_STAND_IN]
        resources = resources | {"objectSelector": selector | {"matchExpressions": expressions}}
        spec = obj["spec"] | {"matchResources": resources}
        if "paramRef" in spec:
            spec["paramRef"] = spec["paramRef"] | {"parameterNotFoundAction": "Allow"}
        return obj | {"spec": spec}
    return obj


def _webhook(setup: Setup, webhook: Json) -> Json:
    """Let requests pass in place of a webhook's server, unless the original's is down too."""
    if backends(setup, webhook) == []:
        return webhook
    # Nothing listens on this port, so the request fails at once.
    client = {"url": f"https://127.0.0.1:{API_PORT + 1}/"}
    return webhook | {"clientConfig": client, "failurePolicy": "Ignore"}


def _omissions(setup: Setup) -> Iterator[str]:
    """Describe what `_adapted` changes, and the kinds of objects that are not copied."""

    def names(*plurals: str) -> list[str]:
        return [_name(obj) for plural in plurals for obj in setup.objects.get(plural, ())]

    if webhooks := names("mutatingwebhookconfigurations", "validatingwebhookconfigurations"):
        yield (
            f"the webhooks of {summarize(webhooks)} have no server, and admit everything unless "
            "the original's server is down"
        )
    if policies := names("validatingadmissionpolicybindings", "mutatingadmissionpolicybindings"):
        yield (
            f"the admission policies that {summarize(policies)} binds do not apply to stand-ins, "
            "and lack their parameters"
        )
    if crds := names("customresourcedefinitions"):
        yield f"CustomResourceDefinitions have no schema or conversion webhook: {summarize(crds)}"
    if daemons := [
        name for name in names("daemonsets") if not re.search("/kube-(proxy|flannel-ds)$", name)
    ]:
        yield f"the DaemonSets {summarize(daemons)} are not copied"
    if services := names("apiservices"):
        yield f"the aggregated APIs {summarize(services)} are not copied"
    for name, reason in setup.unread.items():
        if name not in {node["metadata"]["name"] for node in setup.objects["nodes"]}:
            yield f"{name} could not be read: {reason}"
