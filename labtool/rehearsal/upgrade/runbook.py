"""Writes the commands with which the user upgrades the original, and can go back."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from shlex import join, quote

from labtool.console import escaped, summarize
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.setup import SYSTEM, manifest_path, on_node
from labtool.diagnosis.render.shell import script
from labtool.diagnosis.root_cause import model
from labtool.errors import LabtoolError
from labtool.model.pki.cert_specs import PKI
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import is_from_kubespray
from labtool.rehearsal.copy.layout import external_etcd
from labtool.rehearsal.copy.record import Record
from labtool.rehearsal.upgrade import procedure
from labtool.rehearsal.upgrade.procedure import KUBECTL, Step
from labtool.rehearsal.upgrade.report import Report

_DRAIN_SECONDS = 600
_KUBELET_FILES = ("/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubeadm-flags.env")


def write(record: Record, report: Report, patches: Mapping[str, str]) -> str:
    """Return the runbook in Markdown. `patches` has the directory of each node's patches.

    Raises:
        LabtoolError: a name on a host cannot be part of a command.
    """
    return (
        "\n\n".join(_Runbook(record, report.prediction.current, patches).paragraphs(report)) + "\n"
    )


class _Runbook:
    def __init__(self, record: Record, current: str, patches: Mapping[str, str]) -> None:
        self._cluster, self._logins, self._current = record.original, record.logins, current
        self._patches = patches
        self._topology, read = record.original.topology, record.original.setup.nodes
        self._nodes = [node for node in self._topology.cluster_nodes if node.name in read]
        name = f"labtool-upgrade-{record.original.observed_at:%Y%m%d-%H%M%S}"
        self._backup, self._local_snapshot = f"/root/{name}", f"{name}.db"

    def paragraphs(self, report: Report) -> Iterator[str]:
        topology, versions = self._topology, [outcome.version for outcome in report.outcomes]
        yield f"# Upgrade {escaped(topology.name)} from {self._current} to {versions[-1]}"
        yield (
            f"This upgrade was rehearsed on a copy of the cluster as it was at "
            f"{self._cluster.observed_at:%Y-%m-%d %H:%M} UTC. Paste each block into bash or zsh on "
            "your computer, in order. Continue only if it prints `OK`. A block can be pasted again."
        )
        if gaps := [*report.not_rehearsed, *report.prediction.not_observed]:
            yield f"The rehearsal did not cover:\n\n{_list(gaps)}"
        if report.corrections:
            yield "## Make your corrections\n\nThe rehearsal passed with these changes to the copy:"
            yield _list(report.corrections)
        yield "## Check the cluster\n\nThis block must find no blocker."
        check = f"labtool upgrade-check {topology.selector} --to {versions[-1]}"
        yield _block(f"{{ {check} || test $? = 4; }} && echo OK")
        if is_from_kubespray(topology):
            yield (
                "## Upgrade\n\nKubespray manages this cluster, and its next run would undo a "
                "manual upgrade. Use its playbook `upgrade-cluster.yml`, which runs `kubeadm "
                "upgrade` too."
            )
            return
        yield "## Back up"
        yield from self._back_up(versions)
        unsupported: set[str] = set()
        for version in versions:
            for finding in report.prediction.findings:
                if (finding.id, finding.step) == ("upgrade-system-verification", version):
                    unsupported.update(finding.nodes)
            yield from self._upgrade(version, sorted(unsupported))
        yield "## The way back"
        yield from self._way_back()
        if not topology.is_lab:
            yield "## Clean up"
            yield from self._clean_up()

    def _upgrade(self, version: str, unsupported: Sequence[str]) -> Iterator[str]:
        topology = self._topology
        yield f"## Upgrade to {version}"
        yield "A drain deletes the `emptyDir` volumes of the pods that it evicts."
        yield from self._prerequisites(version)
        if unsupported:
            yield (
                f"kubeadm does not support the kernel or cgroups of {summarize(unsupported)}. "
                f"These commands pass `{procedure.IGNORE_SYSTEM}` there. It is safer to update "
                "those hosts first."
            )
        stages = procedure.stages(
            self._cluster, version, self._patches, _DRAIN_SECONDS, unsupported
        )
        for stage in stages:
            yield f"### {stage.title}"
            yield self._paste(stage.steps)
        if missing := [n.name for n in topology.cluster_nodes if n not in self._nodes]:
            yield f"The inventory lacks {summarize(missing)}. Upgrade those nodes in the same way."
        yield "### Check the result\n\nThe evicted pods can need a minute to become ready."
        yield _block(f"labtool status {topology.selector} && echo OK")

    def _prerequisites(self, version: str) -> Iterator[str]:
        hosts = {node.name: self._cluster.setup.nodes[node.name].host for node in self._nodes}
        names = [n for n, host in hosts.items() if host["packages"] and not host["repositories"]]
        if names and not self._topology.is_lab:  # the backup's block gives a lab its packages
            yield f"First make the package repository of {summarize(names)} offer {version}."
        if names := [node.name for node in self._topology.cri_o_nodes]:
            yield f"Also upgrade CRI-O to the same minor version on {summarize(names)}."

    def _paste(self, steps: Iterable[Step], *then: str, condition: str = "") -> str:
        rendered = [model.Step(step.node, step.script) for step in steps]
        for step in rendered:
            if not " ".join(step.commands).isprintable():
                raise LabtoolError(
                    f"cannot write a runbook: a path on {step.node} has control characters"
                )
        text = script.render(self._topology, self._logins, rendered, *then, "echo OK")
        return _block(f"{condition} &&\n{text}" if condition else text)

    def _back_up(self, versions: Sequence[str]) -> Iterator[str]:
        topology, snapshot_file = self._topology, self._local_snapshot
        if topology.is_lab:
            commands = [f"labtool save {topology.name} before-upgrade"]
            commands += [f"labtool packages add {topology.name} {version}" for version in versions]
            yield _block(" && ".join([*commands, "echo OK"]))
            return
        yield (
            f"This stores each node's configuration and keys in `{self._backup}` on that node. "
            "The last section deletes that directory."
        )
        yield self._paste(map(self._archive, self._nodes))
        if not (snapshot := self._snapshot()):
            yield f"The inventory lacks the external etcd. Save a snapshot as `{snapshot_file}`."
            return
        yield f"This downloads an etcd snapshot, which has every Secret, as `{snapshot_file}`."
        read = script.on_node(
            topology, self._logins, snapshot.node, "cat", f"{self._backup}/etcd.db"
        )
        download = f"(umask 077; {read} </dev/null >{snapshot_file}.part)"
        rename = f"mv {snapshot_file}.part {snapshot_file}"
        yield self._paste([*self._guard_of(snapshot), snapshot], download, rename)

    def _guard_of(self, snapshot: Step) -> Iterator[Step]:
        """Protect the snapshot of an external etcd, whose host cannot tell if the upgrade began."""
        first = self._topology.masters[0]
        if snapshot.node != first.name:
            message = "The upgrade has begun. Keep the earlier snapshot, and skip this block."
            stop = f"{{ echo {quote(message)}; exit 1; }}"
            yield Step(first.name, (f"{self._is_unchanged(first)} || {stop}",))

    def _archive(self, node: Node) -> Step:
        archive = f"{self._backup}/files.tar"
        # With the trailing dot, tar follows a directory that is a link.
        keys = f"{self._cluster.setup.cluster_configuration.get('certificatesDir') or PKI}/."
        paths = [path.lstrip("/") for path in ("/etc/kubernetes", keys, *_KUBELET_FILES)]
        options = "-C", "/", "--exclude=etc/kubernetes/tmp", "--ignore-failed-read"
        tar = join(["tar", *options, "-cf", f"{archive}.part", *paths])
        return self._once(node, archive, f"{tar}; mv {archive}.part {archive}")

    def _once(self, node: Node, file: str, commands: str) -> Step:
        """Create or renew a file of the backup, but keep it once the upgrade has begun."""
        create = f"install -d -m 700 {self._backup}"
        renew = f"if {self._is_unchanged(node)} || ! test -e {file}; then {commands}; fi"
        return Step(node.name, (create, renew))

    def _is_unchanged(self, node: Node) -> str:
        """Return a command that fails once a node has another version of kubeadm."""
        if installed := self._cluster.setup.nodes[node.name].host["kubeadm"]:
            return f'test "$(kubeadm version --output=short)" = {quote(installed)}'
        return "true"

    def _snapshot(self) -> Step | None:
        """Return the step that saves a snapshot on one etcd member, if the inventory has one."""
        read = self._cluster.setup.nodes
        members = [n for n in self._topology.etcd_members if n.name in read and read[n.name].etcd]
        if not members:
            return None
        node, target = members[0], f"{self._backup}/etcd.db"
        own = read[node.name]
        flags, variables = own.etcd_flags, own.etcd["environment"]
        # Unlike a server's certificate, a peer's is always valid for a client of the same CA.
        own_pair = (
            "peer-" if flags.get("peer-trusted-ca-file") == flags.get("trusted-ca-file") else ""
        )
        options = {
            "endpoints": flags.get("advertise-client-urls", "").split(",")[0],
            "cacert": flags.get("trusted-ca-file"),
            "cert": variables.get("ETCDCTL_CERT") or flags.get(f"{own_pair}cert-file"),
            "key": variables.get("ETCDCTL_KEY") or flags.get(f"{own_pair}key-file"),
        }
        save = ["etcdctl", *(f"--{k}={v}" for k, v in options.items() if v), "snapshot", "save"]
        if external_etcd(self._cluster):
            return self._once(node, target, join([*save, target]))
        # Only the pod has etcdctl, and it can write only to its data directory.
        in_pod = posixpath.join(flags["data-dir"], "labtool-upgrade.db")
        run = join([*KUBECTL, "-n", SYSTEM, "exec", f"etcd-{node.name}", "--", *save, in_pod])
        saved = on_node(mapping(own.manifest("etcd")), in_pod)
        return self._once(node, target, f"{run}; mv {quote(saved)} {target}")

    def _way_back(self) -> Iterator[str]:
        topology = self._topology
        if topology.is_lab:
            yield _block(f"labtool load {topology.name} before-upgrade")
            return
        yield (
            "If `kubeadm upgrade` fails, it restores that node's manifests itself. Correct the "
            f"cause, and paste the block again. To return to {self._current} instead, paste this "
            "block. It restores the previous packages and settings, starting with the workers. "
            "It drains no node, and etcd keeps its version."
        )
        workers_first = sorted(self._nodes, key=lambda node: node in topology.masters)
        yield self._paste(map(self._restore, workers_first))
        yield (
            "Kubernetes does not support a downgrade with the newer version's objects, so then "
            "restore the snapshot, which also brings back the previous CoreDNS and kube-proxy. "
            "**That discards every change since the backup.** This command only prints the steps:"
        )
        yield _block(
            f"labtool etcd recover {topology.selector} --from {self._local_snapshot} --use backup"
        )

    def _clean_up(self) -> Iterator[str]:
        yield (
            f"`{self._backup}` has the cluster's keys and, on one node, every Secret. Once your "
            "workloads run and you have a new backup, paste this block. It deletes that directory "
            "on each node if the cluster is healthy. **There is no way back afterwards.** "
            f"`{self._local_snapshot}` stays on your computer."
        )
        snapshot = self._snapshot()
        names = [*(node.name for node in self._nodes), *([snapshot.node] if snapshot else ())]
        steps = [Step(name, (f"rm -rf {self._backup}",)) for name in dict.fromkeys(names)]
        yield self._paste(steps, condition=f"labtool status {self._topology.selector}")

    def _restore(self, node: Node) -> Step:
        manifests = map(manifest_path, CONTROL_PLANE if node in self._topology.masters else ())
        present = self._cluster.setup.nodes[node.name].files
        paths = [path.lstrip("/") for path in (*_KUBELET_FILES, *manifests) if path in present]
        commands = (
            f"test -e {self._backup}/files.tar",
            *procedure.install(self._cluster, node, self._current, "kubeadm", "kubelet", "kubectl"),
            join(["tar", "-C", "/", "-xf", f"{self._backup}/files.tar", *paths]),
            *procedure.restart_kubelet(self._cluster, node),
        )
        return Step(node.name, commands)


def _list(items: Iterable[str]) -> str:
    """Return a list. The further lines of an item, such as a file's, are an indented block."""
    lines = []
    for item in items:
        first, *details = map(escaped, item.splitlines())
        lines.append(f"- {first}")
        if details:
            lines += ["", *(f"      {line}" for line in details), ""]
    return "\n".join(lines).rstrip()


def _block(text: str) -> str:
    return f"```sh\n{text}\n```"
