"""Has pods ask the name servers that this machine asks now: those of another network, of a VPN.

Machines in containers ask the engine's own resolver, which follows by itself. Pods can't, so that
they are told of the servers behind it (templates/kubelet/etc/kubernetes/resolv.conf.j2).
"""

from __future__ import annotations

from dataclasses import replace

from labtool.ansible import inventory
from labtool.ansible.playbook import Playbook
from labtool.console import Console
from labtool.host import host_facts
from labtool.plan.topology import Topology
from labtool.state import lab, operations


def present(topology: Topology) -> tuple[str, ...]:
    """The name servers that a lab should know; what it knows where this machine has none now."""
    if topology.over_ssh:
        return topology.nameservers
    found = host_facts.pod_nameservers(host_facts.nameservers(), topology.gateway)
    return found or topology.nameservers


def follow(topology: Topology, console: Console) -> int:
    """Bring a lab that serves to the present name servers; return how many things that changed."""
    servers = present(topology)
    # Half of a lab that is being upgraded is of another release; the next command does it.
    if servers == topology.nameservers or operations.unfinished(topology.name):
        return 0
    from labtool.kube import restart_workloads  # noqa: PLC0415 - the Kubernetes client, only here

    then = replace(topology, nameservers=servers)
    with console.step(f"Update DNS servers: {', '.join(servers)}") as step:
        state = lab.state(topology)
        inventory.write(then, state)
        # What people changed on their nodes is none of this.
        outcome = Playbook("resolvers", state).start(keep_changed=True).follow(step.update)
        # A pod has those that its node had when it began.
        if not topology.blank:
            restart_workloads.restart(then, step.update, only=("coredns",))
        lab.save(then)
        step.update("")
    return len(outcome.changed)
