"""Tests that pod traffic fails closed by default while the NetworkPolicy enforcer is down."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.helpers.e2e.harness import AGNHOST, Lab, Labs, until

pytestmark = [pytest.mark.e2e, pytest.mark.cni, pytest.mark.feature("flannel")]

PORT = 8080
# Prints when systemd started each unit, in microseconds since boot.
_STARTED = "systemctl show --value -p ActiveEnterTimestampMonotonic network-policies kubelet"


def start_pods(lab: Lab) -> str:
    """Start a client pod and a server pod, and return the server's address."""
    lab.run_pod("client")
    args = ("--restart=Never", "--", "netexec", f"--http-port={PORT}")
    lab.kubectl("run", "server", f"--image={AGNHOST}", *args)
    lab.await_condition("Ready", "pod/server")
    return lab.kubectl("get", "pod", "server", "-o", "jsonpath={.status.podIP}").out


def can_connect(lab: Lab, address: str) -> bool:
    """Return whether the client pod can connect to an address within two seconds."""
    line = ("nc", "-z", "-w", "2", address, str(PORT))
    return lab.kubectl("exec", "client", "--", *line, code=None).code == 0


@contextmanager
def enforcer_frozen(lab: Lab) -> Iterator[None]:
    """Freeze the NetworkPolicy enforcer for the duration of the block."""
    lab.script("m1", "kill -STOP $(pidof netpol)")
    try:
        yield
    finally:
        # Its liveness probe may have ended it in the meantime.
        lab.script("m1", "for pid in $(pidof netpol); do kill -CONT $pid; done")


def test_new_connections_are_blocked_while_the_network_policy_enforcer_is_frozen(
    labs: Labs,
) -> None:
    """This holds even without any policy, because only the enforcer knows that there is none."""
    lab = labs.create("1-node", "closed")
    address = start_pods(lab)
    assert can_connect(lab, address)
    with enforcer_frozen(lab):
        assert not can_connect(lab, address)
    until(lambda: can_connect(lab, address), 20, "connections pass when the enforcer is back")
    lab.run("restart")
    rules, kubelet = map(int, lab.script("m1", _STARTED).split())
    assert rules < kubelet
    lab.delete()


@pytest.mark.release("variant")
def test_fail_open_lab_allows_connections_while_the_network_policy_enforcer_is_frozen(
    labs: Labs,
) -> None:
    """Policies are still enforced while the enforcer runs."""
    lab = labs.create("1-node", "open", "--set", "network_policies=fail-open")
    address = start_pods(lab)
    lab.run("verify", "NETPOL")
    with enforcer_frozen(lab):
        until(lambda: can_connect(lab, address), 30, "connections pass without the enforcer")
    lab.delete()
