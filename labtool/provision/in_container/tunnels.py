"""Forwards ports from this host's 127.0.0.1 to a command in the controller container.

If Docker runs in a VM, `labtool ui` and `labtool kubectl port-forward` run in a container there and
listen on the VM's loopback address. Each connection is relayed through `socat` in a Docker exec.
"""

from __future__ import annotations

import socket
import threading
from contextlib import closing, suppress

from labtool.console import Console
from labtool.provision.host.container_exec import STDOUT, Exec
from labtool.provision.in_container import agent, image


def watch_command(container: str, console: Console, *, forward: bool) -> None:
    """Run the container's watcher until the command exits, forwarding ports if `forward` is set.

    The watcher is a second process in the container. It prints the command's listening ports, and
    interrupts the command if this process is killed.
    """
    seen: set[int] = set()
    argv = [image.PYTHON, "-P", "-m", agent.__name__, "watch", *(["ports"] if forward else [])]
    with suppress(OSError), closing(Exec(container, argv, stdin=True)) as watch:
        for stream, chunk in watch.frames():
            if stream != STDOUT:
                continue
            # The daemon also reports a failed exec on stdout.
            for port in {int(line) for line in chunk.splitlines() if line.isdigit()} - seen:
                seen.add(port)
                threading.Thread(
                    target=_serve, args=(container, port, console), daemon=True
                ).start()


def _serve(container: str, port: int, console: Console) -> None:
    try:
        server = socket.create_server(("127.0.0.1", port))
    except OSError as error:
        console.warn(f"cannot forward port {port}, unless the VM already does: {error.strerror}")
        return
    while True:
        client, _ = server.accept()
        threading.Thread(target=_relay, args=(container, port, client), daemon=True).start()


def _relay(container: str, port: int, client: socket.socket) -> None:
    argv = ["socat", "STDIO", f"TCP:127.0.0.1:{port}"]
    with client, suppress(OSError), closing(Exec(container, argv, stdin=True)) as remote:
        threading.Thread(target=_upload, args=(client, remote), daemon=True).start()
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
