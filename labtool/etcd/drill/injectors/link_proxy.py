"""TCP proxies that cut or delay the traffic between etcd members in `labtool etcd drill --local`.

links.Links starts this module as a process, and sends it commands as JSON lines on standard input.
A link is a pair of member names: the sender and the receiver.

    connecting member -> proxy (_accept) -> queue (_copy) -> delay (_deliver) -> called member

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
from typing import Any, NamedTuple

from labtool.node_scripts.shaper import Shape

HOST = "127.0.0.1"
# The bytes per read, and the most chunks that may be waiting in each direction.
_READ_BYTES, _IN_FLIGHT = 65536, 4096
# A proxy cannot drop packets, so it stalls as TCP would: Linux's minimum retransmission timeout.
_RETRANSMIT_SECONDS = 0.2
# Identifying a connection is costly, so a rejection is delayed to slow down a member's retries.
_REJECT_SECONDS = 5.0
_BLOCKED_POLL_SECONDS = 0.05

_Link = tuple[str, ...]


class _Stream(NamedTuple):
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter


class _Chunk(NamedTuple):
    due: float  # the time.monotonic() value at which to deliver it
    data: bytes


_END_OF_STREAM = _Chunk(due=0, data=b"")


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
        self._cut_changed.set()  # ends the delayed rejections, so that those members retry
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
        # near <-> front, then the relay, then back <-> far
        sockets = (*socket.socketpair(), *socket.socketpair())
        near, front, back, far = [
            _Stream(*await asyncio.open_connection(sock=sock)) for sock in sockets
        ]
        relay = asyncio.create_task(self._relay(link, front, back))
        samples, end = [], time.monotonic() + seconds
        while (sent := time.monotonic()) < end:
            for sender, receiver in ((near, far), (far, near)):
                sender.writer.write(b".")
                await receiver.reader.read(1)
            samples.append(time.monotonic() - sent)
            await asyncio.sleep(0.02)
        near.writer.close()
        far.writer.close()
        await relay
        return samples

    async def _accept(
        self, name: str, backend: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Relay a connection to member `name` on port `backend`, or reject it on a cut link."""
        # OSError includes the timeout of a rejection. TypeError means that the connection was
        # already reset, and so has no peer name.
        with suppress(OSError, TypeError):
            source_port = writer.get_extra_info("peername")[1]
            proxy_port = writer.get_extra_info("sockname")[1]
            sender = await asyncio.to_thread(self._owner, source_port, proxy_port)
            link = (sender, name)
            if link in self._cut:
                await asyncio.wait_for(self._cut_changed.wait(), _REJECT_SECONDS)
            else:
                self._open[writer] = link
                member = _Stream(*await asyncio.open_connection(HOST, backend))
                await self._relay(link, _Stream(reader, writer), member)
        self._open.pop(writer, None)
        writer.close()

    async def _relay(self, link: _Link, front: _Stream, back: _Stream) -> None:
        """Copy data in both directions between a connecting member and the one that it calls."""
        reverse_link = link[::-1]
        await asyncio.gather(
            self._copy(link, front.reader, back.writer),
            self._copy(reverse_link, back.reader, front.writer),
        )

    async def _copy(
        self, link: _Link, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forward data. Reading continues during the delay, so that it does not limit bandwidth."""
        queue: asyncio.Queue[_Chunk] = asyncio.Queue(_IN_FLIGHT)
        delivery = asyncio.create_task(self._deliver(link, queue, writer))
        with suppress(OSError):
            while data := await reader.read(_READ_BYTES):
                await queue.put(_Chunk(self._due_time(link), data))
        if link in self._blocked:
            delivery.cancel()  # the sender has gone, so the withheld data is lost
        else:
            await queue.put(_END_OF_STREAM)
            await delivery
        writer.close()

    def _due_time(self, link: _Link) -> float:
        shape, now = self._shapes.get(link, Shape()), time.monotonic()
        retransmission = _RETRANSMIT_SECONDS + 2 * shape.delay if shape.drops() else 0
        return now + shape.delay_at(now, str(link)) + retransmission

    async def _deliver(
        self, link: _Link, queue: asyncio.Queue[_Chunk], writer: asyncio.StreamWriter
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
            if _has_open(pid_file, sockets):
                return name
        return ""


def _has_open(pid_file: Path, sockets: set[str]) -> bool:
    with suppress(OSError):  # the member is not running
        for descriptor in Path("/proc", pid_file.read_text(), "fd").iterdir():
            with suppress(OSError):  # it has just closed this descriptor
                if str(descriptor.readlink()) in sockets:
                    return True
    return False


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
