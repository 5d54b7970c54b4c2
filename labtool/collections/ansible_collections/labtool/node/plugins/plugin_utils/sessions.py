# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""A lasting session in each container, shared by all workers that Ansible forks.

An exec costs the engine 65 ms of CPU, and Python 45 ms more to start, while a task of ours takes
20: thirty of them make a three-master lab. Ansible gives a machine one task at a time, so what
its parent process has opened serves one worker after the other.
"""

from __future__ import annotations

import select
from pathlib import Path

from labtool.host.container_exec import STDOUT, Exec

SERVER = Path(__file__).with_name("server.py")
WORD = 8


class Session:
    """An exec of `server.py` in a container.

    Raises:
        OSError: the engine refuses.
    """

    def __init__(self, container: str) -> None:
        argv = ["/usr/bin/python3", "-c", SERVER.read_text(encoding="utf-8")]
        self._exec = Exec(container, argv, stdin=True)

    def idle(self) -> bool:
        """Whether it waits for a module; one that has ended has something to read: the end."""
        return not select.select([self._exec.socket], [], [], 0)[0]

    def run(self, module: bytes) -> tuple[int, bytes, bytes]:
        """Run a module's text; return exit code, output and errors.

        Raises:
            OSError: the session ended before the module did.
        """
        self._exec.send(len(module).to_bytes(WORD, "big") + module)
        got, wanted = bytearray(), 3 * WORD
        errors = bytearray()
        for kind, chunk in self._exec.frames():
            (got if kind == STDOUT else errors).extend(chunk)
            if len(got) >= 3 * WORD:
                wanted = 3 * WORD + sum(_words(got)[1:])
            if len(got) >= wanted:
                code, length, _ = _words(got)
                said = bytes(got[3 * WORD :])
                return code, said[:length], said[length:]
        raise OSError(f"the session ended: {errors.decode(errors='replace')[-500:]}")


def _words(text: bytearray) -> list[int]:
    return [int.from_bytes(text[n : n + WORD], "big") for n in range(0, 3 * WORD, WORD)]


_OPEN: dict[str, Session] = {}


def begin(container: str) -> None:
    """Open a session in a container that is up; without one, each task is an exec of its own."""
    if container not in _OPEN:
        try:
            _OPEN[container] = Session(container)
        except OSError:
            return


def of(container: str) -> Session | None:
    """The session that this process or its parent has opened, if it still serves."""
    session = _OPEN.get(container)
    return session if session and session.idle() else None
