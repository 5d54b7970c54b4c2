"""Names by which people ask for add-ons: sets, other ones than ours, and projects that ended."""

from __future__ import annotations

# What the curriculum of the Certified Kubernetes Administrator asks for beyond a bare cluster.
SETS = {"cka": ("metrics", "storage", "gateway", "load-balancer", "tools")}
_OTHERS = {
    "ingress": "gateway",
    "traefik": "gateway",
    "gateway-api": "gateway",
    "headlamp": "dashboard",
    "cloud-controller-manager": "cloud-controller",
}

_INGRESS_NGINX = (
    "ingress-nginx was archived upstream in March 2026 and no longer receives fixes; use gateway, "
    "which supports Ingress (without nginx annotations) and the Gateway API"
)
_DASHBOARD = "the Kubernetes Dashboard was retired in January 2026; use dashboard (Headlamp)"
_ENDED = {
    "ingress-nginx": _INGRESS_NGINX,
    "nginx-ingress": _INGRESS_NGINX,
    "nginx": _INGRESS_NGINX,
    "kubernetes-dashboard": _DASHBOARD,
}


def meant(words: str) -> tuple[str, ...]:
    """The names of the add-ons that a word stands for; one that stands for none stays as it is.

    Args:
        words: a name, or several with commas between them.

    Raises:
        ValueError: what it was ended; says so, and what to take.
    """
    return tuple(name for word in words.split(",") for name in _meant(word))


def _meant(word: str) -> tuple[str, ...]:
    name = word.strip().lower()
    if why := _ENDED.get(name):
        raise ValueError(why)
    return SETS.get(name) or (_OTHERS.get(name, name),)
