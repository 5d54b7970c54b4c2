"""The links of roles and bindings: mistakes that the API server accepts without a warning."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

from labtool.diagnosis.workloads import objects
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, LinkStatus
from labtool.diagnosis.workloads.names import listed, name_of, namespace_of
from labtool.model import Json

# RBAC accepts custom verbs and subresources, so only known misnomers are reported.
_WRONG_VERB = re.compile(r"read|write|view|edit|describe|apply|exec|logs|all|.*[A-Z, ].*")
_SUBRESOURCES = {"pods/logs": "pods/log", "logs": "pods/log", "exec": "pods/exec"}
# Discovery omits these, because they exist only for impersonation or were removed.
_UNLISTED = {"users", "groups", "uids", "userextras", "podsecuritypolicies"}


def bindings(facts: ObjectFacts, purpose: str, test: Callable[[Json], bool]) -> list[Json]:
    """Return the bindings that pass a test. One in the wrong namespace is a common mistake."""
    return [
        *facts.select(Listing("rolebindings"), purpose, test),
        *facts.select(Listing("clusterrolebindings"), purpose, test),
    ]


def role_of(binding: Json) -> tuple[str, str, str]:
    """Return the kind, namespace and name of a binding's role."""
    kind = binding["roleRef"]["kind"]
    return kind, namespace_of(binding) if kind == "Role" else "", binding["roleRef"]["name"]


def role_links(facts: ObjectFacts, role: Json) -> Links:
    """Check a role's rules and the bindings that refer to it."""
    name = name_of(role)
    named = bindings(facts, f"of role {name}", lambda binding: binding["roleRef"]["name"] == name)
    # A binding whose role does not exist was probably meant for this one.
    own = [item for item in named if facts.get(*role_of(item)) in (role, {})]
    for binding in own:
        yield from binding_links(facts, binding)
    if not own:
        yield _rules(facts, role, namespaced=role["kind"] == "Role")
        if role["kind"] == "Role":
            yield LinkBuilder("bindings", role).warning("no RoleBinding refers to the Role")


def binding_links(facts: ObjectFacts, binding: Json) -> Links:
    """Check a binding's subjects and its role."""
    check, subjects = LinkBuilder("subjects", binding), binding.get("subjects", ())
    for subject in () if _is_built_in(binding) else subjects:
        name, namespace = subject["name"], subject.get("namespace", namespace_of(binding))
        if subject["kind"] == "ServiceAccount":
            yield from objects.require(facts, check, "ServiceAccount", namespace, name)
        elif facts.named("serviceaccounts", name):
            yield check.warning(f"{name} is bound as a {subject['kind']}, not as a ServiceAccount")
    role = yield from objects.require(facts, LinkBuilder("role", binding), *role_of(binding))
    link = _rules(facts, role, namespaced=binding["kind"] == "RoleBinding")
    # Operators bind one ClusterRole with many rules both in namespaces and cluster-wide.
    is_shared = role["kind"] == "ClusterRole" and len(role.get("rules") or ()) > 1
    yield (
        replace(link, state=LinkStatus.WARNING)
        if is_shared and "cluster-scoped" in link.summary
        else link
    )


def _is_built_in(obj: Json) -> bool:
    return "kubernetes.io/bootstrapping" in labels_of(obj)


def _rules(facts: ObjectFacts, role: Json, *, namespaced: bool) -> Link:
    check, rules = LinkBuilder("rules", role), role.get("rules") or []
    for rule in () if _is_built_in(role) else rules:
        if verbs := list(filter(_WRONG_VERB.fullmatch, rule["verbs"])):
            return check.broken(f"the API has no verb {listed(verbs)}")
        if any("*" in name for name in rule.get("resourceNames", ())):
            return check.broken("resourceNames does not support wildcards")
        for name in rule.get("resources", ()):
            if mistake := _mistake(facts, rules, name, namespaced=namespaced):
                return check.broken(mistake)
    allowed = (f"{'/'.join(r['verbs'])} on {listed(r.get('resources', ['URLs']))}" for r in rules)
    return check.ok(f"allows {listed(allowed)}")


def _mistake(facts: ObjectFacts, rules: list[Json], name: str, *, namespaced: bool) -> str:
    """Explain why no rule grants a resource. It is no mistake that an API is not installed."""
    rules = [rule for rule in rules if name in rule.get("resources", ())]
    groups, base = [g for rule in rules for g in rule["apiGroups"]], name.partition("/")[0]
    if name in _SUBRESOURCES and groups == [""]:
        return f"the resource {name} must be written {_SUBRESOURCES[name]}"
    candidates = (facts.resource(f"{base}.{group}") for group in groups)
    served = next((item for item in candidates if item.get("group") in groups), {})
    optional = base in _UNLISTED or any("." in group and "/" not in group for group in groups)
    if not (resource := served or facts.resource(base)) or (optional and not served):
        return ""
    if resource["resource"] != base:
        return f"the resource {base} must be written {resource['resource']}"
    if not served and "*" not in groups:
        return f'{name} are in API group "{resource["group"]}", but apiGroups has {groups}'
    # A RoleBinding can grant access to its own Namespace object.
    is_own = base == "namespaces" and not any("list" in rule["verbs"] for rule in rules)
    if namespaced and resource["scope"] == "Cluster" and not is_own:
        return f"{name} are cluster-scoped, so only a ClusterRoleBinding can grant them"
    return ""
