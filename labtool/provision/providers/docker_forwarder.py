"""Publishes a node's port on 127.0.0.1 through a small container, so that no node restarts.

Docker cannot add a published port to an existing container, so a separate one forwards the port
with socat. It has no state, and carries the lab's Docker label so that deleting the lab removes it.
"""

from __future__ import annotations

import re
from contextlib import suppress

from docker.errors import APIError

from labtool.errors import ProviderError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import networks
from labtool.provision.host import engine, owners
from labtool.provision.providers import docker_containers
from labtool.provision.providers.docker_labels import LABEL_LAB, filter_by_lab

_LABEL_FORWARDS = "labtool.forwards"
# The container's address ends in this number, which no node uses. An address that Docker assigns
# could be that of a future node.
_HOST_NUMBER = 10
# The messages of Docker Engine, Podman and Docker Desktop.
_PORT_IN_USE = re.compile("already allocated|already in use|ports are not available", re.IGNORECASE)


def ensure(topology: Topology, name: str, host_port: int, node: Node, node_port: int) -> bool:
    """Run the container `<lab>.<name>`. Return False if the host port is in use.

    Raises:
        ProviderError: the daemon rejected the container for another reason.
    """
    api, container = engine.client().api, _container(topology, name)
    target = f"{node.url_host}:{node_port}"
    route = f"{host_port}>{target}"
    labels = [filter_by_lab(topology.name)["label"], f"{_LABEL_FORWARDS}={route}"]
    subnets = networks.by_family(topology.subnet).items()
    addresses = {family: networks.host_address(cidr, _HOST_NUMBER) for family, cidr in subnets}
    endpoint = api.create_endpoint_config(
        ipv4_address=addresses.get(networks.IPV4), ipv6_address=addresses.get(networks.IPV6)
    )
    try:
        if api.containers(filters={"label": labels, "status": "running"}):
            return True
        remove(topology, name)
        api.create_container(
            api.inspect_container(node.machine)["Config"]["Image"],
            name=container,
            entrypoint=["socat", f"TCP4-LISTEN:{node_port},fork,reuseaddr", f"TCP:{target}"],
            # The user `nobody`.
            user="65534",
            stop_signal="SIGTERM",
            labels={
                LABEL_LAB: topology.name,
                _LABEL_FORWARDS: route,
                **owners.labels(topology.name),
            },
            ports=[node_port],
            networking_config={"EndpointsConfig": {topology.name: endpoint}},
            host_config=api.create_host_config(
                network_mode=topology.name,
                port_bindings={node_port: ("127.0.0.1", host_port)},
                restart_policy={"Name": "unless-stopped"},
                cap_drop=["ALL"],
                read_only=True,
            ),
        )
        api.start(container)
    except APIError as error:
        with suppress(APIError):
            remove(topology, name)
        if _PORT_IN_USE.search(str(error.explanation)):
            return False
        raise ProviderError(
            f"failed to start container {container}",
            cause=str(error.explanation),
            next_step="fix the cause, then run the command again",
        ) from error
    return True


def remove(topology: Topology, name: str) -> None:
    """Remove the container if it exists."""
    docker_containers.remove(engine.client().api, _container(topology, name))


def _container(topology: Topology, name: str) -> str:
    # Lab and node names contain no dots, so this cannot be the name of another lab's node.
    return f"{topology.name}.{name}"
