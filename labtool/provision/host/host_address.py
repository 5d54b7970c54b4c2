"""Finds the address at which nodes reach the user's computer if Docker runs in a VM.

A lab publishes it under the DNS name `host.labtool.internal`. With a local daemon, the address is
simply the gateway of the lab's network.
"""

from __future__ import annotations

import ipaddress
import socket

from labtool import parallel
from labtool.model.plan.host import in_controller

# The VM's DNS server resolves these in Docker Desktop and Colima, Podman machine, and Lima.
_NAMES = ("host.docker.internal", "host.containers.internal", "host.lima.internal")


def outside_vm() -> str:
    """Return the computer's IPv4 address as seen from the VM, or "" if unknown or not in a VM."""
    # If Docker is in a VM, labtool runs in a container there, called the controller.
    if not in_controller():
        return ""
    return next(filter(None, parallel.each(_resolve, _NAMES)), "")


def _resolve(name: str) -> str:
    try:
        address = socket.gethostbyname(name)
    except OSError:
        return ""
    # Some users map these names to 127.0.0.1 in their computer's hosts file.
    return "" if ipaddress.ip_address(address).is_loopback else address
