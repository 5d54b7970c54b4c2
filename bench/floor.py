"""The lower bound ("floor") for `create` in bench/speed.py: starts the nodes without Ansible.

It creates the same nodes, unpacks the same files from one archive per node, and starts all services
at once. It then waits until `/readyz` succeeds on each API server. It installs no add-ons or API
objects.
"""

from __future__ import annotations

import io
import shlex
import ssl
import tarfile
import time
from pathlib import Path
from typing import Any

import docker
import httpx2
import yaml

from labtool.console import Console
from labtool.model import pki
from labtool.model.plan.node import Node
from labtool.model.plan.planning import plan
from labtool.model.plan.topology import Topology
from labtool.model.render import NodeFile, render_tree
from labtool.model.spec import lab_yaml
from labtool.model.state import lab
from labtool.paths import asset
from labtool.provision.ansible import inventory
from labtool.provision.host import host_facts
from labtool.provision.providers.docker import DockerProvider

MASTER_ROLES = ("node", "containerd", "etcd", "control_plane", "kubelet")
BALANCER_ROLES = ("load_balancer",)
# systemctl cannot reach systemd earlier in the boot.
_WAIT_FOR_SYSTEMD = "until systemctl is-active -q sysinit.target 2>/dev/null; do sleep 0.05; done; "
_START = (
    "chmod +x /usr/local/sbin/etcd-begin; systemctl start etcd-begin; "
    "sysctl --system -q; systemctl enable -q --now containerd kubelet"
)
_BEGIN_EMPTY = asset("roles") / "etcd" / "files" / "begin-empty.sh"


def run(name: str, topology_name: str = "3-master") -> None:
    """Create the nodes and wait for each API server."""
    provider = DockerProvider()
    spec = lab_yaml.build({"topology": topology_name, "name": name})
    topology = plan(
        spec,
        host_facts.gather(),
        used_subnets=provider.used_subnets(),
        api_port=host_facts.free_port(),
    )
    console = Console(quiet=True)
    provider.prepare(topology, console)
    state = lab.save(topology)
    store = pki.Store(state / "pki")
    with console.step("Machines") as step:
        provider.ensure(topology, step)
    client = docker.from_env()
    lab_variable = inventory.lab_variable(topology, state)
    for node in topology.nodes:
        is_load_balancer = node not in topology.masters
        roles = BALANCER_ROLES if is_load_balancer else MASTER_ROLES
        container = client.containers.get(node.machine)
        container.put_archive("/", _archive(_files(store, lab_variable, node, roles)))
        command = (
            "systemctl start haproxy"
            if is_load_balancer
            else f"{_etcd_init_command(lab_variable, node)}; {_START}"
        )
        container.exec_run(["sh", "-c", _WAIT_FOR_SYSTEMD + command], detach=True)
    _wait_for_api_servers(topology, state)


def _files(
    store: pki.Store, lab_variable: dict[str, Any], node: Node, roles: tuple[str, ...]
) -> list[NodeFile]:
    node_variable = inventory.node_variable(node)
    files = pki.node_files(store, lab_variable, node_variable)
    secrets = {**store.secrets, "registries": {}}
    context: dict[str, Any] = {"lab": lab_variable, "node": node_variable, "secrets": secrets}
    for role in roles:
        defaults = (asset("roles") / role / "defaults" / "main.yml").read_text()
        context.update(yaml.safe_load(defaults) or {})
        files += render_tree(role, context)
    return files


def _etcd_init_command(lab_variable: dict[str, Any], node: Node) -> str:
    """Return the command that the etcd role runs before a new member's first start."""
    argv = ("sh", "-euc", _BEGIN_EMPTY.read_text(), "begin", "/var/lib/etcd", node.name)
    return shlex.join(
        [*argv, lab_variable["etcd_initial_cluster"], lab_variable["etcd_generation"]]
    )


def _archive(files: list[NodeFile]) -> bytes:
    """Pack the files into a tar archive. Docker's volumes provide the kubelet's directory."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for file in files:
            info = tarfile.TarInfo(file.path.lstrip("/"))
            info.mode, info.size = file.mode, len(file.content)
            if file.link:
                info.type, info.linkname, info.size = tarfile.SYMTYPE, file.link, 0
            tar.addfile(info, io.BytesIO(file.content))
    return buffer.getvalue()


def _wait_for_api_servers(topology: Topology, state: Path) -> None:
    tls = ssl.create_default_context(cafile=state / "pki" / "ca.crt")
    waiting = [n.address for n in topology.masters]
    deadline = time.monotonic() + 120
    with httpx2.Client(verify=tls, trust_env=False, timeout=2) as client:
        while waiting:
            if time.monotonic() > deadline:
                raise TimeoutError(f"not ready after 120 s: {waiting}")
            waiting = [a for a in waiting if not _ready(client, a)]
            time.sleep(0.1)


def _ready(client: httpx2.Client, address: str) -> bool:
    try:
        return client.get(f"https://{address}:6443/readyz").status_code == httpx2.codes.OK
    except httpx2.HTTPError:
        return False
