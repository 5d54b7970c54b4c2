"""The lab.yaml schema: its fields and the rules for combining them."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal
from urllib.parse import urlsplit

from pydantic import (
    Field,
    ValidationInfo,
    WrapValidator,
    field_validator,
    model_validator,
)

from labtool.model.spec import (
    addon_names,
    cni_names,
    host_access,
    ipvs,
    names,
    networks,
    node_names,
    versions,
)
from labtool.model.spec.component_config import KubeletConfig, KubeProxyConfig
from labtool.model.spec.downloads import Downloads
from labtool.model.spec.extra_volumes import ExtraVolumes
from labtool.model.spec.fields import Quotable, Strict, absolute, checked_by
from labtool.model.spec.group_roles import GroupRoles
from labtool.model.spec.image_names import ImageName
from labtool.model.spec.limits import Limits
from labtool.model.spec.lock_section import Lock
from labtool.model.spec.node_settings import Nodes, with_actual_names
from labtool.model.spec.runtime_names import RuntimeName
from labtool.model.spec.settings import ExtraArgs, FeatureGates, Overrides, Proxy, Registries
from labtool.model.spec.stored_spec import StoredSpec
from labtool.model.spec.topology_name import Counts, parse_topology
from labtool.model.spec.validation_errors import at_fields
from labtool.model.spec.vm import ALL, Vm, includes_role

if TYPE_CHECKING:
    type NetworkName = str
    type AddOnName = str
else:  # Literals, unlike enums, keep the validated values plain strings.
    NetworkName = Literal[tuple(name.value for name in cni_names.CniName)]
    AddOnName = Literal[tuple(addon_names.declarations())]

_Domain = Annotated[str, checked_by(names.domain_complaint)]
_LabName = Annotated[str, checked_by(lambda name: name and names.name_error(name))]


def _or_directory(value: Any, validate: Callable[[Any], str], info: ValidationInfo) -> str:
    """Accept the path of the user's own add-on, besides the names of the built-in ones."""
    if not (isinstance(value, str) and addon_names.is_directory(value)):
        return validate(value)
    directory = absolute(value, info)
    if not (directory / addon_names.FILE).exists():
        raise ValueError(f"{directory} is not an add-on directory: it has no {addon_names.FILE}")
    return str(directory)


def _default(name: str) -> str:
    return " or ".join(networks.DEFAULTS[name].values())


class Network(Strict):
    """The cluster's IP family, CIDRs and DNS domain."""

    family: Literal["ipv4", "ipv6", "dual"] = Field("ipv4", description="IP family")
    pods: str = Field(
        networks.AUTO,
        validate_default=True,
        description=f"pod CIDR; each node gets a /24 (IPv6: a /64); auto: {_default('pods')}",
    )
    services: str = Field(
        networks.AUTO,
        validate_default=True,
        description=f"Service CIDR; auto: {_default('services')}",
    )
    nodes: str = Field(
        networks.AUTO, description="node subnet: a /24 (IPv6: a /64), or auto for a free one"
    )
    domain: _Domain = Field("cluster.local", description="the cluster's DNS domain")
    isolated: bool = Field(
        default=False, description="nodes and pods cannot open connections that leave the lab"
    )
    allow: tuple[str, ...] = Field(
        (), description="addresses and CIDRs that an isolated lab may still reach"
    )

    @field_validator("allow")
    @classmethod
    def _check_allowed(cls, value: tuple[str, ...], info: ValidationInfo) -> tuple[str, ...]:
        if value and not info.data.get("isolated"):
            raise ValueError("allow requires network.isolated; other labs can reach any address")
        return tuple(str(ipaddress.ip_network(text.strip(), strict=False)) for text in value)

    @field_validator("pods", "services", "nodes")
    @classmethod
    def _check_cidr(cls, value: str, info: ValidationInfo) -> str:
        if "family" not in info.data:
            return value  # CIDRs cannot be checked if the family is invalid
        return networks.validate_cidr(str(info.field_name), value, info.data)


class Pki(Strict):
    """Certificate settings."""

    algorithm: Literal["ecdsa", "rsa"] = Field("ecdsa", description="ECDSA P-256 or RSA 2048")
    extra_sans: tuple[Quotable, ...] = Field(
        (), description="extra SANs for the API server certificate"
    )


class Ssh(Strict):
    """SSH access to existing hosts (docs/labs/ssh.md)."""

    inventory: str = Field("", description="Ansible inventory of the hosts")
    groups: GroupRoles = Field({}, description="roles of other groups, such as gpu: worker")
    accept_new: bool = Field(default=False, description="accept unknown host keys")
    api: str = Field("", description="host:port of the API server, if it is not directly reachable")

    @field_validator("api")
    @classmethod
    def _host_and_port(cls, value: str) -> str:
        if value and not re.fullmatch(r"[\w.-]+:\d{1,5}", value):
            raise ValueError(f"invalid host:port {value!r} (example: 127.0.0.1:16443)")
        return value


class Calico(Strict):
    """Calico routing between nodes (docs/labs/cni.md)."""

    routing: Literal["vxlan", "cross-subnet", "bgp"] = Field(
        "vxlan",
        description="always use VXLAN, use it only between subnets, or use BGP routes instead",
    )
    mtu: Annotated[int, Field(ge=0, le=65535)] = Field(
        0, description="pod MTU; 0 derives it from the node network"
    )


# Error messages for well-known CNI plugins that are not supported.
_UNSUPPORTED_CNIS = {
    "weave": "Weave Net was archived upstream in 2024 and no longer receives fixes; "
    "use flannel, or calico for built-in NetworkPolicy support",
}
# The settings that apply only if labtool, not kubeadm, configures the components.
_MANAGED_FIELDS = (
    "extra_args", "feature_gates", "pki", "extra_volumes", "kubelet_config", "kube_proxy_config",
    "nodes",
)  # fmt: skip
# Source: kubeadm, cmd/kubeadm/app/apis/kubeadm/v1beta4/defaults.go.
_KUBEADM_SERVICES = "10.96.0.0/12"
_MANAGED_ROLES = ("control_plane", "coredns", "etcd", "kube_proxy", "kubeadm_objects", "kubelet")

# For each field that refers to nodes, the function that replaces default names with actual ones.
_WITH_ACTUAL_NAMES: dict[str, Callable[[Any, Mapping[str, str]], Any]] = {
    "ports": host_access.ports_with_actual_names,
    "mounts": host_access.mounts_with_actual_names,
    "nodes": with_actual_names,
}


class LabSpec(Strict):
    """The configuration of a lab.

    Field names follow kubeadm's ClusterConfiguration if it has an equivalent.
    """

    name: _LabName = Field("", description="lab name; defaults to the topology")
    topology: str = Field("3-master", description="N-master[-M-worker][-K-etcd] or 1-node")
    provider: Literal["docker", "ssh"] = Field(
        "docker", description="run nodes as containers, or use existing hosts over SSH"
    )
    ssh: Ssh = Ssh()
    vm: Vm = Vm()
    limits: Limits = Limits()
    blank: bool = Field(
        default=False, description="only prepare the nodes for kubeadm (docs/learn/kubeadm.md)"
    )
    stock: bool = Field(
        default=False,
        description="create the cluster with kubeadm's defaults (docs/learn/kubeadm.md)",
    )
    kubernetes: str = Field(versions.DEFAULT, description="version, such as v1.37 or v1.37.3")
    cni: NetworkName = Field(versions.DEFAULT_CNI, description="CNI plugin (docs/labs/cni.md)")
    calico: Calico = Calico()
    runtime: RuntimeName = Field(
        "containerd", description="container runtime (docs/labs/runtimes-and-proxy-modes.md)"
    )
    proxy_mode: Literal["nftables", "iptables", "ipvs", "none"] = Field(
        "nftables", description="if unset, iptables on a kernel that lacks nftables features"
    )
    addons: tuple[Annotated[AddOnName, WrapValidator(_or_directory)], ...] = Field(
        (), description="add-ons to install, by name or as ./DIRECTORY (docs/labs/addons.md)"
    )
    network_policies: Literal["fail-closed", "fail-open", "none"] = Field(
        "fail-closed",
        description="NetworkPolicy enforcement with flannel, and how new connections are handled "
        "while the policy agent is unavailable (docs/labs/cni.md)",
    )
    api_port: Annotated[int, Field(ge=0, le=65535)] = Field(
        0, description="API server port on 127.0.0.1; 0 picks a free port"
    )
    lb: Annotated[int, Field(ge=1, le=2)] = Field(
        1, description="number of control-plane load balancers; 2 share a virtual IP"
    )
    # Declared before the fields that refer to nodes, because their validators read it.
    node_names: dict[str, str] = Field(
        {}, description="names to use instead of m1, w1 and so on (docs/labs/nodes.md)"
    )
    ports: host_access.Ports = Field(
        (),
        description="node ports to publish on 127.0.0.1, such as 8080:30080 "
        "(docs/reference/ports.md)",
    )
    mounts: host_access.Mounts = Field(
        (), description="host paths to mount in nodes, such as ./data:/mnt/data"
    )
    network: Network = Field(Network(), validate_default=True)
    pki: Pki = Pki()
    overrides: Overrides = ""
    patience: Annotated[int, Field(ge=1, le=30)] = Field(
        1, description="multiplier for timeouts and probe intervals; use 10 on emulated hosts"
    )
    extra_args: ExtraArgs = ExtraArgs()
    extra_volumes: ExtraVolumes = ExtraVolumes()
    kubelet_config: KubeletConfig = Field({})
    kube_proxy_config: KubeProxyConfig = Field({})
    nodes: Nodes = Field({})
    feature_gates: FeatureGates = Field({})
    images: tuple[ImageName, ...] = Field(
        (), description="images to preload on every node, such as nginx (docs/labs/registries.md)"
    )
    registries: Registries = Field({})
    proxy: Proxy = Proxy()
    # Not stored with the lab, because it applies to one run of `create`.
    unset: tuple[str, ...] = Field(
        (),
        exclude=True,
        description="stored settings of an existing lab to return to their defaults, such as ports",
    )
    # Not stored with the lab, because it does not affect the result.
    downloads: Downloads = Field(Downloads(), exclude=True)
    # Not stored either: it only describes the lab that the file was exported from.
    lock: Lock | None = Field(
        None,
        exclude=True,
        description="the versions and digests that `list --export` writes (docs/labs/reproduce.md)",
    )

    # Single fields. `info.data` has the valid fields that are declared earlier.

    @field_validator("topology")
    @classmethod
    def _known_topology(cls, value: str) -> str:
        topology = re.sub(r"control-?plane", "master", value.lower())
        parse_topology(topology)
        return topology

    @field_validator("kubernetes")
    @classmethod
    def _known_release(cls, value: str) -> str:
        value = value.lower()
        if versions.resolve(value) is None:
            raise ValueError(
                f"Kubernetes {value!r} is not supported; available: {', '.join(versions.RELEASES)}"
                ", other patches and later versions"
            )
        return value if value.startswith("v") else f"v{value}"

    @field_validator("cni", mode="before")
    @classmethod
    def _reject_unsupported_cni(cls, value: Any) -> Any:
        if error := _UNSUPPORTED_CNIS.get(str(value).lower()):
            raise ValueError(error)
        return value

    @field_validator("addons", mode="before")
    @classmethod
    def _expand_addons(cls, value: Any) -> Any:
        if not isinstance(value, list | tuple):
            return value
        return [name for entry in value for name in addon_names.expand(str(entry))]

    @field_validator("network", mode="wrap")
    @classmethod
    def _use_kubeadms_service_cidr(
        cls, value: Any, validate: Callable[[Any], Network], info: ValidationInfo
    ) -> Network:
        """Give a stock lab kubeadm's larger Service CIDR, unless the user chose one."""
        network = validate(value)
        given = value if isinstance(value, dict) else network.model_dump(exclude_unset=True)
        if not info.data.get("stock") or given.get("services", networks.AUTO) != networks.AUTO:
            return network
        default = networks.DEFAULTS["services"][networks.IPV4]
        return validate(given | {"services": network.services.replace(default, _KUBEADM_SERVICES)})

    @field_validator("extra_args")
    @classmethod
    def _check_authentication_flags(cls, value: ExtraArgs, info: ValidationInfo) -> ExtraArgs:
        """Reject --anonymous-auth, which the API server does not accept with labtool's file.

        Source: kubernetes, pkg/kubeapiserver/options/authentication.go.
        """
        if info.data.get("overrides") or "authentication-config" in value.apiserver:
            return value  # the user may supply their own file
        if "anonymous-auth" in value.apiserver:
            raise ValueError(
                "apiserver: --anonymous-auth conflicts with --authentication-config, which "
                "labtool sets; override control_plane/etc/kubernetes/authentication.yaml instead "
                "(docs/reference/overrides.md)"
            )
        return value

    @field_validator("node_names", mode="before")
    @classmethod
    def _parse_node_names(cls, value: Any, info: ValidationInfo) -> Any:
        if value and info.data.get("provider") == "ssh":
            raise ValueError("with provider ssh, set node_name for each host in the inventory")
        if not {"topology", "lb"} <= info.data.keys():
            return {}  # a list cannot be assigned to nodes if the topology is invalid
        counts = parse_topology(info.data["topology"])
        return node_names.parse(value, node_names.defaults(counts, info.data["lb"]))

    @field_validator("node_names")
    @classmethod
    def _valid_node_names(cls, value: dict[str, str], info: ValidationInfo) -> dict[str, str]:
        return node_names.validate(value, info.data.get("name") or info.data.get("topology", ""))

    @field_validator("ports", "mounts", "nodes")
    @classmethod
    def _use_actual_node_names(cls, value: Any, info: ValidationInfo) -> Any:
        custom = info.data.get("node_names", {})
        return _WITH_ACTUAL_NAMES[str(info.field_name)](value, custom)

    # Combinations of fields

    @model_validator(mode="after")
    def _check_vm(self) -> LabSpec:
        if self.vm.roles and self.provider != "docker":
            raise ValueError("vm requires provider docker; SSH hosts already have their own kernel")
        if "etcd" in self.vm.roles and not self.etcd:
            raise ValueError(
                f"vm: {self.topology} has no etcd nodes, because etcd runs on its control-plane "
                f"nodes; use control-plane or {ALL}, or the topology 1-master-3-etcd"
            )
        if "load-balancer" in self.vm.roles and self.masters == 1:
            raise ValueError(f"vm: {self.topology} has no load balancer; use 3-master")
        custom = self.node_names
        role_by_prefix = {node_names.MASTER: "master", node_names.WORKER: "worker"}
        for mount in self.mounts:
            prefixes = (node_names.prefix_of(node_names.default_of(custom, n)) for n in mount.nodes)
            # A mount without `nodes` is on all Kubernetes nodes.
            roles = [role_by_prefix.get(p, "") for p in prefixes] or role_by_prefix.values()
            if any(includes_role(self.vm.roles, role) for role in roles):
                raise ValueError(
                    f"mounts: {mount.node_path} cannot be mounted in a VM; limit it to container "
                    "nodes, or copy the files with labtool cp"
                )
        return self

    @model_validator(mode="after")
    def _check_isolation(self) -> LabSpec:
        if self.network.isolated and (self.provider != "docker" or self.vm.roles):
            raise ValueError("network.isolated requires that all nodes are containers")
        return self

    @model_validator(mode="after")
    def _check_limits(self) -> LabSpec:
        if self.limits != Limits() and self.limits_conflict:
            raise ValueError(f"cannot apply limits, because {self.limits_conflict}; omit limits")
        return self

    @model_validator(mode="after")
    def _check_ssh_provider(self) -> LabSpec:
        if self.provider != "ssh":
            if self.ssh != Ssh():
                raise ValueError("ssh requires provider ssh; this lab's provider is docker")
            return self
        if not self.ssh.inventory:
            raise ValueError("provider ssh requires ssh.inventory or --inventory FILE")
        if self.network.family != networks.IPV4:
            raise ValueError("provider ssh supports only IPv4: set network.family: ipv4")
        for name in self.addons:
            if error := addon_names.ssh_error(name):
                raise ValueError(error)
        if self.lb > 1:
            raise ValueError("provider ssh supports only one load balancer: omit lb")
        return self

    @model_validator(mode="after")
    def _check_cni_settings(self) -> LabSpec:
        if self.cni != "calico" and self.calico != Calico():
            raise ValueError(f"calico requires cni: calico; this lab uses {self.cni}")
        if self.proxy_mode == "none" and (self.cni != "none" or self.blank):
            raise ValueError(
                "proxy_mode: none requires cni: none (disableDefaultCNI in kind) and a lab that is "
                "not blank; you then install a CNI plugin that replaces kube-proxy"
            )
        if self.cni in cni_names.NATIVE_POLICIES and self.network_policies != "fail-closed":
            raise ValueError(
                f"{self.cni.title()} enforces NetworkPolicies natively: omit network_policies"
            )
        return self

    @model_validator(mode="after")
    def _check_ipvs(self) -> LabSpec:
        if self.proxy_mode == "ipvs":
            ipvs.validate(self.kubernetes, self.kube_proxy_config, self.feature_gates)
        return self

    @model_validator(mode="after")
    def _check_cri_o_mirrors(self) -> LabSpec:
        if not self.uses_cri_o:
            return self
        mirrors = (mirror for registry in self.registries.values() for mirror in registry.mirrors)
        for mirror in mirrors:
            path = urlsplit(mirror).path.rstrip("/")
            if path and not f"{path}/".startswith("/v2/"):
                raise ValueError(
                    f"registries: CRI-O cannot use the mirror {mirror}, because its API is not at "
                    "/v2; use https://HOST or https://HOST/v2/NAMESPACE"
                )
        return self

    @model_validator(mode="after")
    def _check_kubeadm(self) -> LabSpec:
        if self.blank and self.stock:
            raise ValueError(
                "blank cannot be combined with stock: use blank to run kubeadm yourself, or stock "
                "to let labtool run it"
            )
        if not (self.blank or self.stock):
            return self
        mode = "blank" if self.blank else "stock"
        if self.provider != "docker":
            raise ValueError(f"{mode} requires provider docker")
        if self.blank and self.etcd:
            raise ValueError("blank requires a topology with stacked etcd")
        fields = list(_MANAGED_FIELDS)
        advice = "a stock lab has kubeadm's defaults; omit stock, or change the cluster later"
        if self.etcd and self.extra_args == ExtraArgs(etcd=self.extra_args.etcd):
            fields.remove("extra_args")  # labtool runs an external etcd
        if self.blank:
            fields = ["addons", "network_policies", *fields]
            advice = "configure the cluster yourself with kubeadm and kubectl"
        changed = [f for f in fields if getattr(self, f) != LabSpec.model_fields[f].default]
        if changed:
            raise ValueError(f"{mode} cannot be combined with {', '.join(changed)}: {advice}")
        return self

    @model_validator(mode="after")
    def _check_stock(self) -> LabSpec:
        if not self.stock:
            return self
        if "cloud-controller" in self.addons:
            raise ValueError(addon_names.CLOUD_CONTROLLER_NOT_STOCK)
        directories = (Path(self.overrides, role) for role in _MANAGED_ROLES if self.overrides)
        if unused := [directory.name for directory in directories if directory.is_dir()]:
            raise ValueError(
                f"stock cannot be combined with overrides of {', '.join(unused)}: kubeadm writes "
                "those files; omit stock, or remove the overrides"
            )
        return self

    @model_validator(mode="after")
    def _check_node_names(self) -> LabSpec:
        if self.provider != "docker":
            return self
        for name in self.nodes:
            prefix = node_names.prefix_of(node_names.default_of(self.node_names, name))
            if prefix not in {node_names.MASTER, node_names.WORKER}:
                custom = ", or one from node_names" if self.node_names else ""
                raise ValueError(
                    f"nodes: unknown node {name!r}; use a name such as m1 or w2{custom}"
                )
        return self

    @model_validator(mode="after")
    def _check_load_balancers(self) -> LabSpec:
        if self.lb > 1 and self.masters == 1:
            raise ValueError(
                "lb: 2 requires multiple control-plane nodes, because a single one remains a "
                "single point of failure; use 3-master, or omit lb"
            )
        if self.lb > 1 and addon_names.KUBE_VIP in self.addons:
            raise ValueError("kube-vip replaces the load balancers; omit lb or the add-on")
        if self.has_virtual_ip and self.api_port:
            raise ValueError(
                "api_port: the nodes that share a virtual IP cannot share a host port; omit "
                "api_port and connect to the virtual IP"
            )
        if self.has_virtual_ip and networks.families(self.network.pods)[0] != networks.IPV4:
            raise ValueError("lb: 2 and kube-vip support only an IPv4 virtual IP; put IPv4 first")
        return self

    @property
    def has_virtual_ip(self) -> bool:
        """Whether the API's address moves between nodes."""
        return self.lb > 1 or addon_names.KUBE_VIP in self.addons

    @model_validator(mode="after")
    def _valid_host_access(self) -> LabSpec:
        if (self.ports or self.mounts) and self.provider != "docker":
            raise ValueError("ports and mounts require provider docker")
        if self.ports and self.network.family == networks.IPV6:
            raise ValueError("ports are published on 127.0.0.1: set network.family to ipv4 or dual")
        mounted = any(mount.node_path == host_access.KUBELET_CREDENTIALS for mount in self.mounts)
        if mounted and any(registry.credentials for registry in self.registries.values()):
            raise ValueError(
                f"registry credentials would overwrite the mount at "
                f"{host_access.KUBELET_CREDENTIALS}; use only one of them"
            )
        defaults = node_names.defaults(Counts(self.masters, self.workers))
        nodes = [node_names.resolve(self.node_names, name) for name in defaults]
        if errors := list(host_access.conflicts(self.ports, self.mounts, nodes, self.api_port)):
            raise at_fields(errors)
        return self

    # Derived values

    def stored(self) -> StoredSpec:
        """Return the settings in the form that a lab keeps."""
        return StoredSpec.from_dict(self.model_dump(mode="json"))

    def with_node_names(self, custom: Mapping[str, str]) -> LabSpec:
        """Return the spec with these node names, also in the fields that refer to nodes.

        Raises:
            ValueError: the names are invalid.
        """
        valid = node_names.validate(custom, self.lab_name)
        changes = {f: rename(getattr(self, f), valid) for f, rename in _WITH_ACTUAL_NAMES.items()}
        return self.model_copy(update={"node_names": valid, **changes})

    @property
    def lab_name(self) -> str:
        """The lab's name, which defaults to its topology."""
        return self.name or self.topology

    @property
    def limits_conflict(self) -> str:
        """Why the lab cannot have limits, or "" if it can."""
        if self.provider != "docker" or ALL in self.vm.roles:
            return "no node is a container (vm.memory and vm.cpus set the size of VMs)"
        own = {*self.kubelet_config, *self.extra_args.kubelet}
        own.update(*(node.kubelet_args for node in self.nodes.values()))
        taken = own & {"kubeReserved", "kube-reserved", "config-dir"}
        return f"the configuration sets the kubelet's {min(taken)}" if taken else ""

    @property
    def uses_cri_o(self) -> bool:
        """Whether CRI-O is the runtime of the lab, or of one of its nodes."""
        return "cri-o" in {self.runtime, *(node.runtime for node in self.nodes.values())}

    @property
    def release(self) -> str:
        """The full Kubernetes version for a new lab."""
        return str(versions.resolve(self.kubernetes))

    @property
    def masters(self) -> int:
        """The number of control-plane nodes."""
        return parse_topology(self.topology).masters

    @property
    def workers(self) -> int:
        """The number of worker nodes."""
        return parse_topology(self.topology).workers

    @property
    def etcd(self) -> int:
        """The number of dedicated etcd nodes, which is 0 with stacked etcd."""
        return parse_topology(self.topology).etcd
