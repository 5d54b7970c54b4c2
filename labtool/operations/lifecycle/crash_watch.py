"""Ends the waits of `create` as soon as a component on any node keeps exiting.

The collection's `crash_loops.py` decides what counts as a crash loop. This module runs it on nodes.
For each component, it returns a *state* with these keys:

    looping            whether it is in a crash loop; `log` then has its last lines
    failing            whether it has exited with a permanent error
    exits, restarts    its history; the script keeps none, so `exits` is passed to the next call
    start_age          the seconds since it started
    configuration_age  the seconds since its configuration changed

This module adds `reconfigured`: whether that change happened during this command.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from labtool import parallel, paths
from labtool.errors import AnsibleError, CrashLoopError, ProviderError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state.redaction import Redactor
from labtool.node_scripts.loader import PYTHON
from labtool.provision.providers import NodeAccess
from labtool.wait import poll

# In boot order, so that a cause is reported instead of its consequences.
API_COMPONENTS = ("kubelet", "etcd", "kube-apiserver")
COMPONENTS = (*API_COMPONENTS, "kube-controller-manager", "kube-scheduler", "kube-proxy")
_COLLECTION = paths.collections_path() / "ansible_collections/labtool/node"
_SCRIPT = _COLLECTION / "plugins/module_utils/crash_loops.py"
# Observations take CPU from a starting cluster, so they are frequent only after an exit.
_POLL_SECONDS, _SUSPECT_POLL_SECONDS = 8, 1
_SETTLE_SECONDS = 90
_STARTUP_SECONDS = 5
# The controller manager validates most flags only after its predecessor's Lease has expired.
_ELECTION_SECONDS = 25


class CrashWatch:
    """Observes the components of a lab during one command."""

    def __init__(
        self, topology: Topology, provider: NodeAccess, components: Sequence[str] = COMPONENTS
    ) -> None:
        self._topology = topology
        self._provider = provider
        self._components = components
        # In a blank lab, the components are the user's.
        self._nodes = topology.cluster_nodes if topology.creates_cluster else ()
        self._states: dict[str, dict[str, Any]] = {node.name: {} for node in self._nodes}
        self._started = self._observed = time.monotonic()

    def check(self, *, only_reconfigured: bool = False) -> None:
        """Observe the nodes if that is due. A wait calls this in each round.

        Raises:
            CrashLoopError: a component keeps exiting.
        """
        seconds = _SUSPECT_POLL_SECONDS if self._is_unsettled() else _POLL_SECONDS
        if time.monotonic() - self._observed >= seconds * self._topology.patience:
            self._observe(only_reconfigured=only_reconfigured)

    def wait_until_settled(self, *, settings_changed: bool) -> None:
        """Wait for the outcome of recent exits, which the API does not show for up to a minute.

        Raises:
            CrashLoopError: a component keeps exiting.
        """
        patience = self._topology.patience
        for _ in poll(_SETTLE_SECONDS * patience, every=_SUSPECT_POLL_SECONDS * patience):
            self._observe()
            if not self._is_unsettled(settings_changed=settings_changed):
                return

    def latest_error(self, node: Node, component: str) -> str:
        """Return a component's log if its latest start was during this command, and has failed."""
        if node not in self._nodes:
            return ""
        self._observe_node(node)
        state = self._states[node.name].get(component, {})
        has_failed = state.get("failing") and state["start_age"] < time.monotonic() - self._started
        return "\n".join(state["log"]) if has_failed else ""

    @contextmanager
    def during_playbook(self, stop: Callable[[], None]) -> Iterator[None]:
        """Observe in the background, and stop the playbook if a component keeps exiting.

        Components that the playbook has not configured yet are ignored, because it may repair them.
        """
        finished = threading.Event()
        errors: list[CrashLoopError] = []

        def watch() -> None:
            try:
                while not finished.wait(_SUSPECT_POLL_SECONDS):
                    self.check(only_reconfigured=True)
            except CrashLoopError as error:
                errors.append(error)
                stop()

        parallel.start(watch)
        try:
            yield
        except AnsibleError:
            if errors:
                raise errors[0] from None
            raise
        finally:
            finished.set()

    def _observe(self, *, only_reconfigured: bool = False) -> None:
        parallel.each(self._observe_node, self._nodes)
        self._observed = time.monotonic()
        for component, node, state in self._each_state():
            if only_reconfigured and not state["reconfigured"]:
                continue
            if state["looping"]:
                log = "\n".join(state["log"]).encode()
                raise CrashLoopError(
                    f"{component} keeps exiting on node {node} of lab {self._topology.name}",
                    cause=Redactor(self._topology)(log).decode(errors="replace"),
                    next_step="correct the cause of this error, and run the command again",
                )

    def _observe_node(self, node: Node) -> None:
        """Update a node's states. The wait itself reports a node that does not respond."""
        previous = self._states[node.name]
        history = {name: {"exits": state["exits"]} for name, state in previous.items()}
        arguments = json.dumps([self._components, history, self._topology.patience])
        argv = [*PYTHON, "-c", _SCRIPT.read_text(encoding="utf-8"), arguments]
        # A component that cannot be observed keeps only its history.
        states = history
        with suppress(ProviderError, ValueError):
            observed = json.loads(self._provider.execute(self._topology, node, argv).output)
            elapsed = time.monotonic() - self._started
            for name, state in observed.items():
                states[name] = state | {"reconfigured": state["configuration_age"] < elapsed}
        self._states[node.name] = states

    def _each_state(self) -> Iterator[tuple[str, str, dict[str, Any]]]:
        """Yield the component, node and state of everything in the last observation."""
        for component in self._components:
            for node, states in self._states.items():
                state = states.get(component, {})
                if "looping" not in state:
                    continue  # it was not observed
                # The DaemonSet may be about to replace an older kube-proxy pod.
                if component != "kube-proxy" or state["reconfigured"]:
                    yield component, node, state

    def _is_unsettled(self, *, settings_changed: bool = False) -> bool:
        """Return whether a component has failed, or may be about to."""
        for component, _, state in self._each_state():
            if state["failing"]:
                return True
            has_failed = any(item["error"] for item in state["exits"])
            # Unlike a container's, the kubelet's restarts are counted only after it has failed.
            has_failed |= component == "kubelet" and state["restarts"] > 0
            is_unproven = has_failed or (settings_changed and state["reconfigured"])
            is_elected = component == "kube-controller-manager"
            seconds = _ELECTION_SECONDS if is_elected else _STARTUP_SECONDS
            if is_unproven and state["start_age"] < seconds * self._topology.patience:
                return True
        return False
