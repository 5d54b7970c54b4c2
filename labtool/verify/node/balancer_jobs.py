"""The requests and commands that `labtool verify` runs on a load balancer node.

They inspect HAProxy and keepalived. Each is a job: a dict that the probe script (probe.py) runs on
the node. Checks read the results by key.
"""

from __future__ import annotations

from labtool.clients.nodes.probe_job import Jobs, command, web
from labtool.model.plan.components import STATS_PORT
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import in_url

HAPROXY = "/etc/haproxy/haproxy.cfg"
KEEPALIVED = "/etc/keepalived/keepalived.conf"
# The command with which keepalived checks haproxy's health, and the user that runs it.
TRACK_SCRIPT = f"/usr/bin/curl -sf -m 2 -o /dev/null http://127.0.0.1:{STATS_PORT}/healthz"
TRACK_SCRIPT_USER = "haproxy"


def frontend_port(topology: Topology) -> str:
    """Return the port on which HAProxy accepts API requests."""
    return topology.endpoint.rpartition(":")[2]


def balancer_jobs(topology: Topology) -> Jobs:
    """Return the probe jobs for a load balancer."""
    loopback = in_url(topology.loopback)
    stats = web(f"http://{loopback}:{STATS_PORT}/stats;csv", limit=100_000)
    front = web(
        f"https://{loopback}:{frontend_port(topology)}/livez", times=3 * len(topology.masters)
    )
    return {
        # Read the statistics before and after some API requests, to see which backends got them.
        "spread": {"kind": "steps", "steps": [stats, front, stats]},
        **(_keepalived_jobs() if topology.virtual_address else {}),
    }


def _keepalived_jobs() -> Jobs:
    """Return the extra jobs for two load balancers that share a virtual IP."""
    return {
        "addresses": command("ip", "-j", "-4", "address", "show", "scope", "global"),
        # The holder of the virtual IP captures the packets it sends, the backup those it receives.
        # IP protocol 112 is VRRP.
        "advertisements": command("timeout", "5", "tcpdump", "-nn", "-c", "4", "ip proto 112"),
        "tracked": command("runuser", "-u", TRACK_SCRIPT_USER, "--", *TRACK_SCRIPT.split()),
    }
