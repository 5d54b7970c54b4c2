"""Faults for the load-balancer add-on (MetalLB)."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

# Traffic from the host arrives from the Docker bridge's address, which is the default gateway.
_HOST = "HOST=$(ip route show default | cut -d' ' -f3)"
_BLOCK_HOST_HTTP = f"""{_HOST}
PRIORITY=-150 drop "prerouting: ip saddr $HOST tcp dport 80 drop"
"""
# Speakers that lost contact do not look for each other again until they restart.
_RESTART_SPEAKERS = """
kc -n metallb-system rollout restart daemonset speaker
kc -n metallb-system rollout status daemonset speaker --timeout=$((90 * PACE))s
"""

BATCH = Batch(
    "load-balancer",
    (
        Fault(
            "the address pool lacks its last address",
            (
                Step(
                    "m1",
                    "range=$(kc -n metallb-system get ipaddresspool lab "
                    "-o 'jsonpath={.spec.addresses[0]}')\n"
                    "kc -n metallb-system patch ipaddresspool lab --type merge -p "
                    """'{"spec":{"addresses":["'"${range%4}3"'"]}}'""",
                    REAPPLY,
                ),
            ),
            {"METALLB-ADDRESS": "waiting until Service outside-asking gets an external IP"},
        ),
        Fault(
            "external traffic to Services is blocked",
            (Step("m1", _BLOCK_HOST_HTTP, "pass"), Step("w1", _BLOCK_HOST_HTTP, "pass")),
            {"METALLB-OUTSIDE": "this host gets a response from http://.*/hostname"},
        ),
        Fault(
            "the speakers are partitioned from each other",
            (
                Step(
                    "w1",
                    # Block both directions, because one is enough for the speakers to stay
                    # connected.
                    "drop 'input: meta l4proto { tcp, udp } th dport 7946 drop' "
                    "'output: meta l4proto { tcp, udp } th dport 7946 drop'",
                    "pass",
                    # Until then, each speaker still considers the other alive.
                    wait="sleep 20",
                ),
                Step("m1", "", healed=_RESTART_SPEAKERS),
            ),
            {"METALLB-ONE-NODE": "2 nodes announce"},
        ),
    ),
    only=("METALLB",),
)
