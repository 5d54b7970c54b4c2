"""Checks kube-vip's election. The suite's `virtual_address` area checks the address itself."""

from __future__ import annotations

from labtool.model.plan.addons import KUBE_VIP_LEASE
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.model import expect
from labtool.verify.node.node_view import Lab

_LEASE = f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{KUBE_VIP_LEASE}"


@check("LB-LEASE", "the leader of kube-vip's election has the virtual IP", component="kube-vip")
def test_lease(lab: Lab, api: CheckApi) -> None:
    leader = api.get(_LEASE).get("spec", {}).get("holderIdentity") or "nobody"
    show = f"ip address show to {lab.topology.virtual_address}"
    expect(
        leader in lab.nodes and lab.nodes[leader].host.check_output(show),
        f"Lease {KUBE_VIP_LEASE} is held by {leader}, which lacks the virtual IP",
        tried=f"GET {_LEASE}",
    )
