"""Tests reading and validating a user's Ansible inventory, and the generated ssh_config."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from ansible.plugins.inventory import expand_hostname_range
from hypothesis import given, seed
from hypothesis import strategies as st

from labtool.errors import SpecError, UsageError
from labtool.etcd.health import inventory_target
from labtool.etcd.health.node_facts import NodeFacts
from labtool.model.plan.components import Role
from labtool.model.spec import lab_yaml
from labtool.provision.providers.remote import host_ranges, hosts, ssh_config

HA = """\
all:
  vars: {ansible_user: admin, ansible_ssh_private_key_file: ~/.ssh/lab}
  children:
    load_balancers: {hosts: {lb: {ansible_host: 10.0.0.5}}}
    masters:
      hosts:
        CP1.Example: {ansible_host: 10.0.0.11, node_address: 10.1.0.11}
        cp[2:3]: {ansible_port: 2222}
    workers: {hosts: {w1: {node_name: worker-one}}}
    other: {hosts: {bastion: {}}}
"""


def write_inventory(directory: Path, text: str) -> Path:
    """Write an inventory file and return its path."""
    path = directory / "hosts.yml"
    path.write_text(text, encoding="utf-8")
    return path


def test_inventory_groups_set_roles_and_variables_set_ssh_options(tmp_path: Path) -> None:
    """The inventory uses host ranges, group variables and an unrelated group."""
    by_name = {h.machine: h for h in hosts.read(write_inventory(tmp_path, HA)).hosts}
    assert list(by_name) == ["lb", "CP1.Example", "cp2", "cp3", "w1"]
    assert by_name["CP1.Example"].role is Role.MASTER
    assert by_name["CP1.Example"].address == "10.1.0.11"
    expected = {
        "hostname": "10.0.0.11",
        "user": "admin",
        "port": "22",
        "identityfile": "~/.ssh/lab",
    }
    assert expected.items() <= dict(by_name["CP1.Example"].options).items()
    assert dict(by_name["cp2"].options)["port"] == "2222"
    assert by_name["w1"].name == "worker-one"
    assert hosts.topology_name(by_name.values()) == "3-master-1-worker"


def test_ini_inventory_is_supported(tmp_path: Path) -> None:
    text = "[masters]\nm1 ansible_host=10.0.0.1\n[etcd]\ne[1:3]\n"
    assert (
        hosts.topology_name(hosts.read(write_inventory(tmp_path, text)).hosts) == "1-master-3-etcd"
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[workers]\nw1\n", "no control-plane hosts found"),
        ("[masters]\nm1\n[workers]\nw1 nonsense\nw2\n", "got: nonsense"),
        ("[masters]\nm1\0\n", "null characters"),
        pytest.param("#" * (5 << 20), "larger than 4 MiB", id="oversized"),
        ("[masters]\nm1 ansible_ssh_common_args='-o Nonsense=1'\n", "Bad configuration option"),
        ("[masters]\nm1 ansible_host='{{ x }}'\n", "'x' is undefined"),
        ("# nothing yet\n", "Ansible found no hosts"),
    ],
)
def test_invalid_inventory_is_rejected_with_specific_message(
    tmp_path: Path, text: str, message: str
) -> None:
    with pytest.raises(SpecError) as raised:
        hosts.read(write_inventory(tmp_path, text))
    assert message in str(raised.value)


def test_missing_inventory_is_rejected(tmp_path: Path) -> None:
    """Ansible itself would continue with no hosts."""
    with pytest.raises(UsageError, match="inventory not found"):
        hosts.read(tmp_path / "nothing.yml")


def test_topology_that_differs_from_inventory_is_rejected(tmp_path: Path) -> None:
    """If the topology is omitted, it is derived from the groups."""
    inventory = write_inventory(tmp_path, HA)
    over_ssh = {"provider": "ssh", "ssh": {"inventory": str(inventory)}}
    remote_hosts = hosts.read(inventory).hosts
    assert (
        hosts.with_topology(lab_yaml.build(over_ssh), remote_hosts).topology == "3-master-1-worker"
    )
    with pytest.raises(UsageError, match="topology 3-master-1-worker, not 5-master"):
        hosts.with_topology(lab_yaml.build({**over_ssh, "topology": "5-master"}), remote_hosts)


def test_openssh_resolves_generated_config_as_intended(tmp_path: Path) -> None:
    """It covers a jump host, a key path with a space, and precedence over the user's own file."""
    text = (
        "[masters]\nm1 ansible_host=10.0.0.1 ansible_user=me "
        "ansible_ssh_private_key_file='/a key' ansible_ssh_common_args='-J bastion'\n"
    )
    user_config = tmp_path / "user_config"
    user_config.write_text("Host m1\n  User other\nHost bastion\n  HostName 192.0.2.1\n", "utf-8")
    config = tmp_path / "ssh_config"
    known_hosts = tmp_path / "known hosts"
    host_options = [
        (h.machine, h.options) for h in hosts.read(write_inventory(tmp_path, text)).hosts
    ]
    config.write_text(ssh_config.render(host_options, known_hosts, [user_config]), "utf-8")

    def resolved(name: str) -> dict[str, str]:
        argv = ["ssh", "-G", "-F", str(config), name]
        output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
        return dict(line.partition(" ")[::2] for line in output.splitlines())

    options = resolved("m1")
    assert options["hostname"] == "10.0.0.1"
    assert options["user"] == "me"
    assert options["identityfile"] == "/a key"
    assert options["proxyjump"] == "bastion"
    assert options["stricthostkeychecking"] in {"true", "yes"}
    assert str(known_hosts) in options["userknownhostsfile"]
    assert resolved("bastion")["hostname"] == "192.0.2.1"


def resolved_options(tmp_path: Path, variables: str, name: str = "m1") -> dict[str, str]:
    """Return the options that OpenSSH resolves for a host from the generated ssh_config."""
    remote_hosts = hosts.read(write_inventory(tmp_path, f"[masters]\n{name} {variables}\n")).hosts
    config = tmp_path / "ssh_config"
    host_options = [(h.machine, h.options) for h in remote_hosts]
    config.write_text(
        ssh_config.render(host_options, tmp_path / "known", remote_hosts[0].configs), "utf-8"
    )
    argv = ["ssh", "-G", "-F", str(config), remote_hosts[0].machine]
    output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    return dict(line.partition(" ")[::2] for line in output.splitlines())


@pytest.mark.parametrize(
    ("variables", "key", "value"),
    [
        (
            "ansible_ssh_common_args='-o ProxyCommand=\"ssh -W %h:%p ops@gate\"'",
            "proxycommand",
            "ssh -W %h:%p ops@gate",
        ),
        ("ansible_ssh_common_args='-J a@b:2222,c'", "proxyjump", "a@b:2222,c"),
        (
            r"""ansible_ssh_extra_args="-o 'IdentityAgent=\"{{ inventory_dir }}/a b\"'" """,
            "identityagent",
            "/a b",
        ),
        ("ansible_ssh_extra_args='-p 2200'", "port", "2200"),
        ("ansible_ssh_common_args='-o StrictHostKeyChecking=no'", "stricthostkeychecking", "false"),
        ("ansible_ssh_private_key_file='{{ inventory_dir }}/a key'", "identityfile", "/a key"),
        ("ansible_ssh_private_key_file=keys/mine", "identityfile", "/keys/mine"),
        ("ansible_user='{{ who }}' who=ops", "user", "ops"),
        (
            "gate=gate.example ansible_ssh_common_args='-J {{ hostvars[\"m1\"].gate }}'",
            "proxyjump",
            "gate.example",
        ),
    ],
)
def test_ansible_ssh_variables_are_translated_to_ssh_config(
    tmp_path: Path, variables: str, key: str, value: str
) -> None:
    """The cases cover tokens, several jump hosts, quotes, templates and a relative key path."""
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys" / "mine").touch()
    actual = resolved_options(tmp_path, variables)[key]
    assert actual == (f"{tmp_path}{value}" if value.startswith("/") else value)


def test_ip_addresses_and_ranges_are_accepted_as_inventory_hosts(tmp_path: Path) -> None:
    assert resolved_options(tmp_path, "", "10.0.0.7")["hostname"] == "10.0.0.7"
    text = "[masters]\n10.0.0.1\n[workers]\n10.0.0.[2:4]\n"
    assert (
        hosts.topology_name(hosts.read(write_inventory(tmp_path, text)).hosts)
        == "1-master-3-worker"
    )


def test_user_ssh_config_patterns_match_host_addresses(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As with Ansible, patterns match `ansible_host` rather than the inventory name."""
    included = tmp_path / "office"
    included.write_text("Host 10.0.0.*\n  User office\n  ProxyJump gate\n", "utf-8")
    config = tmp_path / "config"
    config.write_text(f"Include {included}\nMatch host 10.9.*\n  Port 2222\n", "utf-8")
    monkeypatch.setenv("ANSIBLE_SSH_ARGS", f"-F {config}")
    options = resolved_options(tmp_path, "ansible_host=10.0.0.1")
    assert (options["hostname"], options["user"], options["proxyjump"]) == (
        "10.0.0.1",
        "office",
        "gate",
    )
    assert resolved_options(tmp_path, "ansible_host=10.9.0.1")["port"] == "2222"


@pytest.mark.parametrize("form", ["-F {}", "-F{}", "-o Port=22 -F {}"])
def test_jump_host_is_resolved_from_project_ssh_config(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, form: str
) -> None:
    """ansible.cfg may give a path relative to the project, but labtool can run from anywhere."""
    (tmp_path / "ssh.cfg").write_text("Host gate\n  HostName 192.0.2.1\n", "utf-8")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ANSIBLE_SSH_ARGS", form.format("ssh.cfg"))
    assert resolved_options(tmp_path, "ansible_ssh_common_args='-J gate'")["proxyjump"] == "gate"
    monkeypatch.chdir("/")
    argv = ["ssh", "-G", "-F", str(tmp_path / "ssh_config"), "gate"]
    output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    assert "hostname 192.0.2.1" in output.splitlines()


def test_inventory_may_list_same_hosts_in_masters_etcd_and_workers(tmp_path: Path) -> None:
    """This common layout means stacked etcd with workloads on the control-plane nodes."""
    group = "m[1:3]\n"
    text = f"[masters]\n{group}[etcd]\n{group}[workers]\n{group}[load_balancers]\nlb\n"
    assert hosts.topology_name(hosts.read(write_inventory(tmp_path, text)).hosts) == "3-master"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le"])
@pytest.mark.parametrize("text", ["[masters]\r\nm1\r\n", "masters: {hosts: {m1: }}\r\n"])
def test_inventory_with_byte_order_mark_and_crlf_is_read(
    tmp_path: Path, text: str, encoding: str
) -> None:
    """Ansible itself reads a byte-order mark as part of the first name."""
    path = tmp_path / "hosts.yml"
    path.write_bytes(text.encode(encoding))
    assert [h.machine for h in hosts.read(path).hosts] == ["m1"]


def test_inventory_vault_variables_are_decrypted_with_password_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without a password, the error suggests ANSIBLE_VAULT_PASSWORD_FILE."""
    password_file = tmp_path / "word"
    password_file.write_text("secret\n")
    (tmp_path / "group_vars").mkdir()
    vault = tmp_path / "group_vars" / "all.yml"
    vault.write_text("ansible_user: hidden\n")
    argv = ["ansible", "vault", "encrypt", f"--vault-password-file={password_file}", str(vault)]
    subprocess.run([sys.executable, "-m", *argv], check=True, capture_output=True)
    with pytest.raises(SpecError) as caught:
        resolved_options(tmp_path, "")
    assert "ANSIBLE_VAULT_PASSWORD_FILE" in caught.value.next_step
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(password_file))
    assert resolved_options(tmp_path, "")["user"] == "hidden"


def test_inventory_error_suggests_ansible_inventory_not_lab_yaml_docs(tmp_path: Path) -> None:
    with pytest.raises(SpecError) as caught:
        hosts.read(write_inventory(tmp_path, "[masters]\nm1 ansible_host='{{ x }}'\n"))
    assert "ansible-inventory -i" in caught.value.next_step
    assert "lab-yaml" not in str(caught.value)


def test_ignored_inventory_variables_and_unused_hosts_are_reported(tmp_path: Path) -> None:
    """Neither a password nor an unrelated host needs its templates to be valid."""
    text = (
        "[kube_control_plane]\ncp1 ansible_host=192.0.2.1 ip=198.51.100.1\n"
        "[kube_node]\nn1 ansible_become_pass='{{ vault }}' ip='{{ facts }}'\n"
        "[nfs]\nfiles ansible_host='{{ x }}'\n"
    )
    lab_hosts = hosts.read(write_inventory(tmp_path, text))
    assert [(h.ssh_address, h.address) for h in lab_hosts.hosts] == [
        ("192.0.2.1", "198.51.100.1"),
        ("n1", ""),
    ]
    assert lab_hosts.warnings == (
        "not using files: group nfs has no role; to assign one, use --group nfs=ROLE",
        "n1: ignoring ip={{ facts }}, which is not an IPv4 address",
        "ignoring ansible_become_pass of n1: sudo must need no password",
    )


def test_inventory_entry_that_ansible_skips_is_reported(tmp_path: Path) -> None:
    text = "masters: {hosts: {m1: }}\nworkers: {host: {w1: }}\n"
    assert (
        "Skipping unexpected key (host)" in hosts.read(write_inventory(tmp_path, text)).warnings[0]
    )


def test_inventory_group_mapping_from_spec_is_applied_and_size_is_limited(tmp_path: Path) -> None:
    path = write_inventory(tmp_path, "[brain]\nb1\n[few]\nf[1:2]\n[many]\nm[1:20]\n")

    def read(**groups: str) -> hosts.LabHosts:
        ssh = {"inventory": str(path), "groups": {"brain": "Master", **groups}}
        return hosts.for_spec(lab_yaml.build({"provider": "ssh", "ssh": ssh}))

    assert hosts.topology_name(read(few="workers").hosts) == "1-master-2-worker"
    with pytest.raises(SpecError, match="found 21 nodes; a lab has at most 20"):
        read(many="worker")


def test_etcd_audit_uses_the_same_inventory_groups_and_reports_other_hosts(tmp_path: Path) -> None:
    text = "[kube_master]\nm1\n[etcd]\nm1\nn1\n[nodes]\nn1\n[gpu]\ng1\n[lb]\nl1\n[nfs]\nf1\n"
    warnings: list[str] = []
    path = write_inventory(tmp_path, text)
    nodes = inventory_target.read_hosts(path, {"gpu": "worker"}, warnings.append)
    assert [facts for _, facts in nodes] == [
        NodeFacts(name, "", name != "g1", name == "m1") for name in ("m1", "n1", "g1")
    ]
    # A load balancer has a role, so the user has nothing to correct.
    assert [warning.partition(":")[0] for warning in warnings] == ["not using f1"]
    for excluded in ("nfs", "f1"):
        inventory_target.read_hosts(path, {"gpu": "worker", excluded: "none"}, pytest.fail)


def test_cluster_variables_of_other_installers_get_one_warning_without_values(
    tmp_path: Path,
) -> None:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars/masters.yml").write_text(
        "kube_version: s3cret\nkube_pods_subnet: s3cret\nloadbalancer_apiserver: {port: s3cret}\n"
        f"kubeadm_token: \"{{{{ lookup('password', '{tmp_path}/made') }}}}\"\ntimezone: UTC\n"
    )
    text = "[masters]\na kube_network_plugin=s3cret k8s_role=x\nb\nc\n[all:vars]\nSERVICE_CIDR=1\n"
    assert hosts.read(write_inventory(tmp_path, text)).warnings == (
        (
            "labtool ignores these inventory variables:\n"
            "  kube_version: use --kubernetes\n"
            "  kube_network_plugin: use --cni\n"
            "  kube_pods_subnet: use network.pods in lab.yaml\n"
            "  SERVICE_CIDR: use network.services in lab.yaml\n"
            "  loadbalancer_apiserver: put a host in the group load_balancers, or let each node "
            "run a proxy\n"
            "  kubeadm_token, timezone: see docs/reference/lab-yaml.md for the available settings"
        ),
    )
    assert not (tmp_path / "made").exists()


@pytest.mark.parametrize(
    "text",
    [
        "[masters]\nh[1:99999999]\n",
        "[masters]\nm\n[other]\nh[1:999]-[1:999]:2222\n",
        "masters: {hosts: {'h[a:z][a:z][a:z][a:z][a:z]': {}}}\n",
        "[masters]\n" + "".join(f"h{n}-[1:6000]\n" for n in range(500)),
    ],
    ids=["ini", "nested", "yaml", "many"],
)
@pytest.mark.parametrize("directory", [False, True])
def test_huge_host_ranges_are_rejected_with_the_file(
    tmp_path: Path, text: str, *, directory: bool
) -> None:
    (tmp_path / "inventory").mkdir()
    file = tmp_path / "inventory/machines"
    file.write_text(text)
    with pytest.raises(SpecError, match=r"(?s)machines: .*the host range h.* is too large"):
        hosts.read(file.parent if directory else file)


def test_thousands_of_workers_are_rejected_before_their_variables_are_read(tmp_path: Path) -> None:
    with pytest.raises(SpecError, match="found 3001 hosts with a role; a lab has at most 20"):
        hosts.read(write_inventory(tmp_path, "[masters]\nm\n[workers]\nw[1:3000]\n"))


_BOUNDS = st.tuples(st.integers(0, 9), st.integers(9, 15)) | st.tuples(
    *map(st.sampled_from, ("ac", "dk"))
)


@seed(1)
@given(st.lists(st.tuples(_BOUNDS, st.sampled_from(["", ":1", ":3"])), min_size=1, max_size=3))
def test_host_ranges_are_counted_as_ansible_expands_them(ranges: list[Any]) -> None:
    pattern = "".join(f"h[{first}:{last}{step}]" for (first, last), step in ranges)
    assert host_ranges.size(pattern) == len(expand_hostname_range(pattern))


def test_every_unused_variable_is_reported_with_advice_that_fits_its_value(tmp_path: Path) -> None:
    text = (
        "[masters]\na ansible_user='{{ admin }}' ansible_python_interpreter=/bin/p\n[all:vars]\n"
        "admin=root\nvip=192.0.2.9\ncluster_name=cluster.local\nmetallb_enabled=false\n"
    )
    (warning,) = hosts.read(write_inventory(tmp_path, text)).warnings
    assert [
        line.partition("lab-yaml")[0].removesuffix(" lab.yaml") for line in warning.splitlines()[1:]
    ] == [
        "  cluster_name: use network.domain in",
        "  ansible_python_interpreter, metallb_enabled=false, vip: see docs/reference/",
    ]


@pytest.mark.parametrize("setting", ["LANG=xx_XX.UTF-8", "LC_ALL=C", "LC_TIME=xx_XX"])
def test_inventory_is_read_in_a_locale_that_ansible_rejects(tmp_path, monkeypatch, setting):
    monkeypatch.delenv("LC_ALL", raising=False)
    monkeypatch.setenv(*setting.split("="))
    path = write_inventory(tmp_path, "masters: {hosts: {m1: {ansible_private_key_file: /clé}}}")
    (host,) = hosts.read(path).hosts
    assert dict(host.options)["identityfile"] == "/clé"
