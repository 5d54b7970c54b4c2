"""What tests of verify share: views of nodes with made-up answers."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import httpx2
import pytest
from node_views import view_of

from labtool.kube.retries import RetryTransport
from labtool.plan.topology import Topology
from labtool.verify.cluster.api import Api
from labtool.verify.model import node_of
from labtool.verify.node.node_view import NodeView

See = Callable[..., NodeView]
TalkingTo = Callable[[Callable[[httpx2.Request], httpx2.Response]], Api]


@pytest.fixture
def see(three_masters: Topology) -> See:
    """Make a view of a node: `see("m1", text={...})`."""

    def make(name: str, **answers: Any) -> NodeView:
        return view_of(three_masters, node_of(three_masters, name), answers)

    return make


@pytest.fixture
def nowhere(three_masters: Topology) -> Topology:
    """A lab whose machines no engine has."""
    nodes = tuple(replace(n, machine=f"no-such-lab-{n.name}") for n in three_masters.nodes)
    return replace(three_masters, name="no-such-lab", nodes=nodes)


@pytest.fixture
def talking_to() -> TalkingTo:
    """Make a client of an API that a function answers for."""

    def make(answer: Callable[[httpx2.Request], httpx2.Response]) -> Api:
        transport = RetryTransport(httpx2.MockTransport(answer), 0.5, statuses=False)
        return Api(httpx2.Client(base_url="https://lab", transport=transport))

    return make
