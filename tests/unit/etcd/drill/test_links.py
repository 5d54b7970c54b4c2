"""Tests the proxies between local members with real sockets."""

from __future__ import annotations

import os
import socket
import statistics
import threading
import time
from contextlib import suppress

import pytest

from labtool.etcd.drill.injectors.links import Links
from labtool.node_scripts.shaper import Shape
from labtool.provision.host.host_facts import free_port

A_TO_B, B_TO_A = ("a", "b"), ("b", "a")


@pytest.fixture
def connection(tmp_path):
    """The proxies, and both ends of a connection from member a (this process) to member b."""
    (tmp_path / "a").write_text(str(os.getpid()))
    with socket.create_server(("127.0.0.1", 0)) as server:
        port, backend = free_port(), server.getsockname()[1]
        members = {"a": (0, backend, tmp_path / "a"), "b": (port, backend, tmp_path / "b")}
        with (
            Links(members) as links,
            socket.create_connection(("127.0.0.1", port), 20) as a,
            server.accept()[0] as b,
        ):
            b.settimeout(20)
            yield links, a, b


def transit(sender, receiver):
    started = time.monotonic()
    sender.sendall(b"x")
    assert receiver.recv(1) == b"x"
    return time.monotonic() - started


def test_simulated_link_round_trip_is_within_ten_percent_of_requested(connection):
    links, a, b = connection
    links.shape(dict.fromkeys([A_TO_B, B_TO_A], Shape(0.1)))
    assert min(transit(a, b) + transit(b, a) for _ in range(5)) == pytest.approx(0.2, rel=0.1)
    assert min(links.round_trips([A_TO_B], 0.5)[0]) == pytest.approx(0.2, rel=0.1)


def test_simulated_link_delay_does_not_limit_bandwidth(connection):
    links, a, b = connection
    links.shape({A_TO_B: Shape(0.25, 0.1)})
    data, started = os.urandom(8 * 1024**2), time.monotonic()
    threading.Thread(target=a.sendall, args=[data]).start()
    with b.makefile("rb") as stream:
        assert stream.read(len(data)) == data
    assert time.monotonic() - started < 8  # one delay per 64 KiB would take 32 s


def test_simulated_link_blocked_in_one_direction_works_in_the_other(connection):
    links, a, b = connection
    links.block([A_TO_B])
    a.sendall(b"held")
    transit(b, a)
    b.settimeout(0.3)
    with pytest.raises(TimeoutError):
        b.recv(4)
    links.block([])
    b.settimeout(20)
    assert b.recv(4) == b"held"


def test_cutting_a_simulated_link_closes_both_ends(connection):
    links, *ends = connection
    links.cut([A_TO_B])
    for end in ends:
        with suppress(ConnectionResetError):
            assert end.recv(1) == b""


def test_simulated_link_packet_loss_adds_retransmission_delay(connection):
    links, a, b = connection
    links.shape({A_TO_B: Shape(loss=1)})
    assert transit(a, b) >= 0.2


def test_simulated_link_jitter_preserves_packet_order_and_mean_delay():
    times = [n / 200 for n in range(2000)]
    delays = [Shape(0.02, 0.01).delay_at(now, "link") for now in times]
    arrivals = [now + delay for now, delay in zip(times, delays, strict=True)]
    assert arrivals == sorted(arrivals)
    assert statistics.mean(delays) == pytest.approx(0.02, rel=0.05)
    assert 0.01 <= min(delays) < 0.012
    assert 0.028 < max(delays) <= 0.03
