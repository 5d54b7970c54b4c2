"""Tests that the API stays available at the virtual IP if one of two load balancers fails."""

from __future__ import annotations

import ssl
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

import httpx2
import pytest

from tests.helpers import pace
from tests.helpers.e2e.harness import Lab, docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.ha, pytest.mark.feature("two-load-balancers")]

PAIR = ("lb1", "lb2")
GAP_SECONDS = 3.0
# The request timeout. A request that gets no response is retried.
REQUEST_TIMEOUT_SECONDS = 0.5


@dataclass(slots=True)
class PollHistory:
    """The monotonic times at which the API responded."""

    response_times: list[float] = field(default_factory=list)

    def longest_gap(self) -> float:
        """Return the longest time without a response, in seconds."""
        return max(
            b - a for a, b in zip(self.response_times, self.response_times[1:], strict=False)
        )


@contextmanager
def polling_api(lab: Lab) -> Iterator[PollHistory]:
    """Poll the API at the virtual IP during the block, with a new connection each time."""
    server = f"https://{lab.topology['endpoint']}/readyz"
    tls = ssl.create_default_context(cafile=lab.state / "pki" / "ca.crt")
    history, stop = PollHistory(), threading.Event()

    def poll() -> None:
        while not stop.is_set():
            try:
                response = httpx2.get(
                    server, verify=tls, trust_env=False, timeout=REQUEST_TIMEOUT_SECONDS
                )
            except httpx2.HTTPError:
                continue
            if response.is_success:
                history.response_times.append(time.monotonic())
            time.sleep(0.05)

    thread = threading.Thread(target=poll)
    thread.start()
    try:
        until(lambda: history.response_times, 10, "the API responds at the virtual IP")
        yield history
        last = time.monotonic()
        until(lambda: history.response_times[-1] > last, 15, "the API responds again")
    finally:
        stop.set()
        thread.join()


def holders(lab: Lab, among: tuple[str, ...] = PAIR) -> list[str]:
    """Return the load balancers that hold the virtual IP."""
    show = ("ip", "-4", "-o", "address", "show", "to", lab.topology["virtual_address"])
    return [name for name in among if lab.on(name, *show).out]


def other_balancer(name: str) -> str:
    """Return the name of the other load balancer."""
    return PAIR[1 - PAIR.index(name)]


def kill(lab: Lab, name: str) -> Callable[[], object]:
    """Kill a load balancer, and return a function that starts it again."""
    docker_cli("kill", lab.machine(name))
    return lambda: docker_cli("start", lab.machine(name))


def pause(lab: Lab, name: str) -> Callable[[], object]:
    """Freeze a load balancer, whose kernel still answers ARP. Return a function to resume it."""
    docker_cli("pause", lab.machine(name))
    return lambda: docker_cli("unpause", lab.machine(name))


def stop_haproxy(lab: Lab, name: str) -> Callable[[], object]:
    """Stop only HAProxy, leaving keepalived running. Return a function that starts it again."""
    lab.on(name, "systemctl", "stop", "haproxy")
    return lambda: lab.on(name, "systemctl", "start", "haproxy")


def test_lab_with_two_load_balancers_uses_the_virtual_ip_and_passes_verify(pair_lab: Lab) -> None:
    assert "2 load balancers" in pair_lab.created.err
    server = f"https://{pair_lab.topology['virtual_address']}:6443"
    assert f"server: {server}" in (pair_lab.state / "pki" / "admin.conf").read_text()
    for file in ("admin.conf", "super-admin.conf"):
        pair_lab.on("m1", "grep", f"server: {server}", f"/etc/kubernetes/{file}")
    (row,) = [r for r in pair_lab.cli.run("list", "--json").data if r["name"] == pair_lab.name]
    assert row["api"] == server
    assert docker_cli("port", pair_lab.machine("lb1")).out == ""
    rows = {r["id"] for r in pair_lab.verified()}
    assert {"V-LB-ADDRESS", "V-LB-VRRP[lb2]", "V-PORTS-OPEN[lb2:112]"} <= rows


@pytest.mark.parametrize("lose", [kill, pause, stop_haproxy], ids=lambda f: f.__name__)
def test_api_stays_available_if_a_load_balancer_fails(
    pair_lab: Lab, lose: Callable[[Lab, str], Callable[[], object]]
) -> None:
    """Failover takes under 3 s, and the recovered load balancer does not take the IP back."""
    (lost,) = holders(pair_lab)
    with pair_lab.broken():
        with polling_api(pair_lab) as history:
            recover = lose(pair_lab, lost)
            until(lambda: holders(pair_lab, (other_balancer(lost),)), 10, "the virtual IP moves")
            time.sleep(1)
        # reports the measurement
        print(f"{lose.__name__} of {lost}: {history.longest_gap():.2f} s without an answer")  # noqa: T201
        assert history.longest_gap() < pace.scaled(GAP_SECONDS)
        recover()
        until(lambda: len(holders(pair_lab)) == 1, 15, "only one holds the virtual IP")
        unit = ("systemctl", "is-active", "haproxy", "keepalived")
        until(lambda: pair_lab.on(lost, *unit, code=None).code == 0, 15, f"{lost} has recovered")
        # A frozen load balancer never learns that it lost the IP, so priority decides who keeps it.
        if lose is not pause:
            assert holders(pair_lab) == [other_balancer(lost)]
    assert pair_lab.run("verify", "LB", "--json").data["passed"]


@pytest.mark.release("variant")
def test_load_balancer_pair_is_unchanged_by_create_and_restart(pair_lab: Lab) -> None:
    before = (pair_lab.machines(), pair_lab.fingerprint(), pair_lab.topology)
    assert "0 changed" in pair_lab.create().err
    pair_lab.run("restart")
    assert (pair_lab.machines(), pair_lab.fingerprint(), pair_lab.topology) == before
    assert pair_lab.run("verify", "LB", "PORTS", "APISERVER", "--json").data["passed"]
