"""Fixes the ports of Services, backends and probes, judging by the sockets that pods have open."""

from __future__ import annotations

import ipaddress

from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.fixes import patches, pod_specs, references, spelling
from labtool.diagnosis.workloads.fixes.fix import Fix, manual
from labtool.diagnosis.workloads.fixes.patches import Edit, find, value_at
from labtool.diagnosis.workloads.names import name_of, namespace_of
from labtool.model import Json

_HANDLERS = [
    f"{kind}Probe.{handler}"
    for kind in ("startup", "readiness", "liveness")
    for handler in ("httpGet", "tcpSocket", "grpc")
]
# How long an application may take to open the port that it declares.
_START_SECONDS = 120


def _open_ports(facts: ObjectFacts, pod: Json, protocol: str) -> set[int]:
    """Return the ports that a pod has open on its IP."""
    if pod["spec"].get("hostNetwork"):
        return set()  # the sockets can belong to any process of the node
    return {
        item["port"]
        for item in facts.listeners(pod) or ()
        if item["protocol"] == protocol
        and (item["address"] == "*" or not ipaddress.ip_address(item["address"]).is_loopback)
    }


def _declared(pod: Json) -> dict[int | str, int]:
    """Return the numbers of a pod's declared ports, by number and by name."""
    return {
        port[field]: port["containerPort"]
        for _, port in find(pod["spec"], "containers.*.ports.*")
        for field in ("containerPort", "name")
        if field in port
    }


def _intended_port(
    facts: ObjectFacts, pod: Json, wrong: int | str, protocol: str
) -> int | str | None:
    """Return the port to use instead of one that is closed or has an unknown name."""
    declared, open_ports = _declared(pod), _open_ports(facts, pod, protocol)
    if isinstance(wrong, str) and wrong not in declared:
        name = spelling.intended(wrong, (key for key in declared if isinstance(key, str)))
        if name and declared[name] in open_ports:
            return name
    if any(item["port"] == declared.get(wrong, wrong) for item in facts.listeners(pod) or ()):
        return None  # the number is right, but the address or the protocol is not
    has_sidecar = any(find(pod["spec"], "initContainers.*.restartPolicy"))
    if has_sidecar or len(pod["spec"]["containers"]) > 1:
        return None  # the open port may belong to another container
    number = spelling.only(open_ports)
    has_other_purpose = wrong in declared and number in declared
    return None if has_other_purpose else number


def target_port(facts: ObjectFacts, service: Json, port: Json, pods: list[Json]) -> Fix | None:
    """Fix a Service's port if all its pods agree on the right value."""
    ports, wrong, protocol = service["spec"]["ports"], port["targetPort"], port["protocol"]
    path = ("spec", "ports", ports.index(port))
    declared = _declared(pods[0])
    targets = {declared.get(x["targetPort"], x["targetPort"]) for x in ports if x != port}
    other_protocol = "UDP" if protocol == "TCP" else "TCP"
    uses_other_protocol = all(wrong in _open_ports(facts, pod, other_protocol) for pod in pods)
    if uses_other_protocol and wrong not in targets:
        return patches.patch(facts, service, [Edit((*path, "protocol"), other_protocol)])
    right = spelling.only(_intended_port(facts, pod, wrong, protocol) for pod in pods)
    if not right or declared.get(right, right) in targets:
        return None
    return patches.patch(facts, service, [Edit((*path, "targetPort"), right)])


def backend_port(facts: ObjectFacts, owner: Json, service: Json, wrong: int | str) -> Fix | None:
    """Fix the port by which an Ingress or an HTTPRoute refers to a Service."""
    ports = [port for port in service["spec"].get("ports", ()) if port["protocol"] == "TCP"]
    by_target = [port for port in ports if port["targetPort"] == wrong]
    number = spelling.only(port["port"] for port in by_target or ports)
    if not number:
        return None
    if owner["kind"] == "Pod":
        return manual(f"connect to port {number}", "the address is a setting of the application")
    right = {"number": number} if owner["kind"] == "Ingress" else number
    edits = []
    for name in references.name_paths(owner, "Service", namespace_of(service), name_of(service)):
        path = (*name[:-1], "port")
        if value_at(owner, path) in (wrong, {"number": wrong}, {"name": wrong}):
            edits.append(Edit(path, right))
    return patches.patch(facts, owner, edits)


def probe(facts: ObjectFacts, pod: Json, status: Json, handler: Json, event: str) -> Fix | None:
    """Fix the scheme, host or port of a failing probe, and of the container's probes like it."""
    correction = _probe_correction(facts, pod, status, handler, event) if handler else None
    if not correction:
        return None
    field, right = correction
    container = pod_specs.container_path(pod, status["name"])
    edits = [
        Edit((*container, *path, field), right)
        for path, other in find(value_at(pod["spec"], container), *_HANDLERS)
        if other["port"] == handler["port"] and other.get(field) == handler.get(field)
    ]
    return pod_specs.change(facts, pod, edits)


def _probe_correction(
    facts: ObjectFacts, pod: Json, status: Json, handler: Json, event: str
) -> tuple[str, int | str | None] | None:
    port, declared = handler["port"], _declared(pod)
    if "HTTP response to HTTPS" in event and handler.get("scheme") == "HTTPS":
        return "scheme", "HTTP"
    running = status["state"].get("running")
    if not running or "statuscode" in event:
        return None
    if host := handler.get("host"):
        is_open = declared.get(port, port) in _open_ports(facts, pod, "TCP")
        return ("host", None) if is_open and host in {"localhost", "127.0.0.1", "::1"} else None
    if port in declared and facts.age(running["startedAt"]) < _START_SECONDS:
        return None
    right = _intended_port(facts, pod, port, "TCP")
    return ("port", right) if right else None
