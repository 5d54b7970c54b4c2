"""Creates the Kubernetes objects for `labtool trace`, and deletes exactly those afterwards."""

from __future__ import annotations

import secrets
import time
from dataclasses import dataclass
from http import HTTPStatus

from labtool.clients.kube.json_client import Api, message_of, resource_path
from labtool.errors import LabtoolError, UsageError
from labtool.model import Json

ANNOTATION = "labtool/trace"


@dataclass(frozen=True, slots=True)
class Submission:
    """The response to a create request: the object, or why it was rejected.

    Attributes:
        exchange: the request's `path`, status `code`, `time` and `end`, as labtool observed them.
    """

    audit_id: str
    created: Json
    exchange: Json
    rejection: str = ""


class Workload:
    """The objects of one trace.

    Each is annotated, so that it is recognized even if the response to its creation is lost.
    """

    def __init__(self, api: Api, namespace: str) -> None:
        self._api, self._namespace = api, namespace
        self._id = secrets.token_hex(8)
        self._paths: list[str] = []

    def create(self, manifest: Json) -> Submission:
        """Create an object.

        Raises:
            UsageError: its kind is unknown, or it already exists.
        """
        metadata = dict(manifest["metadata"])
        name = metadata.get("name") or metadata["generateName"] + secrets.token_hex(3)
        annotations = {**(metadata.get("annotations") or {}), ANNOTATION: self._id}
        metadata |= {"name": name, "annotations": annotations, "resourceVersion": ""}
        resource = self._resource(manifest)
        namespace = (metadata.get("namespace") or self._namespace) if resource["namespaced"] else ""
        collection = (manifest["apiVersion"], resource["name"], namespace)
        # Record it first: after a timeout or a server error, the object may exist.
        self._paths.append(resource_path(*collection, name))
        path, sent = resource_path(*collection), time.time()
        response = self._api.send(
            "POST",
            path,
            json={**manifest, "metadata": metadata},
            params={"fieldValidation": "Strict"},
        )
        exchange = {"path": path, "code": response.status_code, "time": sent, "end": time.time()}
        audit_id = response.headers.get("Audit-Id", "")
        if response.is_success:
            return Submission(audit_id, response.json(), exchange)
        if response.is_client_error:
            self._paths.pop()  # it was certainly not created
        if response.status_code == HTTPStatus.CONFLICT:
            raise UsageError(
                message_of(response),
                cause="a trace creates and deletes its objects, and never changes existing ones",
                next_step="rename the object, or remove it from the manifest",
            )
        return Submission(audit_id, {}, exchange, message_of(response))

    def _resource(self, manifest: Json) -> Json:
        group = self._api.send("GET", resource_path(manifest["apiVersion"]))
        if group.is_error and group.status_code != HTTPStatus.NOT_FOUND:
            raise LabtoolError("API discovery failed", cause=message_of(group))
        resources = group.json().get("resources", ()) if group.is_success else ()
        for resource in resources:
            if resource["kind"] == manifest["kind"] and "/" not in resource["name"]:
                return dict(resource)
        raise UsageError(
            f"the cluster has no kind {manifest['kind']} in {manifest['apiVersion']}",
            next_step="labtool kubectl -- api-resources",
        )

    def delete(self) -> list[str]:
        """Delete what was created; return the paths of the objects that may remain."""
        return [path for path in reversed(self._paths) if not self._delete(path)]

    def _delete(self, path: str) -> bool:
        try:
            response = self._api.send("GET", path)
            metadata = response.json()["metadata"] if response.is_success else {}
            if metadata.get("annotations", {}).get(ANNOTATION) == self._id:
                options = {
                    "propagationPolicy": "Background",
                    "gracePeriodSeconds": 0,
                    "preconditions": {"uid": metadata["uid"]},
                }
                response = self._api.send("DELETE", path, json=options)
        except LabtoolError:
            return False
        return response.is_success or response.status_code == HTTPStatus.NOT_FOUND
