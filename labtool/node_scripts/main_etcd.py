"""Tells the main etcd process from a second one on the same node, such as that for Events."""

from __future__ import annotations

import re
from collections.abc import Container

from labtool.node_scripts.helpers import find_processes, read_text

_API_SERVER_MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
_DEFAULT_PORTS = {"2379"}


def find_components(names: Container[str]) -> list[tuple[str, str, str, int]]:
    """Return the result of `find_processes`, without the members of a second etcd cluster."""
    processes = list(find_processes(names))
    settings = {
        pid: read_text(f"/proc/{pid}/cmdline") + read_text(f"/proc/{pid}/environ")
        for pid, name, _, _ in processes
        if name == "etcd"
    }
    others = second_members(settings, read_text(_API_SERVER_MANIFEST))
    return [process for process in processes if process[0] not in others]


def second_members(settings: dict[str, str], api_server: str) -> set[str]:
    """Return the IDs of the etcd processes that do not store Kubernetes' main objects.

    Args:
        settings: the command line and environment of each etcd process, by ID.
        api_server: the manifest of the node's API server, if it has one.
    """
    main_ports = _ports("--etcd-servers", api_server) or _DEFAULT_PORTS
    ports = {
        pid: _ports("(?:--listen-client-urls|ETCD_LISTEN_CLIENT_URLS)", text) or main_ports
        for pid, text in settings.items()
    }
    elsewhere = {pid for pid in ports if not ports[pid] & main_ports}
    if len(elsewhere) < len(ports):
        return elsewhere
    # The main member is down, or was moved to another port.
    override_ports = _ports("--etcd-servers-overrides", api_server)
    return {pid for pid in elsewhere if ports[pid] & override_ports}


def _ports(setting: str, text: str) -> set[str]:
    """Return the ports of the URLs in a flag or a variable."""
    values = re.findall(rf"{setting}[=\0]([^\0\s]+)", text)
    return set(re.findall(r"://(?:\[[^\]]*\]|[^:,;]*):(\d+)", ",".join(values)))
