"""Collects a node's network configuration, and tests its connections to other nodes and to DNS."""

from __future__ import annotations

import base64
import contextlib
import ipaddress
import json
import re
import socket
import time
from collections import Counter
from collections.abc import Collection, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from labtool.node_scripts.helpers import (
    command_output,
    concurrently,
    dns_query,
    dns_response_code,
    find_processes,
    http_request,
    pod_of,
    read_text,
)

_ACCEPTS = re.compile(r"-j ACCEPT|(^| )accept( comment|$)")
_A_RECORD, _MAX_RULES = 1, 50
# Every node tests its own end, so testing all pairs would only make a large cluster slow.
_MAX_TUNNELS = 5
_BRIDGE = "cni0"
# The protocols of the routes that a routing daemon adds. Calico's Felix uses 80.
DAEMON_PROTOCOLS = ("bird", "bgp", "zebra", "80")
_PLUGIN_DEVICES = ("cali", "tunl", "vxlan.calico", "vxlan-v6.calico", "cilium_", "lxc")
_BRIDGE_PORTS = Path("/sys/class/net", _BRIDGE, "brif")
_CONNECT_TWICE = """import socket, sys
for is_last in False, True:
    try:
        socket.create_connection((sys.argv[1], 443), float(sys.argv[2]))
        break
    except OSError as error:
        if is_last:
            print(error.strerror or "timed out")
"""
# libcni keeps the arguments and the result of each call here.
_ATTACHMENTS = Path("/var/lib/cni/results")
# crictl accepts this prefix of an ID. A whole ID looks like a key, and would be redacted.
_SHORT_ID = 13
_RESERVATIONS = Path("/var/lib/cni/networks")


def _connect(host: str, port: int, timeout: float) -> str:
    """Return why a TCP connection fails, or "" if it succeeds."""
    try:
        socket.create_connection((host, port), timeout).close()
    except OSError as error:
        return error.strerror or "timed out"
    return ""


def _request(host: str, port: int, timeout: float) -> str:
    """Return why the API does not respond. A load balancer accepts connections regardless."""
    address = f"[{host}]" if ":" in host else host
    response = http_request(f"https://{address}:{port}/livez/ping", timeout)
    return "" if response["status"] else str(response["text"])


def _is_proxy(target: dict[str, Any]) -> bool:
    """Return whether a target is the control-plane endpoint or the node's own API proxy."""
    return not target["node"] or target["host"] == "127.0.0.1"


def _query(server: tuple[str, int], name: str, timeout: float) -> str:
    """Return why a DNS query fails, or "" if it succeeds (RFC 1035, section 4.1)."""
    try:
        reply, _ = dns_query(server, name, _A_RECORD, timeout)
    except OSError as error:
        return error.strerror or "timed out"
    return dns_response_code(reply)


def _ip(*arguments: str) -> list[dict[str, Any]] | None:
    with contextlib.suppress(ValueError):
        return list(json.loads(command_output("ip", "-j", *arguments)))
    return None


def _interfaces() -> dict[str, dict[str, Any]] | None:
    links = _ip("address")
    if links is None:
        return None
    return {
        link["ifname"]: {
            "up": "UP" in link["flags"],
            "mtu": link["mtu"],
            "mac": link.get("address"),
            "forwarding": read_text(f"/proc/sys/net/ipv4/conf/{link['ifname']}/forwarding").strip(),
            "addresses": [f"{a['local']}/{a['prefixlen']}" for a in link.get("addr_info", ())],
        }
        for link in links
        if "master" not in link and not link["ifname"].startswith("veth")
    }


def _listeners() -> list[dict[str, Any]]:
    pattern = r'(?m)^(\w+) +\S+ +\d+ +\d+ +(\S+):(\d+) +\S+ +users:\(\("([^"]+)",pid=(\d+)'
    rows = re.findall(pattern, command_output("ss", "-Hlntup"))
    return [
        {
            "protocol": protocol,
            "address": address,
            "port": int(port),
            "process": name,
            "pid": pid,
            "pod": pod_of(pid),
        }
        for protocol, address, port, name, pid in rows
    ]


def _firewall(request: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the rules and policies that drop packets, except those of Kubernetes and the CNI."""
    programs = ["iptables", "ip6tables"]
    if read_text("/proc/net/ip_tables_names"):
        programs.append("iptables-legacy")
    rules: list[dict[str, Any]] = []
    for program in programs:
        rules += _iptables_drops(program, tuple(request["own_chains"]))
    for family, table in re.findall(r"table (\w+) (\S+)", command_output("nft", "list", "tables")):
        from_iptables = family != "inet" and table in {"filter", "nat", "mangle", "raw"}
        if not from_iptables and not table.startswith(tuple(request["own_tables"])):
            rules += _nftables_drops(family, table)
    return rules[:_MAX_RULES]


def _iptables_drops(program: str, own_chains: tuple[str, ...]) -> Iterator[dict[str, Any]]:
    command = f"{program}-save -c"
    saved = command_output(*command.split())
    for table, text in re.findall(r"(?ms)^\*(\w+)$(.*?)^COMMIT", saved):
        common = {"command": command, "table": table}
        for chain, packets in re.findall(r"(?m)^:(\S+) DROP \[(\d+):", text):
            accepted = _accepting(re.findall(rf"(?m)^\S+ (-A {re.escape(chain)} .*)$", text))
            policy = f"{program} -P {chain} DROP"
            yield {"rule": policy, "packets": int(packets), "accepted": accepted, **common}
        chains: dict[str, list[str]] = {}
        for packets, rule, chain in re.findall(r"(?m)^\[(\d+):\d+\] (-A (\S+) .*)$", text):
            chains.setdefault(chain, []).append(rule)
            if not re.search(r"-j (DROP|REJECT)", rule) or chain.startswith(own_chains):
                continue
            if not any(f'"{prefix}' in rule for prefix in own_chains):
                yield {
                    "rule": f"{program} {rule}",
                    "packets": int(packets),
                    "number": len(chains[chain]),
                    "accepted": _accepting(chains[chain]),
                    **common,
                }


def _accepting(rules: list[str]) -> list[str]:
    """Return the rules of a chain that keep packets from its later rules and its policy."""
    return list(filter(_ACCEPTS.search, rules))[:_MAX_RULES]


def covers(ports: str, number: int) -> bool:
    """Return whether a rule's ports, such as `22,2379:2381` or `{ 22, 2379-2381 }`, include one."""
    ranges = re.findall(r"(\d+)(?:[:-](\d+))?", ports)
    return any(int(first) <= number <= int(last or first) for first, last in ranges)


def _nftables_drops(family: str, table: str) -> Iterator[dict[str, Any]]:
    listing = command_output("nft", "--handle", "list", "table", family, table)
    for chain, body in re.findall(r"(?ms)^\tchain (\S+) \{[^\n]*(.*?)^\t\}", listing):
        rules = re.findall(r"(?m)^\s*(\S.*?)(?: # handle (\d+))?$", body)
        for number, (rule, handle) in enumerate(rules):
            if not re.search(r"\b(drop|reject)\b", rule):
                continue
            # The first line has the policy, which applies after all rules.
            earlier = [text for text, _ in (rules[:number] if handle else rules)]
            counter = re.search(r" ?counter packets (\d+) bytes \d+", rule)
            yield {
                "rule": f"nft table {table}: {rule.replace(counter[0], '') if counter else rule}",
                "packets": int(counter[1]) if counter else None,
                "command": f"nft list table {family} {table}",
                "chain": [family, table, chain],
                "handle": handle,
                "accepted": _accepting(earlier),
            }


def _reservations() -> dict[Path, list[str]]:
    """Return the files of the host-local plugin, each with the sandbox ID that it starts with."""
    return {
        path: read_text(str(path)).split()[:1]
        for path in _RESERVATIONS.glob("*/*")
        if re.fullmatch(r"[\da-f]*[.:][\da-f.:]+", path.name)
    }


def _unreserved_pods(timeout: float) -> dict[str, dict[str, Any]]:
    """Return the pods on the bridge whose address the host-local plugin has forgotten."""
    # With either key, another plugin or directory may hold the reservations.
    configuration = "".join(read_text(str(path)) for path in Path("/etc/cni/net.d").glob("*"))
    if re.search(r'"(dataDir|ipam)"', configuration):
        return {}
    reserved = {sandbox for owner in _reservations().values() for sandbox in owner}
    # Asking the runtime is slow, so first compare the numbers.
    if len([*_BRIDGE_PORTS.glob("*")]) <= len(reserved):
        return {}
    subnets = re.findall(r"inet (\S+)", command_output("ip", "-4", "address", "show", _BRIDGE))
    addresses = _sandbox_addresses(reserved, subnets[0], timeout) if subnets else {}
    # A pod may have started meanwhile.
    owners = {path.name: owner for path, owner in _reservations().items()}
    return {
        sandbox[:_SHORT_ID]: {"pod": pod, "address": address, "is_taken": address in owners}
        for sandbox, (pod, address) in addresses.items()
        if owners.get(address) != [sandbox]
    }


def _sandbox_addresses(
    skipped: set[str], subnet: str, timeout: float
) -> dict[str, tuple[str, str]]:
    """Return the pod and address of the ready sandboxes in a subnet, as far as time allows."""
    import ipaddress  # noqa: PLC0415 - rarely needed

    ready = command_output("crictl", "pods", "-q", "--state=ready", timeout=timeout).split()
    deadline, addresses = time.monotonic() + 2 * timeout, {}
    for sandbox in sorted({*ready} - skipped):
        if time.monotonic() > deadline:
            break
        with contextlib.suppress(ValueError, LookupError, TypeError):
            output = command_output("crictl", "inspectp", sandbox, timeout=timeout)
            status = json.loads(output)["status"]
            address = status["network"]["ip"]
            is_inside = ipaddress.ip_address(address) in ipaddress.ip_interface(subnet).network
            if is_inside and status["state"] == "SANDBOX_READY":
                addresses[sandbox] = "{namespace}/{name}".format_map(status["metadata"]), address
    return addresses


def _stale_addresses(timeout: float) -> dict[str, int] | None:
    """Count the reservations of the host-local plugin whose pod sandbox does not exist."""
    if not (owners := _reservations()):
        return None
    sandboxes = set(command_output("crictl", "pods", "-q", timeout=timeout).split())
    if not sandboxes:
        return None
    stale = [str(path.parent) for path, owner in owners.items() if sandboxes.isdisjoint(owner)]
    return {directory: stale.count(directory) for directory in set(stale)}


def _lost_host_ports() -> dict[str, str]:
    """Return the pod of each running sandbox that has host ports, but no rule for them."""
    if not (before := _pods_with_host_ports()):
        return {}
    commands = [("iptables-save",), ("ip6tables-save",), ("nft", "list", "ruleset")]
    if read_text("/proc/net/ip_tables_names"):
        commands.append(("iptables-legacy-save",))
    # Each rule has the sandbox's ID in its comment.
    rules = "".join(command_output(*command) for command in commands)
    # A pod may have started or stopped meanwhile.
    pods = before.items() & _pods_with_host_ports().items()
    return {sandbox: pod for sandbox, pod in pods if rules and sandbox not in rules}


def _pods_with_host_ports() -> dict[str, str]:
    pods = {}
    for path in _ATTACHMENTS.glob("*"):
        with contextlib.suppress(ValueError, LookupError, TypeError):
            cached = json.loads(read_text(str(path)))
            uses_portmap = b'"portmap"' in base64.b64decode(cached["config"])
            has_ports = cached["capabilityArgs"]["portMappings"]
            if uses_portmap and has_ports and Path(cached["netns"]).exists():
                names = dict(cached["cniArgs"])
                pod = f"{names['K8S_POD_NAMESPACE']}/{names['K8S_POD_NAME']}"
                pods[cached["containerId"][:_SHORT_ID]] = pod
    return pods


def _conntrack() -> dict[str, int] | None:
    prefix = "/proc/sys/net/netfilter/nf_conntrack_"
    with contextlib.suppress(ValueError):
        return {name: int(read_text(prefix + name)) for name in ("count", "max")}
    return None


def _pod_connection(connections: list[dict[str, Any]], timeout: float) -> str:
    """Return why a pod of CoreDNS cannot reach the kubernetes Service, if its node can."""
    services = [t for t in connections if t.get("is_service") and not t["error"]]
    pids = [process[0] for process in find_processes({"coredns"})] if services else []
    for pid in pids:
        if str(pod_of(pid)).startswith("kube-system/coredns-"):
            enter = ("nsenter", f"--net=/proc/{pid}/ns/net", "python3", "-ISBc", _CONNECT_TWICE)
            return command_output(*enter, services[0]["host"], str(timeout)).strip()
    return ""


def compact_routes(routes: list[dict[str, Any]], devices: Collection[str]) -> list[dict[str, Any]]:
    """Join the routes through a tunnel into ranges, because there is one for every other node.

    A range has the prefix length of its routes in `each`. Routes to the same destination stay as
    they are, because their order matters.
    """
    counts = Counter(route["dst"] for route in routes)
    others: list[dict[str, Any]] = []
    groups: dict[tuple[str, int, int], list[Any]] = {}
    for route in routes:
        if route.get("dev") in devices and "/" in route["dst"] and counts[route["dst"]] == 1:
            network = ipaddress.ip_network(route["dst"])
            groups.setdefault((route["dev"], network.version, network.prefixlen), []).append(
                network
            )
        else:
            others.append(route)
    ranges = [
        {"dst": str(joined), "dev": device, "each": length}
        for (device, _, length), networks in groups.items()
        for joined in ipaddress.collapse_addresses(networks)
    ]
    return [*others, *ranges]


def without_plugin_routes(routes: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Omit the routes of a plugin such as Calico, which has one for every other node.

    Its address blocks are scattered, so they form no ranges. Only beside the bridge's route can
    they be a fault that the diagnosis knows.
    """
    if any(route.get("dev") == _BRIDGE for route in routes):
        return routes

    def is_managed(route: dict[str, Any]) -> bool:
        is_learned = route.get("protocol") in DAEMON_PROTOCOLS
        return is_learned or route.get("dev", "").startswith(_PLUGIN_DEVICES)

    return [route for route in routes if route["dst"] == "default" or not is_managed(route)]


def send_requests(request: dict[str, Any]) -> dict[str, Any]:
    """Test the node's connections to other nodes, through the tunnel, and to the DNS Service."""
    timeout, tunnel = request["timeout"], request.get("tunnel") or {"devices": ()}
    routes = [route for family in request["families"] for route in _ip(family, "route") or ()]
    tunneled = (route for route in routes if route.get("dev") in tunnel["devices"])
    gateways = [*dict.fromkeys(r["gateway"] for r in tunneled if "gateway" in r)][:_MAX_TUNNELS]
    tests = [
        *(
            partial(_request if _is_proxy(t) else _connect, t["host"], t["port"], timeout)
            for t in request["connect"]
        ),
        *(partial(_query, (q["host"], 53), q["name"], timeout) for q in request["resolve"]),
        *(partial(_connect, gateway, tunnel["port"], timeout) for gateway in gateways),
    ]
    errors = iter(concurrently(tests))  # consumed below in the order of `tests`
    return {
        "routes": compact_routes(without_plugin_routes(routes), tunnel["devices"]),
        "conntrack": _conntrack(),
        "connections": [{**target, "error": next(errors)} for target in request["connect"]],
        "queries": [{**query, "error": next(errors)} for query in request["resolve"]],
        "tunnels": {gateway: next(errors) for gateway in gateways},
    }


def collect(request: dict[str, Any]) -> dict[str, Any]:
    """Return the facts about the node's network."""
    facts = send_requests(request)
    return {
        **facts,
        "pod_connection": _pod_connection(facts["connections"], request["timeout"]),
        "interfaces": _interfaces(),
        "listeners": _listeners(),
        "lost_host_ports": _lost_host_ports(),
        "unreserved_pods": _unreserved_pods(request["timeout"]),
        # The counters include the test connections.
        "firewall": _firewall(request),
        "queueing": re.findall(r"(?m)^qdisc (?:netem|tbf) .*$", command_output("tc", "qdisc")),
    }


def inspect(request: dict[str, Any]) -> dict[str, Any]:
    """Return the details of a suspect node."""
    return {"stale_addresses": _stale_addresses(request["timeout"])}
