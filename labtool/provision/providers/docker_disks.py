"""Reads and writes the file systems of paused node containers, for saving and loading labs.

Files are accessed through `/proc/PID/root` of a container's first process. There, the image, its
changes and the volumes form one tree, regardless of the daemon's storage driver or location.

Docker's own tools are not sufficient: `docker cp` preserves neither sparse files nor deletions,
`docker commit` omits volumes, and the daemon's directories are accessible only to root on its host.
"""

from __future__ import annotations

import os
import re
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Self

from docker.errors import APIError, NotFound
from docker.types import Mount

from labtool.errors import ProviderError
from labtool.model.plan import node_storage
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.storage_names import SHARED_DIRECTORY
from labtool.node_scripts.file_tree import HOST_XATTRS
from labtool.provision.host import container_exec, engine, uploads
from labtool.provision.providers import docker_changes, docker_isolation, docker_pause, guests
from labtool.provision.providers.docker import DockerProvider, in_parallel
from labtool.provision.providers.docker_changes import HOLD_FILE, Changes
from labtool.provision.providers.docker_labels import LABEL_LAB

_PRESERVE_METADATA = (
    *("--numeric-owner", "--xattrs", "--xattrs-include=*"),
    *(f"--xattrs-exclude={name}" for name in HOST_XATTRS),
)
# Longer than any copy takes. A leaked helper container exits after this time.
_HELPER_SECONDS = 3600
_STAGE = "/stage"
# Copies volumes from a node's root ($0) to a staging directory ($1). The other arguments are the
# volumes' mount points. cp reads xattr.conf; with copied labels, the daemon could not delete
# the files.
_STAGE_VOLUMES = f"""
printf '%s skip\\n' {" ".join(HOST_XATTRS)} >>/etc/xattr.conf
stage=$1
shift
for volume; do
  mkdir -p "$stage/${{volume%/*}}"
  cp --archive --one-file-system --sparse=always "$0/$volume" "$stage/$volume"
done"""
# Enters the mount namespace of a process (the first argument) and unmounts the other arguments.
# umount(8) would read /proc/self, but the helper's process is not in the node's /proc.
_UNMOUNT = """
import ctypes, os, sys
libc, MNT_DETACH = ctypes.CDLL(None, use_errno=True), 2
if libc.setns(os.open(f"/proc/{sys.argv[1]}/ns/mnt", os.O_RDONLY), 0):
    sys.exit(f"setns: {os.strerror(ctypes.get_errno())}")
for path in sys.argv[2:]:
    if libc.umount2(os.fsencode(path), MNT_DETACH):
        sys.exit(f"umount {path}: {os.strerror(ctypes.get_errno())}")
"""
_MAX_ARGUMENTS = 1000


class PausedNodes:
    """A context manager that pauses nodes and accesses their files.

    The copying runs in a helper container, because the daemon may be on another host and its files
    belong to root.

    To save a node, call `stage` while it is paused, and `finish` after it has resumed. A stopped
    node has no process to read through, so it is first *held*: started, but paused before systemd
    runs.

    Args:
        provider: the Docker provider.
        topology: the lab.
        image: the node image, which the helper container also uses.
    """

    def __init__(self, provider: DockerProvider, topology: Topology, image: str) -> None:
        self._provider = provider
        self._topology = topology
        self._image = image
        self._api = engine.client().api
        self._helper = f"{topology.name}-files"
        self._lock = threading.Lock()
        self._clients: list[subprocess.Popen[bytes]] = []
        self._closed = False

    def __enter__(self) -> Self:
        self._remove_helper()
        host_config = self._api.create_host_config(
            pid_mode="host",
            network_mode="none",
            auto_remove=True,
            # Stage on a volume, because overlayfs rejects some files in containerd's layers.
            mounts=[Mount(_STAGE, None, type="volume")],
            **docker_isolation.privileges(self._api, self._image, self._topology.cgroup_version),
        )
        try:
            self._api.create_container(
                self._image,
                entrypoint=["sleep", str(_HELPER_SECONDS)],
                name=self._helper,
                labels={LABEL_LAB: self._topology.name},
                host_config=host_config,
            )
            self._api.start(self._helper)
        except APIError as error:
            raise ProviderError(
                f"failed to create helper container {self._helper}", cause=str(error.explanation)
            ) from error
        return self

    def __exit__(self, *error: object) -> None:
        # After Ctrl-C, threads are still copying. Their clients would hang forever once the helper
        # is removed.
        with self._lock:
            self._closed = True
            for client in self._clients:
                if client.poll() is None:
                    client.kill()
        self._remove_helper()

    def _remove_helper(self) -> None:
        with suppress(NotFound):
            self._api.remove_container(self._helper, force=True, v=True)

    @contextmanager
    def frozen(self, states: dict[str, str]) -> Iterator[float]:
        """Pause all nodes for the duration of the block, then restore their previous states.

        The result is consistent as of the moment when the last node pauses. Earlier ones have not
        changed since they paused, and have sent nothing to the nodes that ran slightly longer.

        Yields:
            The monotonic time from which the first node may have been paused.
        """
        running = [n for n in self._topology.nodes if states[n.name] == "running"]
        stopped = [n for n in self._topology.nodes if states[n.name] not in {"running", "paused"}]
        guests.flush_disks([n for n in running if n in self._topology.vm_nodes])
        started = time.monotonic()
        try:
            in_parallel(lambda n: docker_pause.pause(self._api, n.machine), running)
            self.hold(stopped)
            yield started
        finally:
            in_parallel(self._resume, running)
            self.stop_held(stopped)

    def _resume(self, node: Node) -> None:
        if self._api.inspect_container(node.machine)["State"]["Paused"]:
            self._api.unpause(node.machine)

    def hold(self, nodes: Sequence[Node]) -> None:
        """Start only the first process of stopped nodes, then pause it."""
        in_parallel(
            lambda n: self._api.put_archive(n.machine, "/", uploads.as_tar({HOLD_FILE: b""})), nodes
        )
        self._provider.start_containers(self._topology, nodes)
        in_parallel(lambda n: docker_pause.pause(self._api, n.machine), nodes)

    def stop_held(self, nodes: Sequence[Node]) -> None:
        """Stop nodes that `hold` started, before any of their services can run."""
        for node in nodes:
            state = self._api.inspect_container(node.machine)["State"]
            if state["Running"]:
                self._run(node, "rm", "-f", HOLD_FILE)
                self._api.kill(node.machine)

    def changes(self, node: Node, *, beneath_mounts: bool = False) -> Changes:
        """Return the differences between a node's container and its image.

        Args:
            node: the node.
            beneath_mounts: unmount the host paths of a held node, and include the files they hid.
        """
        excluded = self._mount_points(node, "bind")
        if beneath_mounts and self.unmount_host_paths(node):
            # Keep excluding the mount points that are empty, because the daemon created them.
            # The script lists them on stderr, which is the stream that `_run` returns.
            script = 'find "$@" -maxdepth 0 -empty -print0 >&2 2>/dev/null || true'
            argv = ["sh", "-c", script, "sh", *excluded]
            excluded = [path for path in os.fsdecode(self._run(node, *argv)).split("\0") if path]
        volumes = self._mount_points(node, "volume")
        if SHARED_DIRECTORY in volumes and not node_storage.owns_shared_volume(
            self._topology, node
        ):
            volumes.remove(SHARED_DIRECTORY)
            excluded.append(SHARED_DIRECTORY)
        return docker_changes.changes(self._api.diff(node.machine) or (), volumes, excluded)

    def unmount_host_paths(self, node: Node) -> bool:
        """Unmount a held node's host paths until it restarts, and return whether it has any."""
        points = sorted(self._mount_points(node, "bind"), reverse=True)  # nested ones first
        if points:
            self._exec(node, ["python3", "-Ic", _UNMOUNT, str(self._pid(node)), *points])
        return bool(points)

    def _mount_points(self, node: Node, kind: str) -> list[str]:
        mounts = self._api.inspect_container(node.machine)["Mounts"]
        return [mount["Destination"] for mount in mounts if mount["Type"] == kind]

    def stage(self, node: Node, changes: Changes, target: Path) -> None:
        """Write a node's changed files to an archive, and copy its volumes into the helper.

        The node can be resumed afterwards. etcd's preallocated log consists of zeroes on disk. tar
        detects only real holes, so `cp` first converts the zeroes to holes.
        """
        root = f"/proc/{self._pid(node)}/root"
        with target.open("wb") as stream:
            target.chmod(0o600)
            argv = [
                "tar", "--create", "--file=-", f"--directory={root}", "--sparse",
                *_PRESERVE_METADATA, "--no-recursion", "--null", "--files-from=-",
            ]  # fmt: skip
            file_list = "".join(f"{path}\0" for path in changes.modified).encode()
            self._exec(node, argv, stdin=file_list, stdout=stream)
        self._exec(
            node, ["sh", "-euc", _STAGE_VOLUMES, root, f"{_STAGE}/{node.name}", *changes.volumes]
        )

    def size(self, node: Node, changes: Changes) -> int:
        """Return the number of bytes that `finish` will write, without reading file contents."""
        stderr = (
            self._tar_volumes(node, changes, "/dev/null", "--totals") if changes.volumes else b""
        )
        match = re.search(r"Total bytes written: (\d+)", stderr.decode(errors="replace"))
        return int(match[1]) if match else 0

    def finish(self, node: Node, changes: Changes, target: Path) -> None:
        """Complete the archive that `stage` began, by appending the node's copied volumes."""
        if changes.volumes:
            with target.open("ab") as stream:
                self._tar_volumes(node, changes, "-", stream=stream)

    def _tar_volumes(
        self, node: Node, changes: Changes, target: str, *options: str, stream: Any = None
    ) -> bytes:
        argv = [
            "tar", "--create", f"--file={target}", f"--directory={_STAGE}/{node.name}",
            "--sparse", *_PRESERVE_METADATA, *options, *changes.volumes,
        ]  # fmt: skip
        return self._exec(node, argv, stdout=stream)

    def write(
        self, node: Node, removed: Sequence[str], source: Path, options: Sequence[str] = ()
    ) -> None:
        """Delete files from a node's image, then unpack an archive over it.

        Args:
            node: the node to write to.
            removed: the paths to delete first.
            source: the archive.
            options: tar options that relocate or exclude files.
        """
        for start in range(0, len(removed), _MAX_ARGUMENTS):
            batch = removed[start : start + _MAX_ARGUMENTS]
            self._run(node, "rm", "-rf", "--one-file-system", "--", *batch)  # spares host mounts
        self._run(node, "rm", "-f", HOLD_FILE)
        with source.open("rb") as stream:
            # The file consists of two concatenated archives.
            unpack = (
                "tar",
                "--extract",
                "--file=-",
                "--ignore-zeros",
                *_PRESERVE_METADATA,
                *options,
            )
            self._run(node, *unpack, stream=stream)

    def _run(self, node: Node, *argv: str, stream: Any = None) -> bytes:
        # Use chroot so that symlinks cannot lead outside the node's file system.
        command = ["chroot", f"/proc/{self._pid(node)}/root", *argv]
        return self._exec(node, command, stdin=stream)

    def _exec(
        self, node: Node, argv: Sequence[str], *, stdin: Any = None, stdout: Any = None
    ) -> bytes:
        """Run a command in the helper and return its stderr. `stdin` is bytes or a file."""
        data = stdin if isinstance(stdin, bytes) else None
        source = subprocess.PIPE if data is not None else stdin or subprocess.DEVNULL
        with self._lock:
            if self._closed:
                raise ProviderError(f"{node.machine}: the file copy was interrupted")
            client = subprocess.Popen(
                container_exec.command(self._helper, argv),
                stdin=source,
                stdout=stdout or subprocess.DEVNULL,
                stderr=subprocess.PIPE,
            )
            self._clients.append(client)
        stderr = client.communicate(data)[1]
        if client.returncode:
            raise ProviderError(
                f"{node.machine}: failed to copy files ({argv[0]})",
                cause=stderr.decode(errors="replace")[-2000:],
            )
        return stderr

    def _pid(self, node: Node) -> int:
        return int(self._api.inspect_container(node.machine)["State"]["Pid"])
