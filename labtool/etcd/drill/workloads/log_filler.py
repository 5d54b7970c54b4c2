"""Appends thousands of entries to a cluster's raft log, at almost no cost to this process.

The drill's clients keep the interpreter busy, so sending the requests one by one would take
minutes on a loaded host. Instead, each connection sends all its requests at once (HTTP pipelining),
and the responses are left unread in the socket's buffer.
"""

from __future__ import annotations

import json
import math
import socket
import ssl
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from urllib.parse import urlsplit

from labtool.clients.etcd import etcd_errors
from labtool.clients.etcd.client import encode
from labtool.etcd.drill.failover import ABSENT_KEY

_CONNECTIONS = 30
_CONNECT_SECONDS = 30.0
_BODY = json.dumps({"key": encode(ABSENT_KEY)})
_REQUEST = (
    f"POST /v3/kv/deleterange HTTP/1.1\r\nHost: etcd\r\nContent-Length: {len(_BODY)}\r\n\r\n{_BODY}"
).encode()


@contextmanager
def appending(url: str, context: ssl.SSLContext, entries: int) -> Iterator[None]:
    """Make a member append at least this many entries, unless the `with` block ends first.

    Raises:
        EtcdError: the requests could not be sent.
    """
    parts = urlsplit(url)
    requests = _REQUEST * math.ceil(entries / _CONNECTIONS)
    with ExitStack() as stack:
        try:
            for _ in range(_CONNECTIONS):
                plain = socket.create_connection(
                    (parts.hostname, parts.port or 0), _CONNECT_SECONDS
                )
                secure = context.wrap_socket(plain, server_hostname=parts.hostname)
                stack.enter_context(secure).sendall(requests)
        except OSError as error:
            raise etcd_errors.from_transport_error(url, error) from error
        yield
