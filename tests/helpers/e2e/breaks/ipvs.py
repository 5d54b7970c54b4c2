"""Faults in the IPVS virtual servers. kube-proxy is frozen, or it would repair them."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_FREEZE = Step("m1", "pkill -STOP -x kube-proxy", "pkill -CONT -x kube-proxy")

BATCH = Batch(
    "IPVS",
    (
        Fault(
            "a virtual server has another scheduler",
            (_FREEZE, Step("m1", "ipvsadm -E -u 10.96.0.10:53 -s lc")),
            {"PROXY-IPVS-SCHEDULER[m1]": "UDP 10.96.0.10:53 on m1 uses scheduler lc, not rr"},
        ),
        Fault(
            "a virtual server lost its real server",
            (_FREEZE, Step("m1", "ipvsadm -d -t 10.96.0.1:443 -r $ADDRESS:6443")),
            {"PROXY-IPVS-SERVERS[m1]": "Service default/kubernetes lacks the ready endpoint"},
        ),
    ),
    only=("PROXY-IPVS-SCHEDULER", "PROXY-IPVS-SERVERS"),
)
