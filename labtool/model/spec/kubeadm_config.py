"""Translates the kubeadm configuration of a real cluster into lab.yaml values.

Each document is applied like one of kind's patches, except for what belongs to the real cluster.
`Cluster` reads the documents and assigns them to nodes, and `_Applier` maps their fields. A setting
that names a file or an address is *external*: it counts as skipped until the user confirms it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path
from typing import Any, NamedTuple

from pydantic import ValidationError

from labtool.model.spec import (
    kind_config,
    kind_kubeadm,
    kubeadm_defaults,
    networks,
    removed,
    versions,
    yaml_file,
)
from labtool.model.spec import kubeadm_rules as rules
from labtool.model.spec.component_config import KUBELET_FLAGS
from labtool.model.spec.kind_kubeadm import JOIN, KINDS, as_list, as_mapping
from labtool.model.spec.kind_patches import Patch, from_document
from labtool.model.spec.kind_translation import NO_EQUIVALENT, OVERRIDDEN, Field, Translation
from labtool.model.spec.lab_spec import LabSpec, Network
from labtool.model.spec.settings import stringify
from labtool.model.spec.topology_name import ETCD_MAX, Counts, parse_topology
from labtool.model.spec.validation_errors import Positions, record_positions

# Where nodes and control-plane pods have the files that flags refer to.
_FILES = "/etc/kubernetes/files"
_CIDR_FLAGS = {"cluster-cidr": "pods", "service-cluster-ip-range": "services"}
_ALGORITHMS = {"RSA-2048": "rsa", "ECDSA-P256": "ecdsa"}
_EXTERNAL_MAX = 100
_SETTINGS_MAX_KIB = 64
# A directory such as /var/log/kubernetes or /data/logs.
_LOG_DIRECTORY = re.compile(r"(?!/etc/).{0,255}/logs?(/[\w/-]*+)?")
# An IPv6 address, or any word that could be an IPv4 address or a host name.
_HOST = re.compile(r"(?:[\da-f]{0,4}:){2,7}[\da-f]+|[\w.-]+")
# The parts of the real cluster's addresses that do not identify it.
_COMMON = re.compile(r"https?|\d+|kubernetes(\.default.*)?|localhost|(127|0)\..+")


class _External(NamedTuple):
    """A setting that refers to a file or an address, and so needs confirmation."""

    source: Field
    target: Field
    value: Any


class Cluster:
    """Translates one file. `given` has the lab.yaml values that the command line sets."""

    def __init__(
        self, result: Translation, file: Path, given: Mapping[str, Any], routes: Sequence[str]
    ) -> None:
        self.directory, self.given, self.routes = file.absolute().parent, given, routes
        topology = str(given.get("topology", LabSpec().topology)).lower()
        self.result = result
        # Taints depend on the topology, so it is among the values until `translate` ends.
        result.values |= {"proxy_mode": "iptables", "topology": topology}
        self.counts = Counts(1, etcd=1)
        with suppress(ValueError):  # validation reports it
            self.counts = parse_topology(topology)
        sizes = {"m": self.counts.masters, "w": self.counts.workers}
        self.nodes = [f"{role}{n + 1}" for role, size in sizes.items() for n in range(size)]
        self.external: dict[str, _External] = {}
        self.hosts: set[str] = set()  # the names and addresses of the real cluster
        self.networking: Any = None  # that section of the ClusterConfiguration

    def translate(
        self, documents: list[yaml_file.Document], confirm: Callable[[list[str]], bool]
    ) -> None:
        """Translate as much as possible, so that all errors are reported together."""
        result = self.result
        self._apply(list(self._read(documents)))
        kind_config.select_version(result, overridden=False)
        self._select_network()
        self._apply_external(confirm)
        self._drop_dependents()
        kind_kubeadm.share_common_flags(result, self.nodes)
        kind_kubeadm.keep_etcd_probe_port(result)
        del result.values["topology"]
        self._reject_removed_flags()
        result.report_unused()

    def _reject_removed_flags(self) -> None:
        """Reject the removed flags that the lab would skip, because they stop the real cluster."""
        requested = self.given.get("kubernetes", self.result.values.get("kubernetes"))
        release = versions.resolve(str(requested)) or versions.DEFAULT
        for source, name in self.result.skipped:
            section, _, flag = name.partition(" --")
            if problem := removed.flag_problem(section, flag, release):
                self.result.reject(source, problem)

    # Documents

    def _read(self, documents: list[yaml_file.Document], parent: Field = ()) -> Iterator[Patch]:
        """Yield the documents of the file, or those in the ConfigMap key `parent`."""
        for index, (root, values) in enumerate(documents):
            positions: Positions = {(): f"{root.start_mark.line + 1}:1"}
            for duplicate in record_positions(root, (), positions):
                self.result.warn(parent, f"{duplicate}; the last one applies")
            source = (*parent, f"#{index}")
            self._record_file_positions(parent, source, positions)
            yield from self._unwrap(source, values)

    def _record_file_positions(self, parent: Field, source: Field, positions: Positions) -> None:
        """Convert the positions in a document, which may be in a ConfigMap, to the file's."""
        in_file = self.result.positions
        if block := in_file.get((*parent, "|")):
            # A literal block keeps its lines, and kubectl indents it by two spaces.
            lines_above, key_column = map(int, block.split(":"))
            indent = key_column + 1
        elif parent:
            return  # the lines of any other string differ from those of the file
        else:
            lines_above, indent = 0, 0
        for path, position in positions.items():
            line, column = map(int, position.split(":"))
            in_file[*source, *path] = f"{lines_above + line}:{indent + column}"

    def _unwrap(self, source: Field, values: Any) -> Iterator[Patch]:
        match values:
            case {"kind": "List", "items": list(items)}:
                for index, item in enumerate(items):
                    yield from self._unwrap((*source, "items", str(index)), item)
            case {"kind": "ConfigMap", "data": dict(data)}:
                for key, text in data.items():
                    field = (*source, "data", str(key))
                    if any(kind in f"{key} {text}" for kind in KINDS):
                        documents = self.result.parse(field, str(text), "ConfigMap")
                        yield from self._read(documents, field)
                    elif key != kubeadm_defaults.KUBE_PROXY_KUBECONFIG:
                        self.result.skip(field, f"the ConfigMap key {key}", NO_EQUIVALENT)
            case _:
                yield from_document(source, values if isinstance(values, dict) else {})

    def _apply(self, patches: list[Patch]) -> None:
        """Apply each JoinConfiguration to one node. The last of a role gets all that remain."""
        if sum(len(str(p)) for p in patches if p.kind in KINDS) > _SETTINGS_MAX_KIB * 1024:
            self.result.reject((), f"the kubeadm settings are larger than {_SETTINGS_MAX_KIB} KiB")
            return
        for patch in patches:
            if patch.kind == "ClusterConfiguration":
                self.networking = patch.fields.get("networking", self.networking)
        roles = [_joining_role(patch) for patch in patches]
        for index, patch in enumerate(patches):
            document = f"a document of kind {patch.kind or '(none)'}"
            if patch.kind not in KINDS:
                self.result.skip(patch.source, document, NO_EQUIVALENT)
                continue
            nodes = self._readers(index, roles)
            if not nodes:
                reason = "ignored, because the topology has no such node"
                self.result.skip(patch.source, document, reason)
            for node in nodes:
                _Applier(self.result, patch, node, patch.source, self).apply()

    def _readers(self, index: int, roles: list[str]) -> list[str]:
        """Return the nodes that read one document, given the joining role of each document."""
        role = roles[index]
        if not role:
            return [kind_kubeadm.FIRST_NODE]
        joining = [node for node in self.nodes[1:] if node.startswith(role)]
        assigned = roles[:index].count(role)
        remaining = joining[assigned:]
        is_last = role not in roles[index + 1 :]
        return remaining if is_last else remaining[:1]

    # CIDRs

    def _select_network(self) -> None:
        """Derive the IP family from the CIDRs, and replace those that do not fit a lab."""
        network = self.result.values.setdefault("network", {})
        given = {name: network.pop(name) for name in ("pods", "services") if name in network}
        single_cidrs = [{name: cidr} for name, cidr in given.items()]
        problems = []
        # Keep as many as possible: both CIDRs, either one, or none.
        for cidrs in (given, *single_cidrs, {}):
            values, problem = self._network_with(cidrs)
            if not problem:
                network.update(values)
                break
            problems.append(problem)
        for name in sorted(given.keys() - network.keys()):
            source = self.result.sources["network", name]
            field = f"networking.{name.removesuffix('s')}Subnet"
            self.result.skip(source, field, f"{rules.REPLACED} ({problems[0]})")
        self._drop_node_masks(network)

    def _network_with(self, cidrs: dict[str, str]) -> tuple[dict[str, Any], str]:
        """Return the `network` values for these CIDRs, or the reason why a lab cannot use them."""
        families = networks.families(next(iter(cidrs.values()), "127.0.0.1"))
        for route in self.routes:
            if any(networks.overlap(cidr, route) for cidr in cidrs.values()):
                return {}, f"it overlaps the host route {route}"
        family = "dual" if len(families) > 1 else families[0]
        try:
            network = Network.model_validate(cidrs | {"family": family})
        except ValidationError as error:
            return {}, error.errors()[0]["msg"].removeprefix("Value error, ")
        return network.model_dump(exclude_unset=True), ""

    def _drop_node_masks(self, network: dict[str, Any]) -> None:
        """Remove the mask sizes that belong to a replaced pod CIDR, or conflict with the lab's."""
        flags = self.result.get("extra_args", "controller_manager") or {}
        masks = [flag for flag in flags if flag.startswith("node-cidr-mask-size")]
        for flag in masks:
            # With IPv6, labtool sets the flags for each family, which exclude the plain one.
            conflicts = network["family"] != "ipv4" and flag.endswith("size")
            if conflicts or "pods" not in network:
                del flags[flag]
                source = self.result.sources["extra_args", "controller_manager", flag]
                self.result.skip(source, f"controller_manager --{flag}", rules.REPLACED)

    # External settings

    def _apply_external(self, confirm: Callable[[list[str]], bool]) -> None:
        """Apply the settings that may point outside the lab, if the user confirms them."""
        blocked = self._blocked_settings()
        questions = self._questions(blocked)
        unconfirmed = set(questions)
        should_ask = questions and not self.result.errors
        if should_ask and confirm(list(questions.values())):
            unconfirmed.clear()
        for name, (source, target, value) in self.external.items():
            if name in blocked or name in unconfirmed:
                continue
            del self.result.skipped[source, name]
            file = self._file(name)
            self.result.set(source, target, self._mount(name, file) if file else value)

    def _questions(self, blocked: dict[str, str]) -> dict[str, str]:
        """Return the text to confirm for each setting. Record why any is blocked or is a link."""
        questions = {}
        for name, (source, _, value) in self.external.items():
            if name in blocked:
                self.result.skip(source, name, blocked[name])
                continue
            file = self._file(name)
            if file and file.is_symlink():
                link = f"{file.name} is a link to {str(file.resolve())!r}"
                questions[name] = f"{name}={value} ({link})"
                self.result.skip(source, name, f"requires --allow-external, because {link}")
            elif name != "apiserver --audit-policy-file":
                questions[name] = f"{name}={_text(value)}"
        return questions

    def _blocked_settings(self) -> dict[str, str]:
        """Return the reason for each blocked setting. The OIDC flags only work together."""
        reasons = {name: self._why_blocked(name) for name in self.external}
        blocked = {name: reason for name, reason in reasons.items() if reason}
        oidc = [name for name in self.external if "--oidc-" in name]
        blocked_oidc = [name for name in oidc if name in blocked]
        if not blocked_oidc:
            return blocked
        return dict.fromkeys(oidc, f"ignored without {blocked_oidc[0]}") | blocked

    def _file(self, name: str) -> Path | None:
        """Return where the user's copy is expected, if a flag's value is a file."""
        value = str(self.external[name].value)
        is_file = value.startswith("/") or name.endswith(("-file", "config"))
        return self.directory / value.rpartition("/")[2] if is_file else None

    def _why_blocked(self, name: str) -> str:
        """Return why a setting cannot be applied even with confirmation, or ""."""
        value = _text(self.external[name].value)
        content = value  # unless the value names a file
        if file := self._file(name):
            # One copy cannot stand for both /a/ca.crt and /b/ca.crt.
            real_paths = {str(s.value) for n, s in self.external.items() if self._file(n) == file}
            can_mount = name.startswith(("apiserver", "controller", "scheduler"))
            if not can_mount or len(real_paths) > 1:
                return rules.NO_FILES
            if not os.path.isfile(file):  # noqa: PTH113 - Path.is_file raises for a long name
                return f"ignored until you copy {file.name} to {self.directory}"
            try:
                content = yaml_file.read_text(file)
            except ValueError as error:
                return f"ignored ({file.name}: {error})"
            # A path outside a comment, as in `client-key: /etc/webhook/key.pem`.
            if re.search(r"(?m)^[^#\n]*[\s\"'/]/(etc|opt|run|srv|var)/", content):
                return f"ignored, because {file.name} refers to other files of the real nodes"
        mentioned = self.hosts.intersection(_HOST.findall(content.lower()))
        names_real_host = any(not _COMMON.fullmatch(host) for host in mentioned)
        has_password = re.search(r"//[^/]*@", value)
        return rules.REAL_CLUSTER if names_real_host or has_password else ""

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
        self.result.warnings[name] = f" {name} reads {file.resolve()}"
        return f"{_FILES}/{file.name}"

    def _drop_dependents(self) -> None:
        """Remove the authorizers and admission plugins whose configuration file is missing."""
        flags = self.result.get("extra_args", "apiserver") or {}
        for (flag, item), file_flag in rules.NEED_FILES.items():
            items = str(flags.get(flag)).split(",")
            if item not in items or file_flag in flags:
                continue
            source = self.result.sources["extra_args", "apiserver", flag]
            self.result.skip(source, f"{item} in --{flag}", f"ignored without --{file_flag}")
            del flags[flag]
            remaining = ",".join(other for other in items if other != item)
            if remaining:
                flags[flag] = remaining


def _joining_role(patch: Patch) -> str:
    """Return "m" or "w" for a JoinConfiguration, and "" for any other document."""
    if patch.kind != JOIN:
        return ""
    return "m" if "controlPlane" in patch.fields else "w"


def _text(value: Any) -> str:
    return ",".join(map(str, value)) if isinstance(value, list) else str(value)


@dataclass(frozen=True)
class _Applier(kind_kubeadm.Applier):
    """Applies one document for one node, without the settings of the real cluster."""

    cluster: Cluster

    def _is_default(self, name: str, value: Any) -> bool:
        """Return whether kubeadm has written a value by itself, and record it as used if so."""
        defaults = kubeadm_defaults.values(
            self.patch.kind, self.patch.fields, self.cluster.networking
        )
        if is_default := _text(stringify(value)) in defaults.get(name, ()):
            self.result.used.append(self.source)
        return is_default

    def _field(self, name: str, value: Any) -> None:
        if self._is_default(name, value):
            return
        if name == "etcd.external" and value:
            self._require_etcd_nodes(len(as_list(as_mapping(value).get("endpoints", []))))
        if self.patch.kind in kind_kubeadm.COMPONENT_CONFIGS:
            if name == "mode" and self.result.get("proxy_mode") == "none":
                self._ignore(name, "kube-proxy is disabled")
            elif value != "" or name == "resolvConf":
                super()._field(name, value)
            return
        # An empty list of taints removes the default taint.
        is_set = value not in ("", {}, []) or name.endswith("taints")
        if is_set and not self._skip(name, value):
            self._translate(name, value)

    def _translate(self, name: str, value: Any) -> None:
        if name == "kubernetesVersion":
            version = re.search(r"(?<!\d)\d+\.\d+(\.\d+)?", str(value))
            if "kubernetes" in self.cluster.given:
                self.result.note(self.source, f"--kubernetes replaces the file's {name}.")
            elif version:
                super()._field(name, f"v{version[0]}")
            else:
                self.result.skip(self.source, name, rules.REPLACED)
        elif name == "encryptionAlgorithm" and str(value) in _ALGORITHMS:
            self._set(("pki", "algorithm"), _ALGORITHMS[value])
        elif match := re.fullmatch(r"networking\.(pod|service)Subnet", name):
            self._cidr(f"{match[1]}s", value, name)
        elif (name, value) in (("skipPhases", ["addon/kube-proxy"]), ("proxy", {"disabled": True})):
            if self.cluster.given.get("cni") == "none":
                self._set(("proxy_mode",), "none")
            else:
                self._ignore(name, "kube-proxy runs without --cni none")
        elif name.endswith(".extraVolumes"):
            super()._field(name, list(self._log_volumes(name, value)))
        else:
            super()._field(name, value)

    def _skip(self, name: str, value: Any, target: Field = ()) -> bool:
        """Return whether a rule keeps a setting from being applied, and record it if so."""
        reason = rules.reason(name, _text(value))
        if name == "controlPlaneEndpoint":  # every highly available cluster has one
            self.result.note(self.source, f"The lab has its own {name}.")
        elif reason:
            self.result.skip(self.source, name, reason)
        if reason == rules.UNCONFIRMED and target:
            self._hold_for_confirmation(name, target, value)
        elif re.search(r"Endpoint|SANs|external|discovery|advertise|etcd-servers|node-ip", name):
            # These fields name the real cluster's hosts, which no other setting may refer to.
            without_keys = re.sub(r"'\w+':", "", str(value).lower())
            self.cluster.hosts.update(_HOST.findall(without_keys))
        return bool(reason)

    def _hold_for_confirmation(self, name: str, target: Field, value: Any) -> None:
        external = self.cluster.external
        if len(external) == _EXTERNAL_MAX:
            raise ValueError(f"more than {_EXTERNAL_MAX} settings refer to files or addresses")
        earlier = external.get(name)
        if earlier and earlier.source != self.source:
            self.result.skip(earlier.source, name, OVERRIDDEN)
        external[name] = _External(self.source, target, value)

    def _require_etcd_nodes(self, members: int) -> None:
        masters, workers, etcd = self.cluster.counts
        if not etcd and self.cluster.given.get("provider") != "ssh":
            name = f"{masters}-master" + (f"-{workers}-worker" if workers else "")
            odd_members = members if members % 2 else members + 1
            name += f"-{min(odd_members, ETCD_MAX)}-etcd"
            problem = "etcd.external: a lab never contacts the real etcd, so it needs etcd nodes"
            remedy = f"--set=topology={name}" if "topology" in self.cluster.given else name
            self.result.reject(self.source, f"{problem}; use the topology {name}", remedy)

    def _cidr(self, name: str, value: Any, field: str = "") -> None:
        """Set a CIDR without its host bits, which kubeadm ignores. A flag overrides a `field`."""
        cidrs = (str(ip_network(part, strict=False)) for part in networks.parts(str(value)))
        text = ",".join(cidrs)
        earlier = self.result.get("network", name)
        if field and earlier not in (None, text):
            self.result.skip(self.source, field, OVERRIDDEN)
        else:
            self._set(("network", name), text)

    def _log_volumes(self, name: str, volumes: Any) -> Iterator[dict[str, Any]]:
        """Yield the writable directories for logs. Other volumes would be empty in a lab."""
        for volume in map(as_mapping, as_list(volumes)):
            is_log = _LOG_DIRECTORY.fullmatch(str(volume.get("mountPath")))
            if is_log and not volume.get("readOnly") and "File" not in str(volume.get("pathType")):
                yield volume | {"pathType": "DirectoryOrCreate"}
            else:
                self.result.skip(self.source, f"{name} {volume.get('name')}", rules.NO_FILES)

    def _flag(self, component: str, flag: str, value: Any) -> None:
        target = ("extra_args", component, flag)
        if value and flag in _CIDR_FLAGS:
            self._cidr(_CIDR_FLAGS[flag], value)
        elif value and self._skip(f"{component} --{flag}", value, target):
            return
        elif value and component == "kubelet" and flag in KUBELET_FLAGS.values():
            self._set(target, value)  # labtool requires these to be the same on all nodes
        else:
            super()._flag(component, flag, value)

    def _setting(self, config: str, name: str, value: Any) -> None:
        # kubeadm prints unset fields as empty strings, and one duration as a number.
        is_unset = (value == "" and "." in name) or self._is_default(name, value)
        if is_unset or self._skip(name, value, (config, name)):
            return
        if name in kind_kubeadm.CONFIG_FIELDS[config]:
            is_number = name == "logging.flushFrequency" and str(value).isdecimal()
            self._set((config, name), f"{value}ns" if is_number else value)

    def _unsupported(self, name: str, value: Any) -> None:
        """Leave the field unused, so that it is reported instead of rejected."""
