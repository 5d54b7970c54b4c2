"""The HTTP server of `labtool ui` and `labtool class serve`: its routes, startup and shutdown."""

from __future__ import annotations

import asyncio
import logging
import signal
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http import HTTPStatus
from pathlib import Path
from socket import socket
from typing import Any, Protocol

from tornado.httpserver import HTTPServer
from tornado.httputil import HTTPServerRequest
from tornado.ioloop import PeriodicCallback
from tornado.iostream import IOStream
from tornado.routing import Router
from tornado.web import Application, HTTPError, StaticFileHandler, stream_request_body

from labtool.console import Console
from labtool.diagnosis.translations import RUSSIAN
from labtool.errors import LabtoolError, UsageError
from labtool.model import Json
from labtool.model.plan.host import in_controller
from labtool.provision.host.browser import open_url
from labtool.provision.in_container.agent import notify_host
from labtool.training.ui import actions, cluster, courses, dashboard, practice
from labtool.training.ui.connections import HttpConnection
from labtool.training.ui.open_port import OpenPort
from labtool.training.ui.security import Guarded, has_token, link, new_token, path_prefix
from labtool.training.ui.session import Parameters, UiSession
from labtool.training.ui.site import Site
from labtool.training.ui.terminal import Terminal

STATIC = Path(__file__).with_name("static")
_MAX_REQUEST_BYTES = 2 << 20
# Each open Cluster view occupies one thread while it waits for a change. Threads start on
# demand, so the limit can suit a whole class.
_THREADS = 512
_SILENCE_SECONDS = 120
_PROXY_PING_SECONDS = 45  # by default, nginx closes a WebSocket after 60 idle seconds


def _about(session: UiSession, _: Parameters) -> Json:
    topology = session.topology
    return {
        "name": topology.name,
        "kubernetes": topology.versions.kubernetes,
        "nodes": [node.name for node in topology.nodes],
        "cluster_nodes": [node.name for node in topology.cluster_nodes],
        "etcd_members": len(topology.etcd_members),
        "first_node": topology.masters[0].name,
        "language": session.language,
        "power": topology.has_containers,
        "blank": topology.blank,
        "vms": bool(topology.vm_nodes),
        "terminals": session.xterm is not None,
        "hidden": practice.hidden_views(topology.name),
        "in_class": session.in_class,
        "task": practice.open_task(topology.name) if session.in_class else "",
        "resources": {section: list(kinds) for section, kinds in dashboard.SECTIONS.items()},
    }


# The first segment of a path is its view. GET changes nothing.
ENDPOINTS: dict[str, Callable[[UiSession, Parameters], Json]] = {
    "GET lab": _about,
    "GET cluster/snapshot": cluster.snapshot,
    "GET cluster/diagnosis": cluster.diagnosis,
    "POST cluster/diagnosis": partial(cluster.diagnosis, force=True),
    "GET cluster/explanation": cluster.explanation,
    "GET cluster/manifest": cluster.manifest,
    "GET cluster/log": cluster.log,
    "GET cluster/faults": cluster.faults,
    "POST cluster/power": cluster.power,
    "GET dashboard/list": dashboard.listing,
    "GET dashboard/yaml": dashboard.object_yaml,
    "GET dashboard/log": dashboard.pod_log,
    "GET practice/catalog": practice.catalog,
    "GET practice/challenges": practice.challenges,
    "GET practice/state": practice.state,
    "GET practice/course": courses.listing,
    "GET practice/lessons": courses.lesson_list,
    "GET practice/lesson-question": courses.lesson_question,
    "GET practice/needs": courses.needs,
    "GET practice/text": courses.text,
    "GET practice/background": courses.background,
    "POST practice/page": courses.open_page,
    "POST practice/check": courses.check,
    "GET reports/options": actions.report_options,
    "GET reports/results": actions.report_results,
    **{f"GET {view}/job": partial(actions.status, view) for view in actions.COMMANDS},
    **{f"POST {view}/job": partial(actions.start, view) for view in actions.COMMANDS},
    **{f"POST {view}/cancel": partial(actions.cancel, view) for view in actions.COMMANDS},
}


class JsonApi(Guarded):
    """Runs an endpoint in a thread, and responds with its result or its error."""

    def endpoint(self, path: str) -> Callable[[Parameters], Json] | None:
        """Return the function that handles this request, if any."""
        raise NotImplementedError

    async def get(self, path: str) -> None:
        """Handle a GET or POST request."""
        if (endpoint := self.endpoint(path)) is None:
            raise HTTPError(HTTPStatus.NOT_FOUND)
        parameters = Parameters(
            {k: self.get_argument(k, strip=False) for k in self.request.arguments}
        )
        try:
            result = await asyncio.to_thread(endpoint, parameters)
        except (LabtoolError, OSError) as error:
            invalid = isinstance(error, UsageError)
            self.set_status(HTTPStatus.BAD_REQUEST if invalid else HTTPStatus.SERVICE_UNAVAILABLE)
            result = {"error": _message(error)}
        self.write(result)

    post = get


def _message(error: LabtoolError | OSError) -> str:
    """Add a next step to an error of the system, such as a timeout of the Docker daemon."""
    if isinstance(error, LabtoolError):
        return str(error)
    next_step = "try again; if it fails again, run labtool doctor on the lab's host"
    return str(LabtoolError("the request failed", cause=str(error), next_step=next_step))


class _Api(JsonApi):
    def endpoint(self, path: str) -> Callable[[Parameters], Json] | None:
        key = f"{self.request.method} {path}"

        def call(parameters: Parameters) -> Json:
            self._require_visible(path)
            result = ENDPOINTS[key](self.settings["session"], parameters)
            self._require_visible(path)  # a task may have started while the request waited
            return result

        return call if key in ENDPOINTS else None

    def _require_visible(self, path: str) -> None:
        if path.partition("/")[0] in practice.hidden_views(self.settings["lab"]):
            raise HTTPError(HTTPStatus.LOCKED)


class Static(Guarded, StaticFileHandler):
    """Serves the page's files, whose requests carry no token."""

    needs_token = False

    def get_content_type(self) -> str:
        """Ignore the host's MIME table for modules: it may be wrong, and browsers are strict."""
        is_script = self.path.endswith((".js", ".mjs"))
        return "text/javascript" if is_script else super().get_content_type()


@stream_request_body
class _Denied(Guarded):
    """Responds as soon as the headers arrive. Tornado then closes the connection."""

    def set_default_headers(self) -> None:
        super().set_default_headers()
        self.set_header("Connection", "close")

    def authorized(self) -> bool:
        return False


class _Application(Application):
    """Checks the token before Tornado buffers a request's body."""

    def find_handler(self, request: HTTPServerRequest, **kwargs: Any) -> Any:
        token, site, headers = self.settings["token"], self.settings["site"], request.headers
        http: Any = request.connection
        connection = _connection(http.stream, http.context.address)
        if token and has_token(request, token):
            site.connections.count(connection, token)
        elif headers.get("Content-Length", "0") != "0" or "Transfer-Encoding" in headers:
            return self.get_handler_delegate(request, _Denied)
        elif token and request.path.startswith(prefix := path_prefix(token)):
            site.connections.count(connection, prefix)
        return super().find_handler(request, **kwargs)


def _connection(stream: IOStream, address: tuple[Any, ...]) -> HttpConnection:
    return HttpConnection(address[0], stream.closed, stream.close)


def guarded_application(routes: list[Any], site: Site, **settings: Any) -> Application:
    """Return a Tornado application that denies all other paths, and logs no requests."""
    return _Application(
        routes,
        default_handler_class=_Denied,
        log_function=lambda _: None,
        websocket_max_message_size=_MAX_REQUEST_BYTES,
        websocket_ping_interval=_PROXY_PING_SECONDS if site.url else _SILENCE_SECONDS,
        site=site,
        **settings,
    )


def shared_files(prefix: str, xterm: Path | None = None) -> list[Any]:
    """Return the routes of the page's scripts, styles and translations."""
    return [
        (rf"{prefix}/(ru\.json)", Static, {"path": str(RUSSIAN.parent)}),
        (rf"{prefix}/([\w.-]*)", Static, {"path": str(STATIC), "default_filename": "index.html"}),
        *([(rf"{prefix}/xterm/([\w.-]+)", Static, {"path": str(xterm)})] if xterm else []),
    ]


def application(session: UiSession, token: str, site: Site, **settings: Any) -> Application:
    """Return the Tornado application for one lab. Its handlers see no other lab or token."""
    prefix = path_prefix(token)
    routes = [
        (f"{prefix}/api/port", OpenPort),
        (f"{prefix}/api/(.+)", _Api),
        (f"{prefix}/terminal", Terminal),
        (f"{prefix}/image", courses.Image),
        *shared_files(prefix, session.xterm),
    ]
    return guarded_application(
        routes, site, session=session, lab=session.topology.name, token=token, **settings
    )


def serve(session: UiSession, port: int, console: Console, *, browser: bool) -> None:
    """Print the URL and serve on 127.0.0.1 until interrupted.

    Raises:
        LabtoolError: the port is not available.
    """
    site, token = Site(), new_token()
    sockets = site.bind(port)
    url = link(site.origin(sockets[0].getsockname()[1]), token)
    console.info(f"Serving lab {session.topology.name}. Press Ctrl-C to stop.")
    console.info("If no browser opens, open this address:" if browser else "Open this address:")
    console.raw(f"{url}\n")
    sys.stdout.flush()
    if browser:
        opener = notify_host if in_controller() else open_url
        threading.Thread(target=opener, args=(url,), daemon=True).start()
    asyncio.run(run(application(session, token, site), site, sockets, session))


class Served(Protocol):
    """Owns the sessions behind a server's pages: one, or all those of a class."""

    def tidy(self) -> None:
        """Release what is no longer needed. The server calls this every few seconds."""

    def close(self) -> None:
        """Release everything. The server calls this in a thread, after its last request."""


def listen(router: Router, site: Site, sockets: list[socket]) -> HTTPServer:
    """Accept connections in the running event loop, within the limits on their number and size."""

    class Server(HTTPServer):
        def handle_stream(self, stream: IOStream, address: tuple[Any, ...]) -> None:
            site.connections.count(_connection(stream, address))
            super().handle_stream(stream, address)

    server = Server(
        router,
        ssl_options=site.tls,
        max_body_size=_MAX_REQUEST_BYTES,
        idle_connection_timeout=_SILENCE_SECONDS,
        body_timeout=_SILENCE_SECONDS,
    )
    server.add_sockets(sockets)
    return server


async def run(
    router: Router,
    site: Site,
    sockets: list[socket],
    served: Served,
    stop: asyncio.Event | None = None,
) -> None:
    """Serve until a signal arrives, or `stop` is set."""
    # Tornado warns of every closed pseudo-terminal and every failed TLS handshake.
    logging.getLogger("tornado.general").setLevel(logging.ERROR)
    loop, interrupted = asyncio.get_running_loop(), stop or asyncio.Event()
    loop.set_default_executor(ThreadPoolExecutor(_THREADS))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            loop.add_signal_handler(number, interrupted.set)
    server = listen(router, site, sockets)
    PeriodicCallback(served.tidy, 2000).start()
    await interrupted.wait()
    server.stop()
    await server.close_all_connections()
    await asyncio.to_thread(served.close)
