"""Follows a failing container or probe to the Service or permission that it depends on.

A host in a log or a command is only compared with the Service objects, and is never contacted.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

from labtool.diagnosis.workloads import access, network, pods, resolvers, services
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import pod_specs
from labtool.diagnosis.workloads.fixes.fix import Fix, decision
from labtool.diagnosis.workloads.fixes.patches import Edit
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, LinkStatus, follow, is_true
from labtool.diagnosis.workloads.names import listed, name_of, namespace_of
from labtool.model import Json

# Failures that can come from a dependency even if the application logs no error.
_SILENT = re.compile(r"its command fails|returns 5\d\d|is still running|within timeoutSeconds")
_ERROR = re.compile(
    r"(?i)refused|timed out|i/o timeout|unreachable|bad address|no such host|NXDOMAIN|ENOTFOUND"
    r"|(n't|not|to) (resolve|connect|translate)|UnknownHost|host not found|not known|resolution"
)
# A host and port in a URL, a variable, an nc command, an IP address or a resolver's error.
_ADDRESS = re.compile(
    r"(?:(?P<scheme>\w+)://(?:[^/\s]*@)?"  # postgres://user@db
    r"|_(?:HOST|ADDR)=(?!\w+://)"  # DB_HOST=db
    r"|\bnc (?:-\w+ (?:\d+ )?)*"  # nc -z -w 2 db
    r"|(?=\b\d+\.\d+\.\d)"  # 10.96.0.7
    r"|(?:lookup(?= \S+(?: on |: no such))"  # lookup db: no such host
    r"|nslookup|resolve host:|ENOTFOUND|HostException:) "  # Could not resolve host: db
    r"|(?:bad address|in upstream|host name) ['\"])"  # bad address 'db'
    r"(?P<host>[a-z0-9][a-z0-9.-]*+)(?![\w$])"
    r"(?:(?::| | port )(?P<port>\d+)\b(?!>))?"  # db:80, db 80 or db port 80, but not db 2>&1
)
_DEFAULT_PORTS = {"http": 80, "https": 443}


def with_cause(facts: ObjectFacts, chain: Links) -> Links:
    """Continue a chain that ends at a container or probe, if a dependency of the pod is broken."""
    for link in chain:
        if causes := _broken_dependency(facts, link):
            # As a warning, the failure lets the chain go on and end at its cause.
            yield replace(link, state=LinkStatus.WARNING, fix="", fix_commands=())
            yield from causes
        yield link


def _broken_dependency(facts: ObjectFacts, link: Link) -> list[Link]:
    """Return the links that lead from a container's failure to another one, if there are any."""
    is_container_failure = link.stops and link.id in {"init", "containers", "probes"}
    if not is_container_failure or "OOM" in link.summary:
        return []
    pod = facts.get("pods", link.namespace, link.subject.removeprefix("pod/"))
    if not pod:
        return []
    causes = follow(links(facts, pod, suspected=bool(_SILENT.search(link.summary))))
    has_other_failure = any(cause.stops and cause != link for cause in causes)
    return causes if has_other_failure else []


def links(facts: ObjectFacts, pod: Json, *, suspected: bool = False) -> Links:
    """Check the dependencies that a pod's errors name, or else those that its spec names."""
    yield from access.pod_links(facts, pod)
    errors = "\n".join(filter(_ERROR.search, pods.output(facts, pod)))
    if not (errors or suspected):
        return
    logged, configured = _addresses(errors), _addresses("\n".join(_settings(pod)))
    if (logged or configured) and not is_true(pod, "Ready"):
        yield from network.pod_dns(facts, pod)
    # An error with only an IP address, or without a host, does not show which name was used.
    is_named = any(host[0].isalpha() for host, _ in logged)
    addresses = logged if is_named else configured + logged
    for host, port in addresses:
        if host in {"localhost", "127.0.0.1"}:
            yield from _loopback(facts, pod, host, port)
        else:
            yield from _dependency(facts, pod, host, port)


def _settings(pod: Json) -> Iterator[str]:
    for container in (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]):
        yield " ".join(container.get("command", []) + container.get("args", []))
        for kind in ("startupProbe", "readinessProbe", "livenessProbe"):
            yield " ".join(container.get(kind, {}).get("exec", {}).get("command", ()))
        yield from (f"{item['name']}={item.get('value', '')}" for item in container.get("env", ()))


def _addresses(text: str) -> list[tuple[str, int]]:
    """Return each distinct host and port in a text. An unknown port is 0."""
    pairs = []
    for match in _ADDRESS.finditer(text):
        port = match["port"] or _DEFAULT_PORTS.get(match["scheme"], 0)
        pairs.append((match["host"], int(port)))
    return list(dict.fromkeys(pairs))


def _loopback(facts: ObjectFacts, pod: Json, host: str, port: int) -> Links:
    """Report a pod that connects to itself, if a Service was probably meant."""
    sockets = facts.listeners(pod) if network.is_running(pod) else []
    if sockets is None or any(socket["port"] == port for socket in sockets):
        return
    names = facts.scan(
        Listing("services"),
        f"with port {port}",
        lambda stream: (name_of(item) for item in stream if services.find_port(item, port)),
    )
    if names:
        yield LinkBuilder("dependency", pod).broken(
            f"it uses {host}:{port}, which is the pod itself, and nothing listens there",
            f"Services with that port: {listed(names)}",
        )


def _dependency(facts: ObjectFacts, pod: Json, host: str, port: int) -> Links:
    """Follow the Service that a host name or address belongs to."""
    backend = _service(facts, pod, host)
    if not backend:
        return
    service = facts.get("services", backend["namespace"], backend["name"])
    if host[0].isalpha():
        yield from _dns_policy(facts, pod, host, service)
    # The clients of a headless Service use the ports of its pods.
    if service and service["spec"].get("clusterIP") != "None":
        backend["port"] = port
    client = pod if network.is_running(pod) else None
    yield from services.reference_links(facts, pod, backend, client)


def _dns_policy(facts: ObjectFacts, pod: Json, host: str, service: Json) -> Links:
    spec = pod["spec"]
    problem = (
        "" if resolvers.is_cluster_first(pod) else _resolver_problem(facts, pod, host, service)
    )
    if not problem:
        return
    setting = spec["dnsPolicy"]
    if spec.get("hostNetwork"):
        setting += " with hostNetwork"
    summary = f"it uses {host}, but dnsPolicy {setting} {problem}"
    right = "ClusterFirstWithHostNet" if spec.get("hostNetwork") else "ClusterFirst"
    fix: Fix | None = decision(f"set dnsPolicy to {right} if {host} means a Service")
    if service and spec["dnsPolicy"] != "None":
        fix = pod_specs.change(facts, pod, [Edit(("dnsPolicy",), right)])
    yield LinkBuilder("dependency", pod).broken(summary, fix=fix)


def _resolver_problem(facts: ObjectFacts, pod: Json, host: str, service: Json) -> str:
    """Explain why a pod without the kubelet's clusterDNS cannot resolve a Service, or return ""."""
    resolver = resolvers.configuration(facts, pod)
    if not resolver and resolvers.cache_addresses(facts):
        return ""  # the node may use its cache
    added = pod["spec"].get("dnsConfig", {}).get("nameservers", ())
    servers = resolver.get("nameservers", added)
    if not any(resolvers.serves_cluster(facts, pod, server) for server in servers):
        return "bypasses cluster DNS"
    if not (resolver and service):
        return ""
    name = f"{name_of(service)}.{namespace_of(service)}.svc.{facts.lab['domain']}"
    if resolvers.completes(host, resolver["searches"], name):
        return ""
    return f"has no search domain that expands it to {name}"


def _service(facts: ObjectFacts, pod: Json, host: str) -> Json:
    """Return the name and namespace of the Service that a host means, unless it is external."""
    is_address = host.replace(".", "").isdigit()
    if is_address and (service := _with_cluster_ip(facts, host)):
        return {"name": name_of(service), "namespace": namespace_of(service)}
    relative, qualified, _ = f"{host}.".partition(".svc.")
    match relative.rstrip(".").split("."):
        case [name] if not name.isdigit():
            return {"name": name, "namespace": namespace_of(pod)}
        case [*_, name, namespace] if qualified:
            return {"name": name, "namespace": namespace}
        case [name, namespace] if facts.get("namespaces", "", namespace):
            return {"name": name, "namespace": namespace}
    return {}


def _with_cluster_ip(facts: ObjectFacts, address: str) -> Json:
    if address == facts.lab["dns_address"]:  # a resolver's errors name it
        return {}
    matches = facts.select(
        Listing("services"),
        f"at {address}",
        lambda service: service["spec"].get("clusterIP") == address,
        limit=1,
    )
    return matches[0] if matches else {}
