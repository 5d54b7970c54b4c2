"""Updates every node and system pod of a lab after the user has replaced a CA by hand.

The new CA is already in labtool's local PKI directory (the `Store`). Unlike a planned rotation,
this has no stage in which both CAs are trusted, so components restart without waiting for each
other.
"""

from __future__ import annotations

from collections.abc import Collection

from labtool.clients.kube import restart_workloads
from labtool.console import Console
from labtool.model.pki import Store
from labtool.model.pki.cert_specs import identity_leaves
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.certs.inspection import inspect_node
from labtool.operations.certs.renew import open_store, refresh_kubeconfigs
from labtool.operations.restart.pods_and_units import Restart
from labtool.provision.ansible.playbook import Playbook
from labtool.provision.providers import Provider


def to_nodes(
    topology: Topology, provider: Provider, console: Console, nodes: Collection[Node]
) -> None:
    """Write the CAs and matching certificates, and restart the components that read them."""
    store = open_store(topology)
    # A worker's bootstrapped client certificate may have been issued by the previous CA.
    for node in topology.workers:
        store.leaf(node.name, identity_leaves(node.name)["kubelet.conf"])
    refresh_kubeconfigs(topology, store)
    with console.step("Install the CAs on all nodes") as progress:
        playbook = Playbook("certs", lab.state(topology), limit=[node.machine for node in nodes])
        playbook.start(overwrite=True).follow(progress.update)
        for node in nodes:
            observed = inspect_node(provider, store, topology, node)
            restart = Restart(provider, topology, node, wait_for_ready=False)
            restart.components({*observed.stale, *observed.absent}, progress.update)
        progress.update("")


def to_pods(topology: Topology, store: Store, console: Console) -> None:
    """Publish the CAs in the API and restart the system pods."""
    with console.step("Update ConfigMaps and restart system pods") as progress:
        restart_workloads.wait_for_root_ca(topology, store, progress.update)
        restart_workloads.remove_old_cas(topology, store)
        restart_workloads.restart(topology, progress.update)
    console.warn("a CA changed; restart your own pods if they cannot reach the API server")
    store.undistributed.unlink()
