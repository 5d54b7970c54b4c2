"""Chooses the pod from which a Service is tested, and reads as few pods as possible to do so."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from labtool.diagnosis.workloads import network, policies, resolvers
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.link import is_true
from labtool.diagnosis.workloads.names import name_of, namespace_of
from labtool.diagnosis.workloads.policies import Flow
from labtool.model import Json

# Nearly every cluster has a suitable pod in kube-system, which saves listing all namespaces.
_ANYWHERE = (Listing("pods", "kube-system"), Listing("pods"))


class _Drawbacks(NamedTuple):
    """The drawbacks of a pod as a client, the most important first."""

    denied_flows: int
    is_elsewhere: bool
    lacks_dns: bool
    is_unready: bool


class ClientSearch:
    """Searches the pods that could be meant to send these flows to a Service."""

    def __init__(self, facts: ObjectFacts, service: Json, flows: list[Flow]) -> None:
        self._facts = facts
        self._flows = flows
        self._namespace = namespace_of(service)
        self._selector = service["spec"].get("selector")
        self._neighbours = Listing("pods", self._namespace)
        self._ready_nodes = {name_of(n) for n in facts.items("nodes") if is_true(n, "Ready")}
        self._target = f"{network.full_name(service)} {[flow.destination for flow in flows]}"

    def best(self) -> Json | None:
        """Return the most suitable client, if any pod can be one.

        That is another pod in the Service's namespace. Pods elsewhere count if there is none, or if
        a NetworkPolicy selects the Service's clients.
        """
        candidates = self._best_in(self._neighbours)
        if candidates and not self._may_be_better_elsewhere(candidates[0]):
            return candidates[0]
        for listing in self._admitted_listings():
            candidates += self._best_in(listing)
            if candidates and self._is_ideal(candidates[-1]):
                break
        if candidates:
            return min(candidates, key=self._drawbacks)
        return self._any_client()

    def denied_neighbours(self) -> list[str]:
        """Return the names of the pods in the Service's namespace that a policy denies."""
        if not self._facts.items("networkpolicies", self._namespace):
            return []

        def names(pods: Iterator[Json]) -> list[str]:
            ranked = ((self._drawbacks(pod), name_of(pod)) for pod in pods if self._is_client(pod))
            return [name for drawbacks, name in sorted(ranked) if drawbacks.denied_flows]

        return self._facts.scan(self._neighbours, f"denied by {self._target}", names)

    def _may_be_better_elsewhere(self, neighbour: Json) -> bool:
        is_restricted = any(map(self._ingress_policies, self._flows))
        return is_restricted and self._drawbacks(neighbour).denied_flows > 0

    def _ingress_policies(self, flow: Flow) -> list[Json]:
        return policies.isolating(self._facts, flow.server, "Ingress")

    def _admitted_listings(self) -> Iterator[Listing]:
        """Yield lists that contain every pod that the servers' policies admit."""
        if not self._flows or not all(map(self._ingress_policies, self._flows)):
            yield from _ANYWHERE
            return
        for flow in self._flows:
            for rule in policies.rules(self._ingress_policies(flow), "Ingress", flow):
                if not rule.get("from"):
                    yield from _ANYWHERE
                for peer in rule.get("from") or ():
                    yield from policies.peer_listings(self._facts, peer, self._namespace)

    def _best_in(self, listing: Listing) -> list[Json]:
        """Return the best client in a list, or nothing. Reading stops at an ideal one."""

        def choose(pods: Iterator[Json]) -> list[Json]:
            best: list[Json] = []
            for pod in filter(self._is_client, pods):
                if self._is_ideal(pod):
                    return [pod]
                best = [min([*best, pod], key=self._drawbacks)]
            return best

        return self._facts.scan(listing, f"best client of {self._target}", choose)

    def _any_client(self) -> Json | None:
        """Return a pod that can show the denial, if the policies admit none."""
        purpose = f"any client of {self._target}"
        for listing in _ANYWHERE:
            if clients := self._facts.select(listing, purpose, self._is_client, limit=1):
                return clients[0]
        return None

    def _is_client(self, pod: Json) -> bool:
        if not network.is_running(pod) or pod["spec"].get("hostNetwork"):
            return False
        return pod["spec"]["nodeName"] in self._ready_nodes and not self._is_backend(pod)

    def _is_backend(self, pod: Json) -> bool:
        if not self._selector or namespace_of(pod) != self._namespace:
            return False
        return bool(self._selector.items() <= labels_of(pod).items())

    def _is_ideal(self, pod: Json) -> bool:
        drawbacks = self._drawbacks(pod)
        return not (drawbacks.denied_flows or drawbacks.lacks_dns or drawbacks.is_unready)

    def _drawbacks(self, pod: Json) -> _Drawbacks:
        flows = [replace(flow, client=pod) for flow in self._flows]
        _, blocking_dns = network.dns_denial(self._facts, pod, resolvers.usual_server(self._facts))
        return _Drawbacks(
            denied_flows=sum(policies.is_denied(self._facts, flow) for flow in flows),
            is_elsewhere=namespace_of(pod) != self._namespace,
            lacks_dns=bool(blocking_dns) or not resolvers.is_cluster_first(pod),
            is_unready=not is_true(pod, "Ready"),
        )
