"""The two LoadBalancer Services with which `labtool verify` tests MetalLB.

One takes any address from the pool, and the other requests a specific one.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable

from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.verify.resources.objects import Manifests, app_service

SET = "outside"
# The names of the two Services.
ANY_ADDRESS, FIXED_ADDRESS = "outside", "outside-asking"
# The annotation with which a Service requests addresses from MetalLB (https://metallb.io/usage/).
_REQUESTED_IPS = "metallb.io/loadBalancerIPs"


def last_addresses(ranges: Iterable[str]) -> tuple[str, ...]:
    """Return a pool's last address in each family. A range is `first-last` or a CIDR."""
    by_family = {}
    for entry in ranges:
        if "-" in entry:
            last = ipaddress.ip_address(entry.rpartition("-")[2].strip())
        else:
            last = ipaddress.ip_network(entry)[-1]
        by_family[last.version] = str(last)
    return tuple(by_family.values())


def objects(topology: Topology) -> Manifests:
    """Return the Service that takes any address. Both select the per-node test server pods."""
    return [app_service(topology, ANY_ADDRESS, "probe", type="LoadBalancer")]


def requesting_service(topology: Topology, addresses: Iterable[str]) -> tuple[str, Json]:
    """Return the Service that requests these addresses."""
    path, body = app_service(topology, FIXED_ADDRESS, "probe", type="LoadBalancer")
    body["metadata"]["annotations"] = {_REQUESTED_IPS: ",".join(addresses)}
    return path, body
