"""The TLS files and login state that a client uses to connect to etcd."""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from pathlib import Path

from labtool.errors import UsageError
from labtool.tls import client_context


@dataclass(frozen=True, slots=True)
class ClientTLS:
    """The PEM files for a TLS connection to etcd.

    Attributes:
        ca: the CA to trust; None for the system's CAs.
        cert, key: the client certificate and its key; None to connect without one.
    """

    ca: Path | None = None
    cert: Path | None = None
    key: Path | None = None

    def context(self) -> ssl.SSLContext:
        """Return an SSL context that uses these files.

        Raises:
            UsageError: a file cannot be read, or is not a certificate or key.
        """
        try:
            context = client_context(self.ca)
            if self.cert:
                context.load_cert_chain(self.cert, self.key)
        except (OSError, ssl.SSLError) as error:
            files = ", ".join(str(f) for f in (self.ca, self.cert, self.key) if f)
            raise UsageError(
                f"failed to load TLS files {files}: {error}",
                next_step="pass PEM files to --cacert, --cert and --key",
            ) from error
        return context


@dataclass(frozen=True, slots=True)
class LoginState:
    """State shared by the clients of a cluster that labtool did not configure.

    Attributes:
        user, password: for etcd's own authentication.
        tokens: login tokens by URL; empty strings if authentication is disabled.
        grpc_only: URLs found to have no usable JSON gateway.
    """

    user: str = ""
    password: str = field(default="", repr=False)
    tokens: dict[str, str] = field(default_factory=dict, repr=False)
    grpc_only: set[str] = field(default_factory=set)
