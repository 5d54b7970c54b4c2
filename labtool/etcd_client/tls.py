"""What a port of etcd shows to a stranger: its certificate, and whether it lets him in."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from cryptography import x509

from labtool.etcd_client import port_probe


@dataclass(frozen=True, slots=True)
class Shown:
    """What a port showed.

    Attributes:
        error: why no connection was made; all else is empty then.
        certificate: the one that it served; None where it speaks no TLS.
        stranger: whether a client without a certificate was answered.
        plain: whether plain HTTP was answered.
    """

    url: str
    error: str = ""
    certificate: x509.Certificate | None = None
    stranger: bool = False
    plain: bool = False

    @classmethod
    def read(cls, found: dict[str, Any]) -> Shown:
        """Convert a result of port_probe.inspect."""
        pem = found.get("certificate")
        served = x509.load_pem_x509_certificate(pem.encode()) if pem else None
        return cls(**{**found, "certificate": served})


def inspect_tls(url: str, patience: float = 1) -> Shown:
    """Come to a port as a stranger, once by TLS and once in plain text.

    Args:
        url: of a client or peer port; its path is not used.
        patience: the factor by which timeouts are multiplied.
    """
    return Shown.read(port_probe.inspect(url, patience))
