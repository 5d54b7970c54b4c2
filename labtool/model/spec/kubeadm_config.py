"""Translates the kubeadm configuration of a real cluster into lab.yaml values.

Each document is applied like one of kind's patches, except for what belongs to the real cluster.
Every setting that is not applied is listed by name only, because its value may be a token.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from labtool.model.spec import kind_config, kind_kubeadm, networks, removed, versions, yaml_file
from labtool.model.spec import kubeadm_rules as rules
from labtool.model.spec.component_config import KUBELET_FLAGS, leaves
from labtool.model.spec.component_fields import KUBE_PROXY, KUBELET
from labtool.model.spec.kind_kubeadm import JOIN, KINDS, as_list, as_mapping
from labtool.model.spec.kind_patches import Patch
from labtool.model.spec.kind_translation import Field, Translation
from labtool.model.spec.lab_spec import LabSpec, Network
from labtool.model.spec.topology_name import ETCD_MAX, Counts, parse_topology
from labtool.model.spec.validation_errors import Positions, position_of, record_positions

# Where nodes and control-plane pods have the files that flags refer to.
_FILES = "/etc/kubernetes/files"
_CIDR_FLAGS = {"cluster-cidr": "pods", "service-cluster-ip-range": "services"}
_ALGORITHMS = {"RSA-2048": "rsa", "ECDSA-P256": "ecdsa"}
_HOST = re.compile(r"(?:[\da-f]*:){2,}[\da-f]+|[\w.-]+")
# The parts of the real cluster's addresses that do not identify it.
_COMMON = re.compile(r"https?|\d+|kubernetes(\.default.*)?|localhost|(127|0)\..+")


class Cluster:
    """Translates one file. `given` has the lab.yaml values that the command line sets."""

    def __init__(self, file: Path, given: Mapping[str, Any], routes: Sequence[str]) -> None:
        self.directory, self.given, self.routes = file.absolute().parent, given, routes
        topology = str(given.get("topology", LabSpec().topology)).lower()
        self.result = Translation({}, {"proxy_mode": "iptables", "topology": topology})
        self.counts = Counts(1, etcd=1)
        with suppress(ValueError):  # validation reports it
            self.counts = parse_topology(topology)
        sizes = {"m": self.counts.masters, "w": self.counts.workers}
        self.nodes = [f"{role}{n + 1}" for role, size in sizes.items() for n in range(size)]
        self.skipped: dict[str, str] = {}  # the reason for each setting that is not applied
        self.external: dict[str, tuple[Field, str]] = {}  # the settings that need confirmation
        self.hosts: set[str] = set()  # the names and addresses of the real cluster

    def translate(
        self, documents: list[yaml_file.Document], confirm: Callable[[list[str]], bool]
    ) -> Translation:
        """Translate as much as possible, so that all errors are reported together."""
        result = self.result
        for root, values in documents:
            positions: Positions = {}
            duplicates = record_positions(root, (), positions) if isinstance(values, dict) else []
            result.warnings += [f"{duplicate}; the last one applies" for duplicate in duplicates]
            self._read(values, positions)
        kind_config.select_version(result, overridden=False)
        self._select_network()
        self._apply_external(confirm)
        self._drop_dependents()
        kind_kubeadm.share_common_flags(result, self.nodes)
        kind_kubeadm.keep_etcd_probe_port(result)
        del result.values["topology"]
        release = versions.resolve(str((result.values | {**self.given}).get("kubernetes")))
        by_reason: dict[str, list[str]] = {}
        for name, reason in self.skipped.items():
            section, _, flag = name.partition(" --")
            version = removed.since(section, flag, release or versions.DEFAULT)
            by_reason.setdefault(f"removed in {version}" if version else reason, []).append(name)
        result.warnings += [f" {reason}: {', '.join(names)}" for reason, names in by_reason.items()]
        return result

    def _read(self, values: Any, positions: Positions) -> None:
        """Apply a document to the nodes that would read it."""
        match values:
            case {"kind": "List", "items": list(items)}:
                for item in items:
                    self._read(item, {})
            case {"kind": "ConfigMap", "data": dict(data)}:
                for key, text in data.items():
                    try:
                        self._read(yaml_file.parse(str(text))[1], {})
                    except ValueError as error:
                        self.result.reject(("data", str(key)), str(error))
            case {"kind": str(kind), **fields} if kind in KINDS:
                role = "m" if "controlPlane" in fields else "w"
                nodes = [n for n in self.nodes[1:] if n[0] == role] if kind == JOIN else ["m1"]
                if not nodes:
                    self.skipped[kind] = "ignored, because the topology has no such node"
                for node in nodes:
                    patch = Patch((kind,), kind, as_mapping(fields) | {"apiVersion": None})
                    _Applier(self.result, patch, node, self, positions).apply()
            case _:
                other = values.get("kind") if isinstance(values, dict) else None
                self.skipped[f"a document of kind {other or '(none)'}"] = rules.NO_EQUIVALENT

    def _select_network(self) -> None:
        """Derive the IP family from the CIDRs, and replace those that do not fit a lab."""
        cidrs, problem = self.result.values.setdefault("network", {}), ""
        given = {name: cidrs.pop(name) for name in ("pods", "services") if name in cidrs}
        for kept in (given, *({name: cidr} for name, cidr in given.items()), {}):
            family, *second = networks.families(next(iter(kept.values()), "127.0.0.1"))
            if taken := [r for r in self.routes for c in kept.values() if networks.overlap(c, r)]:
                problem = problem or f"it overlaps the host route {taken[0]}"
                continue
            values = kept | {"family": "dual" if second else family}
            try:
                cidrs |= Network.model_validate(values).model_dump(exclude_unset=True)
                break
            except ValidationError as error:
                problem = problem or error.errors()[0]["msg"].removeprefix("Value error, ")
        for name in sorted(given.keys() - cidrs.keys()):
            self.skipped[f"networking.{name[:-1]}Subnet"] = f"{rules.REPLACED} ({problem})"
        flags = self.result.get("extra_args", "controller_manager") or {}
        for flag in [flag for flag in flags if flag.startswith("node-cidr-mask-size")]:
            # With IPv6, labtool sets the flags for each family, which exclude the plain one.
            if "pods" not in cidrs or (cidrs["family"] != "ipv4" and flag.endswith("size")):
                del flags[flag]
                self.skipped[f"controller_manager --{flag}"] = rules.REPLACED

    def _apply_external(self, confirm: Callable[[list[str]], bool]) -> None:
        """Apply the settings that may point outside the lab, if the user confirms them."""
        blocked = {n: why for n, (_, v) in self.external.items() if (why := self._block(n, v))}
        if reason := next((f"ignored without {n}" for n in blocked if "--oidc-" in n), ""):
            blocked = {n: reason for n in self.external if "--oidc-" in n} | blocked
        self.skipped |= blocked
        usable = {name: setting for name, setting in self.external.items() if name not in blocked}
        asked = {n: f"{n}={value}" for n, (_, value) in usable.items() if "audit-policy" not in n}
        for name, (_, value) in usable.items():
            file = self._file(name, value)
            if file and file.is_symlink():
                link = f"{file.name} is a link to {str(file.resolve())!r}"
                asked[name] = f"{name}={value} ({link})"
                self.skipped[name] = f"not applied without --allow-external, because {link}"
        confirmed = asked and not self.result.errors and confirm(list(asked.values()))
        for name, (target, value) in usable.items():
            if confirmed or name not in asked:
                del self.skipped[name]
                file = self._file(name, value)
                self.result.set((), target, self._mount(name, file) if file else value)

    def _file(self, name: str, value: str) -> Path | None:
        """Return where the user's copy is expected, if a flag's value is a file."""
        is_file = value.startswith("/") or name.endswith(("-file", "config"))
        return self.directory / value.rpartition("/")[2] if is_file else None

    def _block(self, name: str, value: str) -> str:
        """Return why a setting cannot be applied even with confirmation, or ""."""
        text = value
        if file := self._file(name, value):
            namesakes = {v for n, (_, v) in self.external.items() if self._file(n, v) == file}
            if not name.startswith(("apiserver", "controller", "scheduler")) or len(namesakes) > 1:
                return rules.NO_FILES
            try:
                text = yaml_file.read_text(file)
            except ValueError:
                return f"ignored until you copy {file.name} to {self.directory}"
            if re.search(r"(?m)^[^#\n]*[\s\"'/]/(etc|opt|run|srv|var)/", text):
                return f"ignored, because {file.name} refers to other files of the real nodes"
        real = [h for h in self.hosts & {*_HOST.findall(text.lower())} if not _COMMON.fullmatch(h)]
        return rules.REAL_CLUSTER if real or re.search(r"//[^/]*@", value) else ""

    def _mount(self, name: str, file: Path) -> str:
        """Mount the user's copy of a flag's file, and return its path in the lab."""
        component = name.partition(" ")[0]
        mount = {"host_path": str(file), "node_path": f"{_FILES}/{file.name}", "read_only": True}
        volume = {"name": "lab-files", "host_path": _FILES, "mount_path": _FILES, "read_only": True}
        for target, item in ((("mounts",), mount), (("extra_volumes", component), volume)):
            if item not in (self.result.get(*target) or ()):
                self.result.append((), target, item)
        if "mounts" in self.given:
            self.result.reject((), f"{name} needs a mount of {file}; omit --set mounts")
        self.result.warnings.append(f" {name} reads {file.resolve()}")
        return f"{_FILES}/{file.name}"

    def _drop_dependents(self) -> None:
        """Remove the authorizers and admission plugins whose configuration file is missing."""
        flags = self.result.get("extra_args", "apiserver") or {}
        for (flag, item), file_flag in rules.NEED_FILES.items():
            if item in (items := str(flags.get(flag)).split(",")) and file_flag not in flags:
                self.skipped[f"{item} in --{flag}"] = f"ignored without --{file_flag}"
                del flags[flag]
                flags |= {flag: rest} if (rest := ",".join(i for i in items if i != item)) else {}


@dataclass(frozen=True)
class _Applier(kind_kubeadm.Applier):
    """Applies one document for one node, without the settings of the real cluster."""

    cluster: Cluster
    positions: Positions

    def _field(self, name: str, value: Any) -> None:
        self.result.positions[self.patch.source] = position_of((*name.split("."),), self.positions)
        if self._is_default(name, value) or (value == [] and not name.endswith("taints")):
            return
        if name == "etcd.external":
            self._require_etcd_nodes(len(as_list(as_mapping(value).get("endpoints", []))))
        if self.patch.kind in kind_kubeadm.COMPONENT_CONFIGS or not self._skip(name, value):
            self._translate(name, value)

    def _translate(self, name: str, value: Any) -> None:
        if name == "kubernetesVersion":
            version = re.search(r"\d+\.\d+(\.\d+)?", str(value))
            if version and "kubernetes" not in self.cluster.given:
                super()._field(name, f"v{version[0]}")
            else:
                self.cluster.skipped[name] = rules.REPLACED
        elif name == "encryptionAlgorithm" and str(value) in _ALGORITHMS:
            self._set(("pki", "algorithm"), _ALGORITHMS[value])
        elif match := re.fullmatch(r"networking\.(pod|service)Subnet", name):
            self._cidr(f"{match[1]}s", self.result.get("network", f"{match[1]}s") or value)
        elif (name, value) in (("skipPhases", ["addon/kube-proxy"]), ("proxy", {"disabled": True})):
            if self.cluster.given.get("cni") == "none":
                self._set(("proxy_mode",), "none")
            else:
                self.cluster.skipped[name] = "ignored without --cni none, so kube-proxy runs"
        elif name.endswith(".extraVolumes"):
            super()._field(name, list(self._log_volumes(name, value)))
        else:
            super()._field(name, value)

    def _skip(self, name: str, value: Any, target: Field = ()) -> bool:
        """Return whether a rule keeps a setting from being applied, and record it if so."""
        if reason := rules.reason(name, value):
            self.cluster.skipped[name] = reason
        if reason == rules.UNCONFIRMED and target:
            self.cluster.external[name] = target, str(value)
        elif re.search(r"Endpoint|SANs|external|discovery|advertise|etcd-servers|node-ip", name):
            self.cluster.hosts.update(_HOST.findall(re.sub(r"'\w+':", "", str(value).lower())))
        return bool(reason)

    def _require_etcd_nodes(self, members: int) -> None:
        masters, workers, etcd = self.cluster.counts
        if not etcd and self.cluster.given.get("provider") != "ssh":
            name = f"{masters}-master" + (f"-{workers}-worker" if workers else "")
            raise ValueError(
                "a lab never contacts the real etcd, so it needs its own etcd nodes; "
                f"use the topology {name}-{min(members | 1, ETCD_MAX)}-etcd"
            )

    def _cidr(self, name: str, value: Any) -> None:
        """Set a CIDR without its host bits, which kubeadm ignores."""
        cidrs = (str(ip_network(part, strict=False)) for part in networks.parts(str(value)))
        self._set(("network", name), ",".join(cidrs))

    def _log_volumes(self, name: str, volumes: Any) -> Iterator[dict[str, Any]]:
        """Yield the writable directories for logs. Other volumes would be empty in a lab."""
        for volume in map(as_mapping, as_list(volumes)):
            is_log = re.fullmatch(r"(?!/etc/).*/logs?(/[\w/-]*)?", str(volume.get("mountPath")))
            if is_log and not volume.get("readOnly") and "File" not in str(volume.get("pathType")):
                yield volume | {"pathType": "DirectoryOrCreate"}
            else:
                self.cluster.skipped[f"{name} {volume.get('name')}"] = rules.NO_FILES

    def _flags(self, value: Any, component: str) -> Iterator[tuple[str, Any]]:
        for flag, text in super()._flags(value, component):
            name, target = f"{component} --{flag}", ("extra_args", component, flag)
            if text == "":
                self._ignore(name, "it is empty")
            elif flag in _CIDR_FLAGS:
                self._cidr(_CIDR_FLAGS[flag], text)
            elif self._skip(name, text, target):
                continue
            elif component == "kubelet" and flag in KUBELET_FLAGS.values():
                self._set(target, text)  # labtool requires these to be the same on all nodes
            else:
                yield flag, text

    def _component_config(self, config: str, name: str, value: Any) -> None:
        if name == "featureGates" or (name == "mode" and self.result.get("proxy_mode") != "none"):
            super()._component_config(config, name, value)
            return
        fields = KUBELET if config == "kubelet_config" else KUBE_PROXY
        for leaf, item in leaves({name: value}, fields):
            target = (config, *leaf.split("."))
            if item in ("", {}, []) or self._skip(leaf, item, target):
                continue
            if leaf not in fields:
                self._unsupported(leaf, item)
            else:  # kubeadm prints one duration as a number
                is_number = leaf == "logging.flushFrequency" and str(item).isdecimal()
                self._set(target, f"{item}ns" if is_number else item)

    def _unsupported(self, name: str, value: Any) -> None:  # noqa: ARG002 - it may be a token
        self.cluster.skipped[name] = rules.NO_EQUIVALENT

    def _ignore(self, name: str, reason: str) -> None:
        self.cluster.skipped[name] = f"ignored ({reason})"
