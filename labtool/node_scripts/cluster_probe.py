"""Reports which part a host plays in a kubeadm cluster. It writes nothing and returns no key."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import Any

from labtool.node_scripts.api_relay import get, local_context
from labtool.node_scripts.config_redaction import read_without_secrets
from labtool.node_scripts.etcd_probe import processes
from labtool.node_scripts.helpers import command_output, kubeconfig_values
from labtool.node_scripts.redaction import redact_text

_KUBERNETES = Path("/etc/kubernetes")
_DISTRIBUTIONS = {
    "k3s": "/var/lib/rancher/k3s",
    "RKE2": "/var/lib/rancher/rke2",
    "RKE": "/etc/kubernetes/ssl/kubecfg-kube-node.yaml",
    "k0s": "/var/lib/k0s",
    "MicroK8s": "/var/snap/microk8s",
    "OpenShift": "/etc/machine-config-daemon",
}
_UNITS = ("etcd", "haproxy", "crio", "cri-docker")
_OK = 200


def describe() -> dict[str, Any]:
    """Return the host's processes, addresses, manifests and units."""
    facts, servers = processes(), {}
    for path in (_KUBERNETES / "admin.conf", _KUBERNETES / "kubelet.conf"):
        with suppress(OSError):
            servers[path.name] = [redact_text(url) for url in kubeconfig_values(path, "server")[:1]]
    addresses = command_output("ip", "-o", "address", "show", "scope", "global")
    etcd = " ".join(facts["running"].get("etcd", {}).get("arguments", ()))
    return {
        **facts,
        "servers": servers,
        # kube-ipvs0 has the addresses of Services, not of the host.
        "addresses": re.findall(r"(?m)^\d+: (?!kube-ipvs)\S+ +inet6? ([^/\s]+)", addresses),
        "manifests": {
            p.stem: read_without_secrets(p) for p in _KUBERNETES.glob("manifests/*.yaml")
        },
        "kubelet": read_without_secrets("/var/lib/kubelet/config.yaml"),
        "kubelet_flags": read_without_secrets("/var/lib/kubelet/kubeadm-flags.env"),
        "etcd_config": "".join(
            map(read_without_secrets, re.findall(r"-config-file[= ](\S+)", etcd))
        ),
        "units": [unit for unit in _UNITS if _is_enabled_or_active(unit)],
        "cni": sorted(path.name for path in Path("/etc/cni/net.d").glob("*.conf*")),
        "distributions": [name for name, path in _DISTRIBUTIONS.items() if Path(path).exists()],
    }


def _is_enabled_or_active(unit: str) -> bool:
    is_enabled = any(Path("/etc/systemd/system").glob(f"*.wants/{unit}.*"))
    return is_enabled or command_output("systemctl", "is-active", unit).strip() == "active"


def api_access(server: str, seconds: float) -> list[Any]:
    """Return the best administrator's kubeconfig for the node's API server, and if it works."""
    loadable = []
    for path in (f"{_KUBERNETES}/admin.conf", f"{_KUBERNETES}/super-admin.conf"):
        with suppress(OSError, ValueError):
            response = get(local_context(path), server, "/api/v1/nodes?limit=1", seconds)
            if response.get("status") == _OK:
                return [path, True]
            loadable.append(path)
    return [loadable[0] if loadable else "", False]
