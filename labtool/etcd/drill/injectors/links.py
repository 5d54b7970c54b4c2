"""Breaks or delays the connections between etcd members in `labtool etcd drill --local`.

Each member's peer port is behind a TCP proxy (link_proxy.py), which this module starts and
controls. A link is a pair of member names: the sender and the receiver.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

from labtool.errors import LabtoolError
from labtool.etcd.drill.injectors import link_proxy
from labtool.etcd.drill.settings.sites import Link
from labtool.node_scripts.shaper import Shape


class Links:
    """Runs the proxies while the block lasts. Each method replaces its previous setting.

    Args:
        members: by name, the port that peers connect to, the member's own port, and its PID file.
    """

    def __init__(self, members: Mapping[str, tuple[int, int, Path]]) -> None:
        self._members = members

    def __enter__(self) -> Self:
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", link_proxy.__name__],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            bufsize=0,
            # Survives Ctrl-C while faults are reverted, and exits when its input is closed.
            start_new_session=True,
        )
        for name, (port, backend, pid_file) in self._members.items():
            self._send("listen", name, port, backend, str(pid_file))
        return self

    def __exit__(self, *error: object) -> None:
        with self._process:
            self._process.kill()

    def cut(self, links: Iterable[Link]) -> None:
        """Reset the connections opened over these links, and reject new ones."""
        self._send("cut", list(links))

    def block(self, links: Iterable[Link]) -> None:
        """Silently withhold the data sent over these links, whichever side connected."""
        self._send("block", list(links))

    def shape(self, shapes: Mapping[Link, Shape]) -> None:
        """Delay the data sent over these links."""
        self._send("shape", list(shapes.items()))

    def round_trips(self, links: Sequence[Link], seconds: float) -> list[list[float]]:
        """Send probes through the proxy for some time; return each link's samples in seconds."""
        return list(self._send("measure", links, seconds))

    def of_member(self, name: str) -> frozenset[Link]:
        """Return all links from and to a member."""
        others = [other for other in self._members if other != name]
        return frozenset(pair for o in others for pair in ((name, o), (o, name)))

    def _send(self, *command: Any) -> Any:
        with suppress(OSError, ValueError):
            if self._process.stdin and self._process.stdout:
                self._process.stdin.write(json.dumps(command).encode() + b"\n")
                return json.loads(self._process.stdout.readline())
        raise LabtoolError(
            f"the proxy between the local etcd members exited during `{command[0]}`",
            next_step="rerun the command; another process may have taken one of its ports",
        )
