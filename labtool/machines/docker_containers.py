"""A machine as a container: its privileges, volumes and files, and how it is removed."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Callable
from functools import partial
from typing import Any

from docker import APIClient
from docker.errors import APIError, ImageNotFound, NotFound
from docker.types import Mount

from labtool.errors import ProviderError
from labtool.host import engine, owners
from labtool.machines import docker_isolation, docker_networks, podman
from labtool.machines.docker_labels import LABEL_ISOLATION, LABEL_LAB, LABEL_NODE
from labtool.plan.components import Role
from labtool.plan.node import API_PORT, Node
from labtool.plan.topology import Topology
from labtool.spec import networks

# What each component keeps over a restart; containerd's must lie on a real file system since
# overlay can't be the upper layer of another overlay.
_VOLUMES = {
    "kubelet": "/var/lib/kubelet",
    "containerd": "/var/lib/containerd",
    "etcd": "/var/lib/etcd",
}
_IPV6_SYSCTLS = {"net.ipv6.conf.all.disable_ipv6": "0"}
_SHARES = 1024  # the engine's usual weight
# Of a machine among very busy ones the engine may hear too late that it has ended.
_LATE = "did not receive an exit event"
_ATTEMPTS = 4


def _shares(topology: Topology, node: Node) -> int:
    """A machine's weight where the cores are too few.

    Among twenty workers a master would have a twentieth of them, and all wait for it.
    """
    return _SHARES if node.role is Role.WORKER else _SHARES * max(1, len(topology.workers) // 2)


def _port_bindings(topology: Topology, node: Node) -> dict[Any, list[tuple[str, int]]]:
    """The host addresses of each published port of a node."""
    bindings = {}
    if node == topology.api_machine:
        bindings[f"{API_PORT}/tcp"] = [("127.0.0.1", topology.api_port)]
    for port in topology.published_ports:
        if port["node"] == node.name:
            key = f"{port['node_port']}/{port['protocol']}"
            bindings.setdefault(key, []).append(("127.0.0.1", port["host_port"]))
    return bindings


def create(
    api: APIClient, topology: Topology, node: Node, allowed: dict[str, Any], image: str
) -> None:
    """Make a machine of an image, not started yet.

    Args:
        api: the engine's.
        topology: the lab's plan.
        node: the machine.
        allowed: its privileges, from `docker_isolation.privileges`.
        image: the name of the node image.

    Raises:
        ProviderError: the engine refused.
    """
    owner = owners.labels(topology.name)
    labels = {LABEL_LAB: topology.name, LABEL_NODE: node.name, **owner}
    mounts = [
        Mount(_VOLUMES[c.name], f"{node.machine}-{c.name}", type="volume", labels=labels)
        for c in topology.components(node)
        if c.name in _VOLUMES
    ]
    mounts += [
        Mount(m["node_path"], m["host_path"], type="bind", read_only=m["read_only"])
        for m in topology.mounts(node)
    ]
    ports = _port_bindings(topology, node)
    addresses = docker_networks.addresses(topology, node)
    host_config = api.create_host_config(
        mounts=mounts,
        tmpfs={"/run": "exec", "/tmp": "exec"},  # noqa: S108 - paths inside the machine
        cgroupns="private",
        init=False,  # systemd must be PID 1, whatever daemon.json says
        restart_policy={"Name": "unless-stopped"},
        port_bindings=ports,
        network_mode=topology.name,
        cpu_shares=_shares(topology, node),
        # The engine gives IPv6 to the one card, and loopback and the pods' bridge need it too.
        sysctls=_IPV6_SYSCTLS if networks.IPV6 in addresses else None,
        **allowed,
    )
    # Equivalent to `--security-opt systempaths=unconfined`; the entrypoint protects /proc itself.
    host_config["MaskedPaths"] = host_config["ReadonlyPaths"] = []
    endpoint = api.create_endpoint_config(
        ipv4_address=addresses.get(networks.IPV4),
        ipv6_address=addresses.get(networks.IPV6),
        aliases=[node.name, node.machine],
    )
    create_container: Callable[..., object] = (
        partial(podman.create_container, api) if engine.is_podman() else api.create_container
    )
    try:
        create_container(
            image,
            name=node.machine,
            hostname=node.name,
            labels={**labels, LABEL_ISOLATION: str(docker_isolation.REVISION)},
            entrypoint=docker_isolation.entrypoint(),
            environment=docker_isolation.environment(topology),
            ports={port: {} for port in ports},
            stop_signal="SIGRTMIN+3",
            host_config=host_config,
            networking_config={"EndpointsConfig": {topology.name: endpoint}},
        )
    except ImageNotFound as error:
        raise ProviderError(
            f"node image {image} not found", next_step="labtool artifacts build"
        ) from error
    except APIError as error:
        raise ProviderError(
            f"failed to create node container {node.machine}",
            cause=str(error.explanation),
            next_step="fix the cause, then run the command again",
        ) from error


def remove(api: APIClient, container: str) -> str:
    """Remove a container, whatever its state, and its unnamed volumes."""
    for left in reversed(range(_ATTEMPTS)):
        try:
            api.remove_container(container, force=True, v=True)
        except NotFound:
            break
        except APIError as error:
            if _LATE not in str(error) or not left:
                raise
        else:
            break
    return container


def remove_volume(api: APIClient, volume: str) -> str:
    """Remove a volume.

    Raises:
        ProviderError: a container that is no machine of the lab uses it.
    """
    try:
        api.remove_volume(volume, force=True)
    except NotFound:
        pass
    except APIError as error:
        users = docker_networks.names(api.containers(all=True, filters={"volume": volume}))
        if not users:
            raise
        raise ProviderError(
            f"volume {volume} is in use by a container outside the lab: {', '.join(users)}",
            cause=str(error.explanation),
            next_step=f"docker rm {' '.join(users)} (if no longer needed), then delete the lab "
            "again",
        ) from error
    return volume


def one_file(path: str, content: bytes = b"") -> bytes:
    """An archive of one file, as the engine takes it."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        info = tarfile.TarInfo(path)
        info.size = len(content)
        tar.addfile(info, io.BytesIO(content))
    return buffer.getvalue()
