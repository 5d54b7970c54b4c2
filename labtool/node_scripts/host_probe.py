"""Collects facts about a host. This script runs on the host itself.

facts.py sends it over SSH, and uses the output to check that a lab can be created there. It uses
only the distribution's Python, the standard library and kernel interfaces, because a stock
installation may have neither `ip` nor `ss`.
"""

from __future__ import annotations

import array
import contextlib
import fcntl
import gzip
import hashlib
import platform
import re
import shutil
import socket
import struct
import time
from pathlib import Path
from typing import Any

from labtool.node_scripts.helpers import command_output, read_text

# Request codes from linux/sockios.h, and the size of struct ifreq on 64-bit systems.
SIOCGIFCONF, SIOCGIFNETMASK, IFREQ = 0x8912, 0x891B, 40
# Socket states as /proc/net/tcp and /proc/net/udp print them.
LISTEN = "0A"
UNCONNECTED = "07"
RESOLVERS = ("/run/systemd/resolve/resolv.conf", "/etc/resolv.conf")
# Files that exist only on a Kubernetes node.
CLUSTER_FILES = (
    "etc/kubernetes/manifests/*",
    "etc/kubernetes/*.conf",
    "var/lib/kubelet/config.yaml",
    "var/lib/etcd/member",
    "var/lib/rancher/k3s",
    "var/snap/microk8s",
    "usr/local/bin/kubelet",
    "usr/bin/kubelet",
    "usr/local/bin/containerd",
    "usr/local/bin/crio",
    "usr/bin/crio",
)
# The cluster CA on a Kubernetes node and on a load balancer.
CA_FILES = ("/etc/kubernetes/pki/ca.crt", "/etc/haproxy/ca.crt")
# Binaries of a container engine whose socket and unit name a lab's containerd would take over.
ENGINE_FILES = ("usr/bin/dockerd", "usr/bin/containerd", "usr/sbin/dockerd")
# The configuration that HAProxy reads on a load balancer.
HAPROXY = "/etc/haproxy/haproxy.cfg"
# Glob patterns for the CNI configuration files that containerd would load on a node.
NETWORKS = ("etc/cni/net.d/*.conf*", "etc/cni/net.d/*.json")


def addresses() -> list[list[str]]:
    """Return each IPv4 address as [interface, CIDR]. An interface may have several."""
    result = []
    buffer = array.array("B", bytes(1 << 16))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        start, size = buffer.buffer_info()
        response = fcntl.ioctl(sock, SIOCGIFCONF, struct.pack("iP", size, start))
        # Each row is a struct ifreq: the interface name in bytes 0-15, and the address in 20-23.
        rows = buffer.tobytes()[: struct.unpack("iP", response)[0]]
        for row in (rows[offset : offset + IFREQ] for offset in range(0, len(rows), IFREQ)):
            # An address may have a label, such as eth0:1.
            name = row[:16].rstrip(b"\0").decode().partition(":")[0]
            with contextlib.suppress(OSError):  # the address has just been removed
                # Passing the whole row selects this address's mask if the interface has several.
                mask = fcntl.ioctl(sock, SIOCGIFNETMASK, row)[20:24]
                prefix = struct.unpack("!I", mask)[0].bit_count()
                result.append([name, f"{socket.inet_ntoa(row[20:24])}/{prefix}"])
    return result


def routes() -> list[str]:
    """Return the main routing table's destinations, except the default route (proc(5))."""
    rows = [line.split() for line in read_text("/proc/net/route").splitlines()[1:]]
    # Columns 1 and 7 hold the destination and the mask in hexadecimal.
    return [_network(fields[1], fields[7]) for fields in rows if int(fields[7], 16) != 0]


def _network(destination: str, mask: str) -> str:
    address = socket.inet_ntoa(bytes.fromhex(destination)[::-1])
    prefix = int(mask, 16).bit_count()
    return f"{address}/{prefix}"


def listeners() -> list[str]:
    """Return the listening ports, such as `tcp 22`, and raw sockets, such as `raw 58`."""
    sockets = set()
    for protocol, state in (("tcp", LISTEN), ("udp", UNCONNECTED), ("raw", UNCONNECTED)):
        for family in ("", "6"):
            for line in read_text(f"/proc/net/{protocol}{family}").splitlines()[1:]:
                fields = line.split()
                if fields[3] == state:
                    sockets.add(f"{protocol} {int(fields[1].rpartition(':')[2], 16)}")
    return sorted(sockets)


def nameservers() -> list[str]:
    """Return the DNS servers that a pod can use, which excludes systemd-resolved's stub."""
    for path in RESOLVERS:
        lines = [line.split() for line in read_text(path).splitlines()]
        servers = [fields[1] for fields in lines if len(fields) > 1 and fields[0] == "nameserver"]
        usable = [s for s in servers if not s.startswith("127.") and ":" not in s]
        if usable:
            return usable
    return []


def meminfo(key: str) -> int:
    """Return a value from /proc/meminfo in MiB."""
    rows = [line.split() for line in read_text("/proc/meminfo").splitlines()]
    return next((int(fields[1]) // 1024 for fields in rows if fields[0] == f"{key}:"), 0)


def firewalls() -> list[str]:
    """Return the units of the active firewall front ends."""
    units = ("ufw.service", "firewalld.service", "nftables.service")
    states = command_output("systemctl", "is-active", *units).split()
    active = [unit for unit, state in zip(units, states, strict=False) if state == "active"]
    # ufw.service is active after every boot, even if ufw is disabled.
    is_on = "ENABLED=yes" in read_text("/etc/ufw/ufw.conf").splitlines()
    return [unit for unit in active if unit != "ufw.service" or is_on]


def existing_configs() -> list[str]:
    """Return the existing CNI configuration files and any customized HAProxy configuration."""
    cni_configs = [str(path) for pattern in NETWORKS for path in sorted(Path("/").glob(pattern))]
    if read_text(HAPROXY) and not has_default_haproxy_config():
        return [HAPROXY, *cni_configs]
    return cni_configs


def has_default_haproxy_config() -> bool:
    """Return whether haproxy.cfg is the package's default, which serves nothing."""
    digest = hashlib.md5(read_text(HAPROXY).encode(), usedforsecurity=False).hexdigest()
    return f" {HAPROXY} {digest}" in read_text("/var/lib/dpkg/status").splitlines()


def kernel(root: str = "") -> dict[str, str]:
    """Return the kernel's release, and the networking part of its configuration and modules."""
    version = platform.release()
    config = read_text(f"{root}/boot/config-{version}")
    with contextlib.suppress(OSError, EOFError):
        config = gzip.decompress(Path(f"{root}/proc/config.gz").read_bytes()).decode()
    modules = f"{root}/lib/modules/{version}/modules"
    listed = f"{read_text(f'{modules}.dep')}\n{read_text(f'{modules}.builtin')}"
    return {
        "release": version,
        "config": "\n".join(re.findall(r"(?m)^CONFIG_(?:N|IP_|DUMMY=).*", config)),
        "listed": "\n".join(re.findall(r"(?m)^.*/(?:netfilter/|dummy\.ko).*", listed)),
        "loaded": read_text(f"{root}/proc/modules"),
    }


def collect() -> dict[str, Any]:
    """Return all facts."""
    system = ""
    with contextlib.suppress(OSError):
        system = platform.freedesktop_os_release()["ID"]
    disk = shutil.disk_usage("/var")
    cluster_files = [str(path) for pattern in CLUSTER_FILES for path in Path("/").glob(pattern)]
    return {
        "hostname": socket.gethostname(),
        "machine_id": read_text("/etc/machine-id").strip(),
        "architecture": platform.machine(),
        "system": system,
        "now": time.time(),
        "addresses": addresses(),
        "routes": routes(),
        "nameservers": nameservers(),
        "listeners": listeners(),
        "configured": existing_configs(),
        "cgroup_version": 2 if Path("/sys/fs/cgroup/cgroup.controllers").exists() else 1,
        "kernel": kernel(),
        "memory_mib": meminfo("MemAvailable"),
        "disk_free_mib": disk.free >> 20,
        "systemd": Path("/run/systemd/system").is_dir(),
        "firewalls": firewalls(),
        # The name of the lab that the host already belongs to, if any.
        "lab": read_text("/var/lib/labtool/lab").strip(),
        # The digest of labtool's installed archive of binaries, if any.
        "bundle": read_text("/var/lib/labtool/bundle").strip(),
        # The cluster's CA certificates, in PEM format.
        "authority": "".join(map(read_text, CA_FILES)),
        # The files that show that the host is or was a Kubernetes node.
        "clusters": cluster_files,
        "engines": [f"/{path}" for path in ENGINE_FILES if Path("/", path).exists()],
    }
