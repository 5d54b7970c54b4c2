"""The exceptions for failed etcd requests, and the functions that classify failures."""

from __future__ import annotations

from http import HTTPStatus

import httpx2

from labtool.clients.etcd.error_messages import COMPACTED, DENIED, NO_SPACE, NO_USER
from labtool.clients.etcd.tls import inspect_tls
from labtool.errors import LabtoolError


class EtcdError(LabtoolError):
    """A member did not respond, or returned an error."""


class NotAppliedError(EtcdError):
    """The request definitely had no effect, and never will."""


class UnreachableError(NotAppliedError):
    """The connection could not be established."""


class NoResponseError(EtcdError):
    """The connection was established but no response arrived, so the outcome is unknown."""


class TlsError(NotAppliedError):
    """The member is reachable, but one side rejected the other's certificate."""


class NoSpaceError(EtcdError):
    """The space quota is exceeded.

    The outcome of the write is unknown, because etcd applies the write that exceeds the quota and
    still returns this error (etcd, server/etcdserver/apply/quota.go).
    """


class GatewayError(NotAppliedError):
    """The port has no usable JSON gateway; gRPC may work.

    The gateway can be disabled or on another port. It rejects certificates with a common name if
    etcd has users (etcd, server/embed/serve.go).
    """


class DeniedError(EtcdError):
    """etcd has users, and the client is none of them or lacks a permission."""


class CompactedError(NotAppliedError):
    """The requested revision has been compacted."""


# Substrings of OpenSSL's errors for a missing or rejected certificate.
_CERTIFICATE_ERRORS = ("CERTIFICATE", "UNKNOWN_CA")
_NO_GATEWAY = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.UNSUPPORTED_MEDIA_TYPE}
_KINDS = {
    NO_SPACE: NoSpaceError,
    COMPACTED: CompactedError,
    DENIED: DeniedError,
    NO_USER: DeniedError,
}


def from_transport_error(url: str, error: Exception) -> EtcdError:
    """Classify a request that got no response."""
    reason = str(error) or type(error).__name__
    if any(marker in reason.upper() for marker in _CERTIFICATE_ERRORS):
        return TlsError(f"TLS handshake with {url} failed: {reason}")
    if isinstance(error, (httpx2.ConnectError, httpx2.ConnectTimeout, ConnectionRefusedError)):
        return UnreachableError(f"cannot connect to {url}: {reason}")
    return NoResponseError(f"{url} did not respond: {reason}")


def from_tls_mismatch(url: str) -> EtcdError | None:
    """Explain a dropped connection if the client and the port disagree about TLS."""
    probe, secure = inspect_tls(url), url.startswith("https:")
    if probe.certificate and not secure and not probe.plain:
        return TlsError(f"{url} requires TLS; use https with --cacert, --cert and --key")
    if probe.plain and secure and not probe.certificate:
        return TlsError(f"{url} does not use TLS; use an http:// URL")
    return None


def from_response(url: str, path: str, response: httpx2.Response) -> EtcdError:
    """Classify an HTTP error response."""
    message = error_message(response)
    if (
        path.startswith("/v3/")
        and "etcdserver: " not in message
        and response.status_code in _NO_GATEWAY
    ):
        return GatewayError(f"{url} does not serve etcd's JSON API: {message}")
    return from_message(url, path, message)


def from_message(url: str, path: str, message: str) -> EtcdError:
    """Classify an error message from etcd."""
    kind = next((k for text, k in _KINDS.items() if text in message), EtcdError)
    return kind(f"{url} rejected {path}: {message}")


def error_message(response: httpx2.Response) -> str:
    """Return the message of an error response: the gRPC message, or else the body."""
    try:
        return str(response.json().get("message", response.text))
    except ValueError, AttributeError:
        return response.text.strip()[:300] or f"HTTP {response.status_code}"
