"""The load-balancer add-on: MetalLB assigns IPs to LoadBalancer Services (https://metallb.io).

`checks` names the module that verifies it. `used_by` holds the `kubectl get` arguments that list
the user's objects that depend on it. In a component, `check` is the prefix of its `labtool verify`
check IDs, `where` is its workload as namespace/kind/name, and `calls` lists the components that it
connects to.
"""

from __future__ import annotations

from typing import Final

from labtool.model.plan.addons.add_on import LIST_FORMAT, AddOn
from labtool.model.plan.component_types import CLUSTER, Bind, Component, Port, RunsAs
from labtool.model.spec.addon_names import AddOnName
from labtool.model.spec.networks import IPV6

VERSION: Final = "v0.16.2"
# MetalLB's user-facing kinds. Removing the add-on deletes these CRDs and all their objects.
_KINDS = (
    "ipaddresspools", "l2advertisements", "bgpadvertisements", "bgppeers", "bfdprofiles",
    "communities",
)  # fmt: skip

LOAD_BALANCER = AddOn(
    name=AddOnName.LOAD_BALANCER.value,
    description="MetalLB: external IP addresses for LoadBalancer Services",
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
                # ICMPv6 has no ports, so this is its IANA protocol number.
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
    # VmRSS in a two-node lab: 65 MiB per speaker and 57 MiB for the controller.
    memory_mib=187,
    example="labtool kubectl -- expose deployment web --port=80 --type=LoadBalancer",
    used_by=(
        ",".join(f"{kind}.metallb.io" for kind in _KINDS),
        "--all-namespaces",
        # Exclude the add-on's own objects.
        "--field-selector=metadata.name!=lab",
        *LIST_FORMAT,
    ),
)
