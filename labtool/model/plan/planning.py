"""Builds the topology of a new lab, and derives updated topologies for an existing one.

`plan` combines the user's spec with host facts and the subnets in use to choose names, addresses,
ports and versions.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable
from dataclasses import replace

from labtool.errors import UsageError
from labtool.model.plan import subnets
from labtool.model.plan.addons import ADD_ONS, KUBE_VIP, REGISTRY
from labtool.model.plan.components import Role
from labtool.model.plan.host import HostFacts, pod_nameservers
from labtool.model.plan.node import API_PORT, ROLE_LAYOUT, Node, build_node
from labtool.model.plan.topology import Topology, with_initial_cluster
from labtool.model.spec import networks, node_names
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.spec.topology_name import parse_topology
from labtool.model.spec.versions import Versions, release

# Roles that expose the API, in order of preference.
_API_ROLES = (Role.LOAD_BALANCER, Role.MASTER)


def plan(  # noqa: PLR0913 - the inputs come from different sources
    spec: LabSpec,
    host: HostFacts,
    *,
    used_subnets: Iterable[str],
    avoided_subnets: Iterable[str] = (),
    api_port: int,
    outside_vm: str = "",
) -> Topology:
    """Build the topology of a new lab.

    Args:
        spec: the lab's configuration.
        host: facts about the host.
        used_subnets: the CIDRs of Docker networks and other labs.
        avoided_subnets: CIDRs to use only if the spec requests them explicitly.
        api_port: a free port on 127.0.0.1. Ignored if the lab has a virtual IP.
        outside_vm: the IPv4 address of the user's computer, if the daemon runs in a VM.

    Raises:
        PreflightError: two CIDRs overlap. The error names both.
    """
    name = spec.lab_name
    cidrs = subnets.choose(spec, host, tuple(used_subnets), tuple(avoided_subnets))
    nodes = _nodes(name, spec, cidrs)
    services = ipaddress.ip_network(networks.parts(spec.network.services)[0])
    # The virtual IP has the load balancers' address offset, just below the address of lb1.
    offset = ROLE_LAYOUT[Role.LOAD_BALANCER][1]
    virtual_ip = networks.host_addresses(cidrs, offset)[0] if spec.has_virtual_ip else ""
    api_address = virtual_ip or next(n.address for n in nodes if n.role in _API_ROLES)
    # As in kubeadm, the API has the first Service IP, and DNS the tenth.
    api_service = str(services[1])
    gateway = ",".join(networks.host_addresses(cidrs, 1))
    # labtool.operations.addons.addon_change adds the others once the cluster is ready.
    first_addons = tuple(name for name in spec.addons if name == KUBE_VIP.name)
    stored = replace(spec.stored(), kubernetes=spec.release, addons=first_addons)
    topology = Topology(
        name=name,
        spec=stored,
        versions=release(spec.release),
        nodes=nodes,
        subnet=",".join(cidrs),
        gateway=gateway,
        pod_cidr=spec.network.pods,
        service_cidr=spec.network.services,
        api_service_address=api_service,
        dns_address=str(services[10]),
        domain=spec.network.domain,
        endpoint=networks.host_port(api_address, API_PORT),
        api_port=0 if virtual_ip else api_port,
        api_sans=api_sans(spec, nodes, api_service, virtual_ip),
        cgroup_version=host.cgroup_version,
        nameservers=pod_nameservers(host.nameservers, gateway, stored.network),
        virtual_address=virtual_ip,
        host_address="" if spec.network.isolated else _host_address(gateway, outside_vm),
        all_node_addresses=True,
        # Docker cannot add a mount later, so a lab has it even without the storage add-on.
        shared_volume=spec.provider != "ssh" and not spec.vm.roles,
    )
    return with_initial_cluster(topology)


def _host_address(gateway: str, outside_vm: str) -> str:
    """Return the address of the user's computer. An IPv6-only lab in a VM cannot reach it."""
    if not outside_vm:
        return gateway
    return outside_vm if networks.IPV4 in networks.families(gateway) else ""


def with_spec(topology: Topology, spec: LabSpec) -> Topology:
    """Apply a new spec to an existing lab, keeping its Kubernetes version and add-ons."""
    sans = api_sans(spec, topology.nodes, topology.api_service_address, topology.virtual_address)
    # Only an upgrade changes the version, and only labtool.operations.addons.addon_change changes
    # add-ons.
    new_spec = replace(
        spec.stored(), kubernetes=topology.spec.kubernetes, addons=topology.spec.addons
    )
    return replace(topology, spec=new_spec, api_sans=sans)


def keep_node_names(spec: LabSpec, existing: Topology) -> LabSpec:
    """Return the spec with the names that a lab's nodes already have.

    A spec may omit `node_names`, and need not list the nodes that `labtool node add` added.

    Raises:
        UsageError: the spec renames a node, or reuses a node's name.
    """
    requested = dict(spec.node_names)
    if "node_names" in spec.model_fields_set and existing.owns_nodes:
        original = node_names.defaults(parse_topology(existing.spec.topology), spec.lb)
        requested = {name: name for name in original} | requested
    renamed = [
        f"node_names.{default}: {node.name} -> {requested[default]}"
        for node in existing.nodes
        if requested.get(default := existing.default_name(node), node.name) != node.name
    ]
    if renamed:
        raise UsageError(
            f"lab {existing.name} already exists, and its nodes cannot be renamed",
            cause="\n".join(renamed),
            next_step=f"use --name to create a second lab, or: labtool delete {existing.name}",
        )
    try:
        return spec.with_node_names(existing.node_names | requested)
    except ValueError as error:
        raise UsageError(
            f"the configuration conflicts with the node names of lab {existing.name}",
            cause=str(error),
            next_step=f"labtool status {existing.name}",
        ) from error


def with_addons(topology: Topology, names: Collection[str]) -> Topology:
    """Return the topology with exactly these add-ons."""
    spec = replace(topology.spec, addons=tuple(name for name in ADD_ONS if name in names))
    port = topology.registry_port if REGISTRY.name in names else 0
    return replace(topology, spec=spec, registry_port=port)


def with_versions(topology: Topology, versions: Versions) -> Topology:
    """Return the topology with another Kubernetes release and its component versions."""
    spec = replace(topology.spec, kubernetes=versions.kubernetes)
    return replace(topology, spec=spec, versions=versions)


def _nodes(lab: str, spec: LabSpec, cidrs: tuple[str, ...]) -> tuple[Node, ...]:
    needs_balancer = spec.masters > 1 and KUBE_VIP.name not in spec.addons
    counts = {
        Role.LOAD_BALANCER: spec.lb if needs_balancer else 0,
        Role.ETCD: spec.etcd,
        Role.MASTER: spec.masters,
        Role.WORKER: spec.workers,
    }
    return tuple(
        build_node(lab, role, number, cidrs, spec.node_names)
        for role in ROLE_LAYOUT
        for number in range(1, counts[role] + 1)
    )


def api_sans(
    spec: LabSpec, nodes: tuple[Node, ...], api_service: str, virtual: str = ""
) -> tuple[str, ...]:
    """Return the API server's SANs: kubeadm's, plus every API node and the loopback addresses."""
    api_nodes = [n for n in nodes if n.role in _API_ROLES]
    service = ("kubernetes", "kubernetes.default", "kubernetes.default.svc")
    # the port published on the host is always IPv4
    families = {networks.IPV4, *networks.families(spec.network.pods)}
    sans = [*service, f"kubernetes.default.svc.{spec.network.domain}", "localhost"]
    sans += [node.name for node in api_nodes]
    sans.append(api_service)
    sans += [networks.LOOPBACK[family] for family in sorted(families)]
    if virtual:
        sans.append(virtual)
    for node in api_nodes:
        sans += node.addresses
    if spec.ssh.api:
        sans.append(spec.ssh.api.rpartition(":")[0])
    sans += spec.pki.extra_sans
    return tuple(dict.fromkeys(sans))
