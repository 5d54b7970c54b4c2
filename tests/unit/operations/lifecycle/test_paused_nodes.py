"""What `start` waits for after it has resumed a paused node."""

from __future__ import annotations

import pytest

from labtool.console import Console
from labtool.model.plan.restarted import Restarted
from labtool.operations.lifecycle.stopped_nodes import start_stopped_nodes
from tests.fakes.provider_fakes import FakeProvider
from tests.helpers.plans import plan


class StartingProvider(FakeProvider):
    """A provider that reports which nodes it has started."""

    def start(self, _topology, nodes):
        return Restarted.now(node.name for node in nodes)


@pytest.mark.parametrize(
    ("states", "awaited", "pods_restart"),
    [
        ({"w1": "paused"}, {"w1"}, False),
        ({"w1": "exited"}, {"w1"}, True),
        ({"w1": "paused", "w2": "exited"}, {"w2"}, True),
    ],
)
def test_start_waits_for_new_pods_only_on_nodes_that_boot(states, awaited, pods_restart):
    topology, provider = plan("1-master-2-worker"), StartingProvider(state=states)
    count, restarted = start_stopped_nodes(topology, provider, Console(quiet=True))
    assert (count, restarted.nodes, restarted.pods) == (len(states), awaited, pods_restart)
