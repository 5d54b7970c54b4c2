"""Checks NodePorts from outside the cluster, with requests from this host to the node IPs."""

from __future__ import annotations

import http.client

from labtool.model.spec.networks import host_port
from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import (
    cluster,
    expect,
    per_family,
    with_direct_access,
)
from labtool.verify.node.node_view import NodeView
from labtool.verify.waits import wait

# Rules normally follow a Service within two seconds, but 8 s was too short on a busy host.
SECONDS = 20


def get_with_retry(address: str, port: int, path: str) -> tuple[str, str]:
    """Retry a GET until there is a response. Return the body and this host's source IP."""
    last_error: list[object] = []

    def attempt() -> tuple[str, str] | None:
        connection = http.client.HTTPConnection(address, port, timeout=2)
        try:
            connection.request("GET", path)
            source_ip = str(connection.sock.getsockname()[0])
            return connection.getresponse().read().decode(), source_ip
        except (OSError, http.client.HTTPException) as error:
            last_error[:] = [repr(error)]
            return None
        finally:
            connection.close()

    condition = f"this host gets a response from http://{host_port(address, port)}{path}"
    return wait(condition, attempt, seconds=SECONDS, last=lambda: last_error)


@check(
    "PROXY-OUTSIDE",
    "a NodePort on the node is reachable from outside the cluster",
    component="kube-proxy",
    on=with_direct_access(per_family(cluster)),
    uses=["probes", "node-ports"],
)
def test_node_port(node: NodeView, family: str, cluster: Cluster) -> None:
    port = cluster.service("probe-nodes")["ports"][0]["nodePort"]
    hostname, _ = get_with_retry(node.address_for(family), port, "/hostname")
    expect(
        hostname.startswith("probe-"),
        f"NodePort {port} on {node.name} reached the wrong backend",
        tried=f"GET :{port}/hostname",
        got=hostname,
    )


@check(
    "PROXY-OUTSIDE-SOURCE",
    "externalTrafficPolicy: Local preserves the client's source IP",
    component="kube-proxy",
    on=with_direct_access(per_family(cluster)),
    uses=["probes", "node-ports"],
)
def test_source(node: NodeView, family: str, cluster: Cluster) -> None:
    port = cluster.service("peer-nodes")["ports"][0]["nodePort"]
    body, expected = get_with_retry(node.address_for(family), port, "/clientip")
    actual = body.rpartition(":")[0].strip("[]")
    expect(
        actual == expected,
        f"the source IP of this host ({expected}) was translated to {actual} on {node.name}",
        tried=f"GET :{port}/clientip",
        got=body,
    )
