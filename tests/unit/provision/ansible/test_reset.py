"""Tests that labtool.node.reset removes a lab from an SSH host and keeps the owner's files."""

from __future__ import annotations

import fnmatch
import io
import os
import subprocess
import sys
import tarfile
from base64 import b64encode
from importlib import import_module
from pathlib import Path
from unittest import mock

import pytest

from labtool.operations.upgrade import node_binaries
from labtool.paths import collections_path
from labtool.provision.providers import archives, ssh

# Modules import the collection's module_utils from this path.
sys.path.append(str(collections_path()))
_PLUGINS = "ansible_collections.labtool.node.plugins"
deploy_files = import_module(f"{_PLUGINS}.module_utils.deployment.files")
deploy_records = import_module(f"{_PLUGINS}.module_utils.deployment.records")
reset = import_module(f"{_PLUGINS}.modules.reset")
reset_action = import_module(f"{_PLUGINS}.action.reset")

RULES = """*filter
:INPUT ACCEPT [0:0]
:FLANNEL-FWD - [0:0]
:cali-INPUT - [0:0]
:mine - [0:0]
-A INPUT -m comment --comment "cali:Cz_u1IQiXIMmKD4c" -j cali-INPUT
-A INPUT -s 10.0.0.1/32 -j mine
-A FLANNEL-FWD -j ACCEPT
COMMIT
"""


def test_host_reset_deletes_only_cni_chains_and_rules_that_jump_to_them() -> None:
    module = mock.Mock(params={"role": "worker", "leaves": reset_action.runtime_resources()})
    remover = reset.Reset(module)
    with mock.patch.object(remover, "run", side_effect=[RULES, *[""] * 5]) as run:
        remover.delete_chains("iptables")
    commands = [
        " ".join(call.args).removeprefix("iptables -w -t filter ") for call in run.mock_calls
    ]
    assert commands == [
        "iptables-save",
        "-D INPUT -m comment --comment cali:Cz_u1IQiXIMmKD4c -j cali-INPUT",
        "-F FLANNEL-FWD",
        "-F cali-INPUT",
        "-X FLANNEL-FWD",
        "-X cali-INPUT",
    ]


@pytest.mark.parametrize("role", ["etcd", "load_balancer"])
def test_host_reset_keeps_container_resources_on_hosts_without_pods(role: str) -> None:
    """Docker or Podman may run on a load balancer, and their resources look like a node's."""
    module = mock.Mock(params={"role": role, "leaves": reset_action.runtime_resources()})
    remover = reset.Reset(module)
    podman_rules = RULES.replace("FLANNEL-FWD", "CNI-HOSTPORT-DNAT")
    with mock.patch.object(remover, "run", return_value=podman_rules) as run:
        remover.delete_chains("iptables")
    assert [call.args for call in run.mock_calls] == [("iptables-save",)]
    resources = [
        *remover.resources["folders"],
        *remover.resources["files"],
        *remover.resources["interfaces"],
    ]
    assert resources == {"etcd": ["/etc/kubernetes", "/var/lib/etcd"], "load_balancer": []}[role]


@pytest.mark.parametrize(
    "second",
    [ssh.UNPACK, node_binaries.STAGE_SCRIPT + node_binaries.INSTALL_SCRIPT],
    ids=["create", "upgrade"],
)
def test_host_reset_restores_binaries_that_the_lab_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, second: str
) -> None:
    """The lab replaces the host's kubectl, and a later upload also replaces its calicoctl."""
    records, bin_dir = tmp_path / "var/lib/labtool", tmp_path / "usr/local/bin"
    for directory in (records, bin_dir, tmp_path / "stubs"):
        directory.mkdir(parents=True)
    (records / "lab").write_text("mine")
    (tmp_path / "stubs/systemctl").write_text("#!/bin/sh\n")
    (tmp_path / "stubs/systemctl").chmod(0o755)
    for name in ("kubectl", "calicoctl"):
        (bin_dir / name).write_text("theirs")
    (bin_dir / "etcdctl").symlink_to("/opt/etcd/etcdctl")
    first = ["kubectl", "etcdctl", "kubelet"]
    for script, names in ((ssh.UNPACK, first), (second, [*first, "calicoctl", "runc"])):
        text = script.replace("cd /\n", f"cd {tmp_path}\n").replace(ssh.RECORDS, str(records))
        pack(archive := records / "bundle.tar.gz", names, content=f"{len(names)} binaries")
        path = f"{tmp_path}/stubs:{os.environ['PATH']}"
        subprocess.run(
            ["sh", "-c", text, "sh", "d"],
            input=archive.read_bytes(),
            check=True,
            env={"PATH": path},
        )
        assert {name: (bin_dir / name).read_text() for name in names} == dict.fromkeys(
            names, f"{len(names)} binaries"
        )
        archive.unlink(missing_ok=True)  # an upgrade reads it from standard input
        assert {f.name for f in records.iterdir()} == {"bundle", "kept", "lab", "programs"}
    monkeypatch.setattr(reset, "ROOT", tmp_path)
    for module in (deploy_records, reset):
        monkeypatch.setattr(module, "RECORDS", records)
    remover = reset.Reset(mock.Mock(params={"role": "worker", "leaves": {}}))
    remover.remove_binaries()
    remover.restore_originals()
    assert {f.name for f in bin_dir.iterdir()} == {"kubectl", "etcdctl", "calicoctl"}
    assert {(bin_dir / name).read_text() for name in ("kubectl", "calicoctl")} == {"theirs"}
    assert (bin_dir / "etcdctl").readlink() == Path("/opt/etcd/etcdctl")


def test_unpack_in_a_container_records_binaries_but_keeps_no_originals(tmp_path: Path) -> None:
    """A saved lab omits the listed binaries. A container has no owner's files to restore."""
    records = tmp_path / "var/lib/labtool"
    records.mkdir(parents=True)
    pack(records / "a.tar.gz", ["kubelet"], "new")
    pack(tmp_path / "old.tar.gz", ["kubelet"], "old")
    subprocess.run(["tar", "-xzf", tmp_path / "old.tar.gz", "-C", tmp_path], check=True)
    text = archives.unpack(f"{archives.RECORDS}/a.tar.gz").replace("cd /\n", f"cd {tmp_path}\n")
    text = text.replace(archives.RECORDS, str(records)).replace("systemctl daemon-reload", "")
    subprocess.run(["sh", "-euc", text], check=True)
    assert (records / "programs").read_text() == "usr/local/bin/kubelet\n"
    assert (tmp_path / "usr/local/bin/kubelet").read_text() == "new"
    assert not (records / "kept").exists()


def pack(file: Path, names: list[str], content: str) -> None:
    """Write an archive of binaries like those that labtool uploads."""
    with tarfile.open(file, "w:gz") as archive:
        for name in names:
            row = tarfile.TarInfo(f"usr/local/bin/{name}")
            row.size = len(content)
            archive.addfile(row, io.BytesIO(content.encode()))


def test_host_reset_restores_files_that_the_lab_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The run that replaces a package's haproxy.cfg is interrupted, and then repeated."""
    records, configuration, lab_file = (
        tmp_path / name for name in ("records", "haproxy.cfg", "ca.crt")
    )
    records.mkdir()
    (tmp_path / "hosts").write_text("")
    for module in (deploy_records, reset):
        monkeypatch.setattr(module, "RECORDS", records)
    monkeypatch.setattr(reset, "HOSTS", tmp_path / "hosts")
    configuration.write_text("theirs")
    (records / "lab").write_text("mine")
    for text in (b"first", b"second"):
        rows = [
            {
                "path": str(path),
                "once": False,
                "link": "",
                "mode": 0o644,
                "content": b64encode(text),
            }
            for path in (configuration, lab_file)
        ]
        deploy_records.save_originals(rows)
        assert [deploy_files.write(row, check_mode=False) for row in rows] == [True, True]
    for _ in range(2):  # a repeated `delete` must keep the restored file
        remover = reset.Reset(mock.Mock(params={"role": "load_balancer", "leaves": {}}))
        remover.resources = dict.fromkeys(reset.RUNTIME_RESOURCES, ())
        remover.remove_files()
        remover.restore_originals()
        assert configuration.read_text() == "theirs"
        assert not lab_file.exists()


def test_deploy_keeps_no_backups_of_replaced_files_in_a_container(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Existing files in a container come from the node image."""
    monkeypatch.setattr(deploy_records, "RECORDS", tmp_path / "records")
    (tmp_path / "existing").write_text("from the image")
    deploy_records.save_originals([{"path": str(tmp_path / "existing"), "once": False}])
    assert [path.name for path in tmp_path.iterdir()] == ["existing"]


FILTERS = """[
 {"protocol":"all","pref":1,"kind":"bpf","chain":0},
 {"protocol":"all","pref":1,"kind":"bpf","chain":0,
  "options":{"handle":"0x1","bpf_name":"cil_from_netdev-eth0","direct-action":true}},
 {"protocol":"all","pref":9,"kind":"bpf","chain":0,"options":{"handle":"0x2","bpf_name":"mine"}}
]"""


# The output of iproute2 before 6.1, which prints a u32 filter as plain text.
U32_FILTERS = """[
 {"protocol":"ip","pref":5,"kind":"u32","chain":0,"options":{fh 800: ht divisor 1 }},
 {"protocol":"ip","pref":5,"kind":"u32","chain":0,"options":{fh 800::800 order 2048 key ht 800 bkt 0
  terminal flowid ???   match 00000000/00000000 at 0
 police 0x1 rate 1Mbit burst 10Kb mtu 2Kb action drop overhead 0b
 ref 1 bind 1
}},"""


@pytest.mark.parametrize(
    "shown", [FILTERS, FILTERS.replace("[", U32_FILTERS)], ids=["bpf", "bpf and u32"]
)
def test_host_reset_deletes_only_cni_filters_from_a_host_interface(shown: str) -> None:
    """A leftover filter would process every packet until the next boot."""
    module = mock.Mock(params={"role": "worker", "leaves": reset_action.runtime_resources()})
    remover = reset.Reset(module)
    with mock.patch.object(remover, "run", side_effect=[shown, "", ""]) as run:
        remover.delete_filters("eth0")
    assert [" ".join(call.args) for call in run.mock_calls] == [
        "tc -j filter show dev eth0 ingress",
        "tc filter delete dev eth0 ingress pref 1 handle 0x1 bpf",
        "tc -j filter show dev eth0 egress",
    ]


@pytest.mark.parametrize(
    ("name", "matches"), [("lxcbr0", False), ("lxc2f6b0c9d1e34", True), ("eth0", False)]
)
def test_reset_interface_patterns_match_cilium_pods_but_not_the_lxc_bridge(
    name: str, *, matches: bool
) -> None:
    patterns = reset_action.runtime_resources()["interfaces"]
    assert any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns) is matches


def test_host_reset_handles_every_kind_of_cni_resource() -> None:
    """Resources of an unknown kind would remain on the host."""
    leaves = reset_action.runtime_resources()
    assert leaves.keys() <= reset.RUNTIME_RESOURCES.keys()
    assert {"flannel.1", "vxlan.calico", "cali*"} <= {*leaves["interfaces"]}
