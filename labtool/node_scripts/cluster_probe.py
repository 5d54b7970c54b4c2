"""Reports which part a host plays in a kubeadm cluster. It writes nothing and returns no key."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import Any

from labtool.node_scripts.api_relay import get, local_context
from labtool.node_scripts.config_redaction import read_without_secrets
from labtool.node_scripts.etcd_services import services
from labtool.node_scripts.helpers import command_output, kubeconfig_values, read_text
from labtool.node_scripts.proxy_config import DEFAULT_CONFIGS, address_lines
from labtool.node_scripts.redaction import redact_text
from labtool.node_scripts.unit_commands import unit_command

_KUBERNETES = Path("/etc/kubernetes")
_KUBEADM_CONFIG = _KUBERNETES / "kubeadm-config.yaml"
_DISTRIBUTIONS = {
    "k3s": "/var/lib/rancher/k3s",
    "RKE2": "/var/lib/rancher/rke2",
    "RKE": "/etc/kubernetes/ssl/kubecfg-kube-node.yaml",
    "k0s": "/var/lib/k0s",
    "MicroK8s": "/var/snap/microk8s",
    "OpenShift": "/etc/machine-config-daemon",
}
_UNITS = ("etcd", "haproxy", "nginx", "crio", "cri-docker")
_KUBE_VIP_NAME = re.compile(r"(?m)^metadata:.*\n(?: .*\n)*? +name: \W?kube-vip\W?$")
_OK = 200


def describe() -> dict[str, Any]:
    """Return the result of `services`, and what shows the host's role and layout."""
    facts, servers = services(), {}
    commands = {**facts["unit_commands"], "kubelet": unit_command("kubelet")}
    started = {**commands, **facts["running"]}
    kubelet = kubelet_paths(started["kubelet"]["arguments"])
    kubeconfigs = {
        "admin.conf": _KUBERNETES / "admin.conf",
        "kubelet.conf": Path(kubelet.get("kubeconfig", _KUBERNETES / "kubelet.conf")),
    }
    for name, path in kubeconfigs.items():
        with suppress(OSError):
            servers[name] = [redact_text(url) for url in kubeconfig_values(path, "server")[:1]]
    return {
        **facts,
        **_proxies(),
        "kube_vip": _kube_vip_manifest(),
        "servers": servers,
        "unit_commands": commands,
        "kubelet_paths": list(kubelet.values()),
        "kubespray": _is_from_kubespray(commands["kubelet"]),
        "kubeadm_config": str(_KUBEADM_CONFIG) if _KUBEADM_CONFIG.is_file() else "",
        "kubelet": read_without_secrets(kubelet.get("config", "/var/lib/kubelet/config.yaml")),
        "kubelet_flags": read_without_secrets("/var/lib/kubelet/kubeadm-flags.env"),
        "units": [unit for unit in _UNITS if _is_enabled_or_active(unit)],
        "cni": sorted(path.name for path in Path("/etc/cni/net.d").glob("*.conf*")),
        "distributions": [name for name, path in _DISTRIBUTIONS.items() if Path(path).exists()],
    }


def kubelet_paths(arguments: list[str]) -> dict[str, str]:
    """Return the kubelet's configuration files that exist, by flag."""
    paths = dict(re.findall(r"--(config|config-dir|kubeconfig)[= ](/\S+)", " ".join(arguments)))
    # If --config names a kubeconfig, the flag is wrong, and the file must stay on the node.
    if "config" in paths and re.search(r"\bclusters\W?:", read_text(paths["config"])):
        del paths["config"]
    return {flag: path for flag, path in paths.items() if Path(path).exists()}


def _is_from_kubespray(kubelet: dict[str, Any]) -> bool:
    """Recognize Kubespray by its kubelet unit, and by the directory that it creates for scripts."""
    has_environment = any(path.endswith("/kubelet.env") for path in kubelet["environment_files"])
    return has_environment and (Path(kubelet["executable"]).parent / "kubernetes-scripts").is_dir()


def _proxies() -> dict[str, dict[str, str]]:
    """Return the manifests that mention nginx or HAProxy, and the addresses that those serve."""
    manifests, configs = {}, set(map(Path, DEFAULT_CONFIGS.values()))
    names = {config.name for config in configs}
    for path in sorted(_KUBERNETES.glob("manifests/[!.]*")):
        if not any(process in read_text(path) for process in DEFAULT_CONFIGS):
            continue
        text = manifests[str(path)] = read_without_secrets(path)
        for mounted in map(Path, re.findall(r"\bpath\W?: *\W?(/[\w./-]+)", text)):
            configs |= {mounted} if mounted.name in names else {mounted / name for name in names}
    return {
        "proxy_manifests": manifests,
        "proxy_configs": {str(p): address_lines(read_text(p)) for p in configs if p.is_file()},
    }


def _kube_vip_manifest() -> str:
    """Return the path of the static pod that has kube-vip's image and usual name, if any."""
    for path in sorted(_KUBERNETES.glob("manifests/[!.]*")):
        text = read_text(path)
        if re.search(r"\bimage\W?: *\S*kube-vip", text) and _KUBE_VIP_NAME.search(text):
            return str(path)
    return ""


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
