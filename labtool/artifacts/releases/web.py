"""One HTTP client for all downloads: proxies, certificate authorities, and errors in words."""

from __future__ import annotations

import ipaddress
import ssl
import threading
import urllib.request
from functools import cache

import httpx2

from labtool import __version__
from labtool.artifacts.releases.tokens import Token
from labtool.errors import UsageError

_PORTS = {"http": 80, "https": 443}
CONNECT_SECONDS = 5.0
# Of silence: a slow line may take as long as it needs.
SILENCE_SECONDS = 30.0


class Proxied(httpx2.BaseTransport):
    """Sends each request, those that a redirect leads to as well, the way the environment says."""

    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context
        self._ways: dict[str, httpx2.HTTPTransport] = {}
        self._lock = threading.Lock()

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Send it through the proxy for its address, or directly."""
        return self._way(proxy_for(request.url), request).handle_request(request)

    def _way(self, proxy: str, request: httpx2.Request) -> httpx2.HTTPTransport:
        with self._lock:
            if proxy not in self._ways:
                try:
                    self._ways[proxy] = httpx2.HTTPTransport(
                        verify=self._context, trust_env=False, proxy=proxy or None
                    )
                except (ImportError, ValueError, httpx2.InvalidURL) as error:
                    said = f"invalid proxy in the environment: {error}"
                    raise httpx2.ProxyError(said, request=request) from error
            return self._ways[proxy]

    def close(self) -> None:
        """Close all connections."""
        for way in self._ways.values():
            way.close()


@cache
def authorities(ca: str) -> ssl.SSLContext:
    """Whom to trust: the system's authorities and, if given, those of a file.

    Raises:
        UsageError: the file has none.
    """
    context = ssl.create_default_context()
    if ca:
        try:
            context.load_verify_locations(ca)
        except (ssl.SSLError, OSError) as error:
            raise UsageError(f"{ca} contains no PEM certificate", cause=str(error)) from error
    return context


def client(ca: str = "") -> httpx2.Client:
    """A client that trusts the system's authorities and, if given, those of a file."""
    return httpx2.Client(
        transport=Proxied(authorities(ca)),
        auth=Token(),
        follow_redirects=True,
        timeout=httpx2.Timeout(SILENCE_SECONDS, connect=CONNECT_SECONDS),
        # Digests and ranges are those of the file as it is.
        headers={"User-Agent": f"labtool/{__version__}", "Accept-Encoding": "identity"},
    )


def shown(url: str) -> str:
    """An address without the login that it may have."""
    return str(httpx2.URL(url).copy_with(username=None, password=None))


def proxy_for(url: httpx2.URL) -> str:
    """The proxy that the environment names for an address; none for this machine itself."""
    found = urllib.request.getproxies_environment()
    proxy = found.get(url.scheme) or found.get("all", "")
    if not proxy or _is_excepted(url.host, url.port or _PORTS.get(url.scheme), found.get("no", "")):
        return ""
    return proxy if "://" in proxy else f"http://{proxy}"


def _is_excepted(host: str, port: int | None, exceptions: str) -> bool:
    """Whether a host is this machine, or in no_proxy: by name, domain, or range of addresses."""
    words = [word.strip().lower() for word in exceptions.split(",") if word.strip()]
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        names = [
            word.removeprefix("*").removeprefix(".").removesuffix(f":{port}") for word in words
        ]
        own = host == "localhost" or "*" in words
        return own or any(f".{host}".endswith(f".{name}") for name in names)
    return address.is_loopback or any(_holds(word, address) for word in words)


def _holds(word: str, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    try:
        return word == "*" or address in ipaddress.ip_network(word.strip("[]"), strict=False)
    except ValueError:
        return False


# Words of OpenSSL, and what they mean to somebody who downloads.
_TLS = {
    "CERTIFICATE_VERIFY_FAILED": "certificate signed by unknown authority; if a proxy "
    "intercepts TLS, set LABTOOL_CA=FILE to its CA certificate",
    "WRONG_VERSION_NUMBER": "the response is not TLS: check for a proxy or a captive portal",
    "RECORD_LAYER_FAILURE": "the response is not TLS: check for a proxy or a captive portal",
}


def explain(error: httpx2.HTTPError) -> str:
    """Why a request got no answer: cause, the host that a redirect led to, and the proxy."""
    said = str(error) or type(error).__name__
    if isinstance(error, httpx2.ConnectTimeout):
        said = f"connection timed out after {CONNECT_SECONDS:.0f} s"
    elif isinstance(error, httpx2.TimeoutException):
        said = f"no data received for {SILENCE_SECONDS:.0f} s"
    said = next((words for sign, words in _TLS.items() if sign in said), said)
    try:
        url = error.request.url
    except RuntimeError:  # it has none
        return said
    proxy = proxy_for(url)
    through = f" through proxy {httpx2.URL(proxy).host}" if proxy else ""
    return f"{url.host}{through}: {said}"
