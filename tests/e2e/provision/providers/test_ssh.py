"""Tests a lab on stock Debian hosts over SSH, and that deleting it restores the hosts."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers import pace
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import AGNHOST, CommandLine, Labs, execute, until
from tests.helpers.e2e.ssh_hosts import SshHosts

sys.path.insert(0, str(ROOT / "molecule" / "ssh"))
import machines

pytestmark = [pytest.mark.e2e, pytest.mark.ssh, pytest.mark.feature("ssh-hosts")]


@pytest.fixture(scope="module")
def stock(labs: Labs, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SshHosts]:
    """One host for each node role."""
    name = labs.name("ssh")
    directory = tmp_path_factory.mktemp("machines")
    yield SshHosts(name, machines.up(name, directory, dict.fromkeys(machines.GROUPS, 1)))
    machines.down(name)


@pytest.mark.release("variant")
def test_lab_on_ssh_hosts_is_created_and_deleted_without_leftovers(
    stock: SshHosts, cli: CommandLine, log: Path
) -> None:
    """The host names contain dots, and an interrupted transfer must resume."""
    before = stock.traces()
    create = ("create", "--inventory", str(stock.inventory), "--name", stock.name)
    try:
        _assert_unknown_host_key_is_rejected(stock, cli, create)
        _assert_transfer_resumes(stock, cli, (*create, "--accept-new"), log)
        _assert_commands_work(stock, cli, create)
    finally:
        cli.run("delete", stock.name, "--yes")
    after = stock.traces()
    for name, lines in before.items():
        assert sorted(set(after[name]) - set(lines)) == [], f"left on {name}"
        assert sorted(set(lines) - set(after[name])) == [], f"lost on {name}"
    assert "nothing to delete" in cli.run("delete", stock.name, "--yes").err


def _assert_unknown_host_key_is_rejected(
    stock: SshHosts, cli: CommandLine, create: tuple[str, ...]
) -> None:
    stderr = cli.run(*create, code=1).err
    machine = f"{stock.name}-m1"
    key = stock.on(machine, "ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub").split()[1]
    assert f"{machine}: the host key of" in stderr
    assert key in stderr
    assert "--accept-new" in stderr
    assert not cli.state(stock.name).exists()


def _assert_transfer_resumes(
    stock: SshHosts, cli: CommandLine, create: tuple[str, ...], log: Path
) -> None:
    """Drop the connection during the archive transfer, and check that `create` resumes it."""
    machine = f"{stock.name}-m1"
    size = "stat -c %s /var/lib/labtool/bundle.tar.gz.partial 2>/dev/null || echo 0"
    job = cli.start(*create, log=log)
    until(lambda: int(stock.on(machine, size)) > 20e6, 300, "the transfer has begun")
    stock.on(machine, "pkill -f 'sshd: ops'")
    assert job.wait(timeout=pace.scaled(120)) == 1
    stderr = log.read_text(encoding="utf-8")
    assert f"{machine}: the transfer was interrupted after" in stderr
    arrived = int(stock.on(machine, size))
    assert arrived > 20e6
    # The hard link grows only if the transfer appends to the existing file instead of replacing it.
    stock.on(machine, "ln /var/lib/labtool/bundle.tar.gz.partial /var/lib/labtool/witness")
    cli.run(*create, timeout=400)
    kept = int(
        stock.on(machine, "stat -c %s /var/lib/labtool/witness; rm /var/lib/labtool/witness")
    )
    assert kept > arrived


def _assert_commands_work(stock: SshHosts, cli: CommandLine, create: tuple[str, ...]) -> None:
    again = cli.run(*create).err
    assert "0 changed" in again
    mistyped = stock.inventory.with_stem("mistyped")
    mistyped.write_text(stock.inventory.read_text().replace("vars:", "vars:\n    ansible_port: 2"))
    assert "host is unreachable" in cli.run(*create[:2], str(mistyped), *create[3:], code=1).err
    nodes = cli.run("status", stock.name, "--json").data["nodes"]
    assert {n["node"]: n["kubernetes"] for n in nodes} == {
        "m1.lab.example": "Ready",
        "w1.lab.example": "Ready",
        "lb1.lab.example": "-",
        "e1.lab.example": "-",
    }
    assert '"level":' in cli.run("logs", stock.name, "e1.lab.example", "etcd").out
    user_id = cli.run("shell", stock.name, "w1.lab.example", "--", "id", "-u").out
    assert user_id.strip() == "0"
    assert "cannot start or stop the SSH hosts" in cli.run("stop", stock.name, code=2).err
    other = cli.run(*create[:3], "--name", f"{stock.name}-2", "--accept-new", code=1).err
    assert f"already belongs to lab {stock.name}" in other


@pytest.fixture(scope="module")
def kubespray(
    labs: Labs, cli: CommandLine, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[SshHosts]:
    """A lab on three control-plane hosts and a worker, without a load balancer."""
    name, directory = labs.name("spray"), tmp_path_factory.mktemp("kubespray")
    try:
        machines.up(name, directory, {"m": 3, "w": 1}, prepared=True)
        inventory = directory / "kubespray.ini"
        created = cli.run("create", "--inventory", str(inventory), "--name", name, timeout=500)
        assert "not using unused.invalid: group bastion" in created.err
        hosts = SshHosts(name, inventory)
        yield hosts
        cli.run("delete", name, "--yes")
        assert hosts.on(f"{name}-w1", "pidof haproxy; ls /etc/haproxy/ca.crt 2>/dev/null") == ""
    finally:
        machines.down(name)


def test_kubespray_inventory_sets_addresses_and_taints(
    kubespray: SshHosts, cli: CommandLine
) -> None:
    nodes = cli.run("kubectl", kubespray.name, "--", "get", "nodes", "-o", "json").data["items"]
    inventory = kubespray.inventory.read_text(encoding="utf-8")
    assert all(f"ip={node['status']['addresses'][0]['address']}\n" in inventory for node in nodes)
    tainted = {n["metadata"]["name"][:2]: bool(n["spec"].get("taints")) for n in nodes}
    assert tainted == {"m1": True, "m2": True, "m3": False, "w1": False}


def test_kubespray_lab_passes_verify_and_diff(kubespray: SshHosts, cli: CommandLine) -> None:
    cli.run("verify", kubespray.name, "--json", timeout=400)
    cli.run("diff", kubespray.name)


@pytest.mark.release("variant")
def test_kubespray_lab_keeps_working_while_its_first_host_is_frozen(
    kubespray: SshHosts, cli: CommandLine
) -> None:
    first = kubespray.containers[f"{kubespray.name}-m1"]
    first.pause()  # unlike a stopped host, it does not even reject connections
    try:
        _assert_cluster_works_without_first_host(kubespray.name, cli)
    finally:
        first.unpause()


@pytest.mark.release("variant")
def test_cluster_playbook_does_not_restart_the_api_proxy_of_a_kubespray_lab(
    kubespray: SshHosts, cli: CommandLine
) -> None:
    proxy = kubespray.on(f"{kubespray.name}-w1", "pidof haproxy")
    playbook = (sys.executable, "-m", "ansible", "playbook", str(ROOT / "playbooks/cluster.yml"))
    env = cli.env | {
        "ANSIBLE_COLLECTIONS_PATH": str(ROOT / "labtool" / "collections"),
        "ANSIBLE_ROLES_PATH": str(ROOT / "roles"),
    }
    options = ("-i", str(kubespray.inventory), "-e", f"lab_name={kubespray.name}")
    assert "not using unused.invalid" in execute(*playbook, *options, env=env, timeout=400).err
    assert kubespray.on(f"{kubespray.name}-w1", "pidof haproxy") == proxy != ""


@pytest.mark.feature("ssh-drill")
@pytest.mark.heavy
@pytest.mark.release("variant")
def test_default_drill_passes_on_a_kubespray_lab(kubespray, cli):
    report = cli.run("etcd", "drill", kubespray.name, "--json", timeout=1800).data
    effective = {fault["fault"] for fault in report["faults"] if not fault["no_effect"]}
    assert effective == {f"X{number}" for number in range(1, 15)}
    cli.run("diff", kubespray.name)
    cli.run("verify", kubespray.name, "ETCD", "APISERVER", "--json", timeout=400)


def _assert_cluster_works_without_first_host(name: str, cli: CommandLine) -> None:
    kubectl = ("kubectl", name, "--", "--request-timeout=10s")
    on_worker = '--overrides={"spec": {"nodeName": "w1.lab.example"}}'
    pod = ("run", "after", f"--image={AGNHOST}", on_worker, "--", "pause")
    until(lambda: cli.run(*kubectl, *pod, code=None).code == 0, 60, "the API accepts writes")
    # The worker's kubelet reaches the API only through its proxy.
    phase = ("get", "pod", "after", "-o", "jsonpath={.status.phase}")
    until(lambda: cli.run(*kubectl, *phase).out == "Running", 60, "the pod is running")
    cli.run("kubeconfig", name)
    assert (
        cli.run(*kubectl, "--kubeconfig", str(cli.kubeconfig), "get", "--raw=/readyz").out == "ok"
    )
    status = cli.run("status", name, "--json", code=None).data
    assert status["api"] == "ready"
    assert "m1.lab.example" in str(status["causes"])
    assert "m1.lab.example" in cli.run("verify", name, "LB", code=1).err
