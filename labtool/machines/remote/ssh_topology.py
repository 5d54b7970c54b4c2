"""Decides about a lab on machines that labtool did not make: they bring names and addresses."""

from __future__ import annotations

import ipaddress
import socket
import urllib.parse
from collections.abc import Sequence

from labtool.errors import PreflightError
from labtool.machines.remote.facts import Machine, network_of
from labtool.plan.components import Role
from labtool.plan.node import API_PORT, Node
from labtool.plan.planning import api_sans
from labtool.plan.topology import Topology, begun
from labtool.spec import networks
from labtool.spec.lab_spec import LabSpec
from labtool.spec.versions import RELEASES

_SECONDS = 5


def plan(spec: LabSpec, machines: Sequence[Machine]) -> Topology:
    """Decide everything about the lab.

    Args:
        spec: what was asked.
        machines: the inventory's machines, found fit (`facts.mistakes`).

    Raises:
        PreflightError: address ranges collide; names both.
    """
    nodes = tuple(
        Node(
            name=m.name,
            role=m.host.role,
            machine=m.host.machine,
            address=m.address,
            hostname=m.facts.hostname,
            become=m.facts.uid != 0,
            listeners=m.facts.listeners,
        )
        for m in machines
    )
    _refuse_overlaps(spec, machines)
    by_role = {m.host.role: m for m in reversed(machines)}
    first = by_role.get(Role.MASTER, machines[0])  # a standalone etcd has no control plane
    front = by_role.get(Role.LOAD_BALANCER, first)
    services = ipaddress.ip_network(spec.network.services)
    subnet = network_of(first)
    decided = Topology(
        name=spec.lab_name,
        spec={**spec.model_dump(mode="json"), "kubernetes": spec.release},
        versions=RELEASES[spec.release],
        nodes=nodes,
        subnet=str(subnet),
        gateway="",
        pod_cidr=spec.network.pods,
        service_cidr=spec.network.services,
        api_service_address=str(services[1]),
        dns_address=str(services[10]),
        domain=spec.network.domain,
        endpoint=f"{front.address}:{API_PORT}",
        api_port=API_PORT,
        api_sans=api_sans(spec, nodes, str(services[1])),
        cgroup_version=first.facts.cgroup_version,
        nameservers=first.facts.nameservers,
    )
    return begun(decided)


def require_way_in(topology: Topology) -> None:
    """Have a way to where the API will be: over a jump host there is one to sshd alone.

    Raises:
        PreflightError: there is none.
    """
    parts = urllib.parse.urlsplit(topology.api_server)
    try:
        socket.create_connection((str(parts.hostname), parts.port or 443), _SECONDS).close()
    except ConnectionRefusedError:
        return  # the machine answers; nobody serves there yet
    except OSError as error:
        raise PreflightError(
            f"the API endpoint {topology.api_server} is unreachable from this host",
            cause=str(error),
            next_step="open the firewall, or forward a port and pass --set ssh.api=HOST:PORT "
            "(docs/ssh.md)",
        ) from error


def _refuse_overlaps(spec: LabSpec, machines: Sequence[Machine]) -> None:
    """A pod or Service range over a route of a machine hides that network from pods."""
    found = []
    for name, cidr in (("pods", spec.network.pods), ("services", spec.network.services)):
        mine = ipaddress.ip_network(cidr)
        for machine in machines:
            # Of an earlier creation of this lab, which has pods' routes by now.
            routes = () if machine.facts.lab else machine.facts.routes
            found += [
                f"network.{name} {cidr} overlaps the route {route} of {machine.host.machine}"
                for route in routes
                if not networks.is_default(route)
                and mine.overlaps(ipaddress.ip_network(route, strict=False))
            ]
    if found:
        raise PreflightError(
            "CIDRs overlap; nothing was created",
            cause="\n".join(found),
            next_step="change network.pods or network.services in lab.yaml",
        )
