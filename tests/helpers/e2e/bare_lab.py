"""Node containers on which no role has run, for tests that need no cluster.

python tests/helpers/e2e/bare_lab.py NAME IMAGE     creates the container NAME-m1
"""

from __future__ import annotations

import sys

from labtool.model.plan import planning
from labtool.model.spec import lab_yaml
from labtool.model.state import lab
from labtool.provision.host import host_facts
from labtool.provision.providers.docker import DockerProvider

BOOTED = "timeout 60 sh -c 'until [ -S /run/dbus/system_bus_socket ]; do sleep 0.1; done'"


def create(name, image, **settings):
    provider = DockerProvider()
    spec = lab_yaml.build({"topology": "1-node", "name": name, **settings})
    with lab.planning_lock():
        used, port = provider.used_subnets(), host_facts.free_port()
        topology = planning.plan(spec, host_facts.gather(), used_subnets=used, api_port=port)
        provider.reserve(topology)
    provider.create_containers(topology, {node.name: image for node in topology.nodes})
    provider.start(topology, topology.nodes)
    return topology


if __name__ == "__main__":
    create(*sys.argv[1:])
