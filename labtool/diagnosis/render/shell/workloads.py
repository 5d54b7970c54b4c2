"""The commands of the actions on the user's own objects, which run on the user's computer.

`lab` is the name of a lab, because the guard accepts no fix on another cluster.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import assert_never

from labtool.diagnosis.plans import workload_actions as actions
from labtool.diagnosis.render.shell.words import command
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.names import name_of, namespace_of, ref
from labtool.model import Json

_REVISION_LABEL = "controller-revision-hash"


def lines(plan: Sequence[actions.Action], lab: str) -> tuple[str, ...]:
    """Return the lines to paste. A pod or a Job is deleted only if the line before it succeeds."""
    result: list[str] = []
    for action in plan:
        for line in _commands(action, lab):
            is_chained = result and isinstance(action, actions.Delete)
            result.append(f"{result.pop()} && {line}" if is_chained else line)
    return tuple(result)


def _commands(action: actions.Action, lab: str) -> Iterator[str]:
    match action:
        case actions.Recreate():
            yield _recreate(action, lab)
        case actions.Patch(obj):
            yield _kubectl(lab, obj, "patch", _qualified(obj), *_json_patch(action, {}))
        case actions.Delete(obj):
            yield _kubectl(lab, obj, "delete", *_selection(obj))
        case actions.ScaleUp(obj):
            yield _kubectl(lab, obj, "scale", ref(obj), "--current-replicas=0", "--replicas=1")
        case actions.Uncordon(obj):
            yield _kubectl(lab, obj, "uncordon", name_of(obj))
        case actions.RecordCapacity(obj):
            size = {"capacity": {"storage": obj["spec"]["resources"]["requests"]["storage"]}}
            spec, status = (json.dumps({field: size}) for field in ("spec", "status"))
            yield _kubectl(lab, obj, "patch", f"pv/{obj['spec']['volumeName']}", "-p", spec)
            yield _kubectl(lab, obj, "patch", ref(obj), "--subresource=status", "-p", status)
        case actions.InstallAddOn(name):
            yield f"labtool addon add {lab} {name}"
        case _:
            assert_never(action)


def _kubectl(lab: str, obj: Json, *arguments: str) -> str:
    namespace = ("-n", namespace_of(obj)) if namespace_of(obj) else ()
    return f"labtool kubectl {lab} -- {command(*namespace, *arguments)}"


def _qualified(obj: Json) -> str:
    """Add the API group to a kind such as Gateway, which several projects define."""
    group, _, _ = obj.get("apiVersion", "").rpartition("/")
    return f"{obj['kind'].lower()}.{group}/{name_of(obj)}" if "." in group else ref(obj)


def _json_patch(action: actions.Patch, tests: Json) -> tuple[str, ...]:
    """Return the options of a patch that first tests the old values, and thus records them."""
    operations = [{"op": "test", "path": path, "value": value} for path, value in tests.items()]
    for change in action.changes:
        path = "".join("/" + str(key).replace("~", "~0").replace("/", "~1") for key in change.path)
        if change.before is not None:
            operations.append({"op": "test", "path": path, "value": change.before})
        if change.after is None:
            operations.append({"op": "remove", "path": path})
        else:
            operation = "add" if change.before is None else "replace"
            operations.append({"op": operation, "path": path, "value": change.after})
    return "--type=json", "-p", json.dumps(operations, separators=(",", ":"))


def _recreate(action: actions.Recreate, lab: str) -> str:
    obj = action.obj
    backup = f"{obj['kind'].lower()}-{obj['metadata']['uid']}.yaml"
    save = _kubectl(lab, obj, "get", ref(obj), "-oyaml")
    # An object that has started to work since the diagnosis is not deleted.
    options = _json_patch(action, {"/status/phase": obj["status"]["phase"]})
    edit = _kubectl(lab, obj, "patch", "--local", "-f", backup, "-oyaml", *options)
    create = _kubectl(lab, obj, "replace", "--force", "-f", "-")
    # noclobber keeps the backup if the command is repeated after the object was deleted.
    return f"(set -C; umask 077; {save} > {command(backup)}) && {edit} | {create}"


def _selection(obj: Json) -> tuple[str, ...]:
    revision = labels_of(obj).get(_REVISION_LABEL)
    if obj["kind"] != "Pod" or not revision:
        return ref(obj), "--ignore-not-found"
    # A StatefulSet's new pod has the same name, and a repeated command must not delete it.
    name = f"--field-selector=metadata.name={name_of(obj)}"
    return "pod", name, "-l", f"{_REVISION_LABEL}={revision}"
