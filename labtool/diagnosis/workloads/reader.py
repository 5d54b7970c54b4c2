"""Runs the queries of `ObjectFacts` on a lab. It creates and changes nothing."""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import Any

from labtool.clients.kube.json_client import Api, resource_path
from labtool.diagnosis.workloads.facts import find_resource
from labtool.errors import LabtoolError, ProviderError
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.model.state.redaction import Redactor
from labtool.node_scripts import loader, probe
from labtool.provision.providers import NodeAccess
from labtool.wait import poll

# Aggregated discovery returns all resources at once, even if an extension API server is down.
_DISCOVERY = ",".join(
    f"application/json;g=apidiscovery.k8s.io;v={version};as=APIGroupDiscoveryList"
    for version in ("v2", "v2beta1")
)
_NAMESPACE = re.compile(r"[a-z0-9-]*")
_LOG_LINES = 10
_LOG_BYTES = 64 * 1024
# The kubelet returns these errors with status 200 if it has removed a container or its log.
_LOG_REMOVED = (
    "unable to retrieve container logs",
    'failed to try resolving symlinks in path "/var/log/pods/',
    'failed to open log file "/var/log/pods/',
)
_STATUS_SECONDS = 3
# Runs a command in the network namespace of the pod whose UID is the first argument.
_ENTER = """
sandbox=$(crictl pods -q --latest --state ready --label "io.kubernetes.pod.uid=$1"); shift
pid=$(crictl inspectp -o go-template --template '{{.info.pid}}' "${sandbox:?}")
exec nsenter --net="/proc/$pid/ns/net" "$@"
"""
# Prints the resolv.conf that the runtime wrote for the pod whose UID is the first argument.
_RESOLV_CONF = """
sandbox=$(crictl pods -q --latest --label "io.kubernetes.pod.uid=$1")
file=$(crictl inspectp -o go-template --template '{{range .info.runtimeSpec.mounts -}}
{{if eq .destination "/etc/resolv.conf"}}{{.source}}{{end}}{{end}}' "${sandbox:?}")
exec grep -E '^(nameserver|search)[[:space:]]' "${file:?}"
"""


class LabReader:
    """Reads objects from the API, and makes requests from the network namespaces of pods."""

    def __init__(self, topology: Topology, provider: NodeAccess, api: Api) -> None:
        self._topology, self._provider, self._api = topology, provider, api
        self._resources: list[Json] = []

    def __call__(self, method: str, *arguments: Any) -> Any:
        """Run the query that a public method implements, such as `reader("names", "pods", "web")`.

        `ObjectFacts` passes queries as data, so that it can store each one with its result.
        """
        return getattr(self, method)(*arguments)

    def lab(self) -> Json:
        topology = self._topology
        return {
            "name": topology.selector,
            "is_lab": topology.is_lab,
            "domain": topology.domain,
            "dns_address": topology.dns_address,
            # If the user installs the pod network, only a request can tell.
            "enforces_policies": bool(topology.policy_enforcer)
            or not (topology.creates_cluster and topology.is_lab),
        }

    def now(self) -> float:
        return parsedate_to_datetime(
            self._api.request("GET", "/version").headers["Date"]
        ).timestamp()

    def resources(self) -> list[Json]:
        """Return each resource type's discovery entry, with its `group` and `version`."""
        if not self._resources:
            self._resources = [*self._discover("/api"), *self._discover("/apis")]
        return self._resources

    def _discover(self, path: str) -> Iterator[Json]:
        for group in self._api.get(path, headers={"Accept": _DISCOVERY})["items"]:
            for version in group.get("versions", ()):
                for resource in version.get("resources", ()):
                    if resource.get("responseKind"):
                        name = group["metadata"].get("name", "")  # the core group has none
                        yield {**resource, "group": name, "version": version["version"]}

    def _resource(self, plural: str, namespace: str) -> Json:
        """Return a kind's discovery entry, or an empty mapping if no such object can exist."""
        if not _NAMESPACE.fullmatch(namespace):  # the subject of a binding can name anything
            return {}
        return find_resource(self.resources(), plural)

    def stream(self, plural: str, namespace: str, labels: str, field: str) -> Iterator[Json]:
        """Yield the objects of a `facts.Listing`."""
        resource = self._resource(plural, namespace)
        if not resource:
            return
        query = {"labelSelector": labels, "fieldSelector": _field_selector(field)}
        for obj in self._api.stream(
            _api_version(resource), resource["resource"], namespace, **query
        ):
            yield _without_values({**obj, "kind": resource["responseKind"]["kind"]})

    def objects(self, plural: str, field: str) -> list[Json]:
        return list(self.stream(plural, "", "", field))

    def names(self, plural: str, namespace: str) -> list[str]:
        resource = self._resource(plural, namespace)
        if not resource:
            return []
        return self._api.names(_api_version(resource), resource["resource"], namespace)

    def events(self, namespace: str, uid: str) -> list[Json]:
        events = self.stream("events", namespace, "", f"involvedObject.uid={uid}")
        return [
            {
                "type": event.get("type", ""),
                "reason": event.get("reason", ""),
                "message": event.get("message", "").strip(),
                # The path has the form spec.containers{NAME}.
                "container": event["involvedObject"].get("fieldPath", "").partition("{")[2][:-1],
            }
            for event in sorted(events, key=lambda event: int(event["metadata"]["resourceVersion"]))
        ]

    def logs(self, namespace: str, pod: str, container: str, instance: str) -> list[str] | None:
        """Return the last log lines of a container's "current" or "previous" instance.

        The result is empty after an HTTP error, and None if the log is removed or unreachable.
        """
        path = f"{resource_path('v1', 'pods', namespace, pod)}/log"
        is_previous = instance == "previous"
        options = {
            "container": container,
            "tailLines": _LOG_LINES,
            "limitBytes": _LOG_BYTES,
            "previous": is_previous,
        }
        # If the current instance was removed, the kubelet is about to report its successor.
        retry_seconds = 0 if is_previous else _STATUS_SECONDS * self._topology.patience
        for _ in poll(retry_seconds, every=0.3):
            try:
                response = self._api.send("GET", path, params=options)
            except LabtoolError:  # the kubelet may be unreachable
                continue
            if response.text.startswith(_LOG_REMOVED):
                continue
            if response.is_error:
                return []
            return Redactor(self._topology).text(response.text).splitlines()[-_LOG_LINES:]
        return None

    def listeners(self, node: str, uid: str) -> list[Json] | None:
        result = self._probe(node, uid, kind="run", argv=["ss", "-Hlntu"])
        if result.get("code") != 0:
            return None
        # The columns are the protocol, the state, two queues, and an address such as [::1]%lo:80.
        rows = re.findall(r"(?m)^(\w+)(?: +\S+){3} +\[?([^\s\]%]+)\S*:(\d+) ", result["out"])
        return [{"protocol": p.upper(), "address": a, "port": int(port)} for p, a, port in rows]

    def connect(self, node: str, uid: str, address: str, port: int, wait: int) -> Json:
        return self._probe(node, uid, kind="connect", address=address, port=port, seconds=wait)

    def http(self, node: str, uid: str, url: str, host: str) -> Json:
        headers = {"User-Agent": "labtool", "Host": host}
        result = self._probe(node, uid, kind="web", url=url, name=host, headers=headers, limit=200)
        return {key: result[key] for key in ("status", "body", "error") if key in result}

    def resolv_conf(self, node: str, uid: str) -> Json:
        argv = ["sh", "-euc", _RESOLV_CONF, "labtool-explain", uid]
        result = self._probe(node, "", kind="run", argv=argv)
        if result.get("code") != 0:
            return {}
        return {
            "nameservers": _addresses(re.findall(r"(?m)^nameserver\s+(\S+)", result["out"])),
            "searches": " ".join(re.findall(r"(?m)^search\s(.*)", result["out"])).split(),
        }

    def cluster_dns(self, node: str) -> list[str]:
        try:
            content = self._api.get(f"{resource_path('v1', 'nodes', '', node)}/proxy/configz")
        except LabtoolError:  # the kubelet may be unreachable
            return []
        return _addresses(content.get("kubeletconfig", {}).get("clusterDNS") or ())

    def resolve(self, node: str, uid: str, name: str, server: str = "") -> Json:
        server = server or self._topology.dns_address
        return self._probe(node, uid, kind="resolve", server=server, name=name, seconds=2)

    def _probe(self, hostname: str, uid: str, **job: Any) -> Json:
        """Run a job of verify's probe on a node or in a pod. The result is empty if that fails."""
        topology = self._topology
        node = next((n for n in topology.nodes if hostname in {n.name, n.effective_hostname}), None)
        if node is None:
            return {}
        enter = ["sh", "-euc", _ENTER, "labtool-explain", uid] if uid else []
        script = loader.command(probe.run_jobs, {"job": job}, topology.patience)
        try:
            output = self._provider.execute(topology, node, [*enter, *script])
            result: Json = json.loads(output.output)["job"]
        except ProviderError, ValueError:
            return {}
        return {} if "failed" in result else result


def _addresses(values: Iterable[str]) -> list[str]:
    """Return the values that are IP addresses. The kubelet and resolvers ignore the others."""
    addresses = []
    for value in values:
        with suppress(ValueError):
            addresses.append(str(ipaddress.ip_address(value)))
    return addresses


def _api_version(resource: Json) -> str:
    return f"{resource['group']}/{resource['version']}".lstrip("/")


def _field_selector(field: str) -> str:
    """Escape the value in `FIELD=VALUE`."""
    name, equals, value = field.partition("=")
    return name + equals + re.sub(r"[\\,=]", r"\\\g<0>", value)


def _without_values(obj: Json) -> Json:
    """Keep only the keys of a Secret or ConfigMap, and drop the metadata that repeats an object."""
    obj["metadata"].pop("managedFields", None)
    obj["metadata"].get("annotations", {}).pop(
        "kubectl.kubernetes.io/last-applied-configuration", None
    )
    if obj["kind"] in {"Secret", "ConfigMap"}:
        obj["keys"] = sorted({**obj.pop("data", {}), **obj.pop("binaryData", {})})
    return obj
