"""Implements `labtool class serve` and `labtool class links`.

A link consists of the server's origin and a secret token. Both are stored with the class.
"""

from __future__ import annotations

import asyncio
import signal
import sys
from collections.abc import Collection
from functools import partial
from pathlib import Path
from socket import socket
from typing import Any

import click

from labtool import process
from labtool.cli.commands import _class
from labtool.cli.commands.scenario import language_option
from labtool.console import Console, counted
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.host import in_controller
from labtool.provision.artifacts.releases import xterm
from labtool.training.classroom import record
from labtool.training.classroom.record import Address, Classroom
from labtool.training.classroom.server import ClassServer
from labtool.training.scenarios import phrases
from labtool.training.ui import node_ports, server, site
from labtool.training.ui.security import link, new_token

DEFAULT_PORT = 8800
_pem_file = click.Path(exists=True, dir_okay=False, path_type=Path)


@click.command(
    epilog="""\b
Examples:
  labtool class serve
  labtool class serve --listen 0.0.0.0 --host labs.example.com \\
      --tls-cert fullchain.pem --tls-key key.pem
  labtool class serve --listen 0.0.0.0 --host 192.168.1.10 --self-signed
  labtool class serve --url https://labs.example.com
  labtool class serve --service"""
)
@_class.argument
@click.option(
    "--listen",
    metavar="IP",
    help="Listen on this address, and forget the last run's names and certificate. Any but a "
    f"loopback address requires TLS.  [default: the last one, or {site.LOOPBACK}]",
)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    help=f"Listen on this port; 0 picks a free one.  [default: the last one, or {DEFAULT_PORT}]",
)
@click.option("--host", metavar="NAME", help="Use this name in the links.  [default: the address]")
@click.option("--tls-cert", type=_pem_file, help="PEM file with the certificate and its chain.")
@click.option("--tls-key", type=_pem_file, help="PEM file with the certificate's private key.")
@click.option("--self-signed", is_flag=True, help="Generate a certificate; print its fingerprint.")
@click.option("--url", metavar="URL", help="The https:// address of your reverse proxy.")
@click.option("--app-url", metavar="URL", help="Its https://*.NAME for students' applications.")
@click.option("--service", is_flag=True, help="Print no links, and outlive the terminal.")
@language_option
@click.pass_obj
def serve(
    console: Console,
    /,
    *,
    name: str | None,
    port: int | None,
    lang: str | None,
    service: bool,
    **options: Any,
) -> None:
    """Print the links, and serve the labs and the trainer's page.

    Each link gives root access to one lab. The links stay the same when you serve the class again.
    """
    name = record.select(name)
    classroom = record.read(name)
    language = phrases.language(lang)
    address = _address(classroom, options)
    if address.listen != site.LOOPBACK and in_controller():
        raise UsageError(
            f"cannot listen on {address.listen}, because the Docker daemon runs in a VM",
            next_step="omit --listen and use SSH tunnels, or run the class on a Linux host",
        )
    process.allow_open_files(10240)  # each forwarded request takes two
    if service:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
    with record.lock(name, "serve", f"class {name} is already being served"):
        endpoint, provider = _site(name, address, console), _class.provider(classroom)
        router = ClassServer(name, endpoint, provider, language, xterm.ensure(console))
        sockets = endpoint.bind(_last_port(classroom) if port is None else port)
        port = sockets[0].getsockname()[1]
        # Behind a proxy, the students' applications share the next port.
        app_sockets = endpoint.bind(min(port + 1, site.MAX_PORT)) if endpoint.app_url else []
        origin = endpoint.url or endpoint.origin(port)
        # The next run reads the port from the origin, unless that is a proxy's URL.
        address = address.model_copy(update={"port": port if endpoint.url else None})
        _show_proxy_routes(endpoint, port, console)
        if classroom.origin not in {"", origin}:
            console.warn(f"the links have changed: they started with {classroom.origin}")
        classroom = record.update_fields(name, origin=origin, address=address)
        _announce(name, classroom, console, service=service)
        asyncio.run(_run(router, endpoint, sockets, app_sockets))
    if not record.file(name).exists():
        console.info(f"Class {name} was deleted.")


def _show_proxy_routes(endpoint: site.Site, first_port: int, console: Console) -> None:
    public_urls = [url for url in (endpoint.url, endpoint.app_url) if url]
    for port, url in enumerate(public_urls, start=first_port):
        console.info(f"The proxy must forward {url} to {endpoint.origin(port)}.")


def _announce(name: str, classroom: Classroom, console: Console, *, service: bool) -> None:
    """Print the links, unless the output goes to a service's log, and the warnings."""
    if not service:
        _show_links(console, classroom)
        sys.stdout.flush()
    if classroom.course and not classroom.course_source:
        console.warn(
            f"students run whatever is in {classroom.course}. To use a copy instead: "
            f"labtool class create {name} --update-course"
        )
    console.warn(_class.NO_BOUNDARY)
    advice = f"To print the links: labtool class links {name}"
    console.info(f"Serving class {name}. {advice if service else 'Press Ctrl-C to stop.'}")


def _last_port(classroom: Classroom) -> int:
    if classroom.address and classroom.address.port:
        return classroom.address.port
    return int(classroom.origin.rpartition(":")[2] or DEFAULT_PORT)


async def _run(
    router: ClassServer, endpoint: site.Site, pages: list[socket], apps: list[socket]
) -> None:
    for sock in apps:
        await asyncio.start_server(partial(node_ports.route, endpoint), sock=sock)
    await server.run(router, endpoint, pages, router, router.stop)


def _site(name: str, address: Address, console: Console) -> site.Site:
    certificate, key = address.tls_cert, address.tls_key
    if address.self_signed:
        certificate, key = site.self_signed(record.directory(name), address.host or address.listen)
    endpoint = site.configure(address.listen, address.host, certificate, key)
    if address.self_signed and certificate:
        console.info(f"Browsers will warn about {certificate}. Its SHA-256 fingerprint is:")
        console.info(site.fingerprint(certificate))
    if address.url and not address.app_url:
        console.warn("students cannot open their applications in a browser without --app-url")
    return site.behind_proxy(endpoint, address.url, address.app_url)


def _address(classroom: Classroom, options: dict[str, Any]) -> Address:
    """Combine the given options with those of the last run, unless --listen is among them."""
    # Symbolic links are not resolved, because a renewal of the certificate replaces their targets.
    given = {k: v.absolute() if isinstance(v, Path) else v for k, v in options.items() if v}
    # Either kind of certificate replaces the other kind from the last run.
    if "tls_cert" in given or "tls_key" in given:
        if "self_signed" in given:
            raise UsageError("--self-signed cannot be used with --tls-cert or --tls-key")
        given["self_signed"] = False
    elif "self_signed" in given:
        given |= {"tls_cert": None, "tls_key": None}
    if "listen" in given:
        return Address(**given)
    if classroom.address is None and classroom.origin.startswith("https:") and not given:
        raise UsageError(
            f"class {classroom.name} was served at {classroom.origin}, but its options are unknown",
            next_step="pass them once more; or use --listen 127.0.0.1, which changes the links",
        )
    address = (classroom.address or Address(listen=site.LOOPBACK)).model_copy(update=given)
    for file in (address.tls_cert, address.tls_key):
        if file and not file.exists():
            raise UsageError(
                f"class {classroom.name} was served with {file}, which no longer exists",
                next_step="pass --tls-cert FILE --tls-key FILE",
            )
    return address


@click.command()
@_class.argument
@click.option("--replace", multiple=True, metavar="STUDENT", help="Replace this student's link.")
@click.option("--replace-trainer", is_flag=True, help="Replace the trainer's link.")
@click.option("--replace-all", is_flag=True, help="Replace every link.")
@_class.json_option
@click.pass_obj
def links(  # noqa: PLR0913 - one per option
    console: Console,
    name: str | None,
    replace: tuple[str, ...],
    *,
    replace_trainer: bool,
    replace_all: bool,
    as_json: bool,
) -> None:
    """Print the links, or replace leaked ones. Send each student only their own."""
    name = record.select(name)
    classroom = record.read(name)
    if not classroom.origin:
        raise LabtoolError(
            f"class {name} has no links yet, because they contain the server's address",
            next_step=f"labtool class serve {name}",
        )
    leaked = {*classroom.students} if replace_all else {*map(classroom.student, replace)}
    old_tokens = {classroom.token, *(student.token for student in classroom.students)}
    count = len(leaked)
    if replace_trainer or replace_all:
        count += 1
        classroom = record.update_fields(name, token=new_token())
    for student in leaked:
        classroom = record.update_student(name, student.lab, token=new_token())
    if count:
        console.info(f"Replaced {counted(count, 'link')}. No lab was changed.")
    if not as_json:
        _show_links(console, classroom, omitted=old_tokens if count else ())
        return
    students = [
        {"student": s.name, "lab": s.lab, "link": link(classroom.origin, s.token)}
        for s in classroom.students
    ]
    console.data({"trainer": link(classroom.origin, classroom.token), "students": students})


def _show_links(console: Console, classroom: Classroom, omitted: Collection[str] = ()) -> None:
    """Print one line for each link. A table would wrap or shorten them on a narrow terminal."""
    labels = {student.token: f"{student.lab}  {student.name}" for student in classroom.students}
    for token, label in {classroom.token: "(trainer's page)", **labels}.items():
        if token not in omitted:
            console.raw(f"{link(classroom.origin, token)}  {label}\n")
