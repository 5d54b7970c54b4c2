"""Runs the root shells behind the web UI's terminals.

A shell outlives its WebSocket, so that it survives a reloaded page or a lost connection. The next
connection receives its recent output.
"""

from __future__ import annotations

import asyncio
import os
import re
import secrets
import signal
import subprocess
import termios
import time
from contextlib import suppress

from tornado.iostream import PipeIOStream, StreamClosedError
from tornado.websocket import WebSocketClosedError, WebSocketHandler

from labtool import process
from labtool.clients.nodes.terminal import LOGIN_SHELL
from labtool.errors import ProviderError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.node_scripts.node_checkpoint import TERMINAL
from labtool.provision.providers import Provider

# Docker leaves a shell running when its client disconnects. So _SHELL writes its PID to the file
# named by $0, and _HANG_UP later sends SIGHUP to that PID.
_SHELL = 'echo $$ > "$0"; cd; TERM=xterm-256color exec "$@"'
_HANG_UP = 'kill -HUP "$(cat "$0")"; rm -f "$0"'
# The close code for a page whose shell another page has taken. It must not reconnect by itself.
TAKEN = 4000
# Turns a terminal mode on or off, such as `ESC[?1049h` for the alternate screen.
_MODE = re.compile(rb"\x1b\[\?([0-9;]{1,20})[hl]")
_MAX_MODES = 100
_CHUNK_BYTES = 65536


class Scrollback:
    """Keeps recent output, and the terminal modes that older output has set."""

    def __init__(self, size: int = 1 << 18) -> None:
        self._size, self._output = size, bytearray()
        self._modes: dict[bytes, bytes] = {}

    def add(self, data: bytes) -> None:
        """Append output, and drop the oldest if there is too much."""
        self._output += data
        if len(self._output) > 2 * self._size:
            # The cut is before an escape sequence or a line if possible, so that it splits neither.
            starts = (self._output.find(mark, self._size) for mark in (b"\x1b", b"\n"))
            cut = min((start for start in starts if start >= 0), default=self._size)
            self._modes |= {m[1]: m[0] for m in _MODE.finditer(bytes(self._output[:cut]))}
            self._modes = dict(list(self._modes.items())[-_MAX_MODES:])
            del self._output[:cut]

    def replay(self) -> bytes:
        """Return the output that restores the screen in a new terminal."""
        return b"".join(self._modes.values()) + self._output


class Shell:
    """Runs the client that `labtool shell` uses, on a pseudo-terminal.

    Attributes:
        task: forwards the output. Cancelling it ends the shell.
        page: the connection that shows the shell, if any.
        detached_at: the monotonic time at which its last connection closed.
    """

    def __init__(self, topology: Topology, provider: Provider, node: Node) -> None:
        self._topology, self._provider, self._node = topology, provider, node
        self._pid_file = f"/run/{TERMINAL}-{secrets.token_hex(4)}"
        shell = ["sh", "-c", _SHELL, self._pid_file, *LOGIN_SHELL]
        primary, secondary = os.openpty()
        self._child = subprocess.Popen(
            provider.argv(topology, node, shell, terminal=True),
            stdin=secondary,
            stdout=secondary,
            stderr=secondary,
            env={k: v for k, v in os.environ.items() if k not in {"COLUMNS", "LINES"}},
            text=True,
            start_new_session=True,
        )
        os.close(secondary)
        self._pty, self._scrollback = PipeIOStream(primary), Scrollback()
        self.page: WebSocketHandler | None = None
        self.detached_at = time.monotonic()
        self.task = asyncio.create_task(self._forward())

    @property
    def ended(self) -> bool:
        """Whether the shell accepts no more input."""
        return self._pty.closed()

    def attach(self, page: WebSocketHandler) -> None:
        """Show the shell on this connection instead of any other."""
        if self.page:
            self.page.close(TAKEN)
        self.page = page
        if output := self._scrollback.replay():
            page.write_message("replay")
            page.write_message(output, binary=True)

    def detach(self) -> None:
        """Keep the shell running without a connection."""
        self.page, self.detached_at = None, time.monotonic()

    async def write(self, data: bytes) -> None:
        """Pass on input."""
        with suppress(StreamClosedError):
            await self._pty.write(data)

    def resize(self, columns: int, rows: int) -> None:
        """Set the size of the terminal."""
        termios.tcsetwinsize(self._pty.fileno(), (rows, columns))
        self._child.send_signal(signal.SIGWINCH)

    def end(self) -> None:
        """End the shell. Only the event loop may call this."""
        self._pty.close()

    async def _forward(self) -> None:
        try:
            with suppress(OSError):
                while True:
                    data = await self._pty.read_bytes(_CHUNK_BYTES, partial=True)
                    self._scrollback.add(data)
                    if self.page:
                        with suppress(WebSocketClosedError):
                            await self.page.write_message(data, binary=True)
                    else:  # no browser slows down a program that prints without end
                        await asyncio.sleep(0.05)
        finally:
            self._pty.close()
            if self.page:
                self.page.close()
            # The server's exit cancels this task again.
            await asyncio.shield(asyncio.get_running_loop().run_in_executor(None, self._hang_up))

    def _hang_up(self) -> None:
        process.terminate_group(self._child)
        with suppress(ProviderError, OSError):  # the node or the Docker daemon has stopped
            command = ["sh", "-c", _HANG_UP, self._pid_file]
            self._provider.execute(self._topology, self._node, command)
