"""Finds out within seconds which of upstream's hosts answer from here."""

from __future__ import annotations

import queue
import shutil
import threading
import time
from collections.abc import Iterable
from functools import cache

import httpx2

from labtool.artifacts.releases import registry, web
from labtool.artifacts.releases.sources import Source
from labtool.spec import downloads
from labtool.spec.downloads import Downloads

# For all hosts together: names may take a resolver longer than any connection.
DEADLINE_SECONDS = 5.0
# Where nothing could be built instead.
PATIENT_SECONDS = 30.0


def unreachable(sources: Iterable[Source]) -> dict[str, str]:
    """The hosts that don't answer, each with the reason; asked once in a program's life."""
    one_each = {source.host: source for source in sources}
    return _ask(tuple(sorted(one_each.values(), key=lambda s: s.host)), downloads.chosen())


@cache
def _ask(sources: tuple[Source, ...], asked: Downloads) -> dict[str, str]:
    answers: queue.SimpleQueue[tuple[str, str]] = queue.SimpleQueue()
    web.authorities(asked.ca)  # a file that is none is reported here, and not in a thread
    seconds = DEADLINE_SECONDS if shutil.which("go") else PATIENT_SECONDS
    silent = {source.host: f"no response within {seconds:.0f} s" for source in sources}

    def look(source: Source) -> None:
        # Of its own, so that a silent host's is closed whenever that one gives up.
        with web.client(asked.ca) as client:
            why = _first_answer(client, addresses(source, asked))
        answers.put((source.host, why))

    for source in sources:
        threading.Thread(target=look, args=(source,), daemon=True).start()
    end = time.monotonic() + seconds
    for _ in sources:
        try:
            host, why = answers.get(timeout=max(end - time.monotonic(), 0))
        except queue.Empty:
            break
        silent[host] = why
    return {host: why for host, why in silent.items() if why}


def addresses(source: Source, asked: Downloads) -> list[str]:
    """Where a released file or image may be asked for, mirrors first."""
    if source.is_image:
        name = registry.Name.parse(source.address)
        return registry.urls(name, f"manifests/{name.tag}", asked)
    path = source.address.partition("/")[2]
    return [f"{base}/{path}" for base in asked.bases(source.host, files=True)]


def _first_answer(client: httpx2.Client, urls: list[str]) -> str:
    """Empty if one of them answers, whatever it says; else why the last one didn't."""
    why = "no mirror is configured"
    for url in urls:
        try:
            with client.stream("GET", url, headers={"Range": "bytes=0-0"}) as answer:
                if not answer.headers.get("Content-Type", "").startswith("text/html"):
                    return ""
                why = f"{answer.url.host} returned a web page instead of the file"
        except httpx2.HTTPError as error:
            why = web.explain(error)
    return why
