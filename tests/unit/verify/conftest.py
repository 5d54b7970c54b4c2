"""Shared fixtures for verify's tests: fake node views, a nonexistent lab and a mock API."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import httpx2
import pytest

from labtool.clients.kube.retries import RetryTransport
from labtool.model.plan.topology import Topology
from labtool.verify.cluster.api import CheckApi
from labtool.verify.node.node_view import NodeView
from tests.fakes.node_views import view_of

FakeNode = Callable[..., NodeView]
MockApi = Callable[[Callable[[httpx2.Request], httpx2.Response]], CheckApi]


@pytest.fixture
def fake_node(three_masters: Topology) -> FakeNode:
    """Return a factory for node views with canned results: `fake_node("m1", text={...})`."""

    def make(name: str, **results: Any) -> NodeView:
        return view_of(three_masters, three_masters.node(name), results)

    return make


@pytest.fixture
def missing_lab(three_masters: Topology) -> Topology:
    """Return the topology of a lab whose containers do not exist."""
    nodes = tuple(replace(n, machine=f"no-such-lab-{n.name}") for n in three_masters.nodes)
    return replace(three_masters, name="no-such-lab", nodes=nodes)


@pytest.fixture
def mock_api() -> MockApi:
    """Return a factory for API clients whose requests a handler function serves."""

    def make(handler: Callable[[httpx2.Request], httpx2.Response]) -> CheckApi:
        transport = RetryTransport(httpx2.MockTransport(handler), 0.5, statuses=False)
        return CheckApi(httpx2.Client(base_url="https://lab", transport=transport))

    return make
