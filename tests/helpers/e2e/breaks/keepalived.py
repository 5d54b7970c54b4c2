"""Faults for a pair of load balancers: keepalived, the virtual IP and VRRP."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_CONFIG = "/etc/keepalived/keepalived.conf"
_HAS_VIRTUAL_IP = "ip -4 address show dev eth0 | grep -q $VIRTUAL/32"
_BLOCK_VRRP = "drop 'input: ip protocol vrrp drop'"

BATCH = Batch(
    "two load balancers",
    (
        Fault(
            "VRRP is blocked, so both hold the virtual IP",
            (
                Step("lb1", _BLOCK_VRRP, "pass", wait=f"soon 10 '{_HAS_VIRTUAL_IP}'"),
                # lb1 has the higher priority, so lb2 releases the address once the fault is
                # reverted.
                Step(
                    "lb2",
                    _BLOCK_VRRP,
                    "pass",
                    f"soon 10 '{_HAS_VIRTUAL_IP}'",
                    f"soon 10 '! {_HAS_VIRTUAL_IP}'",
                ),
            ),
            {
                "LB-ADDRESS": (
                    "exactly one load balancer must have the virtual IP .*, found lb1 and lb2"
                ),
                "LB-VRRP[lb1]": "lb1 sees unexpected VRRP advertisements",
                "LB-VRRP[lb2]": "lb2 sees unexpected VRRP advertisements",
            },
        ),
        Fault(
            "the unit is disabled",
            (Step("lb2", "systemctl disable -q keepalived", "systemctl enable -q keepalived"),),
            {"LB-KEEPALIVED[lb2]": "keepalived.service on lb2 is disabled, not enabled"},
        ),
        Fault(
            "the tracking script runs as root",
            (
                Step(
                    "lb1", f"edit {_CONFIG} 's/script_user .*/script_user root/'", f"back {_CONFIG}"
                ),
            ),
            {
                "LB-TRACK[lb1]": (
                    "the keepalived configuration on lb1 is missing 'script_user haproxy'"
                )
            },
        ),
        Fault(
            "a node cannot reach the virtual IP",
            (Step("m2", 'drop "output: ip daddr $VIRTUAL reject"', "pass"),),
            {"LB-ENDPOINT[m2]": "the API at the virtual IP, from m2, did not return 200 for "},
        ),
    ),
    only=("LB",),
)
