"""Lists the state of a node outside its files, except what changes by itself."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from cryptography import x509

from labtool.diagnosis.facts.flows import is_within
from labtool.diagnosis.facts.observation import NodeFacts
from labtool.diagnosis.workloads.names import is_condition_taint
from labtool.model import Json
from labtool.model.pki import x509_info
from labtool.model.plan.topology import Topology
from labtool.node_scripts.network import DAEMON_PROTOCOLS

# Pods and the CNI plugin create these, some only while a pod needs them.
_POD_DEVICE = re.compile(r"cni\d|flannel|cali|tunl|vxlan|lxc|cilium|kube-|nodelocal|veth|bwp|weave")
_LEARNED = {"kernel", "ra", *DAEMON_PROTOCOLS}


class Subject(NamedTuple):
    """A kind of state.

    Attributes:
        label: how a sentence names an item, whose name is `{}`.
        command: shows it.
        is_complete: whether an item that only one observation has was added or removed.
    """

    label: str
    command: str
    is_complete: bool = True


PARAMETER = Subject("{}", "sysctl {}", is_complete=False)
HOST = Subject("{}", "sh -c 'hostname; swapon; ip rule'", is_complete=False)
INTERFACE = Subject("the interface {}", "ip address")
LINK = Subject("the {}", "ip address", is_complete=False)
ROUTE = Subject("the route `{}`", "ip route")
FIREWALL = Subject("the firewall rule `{}`", "nft list ruleset")
QUEUEING = Subject("the queueing discipline `{}`", "tc qdisc")
BINARY = Subject("{}", "ls -l {}")
PATH = Subject("{}", "ls -ld {}", is_complete=False)
UNIT = Subject("{}.service", "systemctl status {}", is_complete=False)
CREDENTIAL = Subject("{}", "ls -l {}", is_complete=False)
KEYS = Subject("what the API server {} with", "ls -l /etc/kubernetes/pki", is_complete=False)
# These are fields of the Node object.
TAINT = Subject("the taint {}", "")
LABEL = Subject("the label {}", "")
NODE_FIELD = Subject("the Node's {}", "", is_complete=False)

# The value of each item by its name, or None if the subject was not observed.
State = dict[Subject, dict[str, str] | None]


def of_host(topology: Topology, facts: NodeFacts) -> State:
    """Return the state that the probes found. An item without a value is only present."""
    interfaces = facts.interfaces or {}
    own = [name for name in interfaces if not _POD_DEVICE.match(name)]
    settings = facts.sysctls | facts.host_settings | {"the host name": facts.hostname or ""}
    binaries = {
        p: "executable" if x else "not executable" for p, x in (facts.binaries or {}).items()
    }
    # A probe that failed leaves its lists empty.
    has_network = facts.interfaces is not None
    return {
        PARAMETER: {name: value for name, value in settings.items() if "." in name and value},
        HOST: {name: value for name, value in settings.items() if "." not in name and value},
        INTERFACE: dict.fromkeys(own, "") if has_network else None,
        LINK: dict(_links(topology, interfaces)),
        ROUTE: dict.fromkeys(_routes(topology, facts.routes), "") if facts.routes else None,
        FIREWALL: {rule["rule"]: "" for rule in facts.firewall} if has_network else None,
        QUEUEING: dict.fromkeys(_queueing(facts.queueing), "") if has_network else None,
        BINARY: binaries or None,
        PATH: {p: kind for p, kind in facts.paths.items() if p.startswith(("/etc/", "/var/lib/"))},
        UNIT: {name: i.unit["UnitFileState"] for name, i in facts.components.items() if i.unit},
        CREDENTIAL: dict(_credentials(facts)),
        KEYS: {use: ", ".join(keys) for use, keys in facts.keys.items() if keys},
    }


def of_node(node: Json) -> State:
    """Return the state of a Node object."""
    taints = (taint for taint in node["taints"] if not is_condition_taint(taint["key"]))
    fields = {"addresses": node["addresses"], "podCIDRs": node["pod_cidrs"]}
    return {
        TAINT: {f"{taint['key']}:{taint['effect']}": "" for taint in taints},
        LABEL: node.get("labels"),
        NODE_FIELD: node.get("versions", {})
        | {name: ", ".join(sorted(values)) or "none" for name, values in fields.items()},
    }


def _links(topology: Topology, interfaces: dict[str, Json]) -> Iterator[tuple[str, str]]:
    endpoint = topology.endpoint.rpartition(":")[0]
    for name, interface in interfaces.items():
        yield f"MTU of {name}", str(interface["mtu"])
        if _POD_DEVICE.match(name):
            continue
        # A virtual address moves between nodes, and IPv6 addresses may be temporary.
        addresses = (a for a in interface["addresses"] if not re.search(":|/32$", a))
        fixed = sorted(a for a in addresses if not a.startswith(f"{endpoint}/"))
        yield f"state of {name}", "up" if interface["up"] else "down"
        if fixed:
            yield f"address of {name}", ", ".join(fixed)


def _routes(topology: Topology, routes: list[Json]) -> Iterator[str]:
    for route in routes:
        if route.get("protocol") in _LEARNED or _POD_DEVICE.match(route.get("dev", "")):
            continue
        if "type" in route or not is_within(route["dst"], topology.pod_cidr):
            via = route.get("gateway") and f"via {route['gateway']}"
            device = route.get("dev") and f"dev {route['dev']}"
            yield " ".join(filter(None, (route.get("type"), route["dst"], via, device)))


def _queueing(disciplines: list[str]) -> Iterator[str]:
    for discipline in disciplines:
        if not _POD_DEVICE.match(discipline.partition(" dev ")[2]):
            yield without_handle(discipline)


def without_handle(discipline: str) -> str:
    """Return a line of `tc qdisc` without the numbers that the kernel chooses."""
    return re.sub(r" \w+:(?= dev)| (refcnt|seed) \d+", "", discipline.strip())


def _credentials(facts: NodeFacts) -> Iterator[tuple[str, str]]:
    """Describe what a renewal keeps. A kubelet signs its own serving certificate with a new CA."""
    for path, file in (facts.certificates | facts.kubeconfigs).items():
        chain = x509_info.parse_certificates("\n".join(file["pem"]))
        if chain and not path.endswith("/kubelet.crt"):
            servers = (f"the server {server}" for server in file.get("servers", ()))
            yield (
                path,
                " and ".join(
                    [*servers, *map(_identity, chain[: 1 if "servers" in file else None])]
                ),
            )


def _identity(certificate: x509.Certificate) -> str:
    subject = certificate.subject.rfc4514_string()
    if x509_info.is_ca(certificate):
        return f"the CA {subject} of {certificate.not_valid_before_utc:%Y-%m-%d %H:%M:%S}"
    names = ", ".join(sorted(x509_info.names(certificate)))
    return f"a certificate of {subject}" + (f" for {names}" if names else "")
