"""Installs, updates and removes the add-ons that users keep in their own directories.

Their manifests go straight to kubectl on a node, and never through Ansible or Jinja. kubectl
uses server-side apply, because the CRDs of many operators are too large for client-side apply.
A lab stores only a record of each add-on, so it does not depend on the directory afterwards.
The record lists each object as a reference: `(apiVersion, kind, namespace, name)`.
`addon_change.change` calls this module under the lab's lock.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from labtool.console import Console, Step
from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.model.spec import addon_directory
from labtool.model.spec.addon_directory import MANIFESTS, READY, OwnAddOn
from labtool.model.spec.versions import Versions
from labtool.model.state import lab
from labtool.operations import image_load
from labtool.operations.addons import local_registry
from labtool.process import ExecResult
from labtool.provision.ansible import inventory
from labtool.provision.artifacts.container_images.images import images
from labtool.provision.host import uploads
from labtool.provision.providers import Provider
from labtool.provision.providers.files import run_with_input
from labtool.wait import poll

_KUBECONFIG = "/etc/kubernetes/super-admin.conf"
_APPLY_SECONDS = 90
_READY_SECONDS = 300
_DELETE_SECONDS = 60
_SERVER_SIDE = ("--server-side", "--force-conflicts", "--field-manager=labtool")
# Passes the manifests on standard input to kubectl. $1 is the default namespace. With the flag
# --namespace, kubectl would reject the objects of any other.
_KUBECTL = f"""
directory=$(mktemp -d); trap 'rm -rf "$directory"' EXIT; cd "$directory"; tar -x
cp {_KUBECONFIG} config; export KUBECONFIG=config
kubectl config set-context --current --namespace="$1" >/dev/null; shift
kubectl "$@" --recursive --filename={MANIFESTS}
"""
# Errors that last only until the add-on's namespaces, CRDs or webhooks, or an API, are available.
_PENDING = re.compile(
    r"no matches for kind|not found|could not find|failed calling webhook"
    r"|currently unable to handle the request"
)
# The lines of `kubectl delete` that report no failure. A deleted CRD takes its objects with it.
_HARMLESS = re.compile(r"^(Warning: |[EWI]\d{4} |ensure CRDs are )|: no matches for kind ")
# Deleting these would also delete the user's objects in them.
_KEPT_KINDS = ("Namespace", "CustomResourceDefinition")


def read(entries: Iterable[str], versions: Versions, console: Console) -> list[OwnAddOn]:
    """Read the directories among the entries of `addons`, without the images that nodes have."""
    built_in = {name for image in images(versions) for name in image.names}
    add_ons = []
    for add_on in addon_directory.read_all(entries):
        for warning in add_on.warnings:
            console.warn(warning)
        needed = tuple(name for name in add_on.record.images if name not in built_in)
        add_ons.append(replace(add_on, record=add_on.record.model_copy(update={"images": needed})))
    return add_ons


def install(
    topology: Topology, provider: Provider, console: Console, add_on: OwnAddOn
) -> tuple[Topology, bool]:
    """Install, update or repair an add-on. Return the lab, and whether anything changed.

    Raises:
        LabtoolError: an image cannot be pulled, a manifest is rejected, or a workload is not ready.
    """
    name = add_on.record.name
    record = add_on.record.model_dump(mode="json")
    files = _files_with_namespace(add_on)
    previous = topology.own_addons.get(name, {})
    kubectl = partial(_kubectl, topology, provider, add_on.record.namespace)
    # `kubectl diff` also finds the objects that were edited or deleted in the cluster.
    changed = previous != record or kubectl(files, "diff", *_SERVER_SIDE).code != 0
    if changed:
        image_load.pull(image_load.missing(topology, provider, record["images"]), console)
        with console.step(f"Prepare add-on {name}") as step:
            wanted = {_identity(reference) for reference in add_on.record.objects}
            obsolete = [r for r in previous.get("objects", ()) if _identity(r) not in wanted]
            _delete(topology, provider, name, obsolete)
            # Record it first, so that a failed installation can be removed.
            topology = save(topology, step, own_addons={**topology.own_addons, name: record})
        image_load.preload(topology, provider, console)
    with console.step(f"{'Install' if changed else 'Check'} add-on {name}") as step:
        if changed:
            _apply(topology, name, kubectl, files)
        if check := add_on.record.checks.get(READY):
            _wait(topology, provider, name, check.run, step)
        step.update("")
    return topology, changed


def _files_with_namespace(add_on: OwnAddOn) -> dict[str, bytes]:
    """Return an add-on's files, with a manifest that creates its namespace first."""
    files = dict(add_on.files)
    namespace = add_on.record.namespace
    if namespace != "default":
        # kubectl applies files in the order of their names, and `!` sorts before letters.
        files[f"{MANIFESTS}/!namespace.json"] = _as_json([("v1", "Namespace", "", namespace)])
    return files


def remove(topology: Topology, provider: Provider, console: Console, name: str) -> Topology:
    """Delete an add-on's objects except its namespaces and CRDs, and return the lab without it."""
    with console.step(f"Remove add-on {name}") as step:
        others = dict(topology.own_addons)
        _delete(topology, provider, name, others.pop(name, {}).get("objects", ()))
        return save(topology, step, own_addons=others)


def save(topology: Topology, step: Step, **changes: Any) -> Topology:
    """Store changes to the lab, after the runtimes have learned which images are preloaded."""
    updated = replace(topology, **changes)
    inventory.write(updated, lab.state(updated))
    if updated.images != topology.images:
        local_registry.configure_nodes(updated, step)
    lab.save(updated)
    step.update("")
    return updated


def _kubectl(
    topology: Topology, provider: Provider, namespace: str, files: Mapping[str, bytes], *args: str
) -> ExecResult:
    argv = ["sh", "-ec", _KUBECTL, "sh", namespace, *args]
    return run_with_input(provider, topology, topology.masters[0], argv, uploads.as_tar(files))


def _apply(
    topology: Topology, name: str, kubectl: Callable[..., ExecResult], files: Mapping[str, bytes]
) -> None:
    for _ in poll(_APPLY_SECONDS * topology.patience, every=1):
        if not (result := kubectl(files, "apply", *_SERVER_SIDE)).code:
            return
        if not _PENDING.search(result.error):
            break
    # The server's errors name no file, so apply the files one by one until one fails. If none
    # does, the error has passed, and the add-on is installed.
    for file, content in files.items():
        if kubectl({file: content}, "apply", *_SERVER_SIDE).code:
            raise LabtoolError(
                f"the API server rejected {file} of add-on {name}",
                cause=result.error.strip()[-2000:],
                next_step=f"fix it and retry, or labtool addon remove {topology.name} {name}",
            )


def _wait(topology: Topology, provider: Provider, name: str, script: str, step: Step) -> None:
    seconds = _READY_SECONDS * topology.patience
    argv = ["env", f"KUBECONFIG={_KUBECONFIG}", "timeout", "60", "sh", "-ec", script]
    for _ in poll(seconds, every=1):
        result = provider.execute(topology, topology.masters[0], argv)
        if not result.code:
            return
        status = (result.output + result.error).strip()[-2000:]
        step.update(status.partition("\n")[0])
    raise LabtoolError(
        f"timed out after {seconds} s waiting for add-on {name}",
        cause=status,
        next_step=f"labtool kubectl {topology.name} -- get pods --all-namespaces",
    )


def _delete(
    topology: Topology, provider: Provider, name: str, references: Iterable[Sequence[str]]
) -> None:
    """Delete objects. Custom resources go first, while an operator can still finalize them."""
    others = (record for other, record in topology.own_addons.items() if other != name)
    shared = {_identity(reference) for record in others for reference in record["objects"]}
    custom, built_in = [], []
    for reference in references:
        api_version, kind = reference[:2]
        if kind in _KEPT_KINDS or _identity(reference) in shared:
            continue
        if "." in api_version and ".k8s.io/" not in api_version:
            custom.append(reference)
        else:
            built_in.append(reference)
    options = ("--ignore-not-found", f"--timeout={_DELETE_SECONDS * topology.patience}s")
    for batch in filter(None, (custom, built_in)):
        files = {f"{MANIFESTS}/objects.json": _as_json(batch)}
        result = _kubectl(topology, provider, "default", files, "delete", *options)
        lines = result.error.splitlines() or [""]  # a failure without a message is not harmless
        if result.code and not all(map(_HARMLESS.search, lines)):
            raise LabtoolError(
                f"the objects of add-on {name} could not be deleted",
                cause=result.error.strip()[-2000:],
                next_step=f"labtool verify {topology.name}, then retry",
            )


def _identity(reference: Sequence[str]) -> tuple[str, ...]:
    """Drop the API version from `(apiVersion, kind, namespace, name)`; an object has several."""
    return tuple(reference[1:])


def _as_json(references: Iterable[Sequence[str]]) -> bytes:
    """Return a stream of JSON objects, so that an unknown kind does not affect the others."""
    return "\n".join(
        json.dumps({"apiVersion": v, "kind": kind, "metadata": {"namespace": ns, "name": name}})
        for v, kind, ns, name in references
    ).encode()
