"""Reads how a node runs etcd and the control plane, even if they are down.

It writes nothing, returns no secret, and runs on Python 3.8.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from labtool.node_scripts.config_redaction import redact_file
from labtool.node_scripts.etcd_probe import processes
from labtool.node_scripts.helpers import command_output, pem_certificates, read_text
from labtool.node_scripts.unit_commands import unit_command
from labtool.node_scripts.units import STOPPED_UNITS

# Next to the kubelet's directory, this one holds the manifests of the pods that were stopped.
STOPPED = "labtool-stopped"
_UNITS = ("*etcd*", "kube-apiserver*", "kube-controller-manager*", "kube-scheduler*")
_KUBELET_CONFIGS = ("/var/lib/kubelet/config.yaml", "/etc/kubernetes/kubelet-config.yaml")
_MANIFESTS = Path("/etc/kubernetes/manifests")
_MAX_FILE_BYTES = 1 << 20


def services() -> dict[str, Any]:
    """Return the node's identity, processes, static pod manifests and relevant units."""
    listing = command_output("systemctl", "list-unit-files", "--no-legend", *_UNITS, timeout=5)
    listing += command_output("systemctl", "list-units", "--all", "--plain", *_UNITS, timeout=5)
    units = sorted(set(re.findall(r"(?m)^\s*(\S+[^@\s])\.service\s", listing)))
    addresses = command_output("ip", "-o", "address", "show", "scope", "global")
    node_name = command_output("uname", "-n").strip()
    return {
        "uname": node_name,
        "hostname": node_name.lower(),
        "machine_id": read_text("/etc/machine-id").strip(),
        # kube-ipvs0 has the addresses of Services, not of the host.
        "addresses": re.findall(r"(?m)^\d+: (?!kube-ipvs)\S+ +inet6? ([^/\s]+)", addresses),
        "time": time.time(),
        "has_sudo": bool(shutil.which("sudo")),
        "running": processes(),
        **_manifests(),
        # The UID of a static pod has no hyphens.
        "pods": [path.name[:-33] for path in Path("/var/log/pods").glob("*_" + "[0-9a-f]" * 32)],
        "unit_commands": {name: unit_command(f"{name}.service") for name in units},
        "unmounted": _unmounted(),
    }


def _small_files(directory: Path, pattern: str) -> list[Path]:
    files = filter(Path.is_file, sorted(directory.glob(pattern)))
    return [file for file in files if file.stat().st_size < _MAX_FILE_BYTES]


def _manifests() -> dict[str, Any]:
    """Return each manifest by the path that it has when it is in place."""
    configs = "\n".join(map(read_text, _KUBELET_CONFIGS))
    setting = re.search(r"""(?m)^staticPodPath: *["']?(/[^\s"']+)""", configs)
    directory = Path(setting[1]) if setting else _MANIFESTS
    # The setting may be wrong, so the usual directory is read too.
    in_place = [file for path in (_MANIFESTS, directory) for file in _small_files(path, "[!.]*")]
    stopped = _small_files(directory.parent / STOPPED, "*[!~]")
    return {
        "static_pod_path": str(directory),
        "manifests": {str(file): _redacted(file) for file in dict.fromkeys(in_place)},
        "stopped_manifests": {str(directory / file.name): _redacted(file) for file in stopped},
    }


def _redacted(manifest: Path) -> str:
    return redact_file("manifest.yaml", read_text(manifest))


def _unmounted() -> list[str]:
    """Return the mount points of /etc/fstab on which nothing is mounted."""
    mount_point = re.compile(r"(?m)^[ \t]*[^#\s]\S*[ \t]+(/\S+)")
    mounted = mount_point.findall(read_text("/proc/mounts"))
    wanted = mount_point.findall(read_text("/etc/fstab"))
    return [path for path in wanted if os.path.realpath(path) not in mounted]


def credentials(paths: list[str], authorities: list[str]) -> dict[str, Any]:
    """Return the certificates in some files, and the public part of each key next to a CA."""
    keys = {}
    for directory in {Path(path).parent for path in authorities}:
        for file in _small_files(directory, "*ca*key*"):
            argv = ("openssl", "pkey", "-pubout", "-passin", "pass:", "-in", str(file))
            keys[command_output(*argv).strip()] = str(file)
    pems = {path: "\n".join(pem_certificates(read_text(path))) for path in paths + authorities}
    return {"certificates": pems, "keys": keys}


def stops() -> dict[str, Any]:
    """Return the facts that tell who has stopped a component."""
    kubelet = command_output("systemctl", "show", "--property=ActiveState", "kubelet", timeout=5)
    return {
        "stopped_by_runbook": [file.name for file in Path(STOPPED_UNITS).glob("*")],
        "is_kubelet_stopped": "ActiveState=inactive" in kubelet,
    }


def digest(paths: list[str]) -> str:
    """Return the SHA-256 of the files that exist."""
    result = hashlib.sha256()
    for path in paths:
        with suppress(OSError):
            result.update(Path(path).read_bytes())
    return result.hexdigest()
