"""Makes TLS behave the same on every supported Python.

Importing this module protects all later TLS sockets of the process from each other's errors,
including those that libraries create. Scripts on nodes import it too, so it uses only the standard
library of Python 3.8.
"""

from __future__ import annotations

import ssl
from contextlib import suppress
from pathlib import Path
from typing import Any

_SCRATCH_CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def _clear_error_queue() -> None:
    # Python does not expose ERR_clear_error, and ctypes cannot find it in a static build. Python
    # calls it after rejecting an invalid certificate, which takes a few microseconds.
    with suppress(ssl.SSLError):
        _SCRATCH_CONTEXT.load_verify_locations(cadata=b"x")


class _IsolatedSocket(ssl.SSLSocket):
    """A socket that clears the thread's OpenSSL errors before I/O, as SSL_get_error(3) requires.

    Since 3.13, Python leaves the error of a failed write in the queue, and raises it again on any
    connection that has to wait (python/cpython#148594). Handshakes clear the queue themselves.
    """

    def read(self, *args: Any, **kwargs: Any) -> bytes:  # also serves recv and recv_into
        _clear_error_queue()
        return super().read(*args, **kwargs)

    def send(self, *args: Any, **kwargs: Any) -> int:  # also serves sendall
        _clear_error_queue()
        return super().send(*args, **kwargs)


class _IsolatedObject(ssl.SSLObject):
    """The equivalent of `_IsolatedSocket` for asyncio. It writes to memory, which never waits."""

    def read(self, *args: Any, **kwargs: Any) -> bytes:
        _clear_error_queue()
        return super().read(*args, **kwargs)


ssl.SSLContext.sslsocket_class = _IsolatedSocket
ssl.SSLContext.sslobject_class = _IsolatedObject


def client_context(ca: str | Path | None = None) -> ssl.SSLContext:
    """Return a context that trusts the CAs in a file, or by default the system's CAs."""
    return without_strict_x509(ssl.create_default_context(cafile=ca))


def server_context() -> ssl.SSLContext:
    """Return a context for a server that does not request client certificates."""
    return ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)


def without_strict_x509(context: ssl.SSLContext) -> ssl.SSLContext:
    """Make a context accept the certificates that kubectl, etcdctl and curl accept.

    Python 3.13 requires extensions that many hand-made and corporate certificates lack
    (python/cpython#133564). Signatures, validity periods and host names are still verified.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
