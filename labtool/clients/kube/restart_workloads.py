"""Restarts system workloads, and propagates a changed cluster CA to ConfigMaps and pods.

`labtool certs renew` needs this because pods keep the certificates that they loaded at startup.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Collection

import httpx2
from lightkube import Client
from lightkube.core.exceptions import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.apps_v1 import DaemonSet, Deployment
from lightkube.resources.core_v1 import ConfigMap, Namespace, Pod

from labtool.clients.kube import api_client, stale_state, workloads
from labtool.errors import WaitTimeoutError
from labtool.model.pki import Store
from labtool.model.plan.components import COMPONENTS, RunsAs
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
_IN_PODS = (RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT)
# The namespaces of the lab's own workloads. `where` is `namespace/kind/name`.
_SYSTEM_NAMESPACES = tuple(
    dict.fromkeys(c.where.split("/")[0] for c in COMPONENTS if c.runs_as in _IN_PODS)
)
_RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"


def wait_for_root_ca(topology: Topology, store: Store, on_progress: Callable[[str], None]) -> None:
    """Wait until the root CA ConfigMap in every namespace has the current CA bundle.

    Raises:
        WaitTimeoutError: the controller manager did not update them in time.
    """
    trusted = store.authority("ca").certificate.decode().strip()
    on_progress(f"{ROOT_CA} in each namespace")

    def pending(api: Client) -> list[str]:
        # A terminating namespace is no longer updated.
        namespaces = {
            n.metadata.name
            for n in api.list(Namespace)
            if n.metadata and not n.metadata.deletionTimestamp
        }
        updated = {
            m.metadata.namespace
            for m in api.list(ConfigMap, namespace="*", fields={"metadata.name": ROOT_CA})
            if m.metadata and (m.data or {}).get("ca.crt", "").strip() == trusted
        }
        return sorted(str(n) for n in namespaces - updated)

    _wait(topology, pending, PUBLISH_SECONDS * topology.patience, f"{ROOT_CA} in namespaces")


def remove_old_cas(topology: Topology, store: Store) -> None:
    """Remove old CAs from the ConfigMap that extension API servers read."""
    wanted = {
        key: store.authority(name).certificate.decode() for key, name in _EXTENSION_KEYS.items()
    }
    with api_client.client(topology) as api:
        api.patch(ConfigMap, EXTENSIONS, {"data": wanted}, namespace="kube-system")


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
    with api_client.client(topology) as api:
        for workload in _system_workloads(api):
            metadata = workload.metadata or ObjectMeta()
            if only and metadata.name not in only:
                continue
            api.patch(type(workload), str(metadata.name), patch, namespace=str(metadata.namespace))
    on_progress("restarting pods")

    def pending(api: Client) -> list[str]:
        names = workloads.unfinished(topology, api)
        return names or (["the CoreDNS Service"] if stale_state.dns_endpoints_stale(api) else [])

    _wait(topology, pending, ROLLOUT_SECONDS * topology.patience, "pods of")


def _system_workloads(api: Client) -> list[DaemonSet | Deployment]:
    kinds: tuple[type[DaemonSet | Deployment], ...] = (DaemonSet, Deployment)
    return [
        w for name in _SYSTEM_NAMESPACES for kind in kinds for w in api.list(kind, namespace=name)
    ]


def started_before(topology: Topology, moment: dt.datetime) -> list[str]:
    """Return user pods that loaded the CA before `moment`, as `namespace/name`."""
    names = []
    with api_client.client(topology) as api:
        for pod in api.list(Pod, namespace="*"):
            if not pod.metadata or pod.metadata.namespace in _SYSTEM_NAMESPACES:
                continue
            start_times = filter(None, workloads.start_times(pod))
            if _has_token(pod) and any(started < moment for started in start_times):
                names.append(f"{pod.metadata.namespace}/{pod.metadata.name}")
    return sorted(names)


def _has_token(pod: Pod) -> bool:
    if not pod.spec or not pod.spec.volumes:
        return False
    projections = [volume.projected for volume in pod.spec.volumes if volume.projected]
    sources = [source for projection in projections for source in projection.sources or []]
    return any(source.serviceAccountToken for source in sources)


def _wait(
    topology: Topology, pending: Callable[[Client], list[str]], seconds: float, description: str
) -> None:
    with api_client.client(topology, retry_seconds=0) as api:
        for _ in poll(seconds, every=_POLL_SECONDS):
            try:
                missing = pending(api)
            except (ApiError, httpx2.HTTPError) as error:
                missing = [str(error)]
            if not missing:
                return
    raise WaitTimeoutError(
        f"timed out after {seconds:.0f} s waiting for {description} {', '.join(missing)} to update",
        next_step=f"labtool verify {topology.name}",
    )
