"""Checks that admission enforces quotas and limits, and calls webhooks.

The webhook server is agnhost, Kubernetes' end-to-end test image.
"""

from __future__ import annotations

from labtool.model import Json
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import ApiRejected
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import CheckFailed, expect, once, with_pods
from labtool.verify.resources.objects import CORE, LIMITS, NONCE, manifest, meta, pause, pod_spec
from labtool.verify.waits import wait, wait_for

FORBIDDEN = 403
# The load balancer may pick an API server whose node has no rules for the webhook's Service yet.
WEBHOOK_UNREACHABLE = "failed calling webhook"
DRY_RUN = "?dryRun=All"


def _submit(cluster: Cluster, name: str, resources: Json) -> Json:
    """Create a pod as a dry run in the namespace that has the ResourceQuota and LimitRange."""
    spec = pod_spec(pause(cluster.topology), container_resources=resources)
    path = f"/api/v1/namespaces/{LIMITS}/pods{DRY_RUN}"
    return cluster.api.create(path, manifest("Pod", name, spec=spec))


def _wait_for_quota_status(cluster: Cluster) -> None:
    """Wait until the quota has a status. Until then, the API server rejects every pod."""
    path = f"/api/v1/namespaces/{LIMITS}/resourcequotas/quota"
    wait(
        "the controller manager sets the ResourceQuota status",
        lambda: cluster.api.get(path).get("status", {}).get("hard"),
        seconds=15,
    )


def _rejection(cluster: Cluster, name: str, resources: Json) -> str:
    """Submit a pod as a dry run. Return why admission rejected it, or "" if it was accepted."""
    try:
        _submit(cluster, name, resources)
    except ApiRejected as error:
        if error.status == FORBIDDEN:
            return error.message
        raise
    return ""


@check(
    "APISERVER-ADMISSION-QUOTA",
    "a ResourceQuota rejects a pod that exceeds it and admits a pod that fits",
    component="kube-apiserver",
    uses=["limits"],
)
def test_quota(cluster: Cluster) -> None:
    _wait_for_quota_status(cluster)
    reason = _rejection(
        cluster, "too-much", {"requests": {"cpu": "200m"}, "limits": {"cpu": "300m"}}
    )
    expect(
        "exceeded quota" in reason,
        "the ResourceQuota did not reject a pod that exceeds it",
        tried=f"create a pod that requests 200m CPU in {LIMITS} (quota: 100m)",
        got=reason or "the request was accepted",
    )
    _submit(cluster, "modest", {"requests": {"cpu": "50m"}})  # raises if it is rejected


@check(
    "APISERVER-ADMISSION-LIMITS",
    "a LimitRange applies default resources and rejects a pod above the maximum",
    component="kube-apiserver",
    uses=["limits"],
)
def test_limit_range(cluster: Cluster) -> None:
    _wait_for_quota_status(cluster)
    pod = _submit(cluster, "bare", {})
    resources = pod["spec"]["containers"][0].get("resources", {})
    expected = {
        "limits": {"cpu": "50m", "memory": "24Mi"},
        "requests": {"cpu": "20m", "memory": "16Mi"},
    }
    expect(
        resources == expected,
        "a pod without resources did not get the LimitRange's defaults",
        tried=f"create a pod without resources in {LIMITS}",
        got=resources or "no resources",
    )
    reason = _rejection(cluster, "huge", {"limits": {"memory": "128Mi"}})
    expect(
        "maximum memory usage" in reason,
        "the LimitRange did not reject a pod above its maximum",
        tried=f"create a pod with a 128Mi limit in {LIMITS} (maximum: 64Mi)",
        got=reason or "the request was accepted",
    )


def _config_map(name: str, data: dict[str, str]) -> Json:
    """Return a ConfigMap with the label that the test webhooks select."""
    metadata = meta(name, **{"labtool/webhook": "yes"})
    return manifest("ConfigMap", name, metadata=metadata, data=data)


def _wait_for_webhook(cluster: Cluster) -> None:
    """Wait until the API server can call the webhook."""
    cluster.ready_pod("webhook")
    wait_for(
        "the API server reaches the webhook",
        lambda: cluster.api.rejection(f"{CORE}/configmaps", _config_map("try", {"a": "b"})),
        lambda reason: WEBHOOK_UNREACHABLE not in reason,
        seconds=12,
    )


@check(
    "APISERVER-ADMISSION-VALIDATING",
    "the API server calls a validating webhook and enforces its decision",
    component="kube-apiserver",
    on=with_pods(once),
    uses=["webhook"],
)
def test_validating(cluster: Cluster) -> None:
    _wait_for_webhook(cluster)
    # agnhost's webhook rejects any ConfigMap with this entry.
    body = _config_map(f"refused-{NONCE}", {"webhook-e2e-test": "webhook-disallow"})
    reason = wait_for(
        "the webhook rejects a ConfigMap",
        lambda: cluster.api.rejection(f"{CORE}/configmaps", body),
        lambda reason: reason and WEBHOOK_UNREACHABLE not in reason,
        seconds=8,
        show=lambda reason: [reason or "the request was accepted"],
    )
    expect(
        "unwanted key and value" in reason,
        "the test ConfigMap was rejected, but not by the webhook",
        tried="POST a ConfigMap with webhook-e2e-test=webhook-disallow",
        got=reason,
    )


@check(
    "APISERVER-ADMISSION-MUTATING",
    "the API server calls a mutating webhook and applies its changes",
    component="kube-apiserver",
    on=with_pods(once),
    uses=["webhook"],
)
def test_mutating(cluster: Cluster) -> None:
    _wait_for_webhook(cluster)
    # agnhost's webhook adds `mutation-stage-1` to any ConfigMap with this entry.
    body = _config_map(f"changed-{NONCE}", {"mutation-start": "yes"})

    def mutated_data() -> Json | None:
        try:
            data = cluster.api.create(f"{CORE}/configmaps{DRY_RUN}", body).get("data", {})
        except ApiRejected as error:
            if WEBHOOK_UNREACHABLE in error.message:
                return None
            raise CheckFailed("the webhook's change was not applied", got=error.message) from error
        return data if data.get("mutation-stage-1") == "yes" else None

    wait("the webhook's change is applied to a ConfigMap", mutated_data, seconds=8)
