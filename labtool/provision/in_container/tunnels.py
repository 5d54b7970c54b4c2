"""Forwards ports from this host's 127.0.0.1 to a command in the controller container.

If Docker runs in a VM, `labtool ui` and `labtool kubectl port-forward` run in a container there and
listen on the VM's loopback address. Each connection is relayed through `socat` in a Docker exec.
The command reaches this host's ssh in the same way.
"""

from __future__ import annotations

import shlex
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, suppress

from labtool.console import Console
from labtool.provision.host import browser
from labtool.provision.host.container_exec import STDOUT, Exec
from labtool.provision.in_container import agent, background, host_ssh, image


def watch_command(container: str, console: Console, *, forward: bool) -> None:
    """Run the container's watcher until the command exits, forwarding ports if `forward` is set.

    The watcher is a second process in the container. It prints the command's listening ports and
    requests, and interrupts the command if this process is killed.
    """
    seen: set[int] = set()
    argv = [image.PYTHON, "-P", "-m", agent.__name__, "watch", *(["ports"] if forward else [])]
    with suppress(OSError), closing(Exec(container, argv, stdin=True)) as watch:
        # Any other line is ignored, because the daemon also reports a failed exec on stdout.
        for line in _stdout_lines(watch):
            if line.isdigit() and int(line) not in seen:
                seen.add(int(line))
                _listen(container, int(line), console)
            elif line.startswith("http://"):
                _start(browser.open_url, line)
            elif line.startswith(background.REQUEST):
                background.start(shlex.split(line)[1:])
            elif line.startswith("/"):
                _connect_ssh(container, socket_path=line)


def _stdout_lines(execution: Exec) -> Iterator[str]:
    unfinished = b""
    for stream, chunk in execution.frames():
        if stream == STDOUT:
            *lines, unfinished = (unfinished + chunk).split(b"\n")
            yield from map(bytes.decode, lines)


def _connect_ssh(container: str, socket_path: str) -> None:
    """Run this host's ssh for the process that waits on a Unix socket in the container."""
    ssh_end, relay_end = socket.socketpair()
    _start(host_ssh.serve, ssh_end)
    _start(_relay, container, f"UNIX-CONNECT:{socket_path}", relay_end)


def _start(function: Callable[..., None], *args: object) -> None:
    threading.Thread(target=function, args=args, daemon=True).start()


def _listen(container: str, port: int, console: Console) -> None:
    try:
        _start(_serve, container, port, socket.create_server(("127.0.0.1", port)))
    except OSError as error:
        console.warn(f"cannot forward port {port}, unless the VM already does: {error.strerror}")


def _serve(container: str, port: int, server: socket.socket) -> None:
    while True:
        _start(_relay, container, f"TCP:127.0.0.1:{port}", server.accept()[0])


def _relay(container: str, address: str, client: socket.socket) -> None:
    argv = ["socat", "STDIO", address]
    with client, suppress(OSError), closing(Exec(container, argv, stdin=True)) as remote:
        _start(_upload, client, remote)
        for stream, chunk in remote.frames():
            if stream == STDOUT:
                client.sendall(chunk)
        client.shutdown(socket.SHUT_RDWR)


def _upload(client: socket.socket, remote: Exec) -> None:
    with suppress(OSError):
        try:
            while chunk := client.recv(1 << 16):
                remote.send(chunk)
        finally:
            remote.close_stdin()
