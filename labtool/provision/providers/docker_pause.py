"""Pauses containers without freezing a command that is just starting.

The daemon does not serialize `exec` and `pause`, so it can freeze runc while that starts a command.
Requests about that command then hang. Older daemons, such as Docker 20.10, hold the lock on the
container's list of commands meanwhile (daemon/exec.go), which can block `unpause` too.
"""

from __future__ import annotations

import time

from docker import APIClient
from docker.errors import NotFound

from labtool.provision.host import exec_lock
from labtool.wait import poll

_START_SECONDS = 30
# A client that has created an exec starts it within this time, unless it was killed.
_ABANDONED_SECONDS = 1


def pause(api: APIClient, container: str) -> None:
    """Freeze a container's processes, once all of its commands have started.

    Raises:
        ProviderError: a command does not start. The container keeps running.
    """
    with exec_lock.exclusive(container, _START_SECONDS):
        began = time.monotonic()
        for _ in poll(_START_SECONDS, every=0.01):
            if not _is_starting(api, container, time.monotonic() - began):
                api.pause(container)
                return
        raise exec_lock.still_starting(container, _START_SECONDS)


def _is_starting(api: APIClient, container: str, waited: float) -> bool:
    """Return whether any client, such as `docker exec`, has a command without a process yet."""
    for exec_id in api.inspect_container(container).get("ExecIDs") or ():
        try:
            state = api.exec_inspect(exec_id)
        except NotFound:
            continue
        is_pending = not state["Pid"] and state["ExitCode"] is None
        if is_pending and (state["Running"] or waited < _ABANDONED_SECONDS):
            return True
    return False
