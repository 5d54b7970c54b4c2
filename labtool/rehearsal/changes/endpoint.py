"""Plans a new control-plane endpoint. The former one keeps working throughout."""

from __future__ import annotations

from collections.abc import Iterator
from http import HTTPStatus
from urllib.parse import urlsplit

from labtool.console import summarize
from labtool.diagnosis.facts.model import API, KUBECTL, PROXY
from labtool.diagnosis.facts.observation import Instance
from labtool.diagnosis.facts.parts import kubeconfigs
from labtool.diagnosis.facts.setup import SYSTEM
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.plans import actions, change_actions
from labtool.diagnosis.plans.actions import Action
from labtool.diagnosis.plans.model import NoRepairError
from labtool.diagnosis.plans.planners.credentials import own_api
from labtool.diagnosis.plans.planners.objects import workload_of
from labtool.model.spec.networks import is_loopback
from labtool.rehearsal.changes import certificates
from labtool.rehearsal.changes.model import ADMIN, SUPER_ADMIN, Block, Change, Cluster


def change(cluster: Cluster, endpoint: str) -> Change:
    """Make the nodes, kube-proxy and later joins use `HOST:PORT`."""
    cluster.require_kubeadm("set its variable loadbalancer_apiserver")
    cluster.require_health()
    topology, url = cluster.original.topology, f"https://{endpoint}"
    former = cluster.original.setup.cluster_configuration.get("controlPlaneEndpoint")
    # A node that joins later must still serve the clients of the former endpoint.
    hosts = dict.fromkeys(_host(f"https://{own}") for own in (endpoint, former) if own)
    if missing := [node.name for node in topology.cluster_nodes if node.name not in cluster.views]:
        raise NoRepairError(
            f"every node must test the endpoint, so add {summarize(missing)} to the inventory"
        )
    views = [cluster.views[node.name] for node in topology.cluster_nodes]
    checks = [change_actions.RequireEndpoint(view.name, url) for view in views]
    blocks = [
        *certificates.name_blocks(cluster, list(hosts)),
        Block("Change the cluster's objects", [*checks, *_objects(cluster, endpoint)]),
        *(Block(f"Change {view.name}", own) for view in views if (own := list(_node(view, url)))),
    ]
    before = (
        f"First make {endpoint} forward TCP connections to the API servers, without terminating "
        f"TLS. Keep {topology.endpoint} working until nothing uses it."
    )
    copies = (
        f"Change the server in your own copies of `{ADMIN}`, such as `~/.kube/config`, and in any "
        f"add-on that names {topology.endpoint}, as a CNI plugin may."
    )
    return Change(f"Make {endpoint} the control-plane endpoint", blocks, [before], [copies])


def _host(url: str) -> str:
    return urlsplit(url).hostname or ""


def _objects(cluster: Cluster, endpoint: str) -> Iterator[Action]:
    view, url = cluster.masters[0], f"https://{endpoint}"
    yield certificates.stored_patch(cluster, {"controlPlaneEndpoint": endpoint})
    information = "configmap/kube-public/cluster-info"
    yield change_actions.SetStoredServer(view.name, information, "kubeconfig", url)
    words = cluster.original.setup.stored(PROXY, "kubeconfig.conf").split()
    servers = [word for word in words if word.startswith("https://")]
    workload = workload_of(view, PROXY)
    # If the ConfigMap already has the URL, an earlier attempt may have failed before the restart.
    if workload and any(not is_loopback(_host(server)) for server in servers):
        config_map = f"configmap/{SYSTEM}/{PROXY}"
        yield change_actions.SetStoredServer(view.name, config_map, "kubeconfig.conf", url)
        yield actions.RestartWorkload(view.name, workload)
        yield actions.AwaitObject(view.name, workload)
        # Its pod is Ready even if it cannot reach the API, and it resolves names unlike the node.
        health = view.facts.components.get(PROXY, Instance()).health
        if health and health["status"] == HTTPStatus.OK:
            yield change_actions.AwaitUrl(view.name, health["url"])


def _node(view: NodeView, url: str) -> Iterator[Action]:
    """Yield the changes of the kubeconfigs, except those of components that use a local server."""
    for path, kubeconfig in kubeconfigs(view.topology, view.node).items():
        servers = view.facts.kubeconfigs.get(path, {}).get("servers", ())
        if len(servers) != 1:
            raise NoRepairError(f"{path} on {view.name} does not have exactly one server")
        (server,), component = servers, kubeconfig.component
        is_own = API in view.components and server == own_api(view) and component != KUBECTL
        age = view.facts.time - view.facts.kubeconfigs[path].get("modified", 0)
        is_in_use = server == url and age >= view.facts.uptime(component)
        if is_in_use or is_own or is_loopback(_host(server)):
            continue
        lines = f"server: {server}", f"server: {url}"
        yield actions.SetServer(view.name, path, *lines)
        yield actions.AwaitKubeconfig(view.name, path, kubeconfig.resource)
        if component == KUBECTL:
            edit = actions.SetServer(view.name, SUPER_ADMIN, *lines)
            yield change_actions.IfPresent(view.name, SUPER_ADMIN, edit)
        else:
            yield actions.Restart(view.name, component)
            yield actions.AwaitHealth(view.name, component)
