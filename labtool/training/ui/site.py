"""Describes where a web UI server listens, and the scheme and host name that browsers use for it.

The UI opens root shells, so it is served without TLS only on a loopback address.
"""

from __future__ import annotations

import datetime as dt
import ipaddress
import re
import ssl
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from socket import socket
from typing import Any, NoReturn

from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256
from tornado.netutil import bind_sockets

from labtool import paths
from labtool.errors import LabtoolError, UsageError
from labtool.model.pki import cert_specs, certificates, x509_info
from labtool.model.spec import names
from labtool.tls import server_context
from labtool.training.ui.connections import Connections

LOOPBACK = "127.0.0.1"
_LOCAL_HOSTS = frozenset({LOOPBACK, "localhost", "[::1]"})
_MAX_PEM_BYTES = 1 << 20
MAX_PORT = 65535


@dataclass(frozen=True, slots=True)
class Site:
    """A server's address. The default is plain HTTP on 127.0.0.1; `configure` builds any other.

    Attributes:
        address: the IP address to listen on.
        host: the name or address in URLs, as a browser sends it in the Host header.
        url: the origin of a reverse proxy. It is never taken from forwarded headers.
        app_url: the proxy's origins for node ports, with `*` as the first label.
        apps: the node ports that are open behind the proxy, by that label (see node_ports.py).
        connections: the open connections to all of the server's ports.
    """

    address: str = LOOPBACK
    host: str = LOOPBACK
    tls: ssl.SSLContext | None = None
    url: str = ""
    app_url: str = ""
    apps: dict[str, Any] = field(default_factory=dict, compare=False, repr=False)
    connections: Connections = field(default_factory=Connections, compare=False, repr=False)

    @property
    def scheme(self) -> str:
        """The scheme of URLs."""
        return "https" if self.tls else "http"

    def origin(self, port: int) -> str:
        """Return the start of the URLs of a server on this port."""
        return f"{self.scheme}://{self.host}:{port}"

    def is_named(self, host: str) -> bool:
        """Return whether a Host header, without its port, names this site."""
        proxy = re.sub(r"^https://|:\d+$", "", self.url) or self.host
        return host in {self.host, proxy} or {host, self.host} <= _LOCAL_HOSTS

    def bind(self, port: int) -> list[socket]:
        """Listen on a port, or on any free one if it is 0.

        Raises:
            LabtoolError: the address or the port is not available.
        """
        try:
            return bind_sockets(port, self.address)
        except OSError as error:
            raise LabtoolError(
                f"cannot listen on {_url_host(self.address)}:{port}: {error.strerror}",
                next_step="choose another --port",
            ) from error


def configure(address: str, host: str | None, certificate: Path | None, key: Path | None) -> Site:
    """Return the site for the options `--listen`, `--host`, `--tls-cert` and `--tls-key`.

    Raises:
        UsageError: the options would expose the UI without TLS, or no browser could connect.
    """
    if (listen := _ip_address(address)) is None:
        raise UsageError(f"--listen {address}: expected an IP address, such as 0.0.0.0")
    if bool(certificate) != bool(key):
        raise UsageError("--tls-cert and --tls-key must be used together")
    if not certificate and not listen.is_loopback:
        raise UsageError(
            f"--listen {address} requires TLS, because the links open root terminals",
            next_step="add --tls-cert FILE --tls-key FILE or --self-signed; or omit --listen, and "
            "use SSH tunnels or a reverse proxy (--url)",
        )
    if not host and listen.is_unspecified:
        raise UsageError(
            f"--listen {address} does not tell which name the links should use",
            next_step="add --host NAME, with a name or address in the certificate",
        )
    name = _url_host(host or address)
    if not _ip_address(name) and names.domain_complaint(name):
        raise UsageError(f"--host {host}: expected a DNS name or an IP address, without a port")
    if certificate and key:
        return Site(str(listen), name, _tls_context(certificate, key, name))
    if name not in {*_LOCAL_HOSTS, _url_host(address)}:
        raise UsageError(f"--host {host} requires --tls-cert and --tls-key")
    return Site(str(listen), name)


def behind_proxy(site: Site, url: str | None, app_url: str | None) -> Site:
    """Apply the options `--url` and `--app-url`, or raise UsageError."""
    if app_url and not url:
        raise UsageError("--app-url requires --url", next_step="add --url https://NAME")
    return replace(site, url=_origin("--url", url, ""), app_url=_origin("--app-url", app_url, "*."))


def _origin(option: str, url: str | None, prefix: str) -> str:
    """Return a URL as browsers send it in the Origin header."""
    if not url:
        return ""
    # Such as https://labs.example.com, https://[fd00::1]:8443/ or https://*.apps.example.com.
    pattern = rf"https://{re.escape(prefix)}([^:/]+|\[.+\])(?::([1-9][0-9]{{0,4}}))?/?"
    if match := re.fullmatch(pattern, url.lower()):
        host, port = match.groups(default="443")
        if int(port) <= MAX_PORT and _is_valid_host(host, has_wildcard=bool(prefix)):
            return f"https://{prefix}{_url_host(host)}:{port}".removesuffix(":443")
    raise UsageError(
        f"{option}: expected https://{prefix}NAME[:PORT], without a path",
        next_step=f"pass the proxy's address, such as {option} 'https://{prefix}example.com'",
    )


def _is_valid_host(host: str, *, has_wildcard: bool) -> bool:
    if _ip_address(host):
        return not has_wildcard  # an address has no subdomains
    return not names.domain_complaint(host)


def self_signed(directory: Path, host: str) -> tuple[Path, Path]:
    """Return a certificate and its key, which are generated unless they are valid for the host."""
    name, certificate, key_file = _url_host(host), directory / "tls.crt", directory / "tls.key"
    address = _ip_address(name)
    if address.is_unspecified if address else names.domain_complaint(name):
        return certificate, key_file  # `configure` reports the invalid host
    with suppress(UsageError):
        _tls_context(certificate, key_file, name)
        return certificate, key_file
    # It is not a CA, so a student who trusts it trusts it for no other host.
    key = certificates.new_key("ecdsa")
    leaf = cert_specs.CertSpec("", "", "labtool", "", (cert_specs.SERVER,), (name.strip("[]"),))
    issued = certificates.issue(leaf, certificates.self_signed(leaf.common_name, key), key)
    paths.write_private(key_file, certificates.key_pem(key))
    paths.write_private(certificate, certificates.certificate_pem(issued))
    return certificate, key_file


def fingerprint(certificate: Path) -> str:
    """Return a certificate's SHA-256 fingerprint, as OpenSSL prints it."""
    parsed = x509.load_pem_x509_certificate(certificate.read_bytes())
    return parsed.fingerprint(SHA256()).hex(":").upper()


def _ip_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text.removeprefix("[").removesuffix("]"))
    except ValueError:
        return None


def _url_host(text: str) -> str:
    """Return a name or an address as browsers normalize it."""
    address = _ip_address(text)
    return f"[{address}]" if isinstance(address, ipaddress.IPv6Address) else text.lower()


def _tls_context(certificate: Path, key: Path, host: str) -> ssl.SSLContext:
    def reject_passphrase() -> NoReturn:
        raise UsageError(
            f"the key {key} is encrypted", next_step=f"openssl pkey -in {key} -out NEW-FILE"
        )

    _require_valid(certificate, host)
    context = server_context()
    try:
        context.load_cert_chain(certificate, key, reject_passphrase)
    except OSError as error:
        raise UsageError(
            f"cannot use {key} as the key of {certificate}",
            cause=str(error),
            next_step="pass the certificate's private key in PEM format",
        ) from error
    return context


def _require_valid(path: Path, host: str) -> None:
    """Reject a certificate that browsers would reject even if they trusted its issuer."""
    try:
        with path.open("rb") as file:
            certificate = x509.load_pem_x509_certificate(file.read(_MAX_PEM_BYTES))
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not in PEM format"
        raise UsageError(f"cannot read the certificate {path}: {reason}") from error
    if (expiry := certificate.not_valid_after_utc) < dt.datetime.now(dt.UTC):
        raise UsageError(f"the certificate {path} expired on {expiry:%Y-%m-%d}")
    sans = x509_info.extension(certificate, x509.SubjectAlternativeName)
    covered = [_url_host(str(name.value)) for name in sans or ()]
    wildcard = re.sub(r"^[^.]+", "*", host)  # *.example.com for labs.example.com
    if host not in covered and wildcard not in covered:
        raise UsageError(
            f"the certificate {path} is not valid for {host}",
            cause=f"its subject alternative names: {', '.join(covered) or 'none'}",
            next_step="pass one of them as --host, or use another certificate",
        )
