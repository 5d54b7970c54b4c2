"""Rejects the settings with which a Kubernetes component cannot start.

Each rule repeats a part of upstream's validation, and applies only if the outcome is certain.
These are not rules of the schema, so that a stored lab with such a setting can still be read.
"""

from __future__ import annotations

import ipaddress
import posixpath
import re
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePosixPath

from labtool.errors import UsageError
from labtool.model.spec import networks
from labtool.model.spec.cni_names import NEED_POD_CIDR
from labtool.model.spec.kubeadm_rules import NEED_FILES
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.spec.topology_name import count_nodes

# The flags whose files a component reads at startup.
_FILE_FLAGS = {
    "apiserver": """
        admission-control-config-file audit-policy-file audit-webhook-config-file
        authentication-config authentication-token-webhook-config-file authorization-config
        authorization-policy-file authorization-webhook-config-file client-ca-file
        egress-selector-config-file encryption-provider-config oidc-ca-file
        service-account-key-file service-account-signing-key-file tls-cert-file
        tls-private-key-file token-auth-file tracing-config-file
    """,
    "controller_manager": "client-ca-file kubeconfig tls-cert-file tls-private-key-file",
    "scheduler": "client-ca-file config tls-cert-file tls-private-key-file",
}
# What the image or the runtime may provide in any container.
_CONTAINER_PATHS = ("/dev", "/proc", "/run", "/var/run", "/etc/ssl/certs")
_CA_DIRECTORIES = (
    "/etc/ca-certificates", "/etc/pki/ca-trust", "/etc/pki/tls/certs",
    "/usr/local/share/ca-certificates", "/usr/share/ca-certificates",
)  # fmt: skip
# What templates/control_plane mounts in each pod.
_POD_PATHS = {
    "apiserver": (
        "/etc/kubernetes/pki", "/etc/kubernetes/audit", "/etc/kubernetes/authentication.yaml",
        "/var/log/kubernetes/audit", *_CA_DIRECTORIES,
    ),
    "controller_manager": (
        "/etc/kubernetes/pki", "/etc/kubernetes/controller-manager.conf", *_CA_DIRECTORIES,
    ),
    "scheduler": ("/etc/kubernetes/scheduler.conf",),
}  # fmt: skip
_AUTHORIZATION_MODES = ("ABAC", "AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webhook")
_MASK_FLAG = "node-cidr-mask-size"
_FAMILY_BY_MASK_FLAG = {f"{_MASK_FLAG}-{family}": family for family in networks.NODE_MASKS}
_MAX_IPV6_NODE_BITS = 16


def require(spec: LabSpec, *, new: bool) -> None:
    """Fail if a component cannot start. `new` is whether the nodes have yet to register.

    Raises:
        UsageError: lists each setting, and how to correct it.
    """
    problems: list[str] = []
    if not _is_overridden(spec, "control_plane"):
        problems += _unmounted_files(spec)
        problems += _oidc_problems(spec.extra_args.apiserver)
        problems += _authorization_and_admission_problems(spec.extra_args.apiserver)
        problems += _node_cidr_problems(spec, new=new)
    if not _is_overridden(spec, "kubelet"):
        problems += _kubelet_problems(spec)
    if problems:
        raise UsageError(
            f"lab {spec.lab_name} cannot start with these settings; nothing was changed",
            cause="\n".join(problems),
            next_step="correct the settings, and run the command again",
        )


def _is_overridden(spec: LabSpec, role: str) -> bool:
    """Return whether the user's templates may change a role's flags and volumes."""
    return bool(spec.overrides) and Path(spec.overrides, role).is_dir()


def _unmounted_files(spec: LabSpec) -> Iterator[str]:
    for section, file_flags in _FILE_FLAGS.items():
        flags = getattr(spec.extra_args, section)
        volumes = [volume.mount_path for volume in getattr(spec.extra_volumes, section)]
        mounted = [*_CONTAINER_PATHS, *_POD_PATHS[section], *volumes]
        for flag in file_flags.split():
            value = flags.get(flag, [])
            for file in [value] if isinstance(value, str) else value:
                path = PurePosixPath(posixpath.normpath("/" + file.lstrip("/")))
                if not any(path.is_relative_to(directory) for directory in mounted):
                    yield (
                        f"{section.replace('_', '-')} --{flag}: {file} is not mounted in the pod; "
                        f"add it to extra_volumes.{section} (extraVolumes in a kind file)"
                    )


def _oidc_problems(flags: Mapping[str, str]) -> Iterator[str]:
    """Apply the rules of kubernetes, pkg/kubeapiserver/options/authentication.go."""
    given = [flag for flag in flags if flag.startswith("oidc-")]
    if not given:
        return
    if "authentication-config" in flags:
        yield f"apiserver --{given[0]} conflicts with --authentication-config; use only one of them"
        return
    for required in ("oidc-issuer-url", "oidc-client-id"):
        if required not in flags:
            yield f"apiserver --{given[0]} requires --{required}"
    issuer = flags.get("oidc-issuer-url")
    if issuer and not issuer.lower().startswith("https:"):
        yield "apiserver --oidc-issuer-url must start with https://"


def _authorization_and_admission_problems(flags: Mapping[str, str]) -> Iterator[str]:
    """Apply the rules of authorization.go and admission.go, in the same package."""

    def items(flag: str) -> set[str]:
        return set(flags.get(flag, "").split(",")) - {""}

    for mode in sorted(items("authorization-mode").difference(_AUTHORIZATION_MODES)):
        valid = ", ".join(_AUTHORIZATION_MODES)
        yield f"apiserver --authorization-mode: unknown mode {mode}; valid modes: {valid}"
    if {"authorization-mode", "authorization-config"} <= flags.keys():
        yield "apiserver --authorization-mode conflicts with --authorization-config; remove it"
    for (flag, item), file_flag in NEED_FILES.items():
        enabled = item in items(flag)
        if enabled and file_flag not in flags:
            yield f"apiserver --{flag}: {item} requires --{file_flag}"
        if flag == "authorization-mode" and file_flag in flags and not enabled:
            yield f"apiserver --{file_flag} requires {item} in --{flag}"
    for plugin in sorted(items("enable-admission-plugins") & items("disable-admission-plugins")):
        yield f"apiserver: the admission plugin {plugin} is both enabled and disabled"


def _node_cidr_problems(spec: LabSpec, *, new: bool) -> Iterator[str]:
    """Apply the rules of kubernetes, cmd/kube-controller-manager and pkg/controller/nodeipam."""
    flags = spec.extra_args.controller_manager
    if not _allocates_node_cidrs(flags, spec.network.pods):
        return
    cidrs = networks.by_family(spec.network.pods)
    counts = count_nodes(spec.topology)
    sizes = _mask_sizes(flags, cidrs)
    # Existing nodes keep their CIDRs, and some CNI plugins allocate addresses without them.
    nodes = counts.masters + counts.workers if new and spec.cni in NEED_POD_CIDR else 1
    for flag, size in sizes.items():
        family = _FAMILY_BY_MASK_FLAG.get(flag, next(iter(cidrs)))
        if flag == _MASK_FLAG and len(sizes) > 1:
            problem = f"conflicts with the flag for each IP family; use --{flag}-{family}"
        elif family not in cidrs:
            problem = f"the lab has no {family} pod CIDR; remove the flag"
        else:
            problem = _mask_problem(cidrs[family], size, nodes)
        if problem:
            yield f"controller-manager --{flag}={size}: {problem}"


def _mask_sizes(flags: dict[str, str], cidrs: Mapping[str, str]) -> dict[str, int]:
    """Return the mask sizes that the controller manager receives, by flag."""
    # With IPv6, the template sets the flag of each family. A size of 0 unsets a flag.
    defaults = {
        flag: str(networks.NODE_MASKS[family])
        for flag, family in _FAMILY_BY_MASK_FLAG.items()
        if family in cidrs and networks.IPV6 in cidrs
    }
    return {
        flag: int(value)
        for flag, value in (defaults | flags).items()
        if flag in {_MASK_FLAG, *_FAMILY_BY_MASK_FLAG} and re.fullmatch(r"[1-9][0-9]{0,8}", value)
    }


def _allocates_node_cidrs(flags: Mapping[str, str], pod_cidr: str) -> bool:
    """Return whether the controller manager is certain to divide the lab's pod CIDR."""
    controllers = flags.get("controllers", "*")
    if "*" not in controllers or re.search(r"-node-?ipam", controllers):
        return False
    defaults = {
        "allocate-node-cidrs": "true",
        "cidr-allocator-type": "RangeAllocator",
        "cluster-cidr": pod_cidr,
    }
    return all(flags.get(flag, value) == value for flag, value in defaults.items())


def _mask_problem(cidr: str, size: int, nodes: int) -> str:
    network, family = ipaddress.ip_network(cidr), networks.family(cidr)
    shortest = network.prefixlen + (nodes - 1).bit_length()
    longest: int = network.max_prefixlen
    if family == networks.IPV6:
        longest = network.prefixlen + _MAX_IPV6_NODE_BITS
    if size < shortest:
        return (
            f"a /{size} for each node does not fit into the pod CIDR {cidr}; "
            f"use {shortest} or more, or a larger pod CIDR"
        )
    if size > longest:
        return f"the limit for the pod CIDR {cidr} is {longest}; use {networks.NODE_MASKS[family]}"
    return ""


def _kubelet_problems(spec: LabSpec) -> Iterator[str]:
    """Apply rules of kubernetes, pkg/kubelet/apis/config/validation and pkg/kubelet/eviction."""
    config = spec.kubelet_config
    flags = set(spec.extra_args.kubelet).union(*(n.kubelet_args for n in spec.nodes.values()))

    def has_flag(prefix: str) -> bool:
        """Return whether a flag, or another configuration file, may override the fields."""
        return any(flag.startswith((prefix, "config")) for flag in flags)

    low = config.get("imageGCLowThresholdPercent", 80)
    high = config.get("imageGCHighThresholdPercent", 100)
    if low >= high and not has_flag("image-gc-"):
        yield (
            f"kubelet imageGCLowThresholdPercent ({low}) must be less than "
            f"imageGCHighThresholdPercent ({high})"
        )
    pulls_in_parallel = config.get("maxParallelImagePulls", 1) > 1
    if pulls_in_parallel and config.get("serializeImagePulls") and not has_flag("serialize-"):
        yield "kubelet maxParallelImagePulls above 1 requires serializeImagePulls: false"
    for signal, threshold in config.get("evictionSoft", {}).items():
        if threshold in {"0%", "100%"} or has_flag("eviction-soft"):  # these disable the signal
            continue
        if signal not in config.get("evictionSoftGracePeriod", {}):
            yield f"kubelet evictionSoft: {signal} requires an entry in evictionSoftGracePeriod"
