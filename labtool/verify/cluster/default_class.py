"""Which StorageClass or IngressClass an object gets that names none."""

from __future__ import annotations

from labtool.verify.cluster.api import Api

STORAGE_GROUP, INGRESS_GROUP = "storage.k8s.io", "networking.k8s.io"
_CLASSES = {STORAGE_GROUP: "storageclass", INGRESS_GROUP: "ingressclass"}


def default_class(api: Api, group: str) -> str:
    """The default one; the newest where the lab's user marked another one too, as Kubernetes does.

    Source: kubernetes, pkg/volume/util/storageclass.go, and
    plugin/pkg/admission/network/defaultingressclass/admission.go.

    Returns:
        Its name; empty where none is the default.
    """
    kind = _CLASSES[group]
    mark = f"{kind}.kubernetes.io/is-default-class"
    there = [item["metadata"] for item in api.items(f"/apis/{group}/v1/{kind}es")]
    marked = {
        str(each["name"]): str(each["creationTimestamp"])
        for each in there
        if (each.get("annotations") or {}).get(mark) == "true"
    }
    return max(sorted(marked), key=marked.__getitem__, default="")
