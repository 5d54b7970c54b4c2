"""Reads the earlier versions of a traced pod, for a lab whose API server has no audit log.

The etcd watch shows when the pod was written. These versions show what each write changed.
"""

from __future__ import annotations

from labtool.clients.kube.json_client import Api, resource_path
from labtool.diagnosis.trace.recorder import etcd_key
from labtool.model import Json

# A pod that waits for a node can be written many times.
_MAX_VERSIONS = 20


def pod_versions(api: Api, pod: Json, writes: list[Json]) -> list[Json]:
    """Return the pod at each of its writes, up to the one in which the kubelet accepts it."""
    if not pod or not pod["spec"].get("nodeName"):
        return []
    metadata, versions = pod["metadata"], list[Json]()
    revisions = [write["revision"] for write in writes if write["key"] == etcd_key(pod)]
    for revision in revisions[:_MAX_VERSIONS]:
        query = {
            "fieldSelector": f"metadata.name={metadata['name']}",
            "resourceVersion": str(revision),
            "resourceVersionMatch": "Exact",
        }
        response = api.send("GET", resource_path("v1", "pods", metadata["namespace"]), params=query)
        if response.is_error:
            # The revision was compacted. A later version would put a change at the wrong time.
            break
        versions += [{**item, "kind": "Pod"} for item in response.json()["items"]]
        if versions and versions[-1]["status"].get("startTime"):
            break
    return versions
