"""Rules about a node's interfaces, routes, firewall, kernel parameters and resolver."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from labtool.diagnosis.facts import flows
from labtool.diagnosis.facts.model import DNS, KERNEL, KUBELET, NETWORK, NODE, PROXY, Part
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules import cni_config, firewall, pod_network
from labtool.model import Json
from labtool.model.flags import duration_seconds
from labtool.model.plan.components import CLUSTER
from labtool.model.spec.networks import IPV4

# Less loss or delay may emulate a WAN on purpose.
_HARMFUL_PERCENT, _HARMFUL_SECONDS = 5, 0.5
_FORWARDING = ("net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding")


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the findings about the node's network."""
    yield from _interfaces(view)
    yield from firewall.findings(view)
    yield from _queueing(view)
    if view.node.role in CLUSTER:
        yield from _kernel_parameters(view)
        yield from _routes(view)
        yield from pod_network.findings(view)
        yield from cni_config.findings(view)
        yield from _resolver(view)


class _Interface(NamedTuple):
    name: str
    facts: Json


def _node_interface(view: NodeView) -> _Interface | None:
    """Return the interface that has the node's address."""
    for name, interface in (view.facts.interfaces or {}).items():
        if any(address.startswith(f"{view.node.address}/") for address in interface["addresses"]):
            return _Interface(name, interface)
    return None


def _interfaces(view: NodeView) -> Iterator[Finding]:
    if (interfaces := view.facts.interfaces) is None:
        return
    main, cni = _node_interface(view), view.topology.cni
    everything = [NETWORK, *view.components]
    if main is None and view.topology.capabilities(view.node).has_container:
        what = f"{view.name} no longer has its IP address, {view.node.address}"
        yield view.finding(
            "node-address-lost",
            Weight.FAULT,
            what,
            everything,
            "ip address",
            down=True,
            expected=view.node.address,
        )
    pod_devices = {*cni.devices.values(), pod_network.BRIDGE}
    for name, interface in interfaces.items():
        is_main = main is not None and name == main.name
        if not interface["up"] and (is_main or name in pod_devices):
            what = f"the interface {name} on {view.name} is down"
            affects = everything if is_main else [cni.component, NETWORK]
            yield view.finding(
                "interface-down",
                Weight.FAULT,
                what,
                affects,
                "ip link",
                down=is_main,
                field=name,
                actual="down",
                expected="up",
            )


def small_mtus(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield the nodes whose MTU is smaller than that of another node."""
    mtus = {view.name: main.facts["mtu"] for view in views if (main := _node_interface(view))}
    most = max(mtus.values(), default=0)
    for view in views:
        if view.node.role not in CLUSTER or mtus.get(view.name, most) == most:
            continue
        what = f"the MTU of {view.name} is {mtus[view.name]}, but another node's is {most}"
        yield view.finding(
            "mtu-differs",
            Weight.CHANGE,
            what,
            [view.topology.pod_network, NETWORK],
            "ip link",
            actual=str(mtus[view.name]),
            expected=str(most),
        )


def _queueing(view: NodeView) -> Iterator[Finding]:
    for discipline in view.facts.queueing:
        what = f"traffic control on {view.name} delays or drops packets: {discipline.strip()}"
        root = re.search(r" dev (\S+) root ", discipline)
        is_fault = root and _carries_cluster_traffic(view, root[1]) and _is_harmful(discipline)
        weight = Weight.FAULT if is_fault else Weight.CHANGE
        yield view.finding(
            "traffic-shaping",
            weight,
            what,
            [NETWORK],
            "tc qdisc",
            actual=discipline.strip(),
            active=bool(is_fault),
        )


def _carries_cluster_traffic(view: NodeView, device: str) -> bool:
    main = _node_interface(view)
    return device in {main and main.name, pod_network.BRIDGE, *view.topology.cni.devices.values()}


def _is_harmful(discipline: str) -> bool:
    """Return whether netem degrades traffic severely. A test connection can succeed regardless."""
    lost = re.findall(r"\b(?:loss|corrupt) (\d+(?:\.\d+)?)%", discipline)
    if sum(map(float, lost)) >= _HARMFUL_PERCENT:
        return True
    delay = re.search(r"\bdelay (\S+)", discipline)
    return bool(delay and duration_seconds(delay[1]) >= _HARMFUL_SECONDS)


def _wrong_parameters(view: NodeView) -> dict[str, tuple[str, str]]:
    """Return the expected and current value of each kernel parameter that differs."""
    wrong = dict((view.facts.drift or {}).get("sysctls", {}))
    if IPV4 not in view.topology.families:
        return wrong
    uses_bridge = pod_network.BRIDGE in (view.facts.interfaces or {})
    for name, value in view.facts.sysctls.items():
        is_needed = uses_bridge or name in _FORWARDING
        if is_needed and value == "0":
            wrong[name] = ("1", "0")
    main = _node_interface(view)
    if main and main.facts.get("forwarding") == "1":  # the others may be off on purpose
        wrong.pop(_FORWARDING[0], None)
    # Writing the general parameter also sets that of every interface.
    if uses_bridge and _FORWARDING[0] not in wrong:
        wrong |= dict.fromkeys(_interfaces_without_forwarding(view), ("1", "0"))
    return wrong


def _interfaces_without_forwarding(view: NodeView) -> Iterator[str]:
    """Yield the kernel parameter of each interface that drops the pod traffic that it receives."""
    for name, interface in (view.facts.interfaces or {}).items():
        if interface.get("forwarding") == "0" and _carries_cluster_traffic(view, name):
            yield f"net.ipv4.conf.{name.replace('.', '/')}.forwarding"


def _kernel_parameters(view: NodeView) -> Iterator[Finding]:
    for name, (deployed, current) in _wrong_parameters(view).items():
        what = f"{name} on {view.name} is {current} instead of {deployed}"
        weight = Weight.FAULT
        if name in _FORWARDING or name.endswith(".forwarding"):
            what += ", so the node does not forward pod traffic"
        elif "bridge-nf-call" in name:
            what += ", so Services fail between pods on the node"
        else:
            weight = Weight.CHANGE
        affects = [KERNEL, NETWORK, PROXY, *filter(None, [view.topology.pod_network])]
        setting = rf"(?m)^\s*-?{re.escape(name)}\s*=\s*{re.escape(str(current))}\s*$"
        files = tuple(
            path
            for path in view.facts.files or ()
            if path.startswith("/etc/sysctl.") and re.search(setting, view.facts.text(path))
        )
        details = tuple(f"{path} sets this value, so also change it there." for path in files)
        yield view.finding(
            "kernel-parameter",
            weight,
            what,
            affects,
            f"sysctl {name}",
            terms=(name,),
            details=details,
            field=name,
            actual=str(current),
            expected=deployed,
            items=files,
        )


def _routes(view: NodeView) -> Iterator[Finding]:
    if not (routes := view.facts.routes):
        return
    destinations = {route["dst"] for route in routes}
    if "default" not in destinations and view.topology.capabilities(view.node).has_container:
        what = f"{view.name} has no default route, so it cannot reach Service addresses"
        yield view.finding(
            "default-route-missing",
            Weight.DEFECT,
            what,
            [NETWORK, PROXY],
            "ip route",
            terms=("unreachable",),
            outlook="",
        )
    for route in routes:
        # `ip route add` leaves the protocol unset, whereas routing daemons set theirs.
        if (
            route.get("type") in {"blackhole", "unreachable", "prohibit"}
            and "protocol" not in route
        ):
            what = f"{view.name} has the route `{route['type']} {route['dst']}`"
            yield view.finding(
                "null-route",
                Weight.CHANGE,
                what,
                [NETWORK],
                "ip route",
                actual=route["dst"],
                active=_blocks_failed_flow(view, route["dst"]),
            )


def _blocks_failed_flow(view: NodeView, destination: str) -> bool:
    """Return whether a route covers the other end of a failed request from or to the node."""
    passages = flows.failed_passages(view.topology, view.observation).get(view.name, ())
    return any(flows.contains(destination, passage.peer) for passage in passages)


def _resolver(view: NodeView) -> Iterator[Finding]:
    """Yield a finding if CoreDNS would forward queries to itself."""
    path = view.flags(KUBELET).get("resolv-conf") or str(view.kubelet_config.get("resolvConf"))
    servers = re.findall(r"(?m)^nameserver +(\S+)", view.facts.text(path))
    services = (view.observation.api and view.observation.api.services) or {}
    if services.get("corefile") and "resolv.conf" not in services["corefile"]:
        return  # CoreDNS names its own upstream servers
    for server in (s for s in servers if s.startswith("127.") or s == view.topology.dns_address):
        what = f"{path} on {view.name} has the name server {server}, so CoreDNS queries itself"
        # Kubespray makes CoreDNS each node's resolver, so only an error shows that it loops.
        is_intended = view.layout.by_kubespray and server == view.topology.dns_address
        yield view.finding(
            "resolver-loop",
            Weight.CHANGE if is_intended else Weight.DEFECT,
            what,
            [Part(DNS), NODE] if view.topology.is_lab else [Part(DNS)],
            f"cat {path}",
            terms=("plugin/loop",),
            loaded=not is_intended,
            is_note=not is_intended,
            file=path,
            field="nameserver",
            actual=server,
        )
