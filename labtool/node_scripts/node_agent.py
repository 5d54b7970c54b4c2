"""A script that runs on a node and reports its processes, sockets, logs and audit events.

agent.py starts it for `labtool diagram`, `explain`, `trace` and the web UI. It responds to one JSON
request per line until its standard input closes. It uses only the standard library and labtool's
node script helpers, and changes nothing on the node.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import http.client
import ipaddress
import json
import os
import re
import socket
import ssl
import struct
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from labtool.node_scripts.helpers import (
    command_line,
    command_output,
    find_processes,
    http_request,
    kubeconfig_values,
    load_client_certificate,
    pem_certificates,
    pod_of,
    read_text,
    ticks_to_epoch,
    unverified_context,
)
from labtool.tls import client_context

AUDIT_LOG = "/var/log/kubernetes/audit/audit.log"
# Clients renew a watch within ten minutes, so the end of the log has all that are open.
_AUDIT_TAIL_BYTES = 16 << 20
_PROXY_TIME = r"(?m)^kubeproxy_sync_proxy_rules_{}_timestamp_seconds\S* (\S+)"
_HAPROXY_STATS_PORT, _PROXY_METRICS_PORT, _SCHEDULER_PORT = 8404, 10249, 10259
# The columns of /proc/net/tcp, and two of its states.
_LOCAL, _PEER, _STATE, _RETRANSMITS, _INODE = 1, 2, 3, 6, 9
_ESTABLISHED, _LISTEN = "01", "0A"
_SYNC_POLLS = 20
_TIMEOUT_SECONDS = 4
_FAILURES = (OSError, ValueError, http.client.HTTPException)
_run = functools.partial(command_output, timeout=10)


@functools.lru_cache(maxsize=4096)
def parse_endpoint(text: str) -> tuple[str, int]:
    """Parse an address and port of /proc/net/tcp: 32-bit words in host byte order."""
    address, port = text.split(":")
    words = [int(address[i : i + 8], 16) for i in range(0, len(address), 8)]
    parsed = ipaddress.ip_address(struct.pack(f"={len(words)}I", *words))
    return str(getattr(parsed, "ipv4_mapped", None) or parsed), int(port, 16)


def parse_etcd_servers(argv: list[str]) -> list[str]:
    """Return the URLs in --etcd-servers, and in --etcd-servers-overrides except for events."""
    values = re.findall(r"\0--etcd-servers(?:-overrides)?[=\0]([^\0]+)", "\0".join(argv))
    # An override has the form group/resource#URL;URL.
    entries = (entry.rpartition("#") for value in values for entry in value.split(","))
    kept = (urls for resource, _, urls in entries if not resource.endswith("/events"))
    return [url for urls in kept for url in urls.split(";")]


def _socket_inodes(pid: str) -> Iterator[str]:
    with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as entries:
        for entry in entries:
            with contextlib.suppress(OSError):
                link = os.readlink(entry.path)  # noqa: PTH115 - not a path
                if link.startswith("socket:["):
                    yield link[8:-1]


@functools.lru_cache(maxsize=256)
def _describe(pid: str, ticks: int) -> dict[str, Any]:
    """Return the fixed properties of a process. Its start time distinguishes reused PIDs."""
    # Find the flags that name a certificate file, such as --etcd-certfile=/path.
    flags = re.findall(r"--([\w-]*cert[\w-]*)=(/[^\0]+)", read_text(f"/proc/{pid}/cmdline"))
    return {
        "pod": pod_of(pid) or "",
        "started": ticks_to_epoch(ticks),
        "network": Path(f"/proc/{pid}/ns/net").stat().st_ino,
        "certificate_flags": dict(flags),
    }


@functools.lru_cache(maxsize=256)
def _service_endpoint(local: tuple[str, int], peer: tuple[str, int]) -> tuple[str, int]:
    """Return the endpoint that kube-proxy's rules chose for a connection to a Service."""
    family = "ipv6" if ":" in peer[0] else "ipv4"
    flow = ("-s", local[0], "-d", peer[0], "-p", "tcp", "--sport", str(local[1]))
    entry = _run("conntrack", "-L", "-f", family, *flow)
    # conntrack prints the original direction, then the reply, whose source is the endpoint.
    directions = re.findall(r"src=(\S+) dst=\S+ sport=(\d+)", entry)
    return (directions[1][0], int(directions[1][1])) if len(directions) > 1 else peer


@functools.lru_cache(maxsize=1)
def _unix_peers(_inodes: frozenset[str]) -> list[tuple[str, str, str]]:
    """Return each Unix connection's path, server inode and client inode. Cached by `_inodes`."""
    return re.findall(r"(/\S+) +(\d+) +\* +(\d+)", _run("ss", "-xHn"))


def _local_port(row: list[str]) -> str:
    return row[_LOCAL].partition(":")[2]


def _tcp_connection(pid: str, row: list[str], api_service: str) -> dict[str, Any]:
    """Describe a row of /proc/net/tcp, with the real peer behind the API's Service."""
    peer = parse_endpoint(row[_PEER])
    via_service = peer[0] == api_service
    if via_service:
        peer = _service_endpoint(parse_endpoint(row[_LOCAL]), peer)
    retransmits = int(row[_RETRANSMITS], 16)
    return {"pid": pid, "peer": peer, "service": via_service, "retransmits": retransmits}


class AuditTail:
    """Reads complete new lines of the audit log, and starts over when it is rotated."""

    def __init__(self, tail_bytes: int = 0, path: str = AUDIT_LOG) -> None:
        self._path, self._inode, self._offset = Path(path), 0, 0
        with contextlib.suppress(OSError):
            stat = self._path.stat()
            self._inode, self._offset = stat.st_ino, max(stat.st_size - tail_bytes, 0)

    def events(self, containing: str) -> Iterator[dict[str, Any]]:
        """Yield the events since the previous call whose line contains the given text."""
        needle = containing.encode()
        with contextlib.suppress(OSError), self._path.open("rb") as log:
            stat = os.fstat(log.fileno())
            if stat.st_ino != self._inode or stat.st_size < self._offset:
                self._inode, self._offset = stat.st_ino, 0
            log.seek(self._offset)
            for line in log:
                if not line.endswith(b"\n"):
                    return
                self._offset += len(line)
                if needle in line:
                    with contextlib.suppress(ValueError):
                        yield json.loads(line)


class NodeAgent:
    """Handles requests. Each request names a public method."""

    def __init__(self, loopback: str, etcd_client: Sequence[Any] = ()) -> None:
        self._loopback, self._etcd_client = loopback, etcd_client
        self._etcd: http.client.HTTPConnection | None = None
        self._watch_log, self._request_log = AuditTail(_AUDIT_TAIL_BYTES), AuditTail()
        self._watches: dict[str, dict[str, str]] = {}
        self._writes: list[dict[str, Any]] = []

    def clock(self) -> float:
        """Return the node's time."""
        return time.time()

    def pulse(self, names: list[str]) -> dict[str, Any]:
        """Return the state of processes, etcd and HAProxy. This is cheap to call every second."""
        processes = {}
        for pid, name, state, ticks in find_processes(names):
            if state != "Z":
                with contextlib.suppress(OSError):
                    processes[pid] = {"name": name, "frozen": state == "T", **_describe(pid, ticks)}
        status = self._query_etcd("maintenance/status") if "etcd" in names else None
        members = self._query_etcd("cluster/member/list") if status else None
        return {
            "processes": processes,
            "etcd": status,
            "etcd_members": members.get("members", []) if members else [],
            "haproxy": self._get(_HAPROXY_STATS_PORT, "/stats;csv") if "haproxy" in names else "",
        }

    def sockets(self, processes: dict[str, Any], api_service: str) -> list[dict[str, Any]]:
        """Return the established connections that these processes opened."""
        owners = {inode: pid for pid in processes for inode in _socket_inodes(pid)}
        connections: list[dict[str, Any]] = []
        # /proc/PID/net/tcp covers a whole network namespace, so read it for one process in each.
        for pid in {process["network"]: pid for pid, process in processes.items()}.values():
            tables = read_text(f"/proc/{pid}/net/tcp") + read_text(f"/proc/{pid}/net/tcp6")
            rows = [row for row in map(str.split, tables.splitlines()) if row[_INODE] in owners]
            # A socket on a listening port was accepted, not opened.
            listening = {_local_port(row) for row in rows if row[_STATE] == _LISTEN}
            for row in rows:
                owner = owners.pop(row[_INODE], None)
                if owner and row[_STATE] == _ESTABLISHED and _local_port(row) not in listening:
                    connections.append(_tcp_connection(owner, row, api_service))
        # The TCP sockets were removed from `owners`, so that they do not invalidate the cache.
        for path, server, client in _unix_peers(frozenset(owners)):
            if server in owners and client in owners and owners[server] != owners[client]:
                connections.append({"pid": owners[client], "server": owners[server], "path": path})
        return connections

    def watches(self, since: float) -> list[dict[str, str]]:
        """Return the open watches of the API server that started at this time."""
        for event in self._watch_log.events('"verb":"watch"'):
            if event["stage"] != "ResponseStarted":
                self._watches.pop(event["auditID"], None)
                continue
            extra = event["user"].get("extra", {})
            self._watches[event["auditID"]] = {
                "user": event["user"].get("username", ""),
                "pod": "".join(extra.get("authentication.kubernetes.io/pod-name", ())),
                "agent": event.get("userAgent", "").partition("/")[0],
                "address": event.get("sourceIPs", [""])[-1],
                "resource": event.get("objectRef", {}).get("resource", ""),
                "opened": event["requestReceivedTimestamp"],
            }
        # An API server that is killed does not log the end of its watches.
        start = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(since))
        return [watch for watch in self._watches.values() if watch["opened"] >= start]

    def certificates(self, paths: list[str]) -> dict[str, str]:
        """Return the first certificate in each PEM file or kubeconfig, never a private key."""
        certificates = {}
        for path in paths:
            with contextlib.suppress(OSError, ValueError):
                embedded = kubeconfig_values(Path(path), "client-certificate-data")
                pem = base64.b64decode(embedded[0]).decode() if embedded else read_text(path)
                if chain := pem_certificates(pem):
                    certificates[path] = chain[0]
        return certificates

    def has_address(self, address: str) -> bool:
        """Return whether an IP address is assigned to this node."""
        return bool(_run("ip", "-o", "address", "show", "to", address))

    def watch_etcd(self) -> int:
        """Start recording when the local member reports writes; return the current revision."""
        # "0" follows "/" in ASCII, so this range has all keys below /registry/.
        key, end = (base64.b64encode(text).decode() for text in (b"/registry/", b"/registry0"))
        request = {"create_request": {"key": key, "range_end": end, "filters": ["NODELETE"]}}
        connection = self._connect_etcd()
        connection.request("POST", "/v3/watch", json.dumps(request))
        stream = connection.getresponse()
        created = json.loads(stream.readline())
        connection.sock.settimeout(None)
        threading.Thread(target=self._record_writes, args=(stream,), daemon=True).start()
        return int(created["result"]["header"]["revision"])

    def _record_writes(self, stream: http.client.HTTPResponse) -> None:
        with contextlib.suppress(*_FAILURES):
            for line in stream:
                now = time.time()
                for event in json.loads(line).get("result", {}).get("events", ()):
                    key = base64.b64decode(event["kv"]["key"]).decode(errors="replace")
                    revision = int(event["kv"]["mod_revision"])
                    self._writes.append({"key": key, "revision": revision, "time": now})

    def writes(self) -> list[dict[str, Any]]:
        """Return the etcd writes since `watch_etcd`, without their values."""
        return list(self._writes)

    def etcd_servers(self) -> list[str]:
        """Return the etcd endpoints of the running API server, except those for events."""
        pids = (pid for pid, *_ in find_processes({"kube-apiserver"}))
        return [url for pid in pids for url in parse_etcd_servers(command_line(pid))]

    def running_containers(self, pod_uid: str) -> list[str] | None:
        """Return the IDs of a pod's running containers, or None if the runtime does not respond."""
        text = _run("crictl", "ps", "-o", "json", "--label", f"io.kubernetes.pod.uid={pod_uid}")
        return [container["id"] for container in json.loads(text)["containers"]] if text else None

    def requests(self) -> list[dict[str, Any]]:
        """Return the audit events of requests completed since the previous call."""
        return list(self._request_log.events('"stage":"ResponseComplete"'))

    def journal(self, unit: str, since: float) -> list[dict[str, Any]]:
        """Return a unit's log entries since the given time."""
        text = _run("journalctl", "-u", unit, "-ao", "json", f"--since=@{int(since)}")
        return [
            {"time": int(entry["__REALTIME_TIMESTAMP"]) / 1e6, "line": str(entry.get("MESSAGE"))}
            for entry in map(json.loads, text.splitlines())
        ]

    def scheduler_metrics(self) -> str:
        """Return the local scheduler's metrics, read with the administrator's certificate."""
        # It serves loopback with a self-signed certificate that exists only in its memory.
        context = unverified_context()
        load_client_certificate(context, "/etc/kubernetes/admin.conf")
        return self._get(_SCHEDULER_PORT, "/metrics", context)

    def proxy_rule(self, service: str, address: str) -> dict[str, Any] | None:
        """Return kube-proxy's rule from a Service to a pod, if it exists, and its sync time."""
        family, save = ("ip6", "ip6tables-save") if ":" in address else ("ip", "iptables-save")
        rules = _run("nft", "list", "table", family, "kube-proxy") or _run(save, "-t", "nat")
        # Match a DNAT rule whose destination is the pod's address, in nft or iptables syntax.
        target = re.compile(rf"dnat .*[ \[]{re.escape(address)}(\]|:\d| )", re.IGNORECASE)
        chain = ""
        for line in map(str.strip, rules.splitlines()):
            chain = line if line.startswith("chain ") else chain
            if service in chain + line and target.search(line):
                return {"rule": line, "synced": self._proxy_sync_time()}
        # In ipvs mode, the pod is a real server. Virtual servers do not have the Service's name.
        real_server = rf"(?m)^-a .* -r \[?{re.escape(address)}\]?:.*"
        if Path("/sys/class/net/kube-ipvs0").exists() and (
            match := re.search(real_server, _run("ipvsadm", "--save", "--numeric"))
        ):
            return {"rule": match[0], "synced": self._proxy_sync_time()}
        return None

    def _proxy_sync_time(self) -> float:
        """Return when kube-proxy last synced. It records that only after the rules are visible."""
        for _ in range(_SYNC_POLLS):
            text = self._get(_PROXY_METRICS_PORT, "/metrics")
            queued, synced = (
                max(map(float, re.findall(_PROXY_TIME.format(name), text)), default=0)
                for name in ("last_queued", "last")
            )
            if synced >= queued:
                break
            time.sleep(0.05)
        return synced

    def _connect_etcd(self) -> http.client.HTTPConnection:
        url, certificate, key, ca, check_hostname = self._etcd_client
        scheme, _, address = url.partition("://")
        if scheme == "http":
            return http.client.HTTPConnection(address)
        context = client_context(ca)
        context.check_hostname = check_hostname
        context.load_cert_chain(certificate, key)
        return http.client.HTTPSConnection(address, context=context)

    def _query_etcd(self, path: str) -> Any:
        """Return the response, or None. After a connection fails, the next call reconnects."""
        try:
            self._etcd = self._etcd or self._connect_etcd()
            self._etcd.request("POST", f"/v3/{path}", b"{}")
            response = json.load(self._etcd.getresponse())
        except _FAILURES:
            self._etcd = None
            return None
        return response if "header" in response else None

    def _get(self, port: int, path: str, context: ssl.SSLContext | None = None) -> str:
        host = f"[{self._loopback}]" if ":" in self._loopback else self._loopback
        url = f"{'https' if context else 'http'}://{host}:{port}{path}"
        response = http_request(url, socket.getdefaulttimeout(), context, limit=-1)
        return str(response["text"]) if response["status"] else ""


def serve(loopback: str, patience: int, etcd_client: Sequence[Any] = ()) -> None:
    """Respond to requests until standard input closes."""
    socket.setdefaulttimeout(_TIMEOUT_SECONDS * patience)
    agent = NodeAgent(loopback, etcd_client)
    for line in sys.stdin:
        method, arguments = json.loads(line)
        try:
            response = {"result": getattr(agent, method)(*arguments)}
        except (*_FAILURES, KeyError) as error:
            response = {"error": f"{type(error).__name__}: {error}"}
        sys.stdout.write(json.dumps(response) + "\n")
        sys.stdout.flush()
