"""The data that was collected about an object: a JSON mapping from each query to its result."""

from __future__ import annotations

import difflib
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from itertools import islice
from typing import Any, NamedTuple

from labtool.clients.kube.json_client import runtime_uid
from labtool.console import escaped
from labtool.diagnosis.workloads.names import name_of, namespace_of, ref
from labtool.model import Json

# Runs a query, given the name and the arguments of a method of `reader.LabReader`.
Reader = Callable[..., Any]


class Listing(NamedTuple):
    """The part of a collection to download.

    The selectors only reduce the transfer. The caller still tests each object.

    Attributes:
        namespace: empty for all namespaces.
        labels: a `labelSelector` parameter.
        field: one `FIELD=VALUE`, without escapes.
    """

    plural: str
    namespace: str = ""
    labels: str = ""
    field: str = ""


class ObjectFacts:
    """Typed access to the collected data.

    With a reader, a query that is not in the data is run and added to it. Without one, its result
    is unknown.
    """

    def __init__(self, data: Json, reader: Reader | None = None) -> None:
        self._data, self._reader = data, reader

    def _query(self, *query: str | int) -> Any:
        key = " ".join(map(str, query))
        if self._reader and key not in self._data:
            self._data[key] = self._reader(*query)
        return self._data.get(key)

    @property
    def lab(self) -> Json:
        """The lab's `name`, DNS `domain` and `dns_address`, and whether it `enforces_policies`."""
        return dict(self._query("lab"))

    @property
    def is_lab(self) -> bool:
        """Whether the cluster is a lab, as opposed to a user's own."""
        return bool(self.lab.get("is_lab", True))

    def on_lab(self, advice: str, otherwise: str) -> str:
        """Return advice with the lab's name for `{}`, or the advice for a user's own cluster."""
        return advice.format(self.lab["name"]) if self.is_lab else otherwise

    def explain_command(self, obj: Json) -> str:
        """Return the command that follows the links of another namespaced object."""
        return f"labtool explain {self.lab['name']} {ref(obj)} -n {namespace_of(obj)}"

    def age(self, timestamp: str) -> float:
        """Return the seconds since a time, by the API server's clock."""
        return float(self._query("now")) - seconds(timestamp)

    def resource(self, kind: str) -> Json:
        """Return the discovery entry of a kind, or an empty mapping if it is not served."""
        return find_resource(self._query("resources"), kind)

    def scan[T](
        self, listing: Listing, purpose: str, extract: Callable[[Iterator[Json]], Iterable[T]]
    ) -> list[T]:
        """Pass a stream of objects to `extract`, and keep only its result.

        No further page is requested once it returns. The result is stored under the listing and
        `purpose`, so these must name everything that it depends on.
        """
        key = " ".join(("scan", *listing, purpose))
        if key in self._data:
            return list(self._data[key])
        stream = self._reader("stream", *listing) if self._reader else None
        if stream is None:
            return list(extract(self._recorded(listing)))
        self._data[key] = list(extract(stream))
        return list(self._data[key])

    def _recorded(self, listing: Listing) -> Iterator[Json]:
        """Read from a recording, which has the objects of all namespaces instead of streams."""
        by_name = listing.field if listing.field.startswith("metadata.name=") else ""
        objects = self._query("objects", listing.plural, by_name) or ()
        return (obj for obj in objects if listing.namespace in {"", namespace_of(obj)})

    def select(
        self,
        listing: Listing,
        purpose: str,
        test: Callable[[Json], object],
        limit: int | None = None,
    ) -> list[Json]:
        """Return the objects that pass a test, or the first `limit` of them. See `scan`."""
        return self.scan(listing, purpose, lambda objects: islice(filter(test, objects), limit))

    def items(self, plural: str, namespace: str = "") -> list[Json]:
        """Return all objects of a kind that has few, in a namespace or in the whole cluster."""
        return self.scan(Listing(plural, namespace), "all", list)

    def named(self, plural: str, name: str) -> list[Json]:
        """Return the objects with this name in all namespaces."""
        return list(self._query("objects", plural, f"metadata.name={name}") or [])

    def get(self, plural: str, namespace: str, name: str) -> Json:
        """Return an object, or an empty mapping if it does not exist."""
        listing = Listing(plural, namespace, field=f"metadata.name={name}")
        matches = self.select(listing, "get", lambda obj: namespace_of(obj) == namespace)
        # A reference is any text, and one such as `web,metadata.name!=a` selects another name.
        return next((obj for obj in matches if name_of(obj) == name), {})

    def names(self, plural: str, namespace: str) -> list[str]:
        """Return the names of all objects of a kind in a namespace."""
        return list(self._query("names", plural, namespace) or [])

    def alternatives(self, plural: str, namespace: str, name: str) -> list[str]:
        """Describe the objects that a reference to a missing one may have meant."""
        similar = difflib.get_close_matches(name, self.names(plural, namespace))
        namespaces = map(namespace_of, self.named(plural, name))
        return [
            *(f"{escaped(name)} exists in namespace {other}" for other in namespaces),
            *(f"{escaped(other)} has a similar name" for other in similar),
        ]

    def event(self, obj: Json, *reasons: str, container: str = "", containing: str = "") -> str:
        """Quote the latest event with one of these reasons, or by default the latest warning."""
        for event in reversed(self._query("events", namespace_of(obj), runtime_uid(obj)) or ()):
            is_wanted = event["reason"] in reasons if reasons else event["type"] == "Warning"
            concerns_container = container in {"", event["container"]}
            if is_wanted and concerns_container and containing in event["message"]:
                return f"event {event['reason']}: {event['message']}"
        return ""

    def logs(self, pod: Json, container: str, *, previous: bool = False) -> list[str] | None:
        """Return the last log lines of a container or its previous instance, or None if removed."""
        instance = "previous" if previous else "current"
        lines = self._query("logs", namespace_of(pod), name_of(pod), container, instance)
        return None if lines is None else list(lines)

    def listeners(self, pod: Json) -> list[Json] | None:
        """Return the `protocol`, `address` and `port` of a pod's sockets, or None if unknown."""
        listeners: list[Json] | None = self._query("listeners", *_inside(pod))
        return listeners

    def connect(self, client: Json, address: str, port: int, wait: int = 0) -> Json:
        """Open a TCP connection from a pod, or from a node if `client` is `on_node(name)`.

        The result has `connected` or `error`, and is empty if the attempt could not be made.
        A failed connection is retried for `wait` seconds.
        """
        return dict(self._query("connect", *_inside(client), address, port, wait) or {})

    def http(self, client: Json, url: str, host: str) -> Json:
        """Send a GET request. The result has `status` and `body`, or `error`, or is empty."""
        return dict(self._query("http", *_inside(client), url, host) or {})

    def resolv_conf(self, pod: Json) -> Json:
        """Return the `nameservers` and `searches` of a pod's sandbox, or an empty mapping."""
        node = pod["spec"].get("nodeName")
        return dict(self._query("resolv_conf", node, runtime_uid(pod)) or {}) if node else {}

    def cluster_dns(self, pod: Json) -> list[str]:
        """Return the clusterDNS of a pod's kubelet, which is empty if it is unknown."""
        node = pod["spec"].get("nodeName")
        return list(self._query("cluster_dns", node) or ()) if node else []

    def resolve(self, client: Json, name: str, server: str) -> Json:
        """Query a name server. The result has `addresses` and `code`, `error`, or is empty."""
        other = () if server == self.lab["dns_address"] else (server,)
        return dict(self._query("resolve", *_inside(client), name, *other) or {})

    def inactive(self, component: str) -> str:
        """Explain why an elected component is not working, if its Lease shows the reason."""
        if not (lease := self.get("leases", "kube-system", component).get("spec")):
            return ""
        if not lease.get("holderIdentity"):
            return f"no {component} is active: its Lease has no holder"
        if (age := self.age(lease["renewTime"])) > lease["leaseDurationSeconds"]:
            return f"no {component} is active: its Lease was last renewed {age:.0f} s ago"
        return ""


def find_resource(resources: list[Json], kind: str) -> Json:
    """Resolve a name such as `svc` or `Deployment.v1.apps`. The first match wins, as in kubectl."""
    name, _, group = kind.lower().partition(".")
    for item in resources:
        names = (
            item["resource"],
            item["responseKind"]["kind"].lower(),
            *item.get("shortNames", ()),
        )
        groups = (item["group"], f"{item['version']}.{item['group']}")
        if name in names and any(g.startswith(group) for g in groups):
            return item
    return {}


def seconds(timestamp: str) -> float:
    """Convert an RFC 3339 time to seconds since the epoch."""
    return datetime.fromisoformat(timestamp).timestamp()


def on_node(name: str) -> Json:
    """Return a client that is the node with this name. NetworkPolicies do not apply to it."""
    return {"spec": {"nodeName": name, "hostNetwork": True}}


def _inside(pod: Json) -> tuple[str, str]:
    """Return the node and the UID that identify a network namespace; no UID means the node's."""
    spec = pod["spec"]
    return spec["nodeName"], "" if spec.get("hostNetwork") else runtime_uid(pod)
