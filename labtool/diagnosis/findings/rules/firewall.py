"""Rules about a node's firewall. A rule is a cause only if it matches a request that failed."""

from __future__ import annotations

from collections.abc import Iterator

from labtool.diagnosis.facts import flows
from labtool.diagnosis.facts.flows import FORWARD, Passage
from labtool.diagnosis.facts.model import NETWORK
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model import Json
from labtool.node_scripts.network import covers


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield each rule or policy that drops packets."""
    plugin = view.topology.pod_network
    plugin_ports = [port.number for c in view.topology.cni.components for port in c.ports]
    for rule in view.facts.firewall:
        text, packets, ports = rule["rule"], rule["packets"], flows.PORTS.search(rule["rule"])
        blocked = blocked_passages(view, rule)
        has_plugin_port = ports and any(covers(ports[3], port) for port in plugin_ports)
        blocks_pods = plugin and (flows.hook_of(rule) == FORWARD or has_plugin_port)
        # The probes send no traffic between pods, but the checks of a lab do.
        is_suspect = blocked or (packets != 0 and (blocks_pods or view.topology.is_lab))
        affects = [NETWORK, plugin] if blocks_pods else [NETWORK]
        yield view.finding(
            "firewall-rule",
            Weight.CHANGE,
            f"a firewall rule on {view.name} drops packets: {text}",
            affects if is_suspect else [],
            rule["command"],
            actual=text,
            terms=tuple(sorted({f":{p.port}" for p in blocked if ports})),
            details=(f"It has dropped {packets} packets on {view.name}.",) if packets else (),
            active=bool(blocked),
            is_note=view.topology.is_lab or bool(packets and (is_suspect or ports)),
        )


def blocked_passages(view: NodeView, rule: Json) -> list[Passage]:
    """Return the packets of failed requests that a rule matches."""
    failed = flows.failed_passages(view.topology, view.observation).get(view.name, ())
    return [
        p for p in dict.fromkeys(failed) if flows.blocks(view.facts, view.node.address, rule, p)
    ]
