"""Runs the checks of `labtool verify` under plain pytest, on the nodes given with --hosts.

Usage: `pytest --pyargs labtool.verify.suite --hosts=...`. A row is one run of a check on one
target, such as a node.
"""

from __future__ import annotations

from contextlib import ExitStack

import pytest
import testinfra
from testinfra.host import Host

from labtool.errors import LabtoolError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.verify.node import connect
from labtool.verify.running import plugin, runner
from labtool.verify.running.child import Instructions
from labtool.verify.running.session import Session

# pytest-testinfra's connection options.
_OPTIONS = (
    *("connection", "ssh_config", "ssh_identity_file", "sudo", "sudo_user"),
    *("ansible_inventory", "force_ansible"),
)
_ERROR = pytest.StashKey[str]()


def pytest_configure(config: pytest.Config) -> None:
    """Select the checks of the given hosts. Cluster-wide checks need every node of the lab."""
    try:
        topology, names = _connect(config)
        cleanup = ExitStack()
        cleanup.enter_context(runner.verify_lock(topology.name))
    except LabtoolError as error:
        config.stash[_ERROR] = str(error)
        return
    config.add_cleanup(cleanup.close)
    all_names = {node.name for node in topology.nodes}
    # With no selectors and no user tests, this selects all built-in checks.
    selection = runner.resolve_selection(topology, (), ())
    rows = {row.id for row in selection.rows if names.issuperset(row.nodes or all_names)}
    config.stash[plugin.SESSION_KEY] = Session(Instructions(selection.topology, rows))
    config.pluginmanager.register(plugin)


def pytest_collectstart(collector: pytest.Collector) -> None:
    """Report a setup error. With `--pyargs`, raising it any earlier prints a traceback."""
    if _ERROR in collector.config.stash:
        raise pytest.UsageError(collector.config.stash[_ERROR])


def _connect(config: pytest.Config) -> tuple[Topology, set[str]]:
    """Register the hosts' connections; return their lab and their node names."""
    if hasattr(config, "workerinput"):
        raise LabtoolError("the checks share test objects and cannot run under pytest-xdist")
    specs = filter(None, (config.getoption("hosts", None) or "").split(","))
    options = {name: config.getoption(name, None) for name in _OPTIONS}
    identified = [(*_identify(host), host) for host in testinfra.get_hosts(list(specs), **options)]
    if len({topology.name for topology, _, _ in identified}) != 1:
        raise LabtoolError("--hosts must list nodes of one lab, such as docker://3-master-m1")
    connect.PYTEST_HOSTS.update({node.machine: host for _, node, host in identified})
    return identified[0][0], {node.name for _, node, _ in identified}


def _identify(host: Host) -> tuple[Topology, Node]:
    """Find a host in the user's labs by its IP addresses, which works with every backend."""
    name = host.backend.get_pytest_id()
    result = connect.run(host.backend, "id -u && hostname -I")
    if result.failed:
        raise LabtoolError(f"cannot run commands on {name}: {result.stderr.strip()}")
    uid, *addresses = result.stdout.split()
    if uid != "0":
        raise LabtoolError(f"the checks need root on {name}; add --sudo")
    matches = [(t, node) for t in lab.known() for node in t.nodes if node.address in addresses]
    # If several labs have this address, the host's name decides.
    matches = [(t, node) for t, node in matches if node.machine == host.backend.hostname] or matches
    if len(matches) != 1:
        raise LabtoolError(
            f"{name} matches {len(matches)} nodes of your labs", next_step="labtool list"
        )
    return matches[0]
