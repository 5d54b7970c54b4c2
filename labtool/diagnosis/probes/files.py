"""Collects a node's manifests, configuration files and certificates, and tests its kubeconfigs."""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import shlex
import socket
import ssl
import subprocess
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from labtool.node_scripts.helpers import (
    kubeconfig_credentials,
    kubeconfig_values,
    pem_certificates,
    read_text,
)

_KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
_KUBELET_FLAG_FILES = ("/var/lib/kubelet/kubeadm-flags.env", "/etc/default/kubelet")
_CONFIG_FILES = (
    _KUBELET_CONFIG,
    *_KUBELET_FLAG_FILES,
    "/etc/containerd/config.toml",
    "/etc/kubernetes/resolv.conf",
    "/etc/resolv.conf",
    "/etc/hosts",
    "/etc/crictl.yaml",
    "/etc/sysctl.conf",
)
_CONFIG_DIRECTORIES = (
    "/etc/kubernetes/manifests",
    "/etc/cni/net.d",
    "/etc/sysctl.d",
    "/etc/containerd/conf.d",
    "/etc/crio/crio.conf.d",
    "/etc/systemd/system/kubelet.service.d",
    "/etc/systemd/system/containerd.service.d",
    "/etc/systemd/system/crio.service.d",
)
# All control-plane nodes must have the same.
_SHARED_KEYS = ("/etc/kubernetes/pki/sa.pub", "/etc/kubernetes/pki/encryption-config.yaml")
_DISKS = (
    "/var/lib/kubelet",
    "/var/lib/containerd",
    "/var/lib/containers",
    "/var/lib/etcd",
    "/var/log",
    "/run",
    "/",
)
_MAX_BYTES, _MAX_FILES = 1 << 16, 40
_PATH = re.compile(r"(?<![\w/.:-])/[\w./@+-]+")


def _configuration() -> dict[str, dict[str, Any]]:
    """Return the text and modification time of each file. The kubelet ignores hidden files."""
    configured = re.findall(r"(?m)^staticPodPath: *[\"']?(/[^\s\"']+)", read_text(_KUBELET_CONFIG))
    paths = [Path(path) for path in _CONFIG_FILES]
    for directory in dict.fromkeys([*_CONFIG_DIRECTORIES, *configured]):
        paths += sorted(Path(directory).glob("[!.]*"))[:_MAX_FILES]
    files = {}
    for path in paths:
        # Environment files of units hold proxy credentials, and CNI kubeconfigs hold tokens.
        if path.name.endswith(("proxy.env", "kubeconfig")):
            continue
        with contextlib.suppress(OSError):
            if path.is_file() and (stat := path.stat()).st_size <= _MAX_BYTES:
                files[str(path)] = {"text": read_text(str(path)), "modified": stat.st_mtime}
    return files


def _referenced_paths(text: str) -> set[str]:
    """Return the paths in a file, and where they would be on the node for each pair of volumes."""
    paths = set(_PATH.findall(text))
    mounts, sources = (
        re.findall(rf"\b{key}: *[\"']?(/[^\s\"',}}]+)", text) for key in ("mountPath", "path")
    )
    moved = {
        os.path.normpath(source + path[len(mount.rstrip("/")) :])
        for mount in set(mounts) - set(sources)
        for source in set(sources) - set(mounts)
        for path in paths
        if path.startswith(mount.rstrip("/"))
    }
    return {os.path.normpath(path) for path in paths} | moved


def _path_type(path: Path) -> str:
    try:
        if path.is_file():
            return "file" if path.stat().st_size else "empty"
        return "directory" if path.is_dir() else "special" if path.exists() else "absent"
    except OSError:
        return "unknown"


def _certificates() -> dict[str, dict[str, Any]]:
    """Return the certificates in each file, and whether the private key beside it matches."""
    kubelet = Path("/var/lib/kubelet/pki")
    paths = [*Path("/etc/kubernetes/pki").rglob("*.crt"), *kubelet.glob("*.crt")]
    certificates: dict[str, dict[str, Any]] = {}
    for path in [*paths[:_MAX_FILES], *kubelet.glob("*-current.pem")]:
        key = path.with_suffix(".key") if path.suffix == ".crt" else path
        matches = None
        if key.is_file():
            try:
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(path, key, password=b"")
                matches = True
            except OSError:
                matches = False
        pems = pem_certificates(read_text(str(path)))[:4]
        certificates[str(path)] = {"pem": pems, "key_matches": matches}
    return certificates


def _last_deployed() -> float:
    return max((p.stat().st_mtime for p in Path("/var/lib/labtool").glob("*.json")), default=0)


def _error_of(argv: list[str], timeout: float) -> str | None:
    """Return the last error line of a command: "" if it succeeds, None if it does not finish."""
    try:
        result = subprocess.run(argv, input=b"", capture_output=True, timeout=timeout, check=False)
    except (OSError, subprocess.SubprocessError):
        return None
    lines = result.stderr.decode(errors="replace").strip().splitlines()
    return "".join(lines[-1:])[:600] if result.returncode else ""


def _kubelet_flags_error(text: str, timeout: float) -> str | None:
    """Return the kubelet's error for the flags in an environment file, as `_error_of` does."""
    variables = dict(re.findall(r"(?m)^\s*(KUBELET_\w+)=(.*)$", text))
    try:
        flags = [f for v in variables.values() for word in shlex.split(v) for f in word.split()]
    except ValueError:
        return None
    # With `--version`, the kubelet parses all flags and then exits instead of starting.
    flags = [flag for flag in flags if flag.partition("=")[0] != "--version"]
    return _error_of(["kubelet", "--version", *flags], timeout) if flags else ""


def _kubeconfig(path: Path, resource: str, request: dict[str, Any]) -> dict[str, Any]:
    """Return a kubeconfig's servers and certificates, and kubectl's error if it does not work."""
    facts: dict[str, Any] = {
        "servers": kubeconfig_values(path, "server"),
        "pem": [pem.decode() for pem in kubeconfig_credentials(path, "client-certificate") if pem],
        "error": None,
    }
    # Starting kubectl is expensive, so a quick observation tests only recently written files.
    facts["modified"] = path.stat().st_mtime
    facts["recent"] = _last_deployed() < facts["modified"]
    if request["detailed"] or facts["recent"]:
        timeout = request["timeout"]
        argv = ["kubectl", f"--kubeconfig={path}", f"--request-timeout={timeout}s", "get"]
        is_direct = len(facts["servers"]) == 1 and not kubeconfig_values(path, "proxy-url")
        unreachable = _connection_error(facts["servers"][0], timeout) if is_direct else ""
        facts["error"] = unreachable or _error_of([*argv, f"--raw={resource}"], timeout + 0.5)
    return facts


def _connection_error(url: str, timeout: float) -> str:
    """Return why a server accepts no connection. kubectl would not report that in time."""
    try:
        server = urllib.parse.urlsplit(url)
        if server.scheme == "https" and server.hostname:
            socket.create_connection((server.hostname, server.port or 443), timeout).close()
    except (ValueError, socket.gaierror):
        return ""  # kubectl reports these at once
    except OSError as error:
        return f"cannot connect to {url}: {error.strerror or 'timed out'}"
    return ""


def _digest(path: str) -> str:
    return hashlib.sha256("".join(read_text(path).split()).encode()).hexdigest()[:8]


def _disks() -> dict[str, dict[str, Any]]:
    disks = {}
    for path in _DISKS:
        with contextlib.suppress(OSError):
            stat = os.statvfs(path)
            disks[path] = {
                "free_bytes": stat.f_bavail * stat.f_frsize,
                "free_inodes": stat.f_favail if stat.f_files else None,
                "read_only": bool(stat.f_flag & os.ST_RDONLY),
            }
    return disks


def collect(request: dict[str, Any]) -> dict[str, Any]:
    """Return the facts about the node's files."""
    present = {path: url for path, url in request["kubeconfigs"].items() if Path(path).is_file()}
    with ThreadPoolExecutor(8) as pool:
        tests = {p: pool.submit(_kubeconfig, Path(p), url, request) for p, url in present.items()}
        files = _configuration()
        for file in (files[path] for path in _KUBELET_FLAG_FILES if path in files):
            if file["modified"] > _last_deployed():
                file["error"] = _kubelet_flags_error(file["text"], request["timeout"])
        paths = {path for file in files.values() for path in _referenced_paths(file["text"])}
        paths |= {*request["kubeconfigs"], *request["paths"]}
        paths |= {*map(str, Path("/opt/cni/bin").glob("*"))}
        facts = {
            "files": files,
            "paths": {path: _path_type(Path(path)) for path in sorted(paths)},
            "certificates": _certificates(),
            "disks": _disks(),
            "digests": {p: _digest(p) for p in _SHARED_KEYS if Path(p).is_file()},
        }
    return {**facts, "kubeconfigs": {path: test.result() for path, test in tests.items()}}
