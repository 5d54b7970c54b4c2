"""Tests `ssh.api`, and the errors and timeouts of requests through a forwarded socket."""

from __future__ import annotations

import gc
import socketserver
import ssl
import threading
import time

import httpx2
import pytest

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.state import lab
from labtool.operations.lifecycle import target
from labtool.provision.providers.remote import ssh_topology, tunnel
from labtool.provision.providers.remote.connection import SshConnection
from tests.fakes.inspected_hosts import inspected_host, ssh_spec


# httpcore does not close a Unix socket that fails to connect, as the first attempt does.
@pytest.mark.filterwarnings("ignore:unclosed <socket:ResourceWarning")
@pytest.mark.parametrize(
    ("delay", "timeout", "message"),
    [(0, 9, "the port is closed"), (2, 9, "may be overloaded"), (2, 0.3, "timed out")],
    ids=["closed-port", "slow-handshake", "timeout-is-not-multiplied-again"],
)
def test_error_depends_on_when_the_connection_is_closed(monkeypatch, delay, timeout, message):
    spec = ssh_spec(ssh={"api": "127.0.0.1:16443"}, patience=10)
    topology = ssh_topology.plan(spec, [inspected_host(1)])
    servers = []

    def forward(connection, destination):
        path = str(connection.socket(destination))
        servers.append(socketserver.UnixStreamServer(path, lambda *_: time.sleep(delay)))
        threading.Thread(target=servers[0].handle_request, daemon=True).start()

    monkeypatch.setattr(SshConnection, "forward", forward)
    monkeypatch.setattr(tunnel, "_HANDSHAKE_SECONDS", 1.9)
    url = "https://127.0.0.1:2379"
    transport = tunnel.Tunnel(topology, httpx2.URL(url), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    with (
        httpx2.Client(transport=transport, timeout=timeout) as client,
        pytest.raises(httpx2.TransportError, match=message),
    ):
        client.get(url)
    servers[0].server_close()
    gc.collect()


@pytest.mark.parametrize("created", ["", "127.0.0.1:16443"])
def test_changed_api_address_is_rejected_and_an_omitted_one_is_kept(monkeypatch, created):
    monkeypatch.setattr(lab, "has_keys", lambda _: True)
    existing = ssh_topology.plan(ssh_spec(ssh={"api": created}), [inspected_host(1)])
    for ssh in ({"api": created}, {"inventory": "/moved"}):
        assert target.apply_changes(ssh_spec(ssh=ssh), existing, Console()) == existing
    with pytest.raises(UsageError, match=r"ssh.api: \S+ -> 127.0.0.1:17443"):
        target.apply_changes(ssh_spec(ssh={"api": "127.0.0.1:17443"}), existing, Console())
