"""Reads the settings of NodeLocal DNSCache from its DaemonSet and its Corefile.

Source: https://kubernetes.io/docs/tasks/administer-cluster/nodelocaldns/
"""

from __future__ import annotations

import re

from labtool.diagnosis.facts import corefile
from labtool.diagnosis.facts.model import KUBELET
from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology

# The names of its DaemonSet and ConfigMap in upstream's manifest, and with Kubespray.
NAMES = ("node-local-dns", "nodelocaldns")
_ADDRESS = r"[\da-fA-F.:]+"


def addresses(daemon_set: Json, text: str = "") -> tuple[str, ...]:
    """Return the addresses on which it serves each node, from its flags or else its Corefile."""
    pod = daemon_set.get("spec", {}).get("template", {}).get("spec", {})
    if pod and not pod.get("hostNetwork"):  # the CNI plugin redirects queries to it
        return ()
    words = (word for container in pod.get("containers", ()) for word in container.get("args", ()))
    flags = re.findall(r"-localip[= ](\S+)", " ".join(words))
    bound = (
        word for rule in corefile.plugins(corefile.parse(text), "bind") for word in rule.arguments
    )
    listed = ",".join(flags or bound).split(",")
    return (*dict.fromkeys(word for word in listed if re.fullmatch(_ADDRESS, word)),)


def address_on(topology: Topology, node: Node) -> str:
    """Return the cache's own address if a node's kubelet gives it to pods, or else ""."""
    given = re.findall(_ADDRESS, topology.flags(node, KUBELET).get("cluster-dns", ""))[:1]
    own = {*topology.spec.discovered.dns_cache_addresses} - {topology.dns_address}
    return "".join(own.intersection(given))


def upstreams(text: str, domain: str) -> list[str]:
    """Return the addresses to which a Corefile forwards the names of the cluster's domain."""
    servers = filter(None, [corefile.server_for(corefile.parse(text), f"svc.{domain}")])
    forwards = corefile.plugins(servers, "forward")
    return [s.rpartition(":")[0].strip("[]") for f in forwards for s in corefile.upstreams(f)]
