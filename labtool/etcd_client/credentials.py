"""As whom to come to a member of etcd, and whom to trust."""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from pathlib import Path

from labtool.errors import UsageError


@dataclass(frozen=True, slots=True)
class ClientTLS:
    """How to come to an endpoint, all PEM files.

    Attributes:
        ca: whom to trust; the system's CAs if None.
        cert, key: as whom to come; as nobody if None.
    """

    ca: Path | None = None
    cert: Path | None = None
    key: Path | None = None

    def context(self) -> ssl.SSLContext:
        """The same for a TLS handshake.

        Raises:
            UsageError: a file can't be read, or is no certificate or key.
        """
        try:
            made = ssl.create_default_context(cafile=self.ca)
            # Python 3.13 requires extensions that etcd and etcdctl do not.
            made.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if self.cert:
                made.load_cert_chain(self.cert, self.key)
        except (OSError, ssl.SSLError) as error:
            files = ", ".join(str(f) for f in (self.ca, self.cert, self.key) if f)
            raise UsageError(
                f"failed to load TLS files {files}: {error}",
                next_step="pass PEM files to --cacert, --cert and --key",
            ) from error
        return made


@dataclass(frozen=True, slots=True)
class Session:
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
