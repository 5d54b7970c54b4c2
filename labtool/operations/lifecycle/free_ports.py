"""Chooses a free host port for each entry of lab.yaml's `ports` whose host port is 0."""

from __future__ import annotations

from labtool.model.spec.host_access import PublishedPort
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.state import lab
from labtool.provision.providers import host_ports


def assign(spec: LabSpec) -> LabSpec:
    """Replace each host port 0. An existing lab keeps the ports that were chosen for it."""
    if all(port.host_port for port in spec.ports):
        return spec
    stored = next((t.spec.get("ports", ()) for t in lab.known() if t.name == spec.lab_name), ())
    unmatched = [
        port for port in map(PublishedPort.model_validate, stored) if port not in spec.ports
    ]
    ports = []
    taken = {spec.api_port, *(port.host_port for port in spec.ports)}
    for port in spec.ports:
        previous = next(
            (p for p in unmatched if p.model_copy(update={"host_port": 0}) == port), None
        )
        if previous:
            unmatched.remove(previous)
        number = port.host_port or (previous.host_port if previous else host_ports.choose(taken))
        taken.add(number)
        ports.append(port.model_copy(update={"host_port": number}))
    return spec.model_copy(update={"ports": tuple(ports)})
