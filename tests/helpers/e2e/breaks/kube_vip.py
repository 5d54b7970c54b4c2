"""Faults for the kube-vip add-on."""

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

# The leader would restore its address, so both instances are suspended.
_SWAP = """
pkill -STOP -x kube-vip
ip address del $VIRTUAL/32 dev eth0 2>/dev/null || ip address add $VIRTUAL/32 dev eth0
"""
_RESTART = "ip address del $VIRTUAL/32 dev eth0 || true; pkill -KILL -x kube-vip"
_SERVES = "soon 120 'kc get nodes'"

BATCH = Batch(
    "kube-vip",
    (
        Fault(
            "the standby has the virtual IP instead of the leader",
            tuple(Step(node, _SWAP, _RESTART, _SERVES, _SERVES) for node in ("m1", "m2")),
            {"LB-LEASE": "which lacks the virtual IP"},
        ),
    ),
    only=("LB-LEASE",),
)
