"""One SSH host whose node address this computer cannot reach: a QEMU guest, or a container.

The tests share the lab and run in order; the last one deletes it.
"""

from __future__ import annotations

import hashlib
import re
import secrets
import shutil
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from labtool import paths
from labtool.console import Console
from labtool.preflight import host_setup
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import Lab, execute, until

sys.path += [str(ROOT / "molecule" / name) for name in ("ssh", "vm")]
import machine
import machines

pytestmark = pytest.mark.e2e
TOOLS = {"qemu-system-x86_64": "qemu-system-x86", "mmdebstrap": "mmdebstrap", "mke2fs": "e2fsprogs"}
CONNECT = "timeout 3 bash -c '</dev/tcp/{}/443'"
# Counts and drops what would leave the host, so that not even a failing test leaks a packet.
COUNTER = """
nft add table ip t
nft add chain ip t c '{ type filter hook postrouting priority 200; }'
nft add rule ip t c oifname '"e*"' ip daddr '{ 10.244.0.0/16, 10.96.0.0/16 }' counter drop
"""


@contextmanager
def guest(name, directory):
    if missing := [package for tool, package in TOOLS.items() if not shutil.which(tool)]:
        host_setup.install_packages(Console(), missing, "the guest needs packages", install=True)
    inputs = (Path(machine.__file__), ROOT / "roles/machine/defaults/main.yml")
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in inputs)).hexdigest()
    cached = paths.private_dir(paths.cache_dir() / "test-vm") / digest[:12]
    try:
        machine.up(cached)
        yield ("-f", str(cached / "lab.yaml"), "--allow-external")
    finally:
        machine.stop(cached)


@contextmanager
def container(name, directory):
    try:
        inventory = machines.up(name, directory, {"m": 1}, prepared=True)
        (host,) = yaml.safe_load(inventory.read_bytes())["all"]["children"]["masters"][
            "hosts"
        ].values()
        block = f"iptables -A INPUT ! -i lo ! -s 10.244.0.0/16 -d {host['node_address']} -j DROP"
        execute("docker", "exec", f"{name}-m1", *block.split())
        api = f"{host['ansible_host']}:6443"
        yield (f"--inventory={inventory}", "--accept-new", f"--set=ssh.api={api}")
    finally:
        machines.down(name)


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(container, marks=[pytest.mark.ssh, pytest.mark.feature("ssh-hosts")]),
        pytest.param(
            guest,
            marks=[
                pytest.mark.vm,
                pytest.mark.feature("ssh-vm"),
                pytest.mark.release("emulated guest"),
            ],
        ),
    ],
)
def lab(request, cli, tmp_path_factory):
    name = f"e2e-forwarded-{secrets.token_hex(2)}"
    with request.param(name, tmp_path_factory.mktemp("host")) as args:
        yield Lab(cli, name, args, cli.run("create", *args, "--name", name, timeout=1800))


@pytest.fixture(scope="module")
def root(lab, tmp_path_factory):
    """Runs a script on the host, also after the lab's state directory is deleted."""
    copy = tmp_path_factory.mktemp("ssh")
    config, known = (shutil.copy(lab.state / name, copy) for name in ("ssh_config", "known_hosts"))
    ssh = (
        "ssh",
        f"-F{config}",
        f"-oUserKnownHostsFile={known}",
        lab.topology["nodes"][0]["machine"],
    )
    return lambda script: execute(*ssh, "sudo sh -eu", stdin=script).out


def test_status_reports_every_component_on_a_port_forwarded_host(lab):
    status = lab.run("status", "--json", code=None).data
    assert [node["kubernetes"] for node in status["nodes"]] == ["Ready"]
    # The readiness of a static pod can lag behind `create`.
    until(lambda: not lab.run("status", code=None).code, 120, "the lab is healthy")


def test_etcd_status_reports_the_leader_on_a_port_forwarded_host(lab):
    shown = lab.cli.run("etcd", "status", lab.name).out
    assert "leader" in shown
    assert "quorum: 1 of 1 voting members available" in shown


def test_etcd_port_checks_pass_on_a_port_forwarded_host(lab):
    findings = lab.cli.run("etcd", "check", lab.name, "--only=S1,S14", "--json").data["findings"]
    assert {finding["level"] for finding in findings} == {"ok"}, findings


@pytest.mark.feature("ssh-drill")
@pytest.mark.feature("ssh-hosts")
@pytest.mark.heavy
@pytest.mark.release("variant")
@pytest.mark.parametrize(
    "lab",
    [pytest.param(container, marks=[pytest.mark.ssh, pytest.mark.feature("ssh-hosts")])],
    indirect=True,
)
def test_default_drill_passes_on_a_port_forwarded_host(lab):
    report = lab.cli.run("etcd", "drill", lab.name, "--max-outage=2m", "--json", timeout=900).data
    effective = {fault["name"] for fault in report["faults"] if not fault["no_effect"]}
    assert effective >= {"kill-all", "exceed-quota", "restore-snapshot", "renew-certificates"}


def test_verify_passes_on_a_port_forwarded_host(lab):
    areas = ("HOST", "PORTS", "ETCD", "RUNTIME", "PROXY-NODE", "PROXY-POD", "DNS-SERVICE")
    assert len(lab.verified(*areas)) > 20


@pytest.mark.parametrize("address", ["10.244.200.9", "10.96.200.9"])
def test_pod_and_service_traffic_stays_on_a_port_forwarded_host(root, address):
    """Untracked packets bypass kube-proxy's rules, as if the rules were missing."""

    def leaked():
        shown = root(f"{CONNECT.format(address)} || nft list chain ip t c")
        return int(re.search(r"packets (\d+)", shown)[1])

    root(f"""{COUNTER}
    nft add chain ip t raw '{{ type filter hook output priority raw; }}'
    nft add rule ip t raw ip daddr {address} notrack""")
    try:
        assert leaked() == 0
        root("systemctl stop labtool-containment")
        assert leaked() > 0
    finally:
        root("systemctl start labtool-containment; nft delete table ip t")
    root(CONNECT.format("10.96.0.1"))


def test_cluster_cidr_that_contains_an_ssh_client_is_not_routed_to_labtool0(lab, root):
    (address,) = lab.addresses.values()  # the kubelet drops such packets to 127.0.0.1
    client = f"socat -u TCP:{address}:22,bind=10.96.200.1 /dev/null"
    root(f"ip address add 10.96.200.1/32 dev lo; systemd-run --unit=client {client}")
    play = lab.state / "machine.yml"
    play.write_text("- {hosts: all, roles: [machine]}")
    env = lab.cli.env | {"ANSIBLE_CONFIG": str(lab.state / "ansible.cfg")}
    execute(sys.executable, "-m", "ansible", "playbook", str(play), env=env)
    assert root("ip route show dev labtool0 | cut -d' ' -f1").split() == ["10.244.0.0/16"]


def test_stopped_etcd_member_is_reported_on_a_port_forwarded_host(lab, root):
    root("systemctl stop kubelet; kill -KILL $(pidof etcd)")
    assert "the port is closed" in " ".join(
        lab.cli.run("etcd", "status", lab.name, code=1).out.split()
    )


def test_lab_delete_removes_traffic_containment_and_host_names_from_ssh_host(lab, root):
    traces = "ls /sys/class/net /etc/systemd/system/*; cat /etc/hosts"
    expected = {"labtool0", "labtool-containment.service", "labtool"}
    assert set(re.findall(r"labtool\S*", root(traces))) == expected
    lab.delete()
    assert "labtool" not in root(traces)
