"""Calico: VXLAN, routes or BGP between nodes, and NetworkPolicies (https://docs.tigera.io/calico).

`checks` names the module that verifies it. `leftovers` lists what a node reset must clean up,
`devices` the tunnel interfaces, and `headers` the bytes of encapsulation. `domains` holds the
suffixes of its Node annotations and labels. In a component, `where` is its workload as
namespace/kind/name and `calls` lists the components that it connects to.
"""

from __future__ import annotations

from labtool.model.plan.cni.pod_network import (
    VXLAN_HEADERS,
    Crds,
    Datastore,
    PodNetwork,
    RequiredBinary,
)
from labtool.model.plan.component_types import Bind, Port, workload
from labtool.model.spec.cni_names import CniName
from labtool.model.spec.networks import IPV4, IPV6, families
from labtool.model.spec.stored_spec import StoredSpec

_NODE = "kube-system/daemonset/calico-node"
_KUBECONFIG = "/etc/cni/net.d/calico-kubeconfig"
# calico-node runs one BIRD process for each IP family. Only those of the lab's families listen.
BGP_DAEMONS = {IPV4: "bird", IPV6: "bird6"}


def _uses_bgp(spec: StoredSpec) -> bool:
    return spec.calico.routing == "bgp"


def _unused_components(spec: StoredSpec) -> frozenset[str]:
    """Return the components that the routing mode and the IP families do not use."""
    if not _uses_bgp(spec):
        return frozenset(BGP_DAEMONS.values())
    used = families(spec.network.pods)
    return frozenset({"vxlan.calico", *(BGP_DAEMONS[f] for f in BGP_DAEMONS if f not in used)})


def _required_binaries(spec: StoredSpec) -> tuple[RequiredBinary, ...]:
    bird = RequiredBinary(
        "calico-node", "bird", "provides BGP", "set calico.routing: vxlan, which does not need it"
    )
    return (bird,) if _uses_bgp(spec) else ()


CALICO = PodNetwork(
    name=CniName.CALICO.value,
    checks="calico",
    policy_kind="globalnetworkpolicies",
    has_own_state=True,
    # Calico 3.33 has one binary for all components. Outside their pods, that is the CNI plugin.
    renamed_processes={"calico-node": "calico", "calico-kube-controllers": "calico"},
    datastore=Datastore(
        api_version="crd.projectcalico.org/v1",
        plurals=(
            *("ippools", "ipreservations", "felixconfigurations"),
            *("bgpconfigurations", "bgppeers", "globalnetworkpolicies", "hostendpoints"),
        ),
        defaults=r"(FelixConfiguration/default|IPPool/default-[\w-]*pool[\w-]*|.*-auto-hep)/.*"
        r"|BGPConfiguration/default/((logSeverityScreen|serviceLoadBalancerAggregation)=.*"
        r"|asNumber=64512|listenPort=179|nodeToNodeMeshEnabled=true|\w+=\[\])",
        address="projectcalico.org/IPv4Address",
        address_setting="IP_AUTODETECTION_METHOD",
        kubeconfig=_KUBECONFIG,
    ),
    components=(
        workload(
            name="calico-node",
            process="calico-node",
            where=_NODE,
            ports=(Port(9099, "health", Bind.LOOPBACK, tls=False),),
            calls=("kube-apiserver",),
            health="http://{loopback}:9099/readiness",
        ),
        workload(
            name="vxlan.calico",
            process="",
            where=_NODE,
            ports=(Port(4789, "VXLAN", Bind.ANY, protocol="udp", tls=False, in_kernel=True),),
            calls=("vxlan.calico",),
        ),
        *(
            workload(
                name=daemon,
                process=daemon,
                where=_NODE,
                ports=(Port(179, "BGP", Bind.ANY, tls=False, family=family),),
                calls=(daemon,),
            )
            for family, daemon in BGP_DAEMONS.items()
        ),
        workload(
            name="calico-kube-controllers",
            process="kube-controller",
            where="kube-system/deployment/calico-kube-controllers",
            calls=("kube-apiserver",),
        ),
    ),
    unused_components=_unused_components,
    devices={IPV4: "vxlan.calico", IPV6: "vxlan-v6.calico"},
    headers=VXLAN_HEADERS,
    leftovers={
        "folders": ("/run/calico", "/var/lib/calico", "/var/log/calico"),
        "shared": ("/etc/calico",),
        "files": (
            "/etc/cni/net.d/10-calico.conflist",
            "/etc/cni/net.d/10-calico.waiting",
            _KUBECONFIG,
            "/opt/cni/bin/calico",
            "/opt/cni/bin/calico-ipam",
        ),
        "interfaces": ("cali*",),
        "chains": ("cali-",),
        "tables": ("calico", "calico-arp"),
        "sets": ("cali",),
    },
    domains=("projectcalico.org",),
    # Additional VmRSS of its two processes per node, compared with Flannel and its policy agent.
    memory_mib=100,
    registry="quay.io/calico/",
    images={
        "calico-node": "node",
        "calico-cni": "cni",
        "calico-kube-controllers": "kube-controllers",
    },
    tools={"calicoctl": "ctl"},
    log_directories=("calico",),
    required_binaries=_required_binaries,
    crds=Crds(
        "raw.githubusercontent.com/projectcalico/calico/v3.32.1/manifests/crds.yaml",
        "ec6d7ac63999ff5df68aa02dcb37063496306de16df04f5f26a4588819e707ec",
    ),
)
