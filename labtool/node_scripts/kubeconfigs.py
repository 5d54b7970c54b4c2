"""Reads the kubeconfigs of a node, and tests those that are safe to use."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import urllib.parse
from functools import partial
from pathlib import Path
from typing import Any

from labtool.node_scripts.helpers import (
    concurrently,
    http_request,
    kubeconfig_context,
    kubeconfig_credentials,
    kubeconfig_values,
    read_text,
)
from labtool.node_scripts.redaction import redact_text


def read_kubeconfigs(
    request: dict[str, Any], deployed: float, *, test_all: bool
) -> dict[str, dict[str, Any]]:
    """Return the facts about each kubeconfig. One that changed after `deployed` is tested."""

    def read(path: str) -> tuple[str, dict[str, Any]]:
        return path, _kubeconfig(Path(path), request, deployed, test_all=test_all)

    present = filter(os.path.isfile, request["kubeconfigs"])
    return dict(concurrently(partial(read, path) for path in present))


def _kubeconfig(
    path: Path, request: dict[str, Any], deployed: float, *, test_all: bool
) -> dict[str, Any]:
    """Return a kubeconfig's servers and certificates. Its `error` is None if it is untested."""
    modified = path.stat().st_mtime
    is_edited = modified > deployed
    needs_test = test_all or is_edited
    error = None
    if needs_test and _is_safe_to_test(path, request["own_hosts"]):
        resource = request["kubeconfigs"][str(path)]
        error = _request_error(path, resource, request["timeout"], is_edited=is_edited)
    return {
        "servers": [redact_text(url) for url in kubeconfig_values(path, "server")],
        "pem": [pem.decode() for pem in kubeconfig_credentials(path, "client-certificate") if pem],
        "error": error,
        "modified": modified,
        "recent": is_edited,
        "foreign": _has_foreign_server(path, request["own_hosts"]),
    }


def _is_safe_to_test(path: Path, own_hosts: list[str] | None) -> bool:
    """In a user's cluster, labtool contacts no other host, and runs no credential plugin."""
    if not own_hosts:  # a lab
        return True
    if _has_foreign_server(path, own_hosts):
        return False
    return not re.search(r"\b(exec|proxy-url)\W?:", read_text(path))


def _has_foreign_server(path: Path, own_hosts: list[str] | None) -> bool:
    if not own_hosts:
        return False
    return any(_host(url) not in own_hosts for url in kubeconfig_values(path, "server"))


def _host(url: str) -> str:
    """Remove the scheme, brackets, port and path of a URL, which may be invalid."""
    return re.sub(r"^\w+://\[?|\]?(:\d*)?(/.*)?$", "", url)


def _request_error(path: Path, resource: str, timeout: float, *, is_edited: bool) -> str | None:
    """Return why a request with a kubeconfig fails, as `command_error` does."""
    servers = kubeconfig_values(path, "server")
    is_direct = len(servers) == 1 and not kubeconfig_values(path, "proxy-url")
    if is_direct:
        if error := _connection_error(servers[0], timeout):
            return error
        # Starting kubectl is expensive. It is needed only to parse an edited file, or for an error.
        if not is_edited and not _is_rejected(path, resource, timeout):
            return ""
    argv = ["kubectl", f"--kubeconfig={path}", f"--request-timeout={timeout}s", "get"]
    return command_error([*argv, f"--raw={resource}"], timeout + 0.5)


def _is_rejected(path: Path, resource: str, timeout: float) -> bool:
    """Return whether the server of a kubeconfig rejects its credentials, or is not trusted."""
    try:
        context = kubeconfig_context(str(path))
    except (OSError, ValueError):
        return True
    response = http_request(kubeconfig_values(path, "server")[0] + resource, timeout, context)
    return response["status"] in {401, 403} or "[SSL" in response["text"]


def _connection_error(url: str, timeout: float) -> str:
    """Return why a server accepts no connection. kubectl would not report that in time."""
    try:
        server = urllib.parse.urlsplit(url)
        if server.scheme == "https" and server.hostname:
            socket.create_connection((server.hostname, server.port or 443), timeout).close()
    except (ValueError, socket.gaierror):
        return ""  # kubectl reports these at once
    except OSError as error:
        return f"cannot connect to {redact_text(url)}: {error.strerror or 'timed out'}"
    return ""


def command_error(argv: list[str], timeout: float) -> str | None:
    """Return the last error line of a command: "" if it succeeds, None if it does not finish."""
    try:
        result = subprocess.run(argv, input=b"", capture_output=True, timeout=timeout, check=False)
    except (OSError, subprocess.SubprocessError):
        return None
    lines = result.stderr.decode(errors="replace").strip().splitlines()
    return redact_text("".join(lines[-1:]))[:600] if result.returncode else ""
