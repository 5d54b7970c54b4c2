"""Defines `PodNetwork`, the description of a CNI plugin that the rest of labtool works from."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from labtool.model.plan.component_types import Component
from labtool.model.spec.cni_names import NATIVE_POLICIES
from labtool.model.spec.networks import IPV4, IPV6
from labtool.model.spec.stored_spec import StoredSpec
from labtool.model.spec.versions import Versions

# Encapsulation overhead: 30 bytes for Ethernet, VXLAN and UDP (RFC 7348, 5), plus 20 or 40 for IP.
VXLAN_HEADERS = {IPV4: 50, IPV6: 70}


@dataclass(frozen=True, slots=True)
class RequiredBinary:
    """A binary that some builds of an image do not contain.

    Attributes:
        image: the name that templates use for the image.
        name: the binary's file name.
        purpose: its purpose, worded to complete the phrase `..., which`.
        workaround: advice on how to avoid needing it.
    """

    image: str
    name: str
    purpose: str
    workaround: str


@dataclass(frozen=True, slots=True)
class Crds:
    """An upstream manifest of CRDs: its URL without `https://`, and its digest."""

    address: str
    sha256: str


@dataclass(frozen=True, slots=True)
class Tunnel:
    """A VXLAN tunnel whose ends the plugin publishes in Node annotations.

    Attributes:
        annotations: the prefix of those annotations.
        device: the name of the IPv4 device, with a placeholder for the VNI.
        config: the API path of the ConfigMap whose net-conf.json selects the backend.
        backend: the backend that labtool deploys.
        checks: the checks that apply only to that backend.
    """

    annotations: str
    device: str
    config: str
    backend: Mapping[str, Any]
    checks: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Datastore:
    """Describes the custom resources, Node annotation and credentials of a CNI plugin.

    Attributes:
        api_version: the API version of its custom resources.
        plurals: the custom resources that configure it.
        defaults: a regular expression for the `kind/name/field=JSON` of its default settings.
        address: the Node annotation with the IPv4 address that it has detected.
        address_setting: the setting that selects this address.
        kubeconfig: the file with which its CNI binary authenticates.
    """

    api_version: str
    plurals: tuple[str, ...]
    defaults: str
    address: str
    address_setting: str
    kubeconfig: str


@dataclass(frozen=True, slots=True)
class PodNetwork:
    """A CNI plugin.

    Attributes:
        name: its name in the `cni` field of lab.yaml. Its settings section and version field have
            the same name, and the Ansible role `cni_<name>` renders its manifests.
        checks: the labtool.verify.suite module that verifies it.
        components: the workloads that it runs. The first provides the pod network.
        unused_components: given the lab.yaml settings, returns the names of components that do not
            run.
        devices: the tunnel devices between nodes, by IP family.
        headers: the bytes of encapsulation subtracted from the pod MTU, by IP family.
        leftovers: what it leaves behind on nodes. `labtool.node.reset` documents the keys.
        domains: the domain suffixes of its Node annotations and labels.
        memory_mib: the memory that it uses per node in addition to the default plugin's.
        kernel: the minimum Linux version, if it is higher than for other plugins.
        registry: the prefix of its released images, or "" if labtool builds them.
        images: the rest of each image name, keyed by the name that templates use.
        tools: command-line tools to install on nodes, mapped to the image that contains each.
        required_binaries: given the settings, returns required binaries that some of its images
            lack.
        crds: replaces the role's `<name>-crds.yaml` if it can be downloaded.
        mtu_variable: its role's variable for the nodes' MTU, if it cannot detect the MTU itself.
        log_directories: the directories in /var/log that it writes to.
        subnet_file: the file in which its pod stores the node's pod CIDR, if any.
        tunnel: its tunnel, if the diagnosis can test it.
        datastore: its data in the API, if the diagnosis reads it.
        has_own_state: it keeps state that a quick reset cannot compare, such as eBPF maps.
        needs_kube_proxy: it cannot replace kube-proxy.
        policy_kind: the plural of its own kind of network policy, if any.
        renamed_processes: the process name in other versions, by component.
    """

    name: str
    checks: str
    components: tuple[Component, ...] = ()
    unused_components: Callable[[StoredSpec], frozenset[str]] = lambda _: frozenset()
    devices: Mapping[str, str] = field(default_factory=dict)
    headers: Mapping[str, int] = field(default_factory=dict)
    leftovers: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    domains: tuple[str, ...] = ()
    memory_mib: int = 0
    kernel: tuple[int, int] = (0, 0)
    registry: str = ""
    images: Mapping[str, str] = field(default_factory=dict)
    tools: Mapping[str, str] = field(default_factory=dict)
    required_binaries: Callable[[StoredSpec], tuple[RequiredBinary, ...]] = lambda _: ()
    crds: Crds | None = None
    mtu_variable: str = ""
    log_directories: tuple[str, ...] = ()
    subnet_file: str = ""
    tunnel: Tunnel | None = None
    datastore: Datastore | None = None
    has_own_state: bool = False
    needs_kube_proxy: bool = False
    policy_kind: str = ""
    renamed_processes: Mapping[str, str] = field(default_factory=dict)

    @property
    def component(self) -> str:
        """The name of the component that provides the pod network, or "" if there is none."""
        return self.components[0].name if self.components else ""

    @property
    def enforces_policies(self) -> bool:
        """Whether the plugin enforces NetworkPolicies natively."""
        return self.name in NATIVE_POLICIES

    def released_images(self, versions: Versions) -> dict[str, str]:
        """Return the references of the images that labtool does not build, by template name."""
        if not self.registry:
            return {}
        version = versions.as_dict()[self.name]
        return {name: f"{self.registry}{rest}:{version}" for name, rest in self.images.items()}
