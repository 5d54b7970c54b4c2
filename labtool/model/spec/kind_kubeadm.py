"""Translates kind's kubeadm patches into lab.yaml values.

kind patches a copy of kubeadm's documents for each node. The first control-plane node runs
`kubeadm init`, which reads all but the JoinConfiguration. The other nodes read only that one.
"""

# ruff: noqa: SLF001 - an Applier delegates each field to a copy of itself
from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Self

from labtool.model.flags import LISTS, REPEATED
from labtool.model.spec import kind_gates
from labtool.model.spec.component_config import leaves
from labtool.model.spec.component_fields import KUBE_PROXY, KUBELET
from labtool.model.spec.kind_patches import Patch
from labtool.model.spec.kind_translation import OVERRIDDEN, Field, Translation, scalars
from labtool.model.spec.node_settings import CONTROL_PLANE_TAINT, pairs, split
from labtool.model.spec.settings import stringify

FIRST_NODE = "m1"
_CHARACTERS_PER_SETTING = 10  # one string can hold many settings, such as labels
JOIN = "JoinConfiguration"
COMPONENT_CONFIGS = {
    "KubeletConfiguration": "kubelet_config",
    "KubeProxyConfiguration": "kube_proxy_config",
}
CONFIG_FIELDS = {"kubelet_config": KUBELET, "kube_proxy_config": KUBE_PROXY}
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
    applied: dict[Field, Patch] = {}
    for node in sorted(own):
        for patch in (*shared, *own[node]):
            if _reads(node, patch.kind):
                Applier(result, patch, node, patch.source).apply()
                applied[patch.source] = patch
    for patch in (*shared, *(patch for patches in own.values() for patch in patches)):
        # Files often repeat the first node's patch on the other control-plane nodes.
        if not any((p.kind, p.fields) == (patch.kind, patch.fields) for p in applied.values()):
            reason = _why_unread(patch.kind)
            result.skip(patch.source, ", ".join(map(str, patch.fields)), f"ignored ({reason})")
    share_common_flags(result, list(own))
    keep_etcd_probe_port(result)
    _reject_audit_mounts(result)


def _reads(node: str, kind: str) -> bool:
    """Return whether kubeadm reads this kind of document on a node."""
    if node == FIRST_NODE:
        return kind in KINDS and kind != JOIN
    return kind == JOIN


def _why_unread(kind: str) -> str:
    if kind not in KINDS:
        return f"its kind is not one of {', '.join(KINDS)}"
    if kind == JOIN:
        return "the first control-plane node does not read a JoinConfiguration"
    return f"only the first control-plane node reads the {kind}"


def _reject_audit_mounts(result: Translation) -> None:
    if not result.get("extra_args", "apiserver", "audit-policy-file"):
        return
    for mount in result.get("mounts") or ():
        if mount["node_path"] in _AUDIT_PATHS:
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
            source = result.sources["nodes", nodes[0], "kubelet_args", name]
            result.set(source, ("extra_args", "kubelet", name), value)
            for node_flags in flags:
                del node_flags[name]
    for node, settings in list((result.get("nodes") or {}).items()):
        if settings == {"kubelet_args": {}}:
            del result.values["nodes"][node]


@dataclass(frozen=True)
class Applier:
    """Applies one patch for one node. `source` is the field that it is reading.

    `_section` walks the patch, and `_field` passes each field to the method for its document:
    `_cluster`, `_registration` or `_component_config`. These set lab.yaml values in `result`.
    """

    result: Translation
    patch: Patch
    node: str
    source: Field

    def apply(self) -> None:
        if self.result.admit(self.source, len(str(self.patch.fields)) // _CHARACTERS_PER_SETTING):
            self.result.inputs.update(scalars(self.patch.fields, self.source))
            self._section("", self.patch.fields)

    def _at(self, *keys: object) -> Self:
        """Return a copy for a nested field, so that messages point to that field."""
        return replace(self, source=(*self.source, *map(str, keys)))

    def _section(self, prefix: str, fields: Mapping[Any, Any]) -> None:
        for key, value in fields.items():
            name, child = f"{prefix}{key}", self._at(key)
            try:
                if name in _SECTIONS and isinstance(value, dict):
                    child._section(f"{name}.", value)
                elif value in _DEFAULTS.get(name, ()):
                    self.result.used.append(child.source)
                elif value is not None:
                    child._field(name, value)
            except ValueError as error:
                self.result.reject(child.source, f"{name}: {error}")

    def _field(self, name: str, value: Any) -> None:
        if name in _UNNECESSARY:
            self._ignore(name, _UNNECESSARY[name])
        elif config := COMPONENT_CONFIGS.get(self.patch.kind):
            self._component_config(config, name, value)
        elif value in ("", {}):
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
            self.result.versions.setdefault(str(value), self.source)
            self.result.used.append(self.source)
        elif name == "apiServer.certSANs":
            for san in as_list(value):
                self.result.append(self.source, ("pki", "extra_sans"), san)
        elif component and key == "extraArgs":
            self._flags(component, value)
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
            self._flags("kubelet", value)
        elif name == "skipPhases" and value == ["addon/kube-proxy"]:
            self._set(("proxy_mode",), "none")
        else:
            self._unsupported(name, value)

    def _unsupported(self, name: str, value: Any) -> None:
        """Reject a field that kubeadm would apply. An unknown one only gets a warning later."""
        if name in _SECTIONS and not isinstance(value, dict):
            raise ValueError("expected a mapping")
        if name.rpartition(".")[2] in _UNSUPPORTED.split() and value != []:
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
            self.result.reject(self.source, f"--{flag} is not supported; {advice}")
        else:
            self._set((*node, "kubelet_args", flag), value)

    def _component_config(self, config: str, name: str, value: Any) -> None:
        if name == "featureGates":
            kind_gates.add(self.result, self.source, as_mapping(value))
        elif name == "mode" and config == "kube_proxy_config":
            self._set(("proxy_mode",), value or "iptables")
        else:
            for leaf, item in leaves({name: value}, CONFIG_FIELDS[config]):
                _, *keys_below_name = leaf.removeprefix(name).split(".")
                self._at(*keys_below_name)._setting(config, leaf, item)

    def _setting(self, config: str, name: str, value: Any) -> None:
        """Set a field of a component's configuration. Validation expands its dotted name."""
        earlier = self.result.get(config, name)
        if isinstance(value, list):
            self._set_list((config, name), value)
        else:
            both_maps = isinstance(earlier, dict) and isinstance(value, dict)
            self._set((config, name), earlier | value if both_maps else value)

    def _flags(self, component: str, value: Any) -> None:
        """Apply the flags of a map (v1beta3), or of a list (v1beta4), which can repeat a flag."""
        if not isinstance(value, list):
            for flag, text in as_mapping(value).items():
                self._at(flag)._flag(component, flag, stringify(text))
            return
        for flag, (*earlier, last) in _indexes_by_flag(value).items():
            texts = [stringify(value[index].get("value")) for index in (*earlier, last)]
            effective = texts[-1]
            if earlier and flag in REPEATED:  # the component takes each value separately
                effective = texts
            elif LISTS.fullmatch(flag) and all(isinstance(item, str) for item in texts):
                effective = ",".join(dict.fromkeys(filter(None, texts)))
            elif any(item != effective for item in texts):
                self.result.skip(self._at(earlier[0]).source, f"{component} --{flag}", OVERRIDDEN)
            self.result.used += [self._at(index).source for index in earlier]
            self._at(last)._flag(component, flag, effective)

    def _flag(self, component: str, flag: str, value: Any) -> None:
        if value in ("", None):
            self._ignore(f"{component} --{flag}", "it is empty")
        elif (component, flag) == ("etcd", "feature-gates"):
            self._ignore("etcd --feature-gates", "labtool sets etcd's feature gates")
        elif flag == "feature-gates":
            kind_gates.add(self.result, self.source, as_mapping(pairs(value)))
        elif component == "kubelet":
            self._kubelet_flag(flag, value)
        else:
            self._set(("extra_args", component, flag), value)

    def _set(self, target: Field, value: Any) -> None:
        self.result.set(self.source, target, value)

    def _set_list(self, target: Field, items: list[Any]) -> None:
        earlier = self.result.get(*target) if self.patch.appends else None
        self._set(target, [*as_list(earlier or []), *items])

    def _ignore(self, name: str, reason: str) -> None:
        self.result.skip(self.source, name, f"ignored ({reason})")


def _indexes_by_flag(items: list[Any]) -> dict[str, list[int]]:
    """Return where each flag occurs in a list of `{name: FLAG, value: VALUE}`."""
    indexes: dict[str, list[int]] = {}
    for index, item in enumerate(items):
        if not isinstance(item, dict) or item.keys() - {"value"} != {"name"}:
            raise ValueError(f"item {index + 1} must have only the keys `name` and `value`")
        indexes.setdefault(str(item["name"]), []).append(index)
    return indexes


# A wrong type is an error in the user's file, like any other wrong value.
def as_list(value: Any) -> list[Any]:
    if isinstance(value, list):
        return value
    raise ValueError("expected a list")


def as_mapping(value: Any) -> dict[str, Any]:
    if isinstance(value, dict):
        return {str(key): item for key, item in value.items()}
    raise ValueError("expected a mapping")
