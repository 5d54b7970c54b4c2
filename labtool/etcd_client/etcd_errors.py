"""How a request to a member of etcd can fail."""

from __future__ import annotations

from http import HTTPStatus

import httpx2

from labtool.errors import LabtoolError
from labtool.etcd_client.refusals import COMPACTED, NO_SPACE
from labtool.etcd_client.tls import inspect_tls
from labtool.pki.x509_info import usages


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


class GatewayError(EtcdError):
    """A member doesn't let its own JSON gateway in, by which it is asked.

    The gateway comes to the member as a client, with the member's server certificate unless it was
    given another (etcd, server/embed/etcd.go, grpcGatewayDial).
    """

    def __init__(self, url: str, complaint: str) -> None:
        super().__init__(
            f"{url} refuses its own JSON gateway, by which labtool asks it: the gateway shows the "
            "server's certificate, which isn't accepted as a client's",
            cause=complaint,
            next_step="restart etcd with --client-cert-file and --client-key-file, a client's "
            "certificate for the gateway (etcd 3.5 and later), or with a server certificate for "
            "both serverAuth and clientAuth; until then use etcdctl, which needs no gateway",
        )


class CompactedError(NotDoneError):
    """What was asked for is of a revision that has been compacted."""


# In what OpenSSL says of a certificate that one side lacks, or that the other one refuses.
_DISTRUST = ("CERTIFICATE", "UNKNOWN_CA")
_KINDS = {NO_SPACE: NoSpaceError, COMPACTED: CompactedError}


def of_failure(url: str, error: httpx2.HTTPError) -> EtcdError:
    """What it means for a request that it got no answer."""
    said = str(error) or type(error).__name__
    if any(words in said.upper() for words in _DISTRUST):
        return DistrustError(f"{url} is there, and TLS with it fails: {said}")
    if isinstance(error, (httpx2.ConnectError, httpx2.ConnectTimeout)):
        return NotReachedError(f"cannot connect to {url}: {said}")
    return SilentError(f"{url} did not answer: {said}")


def of_answer(url: str, path: str, answer: httpx2.Response) -> EtcdError:
    """What an answer that is an error means for its request."""
    said = complaint(answer)
    if _gateway_is_refused(url, answer, said):
        return GatewayError(url, said)
    kind = next((k for refusal, k in _KINDS.items() if refusal in said), EtcdError)
    return kind(f"{url} answered {path} with an error: {said}")


def _gateway_is_refused(url: str, answer: httpx2.Response, said: str) -> bool:
    """Whether the gateway can't get to its own member, though we have just got to both.

    It mostly tells of the handshake that the member ended, and at times of a broken pipe.
    """
    if answer.status_code != HTTPStatus.SERVICE_UNAVAILABLE or "etcdserver: " in said:
        return False
    shown = inspect_tls(url).certificate if url.startswith("https:") else None
    return "remote error: tls: " in said or bool(shown and "clientAuth" not in usages(shown))


def complaint(answer: httpx2.Response) -> str:
    """What an error answer says: gRPC's message, or the plain text."""
    try:
        return str(answer.json().get("message", answer.text))
    except ValueError:
        return answer.text.strip()[:300] or f"HTTP {answer.status_code}"
