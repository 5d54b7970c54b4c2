"""The links of a PodDisruptionBudget, and of a node whose drain it can block.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

from collections.abc import Iterator

from labtool.console import counted
from labtool.diagnosis.plans import workload_actions as actions
from labtool.diagnosis.workloads import objects, pods
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import patches
from labtool.diagnosis.workloads.labels import labels_of, selects
from labtool.diagnosis.workloads.link import LinkBuilder, Links
from labtool.diagnosis.workloads.names import listed, name_of, namespace_of, ref
from labtool.model import Json


def links(facts: ObjectFacts, budget: Json) -> Links:
    """Check that a budget selects pods, and allows one of them to be evicted."""
    check, spec = LinkBuilder("disruptions", budget), budget["spec"]
    if "selector" not in spec:
        yield check.broken("it has no selector, so it protects no pod")
    selected = yield from objects.select_pods(facts, budget, spec["selector"])
    for pod in selected:
        names = [name_of(item) for item in _covering(facts, pod)]
        if len(names) > 1:
            yield check.broken(f"{ref(pod)} cannot be evicted: the budgets {listed(names)} overlap")
    yield from _evictions(facts, budget, selected)


def _evictions(facts: ObjectFacts, budget: Json, selected: list[Json]) -> Links:
    check = LinkBuilder("disruptions", budget)
    spec, status = budget["spec"], budget["status"]
    field = "minAvailable" if "minAvailable" in spec else "maxUnavailable"
    summary = f"{field} {spec.get(field)} with {counted(status['currentHealthy'], 'healthy pod')}"
    if status["disruptionsAllowed"] or not selected:
        yield check.ok(f"{summary} allows {counted(status['disruptionsAllowed'], 'eviction')}")
        return
    if status["desiredHealthy"] < status["expectedPods"]:
        yield check.warning(f"{summary} allows no eviction until more pods are ready")
        yield from pods.links(facts, min(selected, key=pods.health))
    if not status["expectedPods"]:
        summary += " needs a controller that can be scaled, and"
    yield check.broken(f"{summary} allows no eviction, which blocks drains", facts.event(budget))


def node_links(facts: ObjectFacts, node: Json) -> Links:
    """Check that a node accepts pods. If it is cordoned, follow the budgets of its pods."""
    yield from objects.conditions(node, node["status"])
    check, taints = LinkBuilder("scheduling", node), node["spec"].get("taints", ())
    if node["spec"].get("unschedulable"):
        advice = "uncordon it once its maintenance is over"
        fix = patches.proposed(facts, advice, [actions.Uncordon(node)])
        yield check.warning("the node is cordoned", fix=fix)
        for budget in _budgets_on(facts, name_of(node)):
            yield from (link for link in links(facts, budget) if link.state != "ok")
        yield check.broken("no new pods are scheduled on a cordoned node", fix=fix.text)
    yield check.ok("pods must tolerate: " + listed(f"{t['key']}:{t['effect']}" for t in taints))


def _budgets_on(facts: ObjectFacts, node: str) -> Iterator[Json]:
    listing = Listing("pods", field=f"spec.nodeName={node}")
    for pod in facts.select(listing, "all", lambda pod: pod["spec"].get("nodeName") == node):
        yield from _covering(facts, pod)


def _covering(facts: ObjectFacts, pod: Json) -> Iterator[Json]:
    for budget in facts.items("poddisruptionbudgets", namespace_of(pod)):
        if "selector" in budget["spec"] and selects(budget["spec"]["selector"], labels_of(pod)):
            yield budget
