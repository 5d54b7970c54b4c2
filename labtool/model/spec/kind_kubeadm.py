"""Translates kind's kubeadm patches into lab.yaml values.

kind patches a copy of kubeadm's documents for each node. The first control-plane node runs
`kubeadm init`, which reads all but the JoinConfiguration. The other nodes read only that one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from labtool.model.spec import kind_gates
from labtool.model.spec.fields import merged
from labtool.model.spec.kind_patches import Patch
from labtool.model.spec.kind_translation import Field, Translation
from labtool.model.spec.node_settings import CONTROL_PLANE_TAINT, pairs, split
from labtool.model.spec.settings import stringify

FIRST_NODE = "m1"
JOIN = "JoinConfiguration"
COMPONENT_CONFIGS = {
    "KubeletConfiguration": "kubelet_config",
    "KubeProxyConfiguration": "kube_proxy_config",
}
KINDS = ("ClusterConfiguration", "InitConfiguration", JOIN, *COMPONENT_CONFIGS)
_COMPONENTS = {
    "apiServer": "apiserver",
    "controllerManager": "controller_manager",
    "scheduler": "scheduler",
    "etcd.local": "etcd",
}
_SECTIONS = {*_COMPONENTS, "etcd", "dns", "networking", "nodeRegistration", "localAPIEndpoint"}
# Fields that lab.yaml has under another name.
_RENAMED = {
    "networking.podSubnet": ("network", "pods"),
    "networking.serviceSubnet": ("network", "services"),
    "networking.dnsDomain": ("network", "domain"),
    "clusterName": ("extra_args", "controller_manager", "cluster-name"),
    "mode": ("proxy_mode",),
}
_VOLUME_FIELDS = {
    "hostPath": "host_path",
    "mountPath": "mount_path",
    "readOnly": "read_only",
    "pathType": "path_type",
}
# Values that every lab already has.
_DEFAULTS = {
    "nodeRegistration.criSocket": (
        "unix:///run/containerd/containerd.sock",
        "unix:///var/run/containerd/containerd.sock",
        "/run/containerd/containerd.sock",
    ),
    "localAPIEndpoint.bindPort": ("6443",),
    "etcd.local.dataDir": ("/var/lib/etcd",),
    "certificatesDir": ("/etc/kubernetes/pki",),
    "clusterName": ("kubernetes",),
    "imageRepository": ("registry.k8s.io",),
}
# Fields and kubelet flags whose purpose does not arise in a lab, and the reason.
_UNNECESSARY = {
    **dict.fromkeys(
        ("imageRepository", "dns.imageRepository", "etcd.local.imageRepository"),
        "nodes already have the Kubernetes images",
    ),
    **dict.fromkeys(
        ("apiServer.timeoutForControlPlane", "timeouts"),
        "use --set patience=N on a slow host",
    ),
    "nodeRegistration.ignorePreflightErrors": "labtool does not run kubeadm's preflight checks",
    **dict.fromkeys(("cgroupDriver", "--cgroup-driver"), "labtool selects the cgroup driver"),
    **dict.fromkeys(
        ("serverTLSBootstrap", "--rotate-server-certificates"),
        "kubelets already have serving certificates from the cluster CA",
    ),
}
# kubeadm's remaining fields, without their section. kubeadm ignores unknown fields.
# Source: cmd/kubeadm/app/apis/kubeadm/v1beta4/types.go.
_UNSUPPORTED = """
    advertiseAddress bindPort bootstrapTokens caCertificateValidityPeriod caCertPath certificateKey
    certificatesDir certificateValidityPeriod controlPlane controlPlaneEndpoint criSocket dataDir
    disabled discovery dryRun encryptionAlgorithm external extraEnvs featureGates imagePullPolicy
    imagePullSerial imageTag name patches peerCertSANs proxy serverCertSANs skipPhases
"""
_UNSUPPORTED_KUBELET_FLAGS = {
    **dict.fromkeys(("node-ip", "hostname-override", "provider-id"), "labtool identifies nodes"),
    "cloud-provider": "use --addon cloud-controller",
}
# labtool writes its own audit policy here, which would overwrite a mounted file.
_AUDIT_PATHS = ("/etc/kubernetes/audit", "/etc/kubernetes/audit/policy.yaml")


def translate(
    result: Translation, shared: Sequence[Patch], own: Mapping[str, Sequence[Patch]]
) -> None:
    """Apply the cluster's patches, then each node's own. `own` has an entry for every node."""
    applied: list[Patch] = []
    for node in sorted(own):
        for patch in (*shared, *own[node]):
            # The first node reads every kind but JoinConfiguration, and the rest only that.
            if patch.kind in KINDS and (patch.kind == JOIN) != (node == FIRST_NODE):
                Applier(result, patch, node).apply()
                applied.append(patch)
    for patch in (*shared, *(patch for patches in own.values() for patch in patches)):
        if patch.kind not in KINDS:
            reason = f"its kind is not one of {', '.join(KINDS)}"
        elif patch.kind == JOIN:
            reason = "the first control-plane node does not read a JoinConfiguration"
        else:
            reason = f"only the first control-plane node reads the {patch.kind}"
        # Files often repeat the first node's patch on the other control-plane nodes.
        if not any((other.kind, other.fields) == (patch.kind, patch.fields) for other in applied):
            result.warn(patch.source, f"ignored, as in kind: {reason}")
    share_common_flags(result, list(own))
    keep_etcd_probe_port(result)
    if result.get("extra_args", "apiserver", "audit-policy-file"):
        for mount in (m for m in result.get("mounts") or () if m["node_path"] in _AUDIT_PATHS):
            result.reject(
                ("nodes",),
                f"labtool writes to {mount['node_path']}; mount the audit policy in a directory "
                "such as /etc/kubernetes/policies",
            )


def keep_etcd_probe_port(result: Translation) -> None:
    """kubeadm moves etcd's probes to a custom metrics port. labtool listens on both instead."""
    flags = result.get("extra_args", "etcd") or {}
    urls = flags.get("listen-metrics-urls")
    if isinstance(urls, str) and ":2381" not in urls:
        loopback = "[::1]" if result.get("network", "family") == "ipv6" else "127.0.0.1"
        flags["listen-metrics-urls"] = f"http://{loopback}:2381,{urls}"


def share_common_flags(result: Translation, nodes: Sequence[str]) -> None:
    """Move the kubelet flags that all nodes have to `extra_args`, so that new nodes get them."""
    flags = [result.get("nodes", node, "kubelet_args") or {} for node in nodes]
    for name, value in list(flags[0].items()):
        if all(name in node_flags and node_flags[name] == value for node_flags in flags):
            target = ("extra_args", "kubelet", name)
            result.set((), target, value)
            result.origins[target] = result.origins["nodes", nodes[0], "kubelet_args", name]
            for node_flags in flags:
                del node_flags[name]
    for node, settings in list((result.get("nodes") or {}).items()):
        if settings == {"kubelet_args": {}}:
            del result.values["nodes"][node]


def flatten(section: Mapping[Any, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the dotted name and the value of each field of a document."""
    for key, value in section.items():
        name = f"{prefix}{key}"
        if name in _SECTIONS and isinstance(value, dict):
            yield from flatten(value, f"{name}.")
        elif value is not None:
            yield name, value


@dataclass(frozen=True)
class Applier:
    """Applies one patch for one node."""

    result: Translation
    patch: Patch
    node: str

    def apply(self) -> None:
        for name, value in flatten(self.patch.fields):
            try:
                self._field(name, value)
            except ValueError as error:
                self.result.reject(self.patch.source, f"{name}: {error}")

    def _field(self, name: str, value: Any) -> None:
        if name in _UNNECESSARY:
            self._ignore(name, _UNNECESSARY[name])
        elif config := COMPONENT_CONFIGS.get(self.patch.kind):
            self._component_config(config, name, value)
        elif self._is_default(name, value):
            return
        elif self.patch.kind == "ClusterConfiguration":
            self._cluster(name, value)
        else:
            self._registration(name, value)

    def _cluster(self, name: str, value: Any) -> None:
        parent, _, key = name.rpartition(".")
        component = _COMPONENTS.get(parent)
        if name in _RENAMED:
            self._set(_RENAMED[name], value)
        elif name == "kubernetesVersion":
            self.result.versions.setdefault(str(value), self.patch.source)
        elif name == "apiServer.certSANs":
            for san in as_list(value):
                self.result.append(self.patch.source, ("pki", "extra_sans"), san)
        elif component and key == "extraArgs":
            for flag, text in self._flags(value, component):
                self._set(("extra_args", component, flag), text)
        elif component and component != "etcd" and key == "extraVolumes":
            volumes = [
                {
                    _VOLUME_FIELDS.get(field, field): item
                    for field, item in as_mapping(volume).items()
                }
                for volume in as_list(value)
            ]
            self._set_list(("extra_volumes", component), volumes)
        else:
            self._unsupported(name, value)

    def _registration(self, name: str, value: Any) -> None:
        if name == "nodeRegistration.taints":
            self._set_list(("nodes", self.node, "taints"), as_list(value))
        elif name == "nodeRegistration.kubeletExtraArgs":
            for flag, text in self._flags(value, "kubelet"):
                self._kubelet_flag(flag, text)
        elif name == "skipPhases" and value == ["addon/kube-proxy"]:
            self._set(("proxy_mode",), "none")
        else:
            self._unsupported(name, value)

    def _unsupported(self, name: str, value: Any) -> None:
        if name in _SECTIONS and not isinstance(value, dict):
            raise ValueError("expected a mapping")
        if name.rpartition(".")[2] not in _UNSUPPORTED.split():
            reason = f"the {self.patch.kind} has no such field; check its indentation"
            self.result.warn(self.patch.source, f"{name} is ignored, as in kind: {reason}")
        elif value != []:
            raise ValueError(
                "not supported; remove it, or override a template (docs/reference/overrides.md)"
            )

    def _kubelet_flag(self, flag: str, value: Any) -> None:
        node = ("nodes", self.node)
        if flag == "node-labels":
            for key, label in as_mapping(pairs(value)).items():
                self._set((*node, "labels", key), label)
        elif flag == "register-with-taints":
            taints = self.result.get(*node, "taints")
            if taints is None:
                tainted = self.node.startswith("m") and "worker" in self.result.values["topology"]
                taints = [CONTROL_PLANE_TAINT] if tainted else []
            self._set((*node, "taints"), [*taints, *as_list(split(value))])
        elif f"--{flag}" in _UNNECESSARY:
            self._ignore(f"--{flag}", _UNNECESSARY[f"--{flag}"])
        elif advice := _UNSUPPORTED_KUBELET_FLAGS.get(flag):
            self.result.reject(self.patch.source, f"--{flag} is not supported; {advice}")
        else:
            self._set((*node, "kubelet_args", flag), value)

    def _component_config(self, config: str, name: str, value: Any) -> None:
        if name == "featureGates":
            kind_gates.add(self.result, self.patch.source, as_mapping(value))
        elif name == "mode" and config == "kube_proxy_config":
            self._set(_RENAMED[name], value or "iptables")
        elif self.patch.appends and isinstance(value, list):
            self._set_list((config, name), value)
        else:
            self._set((config,), merged(self.result.get(config) or {}, {name: value}))

    def _flags(self, value: Any, component: str) -> Iterator[tuple[str, Any]]:
        """Yield the flags of a map (v1beta3) or list (v1beta4). Feature gates are set instead."""
        if isinstance(value, list):
            items = [(as_mapping(item).get("name"), item.get("value")) for item in value]
        else:
            items = list(as_mapping(value).items())
        seen: dict[str, Any] = {}
        for key, item in items:
            name, text = str(key), stringify(item)
            if name == "feature-gates" and component == "etcd":
                self._ignore("etcd --feature-gates", "labtool sets etcd's feature gates")
            elif name == "feature-gates":
                kind_gates.add(self.result, self.patch.source, as_mapping(pairs(text or "")))
            elif seen.setdefault(name, text) != text and name != "node-labels":
                self.result.reject(self.patch.source, f"--{name} can have only one value")
            elif text is not None:
                yield name, text

    def _set(self, target: Field, value: Any) -> None:
        self.result.set(self.patch.source, target, value)

    def _set_list(self, target: Field, items: list[Any]) -> None:
        earlier = self.result.get(*target) if self.patch.appends else None
        self._set(target, [*as_list(earlier or []), *items])

    def _ignore(self, name: str, reason: str) -> None:
        self.result.warn(self.patch.source, f"{name} is ignored: {reason}")

    @staticmethod
    def _is_default(name: str, value: Any) -> bool:
        return value in ("", {}, *_DEFAULTS.get(name, ()))


# A wrong type is an error in the user's file, like any other wrong value.
def as_list(value: Any) -> list[Any]:
    if isinstance(value, list):
        return value
    raise ValueError("expected a list")


def as_mapping(value: Any) -> dict[str, Any]:
    if isinstance(value, dict):
        return {str(key): item for key, item in value.items()}
    raise ValueError("expected a mapping")
