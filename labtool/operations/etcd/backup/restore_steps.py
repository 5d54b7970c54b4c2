"""The steps of `labtool etcd restore` that run as shell scripts on a lab's nodes.

They stop the control plane and etcd, replace each member's data, and start everything again.

Every step can be interrupted and repeated, because it reads its progress from the node.
"""

from __future__ import annotations

import shlex
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from labtool import parallel, paths
from labtool.errors import LabtoolError
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.node import ETCD_DATA, Node, peer_url
from labtool.model.plan.topology import Topology
from labtool.model.spec.untrusted import Rule
from labtool.model.state import lab
from labtool.operations.etcd import start
from labtool.operations.etcd.backup.restore_state import RestoreState
from labtool.operations.restart import pods_and_units
from labtool.operations.saves.archive import BoundedHeader
from labtool.provision.providers import Provider, files

# Holds the manifests of stopped static pods. It is next to the directory that the kubelet watches,
# so that they are easy to find.
STOPPED_MANIFESTS = "/etc/kubernetes/labtool-stopped"
_STOP_SECONDS = 60
# The manifests are moved so that the pods stay down if the node reboots.
_MOVE_ASIDE = """
mkdir -p {aside}
for name in {names}; do
    file=/etc/kubernetes/manifests/$name.yaml
    [ ! -e $file ] || mv -f $file {aside}/
done
"""
# Starts static pods by moving their manifests back from the `aside` directory.
_START = """
for name in {names}; do
    file={aside}/$name.yaml
    # Keep a manifest that a role has written in the meantime, because it is newer.
    if [ -e /etc/kubernetes/manifests/$name.yaml ]; then rm -f $file; fi
    [ ! -e $file ] || mv $file /etc/kubernetes/manifests/
done
rmdir {aside} 2>/dev/null || true
systemctl start kubelet
"""
_WAIT_FOR_EXIT = """
end=$(($(date +%s) + {seconds}))
while pidof etcd >/dev/null; do
    [ $(date +%s) -lt $end ] || {{ echo "etcd did not exit: $(pidof etcd)"; exit 1; }}
    sleep 0.1
done
"""
# One rename moves the old data aside and another moves the new data into place, so the data
# directory is always either complete or absent.
_INSTALL = """
umask 077
cd {data}
if [ ! -e {old} ]; then
    rm -rf {new}/data
    etcdutl snapshot restore {new}/snapshot.db --data-dir {new}/data {flags} 2>{new}/log ||
        {{ tail -n 3 {new}/log; exit 1; }}
    if [ -e member ]; then mv -T member {old}; else mkdir {old}; fi
fi
if [ -e {new}/data/member ]; then
    # A member that was started between the two renames has created an empty directory.
    [ ! -e member ] || mv -T member {old}/began-in-between-$(date +%s)
    mv -T {new}/data/member member
fi
sync -f .
"""
# Adds --initial-cluster-token to etcd's manifest or unit if it is missing, then sets its value.
_SET_TOKEN = r"""
# A manifest that `kubeadm upgrade` wrote lacks the flag.
grep -q -e --initial-cluster-token= {file} ||
    sed -i 's/^\( *- \)--data-dir=.*/&\n\1--initial-cluster-token=/' {file}
sed -i 's/--initial-cluster-token=[^ ]*/--initial-cluster-token={token}/' {file}
grep -q -e '--initial-cluster-token={token}' {file}
{reload}
"""  # noqa: S105 - a shell script
# Checks that the etcd process has the current database file open.
_CHECK_OPEN_DATABASE = """
current=$(stat -c %d:%i {data}/member/snap/db)
for fd in /proc/$(pidof etcd)/fd/*; do
    [ "$(stat -L -c %d:%i $fd 2>/dev/null)" != "$current" ] || exit 0
done
echo "etcd is not using {data}/member/snap/db"
exit 1
"""


def _stop_script(*names: str, graceful: bool = True) -> str:
    """Return a script that stops static pods and the kubelet, until `_START` runs."""
    move = _MOVE_ASIDE.format(aside=STOPPED_MANIFESTS, names=" ".join(names))
    return pods_and_units.remove_script(*names, graceful=graceful) + move


def _extract_member(archive: Path) -> None:
    """Extract `member` next to an archive, which is untrusted because a node wrote it."""
    with tarfile.open(archive, "r:", tarinfo=BoundedHeader) as tar:
        for entry in tar:
            Rule.RELATIVE_PATH.require(entry.name)
            plain = entry.type in {tarfile.REGTYPE, tarfile.DIRTYPE} and not entry.issparse()
            if not plain or entry.name.partition("/")[0] != "member":
                raise ValueError(f"{entry.name!r} is not a regular file or directory in member/")
            path = archive.parent / entry.name
            paths.private_dir(path if entry.isdir() else path.parent)
            if entry.isreg():
                path.touch(mode=0o600)
                tar.makefile(entry, path)


@dataclass(frozen=True, slots=True)
class RestoreSteps:
    """Runs the steps of a restore on a lab's nodes."""

    topology: Topology
    provider: Provider

    def stop_control_plane(self) -> None:
        """Kill the API servers, controller managers and schedulers, whose writes are discarded."""
        self._on_each(self.topology.masters, _stop_script(*CONTROL_PLANE, graceful=False))

    def stop_etcd(self, *, graceful: bool) -> None:
        """Stop every member, and wait until its process has exited.

        A graceful leader waits in vain for a successor, but also writes its latest commit index.
        """
        seconds = _STOP_SECONDS * self.topology.patience
        script = _stop_script("etcd", graceful=graceful)
        if self.topology.etcd_external:
            script = "systemctl stop etcd\n"
        self._on_each(self.topology.etcd_members, script + _WAIT_FOR_EXIT.format(seconds=seconds))

    def start_etcd(self) -> None:
        """Start every member at the same time, and wait until they have formed a cluster."""
        script = "systemctl start --no-block etcd"
        if not self.topology.etcd_external:
            script = _START.format(aside=STOPPED_MANIFESTS, names="etcd")
        start.together(
            self.topology, self.provider, self.topology.etcd_members, lambda n: self.run(n, script)
        )

    def start_control_plane(self) -> None:
        """Put the control plane's static pod manifests back."""
        script = _START.format(aside=STOPPED_MANIFESTS, names=" ".join(CONTROL_PLANE))
        self._on_each(self.topology.masters, script)

    def send(self, plan: RestoreState, file: Path) -> None:
        """Copy the snapshot to every member that does not have it yet."""
        parallel.each(lambda n: self._send(n, plan, file), self.topology.etcd_members)

    def install(self, plan: RestoreState) -> None:
        """Replace each member's data with data built from the snapshot.

        All members must be stopped.
        """
        parallel.each(
            lambda n: self.run(n, self._install_script(plan, n)), self.topology.etcd_members
        )

    def verify_open_database(self) -> None:
        """Verify that each member's process uses the database that is now on disk.

        Raises:
            LabtoolError: a member does not.
        """
        self._on_each(self.topology.etcd_members, _CHECK_OPEN_DATABASE.format(data=ETCD_DATA))

    def set_cluster_token(self, plan: RestoreState) -> None:
        """Set --initial-cluster-token on each member to the token that its new ID derives from.

        If a member is later wiped and started with `--initial-cluster-state=new`, the others then
        recognize its ID and it refuses to bootstrap (etcd, server/etcdserver/cluster_util.go,
        isMemberBootstrapped). With a different token, two wiped members out of three would form an
        empty cluster.
        """
        token = self._token(plan)
        lab.save_etcd_token(self.topology, token)
        file = f"{STOPPED_MANIFESTS}/etcd.yaml"
        reload_command = "true"
        if self.topology.etcd_external:
            file, reload_command = "/etc/systemd/system/etcd.service", "systemctl daemon-reload"
        self._on_each(
            self.topology.etcd_members,
            _SET_TOKEN.format(file=file, token=token, reload=reload_command),
        )

    def clean_up(self, plan: RestoreState) -> None:
        """Remove the temporary files, and the old data unless the plan keeps it."""
        directories = [plan.new_dir] if plan.keep else [plan.new_dir, plan.old_dir]
        script = f"cd {ETCD_DATA} && rm -rf {' '.join(directories)}"
        self._on_each(self.topology.etcd_members, script)

    def fetch_data(self, node: Node, directory: Path) -> bool:
        """Copy a stopped member's data into a private directory. Return whether it had any."""
        script = f"cd {ETCD_DATA} && [ -d member/wal ] && tar -c member || true"
        archive = directory / "member.tar"
        argv = ["sh", "-c", script]
        result = files.get_output(self.provider, self.topology, node, argv, archive)
        failure = f"failed to read the etcd data on {node.name}"
        result.require(failure, f"labtool status {self.topology.name}")
        if not archive.stat().st_size:
            return False
        try:
            _extract_member(archive)
        except (tarfile.TarError, OSError, ValueError) as error:
            fix = f"check {ETCD_DATA}/member there, or pass --from SNAPSHOT"
            raise LabtoolError(failure, cause=str(error), next_step=fix) from error
        archive.unlink()
        return True

    def run(self, node: Node, script: str) -> str:
        """Run a shell script on a node and return its output.

        Raises:
            LabtoolError: the script failed. The cause holds the end of its output.
        """
        return self.provider.execute(self.topology, node, ["sh", "-euc", script]).require(
            f"the etcd restore failed on {node.name}",
            f"labtool shell {self.topology.name} {node.name}, then rerun the command",
        )

    def _on_each(self, nodes: Sequence[Node], script: str) -> None:
        parallel.each(lambda n: self.run(n, script), nodes)

    def _token(self, plan: RestoreState) -> str:
        return f"labtool-{self.topology.name}-{plan.id}"

    def _send(self, node: Node, plan: RestoreState, file: Path) -> None:
        target = f"{ETCD_DATA}/{plan.new_dir}/snapshot.db"
        check = f"echo '{plan.sha256}  {target}' | sha256sum -c --quiet"
        if self.provider.execute(self.topology, node, ["sh", "-c", check]).code == 0:
            return
        result = files.put_file(self.provider, self.topology, node, file, target)
        if not result.code:
            result = self.provider.execute(self.topology, node, ["sh", "-c", check])
        fix = f"check labtool status {self.topology.name}, then rerun the command"
        result.require(f"failed to copy the snapshot to {node.name}", fix)

    def _install_script(self, plan: RestoreState, node: Node) -> str:
        peers = {n.name: peer_url(n) for n in self.topology.etcd_members}
        flags = [
            f"--name={node.name}",
            f"--initial-cluster={','.join(f'{name}={url}' for name, url in peers.items())}",
            # IDs derive from the token and the peer URLs. A new token makes all of them new, so no
            # member of the old cluster is mistaken for a member of the new one.
            f"--initial-cluster-token={self._token(plan)}",
            f"--initial-advertise-peer-urls={peers[node.name]}",
            f"--bump-revision={plan.bump}",
            "--mark-compacted",
        ]
        return _INSTALL.format(
            data=ETCD_DATA, old=plan.old_dir, new=plan.new_dir, flags=shlex.join(flags)
        )
