"""Copies the control plane's manifests, and the files that they read, but no credential."""

from __future__ import annotations

import base64
import re
import secrets
from collections.abc import Iterator

import yaml

from labtool.diagnosis.facts.manifests import arguments, manifest_flags, mappings, read_manifest
from labtool.diagnosis.facts.model import API, ETCD
from labtool.diagnosis.facts.parsing import InvalidFileError, mapping
from labtool.diagnosis.facts.setup import MANIFESTS, manifest_path, on_node
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.flags import flag_occurrences
from labtool.model.pki.cert_specs import PKI
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.node import API_PORT
from labtool.rehearsal.copy import images, substitutes
from labtool.rehearsal.copy.node_files import Changes, NodePair
from labtool.rehearsal.copy.translation import Translation

COMPONENTS = tuple(dict.fromkeys((ETCD, *CONTROL_PLANE)))
_ETCD_DATA = "/var/lib/etcd"
# The copy's own file for each flag that kubeadm does not set, by the flag and the kind of file.
_REPLACEMENTS = (
    (r"cluster-signing-.*", "key", "ca.key"),
    (r"cluster-signing-.*|kubelet-certificate-authority|.*client-ca-file", "certificate", "ca.crt"),
    (r"service-account-.*", "key", "sa.key"),
    (r".*", "public key", "sa.pub"),
    (r"tls-.*", "certificate", "apiserver.crt"),
    (r".*", "key", "apiserver.key"),
)


def new_encryption_key() -> str:
    """Return the key that all API servers of a copy use in place of the original's."""
    return base64.b64encode(secrets.token_bytes(32)).decode()


def add(pair: NodePair, changes: Changes, encryption_key: str) -> None:
    """Add the manifests of a control-plane node. Other static pods are only listed."""
    copied = []
    for component in COMPONENTS:
        path = manifest_path(component)
        if not (pair.built.manifest(component) and pair.original.manifest(component)):
            continue
        copied.append(path)
        pod = _adapted(pair, component)
        files = _Inputs(pair, component, pod, changes, encryption_key)
        if files.add() or pod != mapping(pair.built.manifest(component)):
            changes.files[path] = yaml.safe_dump(pod, width=1000)
            changes.static_pods.add(component)
            changes.commands += _volume_commands(pod)
            changes.commands += _data_commands(pod) if component == ETCD else []
            name = pod["spec"]["containers"][0]["image"]
            changes.commands.append(images.alias(pair.topology.versions, component, name))
    # `kubeadm upgrade` will use these files, even if no manifest does now.
    for path, file in pair.original.stored_paths.items():
        if file["kind"] == "configuration":
            changes.files.setdefault(
                path, _configuration(pair, changes, path, file["text"], encryption_key)
            )
        elif file["kind"] == "directory":
            changes.commands.append(["mkdir", "-p", "--", path])
    for path in pair.original.files:
        if path.startswith(f"{MANIFESTS}/") and path not in copied:
            changes.differences.append(f"the static pod {path} is not copied")


def _adapted(pair: NodePair, component: str) -> Json:
    """Return the original's pod without what cannot work in the copy."""
    text = pair.translate(pair.original.manifest(component))
    if component == API:  # the lab's load balancer and clients use the default port
        text = Translation({manifest_flags(text).get("secure-port", ""): str(API_PORT)})(text)
    if component == ETCD:  # kubeadm lists the members in any order, which needs no restart
        theirs, own = map(_initial_cluster, (text, pair.built.manifest(ETCD)))
        if own and {*theirs.split(",")} == {*own.split(",")}:
            text = text.replace(f"={theirs}", f"={own}")
    try:
        pod: Json = pair.translate.data(read_manifest(manifest_path(component), text).pod)
        container = pod["spec"]["containers"][0]
        container["image"] = images.without_digest(container["image"])
    except (InvalidFileError, LookupError, TypeError) as error:
        raise LabtoolError(
            f"cannot copy {manifest_path(component)} of {pair.node.name}: it is invalid",
            cause=str(error),
            next_step="repair the original first; labtool status finds the cause",
        ) from error
    pod["spec"]["containers"] = [container]
    pod["spec"].pop("initContainers", None)
    if container.get("imagePullPolicy") == "Always":
        container["imagePullPolicy"] = "IfNotPresent"
    return pod


def _initial_cluster(manifest: str) -> str:
    return manifest_flags(manifest).get("initial-cluster", "")


def _host_paths(pod: Json) -> list[Json]:
    return [v["hostPath"] for v in mappings(pod["spec"], "volumes") if v.get("hostPath")]


def _volume_commands(pod: Json) -> Iterator[list[str]]:
    """Create the files and directories that must exist before the pod can start."""
    for volume in _host_paths(pod):
        if str(volume.get("type")).startswith("File"):
            script = 'test -e "$1" || install -D -m 600 /dev/null "$1"'
            yield ["sh", "-ec", script, "sh", volume["path"]]
        elif volume.get("type") == "Directory":
            yield ["mkdir", "-p", "--", volume["path"]]


def _data_commands(pod: Json) -> Iterator[list[str]]:
    """Move the member's data to where the original keeps it."""
    flags = dict(flag_occurrences(arguments(pod["spec"]["containers"][0])))
    move = 'install -d -m 700 "$2" && mv "$1"/* "$2"'
    if wal := on_node(pod, flags.get("wal-dir", "none")):
        yield ["sh", "-ec", f'{move} && rmdir "$1"', "sh", f"{_ETCD_DATA}/member/wal", wal]
    if (data := on_node(pod, flags.get("data-dir", "none"))) not in {"", _ETCD_DATA}:
        yield ["sh", "-ec", f'{move} && rmdir "$1"', "sh", f"{_ETCD_DATA}/member", f"{data}/member"]


class _Inputs:
    """Provides the files that one component reads."""

    def __init__(
        self, pair: NodePair, component: str, pod: Json, changes: Changes, key: str
    ) -> None:
        self._pair, self._component, self._pod = pair, component, pod
        self._changes, self._encryption_key = changes, key
        self._built_flags = manifest_flags(pair.built.manifest(component))

    def add(self) -> bool:
        """Add each file that the copy lacks. Return whether there is any."""
        built = self._pair.built.inputs.get(self._component, {})
        inputs = self._pair.original.inputs.get(self._component, {})
        targets = {path: on_node(self._pod, path) for path in inputs}
        missing = {
            path: target for path, target in targets.items() if target and target not in built
        }
        for path, target in missing.items():
            self._add_file(path, target, inputs[path]["kind"], inputs[path]["text"])
        return bool(missing)

    def _add_file(self, path: str, target: str, kind: str, text: str) -> None:
        changes = self._changes
        if kind == "configuration":
            changes.files[target] = _configuration(
                self._pair, changes, target, text, self._encryption_key
            )
        elif source := self._own_file(path, kind):
            changes.copy_file(source, target)
        elif kind == "kubeconfig":
            changes.files[target] = _kubeconfig(text)
            changes.differences.append(
                f"{target} has no credentials, and the copy cannot reach {text}"
            )
        else:
            changes.files[target] = text
            changes.differences += (
                [] if text else [f"{target} is empty, as it may hold credentials"]
            )

    def _own_file(self, path: str, kind: str) -> str:
        """Return the copy's key, certificate or kubeconfig for the same purpose, if it has one."""
        words = arguments(self._pod["spec"]["containers"][0])
        flags = [flag for flag, value in flag_occurrences(words) if path in re.split("[,:]", value)]
        if same := [self._built_flags[flag] for flag in flags if flag in self._built_flags]:
            return same[0]
        for pattern, replaced_kind, name in _REPLACEMENTS:
            if kind == replaced_kind and any(re.fullmatch(pattern, f) for f in flags or [""]):
                return f"{PKI}/{name}"
        return ""


def _configuration(pair: NodePair, changes: Changes, path: str, text: str, key: str) -> str:
    text, difference = substitutes.configuration(pair.translate(text), key)
    changes.differences += [f"{path} {difference}"] if difference else []
    return text


def _kubeconfig(server: str) -> str:
    return yaml.safe_dump({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "copy", "cluster": {"server": server}}],
        "users": [{"name": "copy", "user": {}}],
        "contexts": [{"name": "copy", "context": {"cluster": "copy", "user": "copy"}}],
        "current-context": "copy",
    })  # fmt: skip
