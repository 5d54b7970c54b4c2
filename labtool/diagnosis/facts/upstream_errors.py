"""Finds and classifies upstream's errors, in logs and in the responses that checks receive.

Only text that another program wrote is matched here, never labtool's own messages.
"""

from __future__ import annotations

import functools
import itertools
import json
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from labtool.diagnosis.facts.model import ADMISSION, API, NO_RESPONSE_KINDS, Kind, Part
from labtool.diagnosis.facts.observation import Instance

# A lasting error is logged again within this time. Those right after a start are usually transient.
_RECENT_SECONDS, _START_SECONDS = 50, 8
# The lines of one failed start are logged within this time. The API server waits 20 s for etcd.
_RUN_SECONDS = 25
# systemd logs the exit of a unit within this time of its last error.
_EXIT_SECONDS = 2
# A restarted leader is healthy while it waits for its former Lease, and only then fails again.
_STANDBY_SECONDS = 60
# A leader that cannot renew its Lease gives up after this time (--leader-elect-renew-deadline).
_RENEW_SECONDS = 10
# A shell or a container runtime reports a process that a signal ended with this code or higher.
_SIGNALLED = 128
# The exit codes for the signals that another process or the kernel sends to end a process.
_SIGNALS = {129: "SIGHUP", 130: "SIGINT", 137: "SIGKILL", 143: "SIGTERM"}
_MAX_LENGTH = 420
# Each step of a diagnosis reads the same log lines, and matching them is slow.
_CACHED_LINES = 4096
_PREFIX = re.compile(r'^([EWF]\d{4} \S+ +\d+ \S+\] |time="[^"]+" level=\w+ (msg=)?)')
# A text field of a JSON log line, which may end anywhere, even within an escape sequence.
_JSON_FIELD = re.compile(r'[{,] ?"(msg|error|err)": ?"((?:[^"\\]|\\[^u]|\\u\w{4})*)("?)')
_FATAL = re.compile(
    r'^(Error: |F\d{4} |panic: |containerd: |exec )|"command failed"|level"?[:=]"?(fatal|panic)'
    r"|\[(FATAL|ALERT)\]|flag provided but not defined|^invalid value|Failed to (locate|execute) "
    r"|failed to verify flags"
)
# These differ from one attempt to the next, or only wrap the error.
_FILLER = re.compile(
    r'rpc error: code = Unknown desc = |(?<=sandbox) "[0-9a-f]{64}"|\[core\] \[Channel [^\]]*\] ?'
    r"|[\d-]{10} [\d:.]{12} \[(INFO\].*\n|[A-Z]+\]\[\d+\] \S+ \d+: )"  # Calico's log format
)
_UNIT_EXIT = re.compile(r"\.service: Main process exited, code=exited, status=([1-9]\d*)")
# The controller manager logs this last whenever it stops, also after an error of its own.
_LEADER_STOPPED = re.compile(r"election lost")
# A kubelet that cannot use kubelet.conf logs why, and then exits for lack of a bootstrap file.
_FALLBACK = re.compile(r"unable to load bootstrap kubeconfig")
_BEFORE_FALLBACK = re.compile(r"existing bootstrap client (config|certificate)")
# Warnings that healthy components log, and systemd's own progress messages.
_NOISE = re.compile(
    r"(?i)deprecated|^(Start|Stopp)(ed|ing) |\.service: (?!Failed (at|to))"
    r"|Consumed .* CPU|Skipping API "
    r"|use of closed network|context canceled|operation was canceled|request took too long"
    r"|rejected connection.*(EOF|first record)"
    r"|^CoreDNS-|maxprocs: |^linux/|^\.:53|manifest file is empty|^Usage:|^goroutine "
    r"|no relationship found|didn't provide a certificate"
    r"|has been compacted|cgroup v1|nodePortAddresses|Flexvolume plugin directory"
    r"|finished without leader elect"
)
# A component that starts without one of its plugins keeps running, and reports that only once.
_AT_START = re.compile(r"failed to load plugin")
_WATCH = re.compile(r"(?i)failed to (watch|list)|error retrieving (resource|lease) lock")
_UNREADABLE_DATA = re.compile(r"failed to decrypt")
# What the kubelet logs about a pod without saying why it does not run.
_ABOUT_STATUS = re.compile(r"(?i)mirror ?pod|status for pod|write event|CrashLoopBackOff")
_CERTIFICATE = r"(?i:x509|certificate (has|is|signed)|bad certificate|unknown authority)"
# The most specific kinds come first.
_KINDS = {
    Kind.TLS: re.compile(
        rf"{_CERTIFICATE}|tls: |handshake failed|HTTP response to HTTPS|server preface"
    ),
    Kind.REJECTED: re.compile(
        r"(?i)unauthorized|forbidden|must be logged in|provide credentials|invalid bearer token"
    ),
    Kind.REFUSED: re.compile(r"(?i)connection .{0,60}refused|dial unix|connection reset|: EOF"),
    Kind.TIMEOUT: re.compile(
        r"(?i)time(d )?-?out(?!=)|deadline ?exceeded|no route to host|unreachable|no such host"
        r"|election lost|exceed context deadline"
    ),
}
_STATUSES = {401: Kind.REJECTED, 403: Kind.REJECTED, 503: Kind.TIMEOUT, 504: Kind.TIMEOUT}
# The exit codes of timeout(1), and of a shell that cannot find a command.
_EXIT_CODES = {124: Kind.TIMEOUT, 127: Kind.ABSENT}
# The kubelet's events for a pod that the container runtime fails to start.
NOT_STARTED = re.compile(
    r"(?i)failed to create (pod sandbox|containerd (task|container))|container create failed"
)
# A rejection by a webhook, a policy or another admission plugin. The API server's own validation
# errors can contain similar words, such as `spec.ipFamilyPolicy`, and must not match.
_ADMISSION = re.compile(
    r"(?i)\b(webhook|denied|policy|PodSecurity|quota)\b|is forbidden: (?!User )"
)
# What the kubelet and the container runtime report if a node has no CNI configuration.
NO_NETWORK = re.compile(r"(?i)NetworkReady|NetworkPluginNotReady|cni (plugin|config) (not|un)")
# A CNI plugin ran and reported an error, as opposed to the runtime not finding or starting it.
CNI_ERROR = re.compile(
    r"failed to (setup network|create pod network)(?!.*(failed to find plugin|fork/exec))"
)
# How etcd reports that its peers remember more of it than its data directory holds.
_LOST_DATA = re.compile(r"tocommit\(|already been bootstrapped")
# How etcd reports that its write-ahead log or its database is missing or damaged.
_DAMAGED_DATA = re.compile(
    rf"{_LOST_DATA.pattern}|crc mismatch|invalid database|freepages|checksum error"
    r"|failed to (find database snapshot|open (database|WAL)|read WAL|recover v3 backend)"
    r"|(?i:page (expected to be|\d+ already freed|.* has unexpected type)|invalid page type)"
)
# etcd also fails to open intact data, for these reasons.
_UNAVAILABLE_DATA = re.compile(
    r"permission denied|not permitted|no space left|quota exceeded|read-only file system|timeout"
    r"|already locked|too many open files|cannot allocate memory|temporarily unavailable"
    r"|input/output error"
)
# Only a member that has no write-ahead log validates its peer URLs (etcd,
# server/etcdserver/bootstrap.go, bootstrapExistingClusterNoWAL).
CANNOT_JOIN = "error validating peerURLs"
REMOVED_MEMBER = "the member has been permanently removed from the cluster"


# --- classifying one error ---------------------------------------------------------------------


def is_damaged_data(log: str) -> bool:
    """Return whether etcd's errors show that its data is damaged or missing."""
    # A panic repeats the message of the line before it, but not the reason.
    errors = [line for line in log.splitlines() if _DAMAGED_DATA.search(line)]
    return bool(errors) and not any(map(_UNAVAILABLE_DATA.search, errors))


def is_unreadable_data(log: str) -> bool:
    """Return whether etcd's errors show that it cannot start, whatever the state of its peers."""
    return is_damaged_data(log) and not _LOST_DATA.search(log)


@functools.lru_cache(_CACHED_LINES)
def classify(text: str) -> Kind | None:
    """Return how a request to another component failed, or None for any other error."""
    return next((kind for kind, pattern in _KINDS.items() if pattern.search(text)), None)


def error_kind(error: str, default: Kind = Kind.WRONG_VALUE) -> Kind:
    """Return the kind of an error that a component or a command reported to a check."""
    return classify(error) or default


def has_tls_error(log: str) -> bool:
    """Return whether a component's log reports a problem with a certificate."""
    return bool(re.search(_CERTIFICATE, log))


def status_kind(status: int) -> Kind:
    """Return the kind of an unexpected HTTP status. A busy server responds with 503 or 504."""
    return _STATUSES.get(status, Kind.WRONG_VALUE)


def response_kind(response: Mapping[str, Any]) -> Kind:
    """Return the kind of an unexpected response or of a connection error."""
    return Kind(response.get("error_kind") or status_kind(response.get("status", 0)))


def command_kind(result: Mapping[str, Any]) -> Kind:
    """Return the kind of a failed command."""
    return _EXIT_CODES.get(result["code"]) or error_kind(result["err"])


def rejected_by(error: str) -> Part:
    """Return the part that rejected an object, given the API server's error."""
    return Part(ADMISSION if _ADMISSION.search(error) else API)


def is_significant(text: str) -> bool:
    """Return whether an error of a running component reports a failed request, plugin or key."""
    return bool(classify(text) or _AT_START.search(text) or _UNREADABLE_DATA.search(text))


def is_permanent(text: str) -> bool:
    """Return whether an error of a running component does not go away by waiting."""
    return classify(text) in {Kind.TLS, Kind.REJECTED} or bool(_AT_START.search(text))


def is_forbidden(text: str) -> bool:
    """Return whether the API server authenticated a request but did not authorize it."""
    return "forbidden" in text.lower()


def has_no_server(text: str) -> bool:
    """Return whether kubectl used its default server, because the kubeconfig selects none."""
    return "localhost:8080" in text


def is_wrong_name(text: str) -> bool:
    """Return whether a server's certificate lacks the name or address that a client used."""
    return "x509: certificate is valid for" in text


def readable(line: str) -> str:
    """Return a log line's message and error, without its time, level and source location."""
    with suppress(ValueError, KeyError, TypeError, RecursionError):
        entry = _json_entry(line)
        line = ": ".join(filter(None, (entry["msg"], entry.get("error") or entry.get("err"))))
    line = _FILLER.sub("", _PREFIX.sub("", line).replace('\\"', '"')).rstrip()
    half = _MAX_LENGTH // 2
    return line if len(line) <= _MAX_LENGTH else f"{line[:half]} … {line[-half:]}"


def _json_entry(line: str) -> Any:
    """Parse a JSON log line. Of a truncated one, return the text fields that remain."""
    with suppress(ValueError):
        return json.loads(line)
    entry: dict[str, str] = {}
    if line.startswith('{"'):
        for name, text, closing_quote in _JSON_FIELD.findall(line):
            value = json.loads(f'"{text}"', strict=False)
            entry.setdefault(name, value if closing_quote else f"{value}…")
    return entry


def failed_checks(health: str) -> str:
    """Return the failed checks in a response of /readyz or /healthz, or else the response."""
    return "; ".join(re.findall(r"(?m)^\[-\](.*)$", health)) or health.strip()[:_MAX_LENGTH]


# --- finding errors in a log, whose entries are (time, line) -----------------------------------


def crash(instance: Instance, now: float) -> list[str]:
    """Return the error with which a component exited, then a failed request that led to it."""
    process = instance.process
    is_healthy = instance.health and instance.health["status"] == HTTPStatus.OK
    longest_run = _STANDBY_SECONDS if is_healthy else _RUN_SECONDS
    if (process and now - process["started"] > longest_run) or not (lines := _errors(instance)):
        return []
    fatal = _fatal_or_last_before_exit(instance, lines)
    # A container that was killed once and runs again, as after a restart by hand, has not crashed.
    codes = [c["exit_code"] for c in instance.containers or () if c["exit_code"]]
    if not fatal and not any(code < _SIGNALLED or not process for code in codes):
        return []
    exited, error = (fatal or lines)[-1]
    is_old = now - exited > _RECENT_SECONDS
    if is_old and instance.unit and instance.unit["ActiveState"] != "failed":
        return []
    run = [line for logged, line in lines if abs(exited - logged) < _RUN_SECONDS and line != error]
    if _FALLBACK.search(error):
        error = next((line for line in reversed(run) if _BEFORE_FALLBACK.search(line)), error)
    requests = _by_kind(run)[:1] if classify(error) in NO_RESPONSE_KINDS else []
    return [readable(line) for line in (error, *requests)]


def _fatal_or_last_before_exit(
    instance: Instance, lines: list[tuple[float, str]]
) -> list[tuple[float, str]]:
    """Return the fatal errors. If a unit last exited without one, add its final error."""
    fatal = _fatal(lines)
    exits = unit_exits(instance)
    if not exits:
        return fatal
    ended, _ = exits[-1]
    if any(abs(ended - logged) < _EXIT_SECONDS for logged, _ in fatal):
        return fatal
    before_exit = [(logged, line) for logged, line in lines if 0 <= ended - logged < _EXIT_SECONDS]
    return fatal + before_exit[-1:]


def killed_by(instance: Instance) -> str:
    """Return the signal that ended a container, or "" if it exited or logged a fatal error."""
    code = next((c["exit_code"] for c in instance.containers or () if c["exit_code"]), 0)
    if code not in _SIGNALS or _fatal(_errors(instance)):
        return ""
    return _SIGNALS[code]


def unit_exits(instance: Instance) -> list[tuple[float, int]]:
    """Return when and with which code a unit has failed, according to its journal."""
    matches = ((logged, _UNIT_EXIT.search(line)) for logged, line in instance.log or ())
    return [(logged, int(match[1])) for logged, match in matches if match]


def _errors(instance: Instance, since: float = -math.inf) -> list[tuple[float, str]]:
    log = instance.log or ()
    return [(logged, line) for logged, line in log if logged > since and not _is_noise(line)]


@functools.lru_cache(_CACHED_LINES)
def _is_noise(line: str) -> bool:
    return bool(_NOISE.search(line))


def _fatal(lines: list[tuple[float, str]]) -> list[tuple[float, str]]:
    """Return the errors that ended a run, including one that made a leader stop by itself."""
    fatal = []
    for (logged, line), (ended, following) in itertools.pairwise([*lines, (0.0, "")]):
        precedes_stop = _LEADER_STOPPED.search(following) and ended - logged <= 1
        stops_leader = precedes_stop and not _lacks_response(lines, since=ended - _RENEW_SECONDS)
        if stops_leader or _FATAL.search(line):
            fatal.append((logged, line))
    return fatal


def _lacks_response(lines: list[tuple[float, str]], since: float) -> bool:
    """Return whether a request got no response after this time, which also stops a leader."""
    later = [line for logged, line in lines if logged > since and not _LEADER_STOPPED.search(line)]
    return any(classify(line) in NO_RESPONSE_KINDS for line in later)


def has_crashed(instance: Instance, now: float) -> bool:
    """Return whether a running container replaced one that exited with an error of its own.

    Every component exits now and then because the API server or its node restarts.
    """
    previous = next((c for c in instance.containers or () if not c["running"]), None)
    if not previous:
        return False
    exited_with_error = 0 < (previous["exit_code"] or 0) < _SIGNALLED
    if not exited_with_error or not _fatal(_errors(instance)):
        return False
    errors = crash(instance, now)
    return bool(errors) and not any(map(classify, errors))


def failing_requests(instance: Instance, now: float) -> list[str]:
    """Return the requests of the running process that have failed in the last few seconds."""
    if not instance.process:
        return []
    since = max(instance.process["started"], now - _RENEW_SECONDS)
    return _by_kind([line for _, line in _errors(instance, since)])


def lease_errors(instance: Instance, now: float) -> list[str]:
    """Return a candidate's errors about its Lease in the last few seconds, the latest first."""
    latest = [line for _, line in _errors(instance, since=now - _RENEW_SECONDS)]
    return [line for line in reversed(latest) if re.search(r"\b(lease|lock)\b", line)]


def rejected_watch(instance: Instance, now: float, api_uptime: float) -> str:
    """Return a running component's latest watch that failed for a lasting reason, if any."""
    started = instance.process["started"] if instance.process else now
    since = max(started, now - _RUN_SECONDS)
    for logged, line in (entry for entry in reversed(instance.log or ()) if entry[0] > since):
        # An API server forbids requests until it has loaded the RBAC objects.
        api_ready = now - api_uptime + (_RECENT_SECONDS if is_forbidden(line) else 0)
        if (
            logged > api_ready
            and _WATCH.search(line)
            and is_permanent(line)
            and not _is_noise(line)
        ):
            return line
    return ""


def recent(instance: Instance, now: float) -> list[str]:
    """Return a running component's recent errors, the most informative first."""
    started = instance.process["started"] - 1 if instance.process else 0
    lines = _errors(instance)
    at_start = [line for logged, line in lines if logged > started and _AT_START.search(line)]
    since = max(started + _START_SECONDS, now - _RECENT_SECONDS)
    latest = [line for logged, line in lines if logged > since]
    ranked = dict.fromkeys(
        [*at_start, *_by_kind(latest), *failing_requests(instance, now), *reversed(latest)]
    )
    return [readable(line) for line in ranked]


def _by_kind(lines: list[str]) -> list[str]:
    """Return the failed requests, the most specific kind and the latest first."""
    return [line for kind in _KINDS for line in reversed(lines) if classify(line) is kind]


def failed_webhook(text: str) -> str:
    """Return the name of the admission webhook that the API server failed to call, if any."""
    return "".join(re.findall(r'failed calling webhook "([^"]+)"', text)[:1])


def failed_policy(text: str) -> str:
    """Return the name of the admission policy whose expression failed to evaluate, if any."""
    pattern = r"(?s)AdmissionPolicy '([^']+)'.*(?:resulted in error|compilation error)"
    return "".join(re.findall(pattern, text)[:1])


def is_server_error(text: str) -> bool:
    """Return whether kubectl reached the API server, which then failed or found no object."""
    return text.startswith("Error from server")


def about_pod(kubelet: Instance, component: str, now: float) -> list[str]:
    """Return the kubelet's latest error that says why it cannot start a component's pod."""
    subject = re.compile(
        rf'pod="[\w-]+/[\w-]*{re.escape(component)}-|/{re.escape(component)}\.yaml'
    )
    lines = [
        line
        for logged, line in kubelet.log or ()
        if now - logged < _RECENT_SECONDS
        and subject.search(line)
        and not _ABOUT_STATUS.search(line)
    ]
    return [readable(line) for line in lines[-1:]]
