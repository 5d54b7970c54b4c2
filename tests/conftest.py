"""Shared pytest configuration: test selection, ordering, scheduling and common fixtures."""

from __future__ import annotations

import os
import time
from pathlib import Path

import groups
import pytest
import results
import results_plugin
from plans import plan
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from labtool.model.plan.topology import Topology
from labtool.provision.host import host_facts

# Markers in run order. Linters go first, because they occupy a core for a minute and labs need both
# cores.
_RUN_ORDER = ("lint", "", "molecule", "e2e")
# The time budget of `./lab test`, excluding builds, as a multiple of one `create 3-master`.
_TIME_BUDGET = 20
_STARTED = time.monotonic()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option of `./lab test stale`."""
    parser.addoption("--minutes", type=float, help="with `stale`: start no test after this time")


def pytest_configure(config: pytest.Config) -> None:
    """Turn group names among the arguments into a marker expression, and record the results."""
    for name in groups.GROUPS:
        config.addinivalue_line("markers", f"{name}: {groups.TABLE[name]['tests']}")
    stale = "stale" in config.invocation_params.args
    config.pluginmanager.register(results_plugin.Results(config, results.FILE, stale=stale))
    # pytest-xdist sets COLUMNS in its workers. Subprocesses of tests must not inherit it.
    os.environ.pop("COLUMNS", None)
    # Tests must not contact upstream. Download tests serve releases from localhost.
    os.environ |= {"LABTOOL_SOURCE": "build", "LABTOOL_MIRRORS_ONLY": "1"}
    rest, config.option.markexpr = groups.parse_arguments(config.args, config.option.markexpr)
    config.args = rest or config.getini("testpaths")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Report the run time as a multiple of `create 3-master`, to be comparable across hosts."""
    reports = [r for kind in terminalreporter.stats.values() for r in kind]
    figures = dict(pair for r in reports for pair in getattr(r, "user_properties", ()))
    if not (created := figures.get("created")):
        return
    elapsed = time.monotonic() - _STARTED - figures["built"]
    terminalreporter.write_line(
        f"create 3-master: {created:.1f} s; these tests, besides building: {elapsed:.0f} s, "
        f"{elapsed / created:.1f} times as long (./lab test alone: {_TIME_BUDGET} at most)"
    )


# Test files that create their own labs of one or two nodes.
_SMALL = ("test_molecule", "test_small_labs", "test_real_families")


class Scheduling(LoadScopeScheduling):  # type: ignore[misc]
    """Distributes tests by file, but sends all large labs to a single worker.

    Large labs spend a third of their time waiting, so small labs can run alongside them. Two cores
    cannot handle two 3-master labs, or one such lab plus a drill's clients.

    `--dist=loadgroup` is not an option: with pytest 9.2 and pytest-xdist 3.8, its group marks have
    no effect.
    """

    def _split_scope(self, nodeid: str) -> str:
        file = nodeid.partition("::")[0]
        if any(name in file for name in _SMALL):
            return "small labs"
        return "labs" if "e2e" in file and "test_local_etcd" not in file else file


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> Scheduling:
    """Use `Scheduling` to assign tests to workers."""
    return Scheduling(config, log)


@pytest.hookimpl(tryfirst=True)  # before pytest evaluates -m
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Skip test groups that were not requested, and run tests that create labs last.

    A group is requested by its name or by `long`, in -m or as an argument of `./lab test`. A file
    or test that is named explicitly always runs.
    """
    requested = groups.selected_markers(config.option.markexpr)
    named = {Path(arg.partition("::")[0]).resolve() for arg in config.args}
    for item in items:
        if not (item_groups := groups.groups_of(item)):
            continue
        item.add_marker("long")
        if not requested & {"long", *item_groups} and item.path not in named:
            reason = f"./lab test {' '.join(sorted(item_groups))} runs it"
            item.add_marker(pytest.mark.skip(reason=reason))
            item.stash[groups.EXCLUDED] = True

    def cost(item: pytest.Item) -> int:
        # A worker takes a whole file, so quick tests in an e2e file would pull its labs forward.
        if item.path.parent.name == "e2e":
            return len(_RUN_ORDER)
        return max((i for i, m in enumerate(_RUN_ORDER) if item.get_closest_marker(m)), default=1)

    items.sort(key=cost)


@pytest.fixture(autouse=True)
def _isolated_home(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Isolate unit tests from the user's state. Tests on real labs use the real cache."""
    if any(request.node.get_closest_marker(m) for m in _RUN_ORDER):
        return
    # Even if the daemon has the Debian image, unit tests must not build in it.
    monkeypatch.setattr(
        "labtool.provision.artifacts.node.base_image._DEFAULT", "labtool/no-such-image"
    )
    # A command that runs in this process would leave its download settings behind.
    monkeypatch.setattr("labtool.model.spec.downloads._overrides", {})
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path / "labtool-home"))
    for name in ("LABTOOL_CACHE", "LABTOOL_PYTHON", "KUBECONFIG", "DOCKER_HOST"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def three_masters() -> Topology:
    """The topology of a `3-master` lab on a host that meets all requirements."""
    return plan(port=host_facts.free_port())
