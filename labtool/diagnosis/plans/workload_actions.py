"""The actions that fix the user's own objects. They run on the user's computer, not on a node."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.diagnosis.workloads.names import name_of, namespace_of
from labtool.model import Json

FieldPath = tuple[str | int, ...]


@dataclass(frozen=True)
class Change:
    """The observed and the new value of a field. None means that it is not set."""

    path: FieldPath
    before: Any
    after: Any


@dataclass(frozen=True)
class Patch:
    """Changes fields that still have their observed values."""

    obj: Json
    changes: Sequence[Change]

    def effects(self) -> Iterator[Effect]:
        for change in self.changes:
            field = ".".join("*" if isinstance(key, int) else key for key in change.path)
            values = ("" if x is None else json.dumps(x) for x in (change.before, change.after))
            yield _effect(Verb.CHANGE, self.obj, field, *values)


@dataclass(frozen=True)
class Recreate(Patch):
    """Changes immutable fields: it saves the object, deletes it, and creates it again."""

    def effects(self) -> Iterator[Effect]:
        yield from super().effects()
        yield _effect(Verb.DELETE, self.obj)


@dataclass(frozen=True)
class Delete:
    """Deletes a pod or a Job, so that its controller creates another."""

    obj: Json

    def effects(self) -> Iterator[Effect]:
        yield _effect(Verb.DELETE, self.obj)


@dataclass(frozen=True)
class ScaleUp:
    """Gives a controller without replicas its first one."""

    obj: Json

    def effects(self) -> Iterator[Effect]:
        yield _effect(Verb.CHANGE, self.obj, "spec.replicas")


@dataclass(frozen=True)
class Uncordon:
    """Lets a node accept new pods."""

    obj: Json

    def effects(self) -> Iterator[Effect]:
        yield _effect(Verb.CHANGE, self.obj, "spec.unschedulable")


@dataclass(frozen=True)
class RecordCapacity:
    """Makes the two updates with which a resizer completes the expansion of a claim."""

    obj: Json

    def effects(self) -> Iterator[Effect]:
        volume = f"persistentvolume/{self.obj['spec']['volumeName']}"
        yield Effect(Verb.CHANGE, Target.OBJECT, volume, field="spec.capacity")
        yield _effect(Verb.CHANGE, self.obj, "status.capacity")


@dataclass(frozen=True)
class InstallAddOn:
    """Installs one of labtool's add-ons in a lab."""

    name: str

    def effects(self) -> Iterator[Effect]:
        yield Effect(Verb.CREATE, Target.OBJECT, f"addon/{self.name}")


Action = Patch | Delete | ScaleUp | Uncordon | RecordCapacity | InstallAddOn


def _effect(verb: Verb, obj: Json, field: str = "", before: str = "", after: str = "") -> Effect:
    name = "/".join(filter(None, (obj["kind"].lower(), namespace_of(obj), name_of(obj))))
    return Effect(verb, Target.OBJECT, name, "", field, before, after)
