"""Delays and drops a node's packets, to simulate a wide-area network in `labtool etcd drill`.

It works in user space, so that the kernel does not need netem.

Firewall rules pass each peer's packets to a netfilter queue, and this process releases them when
they are due. It runs on nodes and uses only the standard library. Message layout: Linux,
include/uapi/linux/netfilter/nfnetlink_queue.h.
"""

from __future__ import annotations

import heapq
import random
import select
import socket
import struct
import time
from contextlib import suppress
from typing import NamedTuple

_NETLINK_NETFILTER, _SO_RCVBUFFORCE = 12, 33
_PACKET, _VERDICT, _CONFIG = 0x300, 0x301, 0x302
_DROP, _ACCEPT = 0, 1
# Attribute type and value: bind the queue, copy only metadata, hold up to 16384 packets.
_SETUP = ((1, b"\1\0\0\0"), (2, struct.pack(">IB3x", 0, 1)), (3, struct.pack(">I", 16384)))
_RANDOM = random.Random()  # noqa: S311 - simulation, not security


class Shape(NamedTuple):
    """One direction of a link: delay and jitter in seconds, and the share of lost packets."""

    delay: float = 0.0
    jitter: float = 0.0
    loss: float = 0.0

    def delay_at(self, now: float, seed: str) -> float:
        """Return the delay at a given time.

        It drifts between random values, too slowly to reorder packets. With an independent value
        per packet, TCP would wait for the slowest, and load would raise the average.
        """
        if not self.jitter:
            return self.delay
        step, fraction = divmod(now / (2 * self.jitter), 1)
        current, following = (random.Random(f"{seed}{step + i}").uniform(-1, 1) for i in (0, 1))  # noqa: S311
        return self.delay + self.jitter * (current + (following - current) * fraction)

    def drops(self) -> bool:
        """Decide whether a packet is lost."""
        return _RANDOM.random() < self.loss


def serve(queues: dict[str, list[float]]) -> None:
    """Apply a Shape to each netfilter queue until the process is stopped."""
    shapes = {int(queue): Shape(*values) for queue, values in queues.items()}
    seed = _RANDOM.random()
    sock = _bind(list(shapes))
    # A heap of (due time, queue, packet ID). The kernel holds each packet until it gets a verdict.
    waiting: list[tuple[float, int, int]] = []
    while True:
        timeout = max(waiting[0][0] - time.monotonic(), 0) if waiting else None
        if select.select([sock], [], [], timeout)[0]:
            with suppress(OSError):  # the buffer overflowed, and the kernel dropped packets
                data, now = sock.recv(4096), time.monotonic()
                # The message type is at offset 4; the queue and packet ID start at 18.
                if struct.unpack_from("=H", data, 4)[0] == _PACKET:
                    queue, packet = struct.unpack_from(">H4xI", data, 18)
                    due = now + shapes[queue].delay_at(now, f"{seed}{queue}")
                    heapq.heappush(waiting, (due, queue, packet))
        while waiting and waiting[0][0] <= time.monotonic():
            _, queue, packet = heapq.heappop(waiting)
            verdict = _DROP if shapes[queue].drops() else _ACCEPT
            # Attribute 2 is NFQA_VERDICT_HDR.
            sock.send(_message(_VERDICT, queue, 2, struct.pack(">II", verdict, packet)))


def _bind(queues: list[int]) -> socket.socket:
    """Open a netlink socket that receives the packets of these queues."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
    for option in (socket.SO_RCVBUF, _SO_RCVBUFFORCE):  # the second can exceed the system's limit
        with suppress(PermissionError):
            sock.setsockopt(socket.SOL_SOCKET, option, 16 * 1024**2)
    for queue in queues:
        for attribute in _SETUP:
            sock.send(_message(_CONFIG, queue, *attribute))
    return sock


def _message(kind: int, queue: int, attribute: int, value: bytes) -> bytes:
    """Encode a netlink request with one attribute for a netfilter queue."""
    body = struct.pack(">2xH", queue) + struct.pack("=HH", 4 + len(value), attribute) + value
    return struct.pack("=IHH8x", 16 + len(body), kind, 1) + body


def round_trips(address: str, port: int, seconds: float) -> tuple[list[float], str]:
    """Open TCP connections for `seconds`. Return their round-trip times, and the last error."""
    samples, last_error, end = [], "", time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            with socket.create_connection((address, port), 3) as sock:
                info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 72)
            samples.append(struct.unpack_from("=I", info, 68)[0] / 1e6)  # tcpi_rtt
        except OSError as error:
            last_error = str(error)
        time.sleep(0.05)
    return samples, last_error
