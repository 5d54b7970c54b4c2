"""Certificate helpers for the checks of `labtool verify`: PEM parsing, and `pki.x509_info`."""

from __future__ import annotations

from cryptography import x509

from labtool.model.pki.x509_info import (
    common_name,
    days_left,
    is_ca,
    missing_names,
    names,
    organisation,
    signed_by,
)
from labtool.verify.model import CheckFailed

__all__ = [
    "common_name",
    "days_left",
    "is_ca",
    "load",
    "missing_names",
    "names",
    "organisation",
    "signed_by",
]


def load(pem: str) -> x509.Certificate:
    """Parse the first certificate in a PEM string.

    Raises:
        CheckFailed: the string contains no valid certificate.
    """
    try:
        return x509.load_pem_x509_certificate(pem.encode())
    except ValueError as error:
        raise CheckFailed("failed to parse a PEM certificate", got=pem[:200]) from error
