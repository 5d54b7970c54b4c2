"""A pytest plugin that divides live tests into two queues, each for one pytest-xdist worker.

Two cores sustain one large lab and one small lab. They do not sustain two large labs, or a busy
lab beside a drill's clients or an emulated guest.

`--dist=loadgroup` is not an option: with pytest 9.2 and pytest-xdist 3.8, its group marks have no
effect.
"""

from __future__ import annotations

import fcntl
import json
import tempfile
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from functools import cached_property
from pathlib import Path

import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from tests.plugins import groups
from tests.plugins.tiers import Selection

MAIN, SIDE = "main queue", "side queue"
# Scenarios stay in the main queue: on a slow host, each queue would run at less than half speed.
_SIDE_MARKERS = ("side_queue", "dual_lab", "ipv6_lab")
# These tests need both cores. A test that releases a lab's subnet and needs it again is also marked
# `heavy`: each queue has its own state directory, so a lab in the side queue could take the subnet.
_HEAVY_MARKERS = ("heavy", "drill", "vm", "stock-host", "conformance")
# Each worker collects every test, so more workers would save little time.
_MAX_WORKERS = 8


def worker_count(selection: Selection, cores: int) -> int:
    """Return the number of workers: two, except for whole tiers that need no Docker."""
    if selection.needs_docker or selection.paths:
        return 2
    # Extra workers keep the cores busy while tests wait for a timeout or for the disk.
    return min(cores + 2, _MAX_WORKERS)


def queue_of(item: pytest.Item) -> str:
    """Return a test's queue. Each file of unit tests is a queue of its own."""
    if not groups.is_live(item):
        return item.nodeid.partition("::")[0]
    return SIDE if any(map(item.get_closest_marker, _SIDE_MARKERS)) else MAIN


def is_heavy(item: pytest.Item) -> bool:
    """Return whether the side queue must pause while a test runs."""
    return any(map(item.get_closest_marker, _HEAVY_MARKERS))


class _Scheduler(LoadScopeScheduling):  # type: ignore[misc]
    """Sends each queue to a single worker."""

    def __init__(self, config: pytest.Config, log: Producer, file: Path) -> None:
        super().__init__(config, log)
        self._file = file

    @cached_property
    def _queues(self) -> dict[str, str]:
        return dict(json.loads(self._file.read_text(encoding="utf-8")))

    def _split_scope(self, nodeid: str) -> str:
        return self._queues[nodeid]


class Queues:
    """Assigns tests to workers. The processes of a run share a directory for queues and locks."""

    def __init__(self, config: pytest.Config) -> None:
        self._worker = getattr(config, "workerinput", {})
        if not (directory := self._worker.get("queues")):
            temporary = tempfile.TemporaryDirectory(prefix="labtool-tests-")
            config.add_cleanup(temporary.cleanup)
            directory = temporary.name
        self._directory = Path(directory)
        self._side_queue: ExitStack | None = None
        config.add_cleanup(self._leave_side_queue)

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: WorkerController) -> None:
        """Pass the shared directory to a worker."""
        node.workerinput["queues"] = str(self._directory)

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(
        self, collector: pytest.Collector
    ) -> Generator[None, object, object]:
        """Let one worker compile a test module, so that the others find its bytecode."""
        if not isinstance(collector, pytest.Module):
            return (yield)
        with self._lock(f"collect {collector.path.name}"):
            return (yield)

    @pytest.hookimpl(tryfirst=True)  # before the worker reports its tests
    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Store the queues for the controller, which sees test IDs but no fixtures."""
        if self._worker.get("workerid") == "gw0":
            queues = {item.nodeid: queue_of(item) for item in session.items}
            (self._directory / "queues.json").write_text(json.dumps(queues), encoding="utf-8")

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_make_scheduler(self, config: pytest.Config, log: Producer) -> _Scheduler:
        """Replace the default scheduler."""
        return _Scheduler(config, log, self._directory / "queues.json")

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> Generator[None, object, object]:
        """Pause the side queue for a heavy test, and let it finish before the daemon restarts."""
        is_side = queue_of(item) == SIDE
        if is_side and not self._side_queue:
            self._side_queue = ExitStack()
            self._side_queue.enter_context(self._lock("side queue"))
        with ExitStack() as locks:
            if not nextitem or queue_of(nextitem) != SIDE:
                locks.callback(self._leave_side_queue)
            if item.get_closest_marker("engine_restart"):
                locks.enter_context(self._lock("side queue"))
            if is_side or is_heavy(item):
                # flock is not fair, so a worker could otherwise keep the cores for all its tests.
                with self._lock("next turn"):
                    locks.enter_context(self._lock("cores"))
            return (yield)

    def _leave_side_queue(self) -> None:
        if self._side_queue:
            self._side_queue.close()
        self._side_queue = None

    @contextmanager
    def _lock(self, name: str) -> Iterator[None]:
        with (self._directory / name).open("w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield
