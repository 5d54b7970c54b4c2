"""Faults that affect only IPv6 in a dual-stack lab, and IPv4 traffic in an IPv6-only lab."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step, expect_on_nodes, expect_on_paths
from tests.helpers.e2e.breaks.mutations import CLEANUP, mutation, replace_field
from tests.helpers.e2e.breaks.network import NO_RESPONSE, PROXY_CHECKS

_ENV = "/run/flannel/subnet.env"
_NODE_PORT = "fib daddr type local tcp dport 30000-32767 drop"
_OTHER_NODE = "iifname flannel-v6.1 oifname cni0"

NETWORK = Batch(
    "ipv6 network",
    (
        Fault(
            "IPv6 pod traffic is masqueraded",
            (
                Step(
                    "m1",
                    "FAMILY=ip6 drop 'postrouting: ip6 saddr '$PODS6' oif flannel-v6.1 masquerade'",
                    "pass",
                ),
            ),
            expect_on_paths("CNI-SOURCE", "source IP of pod .* was translated", "m1>w1:ipv6"),
        ),
        Fault(
            "IPv6 pod traffic between nodes is blocked",
            (
                Step(
                    "m1",
                    f"FAMILY=ip6 drop 'forward: {_OTHER_NODE} tcp dport 8080 drop' "
                    f"'forward: {_OTHER_NODE} udp dport 8081 drop'",
                    "pass",
                ),
            ),
            {
                "CNI-TCP[w1>m1:ipv6]": "no response over http|request timed out",
                "CNI-UDP[w1>m1:ipv6]": "no response over udp|request timed out",
                "CNI-FULL-SIZE[w1>m1:ipv6]": "no response over udp|request timed out",
                "CNI-SOURCE[w1>m1:ipv6]": "no response over http|request timed out",
                "CNI-NODE[w1:ipv6]": "pod probe-m1, from w1, did not return 200",
            },
        ),
        Fault(
            "IPv6 pod traffic within a node is blocked",
            (Step("w1", "FAMILY=ip6 drop 'forward: iifname cni0 oifname cni0 drop'", "pass"),),
            {"CNI-SAME-NODE[w1:ipv6]": "no response .*probe-w1|request timed out"},
        ),
        Fault(
            "eth0's MTU does not match flannel's",
            (Step("w1", "ip link set eth0 mtu 1600", "ip link set eth0 mtu 1500"),),
            {
                "CNI-FLANNEL-VXLAN[w1]": "flannel.1 on w1 has MTU 1430; eth0 has 1600 and .* 70",
                "CNI-FLANNEL-VXLAN[w1:ipv6]": "flannel-v6.1 on w1 has MTU 1430; eth0 has 1600",
            },
        ),
        Fault(
            "flanneld uses the wrong IPv6 network",
            (
                Step(
                    "m1",
                    f"edit {_ENV} 's|IPV6_NETWORK=.*|IPV6_NETWORK=fd99::/56|'",
                    f"back {_ENV}",
                ),
            ),
            {"CNI-FLANNEL-CIDR[m1:ipv6]": "flanneld on m1 uses .* of fd99::/56, not"},
        ),
        Fault(
            "IPv6 Service traffic is dropped on one node",
            (
                Step(
                    "w1",
                    "FAMILY=ip6 PRIORITY=-150 drop "
                    '"prerouting: ip6 daddr $SERVICES6 drop" "output: ip6 daddr $SERVICES6 drop" '
                    f'"prerouting: {_NODE_PORT}" "output: {_NODE_PORT}"',
                    "pass",
                ),
            ),
            {f"PROXY-{part}[w1:ipv6]": NO_RESPONSE for part in PROXY_CHECKS},
        ),
    ),
    only=("CNI", "PROXY"),
)

SERVICES = Batch(
    "ipv6 services",
    (
        CLEANUP,
        *(
            mutation(
                f"a single-stack Service: {name}",
                "/services",
                (replace_field("/spec/ipFamilyPolicy", "SingleStack"),),
                expects,
            )
            for name, expects in (
                (
                    "families-preferred",
                    {"OBJECTS-FAMILIES": "preferred has IP families ipv4, expected ipv4, ipv6"},
                ),
                (
                    "probe",
                    expect_on_nodes("DNS-SERVICE", "has no ipv6 address", ("m1:ipv6", "w1:ipv6")),
                ),
                ("pods", expect_on_nodes("DNS-POD", "resolves in pod", ("m1:ipv6", "w1:ipv6"))),
            )
        ),
    ),
    only=("OBJECTS-FAMILIES", "DNS-SERVICE", "DNS-POD"),
)

# A separate batch, because the bridge plugin re-enables forwarding for each new pod.
KERNEL = Batch(
    "ipv6 sysctls",
    (
        Fault(
            "IPv6 forwarding and bridge filtering are disabled",
            (
                Step(
                    "w1",
                    "sysctl -qw net.ipv6.conf.all.forwarding=0\n"
                    "sysctl -qw net.bridge.bridge-nf-call-ip6tables=0",
                    "sysctl -qw net.ipv6.conf.all.forwarding=1\n"
                    "sysctl -qw net.bridge.bridge-nf-call-ip6tables=1",
                ),
            ),
            {
                "HOST-FORWARDING[w1]": "net.ipv6.conf.all.forwarding is 0, not 1",
                "HOST-BRIDGE[w1]": "bridge-nf-call-ip6tables is 0, not 1",
            },
        ),
    ),
    only=("HOST-FORWARDING", "HOST-BRIDGE"),
)

_OPEN_IPV4_CONNECTION = (
    "import socket, time; s = socket.create_server(('127.0.0.1', 4444)); "
    "c = socket.create_connection(('127.0.0.1', 4444)); time.sleep(600)"
)
ONLY_IPV6 = Batch(
    "IPv4 in an IPv6 lab",
    (
        Fault(
            "a process has an IPv4 connection",
            (
                Step(
                    "m1",
                    "systemd-run --quiet --unit=labtool-foreign "
                    f'python3 -c "{_OPEN_IPV4_CONNECTION}"',
                    "systemctl stop labtool-foreign",
                    wait="soon 10 'ss -Hnt4 | grep -q :4444'",
                ),
            ),
            {"HOST-IPV6[m1]": "m1 has IPv4 connections"},
        ),
    ),
    only=("HOST", "PORTS-KNOWN"),
)
