"""Parses certificates and asserts on them, for the checks of `labtool verify`."""

from __future__ import annotations

from collections.abc import Iterable

from cryptography import x509

from labtool.model.pki import x509_info
from labtool.verify.model import CheckFailed, expect


def load(pem: str) -> x509.Certificate:
    """Parse the first certificate in a PEM string.

    Raises:
        CheckFailed: the string contains no valid certificate.
    """
    try:
        return x509.load_pem_x509_certificate(pem.encode())
    except ValueError as error:
        raise CheckFailed("failed to parse a PEM certificate", got=pem[:200]) from error


def expect_signed(leaf: x509.Certificate, ca: x509.Certificate, what: str, tried: str = "") -> None:
    """Fail unless a CA has issued a certificate. The evidence is the actual issuer."""
    expect(x509_info.signed_by(leaf, ca), what, tried=tried, got=leaf.issuer.rfc4514_string())


def expect_names(leaf: x509.Certificate, names: Iterable[str], subject: str, tried: str) -> None:
    """Fail unless a certificate, which `subject` describes, covers these names and addresses."""
    missing = x509_info.missing_names(leaf, names)
    got = ", ".join(sorted(x509_info.names(leaf)))
    expect(not missing, f"{subject} has no SAN for {', '.join(missing)}", tried=tried, got=got)
