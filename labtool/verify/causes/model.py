"""A cause and what it is found from, as plain data."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, order=True)
class Part:
    """A part of a lab that can be broken.

    Attributes:
        component: a name of labtool.plan.components, or one of labtool.verify.causes.parts.
        node: where it is; empty for the cluster's, or for all of its kind together.
    """

    component: str
    node: str = ""


@dataclass(frozen=True, slots=True)
class Cause:
    """One thing that is wrong.

    Attributes:
        component: what is broken, as upstream names it; empty where a test of the user's says it.
        nodes: where; empty where it is no node's.
        what: one sentence that names both.
        next_step: the command that repairs it, or shows more.
        shown_by: ids of the failed checks that are about it.
        untried: ids of checks that could not be tried because of it.
        follow: ids of other checks that fail because of it.
    """

    component: str
    nodes: tuple[str, ...]
    what: str
    next_step: str = ""
    shown_by: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()
    follow: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Symptom:
    """Something that doesn't hold, and the parts that it may come from.

    Attributes:
        id: of the check that failed.
        what: its sentence.
        suspects: the part that it is about first, then those that it passes through.
        down: whether it shows that the first one doesn't serve at all.
        acts: whether it was seen with objects in the cluster, which every node takes part in.
        late: whether it may be no more than an answer that came too late.
        next_step: what to type.
    """

    id: str
    what: str
    suspects: tuple[Part, ...]
    down: bool = False
    acts: bool = False
    late: bool = False
    next_step: str = ""


@dataclass(frozen=True, slots=True)
class Machine:
    """The state of a machine that isn't at work.

    Attributes:
        state: the provider's word, such as `exited`.
        seconds: how long it has been so; None where nobody knows.
    """

    state: str
    seconds: float | None = None


@dataclass(frozen=True, slots=True)
class Facts:
    """What is known of a lab besides its checks.

    Attributes:
        machines: those that aren't at work, by node.
        changed: what an object looks like that the API changed on its way in, by set of objects
            (labtool.verify.resources.manifests).
        changers: the webhooks and policies that change objects.
        load: how many processes wait for each core of this host.
    """

    machines: dict[str, Machine] = field(default_factory=dict)
    changed: dict[str, str] = field(default_factory=dict)
    changers: tuple[str, ...] = ()
    load: float = 0.0
