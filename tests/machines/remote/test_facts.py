"""What stands in the way on machines: each thing said, with its cure, all at once."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.x509.oid import NameOID
from machines_found import FIT, machine

from labtool.console import Console
from labtool.errors import PreflightError, UsageError
from labtool.lifecycle.decide import decide
from labtool.machines.remote import facts, probe, ssh_topology
from labtool.machines.remote.facts import Facts
from labtool.machines.remote.hosts import RemoteHost
from labtool.machines.ssh import SshProvider
from labtool.pki.cert_specs import identity_leaves
from labtool.plan.components import Role
from labtool.spec import lab_spec, lab_yaml
from labtool.state import lab


def test_the_probe_runs_with_nothing_but_python() -> None:
    """Without our package, and from standard input, as a machine gets it."""
    with Path(probe.__file__).open("rb") as program:
        argv = [sys.executable, "-I", "-S", "-"]
        done = subprocess.run(argv, stdin=program, capture_output=True, check=True)
    found = Facts.parse(done.stdout.decode(), uid=0, sudo=True, clock=0.0)
    assert found.architecture == FIT.architecture
    assert ("lo", "127.0.0.1/8") in found.addresses
    assert abs(found.now - time.time()) < 60
    assert found.memory_mib > 0
    assert found.hostname


def test_the_probe_sees_every_address_of_a_card() -> None:
    """The lab's may be the second one, and may have a label."""
    add = "ip address add 192.0.2.10/24 dev lo && ip address add 10.0.0.10/16 dev lo label lo:1"
    apart = ["unshare", "--map-root-user", "--net", "sh", "-c"]
    if subprocess.run([*apart, "true"], check=False, capture_output=True).returncode:
        pytest.skip("this user can't have a network namespace")
    argv = [*apart, f"{add} && exec {sys.executable} -I -S {probe.__file__}"]
    done = subprocess.run(argv, capture_output=True, check=True)
    there = [["lo", "192.0.2.10/24"], ["lo", "10.0.0.10/16"]]
    assert json.loads(done.stdout)["addresses"] == there


def test_the_probe_reads_routes_and_listeners(monkeypatch: pytest.MonkeyPatch) -> None:
    """From /proc alone; a stock machine may have no `ip` and no `ss`."""
    head = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT"
    files = {
        "/proc/net/route": f"{head}\neth0 00000000 010011AC 0003 0 0 0 00000000 0 0 0\n"
        "eth1 00001EAC 00000000 0001 0 0 0 00FFFFFF 0 0 0\n",
        "/proc/net/tcp": "sl\n 0: 00000000:0016 00000000:0000 0A\n 1: 0100007F:1F90 0:0 01\n",
        "/proc/net/udp6": "sl\n 0: 00000000000000000000000000000000:0044 0:0 07\n",
        "/proc/net/raw6": "sl\n 12: 00000000000000000000000000000000:003A 0:0 07\n",
        "/etc/resolv.conf": "nameserver 127.0.0.53\n",
        "/run/systemd/resolve/resolv.conf": "nameserver 127.0.0.1\nnameserver 192.0.2.7\n",
    }
    monkeypatch.setattr(probe, "text", lambda path: files.get(path, ""))
    assert probe.routes() == ["172.30.0.0/24"]
    assert probe.listeners() == ["raw 58", "tcp 22", "udp 68"]
    # T46: a host with systemd-resolved.
    assert probe.nameservers() == ["192.0.2.7"]


@pytest.mark.parametrize(
    ("said", "found"),
    [("yes", ["ufw.service", "nftables.service"]), ("no", ["nftables.service"])],
)
def test_ufw_is_a_firewall_once_it_is_switched_on(
    said: str, found: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its unit is active on each stock Ubuntu."""
    states = subprocess.CompletedProcess([], 3, "active\ninactive\nactive\n", "")
    monkeypatch.setattr(probe.subprocess, "run", lambda *_, **__: states)
    monkeypatch.setattr(probe.shutil, "which", lambda _: "/bin/systemctl")
    monkeypatch.setattr(probe, "text", lambda _: f"# Set to yes\nENABLED={said}\nLOGLEVEL=low\n")
    assert probe.firewalls() == found


def test_the_probe_finds_what_others_configured(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Networks of containers; haproxy only where somebody gave it something to do."""
    there = tmp_path / "87-podman.conflist"
    there.touch()
    monkeypatch.setattr(probe, "NETWORKS", (f"{tmp_path.relative_to('/')}/*.conf*",))
    # Of `printf global | md5sum`, as dpkg notes it.
    row = "Conffiles:\n /etc/haproxy/haproxy.cfg 9c70933aff6b2a6d08c687a6cbb6b765\n"
    files = {"/var/lib/dpkg/status": row}
    monkeypatch.setattr(probe, "text", lambda path: files.get(path, ""))
    assert probe.configured() == [str(there)]
    files[probe.HAPROXY] = "global"
    assert probe.configured() == [str(there)]
    files[probe.HAPROXY] = "global\nfrontend mine"
    assert probe.configured() == [probe.HAPROXY, str(there)]


def test_machines_that_lack_nothing_are_taken() -> None:
    """NAT first, the lab's interface second; names in lower case (T06)."""
    fit = [machine(1), machine(2, Role.WORKER)]
    assert facts.mistakes(fit, "mine") == []
    assert facts.warnings(fit) == []
    assert fit[0].name == "host1.lab.example"
    assert fit[0].interface == ("eth1", "10.1.0.11/24")


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"sudo": False}, "sudo asks for a password"),
        ({"system": "arch"}, "runs arch; the roles support debian and ubuntu"),
        ({"architecture": "riscv64"}, "is riscv64, but the binaries are built for"),
        ({"systemd": False}, "systemd is not PID 1"),
        ({"clock": -601.0}, "its clock is 601 s behind"),
        ({"memory_mib": 100}, "has 100 MiB of memory free; 900 MiB are needed"),
        ({"disk_free_mib": 10}, "has 10 MiB free in /var"),
        ({"addresses": (("eth0", "10.9.9.9/24"),)}, "no interface has 10.1.0.11; set node_address"),
        ({"lab": "other"}, "already belongs to lab other; use another host"),
        ({"clusters": ("/etc/kubernetes/admin.conf",)}, "is or was part of another cluster"),
        ({"engines": ("/usr/bin/dockerd",)}, "uninstall the engine if it is not needed"),
        ({"hostname": "a" * 53}, "use at most 52"),
        ({"hostname": "a..b"}, "invalid node name"),
        ({"hostname": "under_score"}, "invalid node name"),
    ],
)
def test_each_fault_of_a_machine_is_said(wrong: dict[str, Any], said: str) -> None:
    """By the machine's name in the inventory."""
    found = facts.mistakes([machine(1, **wrong)], "mine")
    assert len(found) == 1
    assert found[0].startswith("host1: ")
    assert said in found[0]


def test_a_machine_that_kubeadm_reset_has_left_is_freed_by_one_message() -> None:
    """It leaves programs and the pod network: each would be another refusal of the same command."""
    left = {
        "clusters": ("/usr/bin/kubelet",),
        "engines": ("/usr/bin/containerd",),
        "configured": ("/etc/cni/net.d/10-flannel.conflist", "/etc/cni/net.d/87-podman.conflist"),
    }
    said = facts.mistakes([machine(1, **left)], "mine")
    assert all(any(file in line for line in said) for files in left.values() for file in files)
    assert "purge" in said[0]
    assert "kubeadm reset" not in "".join(said)


@pytest.mark.parametrize(
    ("files", "cure"),
    [
        (["/etc/kubernetes/admin.conf"], "cluster: kubeadm reset"),
        (["/var/lib/etcd/member"], "cluster: rm -r /var/lib/etcd"),
        (["/etc/kubernetes/admin.conf", "/var/lib/etcd/member"], "reset, then rm -r /var/lib/etcd"),
        (["/var/lib/rancher/k3s"], "cluster: k3s-uninstall.sh"),
    ],
)
def test_each_kind_of_cluster_has_its_own_way_to_go(files: list[str], cure: str) -> None:
    """`kubeadm reset` knows of no k3s, and leaves an etcd that kubeadm didn't start."""
    (said,) = facts.mistakes([machine(1, clusters=tuple(files))], "mine")
    assert cure in said


def test_a_name_is_as_long_as_its_certificates_allow() -> None:
    """A kubelet's say `system:node:` before it; nothing else has one."""
    node, member = machine(1, hostname="a" * 52), machine(2, Role.ETCD, hostname="b" * 63)
    assert facts.mistakes([node, member], "mine") == []
    # cryptography refuses what is too long for a certificate.
    x509.NameAttribute(NameOID.COMMON_NAME, identity_leaves(node.name)["kubelet.conf"].common_name)


def test_what_a_lab_of_ours_has_taken_is_not_asked_for_again() -> None:
    """The same command again finds its own files, its own memory and its own disk."""
    used = {"lab": "mine", "bundle": "x", "clusters": ("/etc/kubernetes/admin.conf",)}
    again = machine(1, memory_mib=100, disk_free_mib=10, **used)
    assert facts.mistakes([again], "mine") == []


def test_a_balancer_may_run_docker() -> None:
    """Nothing of a lab's there is a container."""
    engine = machine(1, Role.LOAD_BALANCER, engines=("/usr/bin/dockerd",))
    assert facts.mistakes([engine], "mine") == []


@pytest.mark.parametrize(
    ("role", "file", "said"),
    [
        (Role.LOAD_BALANCER, "/etc/haproxy/haproxy.cfg", "is already a load balancer"),
        (Role.WORKER, "/etc/cni/net.d/87-podman-bridge.conflist", "a CNI configuration"),
        (Role.WORKER, "/etc/haproxy/haproxy.cfg", ""),
        (Role.LOAD_BALANCER, "/etc/cni/net.d/87-podman-bridge.conflist", ""),
    ],
)
def test_a_configuration_that_the_lab_would_replace_or_take_for_its_own_is_refused(
    role: Role, file: str, said: str
) -> None:
    """What other machines of a lab don't read may stay; and a lab that is there has its own."""
    found = facts.mistakes([machine(1, role, configured=(file,))], "mine")
    assert len(found) == bool(said)
    assert said in "".join(found)
    assert file in "".join(found) or not said
    assert facts.mistakes([machine(1, role, configured=(file,), lab="mine")], "mine") == []


@pytest.mark.parametrize(
    ("reached", "address"), [("10.0.0.10", "10.0.0.10"), ("127.0.0.1", "192.0.2.10")]
)
def test_of_a_card_with_two_addresses_the_one_that_is_reached_is_the_labs(
    reached: str, address: str
) -> None:
    """Behind a forwarded port it is the first, as `ip address` has them."""
    there = (("eth0", "192.0.2.10/24"), ("eth0", "10.0.0.10/24"))
    host = RemoteHost("m1", Role.MASTER, "", "", (("hostname", reached),))
    found = facts.Machine(host, replace(FIT, addresses=there))
    assert found.interface == ("eth0", f"{address}/24")


@pytest.mark.parametrize(
    ("reached", "cards", "address"),
    [
        ("127.0.0.1", {"eth0": "10.0.2.15"}, "10.0.2.15"),
        ("127.0.0.1", {"eth0": "10.0.2.15", "docker0": "172.17.0.1"}, "10.0.2.15"),
        # A lab is there, with Cilium.
        ("127.0.0.1", {"eth0": "10.0.2.15", "cilium_host": "10.244.0.9"}, "10.0.2.15"),
        ("127.0.0.1", {"eth0": "10.0.2.15", "eth1": "10.1.0.1"}, "127.0.0.1"),
        ("10.1.0.1", {"eth0": "10.0.2.15", "eth1": "10.1.0.1"}, "10.1.0.1"),
    ],
)
def test_the_labs_address_is_one_that_others_reach(
    reached: str, cards: dict[str, str], address: str
) -> None:
    """Vagrant forwards a port of 127.0.0.1; of several cards the user names one."""
    there = (("lo", "127.0.0.1/8"), *((name, f"{ip}/24") for name, ip in cards.items()))
    host = RemoteHost("m1", Role.MASTER, "", "", (("hostname", reached),))
    found = facts.Machine(host, replace(FIT, addresses=there))
    assert found.address == address
    assert bool(found.interface) == (address != "127.0.0.1")


@pytest.mark.parametrize(
    ("second", "said"),
    [
        ({"machine_id": f"{1:032x}"}, "host1 and host2 have the same machine-id"),
        ({"hostname": "host1.lab.example"}, "are both named host1.lab.example"),
        ({"cgroup_version": 1}, "cgroup v1 on host2 and v2 elsewhere"),
    ],
)
def test_each_fault_between_machines_is_said(second: dict[str, Any], said: str) -> None:
    """Clones, equal names, unlike kernels."""
    (found,) = facts.mistakes([machine(1), machine(2, Role.WORKER, **second)], "mine")
    assert said in found


def test_one_machine_under_two_names_is_seen() -> None:
    """By its machine-id and its addresses."""
    one = machine(1)
    host = RemoteHost("alias", Role.WORKER, one.address, "", ())
    found = facts.mistakes([one, facts.Machine(host, one.facts)], "mine")
    assert "host1 and alias are the same host" in found


def test_a_clock_that_is_a_little_off_is_a_warning() -> None:
    """From where etcd warns on; and a firewall that may be in the way."""
    off = machine(1, clock=2.0, firewalls=("ufw.service",))
    assert facts.mistakes([off], "mine") == []
    said = facts.warnings([off])
    assert said[0] == "host1: its clock is 2 s ahead"
    assert "ufw.service is active" in said[1]


def asked(**more: Any) -> lab_spec.LabSpec:
    """A lab over SSH."""
    return lab_yaml.build(
        {"provider": "ssh", "ssh": {"inventory": "/x", **more.pop("ssh", {})}, **more}
    )


def test_the_plan_takes_names_and_addresses_from_the_machines() -> None:
    """And the way in from the balancer; all of it survives JSON."""
    balancer = machine(9, Role.LOAD_BALANCER)
    made = ssh_topology.plan(asked(), [balancer, machine(1), machine(2), machine(3)])
    assert [n.name for n in made.masters] == [f"host{i}.lab.example" for i in (1, 2, 3)]
    assert made.masters[0].own_name == "Host1.Lab.Example"
    assert made.masters[0].become
    assert made.endpoint == "10.1.0.19:6443"
    assert made.api_server == "https://10.1.0.19:6443"
    assert made.subnet == "10.1.0.0/24"
    assert made.nameservers == ("10.0.2.3",)
    assert type(made).from_dict(json.loads(made.as_json())) == made
    assert "docker-dns" not in {c.name for c in made.components(made.masters[0])}


def test_another_way_to_the_api_is_in_its_certificates() -> None:
    """A forwarded port of a virtual machine, say (T33)."""
    made = ssh_topology.plan(asked(ssh={"api": "vm.example:16443"}), [machine(1)])
    assert made.api_server == "https://vm.example:16443"
    assert "vm.example" in made.api_sans


def test_ranges_that_hide_a_route_of_a_machine_are_refused() -> None:
    """T11, on the machines instead of this one."""
    vpn = machine(1, routes=("10.244.3.0/24",))
    with pytest.raises(PreflightError) as raised:
        ssh_topology.plan(asked(), [vpn])
    assert "network.pods 10.244.0.0/16 overlaps the route 10.244.3.0/24 of host1" in str(
        raised.value
    )
    ours = machine(1, routes=("10.244.3.0/24",), lab="mine")
    assert ssh_topology.plan(asked(), [ours]).pod_cidr == "10.244.0.0/16"


def test_an_api_that_can_not_be_reached_from_here_is_said_before_anything_is_sent() -> None:
    """Behind a jump host or a forwarded port; one that nobody serves yet is as it should be."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    ssh_topology.require_way_in(
        ssh_topology.plan(asked(ssh={"api": f"127.0.0.1:{port}"}), [machine(1)])
    )
    # An address of this machine's own that leads nowhere.
    behind = ssh_topology.plan(asked(ssh={"api": "255.255.255.255:6443"}), [machine(1)])
    with pytest.raises(PreflightError, match="unreachable from this host") as caught:
        ssh_topology.require_way_in(behind)
    assert "--set ssh.api=" in caught.value.next_step


def test_an_add_on_whose_port_is_taken_is_refused_before_anything_is_made(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The first look at the machines sees the web server; making the cluster takes minutes."""
    web = machine(2, Role.WORKER, listeners=("tcp 22", "tcp 443", "udp 80"))
    monkeypatch.setattr(SshProvider, "inspect", lambda *_: [machine(1), web])
    with pytest.raises(UsageError, match="gateway needs host ports") as raised:
        decide(asked(addons=["metrics", "gateway"]), Console(quiet=True))
    assert raised.value.cause == "host2: 443"
    assert not lab.known()
