"""Authenticates every request to the web UI, which can open root shells on the nodes.

There are no cookies, because browsers send them to every port of localhost, including forwarded
lab applications. The page reads the token from the URL fragment and sends it in a header.
"""

from __future__ import annotations

import hashlib
import hmac
import secrets
from http import HTTPStatus
from typing import Any

from tornado.httputil import HTTPServerRequest
from tornado.web import HTTPError, RequestHandler

from labtool import markup
from labtool.diagnosis.translations import translator
from labtool.training.ui.site import Site

_DENIED = "Access denied. Open the address that labtool ui printed when it last started."
_HEADERS = {
    # xterm.js, the diagram and the reports have inline styles.
    "Content-Security-Policy": "default-src 'self'; style-src 'self' 'unsafe-inline'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Cache-Control": "no-store",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
}


def new_token() -> str:
    """Return a random token."""
    return secrets.token_urlsafe(24)


def link(origin: str, token: str) -> str:
    """Return the URL that opens a token's page."""
    return f"{origin}{path_prefix(token)}/#token={token}"


def path_prefix(token: str) -> str:
    """Return the secret URL prefix. It guards static files, whose requests carry no token."""
    return "/" + hashlib.sha256(token.encode()).hexdigest()[:12]


def has_token(request: HTTPServerRequest, token: str) -> bool:
    """Return whether a request has the token. A WebSocket sends it as a subprotocol."""
    headers = request.headers
    offered = headers.get("Authorization") or headers.get("Sec-WebSocket-Protocol", "")
    return hmac.compare_digest(offered.rpartition(" ")[2].encode(), token.encode())


class Guarded(RequestHandler):
    """The base of every handler."""

    needs_token = True  # otherwise, the secret path prefix is enough

    def set_default_headers(self) -> None:
        """Restrict what the page may load, and who may embed it."""
        for name, value in _HEADERS.items():
            self.set_header(name, value)

    def prepare(self) -> None:
        """Reject DNS rebinding, other origins and requests without the token."""
        request, origin = self.request, self.request.headers.get("Origin")
        read_only = request.method in {"GET", "HEAD"} and "Upgrade" not in request.headers
        site: Site = self.settings["site"]
        expected = site.url or f"{site.scheme}://{request.host}"
        same_origin = origin == expected or (origin is None and read_only)
        if not (site.is_named(request.host_name) and same_origin and self.authorized()):
            raise HTTPError(HTTPStatus.FORBIDDEN)
        # The link may have been replaced between the request's headers and the end of its body.
        if (session := self.settings.get("session")) and session.closed:
            raise HTTPError(HTTPStatus.SERVICE_UNAVAILABLE)

    def authorized(self) -> bool:
        """Return whether the request has the token, or needs none."""
        return not self.needs_token or has_token(self.request, self.settings["token"])

    def write_error(self, status_code: int, **_: Any) -> None:
        """Respond with JSON, as for every other error, unless a browser opens an invalid link."""
        advice, headers = self.settings.get("denied", _DENIED), self.request.headers
        if status_code != HTTPStatus.FORBIDDEN:
            self.finish({"error": HTTPStatus(status_code).phrase})
        elif "text/html" in headers.get("Accept", ""):
            is_russian = headers.get("Accept-Language", "").lower().startswith("ru")
            self.finish(_denied_page(advice, "ru" if is_russian else "en"))
        else:
            self.finish({"error": advice})


def _denied_page(advice: str, language: str) -> str:
    """Return the same page for every invalid link, so that it reveals none that was valid."""
    translate = translator(language)
    template = markup.environment(__file__).get_template("denied.html.j2")
    return template.render(
        language=language,
        title=translate("This link does not work"),
        reason=translate("It was replaced by a new link, or it was not copied completely."),
        advice=translate(advice),
    )
