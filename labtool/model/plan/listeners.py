"""Works out where a component listens if the user changed its flags in lab.yaml's `extra_args`.

`labtool.model.plan.components` lists the default ports and health URLs. They are adjusted here, so
that commands such as `labtool verify` and `labtool ports` use the real ones.
"""

from __future__ import annotations

import urllib.parse
from collections.abc import Iterator, Mapping
from dataclasses import replace

from labtool.model.plan.component_types import KUBELET_PORT, Bind, Component, Port
from labtool.model.spec.networks import in_url

Flags = Mapping[str, str]
WILDCARDS = frozenset({"0.0.0.0", "::"})  # noqa: S104 - only compared
# The section of `extra_args` for each component whose name differs from it.
_SECTIONS = {
    "kube-apiserver": "apiserver",
    "kube-controller-manager": "controller_manager",
    "kube-scheduler": "scheduler",
    "kube-proxy": "kube_proxy",
}
_KUBELET_READ_ONLY = Port(10255, "read-only API", Bind.ANY, tls=False)
# Maps a default port to the flags that set its address and number. Port 0 disables the listener.
_FLAGS = {
    6443: ("bind-address", "secure-port"),
    10257: ("bind-address", "secure-port"),
    10259: ("bind-address", "secure-port"),
    KUBELET_PORT: ("address", "port"),
    10255: ("address", "read-only-port"),
    10248: ("healthz-bind-address", "healthz-port"),
    10249: ("metrics-bind-address", "metrics-port"),
    10256: ("healthz-bind-address", "healthz-port"),
    8081: ("healthz-ip", "healthz-port"),
}
_URL_FLAGS = {2379: "listen-client-urls", 2380: "listen-peer-urls", 2381: "listen-metrics-urls"}


def section_of(component: Component) -> str:
    """Return the name of a component's section in `extra_args`."""
    return _SECTIONS.get(component.name, component.name)


def configured(component: Component, extra_args: Mapping[str, Flags]) -> Component:
    """Return the component with its ports and health URL adjusted for `extra_args`."""
    flags = extra_args.get(section_of(component))
    if not flags:
        return component
    optional = (_KUBELET_READ_ONLY,) if "read-only-port" in flags else ()
    ports = tuple(new for port in (*component.ports, *optional) for new in _apply(port, flags))
    return replace(component, ports=ports, health=_health(component.health, ports))


def _apply(port: Port, flags: Flags) -> Iterator[Port]:
    """Yield the ports that replace a default port under these flags, or none if it is disabled."""
    if urls := flags.get(_URL_FLAGS.get(port.number, "")):
        yield from _from_urls(port, urls)
        return
    address_flag, port_flag = _FLAGS.get(port.number, ("", ""))
    address, number = flags.get(address_flag, ""), flags.get(port_flag, "")
    if number != "0":
        new_number = int(number) if number.isdecimal() else port.number
        yield _rebind(port, new_number, [address] if address else [])


def _from_urls(port: Port, urls: str) -> Iterator[Port]:
    """Yield a port for each port number and scheme in a list of etcd's URLs."""
    hosts: dict[tuple[int, bool], list[str]] = {}  # by port number and use of TLS
    for text in urls.split(","):
        try:
            url = urllib.parse.urlsplit(text.strip())
            if url.port and url.hostname:
                host = "127.0.0.1" if url.hostname == "localhost" else url.hostname
                hosts.setdefault((url.port, url.scheme == "https"), []).append(host)
        except ValueError:
            continue  # etcd rejects the URL with its own error message
    # Yield the default port first.
    for (number, tls), addresses in sorted(hosts.items(), key=lambda h: h[0][0] != port.number):
        moved = _rebind(port, number, addresses)
        yield replace(moved, tls=tls, client_certificate=port.client_certificate and tls)


def _rebind(port: Port, number: int, addresses: list[str]) -> Port:
    if number != port.number:
        port = replace(port, number=number, default=port.number)
    if WILDCARDS.intersection(addresses):
        return replace(port, bind=Bind.ANY_FAMILY)
    return replace(port, addresses=tuple(addresses))


def _health(template: str, ports: tuple[Port, ...]) -> str:
    """Return the health URL on the configured port, or "" if that port is disabled."""
    url = urllib.parse.urlsplit(template)
    port = next((p for p in ports if (p.default or p.number) == url.port), None)
    if port is None:
        return ""
    host = in_url(port.addresses[0]) if port.addresses else url.hostname
    scheme = "https" if port.tls else "http"
    return url._replace(scheme=scheme, netloc=f"{host}:{port.number}").geturl()
