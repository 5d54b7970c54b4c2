# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Detects that a component of this node keeps exiting, so that a wait can end with its error.

A component that rejects its configuration exits quickly, with the same error each time. During a
slow start, components also exit because another one does not respond yet, so such exits are
tolerated for much longer. The kubelet keeps only the last exited container and its log, so each
call continues from the result of the previous one.

Ansible modules import this file, and `labtool create` runs it as a script. It can therefore import
only the standard library.
"""

from __future__ import annotations

import contextlib
import datetime as dt
import json
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from ansible.module_utils.basic import AnsibleModule

MANIFESTS = Path("/etc/kubernetes/manifests")
KUBELET = Path("/var/lib/kubelet")
POD_LOGS = Path("/var/log/pods")
REPORTED_LINES = 8
LINE_LENGTH = 1000
# Read far enough back to find the error that precedes a stack trace.
JOURNAL_LINES = 80
FATAL_LINE = re.compile(
    r"^(panic:|[Ee]rror:|F\d{4} |flag provided but|invalid .*value )|command failed"
    r'|"level":"(fatal|panic)"|failed to verify flags'
)
ERROR_LINE = re.compile(r'^(Error|E\d{4} )|"level":"error"')
# The errors of a component that is waiting for another one, or for its own predecessor to exit.
TEMPORARY_ERROR = re.compile(
    r"connection (refused|reset|error)|deadline exceeded|timed out|(i/o|handshake) timeout"
    r"|Client\.Timeout|no route to host|\bEOF\b|leader ?elect|PostStartHook|is forbidden"
    r"|Unauthorized|already in use|rpc error|etcdserver:|cannot fetch cluster info|member count",
    re.IGNORECASE,
)
# Probes kill a container only after a longer time.
QUICK_EXIT_SECONDS = 60
# Higher exit codes mean that a signal ended the process.
LAST_ERROR_CODE = 128
FATAL_LOG_CODE = 255
MIN_RESTARTS = 2
# How many exits must be observed, and over how many seconds.
PERMANENT_LIMITS = (2, 10)
TEMPORARY_LIMITS = (5, 180)


class Start(NamedTuple):
    """The latest start of a component. Times are in seconds since the epoch.

    Attributes:
        configured: when the component's configuration was last written.
        exit_code: None while the component is running.
    """

    started: float
    configured: float
    restarts: int
    exit_code: int | None = None
    duration: float = 0
    log: tuple[str, ...] = ()

    @property
    def permanent_error(self) -> str:
        """The last error without times and IDs, or "" if the next start may succeed."""
        if not self.exit_code or not self.log or self.duration > QUICK_EXIT_SECONDS:
            return ""
        was_killed = LAST_ERROR_CODE < self.exit_code < FATAL_LOG_CODE
        if was_killed or TEMPORARY_ERROR.search(self.log[-1]):
            return ""
        # Go lists the keys of a map in random order.
        return " ".join(sorted(set(re.findall(r"\b[A-Za-z]+\b", self.log[-1]))))


def check(module: AnsibleModule, components: list[str], states: dict[str, Any]) -> None:
    """Update `states`, and fail the module if one of the components keeps exiting."""
    states.update(observe(components, states, module.params["patience"]))
    for name in components:
        if states.get(name, {}).get("looping"):
            module.fail_json(msg=f"{name} keeps exiting", last_log_lines=states[name]["log"])


def observe(components: list[str], previous: dict[str, Any], patience: int) -> dict[str, Any]:
    """Return the new state of each component that could be observed."""
    containers = _crictl("ps", "-a", "-o", "json").get("containers", [])
    states = {}
    for name in components:
        start = _kubelet_start() if name == "kubelet" else _container_start(name, containers)
        if start:
            states[name] = next_state(previous.get(name, {}), start, time.time(), patience)
    return states


def next_state(previous: dict[str, Any], start: Start, now: float, patience: int) -> dict[str, Any]:
    """Return a component's state after one more observation.

    `failing` means that its latest start ended with a permanent error, and `looping` that it has
    exited often enough to end a wait. `patience` is the timeout multiplier for slow nodes.
    """
    # Exits before the last change of the configuration do not count, because that may be the fix.
    exits = [item for item in previous.get("exits", []) if item["started"] >= start.configured]
    has_exited = start.exit_code is not None and start.started >= start.configured
    if has_exited and all(item["restarts"] != start.restarts for item in exits):
        identity = {"started": start.started, "restarts": start.restarts}
        exits.append({**identity, "seen": now, "error": start.permanent_error})
    if start.permanent_error:
        same_error = [item for item in exits if item["error"] == start.permanent_error]
        persists = _reach_limits(same_error, PERMANENT_LIMITS, now, patience)
    else:
        persists = _reach_limits(exits, TEMPORARY_LIMITS, now, patience)
    return {
        "exits": exits,
        "failing": has_exited and bool(start.permanent_error),
        "looping": has_exited and persists and start.restarts >= MIN_RESTARTS,
        "restarts": start.restarts,
        "start_age": now - start.started,
        "configuration_age": now - start.configured,
        "log": list(start.log),
    }


def _reach_limits(
    exits: list[dict[str, Any]], limits: tuple[int, int], now: float, patience: int
) -> bool:
    min_exits, min_seconds = limits
    return len(exits) >= min_exits and now - exits[0]["seen"] >= min_seconds * patience


def _kubelet_start() -> Start | None:
    configured = _last_write([KUBELET / "config.yaml", KUBELET / "kubeadm-flags.env"])
    if not configured:
        return None  # the kubelet exits until kubeadm has configured it
    fields = "NRestarts,SubState,ExecMainStatus,ExecMainStartTimestampMonotonic"
    output = _output("systemctl", "show", "-p", fields, "kubelet.service")
    unit = dict(re.findall(r"(?m)^(\w+)=(.+)$", output))
    if not unit.keys() >= set(fields.split(",")):
        return None
    age = time.monotonic() - int(unit["ExecMainStartTimestampMonotonic"]) / 1e6
    start = Start(time.time() - age, configured, int(unit["NRestarts"]))
    if not unit["SubState"].startswith("auto-restart"):
        return start
    since = f"--since=@{int(start.started)}"
    journal = _output("journalctl", "-qt", "kubelet", since, f"-n{JOURNAL_LINES}", "-o", "cat")
    log = relevant_lines(journal.splitlines())
    return start._replace(exit_code=int(unit["ExecMainStatus"]), duration=age, log=tuple(log))


def _container_start(name: str, containers: list[dict[str, Any]]) -> Start | None:
    own = [container for container in containers if _belongs_to(name, container)]
    if not own:
        return None
    newest = max(own, key=lambda container: int(container["createdAt"]))
    configured = _last_write(_configuration_files(name, newest))
    start = Start(int(newest["createdAt"]) / 1e9, configured, newest["metadata"]["attempt"])
    if newest["state"] != "CONTAINER_EXITED":
        return start
    status = _crictl("inspect", "-o", "json", newest["id"]).get("status")
    if not status:
        return None  # the kubelet has just removed it
    # Before Python 3.11, fromisoformat accepts neither nanoseconds nor "Z".
    finished = re.sub(r"\.\d+", "", status["finishedAt"]).replace("Z", "+00:00")
    duration = dt.datetime.fromisoformat(finished).timestamp() - start.started
    log = _read_log(Path(status["logPath"])) or status.get("message", "").splitlines()
    return start._replace(exit_code=status["exitCode"], duration=duration, log=tuple(log))


def _belongs_to(name: str, container: dict[str, Any]) -> bool:
    labels = container.get("labels", {})
    return bool(
        labels.get("io.kubernetes.pod.namespace") == "kube-system"
        and labels.get("io.kubernetes.container.name") == name
        and labels.get("io.kubernetes.pod.name", "").startswith(f"{name}-")
    )


def _configuration_files(name: str, container: dict[str, Any]) -> list[Path]:
    """Return a static pod's manifest and the files that it names, or another pod's volumes."""
    manifest = MANIFESTS / f"{name}.yaml"
    named = re.findall(rf"=({re.escape(str(MANIFESTS.parent))}/\S+)", _read(manifest))
    if manifest.exists():
        return [manifest, *map(Path, named)]
    return [KUBELET / "pods" / container["labels"]["io.kubernetes.pod.uid"] / "volumes"]


def last_log(component: str) -> list[str]:
    """Return the most relevant lines of a static pod's latest non-empty log."""
    files = POD_LOGS.glob(f"kube-system_{component}-*/{component}/*.log")
    for file in sorted(files, key=lambda file: _last_write([file]), reverse=True):
        if lines := _read_log(file):
            return lines
    return []


def relevant_lines(lines: list[str]) -> list[str]:
    """Return the last fatal errors, or else the last errors, or else the last lines."""
    fatal = [line for line in lines if FATAL_LINE.search(line)]
    errors = [line for line in lines if ERROR_LINE.search(line)]
    distinct = dict.fromkeys(line[:LINE_LENGTH] for line in fatal or errors or lines)
    return list(distinct)[-REPORTED_LINES:]


def _read_log(file: Path) -> list[str]:
    # Strip the CRI log columns: time, stream and partial-line flag.
    return relevant_lines(re.findall(r"(?m)^\S+ \w+ \w (.+)$", _read(file)))


def _read(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""


def _last_write(paths: list[Path]) -> float:
    latest = 0.0
    for path in paths:
        with contextlib.suppress(OSError):
            latest = max(latest, path.stat().st_mtime)
    return latest


def _crictl(*arguments: str) -> dict[str, Any]:
    try:
        return dict(json.loads(_output("crictl", *arguments)))
    except ValueError:
        return {}


def _output(*argv: str) -> str:
    """Return a command's output, or "" if it cannot start or does not finish."""
    try:
        return subprocess.run(
            argv, capture_output=True, text=True, errors="replace", timeout=30, check=False
        ).stdout
    except (OSError, subprocess.TimeoutExpired):
        return ""


if __name__ == "__main__":
    json.dump(observe(*json.loads(sys.argv[1])), sys.stdout)
