"""What an earlier run left in the cluster: it was killed, or is still being removed."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from labtool.verify.cluster.api import Api, Json
from labtool.verify.resources import webhook
from labtool.verify.resources.objects import CORE, LIMITS, NAMESPACE
from labtool.verify.waits import wait

VOLUMES = "/api/v1/persistentvolumes"
# Whoever makes a volume for a claim says so by this.
MADE_BY = "pv.kubernetes.io/provisioned-by"
SPACES = tuple(f"/api/v1/namespaces/{name}" for name in (NAMESPACE, LIMITS))
_SECONDS = 40.0
_DELETERS = 16
_UNKNOWN_KINDS = "NamespaceDeletionDiscoveryFailure"


def remove(api: Api) -> None:
    """Delete everything that verify makes; namespaces vanish later by themselves."""
    for path in webhook.CONFIGURATIONS:
        api.delete(f"{path}/{NAMESPACE}")
    _let_volumes_go(api)
    for path in SPACES:
        api.delete(path)
    # The namespace controller begins 5 s later, and looks again only after 8 s
    # more where it then still finds pods.
    names = [pod["metadata"]["name"] for pod in api.items(f"{CORE}/pods")]
    # A collection is deleted one pod at a time, while the first teardowns slow the API server.
    with ThreadPoolExecutor(_DELETERS) as pool:
        list(pool.map(api.delete, (f"{CORE}/pods/{name}?gracePeriodSeconds=0" for name in names)))


def _let_volumes_go(api: Api) -> None:
    """Have no volume outlive its claim; those of one class would, and no namespace has them.

    One that somebody made by hand, and that our claim was bound to, keeps what is in it.
    """
    for volume in api.items(VOLUMES):
        spec = volume["spec"]
        made = MADE_BY in volume["metadata"].get("annotations", {})
        ours = made and (spec.get("claimRef") or {}).get("namespace") == NAMESPACE
        if ours and spec["persistentVolumeReclaimPolicy"] != "Delete":
            path = f"{VOLUMES}/{volume['metadata']['name']}"
            api.patch(path, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})


def clear(api: Api) -> None:
    """Remove what is left, in whichever state, and wait until the namespaces are gone."""
    remove(api)
    wait(
        f"namespace {NAMESPACE} from a previous run is deleted",
        lambda: not [path for path in SPACES if not _gone(api, path)],
        seconds=_SECONDS,
    )


def _gone(api: Api, path: str) -> bool:
    """Whether a namespace is gone, and let it go where all in it is.

    While a server behind the API is down, such as metrics-server on a lost master, the namespace
    controller keeps every namespace: objects of that server's kinds could be left. None are ours.
    """
    found = api.find(path)
    if found and _waits_for_unknown_kinds(found):
        api.call("PUT", f"{path}/finalize", {**found, "spec": {"finalizers": []}})
        return api.find(path) is None
    return found is None


def _waits_for_unknown_kinds(namespace: Json) -> bool:
    conditions = namespace["status"].get("conditions", [])
    return [c["type"] for c in conditions if c["status"] == "True"] == [_UNKNOWN_KINDS]
