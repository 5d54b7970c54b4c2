"""Faults in the objects that verify creates, injected by a mutating admission policy.

Each check then sees its object misbehave, as it would if the responsible component were faulty.
"""

from __future__ import annotations

import json
from typing import Any

from tests.helpers.e2e.breaks.model import Batch, Fault, Step, expect_on_nodes

_GROUP = "admissionregistration.k8s.io/v1"
_NAMESPACES = ("labtool-verify", "labtool-verify-limits")
_AFFINITY = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution"
_CONTAINER = "/spec/containers/0"
Operation = tuple[str, str, Any]


def replace_field(path: str, value: Any) -> Operation:
    """Return a JSON Patch operation that replaces a field."""
    return ("replace", path, value)


def _add(path: str, value: Any) -> Operation:
    return ("add", path, value)


def _remove(path: str) -> Operation:
    return ("remove", path, None)


def _patch(operations: tuple[Operation, ...]) -> str:
    """Return the operations as a CEL expression."""
    parts = [
        f'JSONPatch{{op: "{op}", path: "{path}"'
        + ("" if op == "remove" else f", value: {json.dumps(value)}")
        + "}"
        for op, path, value in operations
    ]
    return f"[{', '.join(parts)}]"


def _policy(resource: str, name: str, operations: tuple[Operation, ...]) -> list[dict[str, Any]]:
    """Return a policy that mutates one object on creation, and the policy's binding."""
    group, _, plural = resource.rpartition("/")
    policy_name = f"labtool-break-{plural}-{name}"
    namespace_selector = {
        "key": "kubernetes.io/metadata.name",
        "operator": "In",
        "values": list(_NAMESPACES),
    }
    rule = {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": [plural],
    }
    labels = {"labtool-break": "yes"}
    # A pod that uses `generateName` has no name yet at admission.
    has_name = f"has(object.metadata.name) && object.metadata.name == '{name}'"
    spec = {
        "matchConstraints": {
            "namespaceSelector": {"matchExpressions": [namespace_selector]},
            "resourceRules": [rule],
        },
        "matchConditions": [{"name": "it", "expression": has_name}],
        "failurePolicy": "Fail",
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": _patch(operations)}}],
    }
    metadata = {"name": policy_name, "labels": labels}
    return [
        {
            "apiVersion": _GROUP,
            "kind": "MutatingAdmissionPolicy",
            "metadata": metadata,
            "spec": spec,
        },
        {
            "apiVersion": _GROUP,
            "kind": "MutatingAdmissionPolicyBinding",
            "metadata": metadata,
            "spec": {"policyName": policy_name},
        },
    ]


def mutation(
    name: str,
    resource: str,
    operations: tuple[Operation, ...],
    expects: dict[str, str],
    **options: Any,
) -> Fault:
    """Return a fault that mutates an object. The last word of `name` is the object's name."""
    items = _policy(resource, name.rpartition(" ")[2], operations)
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    do = f"kc apply --validate=false -f - <<'END'\n{text}\nEND"
    return Fault(name, (Step("m1", do),), expects, **options)


_POLICY_KINDS = "mutatingadmissionpolicy,mutatingadmissionpolicybinding"
_SLOW_START = {"postStart": {"sleep": {"seconds": 3}}}
_SLOW_END = {"preStop": {"sleep": {"seconds": 60}}}
_PODS = (
    mutation(
        "a nonexistent scheduler: plain",
        "/pods",
        (replace_field("/spec/schedulerName", "nobody"),),
        {"SCHEDULER-POD": "the scheduler assigns a node to a new pod"},
    ),
    mutation(
        "wrong node affinity and slow termination: affine",
        "/pods",
        (
            replace_field(f"{_AFFINITY}/nodeSelectorTerms/0/matchExpressions/0/values/0", "m1"),
            replace_field("/spec/terminationGracePeriodSeconds", 90),
            _add(f"{_CONTAINER}/lifecycle", _SLOW_END),
        ),
        {
            "SCHEDULER-AFFINITY": "a pod with affinity for m3 was scheduled on m1",
            "OBJECTS-POD": "the deleted pod terminates",
        },
    ),
    mutation(
        "no node affinity: nowhere",
        "/pods",
        (_remove("/spec/affinity"),),
        {"SCHEDULER-NOWHERE": "the scheduler marks a pod as unschedulable"},
    ),
    mutation(
        "no liveness probe: liveness",
        "/pods",
        (_remove(f"{_CONTAINER}/livenessProbe"),),
        {"KUBELET-LIVENESS": "the container with the failing probe is restarted"},
    ),
    mutation(
        "no readiness probe: gated",
        "/pods",
        (_remove(f"{_CONTAINER}/readinessProbe"),),
        {"KUBELET-READINESS": "is Ready although its readiness probe cannot succeed yet"},
    ),
    mutation(
        "no readiness probe, behind a Service: gate",
        "/pods",
        (_remove(f"{_CONTAINER}/readinessProbe"),),
        {
            "PROXY-ENDPOINTS": "a Service routed to a pod that was not ready"
            "|stops routing to a pod that is not ready"
        },
    ),
    mutation(
        "a subPath mount and a world-readable Secret: config",
        "/pods",
        (
            replace_field(f"{_CONTAINER}/volumeMounts/0/mountPath", "/config/key"),
            _add(f"{_CONTAINER}/volumeMounts/0/subPath", "key"),
            replace_field("/spec/volumes/1/secret/defaultMode", 0o644),
        ),
        {
            "OBJECTS-CONFIGMAP": "the ConfigMap volume is updated",
            "OBJECTS-SECRET": "the Secret's file has mode 644, not 400",
        },
    ),
    mutation(
        "host networking: peer-m3",
        "/pods",
        (_add("/spec/hostNetwork", value=True),),
        {"CNI-FLANNEL-POD-ADDRESS[m3]": "pod peer-m3 has .*, which is not in 10.244"},
    ),
)
_POLICIES = (
    mutation(
        "a policy that selects no pods: isolated",
        "networking.k8s.io/networkpolicies",
        (replace_field("/spec/podSelector/matchLabels/app", "nobody"),),
        {"NETPOL-REMOVED": "probe-m1 reaches port 8000 of isolated, which no rule allows"},
    ),
)
_SERVICES = (
    mutation(
        "no session affinity: probe-sticky",
        "/services",
        (replace_field("/spec/sessionAffinity", "None"), _remove("/spec/sessionAffinityConfig")),
        expect_on_nodes(
            "PROXY-AFFINITY", "a client on {} was sent to . pods despite session affinity"
        ),
    ),
    mutation(
        "session affinity: probe",
        "/services",
        (
            replace_field("/spec/sessionAffinity", "ClientIP"),
            _add("/spec/sessionAffinityConfig", {"clientIP": {"timeoutSeconds": 10800}}),
        ),
        expect_on_nodes("PROXY-BALANCE", "connections from {} reach every pod of a Service"),
    ),
    mutation(
        "the wrong target port: webhook",
        "/services",
        (replace_field("/spec/ports/0/targetPort", 8444),),
        {
            "APISERVER-ADMISSION-VALIDATING": "the API server reaches the webhook",
            "APISERVER-ADMISSION-MUTATING": "the API server reaches the webhook",
        },
    ),
)
_WORKLOADS = (
    mutation(
        "all pods are replaced at once: web",
        "apps/deployments",
        (
            replace_field("/spec/strategy/rollingUpdate/maxUnavailable", 2),
            replace_field("/spec/strategy/rollingUpdate/maxSurge", 0),
        ),
        {"OBJECTS-DEPLOYMENT": "a replica was unavailable during the rolling update"},
    ),
    mutation(
        "no pods: replaced",
        "apps/deployments",
        (replace_field("/spec/replicas", 0),),
        {
            "KCM-REPLICAS": "the Deployment gets a pod",
            "KCM-REPLACEMENT": "the Deployment gets a pod",
        },
    ),
    mutation(
        "parallel startup and the wrong Service name: ordered",
        "apps/statefulsets",
        (
            replace_field("/spec/podManagementPolicy", "Parallel"),
            replace_field("/spec/serviceName", "other"),
            replace_field("/spec/template/spec/terminationGracePeriodSeconds", 5),
            _add("/spec/template/spec/containers/0/lifecycle", _SLOW_START),
        ),
        {
            "OBJECTS-STATEFULSET": "ordered-1 was created before ordered-0 was ready",
            "OBJECTS-STATEFULSET-DNS": r"ordered-1.ordered\S+ resolves to the pod's address",
        },
    ),
    mutation(
        "a selector for only one node: daemon",
        "apps/daemonsets",
        (_add("/spec/template/spec/nodeSelector", {"kubernetes.io/hostname": "m1"}),),
        {"OBJECTS-DAEMONSET": "the DaemonSet has a ready pod on each node"},
    ),
    mutation(
        "the wrong command: job",
        "batch/jobs",
        (replace_field("/spec/template/spec/containers/0/command/2", "echo other"),),
        {"OBJECTS-JOB": "the Job printed unexpected output"},
    ),
    mutation(
        "a suspended schedule: cron",
        "batch/cronjobs",
        (replace_field("/spec/suspend", value=True),),
        {"OBJECTS-CRONJOB": "the CronJob creates a Job"},
    ),
    mutation(
        "a higher quota without an object count: quota",
        "/resourcequotas",
        (replace_field("/spec/hard/requests.cpu", "10"), _remove("/spec/hard/count~1configmaps")),
        {
            "OBJECTS-RESOURCEQUOTA": "the ResourceQuota reports usage",
            "APISERVER-ADMISSION-QUOTA": "the ResourceQuota did not reject a pod that exceeds it",
        },
    ),
    mutation(
        "wrong defaults and no pod limit: limits",
        "/limitranges",
        (replace_field("/spec/limits/0/default/cpu", "60m"), _remove("/spec/limits/1")),
        {
            "OBJECTS-LIMITRANGE": "a pod above the LimitRange is rejected",
            "APISERVER-ADMISSION-LIMITS": "did not get the LimitRange's defaults",
        },
    ),
)
CLEANUP = Fault(
    "",
    (
        Step(
            "m1",
            "",
            f"kc delete {_POLICY_KINDS} -l labtool-break=yes --wait=false",
            wait="sleep 3",
            healed="sleep 1",
        ),
    ),
    {},
)

# Two batches, because all waits that time out in one verify run share a budget of one minute.
PODS = Batch(
    "pods",
    (CLEANUP, *_PODS, *_SERVICES, *_POLICIES),
    only=(
        "SCHEDULER", "KUBELET-LIVENESS", "KUBELET-READINESS", "OBJECTS-POD", "OBJECTS-SERVICE",
        "OBJECTS-CONFIGMAP", "OBJECTS-SECRET", "APISERVER-ADMISSION-VALIDATING",
        "APISERVER-ADMISSION-MUTATING", "PROXY-AFFINITY", "PROXY-BALANCE", "PROXY-ENDPOINTS",
        "PROXY-NODE", "CNI-FLANNEL-POD-ADDRESS", "DNS-RESOLV",
        "NETPOL-REMOVED",
    ),
)  # fmt: skip
WORKLOADS = Batch(
    "workloads",
    (CLEANUP, *_WORKLOADS),
    only=(
        "KCM", "OBJECTS-DEPLOYMENT", "OBJECTS-STATEFULSET", "OBJECTS-DAEMONSET", "OBJECTS-JOB",
        "OBJECTS-CRONJOB", "OBJECTS-RESOURCEQUOTA", "OBJECTS-LIMITRANGE",
        "APISERVER-ADMISSION-QUOTA", "APISERVER-ADMISSION-LIMITS",
    ),
)  # fmt: skip
