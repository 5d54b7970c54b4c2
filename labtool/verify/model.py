"""What verify knows, as plain data: checks and their rows."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field

from labtool.errors import LabtoolError
from labtool.plan.addons import AddOn
from labtool.plan.cni import PodNetwork
from labtool.plan.components import Role
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.verify.probing.probe_job import Jobs

PREFIX = "V-"
# The most nodes of which each talks with each.
ALL_WAYS = 7
# In the place of a check's component: what does this in the lab at hand, whichever it is.
POD_NETWORK = "the pod network"
POLICY_ENFORCER = "the enforcer of NetworkPolicies"
# How a check's sentence begins where the API takes an object that it acts on from nobody.
REFUSES = "the API rejected"
# Between what is wrong and the command that repairs it, where a check knows that.
CURE = "; to fix it, run: "
# The kubelet's events for a pod that the container runtime fails to start.
NOT_STARTED = re.compile(r"(?i)failed to create (pod sandbox|containerd (task|container))")


class CheckFailed(AssertionError):  # noqa: N818 - a failed check is a result, not an accident
    """What a check found wrong.

    Args:
        what: one sentence: what is not as claimed.
        tried: what was done to find out.
        got: what came back.
        node: where to look, when the row itself doesn't say.
        final: whether a second try would only hide it.
    """

    def __init__(
        self, what: str, *, tried: str = "", got: object = "", node: str = "", final: bool = False
    ) -> None:
        super().__init__(what)
        self.final = final
        self.what = what
        self.tried = tried
        self.got = str(got).strip()[:1500]
        self.node = node


def expect(holds: object, what: str, *, tried: str = "", got: object = "", node: str = "") -> None:
    """Fail the check with these words unless `holds`."""
    if not holds:
        raise CheckFailed(what, tried=tried, got=got, node=node)


Where = Callable[[Topology], tuple[str, ...]]


def once(topology: Topology) -> tuple[str, ...]:
    """One row for the whole lab."""
    del topology
    return ("",)


def masters(topology: Topology) -> tuple[str, ...]:
    """One row for each control-plane node."""
    return tuple(n.name for n in topology.masters)


def cluster(topology: Topology) -> tuple[str, ...]:
    """One row for each Kubernetes node."""
    return tuple(n.name for n in topology.cluster_nodes)


def workers(topology: Topology) -> tuple[str, ...]:
    """One row for each Kubernetes node without a control plane."""
    return tuple(n.name for n in topology.workers)


def machines(topology: Topology) -> tuple[str, ...]:
    """One row for each machine, load balancers too."""
    return tuple(n.name for n in topology.nodes)


def etcd_members(topology: Topology) -> tuple[str, ...]:
    """One row for each machine that holds a member of etcd."""
    return tuple(n.name for n in topology.etcd_members)


def etcd_nodes(topology: Topology) -> tuple[str, ...]:
    """One row for each node of etcd's own."""
    return etcd_members(topology) if topology.etcd_external else ()


def key_holders(topology: Topology) -> tuple[str, ...]:
    """One row for each machine that holds private keys of the cluster."""
    return (*cluster(topology), *etcd_nodes(topology))


def balancers(topology: Topology) -> tuple[str, ...]:
    """One row for each load balancer."""
    return tuple(n.name for n in topology.balancers)


def paired(where: Where) -> Where:
    """The same rows, where two load balancers share a virtual address."""
    return lambda topology: where(topology) if topology.virtual_address else ()


def ordered_pairs(topology: Topology) -> tuple[str, ...]:
    """One row for each way between two nodes, such as `m1>m2`.

    In a large lab each node has two others to talk with: twenty have 380 ways between them.
    """
    names = cluster(topology)
    if len(names) <= ALL_WAYS:
        return tuple(f"{a}>{b}" for a in names for b in names if a != b)
    ring = zip(names, (*names[1:], names[0]), strict=True)
    return tuple(way for a, b in ring for way in (f"{a}>{b}", f"{b}>{a}"))


def per_family(where: Where) -> Where:
    """The same rows, and in a dual-stack lab each again for the second family: `m1:ipv6`."""

    def each(topology: Topology) -> tuple[str, ...]:
        labels = where(topology)
        more = (f"{label}:{family}" for family in topology.families[1:] for label in labels)
        return (*labels, *more)

    return each


def dual_stack(where: Where) -> Where:
    """The same rows, where the lab has two address families."""
    return lambda topology: where(topology) if len(topology.families) > 1 else ()


def family_of(topology: Topology, label: str) -> str:
    """The address family that a row of `per_family` is about."""
    return label.partition(":")[2] or topology.families[0]


def with_pods(where: Where) -> Where:
    """The same rows, where the lab has a pod network."""
    return lambda topology: where(topology) if has_pod_network(topology) else ()


def with_policies(where: Where) -> Where:
    """The same rows, where something in the lab enforces NetworkPolicies."""
    return lambda topology: where(topology) if topology.policy_enforcer else ()


def with_network(network: PodNetwork, where: Where) -> Where:
    """The same rows, where this is the lab's pod network."""
    return lambda topology: where(topology) if topology.cni is network else ()


def with_add_on(add_on: AddOn, where: Where) -> Where:
    """The same rows, where the lab has this add-on."""
    return lambda topology: where(topology) if add_on in topology.addons else ()


def has_pod_network(topology: Topology) -> bool:
    """Whether pods get addresses; without a CNI they don't, nor do nodes become Ready."""
    return bool(topology.pod_network)


@dataclass(frozen=True, slots=True)
class Check:
    """One thing that is proved, on one or more nodes.

    Attributes:
        name: without the prefix, such as `APISERVER-READYZ`.
        claim: one sentence that is true of a lab in order.
        component: whose log helps when it is not; a name of labtool.plan.components.
        where: the rows it has.
        uses: the objects in the cluster that it acts on (labtool.verify.resources.manifests).
        looks: jobs of the probe that it alone reads, on the nodes of its rows.
        function: the name of its test function, and the module that holds it.
    """

    name: str
    claim: str
    component: str
    where: Where = field(repr=False)
    uses: tuple[str, ...]
    module: str
    function: str
    looks: Jobs = field(default_factory=dict, repr=False, compare=False)

    @property
    def id(self) -> str:
        """As reports write it: `V-APISERVER-READYZ`."""
        return PREFIX + self.name


@dataclass(frozen=True, slots=True)
class Row:
    """One line of a report: a check on one node, on a way between two, or once."""

    check: Check
    label: str

    @property
    def id(self) -> str:
        """`V-APISERVER-READYZ[m2]`, or without brackets where there is one row."""
        return f"{self.check.id}[{self.label}]" if self.label else self.check.id

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes in the label: of `m1>m2` both, of `m1:6443` the one."""
        return tuple(part for part in re.split(r">|:.*", self.label) if part)


class VerifyError(LabtoolError):
    """Verify itself could not do its work."""


def node_of(topology: Topology, name: str) -> Node:
    """The node with this name."""
    return next(n for n in topology.nodes if n.name == name)


def is_master(node: Node) -> bool:
    """Whether it carries the control plane."""
    return node.role is Role.MASTER
