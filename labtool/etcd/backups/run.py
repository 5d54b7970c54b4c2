"""Takes one backup of a user's cluster: download, test, store, and only then prune."""

from __future__ import annotations

import hashlib
import shutil
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from labtool import parallel
from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus
from labtool.clients.etcd.target import Target
from labtool.console import Console, counted, summarize
from labtool.errors import LabtoolError
from labtool.etcd.backups import certificates, directory, node_files, stored_cluster
from labtool.etcd.backups.certificates import Certificates
from labtool.etcd.backups.stored_cluster import StoredCluster
from labtool.etcd.health.inventory_target import Nodes
from labtool.etcd.health.node_facts import NodeFacts
from labtool.model import Json
from labtool.model.pki import rules
from labtool.model.pki.x509_info import days_left
from labtool.operations.etcd.backup import archive, scratch, snapshot
from labtool.operations.etcd.quantities import format_size
from labtool.verdict import Verdict


@dataclass(frozen=True, slots=True)
class Request:
    """Where to store a backup, how many to keep (all if 0), and the keys to encrypt it to."""

    directory: Path
    keep: int = 0
    recipients: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Result:
    """A stored backup.

    Attributes:
        nodes: those whose files it has.
        other_series: the backups that --keep does not count or remove.
        gaps: why it does not count as a good backup.
        faults: what is wrong with the cluster.
    """

    file: Path
    snapshot: snapshot.SavedSnapshot
    nodes: Sequence[str]
    removed: Sequence[str]
    other_series: Sequence[str]
    certificates: Certificates
    gaps: Sequence[str]
    faults: Sequence[str]

    @property
    def verdict(self) -> Verdict:
        return Verdict.of(faults=self.faults, gaps=self.gaps)

    def lines(self) -> Iterator[str]:
        """Yield the summary for a terminal, without the verdict."""
        saved = self.snapshot
        size = format_size(self.file.stat().st_size)
        data = f", revision {saved.revision}, {counted(saved.keys, 'key')}" if saved.hash else ""
        yield f"{self.file}: {size} from {saved.member}{data}"
        if self.nodes:
            yield f"It has the keys and configuration of {summarize(self.nodes)}."
        if self.removed:
            yield f"Removed {summarize(self.removed)}."
        if others := self.other_series:
            yield (
                f"--keep does not apply to {counted(len(others), 'backup')} of another cluster or "
                f"format. Remove those that you no longer need: {summarize(others)}"
            )

    def summary(self) -> str:
        """Return the verdict with its reasons."""
        quality = "the backup is unverified" if self.gaps else "the backup restores"
        return self.verdict.summary("\n  ".join([quality, *self.gaps, *self.faults]))

    def as_dict(self) -> Json:
        return {
            "health": self.verdict.value,
            "file": str(self.file),
            "member": self.snapshot.member,
            "revision": self.snapshot.revision,
            "keys": self.snapshot.keys,
            "nodes": self.nodes,
            "removed": self.removed,
            "other_series": self.other_series,
            "gaps": self.gaps,
            "faults": self.faults,
            "certificates": [
                {"node": node, "name": name, "days_left": int(days_left(certificate))}
                for (node, name), certificate in self.certificates.items()
            ],
        }


@dataclass(frozen=True, slots=True)
class _Files:
    nodes: dict[str, archive.SavedNode] = field(default_factory=dict)
    content: dict[str, bytes] = field(default_factory=dict)
    gaps: list[str] = field(default_factory=list)


def back_up(etcd: Target, relay: Nodes, request: Request, console: Console) -> Result:
    """Add a backup to the directory, which the caller has locked.

    Raises:
        LabtoolError: no snapshot could be taken, or it is corrupt. Nothing was then changed.
    """
    started = datetime.now(UTC).replace(microsecond=0)
    valid = certificates.read(relay)
    with scratch.directory(shared=True) as private:
        download = snapshot.download(etcd, private / "etcd.db", console)
        with etcd.client(download.member.url) as client:
            kubernetes = stored_cluster.find(client)
        cluster = _identity(download.member, kubernetes)
        files = _Files()
        if request.recipients:
            files = _read_files(relay, download.cluster, request.recipients, console)
            if kubernetes:
                files.gaps.extend(_control_plane_gaps(relay, kubernetes))
        saved = snapshot.verify(etcd, download, console)
        gaps = [*filter(None, [saved.unproven]), *files.gaps]
        suffix = ".tar" if request.recipients else ".db"
        entry = directory.Entry(cluster, started, not gaps, suffix)
        with console.step("Store the backup"), directory.adding(request.directory, entry) as file:
            if request.recipients:
                archive.write(file, download.file, files.nodes, files.content, request.recipients)
            else:
                shutil.copyfile(download.file, file)
    removed = directory.prune(request.directory, entry, request.keep) if request.keep else []
    others = directory.other_series(request.directory, entry) if request.keep else []
    faults = [*_member_faults(download.cluster), *_certificate_faults(valid)]
    file = request.directory / entry.name
    return Result(file, saved, sorted(files.nodes), removed, others, valid, gaps, faults)


def _identity(member: MemberStatus, kubernetes: StoredCluster | None) -> str:
    """Return a digest that changes if etcd starts empty, which can keep its cluster ID."""
    cluster = member.status.cluster if member.status else ""
    return hashlib.sha256(cluster.encode() + (kubernetes.uid if kubernetes else b"")).hexdigest()


def _control_plane_gaps(relay: Nodes, kubernetes: StoredCluster) -> Iterator[str]:
    listed = sum(node.has_api for node in relay.machines)
    if not listed:
        yield "it lacks Kubernetes' keys; add the control-plane nodes to the inventory"
    elif listed < kubernetes.api_servers:
        servers = kubernetes.api_servers
        yield f"the inventory lacks some of the {servers} API servers; add their hosts"


def _read_files(
    relay: Nodes, cluster: ClusterStatus, recipients: Sequence[str], console: Console
) -> _Files:
    """Download what is available, because a snapshot without some files is better than none."""
    files = _Files()
    servers = [node.apiserver for node in relay.machines if node.apiserver]

    def read(host: NodeFacts) -> None:
        name = host.name
        try:
            node = node_files.download(host, relay.ssh, servers, recipients, console.warn)
        except LabtoolError as error:
            advice = f"; {error.next_step}" if error.next_step else ""
            files.gaps.append(f"it lacks the files of {name}: {error.what}{advice}")
        else:
            files.nodes[name], files.content[name] = node

    with console.step("Download the encrypted keys and configuration"):
        parallel.each(read, [n for n in relay.machines if n.has_api or n.has_member])
    files.gaps.sort()
    voters = sum(not member.learner for member in cluster.members)
    if voters > len(relay.members):
        files.gaps.append(f"the inventory lacks some of the {voters} etcd members; add their hosts")
    return files


def _member_faults(cluster: ClusterStatus) -> Iterator[str]:
    learners = {member.name for member in cluster.members if member.learner}
    fine = (*cluster.with_quorum, *cluster.unobserved)
    down = [s.name for s in cluster.endpoints if s not in fine and s.name not in learners]
    problems = {"does not serve on": down, "has other data on": cluster.diverged}
    for problem, names in {**problems, "has the alarm": cluster.alarms}.items():
        if names:
            yield f"etcd {problem} {summarize(list(names))}; run: {cluster.target.command('check')}"


def _certificate_faults(valid: Certificates) -> Iterator[str]:
    now = time.time()
    ending = {
        f"{name} on {node}": days_left(certificate)
        for (node, name), certificate in valid.items()
        if rules.has_expired(certificate, now) or rules.expires_soon(certificate, now)
    }
    if ending:
        days = min(ending.values())
        when = f"expires in {counted(int(days), 'day')}" if days >= 0 else "has expired"
        names = summarize(sorted(ending, key=ending.__getitem__))
        yield f"renew these certificates, the first of which {when}: {names}"
