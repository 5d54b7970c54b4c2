"""What every test shares: which of them run, in which order, a home of its own, and ready facts."""

from __future__ import annotations

import os
import time
from pathlib import Path

import groups
import pytest
from plans import plan
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from labtool.host import host_facts
from labtool.plan.topology import Topology

# By what they take; linters first, since they take a minute of a core, and labs want both.
_COST = ("lint", "", "molecule", "e2e")
# `./lab test` takes at most so many times as long as one `create 3-master`, besides building.
_MOST_CREATIONS = 20
_BEGAN = time.monotonic()


def pytest_configure(config: pytest.Config) -> None:
    """Read groups among the arguments, after `./lab test` as after `pytest`."""
    # pytest-xdist sets a terminal's width for its processes; what tests start gets none.
    os.environ.pop("COLUMNS", None)
    # Nor may any ask for upstream's releases: those that do serve them from this machine.
    os.environ |= {"LABTOOL_SOURCE": "build", "LABTOOL_MIRRORS_ONLY": "1"}
    rest, config.option.markexpr = groups.read(config.args, config.option.markexpr)
    config.args = rest or config.getini("testpaths")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Say how long this took, in creations of three masters: seconds differ between machines."""
    reports = [r for kind in terminalreporter.stats.values() for r in kind]
    figures = dict(pair for r in reports for pair in getattr(r, "user_properties", ()))
    if not (created := figures.get("created")):
        return
    took = time.monotonic() - _BEGAN - figures["built"]
    terminalreporter.write_line(
        f"create 3-master: {created:.1f} s; these tests, besides building: {took:.0f} s, "
        f"{took / created:.1f} times as long (./lab test alone: {_MOST_CREATIONS} at most)"
    )


# With labs of their own, of one or two nodes.
_SMALL = ("test_molecule", "test_small_labs", "test_real_families")


class Scheduling(LoadScopeScheduling):  # type: ignore[misc]
    """One file after the other to whichever process is free; but larger labs all to one of them.

    What they do is a third waiting, so that small labs fit beside them. Two of three masters are
    more than two cores carry, and so is one beside a drill's clients.
    (Groups by a mark, `--dist=loadgroup`, are no groups with pytest 9.2 and pytest-xdist 3.8,
    which write them where nobody reads them.)
    """

    def _split_scope(self, nodeid: str) -> str:
        file = nodeid.partition("::")[0]
        if any(name in file for name in _SMALL):
            return "small labs"
        return "labs" if "e2e" in file and "test_local_etcd" not in file else file


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> Scheduling:
    """Decide which process a test runs in."""
    return Scheduling(config, log)


@pytest.hookimpl(tryfirst=True)  # before pytest itself looks at -m
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out groups that nobody asked for; run what makes labs last.

    A group is asked for by its name or as `long`, in -m or after `./lab test`. A file or a test
    that is named runs whole.
    """
    asked = groups.named_in(config.option.markexpr)
    named = {Path(word.partition("::")[0]).resolve() for word in config.args}
    for item in items:
        if not (of := groups.of(item)):
            continue
        item.add_marker("long")
        if not asked & {"long", *of} and item.path not in named:
            why = f"./lab test {' '.join(sorted(of))} runs it"
            item.add_marker(pytest.mark.skip(reason=why))

    def cost(item: pytest.Item) -> int:
        # A process takes a file as a whole, so that its quick tests would draw labs forward.
        if item.path.parent.name == "e2e":
            return len(_COST)
        return max((i for i, m in enumerate(_COST) if item.get_closest_marker(m)), default=1)

    items.sort(key=cost)


@pytest.fixture(autouse=True)
def _own_home(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Keep unit tests out of the user's state; real labs use the real cache."""
    if any(request.node.get_closest_marker(m) for m in _COST):
        return
    # Even if the daemon has the Debian image, unit tests must not build in it.
    monkeypatch.setattr("labtool.artifacts.base_image._DEFAULT", "labtool/no-such-image")
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path / "labtool-home"))
    for name in ("LABTOOL_CACHE", "KUBECONFIG", "DOCKER_HOST"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def three_masters() -> Topology:
    """The plan of a `3-master` lab on a host that lacks nothing."""
    return plan(port=host_facts.free_port())
