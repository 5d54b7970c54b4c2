"""The add-on names that lab.yaml accepts, including presets, aliases and retired projects.

`labtool.model.plan.addons` describes how each add-on runs.
"""

from __future__ import annotations

from enum import StrEnum


class AddOnName(StrEnum):
    """The valid values of `addons`, in the order in which they are listed and installed."""

    METRICS = "metrics"
    STORAGE = "storage"
    GATEWAY = "gateway"
    LOAD_BALANCER = "load-balancer"
    TOOLS = "tools"
    CLOUD_CONTROLLER = "cloud-controller"
    DASHBOARD = "dashboard"
    MONITORING = "monitoring"
    REGISTRY = "registry"
    BUILDER = "builder"
    SECURITY_TOOLS = "security-tools"
    GVISOR = "gvisor"


# Each preset contains the add-ons that one certification exam needs on container nodes.
PRESETS = {
    "cka": ("metrics", "storage", "gateway", "load-balancer", "tools"),
    "ckad": ("metrics", "storage", "gateway", "load-balancer", "tools", "registry", "builder"),
    "cks": ("gateway", "tools", "registry", "builder", "security-tools"),
}
_ALIASES = {
    "ingress": "gateway",
    "traefik": "gateway",
    "gateway-api": "gateway",
    "podman": "builder",
    "headlamp": "dashboard",
    "cloud-controller-manager": "cloud-controller",
}

# The add-ons that SSH labs do not support, with the error for each.
NEED_DOCKER = {
    "registry": "add-on registry requires provider docker, because anyone on the hosts' network "
    "could push to it; list your own registry under registries (docs/labs/registries.md)",
    **{
        name: f"add-on {name} requires provider docker, because its Debian packages are for the "
        "node image; install the programs with the hosts' package manager"
        for name in ("builder", "security-tools")
    },
}
CLOUD_CONTROLLER_NOT_STOCK = (
    "add-on cloud-controller is not available in a stock lab, because it changes the kubelets' "
    "flags; create the lab without stock"
)

_INGRESS_NGINX = (
    "ingress-nginx was archived upstream in March 2026 and no longer receives fixes; use gateway, "
    "which supports Ingress (without nginx annotations) and the Gateway API"
)
_DASHBOARD = "the Kubernetes Dashboard was retired in January 2026; use dashboard (Headlamp)"
_RETIRED = {
    "ingress-nginx": _INGRESS_NGINX,
    "nginx-ingress": _INGRESS_NGINX,
    "nginx": _INGRESS_NGINX,
    "kubernetes-dashboard": _DASHBOARD,
}


def expand(names: str) -> tuple[str, ...]:
    """Expand presets and aliases into add-on names. Unknown names are passed through.

    Args:
        names: one or more comma-separated names.

    Raises:
        ValueError: a name refers to a retired project. The error suggests a replacement.
    """
    return tuple(name for entry in names.split(",") for name in _expand_one(entry))


def _expand_one(entry: str) -> tuple[str, ...]:
    name = entry.strip().lower()
    if reason := _RETIRED.get(name):
        raise ValueError(reason)
    return PRESETS.get(name) or (_ALIASES.get(name, name),)
