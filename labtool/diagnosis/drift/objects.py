"""Detects manual edits of the API objects that labtool manages, and reverts or merges them.

`labtool diff` and `labtool create` use this for objects such as the CoreDNS Deployment. Each is
compared with a baseline: the last applied manifests, stored in the lab's state directory. kubectl's
last-applied annotation cannot be the baseline, because the user's own `kubectl apply` replaces it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from labtool.errors import LabtoolError
from labtool.model.merge import ABSENT, Merge, by_name, documents
from labtool.paths import write_private
from labtool.process import ExecResult

Object = dict[str, Any]
# Runs a command with the given standard input on a control-plane node.
Run = Callable[[Sequence[str], bytes], ExecResult]

MANIFESTS = "/etc/kubernetes/addons"
_BASELINE = "applied.yaml"
# Prints all manifests as one YAML stream, with `---` before each file.
_READ_MANIFESTS = (
    rf"find {MANIFESTS} -type f -regex '.*\.\(ya?ml\|json\)' "
    """-exec awk 'FNR == 1 {print "---"} 1' {} +"""
)
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
# Fields that controllers or `kubectl rollout restart` write, and that therefore are not edits.
_GENERATED = re.compile(r"caBundle|jws-kubeconfig-.*|.*/restartedAt")
_WORKLOADS = frozenset({"Deployment", "DaemonSet"})
# Kinds with immutable fields that can be deleted without deleting user data.
_RECREATABLE = _WORKLOADS | {
    "ClusterRoleBinding",
    "RoleBinding",
    "Service",
    "StorageClass",
    "ConfigMap",
}


@dataclass(frozen=True, slots=True)
class Managed:
    """A managed object.

    Attributes:
        applied: its manifest, as last applied.
        live: the object in the API; empty if it was deleted.
        expected: the compared fields of `applied`, with the server's defaults.
        actual: the same fields of `live`.
    """

    applied: Object
    live: Object
    expected: Object
    actual: Object

    @property
    def edited(self) -> bool:
        """Whether the object exists and differs from its manifest."""
        return bool(self.live) and self.expected != self.actual


class Cluster:
    """The managed objects of a lab, accessed with kubectl on one control-plane node."""

    def __init__(self, run: Run, server: str, state: Path) -> None:
        self.replaced: list[str] = []
        self._run = run
        self._server = server
        self._baseline = state / _BASELINE

    def kubectl(self, *args: str, objects: Iterable[Object] = ()) -> ExecResult:
        """Run kubectl, with the objects on its standard input."""
        argv = ["kubectl", "--kubeconfig=/etc/kubernetes/super-admin.conf"]
        argv += [f"--server={self._server}", "--cache-dir=/run/labtool-kubectl", *args]
        return self._run(argv, _stream(objects))

    def record(self) -> None:
        """Make the node's manifests the baseline."""
        write_private(self._baseline, self._manifests().encode())

    def ensure_baseline(self) -> None:
        """Give a lab of labtool 0.1, which stored none, the baseline in kubectl's annotations.

        The node's manifests cannot serve, because the roles have already replaced them.

        Raises:
            LabtoolError: the objects could not be read.
        """
        if self._baseline.exists():
            return
        manifests = _parse(self._manifests())
        live = self._live(manifests)
        applied = manifests | {n: _last_applied(obj) or manifests[n] for n, obj in live.items()}
        text = yaml.safe_dump_all(applied.values(), sort_keys=False)
        write_private(self._baseline, text.encode())

    def snapshot(self) -> dict[str, Object]:
        """Return the existing objects of the node's manifests, without their status."""
        result = self.kubectl("get", "-R", "-f", MANIFESTS, "-ojson", "--ignore-not-found")
        return {name: _portable(obj) for name, obj in _parse_output(result.output).items()}

    def compare(self) -> dict[str, Managed]:
        """Compare every managed object with the baseline, or else with the node's manifests.

        Raises:
            LabtoolError: the objects could not be read.
        """
        recorded = self._baseline.exists()
        applied = _parse(self._baseline.read_text("utf-8") if recorded else self._manifests())
        live = self._live(applied)
        # A dry run adds defaults and normalizes values, so any remaining difference is an edit.
        dry_run = ("replace", "-f-", "-ojson", "--dry-run=server", "--validate=false")
        existing = [applied[name] for name in live]
        defaulted = _parse_output(self.kubectl(*dry_run, objects=existing).output)
        return {n: _managed(obj, live.get(n, {}), defaulted.get(n)) for n, obj in applied.items()}

    def revert(self, backups: str) -> dict[str, str]:
        """Undo all edits; return the backup path of each reverted object."""
        managed = self.compare()
        saved = {}
        edited = {name: obj for name, obj in managed.items() if obj.edited}
        for name, obj in edited.items():
            saved[name] = self._back_up(name, obj.live, backups)
            self._replace(name, _reverted(obj), obj.applied)
        # A running pod may never reread a ConfigMap that was reverted.
        for obj in managed.values():
            if any(_mounts(obj.live, other.live) for other in edited.values()):
                result = self.kubectl("rollout", "restart", "-f-", objects=[obj.applied])
                _require(result, f"restart {_name(obj.live)}")
        return saved

    def merge(self, backups: str, pending: str) -> tuple[dict[str, str], bool]:
        """Merge changed manifests into edited objects.

        Args:
            backups: the backup directory on the node.
            pending: a directory on the node that receives the manifests still to be applied.

        Returns:
            The backup path of each object with a conflict, and whether any manifest is pending.
        """
        managed = self.compare()
        saved = {}
        unedited = []
        for name, new in _parse(self._manifests()).items():
            current = managed.get(name)
            if current and current.live and new == current.applied:
                continue
            if not current or not current.edited:
                unedited.append(new)
                continue
            merge = Merge()
            merged = merge.values(current.applied, current.live, new)
            if merge.conflict:
                saved[name] = self._back_up(name, current.live, backups)
            self._replace(name, merged, new)
        self._write_pending(pending, unedited)
        return saved, bool(unedited)

    def _write_pending(self, directory: str, manifests: list[Object]) -> None:
        """Replace a directory's manifests. CRDs are separate, because they must exist first."""
        _require(self._run(["rm", "-rf", directory], b""), f"remove {directory}")
        crds = [obj for obj in manifests if obj["kind"] == "CustomResourceDefinition"]
        others = [obj for obj in manifests if obj not in crds]
        if crds:
            self._write(f"{directory}/crds.json", _stream(crds))
        if others:
            self._write(f"{directory}/objects.json", _stream(others))

    def _live(self, manifests: dict[str, Object]) -> dict[str, Object]:
        """Return those objects of the manifests that exist."""
        result = self.kubectl(
            "get", "-f-", "-ojson", "--ignore-not-found", objects=manifests.values()
        )
        if "no matches for kind" not in result.error:  # a deleted CRD takes its objects with it
            _require(result, "read the managed objects")
        listed = _parse_output(result.output)
        return {name: obj for name, obj in listed.items() if name in manifests}

    def _manifests(self) -> str:
        return _require(self._run(["sh", "-c", _READ_MANIFESTS], b""), f"read {MANIFESTS}")

    def _replace(self, name: str, target: Object, manifest: Object) -> None:
        """Write `target`, and mark `manifest` as applied. Recreate it if a field is immutable."""
        target = _portable(target)
        annotations = target["metadata"].get("annotations", {})
        applied = json.dumps(manifest, default=str)
        target["metadata"]["annotations"] = annotations | {_LAST_APPLIED: applied}
        replace = ("replace", "-f-", "--validate=false")
        result = self.kubectl(*replace, objects=[target])
        if result.code and " is invalid" in result.error and target["kind"] in _RECREATABLE:
            result = self.kubectl(*replace, "--force", "--save-config", objects=[manifest])
        _require(result, f"update {name}")
        self.replaced.append(name)

    def _back_up(self, name: str, live: Object, backups: str) -> str:
        path = f"{backups}/objects/{name}.yaml"
        self._write(path, yaml.safe_dump(_portable(live)).encode())
        return path

    def _write(self, path: str, content: bytes) -> None:
        script = 'umask 077; mkdir -p "${1%/*}" && cat > "$1"'
        _require(self._run(["sh", "-c", script, "sh", path], content), f"write {path}")


def changed_fields(expected: Any, actual: Any, path: str = "") -> Iterator[tuple[str, Any, Any]]:
    """Yield the path and both values of each field that differs."""
    if expected == actual:
        return
    old, new = _keyed_by_name(expected), _keyed_by_name(actual)
    if isinstance(old, dict) and isinstance(new, dict) and old != new:
        for key in old | new:
            yield from changed_fields(old.get(key, ABSENT), new.get(key, ABSENT), f"{path}.{key}")
    else:
        yield path.removeprefix("."), expected, actual


def _keyed_by_name(value: Any) -> Any:
    """Convert a list of named items to a mapping, and leave any other value as it is."""
    if not isinstance(value, list):
        return value
    return by_name(value) or value


def _managed(applied: Object, live: Object, defaulted: Object | None) -> Managed:
    expected, actual = (_compared(obj, applied) for obj in (defaulted or applied, live))
    # Controllers fill in Secrets. Without a dry run, additions are indistinguishable from defaults.
    if not defaulted or applied["kind"] == "Secret":
        actual = _restricted(actual, expected)
    return Managed(applied, live, expected, actual)


def _compared(obj: Object, applied: Object) -> Object:
    """Return the fields to compare, without status, generated fields and unmanaged metadata."""
    # A controller writes the rules of an aggregated ClusterRole.
    ignored = {"status", "rules"} if "aggregationRule" in applied else {"status"}
    managed_metadata = {
        k: v for k, v in applied["metadata"].items() if k in {"labels", "annotations"} and v
    }
    fields = {key: _without_generated(value) for key, value in obj.items() if key not in ignored}
    return fields | {"metadata": _restricted(obj.get("metadata", {}), managed_metadata)}


def _without_generated(value: Any) -> Any:
    if isinstance(value, list):
        return [_without_generated(item) for item in value]
    if not isinstance(value, dict):
        return value
    kept = {k: _without_generated(v) for k, v in value.items() if not _GENERATED.fullmatch(str(k))}
    return {k: v for k, v in kept.items() if v or k != "annotations"}


def _restricted(value: Any, shape: Any) -> Any:
    """Return the parts of a value that also exist in `shape`."""
    if isinstance(value, dict) and isinstance(shape, dict):
        return {key: _restricted(value[key], shape[key]) for key in shape if key in value}
    if isinstance(value, list) and isinstance(shape, list) and len(value) == len(shape):
        return [_restricted(*pair) for pair in zip(value, shape, strict=True)]
    return value


def _reverted(managed: Managed) -> Object:
    """Return the live object without the edits, keeping the fields that are not compared."""
    return dict(Merge().values(managed.actual, managed.live, managed.expected))


def _mounts(workload: Object, config: Object) -> bool:
    """Return whether `config` is a ConfigMap that the workload's pods mount."""
    if workload.get("kind") not in _WORKLOADS or config["kind"] != "ConfigMap":
        return False
    volumes = workload["spec"]["template"]["spec"].get("volumes", [])
    names = {volume["configMap"]["name"] for volume in volumes if "configMap" in volume}
    metadata = config["metadata"]
    return metadata["name"] in names and metadata["namespace"] == workload["metadata"]["namespace"]


def _portable(live: Object) -> Object:
    """Return a copy that `kubectl replace` accepts at any later time."""
    metadata = {k: v for k, v in live["metadata"].items() if k not in {"resourceVersion", "uid"}}
    return {k: v for k, v in live.items() if k != "status"} | {"metadata": metadata}


def _last_applied(live: Object) -> Object:
    """Return the manifest in kubectl's annotation, unless it is an export of the live object."""
    manifest = json.loads(live["metadata"].get("annotations", {}).get(_LAST_APPLIED, "{}"))
    if not manifest or "uid" in manifest["metadata"]:
        return {}
    return {**manifest, "metadata": {k: v for k, v in manifest["metadata"].items() if v}}


def _name(obj: Object) -> str:
    metadata = obj["metadata"]
    # A manifest may omit the default namespace.
    namespace = [] if metadata.get("namespace", "default") == "default" else [metadata["namespace"]]
    return "/".join([obj["kind"].lower(), *namespace, metadata["name"]])


def _index(objects: Iterable[Object]) -> dict[str, Object]:
    return {_name(item): item for obj in objects for item in obj.get("items", [obj])}


def _parse(text: str) -> dict[str, Object]:
    parsed = documents(text)
    if text.strip() and not parsed:
        raise LabtoolError(
            f"a file in {MANIFESTS} is not a valid manifest",
            next_step=f"find it with kubectl apply --dry-run=client -R -f {MANIFESTS}",
        )
    return _index(parsed)


def _parse_output(output: str) -> dict[str, Object]:
    """Parse the indented JSON documents that kubectl printed."""
    return _index(map(json.loads, re.findall(r"^\{$.*?^\}$", output, re.MULTILINE | re.DOTALL)))


def _stream(objects: Iterable[Object]) -> bytes:
    return "\n".join(json.dumps(obj, indent=1, default=str) for obj in objects).encode()


def _require(result: ExecResult, action: str) -> str:
    if result.code:
        raise LabtoolError(f"failed to {action}", cause=result.error.strip()[-2000:])
    return result.output
