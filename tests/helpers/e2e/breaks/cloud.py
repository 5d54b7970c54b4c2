"""Faults for the cloud-controller and dashboard add-ons."""

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_TAINT = "node.cloudprovider.kubernetes.io/uninitialized"
_RESUME = "pkill -CONT -x cloud-controlle"

CONTROLLER = Batch(
    "cloud-controller",
    (
        Fault(
            "the controller hangs while w1 is uninitialized",
            (
                Step(
                    "m1",
                    f"pkill -STOP -x cloud-controlle; kc taint node w1 {_TAINT}=true:NoSchedule",
                    _RESUME,
                    healed="timeout $((120 * PACE)) sh -c 'while kubectl get node w1 -o yaml "
                    f"--kubeconfig /etc/kubernetes/admin.conf | grep -q {_TAINT}; "
                    "do sleep 1; done'",
                ),
            ),
            {"CCM-LEADER": "is renewed", "CCM-NODE[w1]": f"has the {_TAINT} taint"},
        ),
    ),
    only=("CCM",),
)
DASHBOARD = Batch(
    "dashboard",
    (
        Fault(
            "the Service is deleted",
            (Step("m1", "kc -n kube-system delete service headlamp", REAPPLY),),
            {"DASHBOARD-PAGE": "did not return the start page"},
        ),
    ),
    only=("DASHBOARD",),
)
