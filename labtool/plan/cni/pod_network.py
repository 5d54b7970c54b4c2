"""What a pod network is: all that the rest of labtool asks about one."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from labtool.plan.component_types import Component
from labtool.spec.networks import IPV4, IPV6
from labtool.spec.versions import Versions

Settings = Mapping[str, Any]
# Ethernet, VXLAN and UDP take 30 bytes (RFC 7348, 5), IP 20 or 40.
VXLAN_HEADERS = {IPV4: 50, IPV6: 70}


def _nothing(settings: Settings) -> frozenset[str]:
    del settings
    return frozenset()


@dataclass(frozen=True, slots=True)
class Program:
    """A program that not every image of this name has.

    Attributes:
        image: the image's name, as templates have it.
        name: the program's file name.
        does: what it is for, as the end of `..., which`.
        cure: how to do without it.
    """

    image: str
    name: str
    does: str
    cure: str


@dataclass(frozen=True, slots=True)
class Crds:
    """An upstream manifest of CRDs: its URL without `https://`, and its digest."""

    address: str
    sha256: str


@dataclass(frozen=True, slots=True)
class PodNetwork:
    """A pod network.

    Attributes:
        name: as lab.yaml's field `cni` has it; its settings and its version have the same name, and
            the Ansible role `cni_<name>` writes its objects.
        checks: the area of labtool.verify.suite that is about it.
        components: what it runs; the first one makes the network, and is what pods wait for.
        absent: names of components that a lab with these settings (lab.yaml's) lacks.
        enforcer: the component that enforces NetworkPolicies: its own, or one beside it.
        devices: the devices between nodes, by address family.
        headers: how many bytes of each packet they take from the MTU of pods, by address family.
        leaves: what else it makes on nodes, for `labtool.node.reset`, which says what each key is.
        domains: the ends of its keys among a Node's annotations and labels.
        memory_mib: what its programs hold on each node beyond those of the default network.
        kernel: the oldest Linux that it works with, where others work with older ones.
        registry: how the names of its released images begin; empty where labtool builds them.
        images: the rest of these names, by the names that templates have for them.
        tools: programs for a node's shell, by the released image that has each.
        needs: programs that some of its images lack, and that a lab with these settings asks for.
        crds: replaces the role's `<name>-crds.yaml` if it can be downloaded.
    """

    name: str
    checks: str
    components: tuple[Component, ...] = ()
    absent: Callable[[Settings], frozenset[str]] = _nothing
    enforcer: str = ""
    devices: Mapping[str, str] = field(default_factory=dict)
    headers: Mapping[str, int] = field(default_factory=dict)
    leaves: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    domains: tuple[str, ...] = ()
    memory_mib: int = 0
    kernel: tuple[int, int] = (0, 0)
    registry: str = ""
    images: Mapping[str, str] = field(default_factory=dict)
    tools: Mapping[str, str] = field(default_factory=dict)
    needs: Callable[[Settings], tuple[Program, ...]] = lambda _: ()
    crds: Crds | None = None

    @property
    def component(self) -> str:
        """The component that makes the network; empty where there is none."""
        return self.components[0].name if self.components else ""

    @property
    def enforces_policies(self) -> bool:
        """Whether NetworkPolicies are enforced by itself, whatever else the lab has."""
        return self.enforcer in {component.name for component in self.components}

    def released_images(self, versions: Versions) -> dict[str, str]:
        """The images that labtool doesn't build, as nodes and templates name them."""
        if not self.registry:
            return {}
        version = versions.as_dict()[self.name]
        return {name: f"{self.registry}{rest}:{version}" for name, rest in self.images.items()}
