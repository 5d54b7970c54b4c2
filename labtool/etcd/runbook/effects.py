"""Declares what the stages of a runbook do, in the terms of the diagnosis's guard."""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import replace

from labtool.clients.nodes.services import API, ETCD
from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.etcd.runbook.nodes import Node


def on_components(verb: Verb, component: str, nodes: Iterable[Node]) -> list[Effect]:
    return [Effect(verb, Target.COMPONENT, component, node.name) for node in nodes]


def on_data(verb: Verb, nodes: Iterable[Node]) -> list[Effect]:
    return [Effect(verb, Target.ETCD_DATA, node.etcd.data_dir, node.name) for node in nodes]


def on_members(verb: Verb, names: Iterable[str]) -> list[Effect]:
    return [Effect(verb, Target.ETCD_MEMBER, name, name) for name in names]


def defragment(nodes: Iterable[Node]) -> list[Effect]:
    return [replace(effect, field="defragment") for effect in on_data(Verb.CHANGE, nodes)]


def setting(node: Node, flag: str, before: str, after: str) -> Effect:
    file = node.etcd.manifest or node.etcd.name
    return Effect(Verb.CHANGE, Target.FILE, file, node.name, flag, before, after)


def stop_forcing(nodes: Iterable[Node]) -> list[Effect]:
    flag = "force-new-cluster"
    return [setting(node, flag, "true", "false") for node in nodes if node.etcd.is_enabled(flag)]


def stop_and_preserve(nodes: Iterable[Node]) -> list[Effect]:
    return [effect for node in nodes for effect in _stop_and_preserve(node)]


def _stop_and_preserve(node: Node) -> list[Effect]:
    clients = on_components(Verb.STOP, API, [node] if node.is_stacked else [])
    stop = on_components(Verb.STOP, ETCD, [node])
    return [*clients, *stop, *on_data(Verb.CREATE, [node]), *stop_forcing([node])]


def restart(nodes: Iterable[Node], awaited: Container[str] = ()) -> list[Effect]:
    """Return the effects of preserving each member's data during a restart, one at a time.

    The blocks of the `awaited` nodes end only once their member votes.
    """
    return [
        effect
        for node in nodes
        for effect in (
            *on_data(Verb.CREATE, [node]),
            *stop_forcing([node]),
            *on_components(Verb.RESTART, ETCD, [node]),
            *([_vote(node)] if node.name in awaited else []),
            *on_components(Verb.RESTART, API, [node] if node.is_stacked else []),
        )
    ]


def _vote(node: Node) -> Effect:
    return Effect(Verb.READ, Target.ETCD_MEMBER, node.name, node.name, "vote")


def join(nodes: Iterable[Node]) -> list[Effect]:
    """Return the effects of giving each node the cluster's data, and then a vote."""
    return [
        effect
        for node in nodes
        for effect in (
            *on_data(Verb.REPLACE, [node]),
            *on_components(Verb.START, ETCD, [node]),
            *on_members(Verb.CREATE, [node.name]),
        )
    ]
