"""Collects a node's manifests, configuration files, certificates and free disk space.

A node has a *record* of its files in /var/lib/labtool if labtool deployed them.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import ssl
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from labtool.node_scripts.config_redaction import redact_file
from labtool.node_scripts.helpers import (
    pem_certificates,
    read_text,
)
from labtool.node_scripts.kubeconfigs import command_error, read_kubeconfigs
from labtool.node_scripts.proxy_config import address_lines
from labtool.node_scripts.unit_commands import environment_variables, split_arguments

_CONFIG_FILES = (
    "/etc/containerd/config.toml",
    "/etc/kubernetes/resolv.conf",
    "/etc/resolv.conf",
    "/etc/hosts",
    "/etc/crictl.yaml",
    "/etc/sysctl.conf",
)
_CONFIG_DIRECTORIES = (
    "/etc/kubernetes/manifests",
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


def _configuration(request: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the text and modification time of each file. The kubelet ignores hidden files."""
    layout = request["layout"]
    kubelet = layout["kubelet_config"]
    configured = re.findall(r"(?m)^staticPodPath: *[\"']?(/[^\s\"']+)", read_text(kubelet))
    paths = [Path(path) for path in (kubelet, *_CONFIG_FILES)]
    for directory in dict.fromkeys(
        [*_CONFIG_DIRECTORIES, layout["kubelet_config_dir"], *configured]
    ):
        paths += sorted(Path(directory).glob("[!.]*"))[:_MAX_FILES]
    files = _read_files(paths)
    # An environment file can have any name.
    environment = map(Path, (*layout["kubelet_environment"], *layout["etcd_environment"]))
    files.update(_read_files(environment, lambda _, text: redact_file(".env", text)))
    if proxy := request["proxy_config"]:
        files.update(_read_files([Path(proxy)], lambda _, text: address_lines(text)))
    # Only the control plane's manifests still have flags, so no other program's file is read.
    manifests = " ".join(file["text"] for path, file in files.items() if "/manifests/" in path)
    return files | _read_files([Path(path) for path in _CONFIG_FLAG.findall(manifests)])


def _read_files(
    paths: Iterable[Path], redact: Callable[[str, str], str] = redact_file
) -> dict[str, dict[str, Any]]:
    files = {}
    for path in paths:
        # These hold a proxy's login, a CNI plugin's token, and registries' logins.
        if path.name.endswith(("proxy.env", "kubeconfig", "credentials.toml")):
            continue
        with contextlib.suppress(OSError):
            stat = path.stat()
            if path.is_file() and stat.st_size <= _MAX_BYTES:
                text = redact(str(path), read_text(path))
                files[str(path)] = {"text": text, "modified": stat.st_mtime}
    return files


def _referenced_paths(text: str) -> set[str]:
    """Return the paths in a file, and where they would be on the node for each pair of volumes."""
    paths = set(_PATH.findall(text))
    mounts, sources = (
        re.findall(rf"\b{key}: *[\"']?(/[^\s\"',}}]+)", text) for key in ("mountPath", "path")
    )
    # Without a YAML parser, it is unknown which mount belongs to which volume, so try every pair.
    on_node: set[str] = set()
    for mount in set(mounts) - set(sources):
        prefix = mount.rstrip("/")
        suffixes = [path[len(prefix) :] for path in paths if path.startswith(prefix)]
        for source in set(sources) - set(mounts):
            on_node.update(source + suffix for suffix in suffixes)
    return {os.path.normpath(path) for path in paths | on_node}


def _path_type(path: Path) -> str:
    try:
        if path.is_file():
            return "file" if path.stat().st_size else "empty"
        if path.is_dir():
            return "directory"
        return "special" if path.exists() else "absent"
    except OSError:
        return "unknown"


def _certificates(directory: Path, key_pairs: dict[str, str]) -> dict[str, dict[str, Any]]:
    """Return the certificates in each file, and whether its private key matches."""
    kubelet = Path("/var/lib/kubelet/pki")
    paths = [*directory.glob("*.crt"), *directory.glob("etcd/*.crt")]
    paths += [*Path("/etc/kubernetes/pki").rglob("*.crt"), *kubelet.glob("*.crt")]
    paths = list(dict.fromkeys(paths))[:_MAX_FILES]
    keys = {path: path.with_suffix(".key") for path in paths}
    keys.update({path: path for path in kubelet.glob("*-current.pem")})
    for certificate in filter(os.path.isfile, key_pairs):
        # A flag that names another file of the standard directories is itself the mistake.
        if not certificate.startswith((f"{directory}/", "/etc/kubernetes/pki/")):
            keys[Path(certificate)] = Path(key_pairs[certificate])
    return {
        str(path): {
            "pem": pem_certificates(read_text(path))[:4],
            "key_matches": _key_matches(path, key),
            "modified": path.lstat().st_mtime,
        }
        for path, key in keys.items()
    }


def _key_matches(certificate: Path, key: Path) -> bool | None:
    """Return whether a certificate belongs to its private key, or None if there is no key."""
    if not key.is_file():
        return None
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(certificate, key, password=b"")
    except OSError:
        return False
    return True


def _last_deployed(request: dict[str, Any]) -> float:
    """Return when labtool last deployed the node or, without a record, when the node joined."""
    if request["has_record"]:
        return max((p.stat().st_mtime for p in Path("/var/lib/labtool").glob("*.json")), default=0)
    # Kubespray starts the kubelet, which writes its serving certificate, long before the join.
    pattern = "kubelet-client-*" if request["layout"]["by_kubespray"] else "*"
    times = (path.lstat().st_mtime for path in Path("/var/lib/kubelet/pki").glob(pattern))
    return min(times, default=0) + _JOIN_SECONDS


def _kubelet_flags_error(text: str, timeout: float) -> str | None:
    """Return the kubelet's error for the flags in an environment file, as `command_error` does."""
    flags = []
    for name, value in environment_variables(text).items():
        if re.fullmatch(r"KUBELET_\w*ARGS", name):
            flags += split_arguments(value)
    # With `--version`, the kubelet parses all flags and then exits instead of starting.
    flags = [flag for flag in flags if flag.partition("=")[0] != "--version"]
    return command_error(["kubelet", "--version", *flags], timeout) if flags else ""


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
    """Return the facts about the node's files. With a record, test only edited kubeconfigs."""
    has_record, deployed = request["has_record"], _last_deployed(request)
    files = _configuration(request)
    layout = request["layout"]
    paths = {*request["kubeconfigs"], *request["paths"], layout["kubelet_config"]}
    paths.update(layout["kubelet_environment"], layout["etcd_environment"])
    paths.update(filter(None, [request["proxy_config"]]))
    paths.update(str(path) for path in Path("/opt/cni/bin").glob("*"))
    for path, file in files.items():
        paths |= _referenced_paths(file["text"])
        if path in layout["kubelet_environment"] and file["modified"] > deployed:
            file["error"] = _kubelet_flags_error(read_text(path), request["timeout"])
    shared_keys = filter(os.path.isfile, _SHARED_KEYS) if has_record else ()
    return {
        "files": files,
        "joined": deployed,
        "paths": {path: _path_type(Path(path)) for path in sorted(paths)},
        "certificates": _certificates(Path(request["certificates_dir"]), request["key_pairs"]),
        "disks": _disks(),
        "digests": {path: _digest(path) for path in shared_keys},
        "kubeconfigs": read_kubeconfigs(request, deployed, test_all=not has_record),
    }


def inspect(request: dict[str, Any]) -> dict[str, Any]:
    """Test all kubeconfigs of a suspect node."""
    return {"kubeconfigs": read_kubeconfigs(request, _last_deployed(request), test_all=True)}
