"""Connects to an etcd port without credentials, to see whether it requires TLS and a certificate.

`labtool etcd check` may run this file on nodes, so it must work on Python 3.8.
"""

from __future__ import annotations

import socket
import ssl
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from labtool.node_scripts.helpers import unverified_context

SECONDS = 3.0
_REQUESTS = {
    "http/1.1": b"GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n",
    # For gRPC-only ports: the connection preface and an empty SETTINGS frame (RFC 9113, 3.4).
    "h2": b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0",
}


def inspect(url: str, patience: float = 1) -> dict[str, Any]:
    """Probe a port, and return the fields of tls.PortProbe with the certificate as PEM."""
    parts = urlsplit(url)
    address, seconds = (parts.hostname or "", parts.port or 0), SECONDS * patience
    try:
        certificate, anonymous = _probe_tls(address, "http/1.1", seconds)
        if certificate and not anonymous:
            anonymous = _probe_tls(address, "h2", seconds)[1]
        plain = any(_accepts_plain_text(address, protocol, seconds) for protocol in _REQUESTS)
    except OSError as error:
        return {"url": url, "error": str(error) or type(error).__name__}
    if not (certificate or plain):
        return {"url": url, "error": "no response to TLS or plain HTTP"}
    return {"url": url, "certificate": certificate, "anonymous": anonymous, "plain": plain}


def _probe_tls(address: tuple[str, int], protocol: str, seconds: float) -> tuple[str, bool]:
    """Return the served certificate, and whether a client without one gets a response."""
    context = unverified_context()
    context.set_alpn_protocols([protocol])
    # No SNI: members connect by address.
    plain = socket.create_connection(address, timeout=seconds)
    with context.wrap_socket(plain, do_handshake_on_connect=False) as sock:
        try:
            sock.do_handshake()
        except OSError:
            # TLS 1.2 (etcd 3.4) rejects the client during the handshake. The certificate has
            # arrived by then, but Python has no public accessor for it before 3.13.
            with suppress(AttributeError, IndexError, TypeError):
                return vars(sock)["_sslobj"].get_unverified_chain()[0].public_bytes(), False
            return "", False
        served = ssl.DER_cert_to_PEM_cert(sock.getpeercert(binary_form=True) or b"")
        # TLS 1.3 rejects the client after the handshake, so only a response shows acceptance.
        return served, _responds(sock, protocol)


def _accepts_plain_text(address: tuple[str, int], protocol: str, seconds: float) -> bool:
    with socket.create_connection(address, timeout=seconds) as sock:
        return _responds(sock, protocol)


def _responds(sock: socket.socket, protocol: str) -> bool:
    try:
        sock.sendall(_REQUESTS[protocol])
        response = sock.recv(64)
    except OSError as error:
        # A rejection is an alert or a closed connection. Silence after a handshake shows nothing.
        if isinstance(error, socket.timeout) and isinstance(sock, ssl.SSLSocket):
            raise
        return False
    # Accept an HTTP/1.1 2xx status, or an HTTP/2 SETTINGS frame (type 4 in the fourth byte).
    return response.startswith(b"HTTP/1.1 2") or response[3:4] == b"\4"
