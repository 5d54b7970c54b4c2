"""Creates classes of real labs, and serves their pages."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass

import httpx2

from tests.helpers import pace
from tests.helpers.e2e.harness import (
    CommandLine,
    docker_cli,
    press_ctrl_c,
    until,
)


@contextmanager
def serving(cli, name, log, *options):
    job = cli.start("class", "serve", name, *options, log=log)
    try:
        until(lambda: "Serving" in log.read_text() or job.poll() is not None, 60, "the server")
        assert job.poll() is None, log.read_text()
        yield
    finally:
        code = press_ctrl_c(job)
    assert code == 0, log.read_text()
    assert "Traceback" not in log.read_text()


def get(link, path):
    """Send the request that a link's page sends."""
    url, _, token = link.partition("#token=")
    headers = {"Authorization": f"Bearer {token}"}
    return httpx2.get(url + path, headers=headers, trust_env=False, timeout=pace.scaled(30))


@dataclass
class Class:
    """A class, and the names of its labs."""

    cli: CommandLine
    name: str
    labs: list[str]

    def run(self, verb, *args, **options):
        return self.cli.run("class", verb, self.name, *args, **options)

    def on(self, index, script, node="controlplane", code=0):
        return docker_cli("exec", f"{self.labs[index]}-{node}", "bash", "-lc", script, code=code)


@contextmanager
def new_class(labs, suffix, size):
    names = [labs.name(f"{suffix}-{number + 1}") for number in range(size)]
    created = Class(labs.cli, names[0].removesuffix("-1"), names)
    try:
        yield created
    finally:
        created.run("delete", "--yes", code=None)
