"""Describes the files that a node uses, and how it reaches the API. The defaults are kubeadm's."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from labtool.model.plan.component_types import CLUSTER, Bind, Component, Port, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology

# The usual names of a local proxy's pod, by its process.
PROXY_PODS = {"nginx": "nginx-proxy", "haproxy": "haproxy"}


@dataclass(frozen=True)
class NodeLayout:
    """The paths that are in use on a node. An empty one means that it has no such file.

    Attributes:
        kubelet_environment, etcd_environment: each unit's EnvironmentFiles, which may be absent.
        kubeadm_config: the file from which Kubespray runs kubeadm on a control-plane node.
        by_kubespray: whether Kubespray manages the node, and so rewrites its files on each run.
        local_api: the `host:port` of its own API server or proxy, if it does not use the endpoint.
        kube_vip: the manifest of kube-vip's static pod.
    """

    kubelet_config: str = "/var/lib/kubelet/config.yaml"
    kubelet_config_dir: str = "/etc/kubernetes/kubelet.conf.d"
    kubelet_kubeconfig: str = "/etc/kubernetes/kubelet.conf"
    kubelet_environment: Sequence[str] = (
        "/var/lib/kubelet/kubeadm-flags.env",
        "/etc/default/kubelet",
        "/etc/sysconfig/kubelet",
    )
    etcd_environment: Sequence[str] = ()
    kubeadm_config: str = ""
    by_kubespray: bool = False
    local_api: str = ""
    kube_vip: str = ""

    def is_main_environment(self, path: str) -> bool:
        """Return whether a file holds all flags of the kubelet or etcd, rather than extra ones."""
        return self.by_kubespray and path.endswith(("/kubelet.env", "/etcd.env"))


@dataclass(frozen=True)
class LocalProxy:
    """A static pod that forwards a loopback port to all API servers.

    Attributes:
        name: the pod's name, without the suffix of its node.
        process: `nginx` or `haproxy`.
        manifest, config: the paths of its files on the node.
        port, other_ports: the API's port, and the others that it needs, such as for its probes.
    """

    name: str
    process: str
    manifest: str
    config: str
    port: int
    other_ports: Sequence[int] = ()

    @property
    def component(self) -> Component:
        """The proxy as a component of its node."""
        api = Port(self.port, "Kubernetes API (TLS passthrough)", Bind.LOOPBACK)
        others = (Port(number, "health", Bind.ANY, tls=False) for number in self.other_ports)
        return Component(
            name=self.name,
            roles=CLUSTER,
            runs_as=RunsAs.STATIC_POD,
            process=self.process,
            where=self.manifest,
            ports=(api, *others),
            calls=("kube-apiserver",),
        )


def layout_of(topology: Topology, node: Node) -> NodeLayout:
    """Return a node's discovered layout. A lab has the default one."""
    return NodeLayout(**topology.spec.discovered.layouts.get(node.name, {}))


def local_proxy(topology: Topology, node: Node) -> LocalProxy | None:
    """Return the proxy that was discovered on a node, if any."""
    fields = topology.spec.discovered.local_proxies.get(node.name)
    return LocalProxy(**fields) if fields else None


def is_from_kubespray(topology: Topology) -> bool:
    """Return whether Kubespray manages the cluster."""
    return any(layout_of(topology, node).by_kubespray for node in topology.nodes)


def common_api(topology: Topology) -> str:
    """Return the `host:port` that works on every node, as in kube-proxy's kubeconfig."""
    servers = (layout_of(topology, node).local_api for node in topology.masters)
    local = next(filter(None, servers), "")
    # Kubespray can also be told to give workers no proxy.
    has_proxies = (
        topology.spec.discovered.local_proxies or topology.masters == topology.cluster_nodes
    )
    return f"127.0.0.1:{local.rpartition(':')[2]}" if local and has_proxies else topology.endpoint
