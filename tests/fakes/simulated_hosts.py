"""Simulated hosts of a class: real sshd and `labtool class` commands, without Docker or Ansible.

Each host has its own home directory. Its `labtool` script passes its standard streams to a fork
server, because importing labtool for every command would take most of the time.
"""

from __future__ import annotations

import gc
import getpass
import importlib
import json
import os
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

from labtool import __version__, cli, paths
from labtool.model.plan import planning
from labtool.model.plan.topology import Topology
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.state import lab
from labtool.operations import lifecycle
from labtool.training.classroom import from_save, overview
from labtool.training.classroom.hosts import preparation, ssh
from labtool.training.ui import server
from tests.helpers import plans, ssh_server

# These are estimates for the diagram of a busy lab: how often it changes, and its size.
_DIAGRAM_SECONDS, _DIAGRAM_BYTES = 2, 20_000
_CLIENT = """\
import _socket, _struct, sys
connection = _socket.socket(_socket.AF_UNIX)
connection.connect(sys.argv[1])
streams = _socket.SOL_SOCKET, _socket.SCM_RIGHTS, _struct.pack("3i", 0, 1, 2)
connection.sendmsg(["\\0".join(sys.argv[2:]).encode()], [streams])
sys.exit(int(connection.recv(8) or 3))
"""
# As root, sshd needs a user and a directory for privilege separation.
_ACCOUNTS = "root:*:0:0::{home}:/bin/sh\nsshd:*:65534:65534::/run/sshd:/bin/false\n"
_AS_ROOT = "mount --bind passwd /etc/passwd; mount -t tmpfs run /run; mkdir -m 755 /run/sshd"
_CONNECT = """\
cd "${0%/*}"
exec 2>>sshd.log
[ ! -e lost ] || exit 1
while [ -e frozen ]; do sleep 0.5; done
cat /proc/$$/stat >>connections
"""


class NoSshdError(Exception):
    """This computer cannot obtain or run an sshd."""


def children(pid: int) -> list[int]:
    """Return the IDs of a process's children."""
    pids = []
    for file in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            if int(file.read_text().rpartition(")")[2].split()[1]) == pid:
                pids.append(int(file.parent.name))
    return pids


def _signal_tree(pid: int, number: int) -> None:
    for child in children(pid):
        _signal_tree(child, number)
    with suppress(ProcessLookupError):
        os.kill(pid, number)


def _write_script(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


class Host:
    """A host that has labtool. `root` comes from `fork_server`.

    Attributes:
        variables: its connection settings, for an INI inventory.
    """

    def __init__(self, root: Path, name: str) -> None:
        self.name, self.home = name, Path(tempfile.mkdtemp(prefix=f"{name}-", dir=root))
        self.state = self.home / ".local/state/labtool"
        ssh_server.create(self.home, root / "key", {"HOME": str(self.home)})
        (self.home / "passwd").write_text(_ACCOUNTS.format(home=self.home))
        (self.home / "connections").touch()
        sshd = "./sshd" if os.geteuid() else f"unshare --mount sh -ec '{_AS_ROOT}; exec ./sshd'"
        _write_script(self.home / "connect", f"{_CONNECT}exec {sshd}")
        client = [sys.executable, "-ISc", _CLIENT, str(root / "socket"), str(self.home)]
        _write_script(self.home / ssh.LABTOOL, f'exec {shlex.join(client)} "$@"')
        (self.home / "ssh_config").write_text(
            f"ProxyCommand {self.home}/connect\nUser {getpass.getuser()}\n"
            f"HostName {name}.invalid\n"  # ssh stores a host's key under its address
            f"IdentityFile {root}/key\nIdentityAgent none\nUserKnownHostsFile /dev/null\n"
            "KexAlgorithms ecdh-sha2-nistp256\n"  # the default is many times slower
        )
        self.variables = f"ansible_ssh_common_args='-F {self.home}/ssh_config'"
        self.configure()

    def configure(self, *, cpus: int = 2, labs: int = 100, version: str = __version__) -> None:
        """Set the number of cores, how many labs fit, and labtool's version."""
        (self.home / "facts").write_text(json.dumps([cpus, labs, version]))

    def labs(self) -> list[str]:
        return sorted(file.parent.name for file in self.state.glob("labs/*/topology.json"))

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Make this process use the host's state directory."""
        with patch.object(paths, "state_dir", lambda: self.state):
            yield

    def disconnect(self) -> None:
        """Close all connections, and reject new ones."""
        (self.home / "lost").touch()
        self._signal(signal.SIGKILL)

    def freeze(self) -> None:
        """Stop responding, without closing or rejecting any connection."""
        (self.home / "frozen").touch()
        self._signal(signal.SIGSTOP)

    def restore(self) -> None:
        """Undo `disconnect` and `freeze`."""
        for marker in ("lost", "frozen"):
            (self.home / marker).unlink(missing_ok=True)
        self._signal(signal.SIGCONT)

    def _signal(self, number: int) -> None:
        for recorded in (self.home / "connections").read_text().splitlines():
            with suppress(OSError):
                current = Path(f"/proc/{(pid := int(recorded.split()[0]))}/stat").read_text()
                start_times = {stat.rpartition(")")[2].split()[19] for stat in (recorded, current)}
                if len(start_times) == 1:  # otherwise, the ID has been reused
                    _signal_tree(pid, number)


def inventory(path: Path, *hosts: Host) -> Path:
    """Write an inventory, and return its path."""
    path.write_text("".join(f"{host.name} {host.variables}\n" for host in hosts))
    return path


@contextmanager
def without_playbook() -> Iterator[None]:
    """Replace the playbook that prepares hosts, for the commands that run in this process."""

    def load_bundle(_: Path, __: Mapping[str, Path], bundle: Path, *___: object) -> None:
        bundle.touch()

    with patch.multiple(preparation, install=lambda *_: None, load_bundle=load_bundle):
        yield


@contextmanager
def fork_server() -> Iterator[Path]:
    """Run the process that executes the hosts' commands, and yield the parent of their homes.

    Raises:
        NoSshdError: a login to a simulated host fails.
    """
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        try:
            ssh_server.new_key(root / "key")
            config = Host(root, "probe").home / "ssh_config"
            login = ["ssh", f"-F{config}", "-oBatchMode=yes", "-oStrictHostKeyChecking=accept-new"]
            subprocess.run([*login, "probe", "true"], input=b"", capture_output=True, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise NoSshdError(f"cannot run sshd: {getattr(error, 'stderr', error)}") from error
        environment = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(Path(cli.__file__).parents[2]),
            "HOME": str(root),
            "LANG": "C.UTF-8",
            "DOCKER_HOST": f"unix://{root}/no-docker",
        }
        with socket.create_server(str(root / "socket"), family=socket.AF_UNIX) as listener:
            process = subprocess.Popen(
                [sys.executable, __file__, str(os.getpid())],
                stdin=listener.fileno(),
                env=environment,
                start_new_session=True,
            )
        stack.callback(process.wait)
        stack.callback(os.killpg, process.pid, signal.SIGKILL)
        yield root


class _NoContainers:
    """A provider whose labs are always running, and whose terminals repeat their input."""

    def names(self) -> list[str]:
        return list(lab.directory_names())

    def other_users_labs(self) -> dict[str, str]:
        return {}

    def delete(self, _: str) -> list[str]:
        return []

    def states(self, topology: Topology) -> dict[str, str]:
        return {node.name: "running" for node in topology.nodes}

    def argv(self, *_: object, **__: object) -> list[str]:
        return ["sh", "-c", "stty raw -echo; printf '$'; exec cat"]

    def execute(self, *_: object, **__: object) -> None:
        raise OSError("a simulated lab has no nodes")


def _create(spec: LabSpec, _: object) -> lifecycle.Created:
    used = [topology.subnet for topology in lab.known()]
    topology = planning.plan(spec, plans.HOST, used_subnets=used, api_port=0)
    lab.save(topology := replace(topology, api_port=20000 + len(used)))
    lab.mark_ready(topology)
    return lifecycle.Created(topology, new=True, changed=1)


def _diagram(*_: object) -> dict[str, Any]:
    time.sleep(_DIAGRAM_SECONDS)
    return {"version": str(time.time()), "svg": " " * _DIAGRAM_BYTES}


def _run(home: str, *arguments: str) -> int:
    os.environ["HOME"] = home
    os.chdir(home)
    cpus, room, version = json.loads(Path("facts").read_text())
    classroom = "labtool.training.classroom"
    replacements = {
        "os.cpu_count": lambda: cpus,
        "labtool.cli.commands._class.DockerProvider": _NoContainers,
        "labtool.cli.dispatch.uses_controller": lambda _: False,
        "labtool.operations.lifecycle.create": _create,
        "labtool.provision.artifacts.releases.xterm.ensure": lambda _: None,
        f"{classroom}.labs.DockerProvider": _NoContainers,
        f"{classroom}.capacity.require": lambda *_: None,
        f"{classroom}.capacity.room": lambda *_, **__: max(room - len(lab.directory_names()), 0),
        f"{classroom}.from_save.copy_into": lambda name, *_: from_save._directory(name).stat(),
        f"{classroom}.hosts.share.__version__": version,
        # Child processes would not have these replacements.
        f"{classroom}.batch.default_workers": lambda: 1,
        f"{classroom}.capacity.creation_workers": lambda _: 1,
    }
    for target, value in replacements.items():
        patch(target, value).start()
    server.ENDPOINTS["GET cluster/snapshot"] = _diagram
    return cli.run(list(arguments))


def _handle(connection: socket.socket) -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    message, streams, _, _ = socket.recv_fds(connection, 1 << 16, 3)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    sys.stdout, sys.stderr = os.fdopen(1, "w", 1), os.fdopen(2, "w", 1)
    code = _run(*message.decode().split("\0"))
    sys.stdout.flush()
    connection.send(str(code).encode())


def _serve(parent: int) -> None:
    importlib.import_module("labtool.cli.commands.class")
    provider: Any = _NoContainers()
    overview.Reader(provider, "en")  # this and the plan fill caches
    plans.plan("1-node")
    gc.freeze()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    listener = socket.socket(fileno=os.dup(0))
    listener.settimeout(1)
    while os.getppid() == parent:
        with suppress(TimeoutError), listener.accept()[0] as connection:
            if not os.fork():
                try:
                    _handle(connection)
                except Exception:  # noqa: BLE001 - the client exits with code 3
                    traceback.print_exc()
                finally:
                    os._exit(0)


if __name__ == "__main__":
    _serve(int(sys.argv[1]))
