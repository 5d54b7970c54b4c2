"""How a request to a member of etcd can fail."""

from __future__ import annotations

from http import HTTPStatus

import httpx2

from labtool.errors import LabtoolError
from labtool.etcd_client.refusals import COMPACTED, NO_SPACE
from labtool.etcd_client.tls import inspect_tls


class EtcdError(LabtoolError):
    """A member did not answer, or answered with an error."""


class NotDoneError(EtcdError):
    """What was asked was surely not done, and never will be."""


class NotReachedError(NotDoneError):
    """No connection was made."""


class SilentError(EtcdError):
    """A connection was made, and no answer came: nobody knows what became of the request."""


class DistrustError(NotDoneError):
    """A member is there, and one side doesn't accept the other's certificate."""


class NoSpaceError(EtcdError):
    """The quota is reached.

    Nobody knows whether the write was done: the one by which the quota was reached is carried out
    and answered so all the same (etcd, server/etcdserver/apply/quota.go).
    """


class GatewayError(NotDoneError):
    """The port has no usable JSON gateway; gRPC may work.

    The gateway can be disabled or on another port. It rejects certificates with a common name if
    etcd has users (etcd, server/embed/serve.go).
    """


class CompactedError(NotDoneError):
    """What was asked for is of a revision that has been compacted."""


# In what OpenSSL says of a certificate that one side lacks, or that the other one refuses.
_DISTRUST = ("CERTIFICATE", "UNKNOWN_CA")
_NO_GATEWAY = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.UNSUPPORTED_MEDIA_TYPE}
_KINDS = {NO_SPACE: NoSpaceError, COMPACTED: CompactedError}


def of_failure(url: str, error: Exception) -> EtcdError:
    """What it means for a request that it got no answer."""
    said = str(error) or type(error).__name__
    if any(words in said.upper() for words in _DISTRUST):
        return DistrustError(f"TLS handshake with {url} failed: {said}")
    if isinstance(error, (httpx2.ConnectError, httpx2.ConnectTimeout, ConnectionRefusedError)):
        return NotReachedError(f"cannot connect to {url}: {said}")
    return SilentError(f"{url} did not respond: {said}")


def of_mismatch(url: str) -> EtcdError | None:
    """Explain a dropped connection if the client and the port disagree about TLS."""
    shown, secure = inspect_tls(url), url.startswith("https:")
    if shown.certificate and not secure and not shown.plain:
        return DistrustError(f"{url} requires TLS; use https with --cacert, --cert and --key")
    if shown.plain and secure and not shown.certificate:
        return DistrustError(f"{url} does not use TLS; use an http:// URL")
    return None


def of_answer(url: str, path: str, answer: httpx2.Response) -> EtcdError:
    """What an answer that is an error means for its request."""
    said = complaint(answer)
    if path.startswith("/v3/") and "etcdserver: " not in said and answer.status_code in _NO_GATEWAY:
        return GatewayError(f"{url} does not serve etcd's JSON API: {said}")
    return of_message(url, path, said)


def of_message(url: str, path: str, message: str) -> EtcdError:
    """Classify an error message from etcd."""
    kind = next((k for refusal, k in _KINDS.items() if refusal in message), EtcdError)
    return kind(f"{url} rejected {path}: {message}")


def complaint(answer: httpx2.Response) -> str:
    """What an error answer says: gRPC's message, or the plain text."""
    try:
        return str(answer.json().get("message", answer.text))
    except (ValueError, AttributeError):
        return answer.text.strip()[:300] or f"HTTP {answer.status_code}"
