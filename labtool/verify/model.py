"""Defines the checks of `labtool verify`, and the selectors that decide where each one runs.

A check runs once per target: a node, a port, a pair of nodes or the whole cluster. Each run is a
row of the report, and its label names the target, such as `m1`, `m1:6443` or `m1>m2`. A selector
(`@check(on=...)`) takes a lab's topology and returns those labels.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from labtool.clients.nodes.probe_job import Jobs
from labtool.diagnosis.facts.model import Kind, Part
from labtool.errors import LabtoolError
from labtool.model.plan import api_urls, urls
from labtool.model.plan.cni import PodNetwork
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.addon_directory import ScriptCheck
from labtool.model.spec.networks import in_url

# The start of every built-in check's ID.
PREFIX = "V-"
ADD_ON_AREA = "addons"
# The largest cluster in which every pair of nodes is tested.
MAX_FULL_MESH_NODES = 7
# Placeholders for a check's component, which are resolved to the lab's implementation.
POD_NETWORK = "the pod network"
POLICY_ENFORCER = "the enforcer of NetworkPolicies"
# `Row.of` resolves this one for each node.
RUNTIME = "the container runtime"


def fix_suffix(fix: str) -> str:
    """Return the end of a failure message that has this fix command."""
    return f"; to fix it, run: {fix}" if fix else ""


class CheckSkipped(Exception):  # noqa: N818 - a skipped check is a result, not an error
    """Raised if a check does not apply to the lab as it is now. The message is the reason."""


class CheckFailed(AssertionError):  # noqa: N818 - a failed check is a result, not an error
    """Raised when a check fails. The root-cause analysis does not read `what`, `tried` or `got`.

    Args:
        what: a sentence that describes the problem.
        tried: the request or command that the check ran.
        got: the response or output.
        node: the node to investigate, if the row does not identify it. It is also the default
            subject of a failure that has no peer.
        final: do not retry the check, because a retry would hide the problem.
        kind: how the check failed.
        subject: the part at fault, if it is not the one that the check tests on the row's node.
        peer: the part at the other end of the request, which may be at fault instead.
        fix: a command that fixes the problem. It is appended to the message.
    """

    def __init__(  # noqa: PLR0913 - one parameter per attribute of a failure
        self,
        what: str,
        *,
        tried: str = "",
        got: object = "",
        node: str = "",
        final: bool = False,
        kind: Kind = Kind.WRONG_VALUE,
        subject: Part | None = None,
        peer: Part | None = None,
        fix: str = "",
    ) -> None:
        self.what = what + fix_suffix(fix)
        super().__init__(self.what)
        self.final = final
        self.tried = tried
        self.got = str(got).strip()[:1500]
        self.node = node
        self.kind = kind
        if node and not subject and not peer:
            subject = Part("", node)
        self.subject = subject
        self.peer = peer
        self.fix = fix
        self.rejected_object = ""


def expect(  # noqa: PLR0913 - one parameter per attribute of a failure
    condition: object,
    what: str,
    *,
    tried: str = "",
    got: object = "",
    node: str = "",
    kind: Kind = Kind.WRONG_VALUE,
    subject: Part | None = None,
    peer: Part | None = None,
    fix: str = "",
) -> None:
    """Raise `CheckFailed` with these details unless `condition` is true."""
    if not condition:
        raise CheckFailed(
            what, tried=tried, got=got, node=node, kind=kind, subject=subject, peer=peer, fix=fix
        )


# The part that a check tests, or a function that returns it for a lab and a row's label.
Subject = str | Callable[[Topology, str], str]
RowSelector = Callable[[Topology], tuple[str, ...]]


def once(_: Topology) -> tuple[str, ...]:
    """Select one row for the whole lab."""
    # The empty label stands for the whole lab.
    return ("",)


def masters(topology: Topology) -> tuple[str, ...]:
    """Select one row per control-plane node."""
    return tuple(n.name for n in topology.masters)


def cluster(topology: Topology) -> tuple[str, ...]:
    """Select one row per Kubernetes node."""
    return tuple(n.name for n in topology.cluster_nodes)


def workers(topology: Topology) -> tuple[str, ...]:
    """Select one row per worker node."""
    return tuple(n.name for n in topology.workers)


def all_nodes(topology: Topology) -> tuple[str, ...]:
    """Select one row per node, including load balancers."""
    return tuple(n.name for n in topology.nodes)


def etcd_members(topology: Topology) -> tuple[str, ...]:
    """Select one row per node that runs an etcd member."""
    return tuple(n.name for n in topology.etcd_members)


def etcd_nodes(topology: Topology) -> tuple[str, ...]:
    """Select one row per external etcd node."""
    return etcd_members(topology) if topology.etcd_external else ()


def key_holders(topology: Topology) -> tuple[str, ...]:
    """Select one row per node that stores private keys of the cluster."""
    return (*cluster(topology), *etcd_nodes(topology))


def balancers(topology: Topology) -> tuple[str, ...]:
    """Select one row per node that runs HAProxy."""
    return tuple(n.name for n in topology.api_proxies)


def with_virtual_ip(where: RowSelector) -> RowSelector:
    """Keep the rows only if two load balancers share a virtual IP."""
    return lambda topology: where(topology) if topology.virtual_address else ()


def ordered_pairs(topology: Topology) -> tuple[str, ...]:
    """Select one row per ordered pair of nodes, such as `m1>m2`.

    In a large lab each node is paired with only two others, because 20 nodes have 380 pairs.
    """
    names = cluster(topology)
    if len(names) <= MAX_FULL_MESH_NODES:
        return tuple(f"{a}>{b}" for a in names for b in names if a != b)
    ring = zip(names, (*names[1:], names[0]), strict=True)
    return tuple(pair for a, b in ring for pair in (f"{a}>{b}", f"{b}>{a}"))


def per_family(where: RowSelector) -> RowSelector:
    """Repeat the rows for the second address family of a dual-stack lab, such as `m1:ipv6`."""

    def labels_per_family(topology: Topology) -> tuple[str, ...]:
        labels = where(topology)
        repeated = (f"{label}:{family}" for family in topology.families[1:] for label in labels)
        return (*labels, *repeated)

    return labels_per_family


def dual_stack(where: RowSelector) -> RowSelector:
    """Keep the rows only if the lab is dual-stack."""
    return lambda topology: where(topology) if len(topology.families) > 1 else ()


def family_of(topology: Topology, label: str) -> str:
    """Return the address family of a row that `per_family` selected."""
    return label.partition(":")[2] or topology.families[0]


def with_pods(where: RowSelector) -> RowSelector:
    """Keep the rows only if the lab has a pod network."""
    return lambda topology: where(topology) if topology.pod_network else ()


def with_direct_access(where: RowSelector) -> RowSelector:
    """Keep the rows only if the lab has a pod network and this host can reach the node IPs."""
    return with_pods(
        lambda topology: where(topology) if api_urls.reached_directly(topology) else ()
    )


def with_policies(where: RowSelector) -> RowSelector:
    """Keep the rows only if the lab enforces NetworkPolicies."""
    return lambda topology: where(topology) if topology.policy_enforcer else ()


def with_network(network: PodNetwork, where: RowSelector) -> RowSelector:
    """Keep the rows only if the lab uses this CNI plugin."""
    return lambda topology: where(topology) if topology.cni is network else ()


def with_add_on(name: str, where: RowSelector) -> RowSelector:
    """Keep the rows only if the lab has this add-on."""
    return lambda topology: where(topology) if name in (a.name for a in topology.addons) else ()


def resolve_component(topology: Topology, component: str) -> str:
    """Return the lab's component for `POD_NETWORK`, `POLICY_ENFORCER` or keepalived's job."""
    placeholders = {POD_NETWORK: topology.pod_network, POLICY_ENFORCER: topology.policy_enforcer}
    if topology.has_kube_vip:
        placeholders["keepalived"] = "kube-vip"
    return placeholders.get(component, component)


class ProbeTarget:
    """A node's name and addresses, from which a check builds its probe jobs."""

    def __init__(self, topology: Topology, node: Node) -> None:
        self.topology = topology
        self.node = node
        self.name = node.name
        self.is_master = node.role is Role.MASTER
        self.address = node.address
        self.url_host = node.url_host
        self.loopback = in_url(topology.loopback)

    def address_for(self, family: str) -> str:
        """Return the node's address in the family of a row that `per_family` selected."""
        return self.node.addresses[self.topology.families.index(family)]

    def url(self, default: int) -> str:
        """Return the base URL of the port with this default number."""
        return urls.url(self.topology, self.node, default)


# A check's probe jobs by key, or a function that returns them for a node.
ProbeJobs = Jobs | Callable[[ProbeTarget], Jobs]


@dataclass(frozen=True, slots=True)
class Check:
    """A registered check.

    Attributes:
        name: the ID without its prefix, such as `APISERVER-READYZ`.
        claim: a sentence that is true of a healthy lab.
        component: the component (`labtool.model.plan.components`) whose log is shown on failure.
        where: returns the labels of the check's rows.
        uses: the sets of test objects (`labtool.verify.resources.manifests`) that it needs.
        module: the module that defines the test function.
        function: the name of the test function.
        probe_jobs: the commands and requests whose results the check reads.
        probe_on: selects the nodes that run `probe_jobs`, if they are not those of the rows.
        subject: the part that the check tests, if it is not `component`.
        health: any failure means that the component is down.
        presence: an absent or unresponsive component is down, but a wrong value does not mean that.
        any_node: the component on any node may be at fault, not only on the row's node.
        script: the declaration, if the check comes from an addon.yaml.
    """

    name: str
    claim: str
    component: str
    where: RowSelector = field(repr=False)
    uses: tuple[str, ...]
    module: str
    function: str
    probe_jobs: ProbeJobs = field(default_factory=dict, repr=False, compare=False)
    probe_on: RowSelector | None = field(default=None, repr=False)
    subject: Subject = ""
    health: bool = False
    presence: bool = False
    any_node: bool = False
    script: ScriptCheck | None = None

    @property
    def area(self) -> str:
        """The area whose module in the suite collects the check."""
        return self.module.partition(".suite.test_")[2] or ADD_ON_AREA

    @property
    def id(self) -> str:
        """The ID shown in reports, such as `V-APISERVER-READYZ`."""
        return PREFIX + self.name


@dataclass(frozen=True, slots=True)
class Row:
    """One line of a report: a check on a node, a pair of nodes or the whole lab."""

    check: Check
    label: str

    @classmethod
    def of(cls, topology: Topology, check: Check, label: str) -> Row:
        """Return a check's row, whose component is the node's own if it is `RUNTIME`."""
        if check.component == RUNTIME:
            check = replace(check, component=topology.runtime(label).unit)
        return cls(check, label)

    @property
    def id(self) -> str:
        """The check's ID and the label, if any, such as `V-APISERVER-READYZ[m2]`."""
        return f"{self.check.id}[{self.label}]" if self.label else self.check.id

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes in the label: both for `m1>m2`, and `m1` for `m1:6443`."""
        return tuple(part for part in re.split(r">|:.*", self.label) if part)


class VerifyError(LabtoolError):
    """The checks could not be run."""
