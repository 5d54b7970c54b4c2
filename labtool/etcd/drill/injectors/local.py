"""Runs a temporary etcd cluster as plain processes on loopback, for `labtool etcd drill --local`.

It needs no lab, containers or root.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.etcd.target import Target, of_endpoints
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.etcd.drill.injectors import disk_stall
from labtool.etcd.drill.injectors.link_proxy import HOST
from labtool.etcd.drill.injectors.links import Links
from labtool.model.pki import CertSpec
from labtool.model.pki.cert_specs import CLIENT, SERVER
from labtool.model.pki.certificates import (
    Authority,
    certificate_pem,
    issue,
    key_pem,
    new_key,
    self_signed,
)
from labtool.paths import private_dir, write_private
from labtool.process import clean_environment
from labtool.wait import poll

# The first election can take twice the election timeout, which is at most 50 s.
START_SECONDS = 120.0
_STOP_SECONDS = 15.0
_POLL_SECONDS = 0.05


@dataclass(slots=True)
class LocalMember:
    """A member that runs as a process on this host.

    Attributes:
        directory: the directory that holds its data, keys and log.
        flags: its command-line flags.
        stallable: whether it runs under disk_stall.py, which slightly delays each sync.
    """

    name: str
    client_url: str
    peer_url: str
    directory: Path
    binary: Path
    flags: list[str] = field(default_factory=list)
    process: subprocess.Popen[bytes] | None = None
    stallable: bool = False

    @property
    def data(self) -> Path:
        """The member's data directory."""
        return self.directory / "data"

    @property
    def log(self) -> Path:
        """The member's log file."""
        return self.directory / "log"

    @property
    def disk_gate(self) -> Path:
        """The file whose lock stalls the member's disk."""
        return self.directory / "disk-gate"

    def start(self) -> None:
        """Start the process unless it is already running."""
        if self.running:
            return
        launcher = disk_stall.launcher(self.disk_gate) if self.stallable else []
        with self.log.open("ab") as sink:
            self.process = subprocess.Popen(
                [*launcher, str(self.binary), *self.flags],
                cwd=self.directory,
                env=clean_environment(),
                stdin=subprocess.DEVNULL,
                stdout=sink,
                stderr=subprocess.STDOUT,
                # Keep Ctrl-C from reaching etcd; the parent stops it in an orderly way.
                start_new_session=True,
            )
        self.pid_file.write_text(str(self.process.pid), encoding="ascii")

    @property
    def pid_file(self) -> Path:
        """The file from which the proxies read the member's PID."""
        return self.directory / "pid"

    @property
    def running(self) -> bool:
        """Whether the process is running."""
        return self.process is not None and self.process.poll() is None

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process if it is running."""
        if self.process and self.running:
            os.kill(self.process.pid, number)

    def kill(self) -> None:
        """Kill the process at once. What it wrote stays in the host's page cache."""
        self.signal(signal.SIGKILL)
        if self.process:
            self.process.wait()

    def stop(self) -> None:
        """Stop the process gracefully, and kill it if that takes too long."""
        self.signal(signal.SIGCONT)
        self.signal(signal.SIGTERM)
        if self.process:
            try:
                self.process.wait(timeout=_STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self.kill()


@dataclass(frozen=True, slots=True)
class LocalCluster:
    """A local cluster: its members, its credentials and the links between the members."""

    members: tuple[LocalMember, ...]
    tls: ClientTLS
    authority: Authority
    links: Links

    @property
    def target(self) -> Target:
        """The cluster as a Target for the other etcd commands."""
        return of_endpoints([m.client_url for m in self.members], self.tls)

    def wait(self) -> None:
        """Wait until every started member serves a linearizable read.

        Raises:
            LabtoolError: a member exited. The cause holds the end of its log.
            WaitTimeoutError: a member was not ready within START_SECONDS.
        """
        for _ in poll(START_SECONDS, every=_POLL_SECONDS):
            unready = [
                member for member in self.members if member.process and not self._is_ready(member)
            ]
            if not unready:
                return
            if exited := next((member for member in unready if not member.running), None):
                log_lines = exited.log.read_text(encoding="utf-8", errors="replace").splitlines()
                raise LabtoolError(
                    f"etcd member {exited.name} exited", cause="\n".join(log_lines[-3:])
                )
        raise WaitTimeoutError(
            f"{unready[0].name} did not become ready within {START_SECONDS:.0f} s"
        )

    def _is_ready(self, member: LocalMember) -> bool:
        try:
            with self.target.client(member.client_url) as client:
                client.get("labtool/read")
        except LabtoolError:
            return False
        return True


@contextmanager
def cluster(
    binary: Path,
    directory: Path,
    size: int | Sequence[str] = 3,
    flags: Sequence[str] = (),
    *,
    stallable: bool = False,
) -> Iterator[LocalCluster]:
    """Run a TLS cluster on free loopback ports for the duration of a `with` block.

    The peer URLs point to proxies, which can break the links between members.

    Args:
        binary: the etcd binary.
        directory: the directory for all files. It is made private.
        size: the number of members, or their names.
        flags: additional flags for every member.
        stallable: whether the members' disks can be stalled.
    """
    authority = self_signed("etcd-ca", new_key("ecdsa"))
    private_dir(directory)
    write_private(directory / "ca.crt", certificate_pem(authority.certificate))
    write_certificate(directory / "client", authority, CertSpec("client", "etcd-ca", "labtool"))
    names = [f"n{i + 1}" for i in range(size)] if isinstance(size, int) else size
    # Each member has three ports: for clients, for its proxy, and for peer traffic from that proxy.
    ports = _free_ports(3 * len(names))
    members = tuple(
        LocalMember(
            name=name,
            client_url=f"https://{HOST}:{ports[3 * i]}",
            peer_url=f"https://{HOST}:{ports[3 * i + 1]}",
            directory=private_dir(directory / f"n{i + 1}"),
            binary=binary,
            stallable=stallable,
        )
        for i, name in enumerate(names)
    )
    initial_cluster = ",".join(f"{m.name}={m.peer_url}" for m in members)
    proxy_settings = {
        m.name: (ports[3 * i + 1], ports[3 * i + 2], m.pid_file) for i, m in enumerate(members)
    }
    for member in members:
        for use in ("server", "peer"):
            write_certificate(member.directory / use, authority, member_cert_spec(use))
        listen_url = f"https://{HOST}:{proxy_settings[member.name][1]}"
        member.flags = [*_flags(member, listen_url, initial_cluster, directory / "ca.crt"), *flags]
    tls = ClientTLS(directory / "ca.crt", directory / "client.crt", directory / "client.key")
    links = Links(proxy_settings)
    local_cluster = LocalCluster(members, tls, authority, links)
    with ExitStack() as stack:
        stack.enter_context(links)
        for member in members:
            stack.callback(member.kill)  # no graceful stop, since the data is discarded
            member.start()
        local_cluster.wait()
        yield local_cluster


def member_cert_spec(use: str, names: tuple[str, ...] = (HOST, "localhost")) -> CertSpec:
    """Return the specification of a member's server or peer certificate."""
    return CertSpec(use, "etcd-ca", use, usages=(SERVER, CLIENT), names=names)


def write_certificate(base: Path, authority: Authority, leaf: CertSpec) -> None:
    """Issue a certificate, and write it and its key to `base` with the suffixes .crt and .key."""
    key = new_key("ecdsa")
    write_private(base.with_suffix(".key"), key_pem(key))
    write_private(base.with_suffix(".crt"), certificate_pem(issue(leaf, authority, key)))


def _flags(member: LocalMember, listen_url: str, initial: str, ca: Path) -> list[str]:
    return [
        f"--name={member.name}",
        f"--data-dir={member.data}",
        f"--listen-client-urls={member.client_url}",
        f"--advertise-client-urls={member.client_url}",
        f"--listen-peer-urls={listen_url}",
        f"--initial-advertise-peer-urls={member.peer_url}",
        f"--initial-cluster={initial}",
        "--client-cert-auth",
        f"--trusted-ca-file={ca}",
        "--cert-file=server.crt",
        "--key-file=server.key",
        "--peer-client-cert-auth",
        f"--peer-trusted-ca-file={ca}",
        "--peer-cert-file=peer.crt",
        "--peer-key-file=peer.key",
    ]


def _free_ports(count: int) -> list[int]:
    """Return ports that are currently unused."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for sock in sockets:
            sock.bind((HOST, 0))
        return [sock.getsockname()[1] for sock in sockets]
