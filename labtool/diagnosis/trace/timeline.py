"""Builds the timeline that `labtool trace` prints: each step from API request to running pod.

It matches the recorded audit events, etcd writes and log lines (the `Evidence`) to the expected
steps. Without an audit log, etcd writes stand in for the requests that caused them. A step for
which nothing was recorded is reported as missing.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from http import HTTPStatus

from labtool.diagnosis.trace import cri_calls
from labtool.diagnosis.trace.follow import Obstacle, Progress
from labtool.diagnosis.trace.recorder import ATTEMPT_METRIC, Evidence, etcd_key
from labtool.diagnosis.workloads import facts
from labtool.diagnosis.workloads.link import Crash, printable
from labtool.model import Json
from labtool.model.plan.runtimes import CONTAINERD, CRI_O

_KCM = "kube-controller-manager"
_STEPS = {
    "request": ("Request", "kube-apiserver"),
    "admission": ("Authentication, authorization, admission", "kube-apiserver"),
    "etcd": ("etcd write", "etcd"),
    "deployment-controller": ("Controller creates the ReplicaSet", _KCM),
    "scheduler": ("Scheduler sees the pod", "kube-scheduler"),
    "binding": ("Binding", "kube-scheduler"),
    "kubelet": ("Kubelet sees the pod", "kubelet"),
    "runtime": ("CRI starts the sandbox and container", ""),
    "status": ("Status returns", "kubelet"),
    "endpoints": ("EndpointSlice lists the pod", _KCM),
    "proxy": ("kube-proxy updates its rules", "kube-proxy"),
    "connection": ("A client connects to the Service", "labtool"),
}
_POD_CONTROLLER = ("Controller creates the pod", _KCM)


class StepState(StrEnum):
    """The state of a step, according to the evidence."""

    OBSERVED = "observed"
    MISSING = "missing"
    SKIPPED = "skipped"
    STUCK = "stuck"
    NOT_REACHED = "not reached"


@dataclass(frozen=True, slots=True)
class Span:
    """A call within a step."""

    name: str
    start_ms: float
    end_ms: float


@dataclass(frozen=True, slots=True)
class TraceStep:
    """A step. Times count from the arrival of the request, and are None if there is no record."""

    id: str = ""
    title: str = ""
    component: str = ""
    state: StepState = StepState.OBSERVED
    node: str = ""
    call: str = ""
    start_ms: float | None = None
    end_ms: float | None = None
    audit_id: str = ""
    revision: int | None = None
    evidence: tuple[str, ...] = ()
    spans: tuple[Span, ...] = ()
    reason: str = ""
    crash: Crash | None = None


class Timeline:
    """The steps that followed the request with this audit ID."""

    def __init__(self, audit_id: str, progress: Progress, evidence: Evidence) -> None:
        self._progress = progress
        self._evidence = evidence
        self._pod = progress.pod
        self._node = self._pod.get("spec", {}).get("nodeName", "")
        self._submitted = next((x for x in evidence.requests if x["auditID"] == audit_id), {})
        stored = self._write(progress.chain[0]) if progress.chain else {}
        self._zero: float | None = (self._submitted or evidence.exchange or stored).get("time")

    def steps(self, manifest: Json) -> Iterator[TraceStep]:
        """Yield every step that this object should go through."""
        obstacle, stopped = self._progress.obstacle, False
        for name, observed in self._observations(manifest):
            step = observed or TraceStep(state=StepState.MISSING)
            if stopped:
                step = TraceStep(state=StepState.NOT_REACHED)
            elif obstacle and obstacle.step == name:
                step, stopped = _stuck(step, obstacle), True
            title, component = _STEPS.get(name, _POD_CONTROLLER)
            yield replace(step, id=name, title=title, component=component or self._runtime_unit)

    @property
    def _runtime_unit(self) -> str:
        """The container runtime whose log was recorded."""
        return CRI_O.unit if CRI_O.unit in self._evidence.logs else CONTAINERD.unit

    def _observations(self, manifest: Json) -> Iterator[tuple[str, TraceStep | None]]:
        progress, kind = self._progress, manifest["kind"]
        yield "request", self._request()
        yield "admission", self._admission()
        yield "etcd", self._stored() if progress.chain else None
        for depth, owner in enumerate(_pod_owners(kind), start=1):
            has_created = depth < len(progress.chain)
            step = self._controller(progress.chain[depth]) if has_created else None
            yield f"{owner.lower()}-controller", step
        if self._pod and _pod_spec(manifest).get("nodeName"):
            skipped = TraceStep(state=StepState.SKIPPED, reason="the manifest sets nodeName")
            yield from (("scheduler", skipped), ("binding", skipped))
        else:
            yield "scheduler", self._scheduler()
            yield "binding", self._binding() if self._node else None
        yield "kubelet", self._kubelet() if self._node else None
        yield "runtime", self._runtime() if self._node else None
        yield "status", self._update(self._pod, self._node) if self._node else None
        waiting_for = progress.obstacle.step if progress.obstacle else ""
        if progress.services or waiting_for == "endpoints":
            endpoint_slice = progress.endpoint_slice
            yield "endpoints", self._update(endpoint_slice) if endpoint_slice else None
        if progress.proxy_rule or waiting_for == "proxy":
            yield "proxy", self._proxy() if progress.proxy_rule else None
        if progress.connection:
            passed = (f"{x.subject}: {x.summary}" for x in progress.connection if not x.stops)
            yield "connection", TraceStep(call="connect", evidence=tuple(passed))

    # --- looking up evidence ---------------------------------------------------------------------

    def _ms(self, time: float, node: str = "") -> float:
        """Return milliseconds since the request. Pass `node` for a time on that node's clock."""
        time -= self._evidence.offsets.get(node, 0)
        self._zero = self._zero or time  # if the request has no record, count from the first one
        return milliseconds(time - self._zero)

    def _write(self, obj: Json, revision: int = 0) -> Json:
        """Return the object's etcd write with this revision, or its first write by default."""
        writes = (x for x in self._evidence.writes if x["key"] == etcd_key(obj))
        return next((write for write in writes if revision in {0, write["revision"]}), {})

    def _requests(self, obj: Json, *verbs: str) -> Iterator[Json]:
        """Yield an object's successful requests. With generateName, a create event has no name."""
        metadata = obj["metadata"]
        for event in self._evidence.requests:
            target = event.get("objectRef", {})
            if (
                event["verb"] in verbs
                and event["time"] >= self._submitted.get("time", 0)
                and event["responseStatus"]["code"] < HTTPStatus.BAD_REQUEST
                and target.get("resource") == f"{obj['kind'].lower()}s"
                and target.get("namespace") == metadata["namespace"]
                and target.get("name", metadata["name"]) == metadata["name"]
            ):
                yield event

    # --- describing the steps; None means that nothing was recorded ------------------------------

    def _api_call(self, event: Json, node: str = "", write: Json | None = None) -> TraceStep | None:
        """Describe a request. `node` runs the step's component, by default the request's client."""
        if not event:
            return None
        path = event["requestURI"].partition("?")[0]
        user = event["user"].get("username", "")
        evidence = [f"audit ID {event['auditID']} on {event['node']}, user {user}"]
        if write:
            evidence.append(f"etcd revision {write['revision']}")
        return TraceStep(
            node=node or event["client"],
            call=f"{event['verb']} {path} → {event['responseStatus']['code']}",
            start_ms=self._ms(event["time"]),
            end_ms=self._ms(event["end"]),
            audit_id=event["auditID"],
            revision=write["revision"] if write else None,
            evidence=tuple(evidence),
        )

    def _request(self) -> TraceStep | None:
        if not (exchange := self._evidence.exchange):
            return self._api_call(self._submitted, self._submitted.get("node", ""))
        return TraceStep(
            node=self._evidence.api_node,
            call=f"create {exchange['path']} → {exchange['code']}",
            start_ms=self._ms(exchange["time"]),
            end_ms=self._ms(exchange["end"]),
            evidence=("timed by labtool as the client, because no audit log recorded it",),
        )

    def _watched(self, write: Json, change: str, node: str = "") -> TraceStep | None:
        """Describe an etcd write in place of its request, if there is no audit log."""
        if not (write and self._evidence.exchange):
            return None
        return TraceStep(
            node=node,
            call=f"put {write['key']}",
            start_ms=self._ms(write["time"]),
            revision=write["revision"],
            evidence=(f"etcd revision {write['revision']} {change}",),
        )

    def _pod_write(self, has_change: Callable[[Json], object]) -> Json:
        """Return the etcd write of the pod's first version that has a change."""
        pod = next(filter(has_change, self._evidence.pod_versions), None)
        return self._write(pod, int(pod["metadata"]["resourceVersion"])) if pod else {}

    def _admission(self) -> TraceStep | None:
        if self._evidence.exchange:
            return TraceStep(state=StepState.MISSING, reason="only an audit log shows this step")
        if not (event := self._submitted):
            return None
        user = event["user"]
        annotations = event.get("annotations", {}).items()
        return TraceStep(
            node=event["node"],
            call=f"user {user.get('username')}, groups {', '.join(user.get('groups', ()))}",
            audit_id=event["auditID"],
            evidence=tuple(
                f"{key}: {text}" for key, text in annotations if text and "latency" not in key
            ),
        )

    def _stored(self) -> TraceStep | None:
        if not (write := self._write(self._progress.chain[0])):
            return None
        api_node = self._submitted.get("node", self._evidence.api_node)
        member = self._evidence.etcd_members.get(api_node, "")
        evidence = [f"etcd revision {write['revision']}", f"seen by a watch on {write['node']}"]
        if servers := self._evidence.etcd_servers.get(api_node):
            evidence.append(f"kube-apiserver on {api_node} writes to {', '.join(servers)}")
        if not member:
            evidence.append("it is unknown which member received the write")
        return TraceStep(
            node=member,
            call=f"put {write['key']}",
            start_ms=self._ms(write["time"]),
            revision=write["revision"],
            evidence=tuple(evidence),
        )

    def _controller(self, created: Json) -> TraceStep | None:
        write = self._write(created)
        events = self._creation_requests(created, write)
        if not events:
            return self._watched(write, f"creates the {created['kind']}")
        if len(events) == 1:
            return self._api_call(events[0], write=write)
        clients = {event["client"] for event in events}
        return TraceStep(
            node=clients.pop() if len(clients) == 1 else "",
            call=f"create {created['kind']} {created['metadata']['name']}",
            start_ms=self._ms(write["time"]) if write else None,
            revision=write.get("revision"),
            evidence=(f"one of {len(events)} requests; the audit log omits generated names",),
        )

    def _creation_requests(self, created: Json, write: Json) -> list[Json]:
        """Return the requests that may have created an object, narrowed down as far as possible."""
        requests = self._requests(created, "create")
        events = [event for event in requests if "subresource" not in event["objectRef"]]
        if write:
            before_write = [event for event in events if event["time"] <= write["time"]]
            events = before_write or events
        named = [event for event in events if "name" in event["objectRef"]]
        return named or events

    def _scheduler(self) -> TraceStep | None:
        reasons = {"Scheduled", "FailedScheduling"}
        event = next((item for item in self._progress.events if item["reason"] in reasons), None)
        if event is None:
            return None
        binding = self._binding()
        seconds = self._evidence.attempt_seconds
        # The Lease and the metrics describe only the default scheduler's leader at the start.
        is_default = self._pod["spec"].get("schedulerName") == "default-scheduler"
        leader = self._evidence.scheduler_node if is_default else ""
        node = (binding.node if binding else "") or leader
        line = printable(f"event {event['reason']}: {event['message']}")
        step = TraceStep(node=node, call="watch pods; filter and score nodes", evidence=(line,))
        measured = leader and node == leader
        if not measured or seconds is None or binding is None or binding.start_ms is None:
            return step
        # The scheduler logs nothing at its default verbosity, and its events may have only whole
        # seconds. It sends the binding as soon as it has chosen a node.
        return replace(
            step,
            start_ms=milliseconds(binding.start_ms / 1000 - seconds),
            end_ms=binding.start_ms,
            evidence=(line, f"{ATTEMPT_METRIC} increased by {seconds:.4f}"),
        )

    def _binding(self) -> TraceStep | None:
        requests = self._requests(self._pod, "create")
        event = next((x for x in requests if x["objectRef"].get("subresource") == "binding"), {})
        write = self._pod_write(lambda pod: pod["spec"].get("nodeName"))
        return self._api_call(event) or self._watched(write, f"sets nodeName to {self._node}")

    def _kubelet(self) -> TraceStep | None:
        """Find the kubelet's first request or log line for the pod; it logs no watch events."""
        requests = self._requests(self._pod, "get", "patch")
        from_kubelet = (x for x in requests if x["user"]["username"] == f"system:node:{self._node}")
        event = next(from_kubelet, {})
        uid = self._pod["metadata"]["uid"]
        entry = next((x for x in self._evidence.logs["kubelet"] if uid in x["line"]), {})
        if entry and (not event or entry["time"] < event["time"]):
            start, line = self._ms(entry["time"]), f"log: {entry['line']}"
            return TraceStep(node=self._node, call="watch pods", start_ms=start, evidence=(line,))
        write = self._pod_write(lambda pod: pod["status"].get("startTime"))
        watched = self._watched(write, "sets the pod's startTime", self._node)
        return self._api_call(event, self._node) or watched

    def _runtime(self) -> TraceStep | None:
        """Find the CRI calls that started the pod."""
        journal = (entry["line"] for entry in self._evidence.logs[self._runtime_unit])
        spans, lines = [], []
        for call in cri_calls.of_pod(self._runtime_unit, journal, self._pod):
            start, end = (
                self._ms(facts.seconds(time), self._node) for time in (call.start, call.end)
            )
            spans.append(Span(call.method, start, end))
            lines.append(_shortened(call.message))
        if not spans:
            return None
        return TraceStep(
            node=self._node,
            call=", ".join(dict.fromkeys(span.name for span in spans)),
            start_ms=spans[0].start_ms,
            end_ms=spans[-1].end_ms,
            evidence=tuple(lines),
            spans=tuple(spans),
        )

    def _update(self, obj: Json, node: str = "") -> TraceStep | None:
        """Find the request that wrote this version of an object."""
        write = self._write(obj, int(obj["metadata"]["resourceVersion"]))
        requests = self._requests(obj, "create", "update", "patch")
        earlier = [x for x in requests if not write or x["time"] <= write["time"]]
        candidates = [
            x for x in earlier if not node or x["user"]["username"] == f"system:node:{node}"
        ]
        if not candidates:
            return self._watched(write, f"stores this state of the {obj['kind']}", node)
        return self._api_call(candidates[-1], node, write)

    def _proxy(self) -> TraceStep:
        rule = self._progress.proxy_rule
        return TraceStep(
            node=self._node,
            call="watch endpointslices; sync rules",
            start_ms=self._ms(rule["synced"], self._node) if rule["synced"] else None,
            evidence=(f"rule: {rule['rule']}",),
        )


def _pod_owners(kind: str) -> list[str]:
    """Return the kinds whose controllers lead from an object of this kind to its pod."""
    if kind == "Pod":
        return []
    return [kind, "ReplicaSet"] if kind == "Deployment" else [kind]


def _pod_spec(manifest: Json) -> Json:
    spec: Json = manifest["spec"]
    return spec["template"]["spec"] if "template" in spec else spec


def milliseconds(seconds: float) -> float:
    """Convert seconds to milliseconds with one decimal. The result is never negative zero."""
    return round(seconds * 1000, 1) or 0.0


def _stuck(step: TraceStep, obstacle: Obstacle) -> TraceStep:
    """Add an obstacle to its step. The reason ends with the cluster's own message."""
    link = obstacle.link
    evidence, crash = (link.evidence, link.crash) if link else ((), None)
    return replace(
        step,
        state=StepState.STUCK,
        reason="\n".join((obstacle.reason, *evidence[:1])),
        call=step.call or ("StartContainer" if crash else ""),
        evidence=(*step.evidence, *evidence[1:]),
        crash=crash,
    )


def _shortened(message: str) -> str:
    """Remove a runtime message's quotes, and shorten its IDs as crictl does."""
    message = printable(re.sub(r"([0-9a-f]{13})[0-9a-f]{51}", r"\1", message))
    return "log: " + re.sub(r'\\?"', "", message)
