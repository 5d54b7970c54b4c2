"""Rejects unsupported container daemons before anything is built.

Nodes run systemd and containers of their own, so the daemon must run as root.
"""

from __future__ import annotations

import os
import urllib.parse
from collections.abc import Iterable, Mapping
from typing import Any

from labtool.provision.host import endpoint, location

_REMOTE = "the daemon runs on another host"
_IN_VM = "the daemon runs in a VM or another network namespace, so node IPs are unreachable"


def rejection_reason(info: Mapping[str, Any], networks: Iterable[Mapping[str, Any]]) -> str:
    """Return why this process cannot run labs on a daemon, or "" if it can.

    The arguments are the daemon's responses to /info and /networks.
    """
    if reason := privilege_problem(info):
        return reason
    # With LABTOOL_CONTROLLER=never, labtool assumes that it can reach the nodes. That is also set
    # in the container that runs labtool inside the daemon's VM.
    return "" if location.mode() == "never" or location.is_local(info, networks) else _IN_VM


def privilege_problem(info: Mapping[str, Any]) -> str:
    """Return why the daemon lacks privileges, or "" if it runs as the host's root."""
    options = str(info.get("SecurityOptions"))
    if "name=rootless" in options:
        return "the daemon is rootless, but nodes require a daemon that runs as root"
    if "name=userns" in options:
        return "the daemon uses userns-remap, but nodes require the host's user namespace"
    return ""


def address_problem(address: str) -> str:
    """Return why a daemon address is unsupported, or "", without contacting the daemon."""
    parts = urllib.parse.urlsplit(address)
    if parts.scheme in {"unix", "http"}:
        return ""
    if parts.scheme == "npipe":
        return "Windows named pipes are not supported; run labtool in WSL 2"
    if parts.scheme != "tcp" or not location.has_address(parts.hostname):
        return f"{_REMOTE} ({address})"
    if os.environ.get("DOCKER_TLS_VERIFY"):
        return "TLS connections are not supported; use the daemon's Unix socket"
    return ""


def suggest_fix(address: str, reason: str) -> str:
    """Suggest a fix for the daemon at `address`, which was rejected because of `reason`."""
    if reason == _IN_VM:
        return (
            "use the labtool command with the daemon's Unix socket and LABTOOL_CONTROLLER=always, "
            "or set LABTOOL_CONTROLLER=never if you have a route to the nodes (docs/engines.md)"
        )
    if "podman" in address:
        return (
            "use rootful Podman, with a socket that your user can access (docs/engines.md#podman)"
        )
    if address in endpoint.SYSTEM_URLS:
        return "use a Docker daemon that runs as root (package docker.io or docker-ce)"
    context = endpoint.context()
    setting = f"DOCKER_CONTEXT=default (currently {context})" if context else "unset DOCKER_HOST"
    prefix = "run labtool on that host, or " if _REMOTE in reason else ""
    return f"{prefix}use this host's rootful Docker daemon: {setting}"
