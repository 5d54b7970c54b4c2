"""Clues from a node's host name, disks and listening ports."""

from __future__ import annotations

import re
from collections.abc import Iterator
from http import HTTPStatus

from labtool.diagnosis import commands
from labtool.diagnosis.root_cause.clues.node_view import NodeView
from labtool.diagnosis.root_cause.model import API, ETCD, KUBELET, NODE, Clue, Weight
from labtool.diagnosis.root_cause.observation import Instance
from labtool.diagnosis.root_cause.parts import pod_pattern
from labtool.model import Json
from labtool.model.plan.components import Bind, Component
from labtool.model.plan.runtimes import KNOWN
from labtool.model.spec.networks import is_loopback

_MIN_FREE_BYTES = 1 << 20
# The components that write to each directory.
_WRITERS = {"/var/lib/etcd": ETCD, "/var/lib/kubelet": KUBELET}


def clues(view: NodeView) -> Iterator[Clue]:
    """Yield the clues about the node itself."""
    yield from _host_name(view)
    yield from _disks(view)
    yield from _ports(view)
    yield from _anonymous_requests(view)
    for error in view.facts.errors:
        what = f"some facts about {view.name} are unknown, because a probe failed: {error}"
        command = commands.further_checks(view.topology)
        yield Clue(Weight.CHANGE, what, (), view.name, command, loaded=False)


def _host_name(view: NodeView) -> Iterator[Clue]:
    actual, expected = view.facts.hostname, view.node.effective_hostname
    if actual and actual.lower() != expected.lower() and KUBELET in view.components:
        what = f"the host name of {view.name} was changed to {actual}"
        if view.flags(KUBELET).get("hostname-override"):
            yield view.clue(Weight.CHANGE, what, [NODE], "hostname")
        else:
            what += f", but its kubelet has the credentials of Node {view.name}"
            fix = view.shell(f"hostname {expected}") + "; then restart the kubelet"
            yield view.clue(
                Weight.DEFECT, what, [NODE, *view.components], "hostname", terms=(actual,), fix=fix
            )


def _disks(view: NodeView) -> Iterator[Clue]:
    runtime = view.topology.runtime(view.name)
    writers = _WRITERS | {runtime.data: runtime.unit}
    unused = {other.data for other in KNOWN.values()} - {runtime.data}
    for path, disk in (item for item in view.facts.disks.items() if item[0] not in unused):
        problems = (
            ("is read-only", disk["read_only"] and (path != "/" or view.topology.is_lab)),
            ("is full", disk["free_bytes"] < _MIN_FREE_BYTES),
            ("has no free inodes", disk["free_inodes"] == 0),
        )
        if problem := next((text for text, applies in problems if applies), ""):
            affects = [writers[path]] if path in writers else list(view.components)
            what = f"the file system of {path} on {view.name} {problem}"
            terms = ("no space left", "read-only file system", "DiskPressure")
            yield view.clue(
                Weight.DEFECT,
                what,
                [*affects, NODE],
                f"df -h {path}",
                terms=terms,
                outlook="writes fail",
            )


def _ports(view: NodeView) -> Iterator[Clue]:
    for name, component in view.components.items():
        for port in component.ports:
            number = (port.protocol, port.number)
            listeners = [s for s in view.facts.listeners if (s["protocol"], s["port"]) == number]
            own = [s for s in listeners if _listens_for(view, component, s)]
            command, where = (
                f"ss -lntup sport = :{port.number}",
                f"port {port.number} on {view.name}",
            )
            if listeners and not own and not port.in_kernel:
                other = listeners[0]
                what = f"{other['process']} (PID {other['pid']}) uses {where}, which {name} needs"
                terms = ("already in use", other["process"])
                yield view.clue(Weight.FAULT, what, [name], command, terms=terms, down=True)
            exposed = [s["address"] for s in own if not is_loopback(s["address"])]
            if (
                exposed
                and port.bind is Bind.LOOPBACK
                and not port.addresses
                and view.topology.is_lab
            ):
                address = exposed[0].replace("*", "all addresses")
                what = f"{name} listens on {address}, so other hosts and pods can reach {where}"
                yield view.clue(Weight.CHANGE, what, [], command)


def _listens_for(view: NodeView, component: Component, listener: Json) -> bool:
    """Return whether a socket is a component's own. Its process's name depends on its version."""
    if listener["process"] == component.process:
        return True
    pods = pod_pattern(component, view.node)
    if not pods:
        return False
    if listener.get("pod") is None:  # unknown, which is no evidence against a healthy component
        health = view.facts.components.get(component.name, Instance()).health
        return bool(health and health["status"] == HTTPStatus.OK)
    return bool(re.fullmatch(pods, listener["pod"].replace("/", "_")))


def _anonymous_requests(view: NodeView) -> Iterator[Clue]:
    if view.flags(API).get("anonymous-auth") == "false" and view.topology.is_lab:
        what = (
            f"{API} on {view.name} rejects anonymous requests, so health checks need credentials "
            "or TCP, and `kubeadm join` needs --discovery-file"
        )
        yield view.clue(Weight.CHANGE, what, [], f"pgrep -a {API}")
