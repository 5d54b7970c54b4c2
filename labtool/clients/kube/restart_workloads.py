"""Restarts system workloads, and propagates a changed cluster CA to ConfigMaps and pods.

`labtool certs renew` needs this because pods keep the certificates that they loaded at startup.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Collection

from labtool.clients.kube import json_client, pages, stale_state, workloads
from labtool.clients.kube.json_client import Api, pod_path, resource_path
from labtool.clients.kube.retries import RequestError
from labtool.errors import WaitTimeoutError
from labtool.model import Json
from labtool.model.pki import Store
from labtool.model.plan.components import COMPONENTS
from labtool.model.plan.topology import Topology
from labtool.wait import poll

PUBLISH_SECONDS = 90
ROLLOUT_SECONDS = 120
# The controller manager publishes its --root-ca-file in this ConfigMap in each namespace
# (pkg/controller/certificates/rootcacertpublisher).
ROOT_CA = "kube-root-ca.crt"
# The API servers publish their CAs here for extension API servers. They add new CAs but remove only
# expired ones (pkg/controlplane/controller/clusterauthenticationtrust).
EXTENSIONS = "extension-apiserver-authentication"
_EXTENSION_KEYS = {"client-ca-file": "ca", "requestheader-client-ca-file": "front-proxy-ca"}
_POLL_SECONDS = 0.5
# The namespaces of the lab's own workloads. `where` is `namespace/kind/name`.
_SYSTEM_NAMESPACES = tuple(
    dict.fromkeys(c.where.split("/")[0] for c in COMPONENTS if c.runs_as in workloads.PLURALS)
)
_RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"


def wait_for_root_ca(topology: Topology, store: Store, on_progress: Callable[[str], None]) -> None:
    """Wait until the root CA ConfigMap in every namespace has the current CA bundle.

    Raises:
        WaitTimeoutError: the controller manager did not update them in time.
    """
    trusted = store.authority("ca").certificate.decode().strip()
    on_progress(f"{ROOT_CA} in each namespace")

    def pending(api: Api) -> list[str]:
        # A terminating namespace is no longer updated.
        namespaces = {
            namespace["metadata"]["name"]
            for namespace in api.stream("v1", "namespaces")
            if not workloads.is_terminating(namespace)
        }
        config_maps = api.stream("v1", "configmaps", fieldSelector=f"metadata.name={ROOT_CA}")
        updated = {
            config_map["metadata"]["namespace"]
            for config_map in config_maps
            if config_map.get("data", {}).get("ca.crt", "").strip() == trusted
        }
        return sorted(namespaces - updated)

    _wait(topology, pending, PUBLISH_SECONDS * topology.patience, f"{ROOT_CA} in namespaces")


def remove_old_cas(topology: Topology, store: Store) -> None:
    """Remove old CAs from the ConfigMap that extension API servers read."""
    wanted = {
        key: store.authority(name).certificate.decode() for key, name in _EXTENSION_KEYS.items()
    }
    with json_client.connect(topology, retry=True) as api:
        api.patch(resource_path("v1", "configmaps", "kube-system", EXTENSIONS), {"data": wanted})


def restart(
    topology: Topology, on_progress: Callable[[str], None], only: Collection[str] = ()
) -> None:
    """Restart the workloads in the system namespaces, like `kubectl rollout restart`.

    The user's workloads in those namespaces are restarted too. Only the lab's own are waited for,
    because the user's may never have been ready.

    Args:
        topology: the lab.
        on_progress: called with progress messages.
        only: the names of the workloads to restart; by default, all.

    Raises:
        WaitTimeoutError: the workloads were not ready in time.
    """
    now = dt.datetime.now(dt.UTC).isoformat(timespec="seconds")
    patch = {"spec": {"template": {"metadata": {"annotations": {_RESTARTED_AT: now}}}}}
    with json_client.connect(topology, retry=True) as api:
        for path in _system_workloads(api, only):
            api.patch(path, patch)
    on_progress("restarting pods")

    def pending(api: Api) -> list[str]:
        _delete_outdated_daemons(topology, api, now)
        names = workloads.unfinished(topology, api)
        return names or (["the CoreDNS Service"] if stale_state.dns_endpoints_stale(api) else [])

    _wait(topology, pending, ROLLOUT_SECONDS * topology.patience, "pods of")


def _delete_outdated_daemons(topology: Topology, api: Api, restarted_at: str) -> None:
    """Delete the stateless network pods that a rolling update would replace one by one.

    Each serves only its own node, whose established connections survive a restart.
    """
    plugin = () if topology.cni.has_own_state else topology.cni.components
    stateless = {"kube-proxy", topology.policy_enforcer, *(component.name for component in plugin)}

    def is_current(pod: Json) -> bool:
        return bool(pod["metadata"].get("annotations", {}).get(_RESTARTED_AT) == restarted_at)

    for component in topology.components(topology.masters[0]):
        if component.name not in stateless:
            continue
        namespace, _, name = component.where.split("/")
        daemon_set = api.find(resource_path("apps/v1", "daemonsets", namespace, name))
        # A controller that has not seen the new template would create outdated pods again.
        if not daemon_set or not workloads.is_observed(daemon_set):
            continue
        if not is_current(daemon_set["spec"]["template"]):
            continue
        for pod in api.objects("v1", "pods", namespace):
            is_owned = workloads.controller_of(pod).get("uid") == daemon_set["metadata"]["uid"]
            if is_owned and workloads.should_run(pod) and not is_current(pod):
                api.delete(pod_path(pod))


def _system_workloads(api: Api, only: Collection[str]) -> list[str]:
    """Return the paths of the workloads with these names in the system namespaces, or of all."""
    return [
        resource_path("apps/v1", plural, namespace, name)
        for namespace in _SYSTEM_NAMESPACES
        for plural in workloads.PLURALS.values()
        for name in api.names("apps/v1", plural, namespace)
        if not only or name in only
    ]


def started_before(topology: Topology, moment: dt.datetime) -> list[str]:
    """Return user pods that loaded the CA before `moment`, as `namespace/name`."""
    names = []
    with json_client.connect(topology, retry=True) as api:
        for pod in api.stream("v1", "pods"):
            namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
            if namespace in _SYSTEM_NAMESPACES:
                continue
            start_times = filter(None, workloads.start_times(pod))
            if _has_token(pod) and any(started < moment for started in start_times):
                names.append(f"{namespace}/{name}")
    return sorted(names)


def _has_token(pod: Json) -> bool:
    projections = [volume.get("projected", {}) for volume in pod["spec"].get("volumes", ())]
    sources = [source for projection in projections for source in projection.get("sources") or ()]
    return any("serviceAccountToken" in source for source in sources)


def _wait(
    topology: Topology, pending: Callable[[Api], list[str]], seconds: float, description: str
) -> None:
    with json_client.connect(topology) as api:
        for _ in poll(seconds, every=_POLL_SECONDS):
            try:
                missing = pending(api)
            except RequestError as error:
                missing = [pages.describe_failure(error)]
            if not missing:
                return
    raise WaitTimeoutError(
        f"timed out after {seconds:.0f} s waiting for {description} {', '.join(missing)} to update",
        next_step=f"labtool verify {topology.name}",
    )
