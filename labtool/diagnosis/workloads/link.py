"""A link is one of the conditions that an object needs in order to work."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from labtool.console import escaped, without_controls
from labtool.diagnosis.workloads.fixes import advice
from labtool.diagnosis.workloads.fixes.fix import Fix
from labtool.diagnosis.workloads.names import describe_command, namespace_of, ref
from labtool.model import Json
from labtool.model.state.redaction import Redactor

_LINE_LENGTH = 1000


class LinkStatus(StrEnum):
    """The state of a link. A chain ends at a link that is broken or still waiting."""

    OK = "ok"
    WARNING = "warning"
    UNKNOWN = "unknown"
    WAITING = "waiting"
    BROKEN = "broken"


@dataclass(frozen=True, slots=True)
class Crash:
    """A container's exit.

    Attributes:
        reason: the runtime's term, such as Error, OOMKilled or StartError.
        log: the last lines that the container printed.
    """

    container: str
    init: bool
    exit_code: int
    reason: str
    message: str
    log: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Link:
    """The result of checking one link.

    Attributes:
        subject: the object that the link belongs to, such as `pod/web`.
        summary: the result of the check, or the cause of its failure.
        evidence: upstream's own events, errors and log lines, and the results of requests.
        commands: the commands that show the same thing, or where to look next.
        fix: what to change.
        fix_commands: the shell commands that change it, if the right value is known.
        identified: false if the link is broken, but the evidence shows no cause.
        cluster: the fault is in the cluster, not in the user's object.
        skipped: true if the link is unknown only because labtool never tests it, such as for UDP.
    """

    id: str
    subject: str
    namespace: str
    state: LinkStatus
    summary: str
    evidence: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    fix: str = ""
    identified: bool = True
    cluster: bool = False
    crash: Crash | None = None
    fix_commands: tuple[str, ...] = ()
    skipped: bool = False

    @property
    def stops(self) -> bool:
        """Whether the chain ends here."""
        return self.state in {LinkStatus.WAITING, LinkStatus.BROKEN}


Links = Iterator[Link]


@dataclass(frozen=True, slots=True)
class LinkBuilder:
    """Builds the link with this ID for an object.

    Keyword arguments are fields of `Link`, except that `fix` can also be a `Fix` or None.
    """

    id: str
    obj: Json

    def ok(self, summary: str) -> Link:
        return self.link(LinkStatus.OK, summary)

    def warning(self, summary: str, *evidence: str, **fields: Any) -> Link:
        return self.link(LinkStatus.WARNING, summary, *evidence, **fields)

    def unknown(self, summary: str, *evidence: str, **fields: Any) -> Link:
        return self.link(LinkStatus.UNKNOWN, summary, *evidence, **fields)

    def waiting(self, summary: str, *evidence: str, **fields: Any) -> Link:
        return self.link(LinkStatus.WAITING, summary, *evidence, **fields)

    def broken(self, summary: str, *evidence: str, **fields: Any) -> Link:
        return self.link(LinkStatus.BROKEN, summary, *evidence, **fields)

    def link(self, state: LinkStatus, summary: str, *evidence: str, **fields: Any) -> Link:
        if state is not LinkStatus.OK:
            fields.setdefault("commands", (describe_command(self.obj),))
        texts = (redacted("\n".join(text.splitlines())) for text in evidence)
        lines = tuple(x[:_LINE_LENGTH] for text in texts for x in text.splitlines() if x.strip())
        subject = ref(self.obj), namespace_of(self.obj)
        fix = fields.pop("fix", None)
        summary = Redactor(None).sentence(without_controls(summary).replace("\n", ""))
        link = Link(self.id, *subject, state, summary[:_LINE_LENGTH], lines, **fields)
        if not fix and state is LinkStatus.BROKEN and link.identified and not link.cluster:
            fix = advice.for_link(self.id)
        if isinstance(fix, Fix):
            return replace(link, fix=escaped(fix.text), fix_commands=fix.commands)
        return replace(link, fix=fix or "")


def printable(line: str) -> str:
    """Shorten a line of a log or an event, and remove terminal codes and secrets."""
    return redacted(line).replace("\n", "")[:_LINE_LENGTH]


def redacted(text: str) -> str:
    """Remove terminal codes and secrets from a text. A secret may span several lines."""
    return Redactor(None).text(without_controls(text))


def follow(links: Iterable[Link]) -> list[Link]:
    """Return the links up to and including the first one that ends the chain."""
    result = []
    for link in links:
        result.append(link)
        if link.stops:
            break
    return result


def condition(obj: Json, kind: str) -> Json:
    """Return the status condition of this type, or an empty mapping."""
    conditions = obj.get("status", {}).get("conditions", ())
    return next((item for item in conditions if item["type"] == kind), {})


def is_true(obj: Json, kind: str) -> bool:
    """Return whether the status condition of this type is true."""
    return condition(obj, kind).get("status") == "True"
