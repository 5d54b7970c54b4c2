"""Reports an etcd port's certificate, and whether the port accepts unauthenticated clients.

This is the typed interface to port_probe.py. `labtool etcd check` uses it, and so does the client
to explain a failed connection.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from cryptography import x509

from labtool.node_scripts import port_probe


@dataclass(frozen=True, slots=True)
class PortProbe:
    """The result of probing a port.

    Attributes:
        error: why the connection failed. If set, the other results are empty.
        certificate: the served certificate; None if the port does not use TLS.
        anonymous: whether a client without a certificate got a response.
        plain: whether an unencrypted request got a response.
    """

    url: str
    error: str = ""
    certificate: x509.Certificate | None = None
    anonymous: bool = False
    plain: bool = False

    @classmethod
    def read(cls, fields: dict[str, Any]) -> PortProbe:
        """Convert a result of port_probe.inspect."""
        pem = fields.get("certificate")
        served = x509.load_pem_x509_certificate(pem.encode()) if pem else None
        return cls(**{**fields, "certificate": served})


def inspect_tls(url: str, patience: float = 1) -> PortProbe:
    """Probe a port without credentials, once over TLS and once in plain text.

    Args:
        url: the URL of a client or peer port. Its path is ignored.
        patience: the factor by which timeouts are multiplied.
    """
    return PortProbe.read(port_probe.inspect(url, patience))
