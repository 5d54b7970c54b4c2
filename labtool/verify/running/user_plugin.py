"""The pytest plugin that runs a user's own tests in `labtool verify`, once for each selected node.

It provides testinfra's `host` fixture for the lab's nodes.

`labtool verify` runs pytest in a child process with this plugin and the user's own plugins.
The plugin writes results as JSON lines to a file descriptor that the parent passes.
"""

from __future__ import annotations

import re
import signal
from collections.abc import Iterator, Sequence
from types import FrameType
from typing import Any

import pytest
from testinfra.host import Host

# Reuse pytest-testinfra's fixture and options, but not its host selection.
from testinfra.plugin import host, pytest_addoption

from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.verify.node.connect import host_of
from labtool.verify.running.child import Instructions
from labtool.verify.running.outcome import Reporter, describe

__all__ = ["host", "pytest_addoption"]

HOSTS = "testinfra_hosts"
# The nodes that a test runs on if it selects none.
DEFAULT_HOSTS = ("cluster",)
# The timeout of one test. It is multiplied by `patience`, the lab's factor for slow nodes.
TEST_SECONDS = 600
_FIXTURE = "_testinfra_host"
ORDER_KEY = pytest.StashKey[Instructions]()


def _resolve_nodes(lab: Topology, names: Sequence[str]) -> tuple[Node, ...]:
    """Resolve group and node names to nodes, in lab order and without duplicates.

    Raises:
        CollectError: the lab has no such group or node.
    """
    known = {
        "all": lab.nodes,
        "cluster": lab.cluster_nodes,
        **lab.groups,
        **{name: (node,) for node in lab.nodes for name in (node.name, node.machine)},
    }
    # Accept testinfra's syntax for an inventory group: ansible://masters?force_ansible=True
    bare = [re.sub(r"^ansible://|\?.*$", "", name) for name in names]
    bare = [name if name in known else lab.node_name(name) for name in bare]
    if unknown := [name for name in bare if name not in known]:
        machines = {node.machine for node in lab.nodes}
        groups = ", ".join(name for name in known if name not in machines)
        raise pytest.Collector.CollectError(
            f"{HOSTS}: lab {lab.name} has no group or node {', '.join(unknown)} (available: "
            f"{groups})"
        )
    chosen = {node.name for name in bare for node in known[name]}
    return tuple(node for node in lab.nodes if node.name in chosen)


def pytest_configure(config: pytest.Config) -> None:
    """Read the instructions, and register the reporter in the main pytest process."""
    order = Instructions.read()
    config.stash[ORDER_KEY] = order
    config.addinivalue_line(
        "markers", f"{HOSTS}(name, ...): run on these groups or nodes of the lab"
    )
    if not hasattr(config, "workerinput"):  # only pytest-xdist workers have this
        config.pluginmanager.register(Reporter(order.events), "labtool-reporter")


@pytest.fixture(scope="module")
def _testinfra_host(request: pytest.FixtureRequest) -> Host:
    order = request.config.stash[ORDER_KEY]
    if state := order.off.get(request.param.name):
        pytest.fail(f"{request.param.name} {state}", pytrace=False)
    return host_of(order.topology, request.param)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run a test that uses `host` once per node that its marker or module selects."""
    if _FIXTURE not in metafunc.fixturenames:
        return
    marker = metafunc.definition.get_closest_marker(HOSTS)
    names = marker.args if marker else getattr(metafunc.module, HOSTS, DEFAULT_HOSTS)
    order = metafunc.config.stash[ORDER_KEY]
    nodes: list[Any] = list(_resolve_nodes(order.topology, names))
    if not nodes:
        reason = f"lab {order.topology.name} has no {' or '.join(names)}"
        nodes = [pytest.param(None, marks=pytest.mark.skip(reason=reason), id=names[0])]
    metafunc.parametrize(
        _FIXTURE, nodes, indirect=True, scope="module", ids=lambda node: getattr(node, "name", None)
    )


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect tests on nodes that were not named on the command line."""
    selected_nodes, chosen = config.stash[ORDER_KEY].nodes, []
    for item in items:
        callspec = getattr(item, "callspec", None)
        node = callspec.params.get(_FIXTURE) if callspec else None
        name = node.name if node else ""
        describe(item, name)
        if not selected_nodes or name in selected_nodes:
            chosen.append(item)
    if deselected := [item for item in items if item not in chosen]:
        config.hook.pytest_deselected(items=deselected)
        items[:] = chosen


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """Fail a test that exceeds the timeout."""
    seconds = TEST_SECONDS * item.config.stash[ORDER_KEY].topology.patience

    def expire(_number: int, _frame: FrameType | None) -> None:
        pytest.fail(f"the test timed out after {seconds} s")

    previous_handler = signal.signal(signal.SIGALRM, expire)
    signal.alarm(seconds)
    try:
        return (yield)
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, previous_handler)
