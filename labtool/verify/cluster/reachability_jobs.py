"""Builds the requests that test whether a node can reach pods, Services and the cluster DNS.

Each request is a job: a dict that the probe script of `labtool verify` runs on the node.
"""

from __future__ import annotations

from labtool.clients.nodes.probe_job import Jobs, web
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import host_port
from labtool.verify.resources.objects import NAMESPACE, pod_on
from labtool.verify.waits import LISTEN_SECONDS


def jobs(topology: Topology, targets: dict[str, tuple[str, int]]) -> Jobs:
    """Return the jobs for one node, given the addresses of the test pods and Services."""
    # A pod is Ready shortly before its server listens. kube-proxy requests no CPU, so it may add
    # the pod to a Service only when the other test pods have started.
    retry = {"until": 200, "seconds": 2 * LISTEN_SECONDS, "timeout": 2}
    first = topology.cluster_nodes[0].name
    return {
        **{
            key: web(f"http://{host_port(*target)}/hostname", **retry)
            for key, target in targets.items()
        },
        "dns": {
            "kind": "resolve",
            "server": topology.dns_address,
            # The test pod on the first node, under the headless Service `pods`.
            "name": f"{pod_on('probe', first)}.pods.{NAMESPACE}.svc.{topology.domain}",
            # The pod is new, and a lookup that comes too early is cached as NXDOMAIN for 5 s.
            "seconds": 8,
        },
    }
