"""The API endpoints of the web UI's Cluster view, which shows a live diagram of the lab.

They return the diagram, the diagnosis and a component's description, manifest and log, and inject
faults into nodes or restore them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from functools import partial

from labtool import parallel
from labtool.diagnosis import logs
from labtool.diagnosis.diagram import explain
from labtool.diagnosis.diagram.diagram_svg import as_svg
from labtool.errors import ProviderError, UsageError
from labtool.model import Json
from labtool.model.plan.components import RunsAs
from labtool.model.state import operations
from labtool.operations.lifecycle import tmp_files
from labtool.provision.providers import guest_faults
from labtool.provision.providers.docker import DockerProvider
from labtool.provision.providers.guest_faults import GuestFault
from labtool.training.ui import dashboard
from labtool.training.ui.session import Parameters, UiSession


def snapshot(session: UiSession, parameters: Parameters) -> Json:
    """Wait for the next snapshot and its diagram. Return an empty object if nothing changes."""
    version, latest = session.live.newer_than(parameters["after"])
    return {"version": version, "svg": as_svg(latest), **asdict(latest)} if latest else {}


def diagnosis(session: UiSession, _: Parameters, *, force: bool = False) -> Json:
    """Return the latest diagnosis, and start the next one if it is due or `force` is set."""
    current = session.live.current()
    result = session.diagnoser.poll(current, force=force)
    # Without a snapshot, nothing shows that an earlier result still holds.
    return result if current else result | {"outdated": True}


def explanation(session: UiSession, parameters: Parameters) -> Json:
    """Return what `labtool explain` prints, except for what the page has in its snapshot."""
    topology = session.topology
    component = explain.find_component(parameters["component"], topology)
    certificates = explain.read_certificates(
        topology, session.provider, component, parameters["node"]
    )
    return asdict(explain.explain(component, parameters.language, certificates=tuple(certificates)))


def manifest(session: UiSession, parameters: Parameters) -> Json:
    """Return a component's file on its node, or its workload in the API."""
    component = explain.find_component(parameters["component"], session.topology)
    if component.runs_as in {RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT}:
        namespace, kind, name = component.where.split("/")
        workload = Parameters(resource=f"{kind}s", namespace=namespace, name=name)
        return dashboard.object_yaml(session, workload)
    return _output(session, parameters["node"], ["head", "-c", "1M", component.where])


def log(session: UiSession, parameters: Parameters) -> Json:
    """Return what `labtool logs` prints."""
    topology = session.topology
    node = topology.node(parameters["node"])
    command = logs.reader(
        topology, node, parameters["component"], dashboard.LOG_LINES, follow=False
    )
    return _output(session, node.name, command)


def _output(session: UiSession, node: str, command: list[str]) -> Json:
    topology = session.topology
    result = session.provider.execute(topology, topology.node(node), command)
    return {"text": result.require(f"failed to read from {node}", kind=ProviderError)}


def faults(session: UiSession, _: Parameters) -> Json:
    """Return the hardware faults that each VM can have and has now, by node name."""
    topology = session.topology
    active = parallel.each(guest_faults.active, topology.vm_nodes)
    return {
        node.name: {"offered": guest_faults.applicable(topology, node), "active": node_faults}
        for node, node_faults in zip(topology.vm_nodes, active, strict=True)
    }


def power(session: UiSession, parameters: Parameters) -> Json:
    """Inject a fault into a node, or restore the node."""
    topology, provider = session.topology, session.provider
    node = topology.node(parameters["node"])
    if not isinstance(provider, DockerProvider):
        raise UsageError("labtool cannot stop or start the hosts of an SSH lab")

    def stop() -> None:
        tmp_files.archive(topology, provider, [node])
        provider.kill(topology, [node])

    restore = guest_faults.restore if node in topology.vm_nodes else provider.start
    actions: dict[str, Callable[[], object]] = {
        "stop": stop,
        "pause": partial(provider.pause, topology, [node]),
        "restore": partial(restore, topology, [node]),
        "cut-power": partial(guest_faults.cut_power, topology, [node]),
        GuestFault.CLOCK_STEP: partial(guest_faults.step_clock, topology, node),
        GuestFault.SLOW_DISK: partial(guest_faults.slow_disk, topology, node),
        GuestFault.DISK_ERRORS: partial(guest_faults.fail_disk, topology, node),
    }
    action = actions[parameters.choice("action", actions)]
    with operations.lock(topology.name):
        session.live.alert()
        action()
    return {}
