"""The links of an HTTPRoute and its Gateways. No request is sent through a Gateway.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

from collections.abc import Generator

from labtool.diagnosis.workloads import ingresses, network, objects, services
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.labels import format_selector
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links
from labtool.diagnosis.workloads.names import listed, namespace_of
from labtool.model import Json

_GROUP = "gateway.networking.k8s.io"


def links(facts: ObjectFacts, route: Json) -> Links:
    """Follow a route from its Gateways to its backends."""
    check = LinkBuilder("parent", route)
    parents = route["spec"].get("parentRefs")
    if not parents:
        yield check.broken("it has no parentRefs, so no Gateway serves it")
    client = None
    listeners = []
    for parent in parents:
        if parent["kind"] != "Gateway":
            continue
        location = parent.get("namespace", namespace_of(route)), parent["name"]
        gateway = yield from objects.require(facts, check, f"Gateway.{_GROUP}", *location)
        client = yield from gateway_links(facts, gateway, parent)
        listeners += gateway["spec"]["listeners"]
    yield from _backends(facts, route, client)
    yield from _acceptance(route, listeners)


def _backends(facts: ObjectFacts, route: Json, client: Json | None) -> Links:
    for rule in route["spec"]["rules"]:
        for backend in rule.get("backendRefs", ()):
            if backend["kind"] == "Service" and not backend.get("group") and backend["weight"]:
                yield from services.reference_links(facts, route, backend, client)


def _acceptance(route: Json, listeners: list[Json]) -> Links:
    offered = [_describe(listener) for listener in listeners]
    statuses = route.get("status", {}).get("parents")
    if not statuses:
        yield LinkBuilder("parent", route).waiting("no controller has accepted the route", *offered)
    hosts = listed(route["spec"].get("hostnames", "*"))
    for status in statuses:
        section = status["parentRef"].get("sectionName") or status["parentRef"].get("port", "*")
        wanted = f"the route requests listener {section} and the hostnames {hosts}"
        yield from objects.conditions(route, status, wanted, *offered)


def gateway_links(
    facts: ObjectFacts, gateway: Json, parent: Json | None = None
) -> Generator[Link, None, Json | None]:
    """Check a Gateway's class and listeners, and return a pod of its controller, if any."""
    check, name = LinkBuilder("class", gateway), gateway["spec"]["gatewayClassName"]
    gateway_class = yield from objects.require(facts, check, f"GatewayClass.{_GROUP}", "", name)
    controller = f"its controllerName is {gateway_class['spec']['controllerName']}"
    yield from objects.conditions(gateway_class, gateway_class["status"], controller)
    statuses = gateway["status"].get("listeners", ())
    for status in statuses:
        if (parent or {}).get("sectionName") in {None, status["name"]}:
            yield from objects.conditions(gateway, status, f"listener {status['name']}")
    if not (parent and statuses):
        yield from objects.conditions(gateway, gateway["status"])
    return next(filter(network.is_running, ingresses.controller_pods(facts, gateway_class)), None)


def _describe(listener: Json) -> str:
    allowed = listener["allowedRoutes"]["namespaces"]
    namespaces = format_selector(allowed.get("selector", {})) or allowed["from"]
    address = f"{listener.get('hostname', '*')}:{listener['port']}"
    return f"listener {listener['name']} serves {address}; allowedRoutes.namespaces: {namespaces}"
