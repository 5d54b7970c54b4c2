"""Finds resource quantities that have a wrong unit, or are too small for a container to start.

Upstream's errors rarely name them. For example, a pod's memory limit is also the size of its
token's tmpfs, so `192m` causes "no space left on device".
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from decimal import Decimal

from lightkube.utils.quantity import parse_quantity

from labtool.diagnosis.plans.workload_actions import FieldPath
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.fixes import pod_specs
from labtool.diagnosis.workloads.fixes.fix import Fix, decision, unknown_value
from labtool.diagnosis.workloads.fixes.patches import Edit, find
from labtool.diagnosis.workloads.link import LinkBuilder, Links, LinkStatus, is_true
from labtool.model import Json

_MIB = 2**20
# A container runtime can need this much memory to start a process.
_START_BYTES = 12 * _MIB
_START_FAILURE = re.compile(r"(?i)OOM|memory|init-p|container init|signal: killed|child's pid")
# A size without a unit means Gi up to the first number, and Mi within the range.
_MAX_BARE_GI = 8
_BARE_MI = range(64, 16385)
_PLAUSIBLE_MI = range(16, 65537)
# Real counts of cores, such as 96 and 128, are not among these.
_BARE_MILLICORES = range(100, 16001, 50)


@dataclass(frozen=True, slots=True)
class _Quantity:
    """A request or a limit. `path` starts at the pod's spec."""

    path: FieldPath
    title: str
    resource: str
    text: str

    @property
    def is_request(self) -> bool:
        return "requests" in self.path

    @property
    def is_tiny(self) -> bool:
        return self.resource != "cpu" and 0 < amount(self.text) < _MIB

    @property
    def intended(self) -> str:
        return intended(self.resource, self.text)

    @property
    def correction(self) -> Edit:
        """The edit that corrects its unit."""
        return Edit(self.path, self.intended)

    def __str__(self) -> str:
        unit = "cores" if self.resource == "cpu" else "bytes"
        meaning = f"{amount(self.text).normalize():f} {unit}"
        return f"{self.title} is {self.text}, which means {meaning}"


def amount(text: str) -> Decimal:
    """Parse a quantity that the API server has accepted."""
    try:
        return parse_quantity(re.sub(r"E(?=[-+\d])", "e", text)) or Decimal()
    except ValueError:  # lightkube supports neither tiny suffixes nor huge numbers
        return Decimal("0.001" if text.endswith(("n", "u")) else "Infinity")


def intended(resource: str, text: str) -> str:
    """Return a quantity with the unit that was meant, or "" if it is plausible or ambiguous.

    The API server stores a canonical form: `2000m` becomes `2`, and `2000` becomes `2k`.
    """
    match = re.fullmatch(r"([1-9]\d*)(m|k|Mi?|)", text)
    if not match:
        return ""
    number, unit = int(match[1]), match[2]
    if unit == "k":
        number, unit = number * 1000, ""
    if resource == "cpu":
        is_wrong = unit.startswith("M") or (not unit and number in _BARE_MILLICORES)
        return f"{number}m" if is_wrong else ""
    if unit == "m":
        return f"{number}Mi" if number in _PLAUSIBLE_MI else ""
    if unit:
        return ""
    if number <= _MAX_BARE_GI:
        return f"{number}Gi"
    return f"{number}Mi" if resource == "memory" and number in _BARE_MI else ""


def _quantities(spec: Json) -> Iterator[_Quantity]:
    for prefix, holder in (((), spec), *find(spec, *pod_specs.CONTAINERS)):
        name = f"container {holder['name']}" if prefix else "the pod"
        for kind in ("limit", "request"):
            for resource in ("memory", "ephemeral-storage", "cpu"):
                for path, text in find(holder, f"resources.{kind}s.{resource}"):
                    title = f"the {resource} {kind} of {name}"
                    yield _Quantity((*prefix, *path), title, resource, text)
    for prefix, volume in find(spec, "volumes.*"):
        for path, text in find(volume, "emptyDir.sizeLimit"):
            title = f"the sizeLimit of volume {volume['name']}"
            yield _Quantity((*prefix, *path), title, "ephemeral-storage", text)


def links(facts: ObjectFacts, pod: Json) -> Links:
    """Check the sizes in a pod that has a node."""
    check = LinkBuilder("resources", pod)
    tiny = [item for item in _quantities(pod["spec"]) if item.is_tiny]
    limits = [item for item in tiny if not item.is_request]
    fatal = [item for item in limits if _stops_pod(item, pod)]
    # A small volume, such as one of 64Ki, can be deliberate.
    if wrong := fatal or [item for item in limits if item.intended]:
        yield check.link(
            LinkStatus.BROKEN if fatal else LinkStatus.WARNING,
            "; ".join(map(str, wrong)),
            pod["status"].get("message") or facts.event(pod),
            fix=_fix(facts, pod, wrong),
        )
        return
    for item in tiny:
        if item.text.endswith("m") and item.intended:
            advice = f"request {item.intended} if the nodes have room for it"
            yield check.warning(str(item), fix=decision(advice))


def _stops_pod(limit: _Quantity, pod: Json) -> bool:
    if limit.resource == "memory":
        return not is_true(pod, "Ready")
    return "exceed" in pod["status"].get("message", "")  # the kubelet has evicted it


def start_failure(pod: Json, error: str) -> Links:
    """Blame a small memory limit for an error in creating the sandbox, if the error fits."""
    if not _START_FAILURE.search(error):
        return
    for item in _quantities(pod["spec"]):
        is_memory_limit = item.resource == "memory" and not item.is_request
        if is_memory_limit and 0 < amount(item.text) < _START_BYTES:
            summary = f"{item.title} is {item.text}, which is too low to start a container"
            fix = unknown_value("raise the memory limit")
            yield LinkBuilder("resources", pod).broken(summary, error, fix=fix)


def wrong_unit(facts: ObjectFacts, workload: Json, error: str) -> tuple[str, Fix | None]:
    """Return the cause and the fix, if the scheduler or admission rejects a wrong unit."""
    wrong = []
    for item in _quantities(pod_specs.spec_of(workload)):
        if item.resource == "cpu":
            is_rejected = re.search(r"(Insufficient |maximum )cpu|cpu=", error)
            if is_rejected and item.intended and amount(item.text) > _largest(facts, "cpu"):
                wrong.append(item)
        elif item.is_tiny and f"minimum {item.resource} usage" in error:
            wrong.append(item)
    return "; ".join(map(str, wrong)), _fix(facts, workload, wrong)


def _largest(facts: ObjectFacts, resource: str) -> Decimal:
    """Return how much of a resource the largest node offers."""
    offers = (node["status"].get("allocatable", {}) for node in facts.items("nodes"))
    return max((amount(offer.get(resource, "0")) for offer in offers), default=Decimal())


def _fix(facts: ObjectFacts, workload: Json, wrong: list[_Quantity]) -> Fix | None:
    """Correct the units, including that of a request with the same mistake as its limit."""
    by_path = {item.path: item for item in _quantities(pod_specs.spec_of(workload))}
    edits = {item.path: item.correction for item in wrong}
    for item in wrong:
        if not item.intended or amount(item.intended) > _largest(facts, item.resource):
            example = "250m" if item.resource == "cpu" else "256Mi"
            return unknown_value(f"set {item.title} to what it needs, in a form such as {example}")
        request = by_path.get((*item.path[:-2], "requests", item.resource))
        if item.is_request or not request:
            continue
        if request.intended:
            edits[request.path] = replace(request.correction, may_be_defaulted=True)
        if amount(request.intended or request.text) > amount(item.intended):
            return unknown_value(f"correct the unit of {item.title}, and keep its request below it")
    return pod_specs.change(facts, workload, list(edits.values()))
