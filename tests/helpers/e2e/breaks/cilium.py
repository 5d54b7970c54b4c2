"""Faults for labs with Cilium."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_PATCH_NODE = "kc patch ciliumnodes.cilium.io w1 --type json -p"
_PATCH_ROLE = "kc patch clusterrole cilium --type json -p"
_W1S_AGENT = "-l k8s-app=cilium --field-selector spec.nodeName=w1"


def _set_node_address(value: str) -> str:
    """Return a command that replaces w1's first address, which its kubelet registered."""
    at = '"op":"replace","path":"/spec/addresses/0/ip"'
    return f"""{_PATCH_NODE} '[{{{at},"value":"'{value}'"}}]'"""


def _set_agent_resource(kind: str) -> str:
    """Return a command that replaces the first resource type that agents may write."""
    return (
        f"""{_PATCH_ROLE} '[{{"op":"replace","path":"/rules/5/resources/0","value":"{kind}"}}]'"""
    )


def _set_operator_resource(kind: str) -> str:
    """Return a command that replaces the resource type that operators use for leader election."""
    patch = f'[{{"op":"replace","path":"/rules/7/resources/0","value":"{kind}"}}]'
    return f"kc patch clusterrole cilium-operator --type json -p '{patch}'"


def _set_mtu(value: str) -> str:
    """Return commands that set the MTU and restart w1's agent, which reads it only at startup."""
    patch = f"""{{"data":{{"mtu":{value}}}}}"""
    return (
        f"kc -n kube-system patch configmap cilium-config -p '{patch}'\n"
        f"kc -n kube-system delete pod {_W1S_AGENT} --timeout=60s"
    )


_AGENT_READY = f"soon 90 'kc -n kube-system wait pod {_W1S_AGENT} --for=condition=Ready'"

AGENTS = Batch(
    "cilium",
    (
        Fault(
            "the agent's health port is blocked",
            (
                Step(
                    "m1",
                    "drop 'input: tcp dport 9879 reject with tcp reset'",
                    "pass",
                    healed="soon 60 'curl -sf http://127.0.0.1:9879/healthz'",
                ),
            ),
            {"CNI-CILIUM-READY[m1]": "the Cilium agent on m1 did not return 200"},
        ),
        Fault(
            "the VXLAN interface is down",
            (
                # The agent brings the interface up again whenever it reloads its eBPF programs.
                Step(
                    "m1",
                    "systemd-run -q --unit=down sh -c "
                    "'while :; do ip link set cilium_vxlan down; sleep 0.5; done'",
                    "systemctl stop down; ip link set cilium_vxlan up",
                ),
            ),
            {"CNI-CILIUM-VXLAN[m1]": "cilium_vxlan on m1 is down"},
            also=("CNI-CILIUM-POD-MTU",),
            why="the API server on m1 cannot reach pods on other nodes",
        ),
        Fault(
            "agents cannot write CiliumEndpoints",
            (Step("m1", _set_agent_resource("nothing"), _set_agent_resource("ciliumendpoints")),),
            {"CNI-CILIUM-POD-ADDRESS[m1]": r"CiliumEndpoint of pod \S+ \(\S+\) lists no address"},
            also=("CNI-CILIUM-POD-ADDRESS",),
            why="the agents on other nodes lose the permission too",
        ),
        Fault(
            "the operator cannot acquire its Lease",
            (
                Step(
                    "m1",
                    # Stopping the operator is not enough, because the kubelet restarts it.
                    _set_operator_resource("nothing"),
                    _set_operator_resource("leases"),
                    wait="sleep $((16 * PACE))",
                    healed="soon 90 'fresh cilium-operator-resource-lock nobody'",
                ),
            ),
            {"CNI-CILIUM-OPERATOR": "cilium-operator-resource-lock has no leader"},
        ),
    ),
    only=("CNI-CILIUM",),
)
# A separate batch: the node's pods become unreachable, and a restarted agent restores the address.
ADDRESS = Batch(
    "cilium address",
    (
        Fault(
            "Cilium has the wrong node address",
            (Step("m1", _set_node_address("192.0.2.7"), _set_node_address("$W1")),),
            {"CNI-CILIUM-NODE-ADDRESS[w1]": r"address for w1 is 192\.0\.2\.7, not"},
        ),
    ),
    only=("V-CNI-CILIUM-NODE-ADDRESS",),
)
# A separate batch: other faults make kubelets restart the agents, which would then read this MTU
# too.
MTU = Batch(
    "cilium mtu",
    (
        Fault(
            "the pod MTU exceeds the tunnel's MTU",
            (
                Step(
                    "m1",
                    _set_mtu('"1600"'),
                    _set_mtu("null"),
                    wait=_AGENT_READY,
                    healed=_AGENT_READY,
                ),
            ),
            {
                "CNI-CILIUM-POD-MTU[w1]": (
                    r"a pod on w1 has route MTU \[1550\], expected at most 1450"
                )
            },
        ),
    ),
    only=("V-CNI-CILIUM-POD-MTU",),
)
