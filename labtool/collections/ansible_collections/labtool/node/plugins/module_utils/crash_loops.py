# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Detects that the kubelet or a static pod is in a crash loop, for Ansible modules that wait.

Those modules can then fail at once with the relevant log lines, instead of timing out. An invalid
flag or feature gate makes a component exit immediately after every start, whereas a component that
is waiting for another one runs for longer.
"""

from __future__ import annotations

import re
import time
from pathlib import Path
from typing import TYPE_CHECKING

from ansible_collections.labtool.node.plugins.module_utils.deployment.files import MANIFESTS

if TYPE_CHECKING:
    from ansible.module_utils.basic import AnsibleModule

POD_LOGS = Path("/var/log/pods")
REPORTED_LINES = 8
# Read far enough back to find the error that precedes a stack trace.
JOURNAL_LINES = 80
ERROR_LINE = re.compile(r"^(panic:|Error|[EF]\d{4} )|command failed")
# systemd restarts the kubelet after 1 s.
RESTARTS = 3
IMMEDIATE_EXIT_SECONDS = 5.0
# containerd does not buffer logs, so a container that is silent for this long has exited.
SILENT_SECONDS = 2.0


def check(module: AnsibleModule, component: str) -> None:
    """Fail the module if the kubelet or the given static pod is in a crash loop."""
    output = module.run_command(
        ["systemctl", "show", "-p", "NRestarts,SubState", "kubelet.service"]
    )[1]
    state = dict(line.split("=", 1) for line in output.splitlines() if "=" in line)
    restarts = int(state.get("NRestarts") or 0)
    if restarts >= RESTARTS and state.get("SubState") == "auto-restart":
        argv = ["journalctl", "-u", "kubelet", "-n", str(JOURNAL_LINES), "--no-pager", "-o", "cat"]
        module.fail_json(
            msg=f"the kubelet keeps crashing: it was started {restarts + 1} times",
            last_log_lines=relevant_lines(module.run_command(argv)[1].splitlines()),
        )
    if keeps_exiting(component):
        module.fail_json(
            msg=f"{component} keeps crashing: it exits immediately after each start",
            last_log_lines=last_log(component),
        )


def keeps_exiting(component: str) -> bool:
    """Return whether the last two containers of a static pod both exited immediately.

    Crashes before the last change of its configuration do not count, because that may be the fix.
    """
    changed = _last_change(component)
    files = [file for file in _logs(component) if file.stat().st_mtime > changed][-2:]
    texts = [file.read_text(encoding="utf-8", errors="replace") for file in files]
    return (
        len(files) > 1
        and time.time() - files[-1].stat().st_mtime > SILENT_SECONDS
        and all(_duration(text) < IMMEDIATE_EXIT_SECONDS for text in texts)
    )


def last_log(component: str) -> list[str]:
    """Return the most relevant lines of a static pod's latest non-empty log."""
    for file in reversed(_logs(component)):
        lines = file.read_text(encoding="utf-8", errors="replace").splitlines()
        # Strip the CRI log columns: time, stream and partial-line flag.
        messages = [line.split(" ", 3)[-1] for line in lines if len(line.split(" ", 3)) > 3]  # noqa: PLR2004
        if messages:
            return relevant_lines(messages)
    return []


def relevant_lines(lines: list[str]) -> list[str]:
    """Return the last distinct error lines, or the last lines if there are no errors."""
    relevant = [line for line in lines if ERROR_LINE.search(line)] or lines
    return list(dict.fromkeys(relevant))[-REPORTED_LINES:]


def _last_change(component: str) -> float:
    """Return when a static pod's manifest, or a file that its flags name, was last written."""
    manifest = MANIFESTS / f"{component}.yaml"
    text = manifest.read_text(encoding="utf-8", errors="replace") if manifest.exists() else ""
    named = map(Path, re.findall(rf"=({re.escape(str(MANIFESTS.parent))}/\S+)", text))
    return max((file.stat().st_mtime for file in (manifest, *named) if file.is_file()), default=0)


def _logs(component: str) -> list[Path]:
    """Return a static pod's log files, oldest first. There is one per container start."""
    paths = POD_LOGS.glob(f"kube-system_{component}-*/{component}/*.log")
    return sorted(paths, key=lambda path: path.stat().st_mtime)


def _duration(text: str) -> float:
    """Return the seconds between a log's first and last line, or infinity if unknown."""
    times = re.findall(r"^\d+-\d+-\d+T(\d+):(\d+):(\d+\.\d+)", text, re.MULTILINE)
    if not times:
        return float("inf")
    first, last = (
        int(hours) * 3600 + int(minutes) * 60 + float(seconds)
        for hours, minutes, seconds in (times[0], times[-1])
    )
    return (last - first) % 86400
