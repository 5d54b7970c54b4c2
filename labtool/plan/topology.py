"""Everything about a lab that is decided before anything is made.

labtool.plan.planning decides it. All later stages read it and decide nothing of it
again; restarts keep the cluster because addresses are fixed here.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from labtool.errors import PreflightError
from labtool.host import location
from labtool.plan.addons import ADD_ONS, AddOn
from labtool.plan.cni import NETWORKS, PodNetwork
from labtool.plan.components import CLUSTER, COMPONENTS, Component, Role
from labtool.plan.listeners import configured
from labtool.plan.node import CLIENT_PORT, Node, client_url, initial_cluster
from labtool.spec import networks, settings
from labtool.spec.versions import Versions

SCHEMA = 1


@dataclass(frozen=True, slots=True)
class Topology:
    """A lab, decided. Plain data: `as_dict` and `from_dict` are inverse.

    In a dual-stack lab `subnet`, `gateway`, `pod_cidr` and `service_cidr` hold two, the primary
    one first, with a comma between (labtool.spec.networks); all else is of the primary family.

    Attributes:
        spec: what was asked, as given by the user (defaults filled in).
        subnet: the node network; `gateway` is its first address.
        endpoint: `address:port` of the API as nodes reach it.
        api_port: the API's port on 127.0.0.1 of the host; 0 where there is a virtual address.
        api_sans: every name and address under which the API is reached.
        virtual_address: what two load balancers share by VRRP; empty where there is one or none.
        etcd_initial_cluster: the members that the lab began with, as `Node.joins` has them.
    """

    name: str
    spec: dict[str, Any]
    versions: Versions
    nodes: tuple[Node, ...]
    subnet: str
    gateway: str
    pod_cidr: str
    service_cidr: str
    api_service_address: str
    dns_address: str
    domain: str
    endpoint: str
    api_port: int
    api_sans: tuple[str, ...]
    cgroup_version: int
    nameservers: tuple[str, ...]
    virtual_address: str = ""
    etcd_initial_cluster: str = ""
    schema: int = field(default=SCHEMA)

    @property
    def masters(self) -> tuple[Node, ...]:
        """The control-plane nodes; the first one is where cluster objects are applied from."""
        return self._with(Role.MASTER)

    @property
    def workers(self) -> tuple[Node, ...]:
        """The nodes without a control plane."""
        return self._with(Role.WORKER)

    @property
    def etcd_external(self) -> bool:
        """Whether etcd has nodes of its own, so that masters hold no member."""
        return bool(self._with(Role.ETCD))

    @property
    def etcd_members(self) -> tuple[Node, ...]:
        """The machines that hold a member of etcd: its own nodes, or else the masters."""
        return self._with(Role.ETCD) or self.masters

    @property
    def balancers(self) -> tuple[Node, ...]:
        """The machines in front of the API; none where there is one master."""
        return self._with(Role.LOAD_BALANCER)

    @property
    def groups(self) -> dict[str, tuple[Node, ...]]:
        """The machines by what they do, as the inventory names them."""
        return {
            "masters": self.masters,
            "workers": self.workers,
            "etcd": self.etcd_members,
            "load_balancers": self.balancers,
            "bootstrap": self.masters[:1],
        }

    @property
    def cluster_nodes(self) -> tuple[Node, ...]:
        """The machines that are Kubernetes nodes."""
        return tuple(n for n in self.nodes if n.role in CLUSTER)

    @property
    def patience(self) -> int:
        """How many times longer than usual everything waits that has to do with its machines."""
        return int(self.spec.get("patience", 1))

    @property
    def over_ssh(self) -> bool:
        """Whether its machines were there before it."""
        return bool(self.spec.get("provider") == "ssh")

    @property
    def blank(self) -> bool:
        """Whether labtool only prepares the nodes, and the user runs kubeadm."""
        return bool(self.spec.get("blank"))

    @property
    def reached_directly(self) -> bool:
        """Whether this host reaches the machines by their own addresses."""
        return not (self.over_ssh and self.spec["ssh"]["api"])

    @property
    def api_machine(self) -> Node | None:
        """The machine whose API port is published on the host; none where the API has a way in."""
        if self.virtual_address or self.over_ssh:
            return None
        return self.balancers[0] if self.balancers else self.masters[0]

    @property
    def api_server(self) -> str:
        """The API's URL for this process. Ports may be published only outside the daemon's VM."""
        direct = location.in_controller() and not self.over_ssh
        return f"https://{self.endpoint}" if direct else self.published_api

    @property
    def published_api(self) -> str:
        """The API's URL for clients on this host (docs/load-balancers.md argues it)."""
        if self.over_ssh:
            return f"https://{self.spec['ssh']['api'] or self.endpoint}"
        # kubeadm's API server certificate is not valid for 127.0.0.1.
        direct = self.virtual_address or self.blank
        at = self.endpoint if direct else f"127.0.0.1:{self.api_port}"
        return f"https://{at}"

    @property
    def families(self) -> tuple[str, ...]:
        """The address families of everything in the lab, the primary one first."""
        return networks.families(self.pod_cidr)

    @property
    def cni(self) -> PodNetwork:
        """All that is asked about the lab's pod network."""
        return NETWORKS[self.spec["cni"]]

    @property
    def addons(self) -> tuple[AddOn, ...]:
        """The add-ons that it has; none where an earlier labtool made it."""
        return tuple(ADD_ONS[name] for name in self.spec.get("addons", ()))

    @property
    def service_addresses(self) -> tuple[str, ...]:
        """The range of each family for Services of type LoadBalancer, as `first-last`.

        None over SSH: which addresses of somebody's network are free isn't known.
        """
        if self.over_ssh:
            return ()
        return tuple(map(networks.last_places, networks.parts(self.subnet)))

    @property
    def pod_network(self) -> str:
        """The component that makes the pod network; empty where there is none."""
        return self.cni.component

    @property
    def policy_enforcer(self) -> str:
        """The component that enforces NetworkPolicies; empty where nothing does."""
        wanted = self.spec.get("network_policies", "none") != "none" and not self.blank
        if self.cni.enforces_policies or (wanted and self.versions.kube_network_policies):
            return self.cni.enforcer
        return ""

    @property
    def loopback(self) -> str:
        """Where components listen that serve their own machine alone."""
        return networks.LOOPBACK[self.families[0]]

    def health(self, component: Component, node: Node) -> str:
        """Where a component of this machine says that it is well, as a URL."""
        return component.health.format(
            address=node.url_host, loopback=networks.in_url(self.loopback)
        )

    @property
    def etcd_servers(self) -> tuple[str, ...]:
        """The members of etcd that each API server asks.

        Its own machine's alone, where that has one: it spreads its requests over all that it is
        given, and one that hangs stalls them (docs/failover.md).
        """
        if asked := self.spec["extra_args"]["apiserver"].get("etcd-servers"):
            return tuple(asked.split(","))
        if self.etcd_external:
            return self.all_etcd_servers
        return (f"https://{networks.host_port(self.loopback, CLIENT_PORT)}",)

    @property
    def all_etcd_servers(self) -> tuple[str, ...]:
        """Every member: what API servers of 1b655f1 ask, until the lab's next `create`."""
        return tuple(client_url(member) for member in self.etcd_members)

    @property
    def cgroup_driver(self) -> str:
        """For kubelet and runc alike; systemd's needs cgroup v2 in a container."""
        return "systemd" if self.cgroup_version == 2 else "cgroupfs"  # noqa: PLR2004

    @property
    def context(self) -> str:
        """The kubeconfig context's name."""
        return f"labtool-{self.name}"

    def node(self, name: str) -> Node:
        """The node with this name, `m1` or `<lab>-m1`.

        Raises:
            PreflightError: there is none; the message lists those there are.
        """
        for node in self.nodes:
            if name in {node.name, node.machine}:
                return node
        there = ", ".join(n.name for n in self.nodes)
        raise PreflightError(
            f"lab {self.name} has no node {name!r}", cause=f"available nodes: {there}"
        )

    def components(self, node: Node) -> tuple[Component, ...]:
        """What runs on this machine, in boot order."""
        others = (one for one in NETWORKS.values() if one is not self.cni)
        absent = {c.name for one in others for c in one.components} | self.cni.absent(self.spec)
        absent |= {"kube-network-policies"} - {self.policy_enforcer}
        own = {c.name for add_on in self.addons for c in add_on.components}
        absent |= {c.name for add_on in ADD_ONS.values() for c in add_on.components} - own
        if self.over_ssh:
            absent.add("docker-dns")
        if not self.virtual_address:
            absent.add("keepalived")
        if node not in self.etcd_members:
            absent.add("etcd")
        here = (c for c in COMPONENTS if node.role in c.roles and c.name not in absent)
        extra_args = self.spec.get("extra_args", {})
        return tuple(configured(c.among(self.families), extra_args) for c in here)

    @property
    def published_ports(self) -> list[dict[str, Any]]:
        """The `ports` of lab.yaml, each with its node."""
        default = "w1" if "worker" in self.spec["topology"] else "m1"
        return [{**port, "node": port["node"] or default} for port in self.spec.get("ports", ())]

    def mounts(self, node: Node) -> list[dict[str, Any]]:
        """The `mounts` of lab.yaml that apply to a node."""
        mounts = self.spec.get("mounts", ()) if node.role in CLUSTER else ()
        return [mount for mount in mounts if not mount["nodes"] or node.name in mount["nodes"]]

    def _with(self, role: Role) -> tuple[Node, ...]:
        return tuple(n for n in self.nodes if n.role is role)

    def as_dict(self) -> dict[str, Any]:
        """Plain data for JSON."""
        return asdict(self)

    def as_json(self) -> str:
        """One line of JSON, the same for the same lab."""
        return json.dumps(self.as_dict(), sort_keys=True, separators=(",", ":"))

    def fixed(self) -> dict[str, Any]:
        """All of it that stays as it was decided when the lab was made, as plain data."""
        data: dict[str, Any] = json.loads(self.as_json())
        # An upgrade changes the versions, `labtool node` the nodes, another network the resolvers.
        del data["api_sans"], data["nodes"], data["versions"], data["nameservers"]
        parts = settings.parts(data["spec"])
        changing = {*settings.CHANGEABLE, "kubernetes"}
        # An empty field equals a missing one: the label of an older lab lacks newer fields.
        return data | {"spec": {k: v for k, v in parts.items() if v and k not in changing}}

    @classmethod
    def read(cls, text: str) -> Topology | None:
        """A lab from its JSON, or None where another version of labtool wrote it."""
        try:
            return cls.from_dict(json.loads(text))
        except (PreflightError, ValueError, TypeError, KeyError):
            return None

    @classmethod
    def from_dict(cls, data: dict[str, Any]) -> Topology:
        """The inverse of `as_dict`.

        Raises:
            PreflightError: another labtool wrote it in a way this one doesn't know.
        """
        if data.get("schema") != SCHEMA:
            raise PreflightError(
                f"lab {data.get('name', '?')} was created by another version of labtool",
                next_step="use the labtool version that created the lab",
            )
        nodes = tuple(
            Node(**{**n, "role": Role(n["role"]), "listeners": tuple(n["listeners"])})
            for n in data["nodes"]
        )
        fixed = {
            **data,
            "nodes": nodes,
            "versions": Versions(**data["versions"]),
            "api_sans": tuple(data["api_sans"]),
            "nameservers": tuple(data["nameservers"]),
        }
        made = cls(**fixed)
        # A lab from before members could join has those that it began with.
        return made if made.etcd_initial_cluster else begun(made)


def begun(topology: Topology) -> Topology:
    """A lab whose members of etcd begin together."""
    return replace(topology, etcd_initial_cluster=initial_cluster(topology.etcd_members))
