"""Rules about a node's /etc/hosts, and its kubelet's and runtime's state and environment."""

from __future__ import annotations

import re
from collections.abc import Iterator
from urllib.parse import urlsplit

from labtool.diagnosis.facts import upstream_errors
from labtool.diagnosis.facts.corrections import Lines
from labtool.diagnosis.facts.model import ENDPOINT, KUBELET, Part
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView

_HOSTS = "/etc/hosts"
_CHECKPOINT = re.compile(r"/var/lib/kubelet/(\w+_state|device-plugins/kubelet_internal_checkpoint)")
_MISSING_SNAPSHOT = re.compile(
    r"failed to stat parent: stat ((/[\w/.-]+)/io\.containerd\.[\w.]+/snapshots)/\d+/fs: no such"
)
_DAMAGED = re.compile(r"corrupt|unexpected end|invalid character|available CPUs|machine state")


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the findings."""
    if KUBELET in view.facts.components:
        yield from _checkpoint(view)
        yield from _missing_drop_in(view)
        yield from _host_entries(view)
        yield from _inherited_proxy(view)
        yield from _deleted_snapshots(view)


def _deleted_snapshots(view: NodeView) -> Iterator[Finding]:
    api = view.observation.api
    error = ((api and api.sandbox_errors) or {}).get(view.name, "")
    if not (match := _MISSING_SNAPSHOT.search(error)):
        return
    root, snapshots = match[2], match[1]
    yield view.finding(
        "image-layers-missing",
        Weight.CHANGE,
        f"containerd on {view.name} lists image layers that are missing from {snapshots}",
        [view.runtime],
        f"ls {snapshots}",
        terms=("failed to stat parent",),
        is_state=True,
        file=root,
    )


def _inherited_proxy(view: NodeView) -> Iterator[Finding]:
    """Yield a proxy for the API. systemd can pass one on that no file of the kubelet names."""
    kubelet = view.facts.components[KUBELET]
    if not any("proxyconnect" in line for _, line in kubelet.log or ()):  # a cheap test first
        return
    errors = upstream_errors.recent(kubelet, view.facts.time)
    if not any(re.search(r'/apis?/\S+": proxyconnect', line) for line in errors):
        return
    yield view.finding(
        "kubelet-proxy-variable",
        Weight.CHANGE,
        f"the kubelet on {view.name} has HTTPS_PROXY set, and NO_PROXY lacks the API's address",
        [KUBELET],
        "systemctl show-environment",
        terms=("proxyconnect",),
        is_note=False,
        field="HTTPS_PROXY",
    )


def _checkpoint(view: NodeView) -> Iterator[Finding]:
    errors = " ".join(upstream_errors.crash(view.facts.components[KUBELET], view.facts.time))
    if (match := _CHECKPOINT.search(errors)) and _DAMAGED.search(errors):
        path = match[0]
        what = f"the checkpoint {path} on {view.name} is damaged or does not fit the node"
        yield view.finding(
            "checkpoint-damaged",
            Weight.DEFECT,
            what,
            [KUBELET],
            f"cat {path}",
            terms=(path,),
            file=path,
        )


def _drop_ins(view: NodeView) -> list[str]:
    return [path for path in view.facts.files or () if path.endswith("/10-kubeadm.conf")]


def _missing_drop_in(view: NodeView) -> Iterator[Finding]:
    is_configured = _drop_ins(view) or "kubeconfig" in view.flags(KUBELET)
    if is_configured or view.facts.drift or view.facts.files is None:
        return
    for path in sorted({path for peer in view.peers for path in _drop_ins(peer)})[:1]:
        what = f"{path} on {view.name} is missing, so the kubelet has no kubeconfig"
        yield view.finding(
            "file-missing", Weight.DEFECT, what, [KUBELET], "systemctl cat kubelet", file=path
        )


def _entry(view: NodeView, name: str) -> str:
    """Return the first line of /etc/hosts that has a name, or ""."""
    lines = (line.strip() for line in view.facts.text(_HOSTS).split("\n"))
    return next((line for line in lines if name in line.split()[1:]), "")


def _host_entries(view: NodeView) -> Iterator[Finding]:
    """Yield an entry for the control-plane endpoint that differs from that of the working nodes."""
    if not view.fails_to_connect(ENDPOINT):
        return
    name = urlsplit(f"//{view.topology.endpoint}").hostname or ""
    working = (p for p in view.peers if view.trusts(p) and not p.fails_to_connect(ENDPOINT))
    addresses = {entry.split()[0] for peer in working if (entry := _entry(peer, name))}
    line = _entry(view, name)
    if len(addresses) != 1 or not addresses.isdisjoint(line.split()):
        return
    (address,) = addresses
    if address.startswith("127."):
        return
    # The first entry wins, so a line with further names can stay.
    actual = (line,) if line.split()[1:] == [name] else ()
    what = f"{_HOSTS} on {view.name} does not map {name} to {address}, unlike on the other nodes"
    affects: list[str | Part] = [KUBELET, Part(ENDPOINT)]
    yield view.finding(
        "hosts-entry",
        Weight.DEFECT,
        what,
        affects,
        f"cat {_HOSTS}",
        terms=(name,),
        file=_HOSTS,
        field=name,
        actual=line,
        expected=address,
        correction=Lines(actual, (f"{address} {name}",)),
    )
