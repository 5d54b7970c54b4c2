"""Translates kind's `containerdConfigPatches` into the `registries` of lab.yaml.

Source: https://github.com/containerd/containerd/blob/main/docs/cri/registry.md
"""

from __future__ import annotations

import tomllib
import urllib.parse
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import Any

from labtool.model.spec.kind_translation import LAB_NAME, OVERRIDDEN, Field, Translation

# The CRI plugin's names in configuration versions 1, 2 and 3.
_CRI = {
    "cri", "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images",
    "io.containerd.cri.v1.runtime",
}  # fmt: skip
# Settings that nodes already have.
_DEFAULTS: dict[Field, Any] = {
    ("registry", "config_path"): "/etc/containerd/certs.d",
    ("enable_cdi",): True,
    ("cdi_spec_dirs",): ["/etc/cdi", "/var/run/cdi"],
    ("snapshotter",): "overlayfs",
    ("containerd", "snapshotter"): "overlayfs",
    ("discard_unpacked_layers",): False,
    ("containerd", "discard_unpacked_layers"): False,
    ("containerd", "default_runtime_name"): "runc",
    ("containerd", "runtimes", "runc", "runtime_type"): "io.containerd.runc.v2",
}
_IGNORED = {
    ("sandbox_image",): "nodes already have the pause image",
    ("containerd", "runtimes", "runc", "options", "SystemdCgroup"): (
        "labtool selects the cgroup driver"
    ),
}
UNSUPPORTED = "not supported; override containerd's template instead (docs/reference/overrides.md)"


def translate(result: Translation, patches: Sequence[str]) -> None:
    """Translate the patches. The mounts must be translated first, because a CA may be in one."""
    settings = _merged_settings(result, patches)
    # TLS settings may be for a mirror, so mirrors come first.
    for path in sorted(settings, key=lambda path: "mirrors" not in path):
        source, value = settings[path]
        if path[0] == "plugins" and len(path) > 2 and path[1] in _CRI:  # noqa: PLR2004
            result.inputs[source] = value
            _setting(result, source, path[2:], value)
        elif path != ("version",):
            result.reject(source, f"{'.'.join(path)}: {UNSUPPORTED}")


def _merged_settings(result: Translation, patches: Sequence[str]) -> dict[Field, tuple[Field, Any]]:
    """Return the source in kind's file and the value of each TOML path. The last patch wins."""
    settings: dict[Field, tuple[Field, Any]] = {}
    for index, text in enumerate(patches):
        source: Field = ("containerdConfigPatches", str(index))
        result.inputs.pop(source, None)  # its settings are tracked one by one instead
        # Each of these characters starts a key or a value, which is slower to apply than in YAML.
        cost = 4 * sum(map(text.count, ".=,["))
        if not result.admit(source, cost):  # the file exceeds its size limit
            break
        try:
            for path, value in _leaves(tomllib.loads(text)):
                if path in settings:
                    result.skip(settings[path][0], ".".join(path), OVERRIDDEN)
                # "#0" stands for the first document within a field.
                settings[path] = (*source, "#0", *path), value
        except (ValueError, RecursionError) as error:
            result.reject(source, f"invalid TOML: {error}")
    return settings


def _leaves(table: dict[str, Any], parent: Field = ()) -> Iterator[tuple[Field, Any]]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from _leaves(value, (*parent, key))
        else:
            yield (*parent, key), value


def _setting(result: Translation, source: Field, path: Field, value: Any) -> None:
    name = ".".join(path)
    match path:
        case ("registry", "mirrors", host, "endpoint") if isinstance(value, list):
            urls = [_mirror(result, source, str(endpoint)) for endpoint in value]
            result.set(source, ("registries", host, "mirrors"), urls)
        case ("registry", "configs", host, "tls", "insecure_skip_verify"):
            _set_tls(result, source, host, "skip_verify", value)
        case ("registry", "configs", host, "tls", "ca_file"):
            if file := _host_file(result, str(value)):
                _set_tls(result, source, host, "ca", file)
            else:
                result.reject(source, f"{name}: {value} is not in any of the extraMounts")
        case ("registry", "configs", host, "auth", _) | ("registry", "auths", host, _):
            result.reject(
                source,
                f"credentials for {host} are not supported here; remove them, and add "
                f"--set registries.{host}.credentials=FILE (docs/labs/registries.md)",
            )
        case _ if path in _IGNORED:
            result.skip(source, name, f"ignored ({_IGNORED[path]})")
        case _ if _DEFAULTS.get(path) == value:
            result.used.append(source)
        case _:
            result.reject(source, f"{name}: {UNSUPPORTED}")


def _mirror(result: Translation, source: Field, endpoint: str) -> str:
    """Return an endpoint as a URL. Like containerd, default to HTTP only for local ones."""
    if "://" not in endpoint:
        local = endpoint.startswith(("localhost", "127.0.0.1"))
        endpoint = f"{'http' if local else 'https'}://{endpoint}"
    host = _authority(endpoint).partition(":")[0]
    # A name without dots is probably the name of a container.
    if host.replace("-", "").replace("_", "").isalnum() and host != "localhost":
        result.warn(
            source,
            f"nodes can reach the container {host} only on the lab's network; after creating "
            f"the lab, run: docker network connect {LAB_NAME} {host}",
        )
    return endpoint


def _authority(url: str) -> str:
    try:
        return urllib.parse.urlsplit(url).netloc.rpartition("@")[2]
    except ValueError:
        return ""  # lab.yaml's validation reports it


def _set_tls(result: Translation, source: Field, host: str, key: str, value: Any) -> None:
    """Set a TLS option for a host, and for the registries that use it as a mirror."""
    mirrored = [
        name
        for name, registry in (result.get("registries") or {}).items()
        if host in map(_authority, registry.get("mirrors", ()))
    ]
    for name in dict.fromkeys([host, *mirrored]):
        result.set(source, ("registries", name, key), value)


def _host_file(result: Translation, node_path: str) -> str:
    """Return the host's path for a file that is mounted in a node, or ""."""
    path = PurePosixPath(node_path)
    for mount in result.get("mounts") or ():
        if path.is_relative_to(mount["node_path"]):
            return str(mount["host_path"] / path.relative_to(mount["node_path"]))
    return ""
