"""Implements the hidden `labtool class host` commands, which run on the hosts of a class.

The trainer's computer runs them over SSH, and passes their input on stdin. A share is the part of a
class that one host receives: its own students, and a token that tells this class from another one
with the same name.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from functools import partial

import click

from labtool import parallel, paths
from labtool.cli.commands import _class
from labtool.cli.commands.scenario import language_option
from labtool.console import Console
from labtool.node_scripts.helpers import read_text
from labtool.provision.artifacts.releases import xterm
from labtool.training.classroom import blueprint, capacity, labs, overview, power, record
from labtool.training.classroom.hosts import host_server, share
from labtool.training.classroom.hosts.placement import Demand, Room
from labtool.training.scenarios import phrases
from labtool.training.ui import server, site


@click.group(hidden=True)
def host() -> None:
    """Run the part of a class that is on this host."""


@host.command()
@click.argument("name")
@click.pass_obj
def identify(console: Console, name: str) -> None:
    """Print the fingerprint of the class, if this host has it."""
    if record.file(name).exists():
        console.raw(share.fingerprint(record.read(name).token))


@host.command()
@click.pass_obj
def room(console: Console) -> None:
    """Print how many more labs fit on this host."""
    demand = Demand.model_validate_json(sys.stdin.read())
    # Raises if this host has a different class with the same name.
    share.exists(demand.name, demand.token)
    count = capacity.room(
        blueprint.lab_spec(demand.spec, demand.name),
        demand.addons_mib,
        has_bundle=demand.has_bundle,
    )
    state = str(paths.state_dir().resolve())
    # Two inventory entries with the same identity are one host.
    identity = f"{read_text('/proc/sys/kernel/random/boot_id')} {os.uname().nodename} {state}"
    result = Room(identity=identity, labs=count, cpus=os.cpu_count() or 1, state=state)
    console.json_line(result.model_dump())


@host.command()
@click.pass_obj
def sync(console: Console) -> None:
    """Apply the share on stdin, and print the state of its labs."""
    received = share.Share.model_validate_json(sys.stdin.read())
    share.apply(received, console)
    classroom = _class.load(received.classroom.name, console)
    reader = partial(overview.Reader, _class.provider(classroom), course=classroom.course)
    console.json_line(host_server.snapshot(classroom, reader, {}))


@host.command()
@click.argument("name")
@language_option
@click.pass_obj
def serve(console: Console, name: str, lang: str | None) -> None:
    """Serve the labs on 127.0.0.1 until stdin is closed."""
    classroom = _class.load(name, console)
    endpoint = site.Site()
    _terminate_when_stdin_closes()
    with record.lock(name, "serve", "its previous server is still running", seconds=60):
        provider, language = _class.provider(classroom), phrases.language(lang)
        router = host_server.HostServer(name, endpoint, provider, language, xterm.ensure(console))
        # Take any free port, and tell the trainer's computer where to connect.
        sockets = endpoint.bind(0)
        click.echo(f"port {sockets[0].getsockname()[1]}")
        _redirect_stderr_to_log(name)
        asyncio.run(server.run(router, endpoint, sockets, router, router.stop))


def _terminate_when_stdin_closes() -> None:
    """End with the SSH connection, which sends no SIGHUP to a command without a terminal."""
    end_of_input = parallel.start(os.read, sys.stdin.fileno(), 1)
    end_of_input.add_done_callback(lambda _: os.kill(os.getpid(), signal.SIGTERM))


def _redirect_stderr_to_log(name: str) -> None:
    """Keep later errors on this host. Only those of the startup go back over SSH."""
    with (record.directory(name) / "serve.log").open("ab") as log:
        os.dup2(log.fileno(), sys.stderr.fileno())


@host.command()
@click.pass_obj
def resume(console: Console) -> None:
    """Start the labs that were running before a reboot."""

    def start(name: str) -> None:
        classroom = record.read(name)
        students = [student for student in labs.complete(classroom) if not student.stopped]
        if classroom.share and students:
            operation = power.starting(classroom, _class.provider(classroom), console)
            _class.run(classroom, operation, students, console)

    parallel.each(start, record.all_names())


@host.command()
@click.argument("name")
@click.pass_obj
def delete(console: Console, name: str) -> None:
    """Delete the class if it has the token on stdin."""
    if record.file(name).exists() and record.read(name).token == sys.stdin.read():
        labs.delete(name, console)
