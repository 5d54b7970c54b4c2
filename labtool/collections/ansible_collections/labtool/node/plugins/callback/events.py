# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""An Ansible callback plugin that reports a playbook's progress to labtool as JSON lines.

labtool reads them from a pipe instead of parsing Ansible's own output, whose format is not stable.

It also prepares Ansible's main process for its forked workers, which inherit the modules that are
imported here without being used, and a running Python process (a "session") in each container.
"""

from __future__ import annotations

import gc
import json
import os
import select
import signal
import threading
import time
from typing import Any

from ansible.plugins.callback import CallbackBase
from ansible.plugins.loader import connection_loader
from ansible_collections.labtool.node.plugins.plugin_utils import sessions, templating  # noqa: F401

import labtool.diagnosis.drift.objects
import labtool.model.pki  # noqa: F401

DOCUMENTATION = """
name: events
type: aggregate
short_description: Report progress to labtool as JSON lines
description:
  - Writes one JSON object per line to the file descriptor in LABTOOL_EVENTS_FD.
author: the labtool authors
"""


DOCKER_CONNECTION = "labtool.node.docker"
# Ansible's placeholder for a failure that has no traceback.
NO_TRACEBACK = "(traceback unavailable)"


def exit_with_parent(parent: int, descriptor: int) -> None:
    """Stop this run if labtool is killed, so that it cannot conflict with the next run.

    A running labtool stops its playbooks itself, although it may close the pipe first.
    """
    watch = select.poll()
    watch.register(descriptor, 0)  # poll always reports the error of a pipe without a reader
    watch.poll()
    time.sleep(0.5)  # a process closes its files shortly before it exits
    if os.getppid() == parent:
        return
    os.kill(os.getpid(), signal.SIGINT)
    time.sleep(5)
    os.kill(os.getpid(), signal.SIGKILL)


class CallbackModule(CallbackBase):
    """Writes one line for each task and result."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "labtool.node.events"
    CALLBACK_NEEDS_ENABLED = True

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        number = os.environ.get("LABTOOL_EVENTS_FD")
        if number is None:
            self.disabled = True
            return
        # Load the plugin in the parent process, so that forked workers inherit it. Importing the
        # Docker SDK takes half a second, and Ansible forks for every task on every host.
        connection_loader.get(DOCKER_CONNECTION, class_only=True)
        # Garbage collection would touch, and therefore copy, the memory that workers share with
        # this process. The process is too short-lived to need it.
        gc.freeze()
        gc.disable()
        self._file = os.fdopen(int(number), "w", buffering=1, encoding="utf-8")
        watched = (os.getppid(), int(number))
        threading.Thread(target=exit_with_parent, args=watched, daemon=True).start()

    def _write(self, event: str, **fields: Any) -> None:
        self._file.write(json.dumps({"event": event, **fields}, default=str) + "\n")

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:  # noqa: FBT001
        """Report that a task has started."""
        del is_conditional
        self._write("task", name=task.get_name().strip())

    def v2_playbook_on_handler_task_start(self, task: Any) -> None:
        """Report a handler as a task."""
        self._write("task", name=task.get_name().strip())

    def v2_runner_on_ok(self, result: Any) -> None:
        """Report a host's result, and open a session now that its container is running."""
        if result.host.vars.get("ansible_connection") == DOCKER_CONNECTION:
            sessions.start(result.host.name, result.host.vars.get("ansible_docker_exec_prefix", ()))
        data = result.result
        self._write(
            "ok",
            host=result.host.get_name(),
            changed=bool(data.get("changed")),
            task=result.task.get_name().strip(),
            overwritten=data.get("overwritten", {}),
        )

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:  # noqa: FBT001, FBT002
        """Report a failed task, unless it ignores errors."""
        if not ignore_errors:
            self._failure("failed", result)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        """Report an unreachable host."""
        self._failure("unreachable", result)

    def _failure(self, event: str, result: Any) -> None:
        data = result.result
        log = "\n".join(data.get("last_log_lines") or data.get("stderr_lines", []))
        trace = str(data.get("module_stderr", "") or data.get("exception", ""))
        self._write(
            event,
            host=result.host.get_name(),
            task=result.task.get_name().strip(),
            overwritten=data.get("overwritten", {}),
            message="\n".join(part for part in (str(data.get("msg", "")), log) if part),
            output="" if trace == NO_TRACEBACK else trace[-3000:],
        )
