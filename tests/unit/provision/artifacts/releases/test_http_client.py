"""Tests the download client's TLS verification and timeouts against loopback servers."""

from __future__ import annotations

import datetime as dt
import ssl
import time
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from labtool.preflight import image_access
from labtool.provision.artifacts.releases import http_client
from tests.fakes.loopback import Upstream, serving, stalls
from tests.helpers.plans import plan


def write_certificates(directory: Path) -> None:
    """Write a CA whose basic constraints are not critical, and its certificate for localhost."""
    key, now = ec.generate_private_key(ec.SECP256R1()), dt.datetime.now(dt.UTC)
    extensions = {
        "ca": x509.BasicConstraints(ca=True, path_length=None),
        "server": x509.SubjectAlternativeName([x509.DNSName("localhost")]),
    }
    for name, extension in extensions.items():
        certificate = x509.CertificateBuilder(
            issuer_name=x509.Name.from_rfc4514_string("CN=ca"),
            subject_name=x509.Name.from_rfc4514_string(f"CN={name}"),
            public_key=key.public_key(),
            serial_number=x509.random_serial_number(),
            not_valid_before=now - dt.timedelta(days=1),
            not_valid_after=now + dt.timedelta(days=1),
        ).add_extension(extension, critical=False)
        pem = certificate.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
        (directory / f"{name}.crt").write_bytes(pem)
    (directory / "server.key").write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
    )


@pytest.fixture
def url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The URL of a file behind a corporate CA, with the TLS defaults of Python 3.13."""
    create_default_context = ssl.create_default_context

    def create_strict_context(cafile: str | None = None) -> ssl.SSLContext:
        context = create_default_context(cafile=cafile)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", create_strict_context)
    write_certificates(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")
    with serving(Upstream(), tls) as server:
        server.files["file"] = b"content"
        yield f"https://localhost:{server.port}/files/file"


def test_download_trusts_a_ca_with_noncritical_constraints(url: str, tmp_path: Path) -> None:
    with http_client.client(str(tmp_path / "ca.crt")) as client:
        assert client.get(url).content == b"content"


def test_registry_check_trusts_a_ca_with_noncritical_constraints(url: str, tmp_path: Path) -> None:
    """The server does not implement HEAD, so its status shows that the handshake succeeded."""
    config = {"ca": str(tmp_path / "ca.crt")}
    assert image_access._manifest_error(url, config, plan("1-node")) == "HTTP 501"


def test_download_error_for_unknown_ca_names_the_setting_that_trusts_it(url: str) -> None:
    with http_client.client() as client, pytest.raises(httpx2.ConnectError) as caught:
        client.get(url)
    message = http_client.explain(caught.value)
    assert "unable to get local issuer certificate" in message
    assert "LABTOOL_CA" in message


def test_tls_host_name_mismatch_is_not_blamed_on_the_ca(url: str, tmp_path: Path) -> None:
    ca = str(tmp_path / "ca.crt")
    with http_client.client(ca) as client, pytest.raises(httpx2.ConnectError) as caught:
        client.get(url.replace("localhost", "127.0.0.1"))
    message = http_client.explain(caught.value)
    assert "IP address mismatch" in message
    assert "LABTOOL_CA" not in message


def test_request_to_a_silent_token_server_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_client, "READ_SECONDS", 0.2)
    with serving(Upstream()) as server, http_client.client() as client:
        server.faults["pull"] = [stalls]  # the token request ends with its scope
        started = time.monotonic()
        with pytest.raises(httpx2.ReadTimeout):
            client.get(f"http://127.0.0.1:{server.port}/v2/pause/manifests/3.10")
        assert time.monotonic() - started < 1.9
