"""Corrects and recreates the API objects of components."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence

from labtool.diagnosis.facts import kubeadm_facts
from labtool.diagnosis.facts.corrections import (
    Correction,
    Field,
)
from labtool.diagnosis.facts.model import (
    API,
    DNS,
    DNS_CACHE,
    PROXY,
)
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.objects import owners
from labtool.diagnosis.plans import actions, kubespray
from labtool.diagnosis.plans.actions import Action, Restart
from labtool.diagnosis.plans.model import Context, Item, NoRepairError
from labtool.diagnosis.plans.planners import settings
from labtool.model import Json
from labtool.model.merge import ABSENT, by_name
from labtool.model.plan.components import RunsAs
from labtool.node_scripts.config_redaction import redact_file
from labtool.provision.providers import join_names

_KUBESPRAY_TAGS = {DNS: "coredns", DNS_CACHE: "nodelocaldns"}


def workload_of(view: NodeView, name: str) -> str:
    """Return the DaemonSet or Deployment of a component, or "" if it has none."""
    component = view.components.get(name)
    if not component or component.runs_as not in {RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT}:
        return ""
    namespace, kind, short_name = component.where.split("/")
    return f"{kind}/{namespace}/{short_name}"


def correct_config_map(
    view: NodeView, name: str, key: str, corrections: Sequence[Correction]
) -> Iterator[Action]:
    """Yield the actions that apply corrections to one key of a ConfigMap."""
    text = redact_file(key, _facts(view, name).get("data", {}).get(key, ""))
    texts = text, settings.corrected_text(key, text, corrections)
    yield actions.EditConfigMap(view.name, name, _version(view, name), f"data.{key}", *texts)
    yield from _restart_users(view, name)


def create(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Create an object again, if all of its content is known."""
    name = finding.object
    kind, add_on = name.partition("/")[0], owners(view.topology, name)[0].component
    content = kubeadm_facts.default_rbac(view.topology, name)
    if kind.startswith("clusterrole") and not content and "/system:" in name:
        yield from restart_api_server(_context, view, finding)
        return
    if view.topology.configures_cluster or content or kind == "serviceaccount":
        yield actions.CreateObject(view.name, name, content)
    elif view.layout.by_kubespray and add_on != PROXY:
        raise kubespray.needs_run(name, "--tags", _KUBESPRAY_TAGS.get(add_on, "network"))
    else:
        raise NoRepairError(
            f"its former version and settings are unknown, so restore {name} yourself"
        )
    yield from _restart_users(view, name, is_undone=False)


def revert(context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Undo the edit of one field, if that leaves the object's other fields as they are."""
    name, field, facts = finding.object, finding.field, _facts(view, finding.object)
    fields = {path: (_shown(new), _shown(old)) for path, old, new in facts.get("fields", ())}
    default = kubeadm_facts.defaults()["fields"].get(name, {})
    top_field = ".".join(field.split(".")[:2])
    if name.startswith("clusterrole") and not view.topology.configures_cluster:
        yield from _add_missing_rbac(view, name, field, context.errors)
    elif isinstance(finding.correction, Field):  # the baseline has its former value
        edited = (other for other in context.findings if other.object == name)
        if any(other.field.endswith(".image") and other is not finding for other in edited):
            raise NoRepairError(f"the image of {name} was changed too, so decide what to keep")
        yield _set_field(view, name, finding.correction)
    elif field not in fields:
        raise NoRepairError(f"the former value of {field or 'the field'} in {name} is unknown")
    elif others := sorted(fields.keys() - {field}):
        raise NoRepairError(
            f"{join_names(others)} in {name} was changed too, so decide what to keep"
        )
    elif view.topology.configures_cluster:
        yield actions.ReplaceRecorded(view.name, name, _version(view, name), field, *fields[field])
    elif field.startswith("spec.template") and "revision" in facts:
        yield actions.RollBack(
            view.name, name, _version(view, name), field, *fields[field], facts["revision"]
        )
    elif top_field in default:
        patch = [
            {"op": "add", "path": "/" + top_field.replace(".", "/"), "value": default[top_field]}
        ]
        yield actions.PatchObject(
            view.name, name, _version(view, name), field, *fields[field], patch
        )
    else:
        raise NoRepairError(f"the former value of {field or 'the field'} in {name} is unknown")
    yield from _restart_users(view, name)


def _set_field(view: NodeView, name: str, field: Field) -> Action:
    lists = (view.observation.api and view.observation.api.contents) or {}
    current = next(objects[name] for objects in lists.values() if name in objects)
    pointer, value, rest = "", current["content"], f"{field.path}."
    while rest:
        children = value if isinstance(value, dict) else by_name(value)
        key = max((k for k in children if rest.startswith(f"{k}.")), key=len, default=rest[:-1])
        step = key.replace("~", "~0").replace("/", "~1")
        if isinstance(value, list):
            step = str([*children].index(key)) if key in children else "-"
        pointer, value, rest = f"{pointer}/{step}", children.get(key, ABSENT), rest[len(key) + 1 :]
    patch = {"op": "add" if value is ABSENT else "replace", "path": pointer, "value": field.value}
    if field.value is ABSENT:
        patch = {"op": "remove", "path": pointer}
    shown = (_shown(None if own is ABSENT else own) for own in (value, field.value))
    return actions.PatchObject(
        view.name, name, current["version"], field.path, next(shown), next(shown), [patch]
    )


def set_cluster_ip(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Give the DNS Service the address that the kubelets have long been giving to pods."""
    yield actions.SetClusterIP(
        view.name, finding.object, "", finding.field, finding.actual, finding.expected
    )


def delete_api_service(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Delete what an uninstalled program left behind."""
    yield actions.DeleteApiService(view.name, finding.object)
    yield "Its Service does not exist. If you still need this API, install it again instead."


def restart_api_server(_context: Context, view: NodeView, _finding: Finding) -> Iterator[Item]:
    """Restart an API server, which creates the default roles and bindings when it starts."""
    yield Restart(view.name, API)
    yield "An API server restores all of its default roles and bindings when it starts."


def release_lease(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Clear a Lease's holder, unless it was renewed since. The next leader sets its duration."""
    leases = (view.observation.api and view.observation.api.leases) or {}
    renewed = leases[finding.parts[0].component].get("renew_time")
    observed = {"holderIdentity": finding.actual, "renewTime": renewed}
    patch = [{"op": "test", "path": f"/spec/{k}", "value": v} for k, v in observed.items() if v]
    patch.append({"op": "replace", "path": "/spec/holderIdentity", "value": ""})
    yield actions.PatchObject(
        view.name, finding.object, "", finding.field, finding.actual, "", patch
    )


def allow_lease(_context: Context, view: NodeView, finding: Finding) -> Iterator[Item]:
    """Give a component the one verb for its Lease that it was denied."""
    component, verb = finding.parts[0].component, finding.expected
    rule = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": [verb]}
    if verb == "update":  # RBAC cannot limit a creation to a name
        rule["resourceNames"] = [component]
    yield _append(view, f"clusterrole/system:{component}", "rules", rule)


def _facts(view: NodeView, name: str) -> Json:
    objects = (view.observation.api and view.observation.api.objects) or ()
    return next((obj for obj in objects if obj["name"] == name), {})


def _version(view: NodeView, name: str) -> str:
    if version := _facts(view, name).get("version"):
        return str(version)
    raise NoRepairError(f"this observation does not show whether {name} has changed since")


def _shown(value: object) -> str:
    text = value if isinstance(value, str) else json.dumps(value)
    return "" if value is None else redact_file("", text)


def _restart_users(view: NodeView, name: str, *, is_undone: bool = True) -> Iterator[Action]:
    """Restart the workloads to which an object belongs, and wait for them."""
    for part in () if name.startswith("service/") else owners(view.topology, name):
        if workload := workload_of(view, part.component):
            yield from (
                [actions.RestartWorkload(view.name, workload, is_undone)]
                if workload != name
                else []
            )
            yield actions.AwaitObject(view.name, workload)


def _append(view: NodeView, name: str, field: str, item: Json) -> Action:
    patch = [{"op": "add", "path": f"/{field}/-", "value": item}]
    version = _facts(view, name).get("version", "")  # an observation of labtool 0.6 has none
    return actions.PatchObject(view.name, name, version, field, "", json.dumps(item), patch)


def _add_missing_rbac(view: NodeView, name: str, field: str, errors: str) -> list[Action]:
    """Add the default subjects that an RBAC object lacks, or its rules for the denied resources."""
    current = next(
        (new for path, _, new in _facts(view, name).get("fields", ()) if path == field), None
    )
    defaults = kubeadm_facts.default_rbac(view.topology, name).get(field, ())
    missing = [item for item in defaults if item not in (current or defaults)]
    if field == "rules":
        denied = {*re.findall(r"resource \W*([\w/]+)", errors)}
        narrowed = (r | {"resources": sorted(denied & {*r.get("resources", ())})} for r in missing)
        missing = [rule for rule in narrowed if rule["resources"]]
    if not missing:
        raise NoRepairError(f"apply the manifest or chart that created {name} again")
    return [_append(view, name, field, item) for item in missing]
