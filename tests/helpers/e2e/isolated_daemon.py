"""A dockerd or Podman in its own namespaces, and a non-root user with a fresh clone.

The daemon's network namespace has no route to the outside.
"""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import threading
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import docker

from labtool import paths
from labtool.preflight import host_setup
from tests.helpers.checkout import ROOT

UID = 54321
# Like a VM, the daemon has its own /run, /tmp and /var/lib. The default route leads nowhere.
_BOOT = """
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /tmp
mount --bind "$0/lib" /var/lib
mount --make-rshared /
hostname isolated
ip link set lo up
ip link add uplink type veth peer name nowhere
ip address add 192.0.2.2/24 dev uplink
ip link set uplink up
ip link set nowhere up
ip route add default via 192.0.2.1
"""
_DAEMONS = {
    "dockerd": f"""
echo '{{"mtu": 65535}}' >/run/daemon.json # as in Docker Desktop
while dockerd --config-file /run/daemon.json --group {UID} --bip 10.213.0.1/24 \
    --data-root /var/lib/isolated --host unix:///run/docker.sock --host "unix://$0/daemon.sock"
do :; done &
""",
    "podman": """
cat >/run/containers.conf <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=32768:32768"]
[network]
network_config_dir = "/var/lib/containers/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
END
mount -t tmpfs tmpfs /dev/shm
CONTAINERS_CONF=/run/containers.conf podman system service --time 0 "unix://$0/daemon.sock" &
""",
}


class Daemon:
    """A running daemon. `pid` is PID 1 of its namespaces."""

    def __init__(self, directory: Path, pid: int):
        self.pid, self.killed = pid, False
        self.url = f"unix://{directory}/daemon.sock"
        self.enter = ("nsenter", f"--target={pid}", "--net", "--uts")
        self.api = docker.APIClient(self.url, timeout=600)

    def restart(self):
        """Stop dockerd, which stops its containers, and wait until it has started again."""
        script = 'pid=$(cat /run/docker.pid); kill "$pid"; tail --pid="$pid" -f /dev/null'
        subprocess.run([*self.enter, "--mount", "--pid", "sh", "-ec", script], check=True)
        host_setup.wait_for_engine(self.url, hint="")

    def kill(self):
        """Kill every process in its namespaces. Start it again to remove its containers."""
        self.killed = True
        os.kill(self.pid, signal.SIGKILL)

    def copy_image(self, tag):
        """Copy an image from the host's daemon."""
        script = 'docker save "$0" | docker --host "$1" load'
        subprocess.run(["sh", "-c", script, tag, self.url], check=True, capture_output=True)

    @contextmanager
    def published_ports(self):
        """Forward the currently published TCP ports to this host, as a VM's port proxy does."""
        mappings = [
            port for container in self.api.containers() for port in container["Ports"] or ()
        ]
        ports = {port["PublicPort"] for port in mappings if port["Type"] == "tcp"}
        servers = [socket.create_server(("127.0.0.1", port)) for port in ports]
        for server in servers:
            threading.Thread(target=self._serve, args=(server,), daemon=True).start()
        try:
            yield
        finally:
            for server in servers:
                server.shutdown(socket.SHUT_RDWR)
                server.close()

    def _serve(self, server):
        with suppress(OSError):
            argv = [*self.enter, "socat", "STDIO", f"TCP:127.0.0.1:{server.getsockname()[1]}"]
            while True:
                with server.accept()[0] as client:
                    subprocess.run(argv, stdin=client, stdout=client, check=False)


@contextmanager
def running(binary: str, directory: Path):
    """Start `dockerd` or `podman` with its data in a directory outside /tmp."""
    (directory / "lib").mkdir(exist_ok=True)
    log = directory / "daemon.log"
    namespaces = ("--net", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child")
    argv = ["unshare", *namespaces, "sh", "-euc", f"{_BOOT}{_DAEMONS[binary]}wait", directory]
    with log.open("wb") as sink, subprocess.Popen(argv, stdout=sink, stderr=sink) as parent:
        children = Path(f"/proc/{parent.pid}/task/{parent.pid}/children")
        try:
            host_setup.wait_for_engine(f"unix://{directory}/daemon.sock", hint="", log=log)
            os.chown(directory / "daemon.sock", 0, UID)
            (directory / "daemon.sock").chmod(0o660)
            daemon = Daemon(directory, int(children.read_text()))
            with closing(daemon.api):
                try:
                    yield daemon
                finally:  # their cgroups would outlive the namespaces
                    for container in () if daemon.killed else daemon.api.containers(all=True):
                        daemon.api.remove_container(container, force=True)
        finally:
            for pid in children.read_text().split():
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)


def as_user(home: Path, group: int = UID) -> tuple[str, ...]:
    """Return a command prefix that runs as the test user, whose account is private to it."""
    script = 'mount --bind "$0/../passwd" /etc/passwd && exec "$@"'
    ids = (f"--reuid={UID}", f"--regid={UID}", f"--groups={group}")
    return ("unshare", "--mount", "sh", "-c", script, str(home), "setpriv", *ids)


def create_home(home: Path):
    """Give the user a copy of the working tree and of the cached binaries."""
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
        if os.path.lexists(ROOT / name):
            (home / "clone" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, home / "clone" / name, follow_symlinks=False)
    hidden = shutil.ignore_patterns(".*")
    shutil.copytree(paths.cache_dir() / "parts", home / ".cache/labtool/parts", ignore=hidden)
    account = f"student:x:{UID}:{UID}::{home}:/bin/sh\n"
    (home.parent / "passwd").write_text(Path("/etc/passwd").read_text() + account)
    subprocess.run(["chown", "-R", f"{UID}:{UID}", home], check=True)
