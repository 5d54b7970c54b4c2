"""Rules about the pod network's routes, tunnels and reserved addresses."""

from __future__ import annotations

import bisect
import functools
import ipaddress
import itertools
import re
from collections.abc import Iterable, Iterator, Sequence

from labtool.console import summarize
from labtool.diagnosis.facts.model import NETWORK
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model import Json

# The bridge that the CNI project's `bridge` plugin creates.
BRIDGE = "cni0"
# How long a CNI plugin may take to add its routes.
_SETTLE_SECONDS = 10
# A node that is switched off leaves a few reservations behind.
_MANY_ADDRESSES = 32
_MAX_CIDRS = 16384
_OTHER_ADDRESS = "already has an IP address different from"
_VTEP = re.compile(r'"VNI": ?(\d+), ?"VtepMAC": ?"([\da-fA-F:]+)"')


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the findings about the node's end of the pod network."""
    yield from _tunnel_end(view)
    yield from _shadowed_routes(view)
    yield from _stale_addresses(view)
    yield from _sandbox_error(view)
    yield from _lost_host_ports(view)
    yield from _unreserved_pods(view)


def _shadowed_routes(view: NodeView) -> Iterator[Finding]:
    """Yield the routes that take the traffic for a pod CIDR to another interface."""
    routes = [r for r in view.facts.routes or () if r["dst"] != "default" and "dev" in r]
    # Other plugins route single addresses of a CIDR through interfaces of their own. A bridge
    # that one of them has replaced has no link.
    if not any(r["dev"] == BRIDGE and "linkdown" not in r.get("flags", ()) for r in routes):
        return
    devices = {BRIDGE, *view.topology.cni.devices.values()}
    numbered = list(enumerate(routes))
    pod_routes = [(position, route) for position, route in numbered if route["dev"] in devices]
    rivals = [(position, route) for position, route in numbered if route["dev"] not in devices]
    for (position, pod_route), (rival_position, rival) in itertools.product(pod_routes, rivals):
        cidr = _shadowed_cidr(pod_route, rival, is_rival_first=rival_position < position)
        if cidr and any(cidr in node.get("pod_cidrs", ()) for node in view.nodes.values()):
            yield view.finding(
                "pod-route-shadowed",
                Weight.FAULT,
                f"the route `{rival['dst']} dev {rival['dev']}` on {view.name} takes pod traffic "
                f"for {cidr} away from {pod_route['dev']}",
                [NETWORK, view.topology.pod_network],
                "ip route",
                field=rival["dev"],
                actual=rival["dst"],
                expected=cidr,
            )


def _shadowed_cidr(route: Json, rival: Json, *, is_rival_first: bool) -> str:
    """Return the destination of a route for which a rival takes traffic, if it does."""
    network, other = _network(route["dst"]), _network(rival["dst"])
    length = route.get("each", network.prefixlen)
    # The kernel prefers the longest prefix, and then the route that is listed first.
    is_preferred = other.prefixlen > length or (other.prefixlen == length and is_rival_first)
    if not (is_preferred and other.overlaps(network)):
        return ""
    return str(other.supernet(new_prefix=length))


@functools.lru_cache(maxsize=_MAX_CIDRS)  # all nodes have the same destinations
def _network(cidr: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    return ipaddress.ip_network(cidr, strict=False)


def _unreserved_pods(view: NodeView) -> Iterator[Finding]:
    if not (pods := view.facts.unreserved_pods):
        return
    names = summarize(sorted(pod["pod"] for pod in pods.values()))
    what = f"/var/lib/cni/networks on {view.name} has lost the addresses of {names}"
    if taken := sorted(pod["address"] for pod in pods.values() if pod["is_taken"]):
        what += f", and has given {summarize(taken)} to other pods too"
    yield view.finding(
        "pod-addresses-unreserved",
        Weight.FAULT if taken else Weight.DEFECT,
        what,
        [NETWORK] if taken else [],
        "grep -r . /var/lib/cni/networks",
        outlook="new pods can get the same addresses, until these restart",
        items=tuple(sorted(pods)),
    )


def _lost_host_ports(view: NodeView) -> Iterator[Finding]:
    if not (pods := view.facts.lost_host_ports):
        return
    yield view.finding(
        "host-ports-lost",
        Weight.FAULT,
        f"{view.name} has no rules for the host ports of {summarize(sorted(pods.values()))}",
        [NETWORK],
        "iptables -t nat -S CNI-HOSTPORT-DNAT",
        details=("The rules are written only when a pod starts. A firewall reload removes them.",),
        items=tuple(sorted(pods)),
    )


def _sandbox_error(view: NodeView) -> Iterator[Finding]:
    """Yield the state that the CNI plugin sets up only when it starts, if a new pod fails on it."""
    plugin, api = view.topology.pod_network, view.observation.api
    error = ((api and api.sandbox_errors) or {}).get(view.name, "")
    if not error or view.facts.uptime(plugin) <= _SETTLE_SECONDS:
        return
    affects = [plugin, view.runtime]
    subnet_file = view.topology.cni.subnet_file
    if subnet_file and subnet_file in error:
        what = f"{subnet_file} on {view.name} is missing or invalid"
        yield view.finding(
            "cni-subnet-file",
            Weight.CHANGE,
            what,
            affects,
            f"cat {subnet_file}",
            terms=(subnet_file,),
            file=subnet_file,
        )
    addresses = (view.facts.interfaces or {}).get(BRIDGE, {}).get("addresses", ())
    cidrs = view.nodes.get(view.name, {}).get("pod_cidrs", ())
    is_inside = any(_network(a) == _network(cidr) for a in addresses for cidr in cidrs)
    if _OTHER_ADDRESS in error and BRIDGE in error and not is_inside:
        what = f"{BRIDGE} on {view.name} has an address outside the node's pod CIDR"
        command = f"ip address show {BRIDGE}"
        yield view.finding(
            "bridge-address",
            Weight.CHANGE,
            what,
            affects,
            command,
            terms=(_OTHER_ADDRESS,),
            field=BRIDGE,
        )


def missing_pod_routes(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield the nodes that have no route to the pods of another node, or cannot have one."""
    owners = {cidr: v for v in views for cidr in v.nodes.get(v.name, {}).get("pod_cidrs", ())}
    all_routes = (route for view in views for route in view.facts.routes or ())
    # Some CNI plugins allocate addresses themselves, and ignore the Nodes' pod CIDRs.
    if not any(route["dst"] in owners and route.get("dev") == BRIDGE for route in all_routes):
        return
    if overlapping := list(_overlapping_cidrs(views)):
        yield from overlapping
        return
    if not views[0].topology.cni.tunnel:  # nodes send only Flannel's routes
        return
    plugin = views[0].topology.pod_network
    cidrs = sorted((c for c, view in owners.items() if view.facts.process(plugin)), key=_position)
    positions = list(map(_position, cidrs))
    for view in views:
        if not view.facts.routes or view.facts.uptime(plugin) <= _SETTLE_SECONDS:
            continue
        unrouted = (cidrs[index] for index in _unrouted(positions, view.facts.routes))
        # The fix restores all routes, so one is enough.
        if cidr := next((cidr for cidr in unrouted if owners[cidr] is not view), None):
            yield view.finding(
                "pod-route-missing",
                Weight.FAULT,
                f"{view.name} has no route to {cidr}, the pod CIDR of {owners[cidr].name}",
                [NETWORK],
                "ip route",
                expected=cidr,
            )


def _position(cidr: str) -> tuple[int, int, int]:
    """Return a key by which the CIDRs that one route or range stands for are adjacent."""
    network = _network(cidr)
    return network.version, network.prefixlen, int(network.network_address)


def _unrouted(positions: Sequence[tuple[int, int, int]], routes: Iterable[Json]) -> Iterator[int]:
    """Yield the index of each of the sorted CIDRs that has no route of its own."""
    spans = []
    for route in (route for route in routes if route["dst"] != "default"):
        network = _network(route["dst"])
        kind = network.version, route.get("each", network.prefixlen)
        first = bisect.bisect_left(positions, (*kind, int(network.network_address)))
        spans.append(
            (first, bisect.bisect_right(positions, (*kind, int(network.broadcast_address))))
        )
    routed_until = 0
    for first, end in (*sorted(spans), (len(positions), 0)):
        yield from range(routed_until, first)
        routed_until = max(routed_until, end)


def _overlapping_cidrs(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield the nodes whose pod CIDR contains that of another node."""
    cidrs = [
        (_network(cidr), view)
        for view in views
        for cidr in view.nodes.get(view.name, {}).get("pod_cidrs", ())
    ]
    # In this order, a CIDR that contains others is followed by one of them.
    cidrs.sort(key=lambda item: (item[0].version, item[0]))
    reported = set()
    for (outer, view), (inner, other) in itertools.pairwise(cidrs):
        if outer in reported or not outer.overlaps(inner):
            continue
        reported.add(outer)
        yield view.finding(
            "pod-cidr-overlaps",
            Weight.FAULT,
            f"spec.podCIDR of Node {view.name} is {outer}, which overlaps {inner} of {other.name}",
            [NETWORK, view.topology.pod_network],
            "ip route",
            object=f"node/{view.name}",
            actual=str(outer),
        )


def _tunnel_end(view: NodeView) -> Iterator[Finding]:
    """Yield a finding if Flannel has published other addresses than the node has."""
    plugin, tunnel = view.topology.pod_network, view.topology.cni.tunnel
    published = view.nodes.get(view.name, {}).get("tunnel", {})
    is_settled = view.facts.uptime(plugin) > _SETTLE_SECONDS
    if not (tunnel and is_settled and len(view.nodes) > 1):
        return
    for vni, mac in _VTEP.findall(published.get("backend-data", "")):
        device = tunnel.device.format(vni=vni)
        actual = (view.facts.interfaces or {}).get(device, {}).get("mac")
        if actual and actual != mac.lower():
            what = (
                f"{device} on {view.name} has the MAC address {actual}, but the other nodes send "
                f"pod traffic to {mac}, the VtepMAC in the annotations of its Node"
            )
            yield view.finding(
                "tunnel-mac",
                Weight.FAULT,
                what,
                [NETWORK, plugin],
                f"ip link show {device}",
                field=device,
                actual=actual,
                expected=mac,
            )
    address = published.get("public-ip")
    if address and address not in view.node.addresses:
        what = f"the annotations of Node {view.name} send its pod traffic to {address}"
        yield view.finding(
            "tunnel-address",
            Weight.CHANGE,
            what,
            [plugin, NETWORK],
            "ip address",
            is_state=True,
            object=f"node/{view.name}",
            actual=address,
        )


def _stale_addresses(view: NodeView) -> Iterator[Finding]:
    for directory, count in (view.facts.stale_addresses or {}).items():
        if count >= _MANY_ADDRESSES:
            yield view.finding(
                "pod-addresses-stale",
                Weight.CHANGE,
                f"{directory} on {view.name} reserves {count} addresses for pods that do not exist",
                filter(None, [view.topology.pod_network, view.runtime]),
                f"grep -r . {directory}",
                terms=("no IP addresses available",),
                loaded=False,
                file=directory,
                actual=str(count),
            )
