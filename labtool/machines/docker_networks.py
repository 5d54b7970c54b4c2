"""A lab's network: made with all that was decided about the lab, joined, and removed."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from docker import APIClient
from docker.errors import APIError, NotFound
from docker.types import IPAMConfig, IPAMPool

from labtool.errors import ProviderError
from labtool.host import owners
from labtool.machines.docker_labels import LABEL_LAB, LABEL_NODE, LABEL_TOPOLOGY, of_lab
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.spec import networks

_MTU = "com.docker.network.driver.mtu"


def addresses(topology: Topology, node: Node) -> dict[str, str]:
    """A machine's fixed addresses by family."""
    return dict(zip(topology.families, node.addresses, strict=True))


def ranges(found: Iterable[dict[str, Any]]) -> tuple[str, ...]:
    """The ranges of networks, as the engine lists these."""
    pools = [n.get("IPAM", {}).get("Config") or [] for n in found]
    return tuple(p["Subnet"] for pool in pools for p in pool if "Subnet" in p)


def names(containers: Iterable[dict[str, Any]]) -> list[str]:
    """What containers are called, as the engine lists these."""
    return sorted(c["Names"][0].removeprefix("/") for c in containers)


def make(api: APIClient, topology: Topology) -> str:
    """Make the lab's network, labelled with all that was decided; return its id."""
    # An engine before 27 gives every network IPv4; to a lab without it, a range of its choice.
    both = zip(networks.parts(topology.subnet), networks.parts(topology.gateway), strict=True)
    # So that the engine gives the virtual address to no other container.
    kept = {"virtual": topology.virtual_address} if topology.virtual_address else None
    pools = [
        IPAMPool(
            subnet=subnet,
            gateway=gateway,
            aux_addresses=kept if networks.family(subnet) == networks.IPV4 else None,
        )
        for subnet, gateway in both
    ]
    try:
        made = api.create_network(
            topology.name,
            driver="bridge",
            options=_default_mtu(api),
            ipam=IPAMConfig(pool_configs=pools),
            enable_ipv6=networks.IPV6 in topology.families,
            labels={
                LABEL_LAB: topology.name,
                LABEL_TOPOLOGY: topology.as_json(),
                **owners.labels(topology.name),
            },
            check_duplicate=True,
        )
    except APIError as error:
        raise ProviderError(
            f"failed to create network {topology.name} ({topology.subnet})",
            cause=str(error.explanation),
            next_step="check docker network ls, then set network.nodes or choose another --name",
        ) from error
    return str(made["Id"])


def _default_mtu(api: APIClient) -> dict[str, str]:
    """The default bridge's MTU option: `mtu` in daemon.json does not apply to other networks."""
    options = [n.get("Options") or {} for n in api.networks(["bridge"]) if n["Name"] == "bridge"]
    return {key: value for found in options for key, value in found.items() if key == _MTU}


def connect(api: APIClient, topology: Topology, machines: Iterable[dict[str, Any]]) -> None:
    """Have a lab's network, made again where somebody removed it, and these machines in it."""
    found = api.networks(filters=of_lab(topology.name))
    network = found[0]["Id"] if found else make(api, topology)
    for container in machines:
        attach(api, topology, container, network)


def attach(api: APIClient, topology: Topology, container: dict[str, Any], network: str) -> None:
    """Have a machine be in the lab's network, also where that was removed and made again.

    A container remembers its network by an id, and doesn't start without that one.
    """
    joined = container["NetworkSettings"]["Networks"].get(topology.name)
    node = next((n for n in topology.nodes if n.name == container["Labels"].get(LABEL_NODE)), None)
    # Podman refers to networks by name.
    if node is None or (joined and joined["NetworkID"] in {network, topology.name}):
        return
    at = addresses(topology, node)
    if joined:
        api.disconnect_container_from_network(container["Id"], topology.name, force=True)
    api.connect_container_to_network(
        container["Id"],
        network,
        ipv4_address=at.get(networks.IPV4),
        ipv6_address=at.get(networks.IPV6),
        aliases=[node.name, node.machine],
    )


def disconnect_others(api: APIClient, network: dict[str, Any]) -> list[str]:
    """Take whatever is left on a network off it; the engine removes none that is in use."""
    left = api.containers(all=True, filters={"network": network["Id"]})
    for container in left:
        api.disconnect_container_from_network(container["Id"], network["Id"], force=True)
    return names(left)


def remove(api: APIClient, network: dict[str, Any]) -> str:
    """Remove a network that nothing is on."""
    with suppress(NotFound):
        api.remove_network(network["Id"])
    return str(network["Name"])
