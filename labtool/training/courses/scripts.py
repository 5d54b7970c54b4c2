"""Runs a scenario's background, foreground and verify scripts as root on the first node.

Scripts write to files rather than to the connection, so a process that outlives its script neither
delays labtool nor is killed when labtool exits.
"""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider
from labtool.training.courses import files
from labtool.training.courses.model import Page, ScriptKind

SETUP_SECONDS = 300
VERIFY_SECONDS = 120
DIRECTORY = "/var/lib/labtool-course"
LOG_DIRECTORY = "/var/log/killercoda"
PRELUDE = """
export HOME=/root USER=root LOGNAME=root SHELL=/bin/bash TERM=xterm LANG=C.UTF-8
[ -e ~/.kube/config ] || export KUBECONFIG=/etc/kubernetes/admin.conf
cd /root
"""
_OUTPUT_BYTES = 16_000
_TIMED_OUT = "timeout"
_NO_LIMIT_SECONDS = 1 << 30
# First lines such as `#!/usr/bin/env python3` and `#!/bin/bash -eu`.
_OTHER_INTERPRETER = re.compile(r"#!.*\b(python|perl|ruby|node)[\d.]*\b")
_SHELL_OPTIONS = re.compile(r"#!.*sh[ \t]+(-[euxv]+)[ \t]*$", re.MULTILINE)
_ENDS_SHELL = re.compile(r"\b(exit|exec|trap|set\s+-\w*[euo])")


@dataclass(frozen=True, slots=True)
class ScriptResult:
    """Describes the current state and output of a script.

    Attributes:
        state: `running`, `exited`, or `timed out` if labtool stopped it.
        code: the exit code, if it has exited.
        output: the end of its standard output and error, without control characters.
        log: the file on the node that has all of the output.
    """

    kind: ScriptKind
    file: str
    state: Literal["running", "exited", "timed out"]
    code: int | None
    output: str
    log: str


def path(page: Page, kind: ScriptKind) -> str:
    """Return the path of a page's script on the node."""
    return f"{DIRECTORY}/{page.name}-{kind}"


def command(page: Page, kind: ScriptKind) -> str:
    """Return the command that runs a script. Shell scripts get bash, whatever their first line."""
    text = page.scripts[kind].text
    if _OTHER_INTERPRETER.match(text):
        return path(page, kind)
    options = _SHELL_OPTIONS.match(text)
    shell = f"bash {options[1]}" if options else "bash"
    return f"{shell} {path(page, kind)}"


def terminal_command(page: Page) -> str:
    """Return the line that runs a page's foreground script in the learner's terminal, or "".

    The script runs in the learner's own shell, so that its `cd`, `export` and `alias` last, unless
    it could end that shell.
    """
    if not page.foreground:
        return ""
    if _ENDS_SHELL.search(page.foreground.text) or _OTHER_INTERPRETER.match(page.foreground.text):
        return command(page, "foreground")
    return f"source {path(page, 'foreground')}"


@dataclass(frozen=True, slots=True)
class Runner:
    """Runs the scripts that `environment.install` has copied to a lab.

    Attributes:
        timeout: the limit for each script in seconds, or None for the defaults.
    """

    topology: Topology
    provider: Provider
    timeout: float | None = None

    def shell(self, script: str) -> str:
        """Run one of labtool's own scripts on the first node, and return its output.

        Raises:
            LabtoolError: it failed.
        """
        node = self.topology.masters[0]
        result = self.provider.execute(self.topology, node, ["bash", "-c", PRELUDE + script])
        if result.code:
            raise LabtoolError(
                f"failed to run the scenario's scripts on {node.name} (exit code {result.code})",
                cause=files.printable(result.output + result.error)[-600:],
                next_step=f"labtool scenario reset {self.topology.name}",
            )
        return result.output

    def launch(self, page: Page, kind: ScriptKind, seconds: float | None = None) -> None:
        """Start a script and return at once. It is stopped after `seconds`, if given."""
        status = f"{path(page, kind)}.status"
        job = shlex.quote(_job(page, kind, seconds, _log(page, kind), status))
        self.shell(f"rm -f {status}; setsid -f bash -c {job} </dev/null >/dev/null 2>&1")

    def outcome(self, page: Page, kind: ScriptKind) -> ScriptResult:
        """Return the state of a script that `launch` started."""
        report = _report(_log(page, kind), f"{path(page, kind)}.status")
        return _parse(page, kind, self.shell(report))

    def wait(
        self, page: Page, kind: ScriptKind, seconds: float, progress: Callable[[str], None]
    ) -> ScriptResult:
        """Wait up to `seconds` for a script to end, and pass its last line to `progress`."""
        deadline, pause = time.monotonic() + seconds, 0.1
        while (outcome := self.outcome(page, kind)).state == "running":
            if time.monotonic() >= deadline:
                break
            progress(outcome.output.rpartition("\n")[2][:100] or outcome.file)
            pause = min(pause * 1.5, 1)
            time.sleep(pause)
        return outcome

    def verify(self, page: Page, seconds: float, language: str) -> ScriptResult:
        """Run a step's verify script to its end, or for `seconds`."""
        # Each run has its own files, because the web UI and the command line can check at once.
        script = f"""
            export LABTOOL_LANGUAGE={shlex.quote(language)}
            run=$(mktemp -d -p {DIRECTORY}) || exit
            {_job(page, "verify", seconds, "$run/log", "$run/status")}
            {_report("$run/log", "$run/status")}
            mv $run/log {_log(page, "verify")}; rm -rf $run
        """
        return _parse(page, "verify", self.shell(f"exec 2>/dev/null\n{script}"))


def _log(page: Page, kind: ScriptKind) -> str:
    return f"{LOG_DIRECTORY}/{page.name}-{kind}.log"


def _job(page: Page, kind: ScriptKind, seconds: float | None, log: str, status: str) -> str:
    """Return shell code that runs a script, and then writes its exit code to `status`."""
    # The inner shell records the exit code, so a script that exits with timeout(1)'s own code 124
    # is not mistaken for one that timed out. Its own session keeps `kill 0` away from this shell.
    inner = shlex.quote(f'{command(page, kind)}; echo $? >"$0"')
    limit = f"timeout -k 2 {seconds:g} " if seconds else ""
    return (
        f"mkdir -p {LOG_DIRECTORY}; SECONDS=0; "
        f"setsid -w {limit}bash -c {inner} {status} </dev/null >{log} 2>&1; code=$?; "
        f"[ $SECONDS -lt {int(seconds or _NO_LIMIT_SECONDS)} ] || code={_TIMED_OUT}; "
        f"[ -s {status} ] || echo $code >{status}"
    )


def _report(log: str, status: str) -> str:
    return f'echo "$(cat {status} 2>/dev/null)"; tail -c {_OUTPUT_BYTES} {log} 2>/dev/null; true'


def _state(status: str) -> Literal["running", "exited", "timed out"]:
    """Interpret a status file, which is empty until it has an exit code or `_TIMED_OUT`."""
    if not status:
        return "running"
    return "exited" if status.isdecimal() else "timed out"


def _parse(page: Page, kind: ScriptKind, report: str) -> ScriptResult:
    status, _, output = report.partition("\n")
    code = int(status) if status.isdecimal() else None
    return ScriptResult(
        kind=kind,
        file=files.printable(page.scripts[kind].file),
        state=_state(status),
        code=code,
        output=files.printable(output).strip(),
        log=_log(page, kind),
    )
