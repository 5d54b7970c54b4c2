"""The links of an Ingress: its class, its controller, its backends and a request for each path.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from http import HTTPStatus
from urllib.parse import quote

from labtool.diagnosis.workloads import network, objects, pods, services
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts, on_node
from labtool.diagnosis.workloads.fixes import patches, spelling
from labtool.diagnosis.workloads.fixes.fix import Fix, decision
from labtool.diagnosis.workloads.fixes.patches import Edit
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, is_true
from labtool.diagnosis.workloads.names import kubectl, listed, name_of, namespace_of
from labtool.model import Json
from labtool.model.spec.networks import host_port

_NAME_LABELS = ("app.kubernetes.io/name", "k8s-app", "app")
_LABEL_VALUE = re.compile(r"[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?")
_DEFAULT_CLASS = "ingressclass.kubernetes.io/is-default-class"
_CLASS_ANNOTATION = "kubernetes.io/ingress.class"
_REWRITE = "nginx.ingress.kubernetes.io/rewrite-target"
_PORT_NAMES = {"http": ("web", "http", 80), "https": ("websecure", "https", 443)}


@dataclass(frozen=True, slots=True)
class _Route:
    host: str
    path: str
    service: str
    port: int | str

    @property
    def host_header(self) -> str:
        return self.host.replace("*", "any") or "labtool.invalid"

    @property
    def url_path(self) -> str:
        return quote(self.path, "/%:@")


def links(facts: ObjectFacts, ingress: Json) -> Links:
    """Follow an Ingress from its class to a response through its controller."""
    ingress_class = _class_of(facts, ingress)
    yield _class(facts, ingress, ingress_class)
    candidates = controller_pods(facts, ingress_class)
    yield from _controller(facts, ingress, ingress_class, candidates)
    controller = candidates[-1] if candidates else None
    routes = list(_routes(ingress))
    for name, port in dict.fromkeys((route.service, route.port) for route in routes):
        yield from services.reference_links(
            facts, ingress, {"name": name, "port": port}, controller
        )
    yield from _certificates(facts, ingress)
    backends = (facts.get("services", namespace_of(ingress), route.service) for route in routes)
    if not all(services.is_internal(facts, service) for service in backends):
        yield LinkBuilder("request", ingress).unknown("external backends are not contacted")
    elif controller:
        yield from (_request(facts, ingress, route, controller) for route in routes)


def _annotations(obj: Json) -> Json:
    return dict(obj["metadata"].get("annotations", {}))


def _class_name(ingress: Json) -> str:
    annotated = _annotations(ingress).get(_CLASS_ANNOTATION, "")
    return str(ingress["spec"].get("ingressClassName") or annotated)


def _class_of(facts: ObjectFacts, ingress: Json) -> Json:
    classes = facts.items("ingressclasses")
    if name := _class_name(ingress):
        return next((item for item in classes if name_of(item) == name), {})
    # Some controllers serve an Ingress without a class. The request shows whether this one does.
    return max(
        classes, key=lambda item: _annotations(item).get(_DEFAULT_CLASS) == "true", default={}
    )


def _class(facts: ObjectFacts, ingress: Json, ingress_class: Json) -> Link:
    check, commands = LinkBuilder("class", ingress), ("kubectl get ingressclasses",)
    if ingress_class:
        controller = ingress_class["spec"]["controller"]
        return check.ok(f"IngressClass {name_of(ingress_class)} has the controller {controller}")
    if names := [name_of(item) for item in facts.items("ingressclasses")]:
        summary = f"IngressClass {_class_name(ingress)} does not exist, so no controller serves it"
        fix = _class_fix(facts, ingress, names)
        return check.broken(summary, commands=commands, fix=fix)
    summary = "the cluster has no IngressClass, so no ingress controller is installed"
    fix = patches.add_on(facts, "gateway")
    return check.broken(summary, commands=commands, fix=fix)


def _class_fix(facts: ObjectFacts, ingress: Json, names: list[str]) -> Fix | None:
    right = spelling.intended(_class_name(ingress), names)
    # Another controller would ignore annotations, which may restrict access.
    has_settings = any(".ingress." in key for key in _annotations(ingress))
    if not (right or has_settings):
        right = spelling.only(names)
    # Some controllers serve a class that has no IngressClass.
    is_served = ingress["status"].get("loadBalancer", {}).get("ingress")
    if is_served or not right:
        return decision(f"set spec.ingressClassName to {' or '.join(names)}")
    edits = [Edit(("spec", "ingressClassName"), right)]
    if _CLASS_ANNOTATION in _annotations(ingress):
        edits.append(Edit(("metadata", "annotations", _CLASS_ANNOTATION), None))
    aftermath = patches.Aftermath("The clients of that controller can then reach it")
    return patches.patch(facts, ingress, edits, aftermath)


def controller_pods(facts: ObjectFacts, ingress_class: Json) -> list[Json]:
    """Return the pods named like the controller, ready ones last. The API does not link them."""
    spec = ingress_class["spec"]  # of an IngressClass or a GatewayClass
    domain, _, path = (spec.get("controller") or spec["controllerName"]).partition("/")
    names = {labels_of(ingress_class).get(_NAME_LABELS[0], path), domain.partition(".")[0]}
    values = ",".join(sorted(filter(_LABEL_VALUE.fullmatch, names)))

    def is_controller(pod: Json) -> bool:
        if names.isdisjoint(labels_of(pod).get(key) for key in _NAME_LABELS):
            return False
        has_ended = pod["status"].get("phase") in {"Succeeded", "Failed"}
        return not has_ended and any(_port(pod, scheme) for scheme in _PORT_NAMES)

    by_name = {}
    for key in _NAME_LABELS:
        listing = Listing("pods", labels=f"{key} in ({values})")
        for pod in facts.select(listing, "controllers", is_controller):
            by_name[network.full_name(pod)] = pod
    return sorted(by_name.values(), key=pods.health)


def _port(controller: Json, scheme: str) -> int | None:
    usual = _PORT_NAMES[scheme]
    for container in controller["spec"]["containers"]:
        for port in container.get("ports", ()):
            if port.get("name") in usual or port["containerPort"] in usual:
                return int(port["containerPort"])
    return None


def _controller(
    facts: ObjectFacts, ingress: Json, ingress_class: Json, candidates: list[Json]
) -> Links:
    check, name = LinkBuilder("controller", ingress), ingress_class["spec"]["controller"]
    if candidates:
        if not is_true(candidates[-1], "Ready"):
            yield check.warning(f"no pod of {name} is ready", commands=())
            yield from pods.links(facts, candidates[-1])
        yield check.ok(f"pod {network.full_name(candidates[-1])} is ready")
    elif ingress["status"].get("loadBalancer", {}).get("ingress"):
        yield check.unknown(f"found no pod of {name}, so no request is sent through it")
    else:
        summary = f"found no pod of {name}, and no controller has given the Ingress an address"
        yield check.broken(summary, commands=("kubectl get pods --all-namespaces",))


def _routes(ingress: Json) -> Iterator[_Route]:
    paths = [
        (rule.get("host", ""), path.get("path") or "/", path["backend"])
        for rule in ingress["spec"].get("rules", ())
        for path in rule.get("http", {}).get("paths", ())
    ]
    for host, path, backend in (*paths, ("", "/", ingress["spec"].get("defaultBackend", {}))):
        if service := backend.get("service"):
            port = service["port"].get("number") or service["port"]["name"]
            yield _Route(host, path, service["name"], port)


def _certificates(facts: ObjectFacts, ingress: Json) -> Links:
    check, namespace = LinkBuilder("tls", ingress), namespace_of(ingress)
    for name in filter(None, (item.get("secretName") for item in ingress["spec"].get("tls", ()))):
        commands = (kubectl(ingress, f"describe secret/{name}"),)
        secret = yield from objects.require(facts, check, "Secret", namespace, name)
        if not {"tls.crt", "tls.key"} <= {*secret["keys"]}:
            summary = f"Secret {name} needs the keys tls.crt and tls.key"
            yield check.broken(summary, f"its keys: {listed(secret['keys'])}", commands=commands)
        yield check.ok(f"Secret {name} has a certificate and a key")


def _request(facts: ObjectFacts, ingress: Json, route: _Route, controller: Json) -> Link:
    """Send a request to the controller's pod. The host is only a header, and is never resolved."""
    check = LinkBuilder("request", ingress)
    scheme = _scheme(ingress, route)
    request = f"GET {scheme}://{route.host or '*'}{route.url_path}"
    port = _port(controller, scheme)
    result = _send(facts, route, scheme, controller, port) if port else {}
    if not result:
        return check.unknown(f"{request} could not be sent")
    status = result.get("status", 0)
    if status and status != HTTPStatus.NOT_FOUND and status < HTTPStatus.INTERNAL_SERVER_ERROR:
        return check.ok(f"{request} returns {status} through the controller")
    body = " ".join(result.get("body", "").split())
    evidence = f"{request}: {result.get('error') or status} {body}"
    direct = _send_to_backend(facts, ingress, route)
    if status and direct.get("status") == status:
        return _application_error(ingress, route, controller, status, evidence)
    lines = facts.logs(controller, controller["spec"]["containers"][0]["name"]) or ()
    return check.broken(
        f"the backend accepts connections, but {request} fails through the controller",
        evidence,
        f"the same request to the pod: {direct.get('error') or direct.get('status', 'not sent')}",
        *(f"log: {line}" for line in lines if name_of(ingress) in line),
        commands=(kubectl(controller, f"logs {name_of(controller)}"),),
        identified=False,
    )


def _scheme(ingress: Json, route: _Route) -> str:
    hosts = [name for item in ingress["spec"].get("tls", ()) for name in item.get("hosts", "*")]
    return "https" if any(fnmatchcase(route.host_header, name) for name in hosts) else "http"


def _send(facts: ObjectFacts, route: _Route, scheme: str, pod: Json, port: int) -> Json:
    url = f"{scheme}://{host_port(pod['status']['podIP'], port)}{route.url_path}"
    return facts.http(on_node(pod["spec"]["nodeName"]), url, route.host_header)


def _send_to_backend(facts: ObjectFacts, ingress: Json, route: _Route) -> Json:
    service = facts.get("services", namespace_of(ingress), route.service)
    flows = services.flows_to(facts, service, [services.find_port(service, route.port)])
    if not flows:
        return {}
    return _send(facts, route, "http", flows[0].server, flows[0].port)


def _application_error(
    ingress: Json, route: _Route, controller: Json, status: int, evidence: str
) -> Link:
    check = LinkBuilder("request", ingress)
    summary = f"the application behind Service {route.service} returns {status} for {route.path}"
    if status != HTTPStatus.NOT_FOUND:
        return check.broken(summary, evidence)
    if _REWRITE in _annotations(ingress) and "nginx" not in name_of(controller):
        return check.broken(
            f"{summary}: this controller ignores the annotation {_REWRITE}", evidence
        )
    # The application may serve only longer paths under this prefix.
    return check.warning(f"{summary}; the path is passed on unchanged", evidence)
