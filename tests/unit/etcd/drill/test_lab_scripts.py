"""Tests the scripts that reconfigure a node, on copied files and in a network namespace."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys

import pytest
import yaml

from labtool.etcd.drill.injectors import lab_injector, lab_network
from labtool.node_scripts.shaper import Shape, round_trips

FLAGS = ["--election-timeout=5000", "--feature-gates=A=true,B=false"]
POD = "command:\n  - etcd\n  - --a=1\n  - --b=2\nimage: x\n"
# The peer 127.0.0.2 sends and receives one byte after the handshakes have been timed.
PEER = """
import json, select, socket
from labtool.node_scripts.shaper import round_trips
server = socket.create_server(("127.0.0.2", 2380))
own = socket.create_connection(("127.0.0.2", 2380), 3)
peer = server.accept()[0]
rtt = min(round_trips("127.0.0.2", 2380, 0.4)[0])
own.send(b"x"), peer.send(b"x")
print(json.dumps([rtt, *(bool(select.select([end], [], [], 0.5)[0]) for end in (own, peer))]))
"""
# Writes less than TCP's initial window, and prints the bytes that were not sent (SIOCOUTQNSD).
UNSENT = """
import fcntl, socket, struct
server, own = socket.create_server(("127.0.0.1", 2380)), socket.socket()
own.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")
own.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
own.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
own.connect(("127.0.0.1", 2380))
own.sendall(bytes(12000))
print(*struct.unpack("i", fcntl.ioctl(own, 0x894B, bytes(4))))
"""
needs_root = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, ("ip", "iptables", "nft"))),
    reason="requires root, iproute2, iptables and nftables",
)


def apply_and_revert(fault, file, text):
    file.write_text(text)
    states = []
    for script in (fault.inject, fault.revert, fault.revert):
        subprocess.run(["sh", "-euc", script.replace("systemctl", ":")], check=True)
        states.append(file.read_text())
    assert states[1:] == [text, text]
    return states[0]


@pytest.fixture
def manifest(tmp_path, monkeypatch):
    file, new = tmp_path / "etcd.yaml", tmp_path / "new"
    for name, value in {
        "_MANIFEST": file,
        "_STAGED_MANIFEST": new,
        "_REPLACE_MANIFEST": f"mv {new} {file}\n",
    }.items():
        monkeypatch.setattr(lab_injector, name, value)
    return file


def test_drill_appends_etcd_flags_to_static_pod_manifest(manifest):
    changed = apply_and_revert(lab_injector._pod_with_flags(FLAGS), manifest, POD)
    assert yaml.safe_load(changed)["command"] == ["etcd", "--a=1", "--b=2", *FLAGS]


@pytest.mark.parametrize("own", [[], ["--quota-backend-bytes=9"]])
def test_quota_fault_overrides_the_settings_of_a_static_pod_and_then_keeps_them(manifest, own):
    settings = apply_and_revert(lab_injector._pod_with_flags([*FLAGS, *own]), manifest, POD)
    changed = apply_and_revert(lab_injector._pod_with_quota(5), manifest, settings)
    assert yaml.safe_load(changed)["command"][3:] == [*FLAGS, *own, "--quota-backend-bytes=5"]


@pytest.mark.parametrize("last", ["--b=2", "--quota-backend-bytes=9"])
def test_quota_fault_overrides_the_flags_of_a_systemd_unit(tmp_path, monkeypatch, last):
    monkeypatch.setattr(lab_injector, "_ETCD_SERVICE", tmp_path / "unit")
    monkeypatch.setattr(lab_injector, "_CONFIG_BACKUP", tmp_path / "backup")
    text = f"ExecStart=etcd \\\n    {last}\n"
    changed = apply_and_revert(lab_injector._unit_with_quota(5), tmp_path / "unit", text)
    assert changed.split()[-2:] == [last, "--quota-backend-bytes=5"]


def test_drill_appends_etcd_flags_to_systemd_unit(tmp_path, monkeypatch):
    monkeypatch.setattr(lab_injector, "_ETCD_SERVICE", tmp_path / "unit")
    text = "ExecStart=etcd \\\n    --a=1 \\\n    --b=2\nRestart=always\n"
    changed = apply_and_revert(lab_injector._unit_with_flags(FLAGS), tmp_path / "unit", text)
    assert changed.replace("\\\n", "").splitlines()[0].split()[1:] == ["--a=1", "--b=2", *FLAGS]


def during_and_after(fault, directory, code=PEER):
    """Return what `code` prints. A background job replaces systemd, and exits with the shell."""
    probe = f"{sys.executable} -c '{code}'"
    script = 'start() { shift $(($# - 3)); "$@" & }; ip link set lo up\n'
    script += f"{fault.inject}\n{probe}\n{fault.revert}\n{probe}"
    script = script.replace("systemd-run", "start").replace("systemctl", ":")
    script = script.replace("/run/labtool", str(directory))
    argv = ["unshare", "--net", "--pid", "--fork", "--kill-child", "sh", "-euc", script]
    return map(json.loads, subprocess.check_output(argv, timeout=60).splitlines())


@needs_root
def test_delayed_packets_do_not_block_the_sender(tmp_path):
    fault = lab_network.shaped({"127.0.0.1": Shape(0.3)})
    assert [*during_and_after(fault, tmp_path, UNSENT)] == [0, 0]


@needs_root
def test_drill_network_fault_delays_packets_without_netem(tmp_path):
    fault = lab_network.shaped({"127.0.0.1": Shape(0.04), "127.0.0.2": Shape(0.06)})
    during, after = during_and_after(fault, tmp_path)
    assert during == [pytest.approx(0.1, rel=0.1), True, True]
    assert after[0] < 0.01


@needs_root
def test_drill_block_fault_drops_data_in_one_direction_only(tmp_path):
    during, after = during_and_after(lab_network.blocked(["127.0.0.2"]), tmp_path)
    assert (during[1:], after[1:]) == ([False, True], [True, True])


@pytest.fixture
def corruption(tmp_path, monkeypatch):
    """The fault that corrupts a database of 200 pages, and that file."""
    database = tmp_path / "db"
    database.write_bytes(bytes(200 * 4096))
    monkeypatch.setattr(lab_injector, "_DATABASE", database)
    monkeypatch.setattr(lab_injector, "_DATABASE_BACKUP", tmp_path / "backup")
    monkeypatch.setattr(lab_injector, "_WAIT_FOR_EXIT", ":")
    return lab_injector._corrupt_database(lab_injector.NodeFault(":", ":")), database


def test_corruption_overwrites_all_but_the_meta_pages(corruption):
    fault, database = corruption
    original = database.read_bytes()
    subprocess.run(["sh", "-euc", fault.inject], check=True)
    damaged = database.read_bytes()
    pages = [any(damaged[at : at + 4096]) for at in range(0, len(damaged), 4096)]
    assert pages == [False] * 2 + [True] * 198
    subprocess.run(["sh", "-euc", fault.revert], check=True)
    assert database.read_bytes() == original


def test_incomplete_backup_does_not_replace_the_database(corruption):
    fault, database = corruption
    original = database.read_bytes()
    assert subprocess.run(
        ["sh", "-euc", f"ulimit -c 0; ulimit -f 8\n{fault.inject}"], check=False
    ).returncode
    subprocess.run(["sh", "-euc", fault.revert], check=True)
    assert database.read_bytes() == original
    assert [*database.parent.iterdir()] == [database]


@pytest.mark.usefixtures("corruption")
def test_corruption_runs_etcd_begin_before_each_start_of_the_kubelet():
    """Otherwise a kubelet that uses its own node's API server starts etcd two minutes late."""
    fault = lab_injector._corrupt_database(lab_injector._POD_KILLED)
    stubs = 'systemctl() { echo "$*"; }; pidof() { :; }'
    for script in (fault.inject, fault.revert):
        calls = subprocess.check_output(["sh", "-euc", f"{stubs}\n{script}"], text=True)
        assert calls.splitlines() == [
            "stop kubelet",
            "restart etcd-begin",
            "start --no-block kubelet",
        ]


def test_round_trips_to_a_closed_port_return_the_error():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = closed.getsockname()
    samples, error = round_trips(*address, 0.2)
    assert samples == []
    assert "Connection refused" in error
