"""Translates the feature gates of a kind configuration.

`result` collects the lab.yaml values, warnings and errors, and `source` is the field of the kind
file that messages refer to.
"""

from __future__ import annotations

from typing import Any

from labtool.model.spec.kind_translation import Field, Translation

# Gates that older files commonly enable. Their features are stable, and no supported version
# starts with the gate.
_REMOVED = """
    AdmissionWebhookMatchConditions APIPriorityAndFairness AppArmor BoundServiceAccountTokenVolume
    CronJobControllerV2 CronJobTimeZone CSIInlineVolume CSIStorageCapacity
    CustomResourceValidationExpressions EndpointSlice EndpointSliceProxying
    EndpointSliceTerminatingCondition EphemeralContainers ExpandCSIVolumes GenericEphemeralVolume
    GRPCContainerProbe HPAContainerMetrics IPv6DualStack JobPodFailurePolicy KMSv2
    MinDomainsInPodTopologySpread MixedProtocolLBService PodDisruptionConditions PodSecurity
    ProxyTerminatingEndpoints ReadWriteOncePod SCTPSupport SeccompDefault ServerSideApply
    ServiceAccountIssuerDiscovery ServiceInternalTrafficPolicy StartupProbe StatefulSetStartOrdinal
    TokenRequest TokenRequestProjection TTLAfterFinished ValidatingAdmissionPolicy
    VolumeSnapshotDataSource
"""


def add(result: Translation, source: Field, gates: dict[str, Any]) -> None:
    """Add feature gates, which labtool sets on all components."""
    for name, value in gates.items():
        enabled = {"true": True, "false": False}.get(str(value).strip().lower(), value)
        if name in _REMOVED.split():
            report = result.warn if enabled is True else result.reject
            report(source, f"the gate {name} no longer exists; its feature is always enabled")
        elif result.get("feature_gates", name) not in (None, enabled):
            result.reject(source, f"the gate {name} must have the same value in all components")
        else:
            result.set(source, ("feature_gates", name), enabled)
