"""Services of type LoadBalancer: one that takes any address, and one that asks for the last."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable

from labtool.plan.topology import Topology
from labtool.verify.resources.objects import Json, Made, service

ANY, ASKING = "outside", "outside-asking"
# Where MetalLB reads which addresses a Service wants (https://metallb.io/usage/).
_WANTED = "metallb.io/loadBalancerIPs"


def last_addresses(ranges: Iterable[str]) -> tuple[str, ...]:
    """The last address of a pool, of each family; its ranges are first-last, or a network."""
    ends = (
        ipaddress.ip_address(one.rpartition("-")[2].strip())
        if "-" in one
        else ipaddress.ip_network(one)[-1]
        for one in ranges
    )
    return tuple({end.version: str(end) for end in ends}.values())


def objects(topology: Topology) -> Made:
    """The one that takes any address. It leads to the pods of the set `probes`, as the other."""
    return [_service(topology, ANY)]


def asking(topology: Topology, addresses: Iterable[str]) -> tuple[str, Json]:
    """The one that asks for these."""
    path, body = _service(topology, ASKING)
    body["metadata"]["annotations"] = {_WANTED: ",".join(addresses)}
    return path, body


def _service(topology: Topology, name: str) -> tuple[str, Json]:
    more = {"ipFamilyPolicy": "RequireDualStack"} if len(topology.families) > 1 else {}
    return service(name, {"app": "probe"}, type="LoadBalancer", **more)
