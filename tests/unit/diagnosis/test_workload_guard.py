"""The guard decides by a fix's effects, whichever planner wrote it."""

import json

import pytest

from labtool.diagnosis import guard
from labtool.diagnosis.guard.situation import Situation
from labtool.diagnosis.plans.effects import Effect, Proposal, Purpose, Target, Verb

POD = "spec.template.spec"
CONTAINER = f"{POD}.containers.*"


def objection(kind, field, after="", *, is_lab=False):
    effect = Effect(Verb.CHANGE, Target.OBJECT, f"{kind}/shop/web", field=field, after=after)
    proposal = Proposal([effect], Purpose.WORKLOAD)
    return guard.objection(proposal, Situation(is_lab=is_lab))


@pytest.mark.parametrize(
    ("kind", "field", "reason"),
    [
        ("deployment", f"{POD}.serviceAccountName", "grants access"),
        ("deployment", f"{POD}.volumes.*.secret.secretName", "grants access"),
        ("deployment", f"{POD}.volumes.*.projected.sources.*.secret.name", "grants access"),
        ("pod", "spec.containers.*.env.*.valueFrom.secretKeyRef.name", "grants access"),
        ("pod", "spec.initContainers.*.envFrom.*.secretRef.name", "grants access"),
        ("clusterrole", "rules.*.verbs", "grants access"),
        ("networkpolicy", "spec.ingress.*.ports.*.port", "grants access"),
        ("deployment", f"{CONTAINER}.securityContext.privileged", "cannot tell"),
        ("deployment", f"{CONTAINER}.image", "cannot tell"),
        ("namespace", "metadata.labels", "cannot tell"),
    ],
)
def test_access_and_unknown_fields_are_rejected_even_on_a_lab(kind, field, reason):
    assert reason in objection(kind, field, is_lab=True)


@pytest.mark.parametrize(
    ("kind", "field"),
    [
        ("deployment", f"{POD}.volumes.*.configMap.name"),
        ("deployment", f"{POD}.volumes.*.projected.sources.*.configMap.items.*.key"),
        ("deployment", f"{CONTAINER}.envFrom.*.configMapRef.name"),
        ("deployment", f"{CONTAINER}.env.*.valueFrom.configMapKeyRef.key"),
        ("cronjob", f"spec.jobTemplate.{CONTAINER}.resources.limits.memory"),
        ("ingress", "spec.defaultBackend.service.port"),
        ("deployment", f"{CONTAINER}.env.*.valueFrom.secretKeyRef.key"),
        ("deployment", f"{POD}.volumes.*.secret.items.*.key"),
        ("deployment", f"{CONTAINER}.readinessProbe.httpGet.scheme"),
        ("daemonset", f"{POD}.nodeSelector"),
        ("ingress", "metadata.annotations.kubernetes.io/ingress.class"),
        ("ingress", "spec.tls.*.secretName"),
        ("httproute", "spec.parentRefs.*.name"),
    ],
)
def test_risky_field_changes_only_on_a_lab(kind, field):
    assert objection(kind, field, is_lab=True) == ""
    assert objection(kind, field)


@pytest.mark.parametrize(
    ("rule", "is_accepted"),
    [
        ({"to": [{"podSelector": {}}], "ports": [{"port": 53}]}, True),
        ({"to": [{"podSelector": {}}], "ports": [{"port": 53}, {"port": 80}]}, False),
        ({"to": [{"podSelector": {}}]}, False),
        ({"ports": [{"port": 53}]}, False),
    ],
)
def test_new_egress_rule_is_accepted_only_for_dns(rule, is_accepted):
    reason = objection("networkpolicy", "spec.egress.*", json.dumps(rule), is_lab=True)
    assert (reason == "") is is_accepted
