"""Generates the TLS key pair that agnhost serves in tests.

The key is not a secret: like upstream's (kubernetes, test/images/agnhost/porter), it ships in the
image. It is derived from a fixed seed, so that the image has the same digest on every host.
"""

from __future__ import annotations

import datetime as dt
import hashlib

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

_HOST = "localhost"
_NOT_BEFORE = dt.datetime(2020, 1, 1, tzinfo=dt.UTC)
_NOT_AFTER = dt.datetime(2080, 1, 1, tzinfo=dt.UTC)


def files() -> dict[str, str]:
    """Return the certificate and key in PEM format, by path in the image."""
    seed = hashlib.sha256(b"labtool's agnhost").digest()
    key = ed25519.Ed25519PrivateKey.from_private_bytes(seed)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, _HOST)])
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, _NOT_BEFORE, _NOT_AFTER)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(_HOST)]), critical=False)
        .sign(key, None)
    )
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return {
        f"{_HOST}.crt": certificate.public_bytes(Encoding.PEM).decode(),
        f"{_HOST}.key": private.decode(),
    }
