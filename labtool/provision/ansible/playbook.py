"""Runs one of labtool's Ansible playbooks as a child process, and tracks its progress.

Ansible's Python API is internal and its text output is not stable. labtool therefore runs the
command line, and its own callback plugin writes a JSON event to a pipe for each task and result
(docs/contributing/architecture.md).
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labtool.console import Console
from labtool.errors import AnsibleError
from labtool.model.state.redaction import Redactor
from labtool.paths import asset, private_dir
from labtool.process import ansible_locale, clean_environment
from labtool.provision.ansible import literals

# The name, as it appears in events, of the pki role's task that writes keys.
KEYS_TASK = "Install keys, certificates and kubeconfigs"


@dataclass(slots=True)
class PlaybookResult:
    """The result of a playbook run.

    Attributes:
        changed: a `host: task` line for every task that reported a change.
        seconds: wall time by task name, in order.
    """

    changed: list[str] = field(default_factory=list)
    seconds: dict[str, float] = field(default_factory=dict)

    @property
    def rekeyed(self) -> set[str]:
        """The hosts whose keys or certificates changed."""
        lines = [line.partition(": ") for line in self.changed]
        return {host for host, _, task in lines if task.endswith(KEYS_TASK)}


def _report_overwritten(event: dict[str, Any]) -> None:
    """Warn about each manually edited file that a task overwrote.

    The warning is printed immediately, so that a later failure cannot hide the lost edit.
    """
    for name, backup in event.get("overwritten", {}).items():
        Console().warn(f"{event['host']}: overwrote manual changes to {name} (backup: {backup})")


class Playbook:
    """A single run of a playbook in a lab's state directory.

    Args:
        name: the file in `playbooks/`, without `.yml`.
        state: the lab's state directory, which contains ansible.cfg and the inventory.
        limit: the hosts to run on. Defaults to all hosts that the playbook targets.
        tags: the tags to run. Defaults to all.
        skip_tags: the tags to skip.
    """

    def __init__(
        self,
        name: str,
        state: Path,
        limit: Sequence[str] = (),
        tags: Sequence[str] = (),
        skip_tags: Sequence[str] = (),
    ) -> None:
        self.name = name
        self._filter_args = [f"--limit={','.join(limit)}"] if limit else []
        self._filter_args += [f"--tags={','.join(tags)}"] if tags else []
        self._filter_args += [f"--skip-tags={','.join(skip_tags)}"] if skip_tags else []
        self._state = state
        self._log = private_dir(state / "logs") / f"{name}.log"
        self._child: subprocess.Popen[bytes] | None = None
        self._events = -1  # the file descriptor of the event pipe, once started

    def start(self, *, overwrite: bool = False, keep_changed: bool = False) -> Playbook:
        """Start the process. The playbook itself waits for nodes that are still being created.

        Args:
            overwrite: back up and revert manual edits instead of merging them.
            keep_changed: leave files that were edited or deleted since the last run as they are,
                without merging.
        """
        literals.protect_stored(self._state / "inventory" / "hosts.yml")
        read, write = os.pipe()
        env = clean_environment(
            {
                "ANSIBLE_CONFIG": str(self._state / "ansible.cfg"),
                "ANSIBLE_HOME": str(self._state / "ansible"),
                # A node could otherwise replace `lab`, and its host paths, by returning a fact.
                "ANSIBLE_INJECT_FACT_VARS": "False",
                "ANSIBLE_NOCOLOR": "1",
                "LABTOOL_EVENTS_FD": str(write),
                "LC_ALL": ansible_locale(),
            }
        )
        # -P keeps Python from importing files in the state directory, which may come from a save.
        argv = [sys.executable, "-P", "-m", "ansible", "playbook"]
        argv += [*self._filter_args, str(self._path)]
        argv += [f"--extra-vars=keep_edits={not overwrite} labtool_started={time.time():.0f}"]
        argv += ["--extra-vars=keep_changed=1"] if keep_changed else []
        with self._log.open("wb") as log:
            self._log.chmod(0o600)
            self._child = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env=env,
                cwd=self._state,
                pass_fds=(write,),
                start_new_session=True,
            )
        os.close(write)
        self._events = read
        return self

    @property
    def _path(self) -> Path:
        return asset("playbooks") / f"{self.name}.yml"

    def follow(self, on_task: Callable[[str], None]) -> PlaybookResult:
        """Process events until the playbook exits.

        Args:
            on_task: called with each task's name when the task starts.

        Raises:
            AnsibleError: a task failed. The error includes the task, host and cause.
        """
        outcome, failures = PlaybookResult(), []
        task, started = "", time.monotonic()
        try:
            for event in self._read_events():
                kind = event["event"]
                _report_overwritten(event)
                if kind == "task":
                    now = time.monotonic()
                    if task:
                        outcome.seconds[task] = outcome.seconds.get(task, 0) + now - started
                    task, started = event["name"], now
                    on_task(task)
                elif kind == "ok" and event["changed"]:
                    outcome.changed.append(f"{event['host']}: {event['task']}")
                elif kind in {"failed", "unreachable"}:
                    failures.append(event)
            if task:
                outcome.seconds[task] = outcome.seconds.get(task, 0) + time.monotonic() - started
            code = self._child.wait() if self._child else 0
        except BaseException:
            self.stop()
            raise
        if failures or code:
            raise self._error(failures, code)
        return outcome

    def stop(self) -> None:
        """Stop the process and its workers, escalating from SIGINT to SIGKILL."""
        child = self._child
        if child is None or child.poll() is not None:
            return
        for signum, timeout in ((signal.SIGINT, 3), (signal.SIGTERM, 2), (signal.SIGKILL, 5)):
            try:
                os.killpg(child.pid, signum)
                child.wait(timeout=timeout)
            except subprocess.TimeoutExpired:
                continue
            except ProcessLookupError:
                pass
            return

    def _read_events(self) -> Iterator[dict[str, Any]]:
        with os.fdopen(self._events, encoding="utf-8") as events:
            for line in events:
                # A killed process may leave an incomplete last line.
                if line.endswith("\n"):
                    yield json.loads(line)

    def _error(self, failures: list[dict[str, Any]], code: int) -> AnsibleError:
        if not failures:
            tail = self._log.read_text(encoding="utf-8", errors="replace").splitlines()[-15:]
            return AnsibleError(
                f"playbook {self.name} failed with exit code {code}",
                cause=Redactor(None).text("\n".join(tail)),
                next_step=f"less {self._log}",
            )
        hosts = ", ".join(dict.fromkeys(f["host"] for f in failures))
        first = failures[0]
        cause = "\n".join(part for part in (first["message"], first.get("output", "")) if part)
        return AnsibleError(
            f"task {first['task']!r} failed on {hosts}",
            cause=Redactor(None).text(cause),
            next_step=f"fix the cause and run the same command again; full log: {self._log}",
        )
