"""TCP proxies that cut or delay the traffic between etcd members in `labtool etcd drill --local`.

links.Links starts this module as a process, and sends it commands as JSON lines on standard input.
A link is a pair of member names: the sender and the receiver.

It is a separate process so that the workload's threads cannot delay its timers. All members are on
loopback, so it identifies a connecting member by the process that owns the socket (proc_pid_fd(5),
proc_net(5)).
"""

from __future__ import annotations

import asyncio
import json
import os
import selectors
import socket
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from labtool.node_scripts.shaper import Shape

HOST = "127.0.0.1"
# The bytes per read, and the most chunks that may be waiting in each direction.
_CHUNK, _IN_FLIGHT = 65536, 4096
# A proxy cannot drop packets, so it stalls as TCP would: Linux's minimum retransmission timeout.
_RETRANSMIT_SECONDS = 0.2
# Identifying a connection is costly, so a rejection is delayed to slow down a member's retries.
_REJECT_SECONDS = 5.0
_BLOCKED_POLL_SECONDS = 0.05

_Link = tuple[str, ...]
_Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Proxy:
    """The proxies of all members. Each public method is a command, described in links.Links."""

    def __init__(self) -> None:
        self._pid_files: dict[str, Path] = {}
        self._cut: set[_Link] = set()
        self._cut_changed = asyncio.Event()
        self._blocked: set[_Link] = set()
        self._shapes: dict[_Link, Shape] = {}
        self._open: dict[asyncio.StreamWriter, _Link] = {}

    async def listen(self, name: str, port: int, backend: int, pid_file: str) -> None:
        """Start a member's proxy."""
        self._pid_files[name] = Path(pid_file)
        await asyncio.start_server(partial(self._accept, name, backend), HOST, port)

    async def cut(self, links: list[list[str]]) -> None:
        """Reset the connections over these links, and reject new ones."""
        self._cut = {tuple(link) for link in links}
        self._cut_changed.set()
        self._cut_changed.clear()
        for writer, link in self._open.items():
            if link in self._cut:
                writer.transport.abort()

    async def block(self, links: list[list[str]]) -> None:
        """Hold back the data sent over these links until they are unblocked."""
        self._blocked = {tuple(link) for link in links}

    async def shape(self, shapes: list[list[Any]]) -> None:
        """Set the delay, jitter and packet loss of each link."""
        self._shapes = {tuple(link): Shape(*values) for link, values in shapes}

    async def measure(self, links: list[list[str]], seconds: float) -> list[list[float]]:
        """Measure round trips over each link, and return the samples in seconds."""
        return await asyncio.gather(*(self._ping(tuple(link), seconds) for link in links))

    async def _ping(self, link: _Link, seconds: float) -> list[float]:
        """Send one byte back and forth through the relay, and return the round-trip times."""
        sockets = (*socket.socketpair(), *socket.socketpair())
        near, front, back, far = [await asyncio.open_connection(sock=sock) for sock in sockets]
        relay = asyncio.create_task(self._relay(link, front, back))
        samples, end = [], time.monotonic() + seconds
        while (sent := time.monotonic()) < end:
            for (_, writer), (reader, _) in ((near, far), (far, near)):
                writer.write(b".")
                await reader.read(1)
            samples.append(time.monotonic() - sent)
            await asyncio.sleep(0.02)
        for _, writer in (near, far):
            writer.close()
        await relay
        return samples

    async def _accept(
        self, name: str, backend: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with suppress(OSError, TypeError):  # a connection that was already reset has no peer name
            ports = [writer.get_extra_info(end)[1] for end in ("peername", "sockname")]
            link = (await asyncio.to_thread(self._owner, *ports), name)
            if link not in self._cut:
                self._open[writer] = link
                member = await asyncio.open_connection(HOST, backend)
                await self._relay(link, (reader, writer), member)
            else:
                await asyncio.wait_for(self._cut_changed.wait(), _REJECT_SECONDS)
        self._open.pop(writer, None)
        writer.close()

    async def _relay(self, link: _Link, front: _Stream, back: _Stream) -> None:
        """Copy data in both directions between a connecting member and the one that it calls."""
        front_reader, front_writer = front
        back_reader, back_writer = back
        reverse_link = link[::-1]
        await asyncio.gather(
            self._copy(link, front_reader, back_writer),
            self._copy(reverse_link, back_reader, front_writer),
        )

    async def _copy(
        self, link: _Link, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forward data. Reading continues during the delay, so that it does not limit bandwidth."""
        queue: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(_IN_FLIGHT)
        delivery = asyncio.create_task(self._deliver(link, queue, writer))
        with suppress(OSError):
            while data := await reader.read(_CHUNK):
                shape, now = self._shapes.get(link, Shape()), time.monotonic()
                stall = _RETRANSMIT_SECONDS + 2 * shape.delay if shape.drops() else 0
                await queue.put((now + shape.delay_at(now, str(link)) + stall, data))
        if link in self._blocked:
            delivery.cancel()
        else:
            await queue.put((0, b""))
            await delivery
        writer.close()

    async def _deliver(
        self, link: _Link, queue: asyncio.Queue[tuple[float, bytes]], writer: asyncio.StreamWriter
    ) -> None:
        """Write each queued chunk when it is due. An empty chunk ends the stream."""
        while True:
            due, data = await queue.get()
            if not data:
                return
            while (wait := self._seconds_to_wait(link, due)) > 0:  # noqa: ASYNC110
                await asyncio.sleep(wait)
            if not writer.is_closing():
                with suppress(OSError):
                    writer.write(data)
                    await writer.drain()

    def _seconds_to_wait(self, link: _Link, due: float) -> float:
        if link in self._blocked:
            return _BLOCKED_POLL_SECONDS
        return due - time.monotonic()

    def _owner(self, source: int, target: int) -> str:
        """Return the member that opened a connection between two ports; empty for others."""
        # In /proc/net/tcp, columns 1 and 2 end in the local and remote port in hexadecimal, and
        # column 9 is the socket's inode.
        ends = [f"{source:04X}", f"{target:04X}"]
        rows = map(str.split, Path("/proc/net/tcp").read_text(encoding="ascii").splitlines())
        sockets = {f"socket:[{row[9]}]" for row in rows if [row[1][-4:], row[2][-4:]] == ends}
        for name, pid_file in self._pid_files.items():
            with suppress(OSError):
                for descriptor in Path("/proc", pid_file.read_text(), "fd").iterdir():
                    with suppress(OSError):
                        if str(descriptor.readlink()) in sockets:
                            return name
        return ""


async def _serve() -> None:
    proxy = Proxy()
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, *arguments = json.loads(line)
        sys.stdout.write(json.dumps(await getattr(proxy, command)(*arguments)) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    with suppress(PermissionError):
        # Keep the timers accurate on a busy host, unless the user gave the drill a low priority.
        if os.getpriority(os.PRIO_PROCESS, 0) <= 0:
            os.setpriority(os.PRIO_PROCESS, 0, -15)
    # epoll would round every delay up to a whole millisecond.
    asyncio.SelectorEventLoop(selectors.SelectSelector()).run_until_complete(_serve())
