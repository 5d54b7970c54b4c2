"""MetalLB: addresses for Services of type LoadBalancer (https://metallb.io)."""

from __future__ import annotations

from typing import Final

from labtool.plan.addons.add_on import LISTED, AddOn
from labtool.plan.component_types import CLUSTER, Bind, Component, Port, RunsAs
from labtool.spec.networks import IPV6

VERSION: Final = "v0.16.2"
# What people write for it. The definitions of these kinds go with the add-on, and all objects too.
_KINDS = (
    "ipaddresspools", "l2advertisements", "bgpadvertisements", "bgppeers", "bfdprofiles",
    "communities",
)  # fmt: skip

LOAD_BALANCER = AddOn(
    name="load-balancer",
    about="MetalLB: external IP addresses for LoadBalancer Services",
    version=VERSION,
    components=(
        Component(
            name="metallb-controller",
            check="METALLB",
            roles=CLUSTER,
            runs_as=RunsAs.DEPLOYMENT,
            process="controller",
            where="metallb-system/deployment/controller",
            calls=("kube-apiserver",),
        ),
        Component(
            name="metallb-speaker",
            check="METALLB",
            roles=CLUSTER,
            runs_as=RunsAs.DAEMON_SET,
            process="speaker",
            where="metallb-system/daemonset/speaker",
            ports=(
                Port(7946, "speaker membership", Bind.NODE_ONLY, tls=False),
                Port(7946, "speaker membership", Bind.NODE_ONLY, protocol="udp", tls=False),
                Port(17472, "health", Bind.LOOPBACK_IPV4, tls=False),
                # IANA's number of the protocol itself, which has no ports.
                Port(
                    58,
                    "ICMPv6: neighbor discovery for Service IPs",
                    Bind.LINK_LOCAL,
                    protocol="raw",
                    tls=False,
                    family=IPV6,
                ),
            ),
            calls=("kube-apiserver", "metallb-speaker"),
            health="http://127.0.0.1:17472/readyz",
        ),
    ),
    images={
        "metallb-controller": f"quay.io/metallb/controller:{VERSION}",
        "metallb-speaker": f"quay.io/metallb/speaker:{VERSION}",
    },
    checks="metallb",
    # Of one master and one worker (VmRSS): 65 for each speaker, 57 for the controller.
    memory_mib=187,
    gives="labtool kubectl -- expose deployment web --port=80 --type=LoadBalancer",
    used_by=(
        ",".join(f"{kind}.metallb.io" for kind in _KINDS),
        "--all-namespaces",
        # The add-on's own.
        "--field-selector=metadata.name!=lab",
        *LISTED,
    ),
)
