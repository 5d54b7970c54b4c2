"""Builds kubeconfig files in client-go's format (tools/clientcmd/api/v1)."""

from __future__ import annotations

import base64
from dataclasses import dataclass

import yaml


@dataclass(frozen=True, slots=True)
class Names:
    """The names of a kubeconfig's cluster, user and context."""

    cluster: str = "kubernetes"
    user: str = "default-auth"
    context: str = "default-auth@kubernetes"

    @classmethod
    def for_user(cls, user: str) -> Names:
        """Name the context `user@cluster`, as kubeadm does."""
        return cls(user=user, context=f"{user}@kubernetes")

    @classmethod
    def uniform(cls, name: str) -> Names:
        """Use one name for all three, as in the user's own kubeconfig."""
        return cls(name, name, name)


def compose_kubeconfig(ca: bytes | str, server: str, user: dict[str, str], names: Names) -> bytes:
    """Build a kubeconfig with one cluster, user and context. `ca` is PEM data or a path.

    Source: client-go, tools/clientcmd/api/v1.
    """
    if isinstance(ca, str):
        cluster = {"certificate-authority": ca, "server": server}
    else:
        cluster = {"certificate-authority-data": base64.b64encode(ca).decode(), "server": server}
    data = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": names.cluster, "cluster": cluster}],
        "contexts": [
            {"name": names.context, "context": {"cluster": names.cluster, "user": names.user}}
        ],
        "current-context": names.context,
        "users": [{"name": names.user, "user": user}],
    }
    return yaml.safe_dump(data, sort_keys=False).encode()
