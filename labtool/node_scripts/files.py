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
from functools import partial
from pathlib import Path
from typing import Any

from labtool.node_scripts.config_redaction import read_without_secrets
from labtool.node_scripts.helpers import (
    concurrently,
    http_request,
    kubeconfig_context,
    kubeconfig_credentials,
    kubeconfig_values,
    pem_certificates,
    read_text,
)
from labtool.node_scripts.redaction import redact_text

_KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
_KUBELET_FLAG_FILES = (
    "/var/lib/kubelet/kubeadm-flags.env",
    "/etc/default/kubelet",
    "/etc/sysconfig/kubelet",
)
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
    "/etc/kubernetes/kubelet.conf.d",
    "/usr/lib/systemd/system/kubelet.service.d",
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
    "/var/lib/docker",
    "/var/lib/etcd",
    "/var/log",
    "/run",
    "/",
)
_MAX_BYTES, _MAX_FILES = 1 << 16, 40
# The flags of static pods that name a configuration file without credentials.
_CONFIG_FLAG = re.compile(
    r"--(?:config|audit-policy-file|admission-control-config-file|auth\w+-config)=(/[\w./-]+)"
)
# How long kubeadm keeps writing files after the kubelet has requested its first certificate.
_JOIN_SECONDS = 20
_PATH = re.compile(r"(?<![\w/.:-])/[\w./@+-]+")


def _configuration() -> dict[str, dict[str, Any]]:
    """Return the text and modification time of each file. The kubelet ignores hidden files."""
    configured = re.findall(r"(?m)^staticPodPath: *[\"']?(/[^\s\"']+)", read_text(_KUBELET_CONFIG))
    paths = [Path(path) for path in _CONFIG_FILES]
    for directory in dict.fromkeys([*_CONFIG_DIRECTORIES, *configured]):
        paths += sorted(Path(directory).glob("[!.]*"))[:_MAX_FILES]
    files = _read_files(paths)
    # Only the control plane's manifests still have flags, so no other program's file is read.
    manifests = " ".join(file["text"] for path, file in files.items() if "/manifests/" in path)
    return files | _read_files([Path(path) for path in _CONFIG_FLAG.findall(manifests)])


def _read_files(paths: list[Path]) -> dict[str, dict[str, Any]]:
    files = {}
    for path in paths:
        # Environment files of units hold proxy credentials, and CNI kubeconfigs hold tokens.
        if path.name.endswith(("proxy.env", "kubeconfig")):
            continue
        with contextlib.suppress(OSError):
            stat = path.stat()
            if path.is_file() and stat.st_size <= _MAX_BYTES:
                files[str(path)] = {"text": read_without_secrets(path), "modified": stat.st_mtime}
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


def _certificates(directory: Path) -> dict[str, dict[str, Any]]:
    """Return the certificates in each file, and whether the private key beside it matches."""
    kubelet = Path("/var/lib/kubelet/pki")
    paths = [*directory.glob("*.crt"), *directory.glob("etcd/*.crt")]
    paths += [*Path("/etc/kubernetes/pki").rglob("*.crt"), *kubelet.glob("*.crt")]
    certificates: dict[str, dict[str, Any]] = {}
    for path in [*list(dict.fromkeys(paths))[:_MAX_FILES], *kubelet.glob("*-current.pem")]:
        key = path.with_suffix(".key") if path.suffix == ".crt" else path
        matches = None
        if key.is_file():
            try:
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(path, key, password=b"")
                matches = True
            except OSError:
                matches = False
        pems, modified = pem_certificates(read_text(str(path)))[:4], path.lstat().st_mtime
        certificates[str(path)] = {"pem": pems, "key_matches": matches, "modified": modified}
    return certificates


def _last_deployed(request: dict[str, Any]) -> float:
    """Return when labtool last deployed the node or, without a record, when the node joined."""
    if request["has_record"]:
        return max((p.stat().st_mtime for p in Path("/var/lib/labtool").glob("*.json")), default=0)
    times = (path.lstat().st_mtime for path in Path("/var/lib/kubelet/pki").glob("*"))
    return min(times, default=0) + _JOIN_SECONDS


def _error_of(argv: list[str], timeout: float) -> str | None:
    """Return the last error line of a command: "" if it succeeds, None if it does not finish."""
    try:
        result = subprocess.run(argv, input=b"", capture_output=True, timeout=timeout, check=False)
    except (OSError, subprocess.SubprocessError):
        return None
    lines = result.stderr.decode(errors="replace").strip().splitlines()
    return redact_text("".join(lines[-1:]))[:600] if result.returncode else ""


def _kubelet_flags_error(text: str, timeout: float) -> str | None:
    """Return the kubelet's error for the flags in an environment file, as `_error_of` does."""
    variables = dict(re.findall(r"(?m)^\s*(KUBELET_\w*ARGS)=(.*)$", text))
    try:
        flags = [f for v in variables.values() for word in shlex.split(v) for f in word.split()]
    except ValueError:
        return None
    # With `--version`, the kubelet parses all flags and then exits instead of starting.
    flags = [flag for flag in flags if flag.partition("=")[0] != "--version"]
    return _error_of(["kubelet", "--version", *flags], timeout) if flags else ""


def _kubeconfig(path: Path, request: dict[str, Any], *, detailed: bool) -> dict[str, Any]:
    """Return a kubeconfig's servers and certificates, and kubectl's error if it does not work."""
    servers, modified = kubeconfig_values(path, "server"), path.stat().st_mtime
    is_recent, error = _last_deployed(request) < modified, None
    resource, timeout = request["kubeconfigs"][str(path)], request["timeout"]
    hosts = {re.sub(r"^\w+://\[?|\]?(:\d*)?(/.*)?$", "", url) for url in servers}
    # In a user's cluster, contact no other host, and run no credential plugin.
    is_foreign = request["own_hosts"] and not hosts <= set(request["own_hosts"])
    is_indirect = request["own_hosts"] and re.search(r"\b(exec|proxy-url)\W?:", read_text(path))
    if (detailed or is_recent or not request["has_record"]) and not (is_foreign or is_indirect):
        is_direct = len(servers) == 1 and not kubeconfig_values(path, "proxy-url")
        error = _connection_error(servers[0], timeout) if is_direct else ""
        # Starting kubectl is expensive. It is needed only to parse an edited file, or for an error.
        if not error and (is_recent or not is_direct or _is_rejected(path, resource, timeout)):
            argv = ["kubectl", f"--kubeconfig={path}", f"--request-timeout={timeout}s", "get"]
            error = _error_of([*argv, f"--raw={resource}"], timeout + 0.5)
    pems = [pem.decode() for pem in kubeconfig_credentials(path, "client-certificate") if pem]
    return {
        "servers": [redact_text(url) for url in servers],
        "pem": pems,
        "error": error,
        "modified": modified,
        "recent": is_recent,
        "foreign": bool(is_foreign),
    }


def _is_rejected(path: Path, resource: str, timeout: float) -> bool:
    """Return whether the server of a kubeconfig rejects its credentials, or is not trusted."""
    try:
        context = kubeconfig_context(str(path))
    except (OSError, ValueError):
        return True
    response = http_request(kubeconfig_values(path, "server")[0] + resource, timeout, context)
    return response["status"] in {401, 403} or "[SSL" in response["text"]


def _kubeconfigs(request: dict[str, Any], *, detailed: bool) -> dict[str, dict[str, Any]]:
    def test(path: str) -> tuple[str, dict[str, Any]]:
        return path, _kubeconfig(Path(path), request, detailed=detailed)

    present = filter(os.path.isfile, request["kubeconfigs"])
    return dict(concurrently(partial(test, path) for path in present))


def _connection_error(url: str, timeout: float) -> str:
    """Return why a server accepts no connection. kubectl would not report that in time."""
    try:
        server = urllib.parse.urlsplit(url)
        if server.scheme == "https" and server.hostname:
            socket.create_connection((server.hostname, server.port or 443), timeout).close()
    except (ValueError, socket.gaierror):
        return ""  # kubectl reports these at once
    except OSError as error:
        return f"cannot connect to {redact_text(url)}: {error.strerror or 'timed out'}"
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
    """Return the facts about the node's files. Only edited kubeconfigs are tested."""
    files = _configuration()
    for path, file in files.items():
        if path in _KUBELET_FLAG_FILES and file["modified"] > _last_deployed(request):
            file["error"] = _kubelet_flags_error(read_text(path), request["timeout"])
    paths = {path for file in files.values() for path in _referenced_paths(file["text"])}
    paths |= {*request["kubeconfigs"], *request["paths"]}
    paths |= {*map(str, Path("/opt/cni/bin").glob("*"))}
    return {
        "files": files,
        "joined": _last_deployed(request),
        "paths": {path: _path_type(Path(path)) for path in sorted(paths)},
        "certificates": _certificates(Path(request["certificates_dir"])),
        "disks": _disks(),
        "digests": {
            p: _digest(p) for p in _SHARED_KEYS if Path(p).is_file() and request["has_record"]
        },
        "kubeconfigs": _kubeconfigs(request, detailed=False),
    }


def inspect(request: dict[str, Any]) -> dict[str, Any]:
    """Test all kubeconfigs of a suspect node."""
    return {"kubeconfigs": _kubeconfigs(request, detailed=True)}
