"""Rules about the ClusterRoles and bindings that an API server reconciles whenever it starts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from labtool.diagnosis.commands import kubectl
from labtool.diagnosis.facts.model import API, CONTROLLER_MANAGER, EVERYTHING, SCHEDULER, Part
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model import Json

# kubernetes.io/docs/reference/access-authn-authz/rbac/#default-roles-and-role-bindings
_MISSING = re.compile(r'clusterrole[\w.]* "(cluster-admin|system:kubelet-api-admin)" not found')


def findings(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield the default roles and bindings that were deleted or edited."""
    masters = [view for view in views if view.facts.process(API)]
    yield from _deleted(masters)
    if not masters or not (api := masters[0].observation.api):
        return
    compared = {obj["name"] for obj in api.objects or ()}
    edited = (obj for obj in api.default_rbac or () if obj["name"] not in compared)
    yield from (_edited(masters[0], obj) for obj in edited)


def _edited(view: NodeView, obj: Json) -> Finding:
    """Return a finding that counts only if an error denies a request of the object's user."""
    kind, _, name = obj["name"].partition("/")
    component = SCHEDULER if name.endswith(SCHEDULER) else CONTROLLER_MANAGER
    user = name.replace("system:controller:", "system:serviceaccount:kube-system:")
    return about_object(
        view.topology,
        obj["name"],
        "default-role-changed",
        Weight.CHANGE,
        f"{' and '.join(obj['fields'])} in {kind} {name} was changed",
        (Part(component),),
        terms=(f'User "{user}" cannot',),
        age=obj["age"],
        loaded=False,
        is_note=False,
        field=" ".join(obj["fields"]),
    )


def _deleted(masters: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield the roles for lack of which administrators or API servers are rejected."""
    errors = [view.facts.kubelet_error for view in masters]
    errors += (test["error"] or "" for v in masters for test in v.facts.kubeconfigs.values())
    for role in sorted({*_MISSING.findall(" ".join(errors))}):
        view = masters[0]
        yield view.finding(
            "default-role-deleted",
            Weight.FAULT,
            f"the ClusterRole {role} was deleted",
            [API, EVERYTHING],
            "",
            command=kubectl(view.topology, f"get clusterrole {role}"),
            terms=(f"{role} not found",),
            object=f"clusterrole/{role}",
        )
