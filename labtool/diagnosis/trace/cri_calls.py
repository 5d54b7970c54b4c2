"""Finds a pod's CRI calls in the log of its container runtime."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from labtool.model.plan.runtimes import CONTAINERD, CRI_O

_METHODS = "RunPodSandbox|PullImage|CreateContainer|StartContainer"
# containerd logs one line when a call starts, and one when it "returns" or has "failed".
_CONTAINERD_LINE = re.compile(rf'time="([^"]+)" level=\w+ msg="(({_METHODS}) .*)')
_CRI_O_LINE = re.compile(
    r'time="(?P<time>[^"]+)" level=\w+ msg="(?P<message>.*)" (?:\S+ )*'
    rf"id=(?P<request>\S+) name=/runtime\S+/(?P<method>{_METHODS})\b"
)
_RETURNED_ID = re.compile(r"returns \w+ id \W*([0-9a-f]{64})")


@dataclass(frozen=True, slots=True)
class Call:
    """A completed CRI call, with its RFC 3339 times and the runtime's last message about it."""

    method: str
    start: str
    end: str
    message: str


def of_pod(unit: str, lines: Iterable[str], pod: Mapping[str, Any]) -> Iterator[Call]:
    """Yield the calls that started a pod, from the journal of a runtime's unit."""
    containers = pod["spec"]["containers"] + pod["spec"].get("initContainers", [])
    # The kubelet adds the default tag. A bare name, such as nginx, also occurs in other pods.
    images = {f"{container['image']}{tag}" for container in containers for tag in ("", ":latest")}
    read = {CONTAINERD.unit: _containerd_calls, CRI_O.unit: _cri_o_calls}[unit]
    return read(lines, pod["metadata"], images)


def _containerd_calls(
    lines: Iterable[str], metadata: Mapping[str, Any], images: set[str]
) -> Iterator[Call]:
    """Link the calls by the pod's UID, the sandbox ID and the container ID."""
    identifiers = {metadata["uid"], *(f'PullImage \\"{image}\\"' for image in images)}
    started = {}
    for match in filter(None, map(_CONTAINERD_LINE.search, lines)):
        time, message, method = match.groups()
        if not any(identifier in message for identifier in identifiers):
            continue
        identifiers.update(_RETURNED_ID.findall(message))
        if not re.search(r" (returns|failed)\b", message):
            started[method] = time
        elif method in started:
            yield Call(method, started.pop(method), time, message)


def _cri_o_calls(
    lines: Iterable[str], metadata: Mapping[str, Any], images: set[str]
) -> Iterator[Call]:
    """Group the messages by request ID. CRI-O names a container `namespace/pod/container`."""
    requests: dict[str, list[re.Match[str]]] = {}
    for match in filter(None, map(_CRI_O_LINE.search, lines)):
        requests.setdefault(match["request"], []).append(match)
    name = re.compile(rf"[ =]{re.escape(metadata['namespace'])}/{re.escape(metadata['name'])}/")
    for first, *others in requests.values():
        if not others:
            continue
        is_pull = first["message"].removeprefix("Pulling image: ") in images
        names_pod = any(name.search(match.string) for match in (first, *others))
        if is_pull or names_pod:
            last = others[-1]
            yield Call(
                first["method"], start=first["time"], end=last["time"], message=last["message"]
            )
