"""Faults for the monitoring add-on."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_KUBECTL = "kc -n monitoring"
_ROLLED_OUT = f"{_KUBECTL} rollout status deployment victoria-metrics --timeout=$((90 * PACE))s"
# Makes VictoriaMetrics listen on all interfaces and trust the wrong CA for etcd.
_MISCONFIGURE = (
    f"{_KUBECTL} get deployment victoria-metrics -o yaml |\n"
    "  sed 's/127.0.0.1:8428$/:8428/; s,pki/etcd/ca.crt,pki/ca.crt,' | kc replace -f -"
)

BATCH = Batch(
    "monitoring",
    (
        Fault(
            "VictoriaMetrics cannot read API server metrics",
            (Step("m1", "kc delete clusterrolebinding victoria-metrics", REAPPLY),),
            {"MONITORING-APISERVER[m1]": "waiting until VictoriaMetrics scrapes kube-api"},
        ),
        Fault(
            "VictoriaMetrics trusts the wrong CA and listens on all interfaces",
            (Step("m1", _MISCONFIGURE, REAPPLY, wait=_ROLLED_OUT, healed=_ROLLED_OUT),),
            {
                "MONITORING-ETCD[m1]": "waiting until VictoriaMetrics scrapes etcd on m1",
                "MONITORING-PAGE": "waiting until graph '.*' has data",
                "MONITORING-PRIVATE": "can reach VictoriaMetrics",
            },
        ),
    ),
    only=("MONITORING",),
)
