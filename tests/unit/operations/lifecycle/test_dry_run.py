"""Tests that `create --dry-run` describes a lab, contacts nothing and changes nothing."""

from __future__ import annotations

import json
import platform
import socket

import pytest

from labtool import paths
from labtool.cli import launcher
from labtool.model import pki
from labtool.model.state import lab
from labtool.operations.lifecycle import sequences
from labtool.preflight import host_setup
from tests.helpers import plans

INVENTORY = """[masters]
one ansible_host=192.0.2.1 node_name=cp
[workers]
two ansible_host=two.test node_address=192.0.2.2
three ansible_host=three.test
"""


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    """Run `./lab create --dry-run`, and fail if it connects, installs or writes anything."""

    def forbidden(*args, **_):
        pytest.fail(f"a dry run must not do this: {args}")

    def files():
        return {p: p.is_file() and p.read_bytes() for p in tmp_path.rglob("*")}

    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ansible/tmp").mkdir(parents=True)  # Ansible creates this whenever it starts
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/absent.sock")
    monkeypatch.setattr(socket.socket, "connect", forbidden)
    monkeypatch.setattr(socket, "getaddrinfo", forbidden)
    for name in ("ensure_engine", "start_engine", "ensure_packages"):
        monkeypatch.setattr(host_setup, name, forbidden)

    def dry_run(*args, code=0):
        before = files()
        assert launcher.run(["create", "--dry-run", *map(str, args)]) == code
        assert files() == before
        output = capsys.readouterr()
        return output.err if code else json.loads(output.out) if "--json" in args else output.out

    return dry_run


@pytest.fixture
def foreign(tmp_path, monkeypatch):
    """Return a function that writes files beside a lab.yaml. A command in them creates `ran`."""

    def write(files):
        for name, text in ({"hosts": INVENTORY} | files).items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(text.replace("@", str(tmp_path)))
            (tmp_path / name).chmod(0o700 if text.startswith("#!") else 0o600)
        (tmp_path / "lab.yaml").write_text("provider: ssh\nssh: {inventory: hosts}")
        monkeypatch.chdir(tmp_path)
        return "lab.yaml"

    return write


def variable(text):
    return {"group_vars/all.yml": text, "config": 'Match exec "touch @/ran"'}


GROUPS = '{"masters": ["one"], "_meta": {"hostvars": {}}}'
WITH_COMMANDS = {
    "script": {"hosts": f"#!/bin/sh\ntouch @/ran; echo '{GROUPS}'"},
    "lookup": variable("ansible_user: u{{ lookup('pipe', 'touch @/ran') }}"),
    "indirect lookup": variable(
        "a: u{{ q('ansible.builtin.lines', 'touch @/ran') | join }}\n"
        "ansible_user: u{{ lookup('vars', 'a') }}"
    ),
    "ssh configuration": variable("ansible_ssh_common_args: -CF @/config"),
    "ssh log": variable("ansible_ssh_extra_args: -E@/ran"),
}


@pytest.mark.parametrize("name", WITH_COMMANDS)
def test_dry_run_runs_the_commands_of_an_inventory_only_with_consent(run, foreign, tmp_path, name):
    file = foreign(WITH_COMMANDS[name])
    assert "--allow-external" in run("-f", file, code=2)
    for consent in (["--allow-external"], ["--inventory", "hosts"]):
        assert launcher.run(["create", "--dry-run", "-f", file, *consent]) == 0
        (tmp_path / "ran").unlink()


def test_dry_run_ignores_the_ansible_configuration_beside_a_file(run, foreign, tmp_path):
    config = "[defaults]\nvault_password_file = vault"
    file = foreign({"ansible.cfg": config, "vault": "#!/bin/sh\ntouch @/ran; echo a"})
    run("-f", file)
    assert launcher.run(["create", "--dry-run", "-f", file, "--allow-external"]) == 0
    assert (tmp_path / "ran").exists()


def test_lab_yaml_in_its_inventory_directory_is_not_read_as_an_inventory(run, foreign):
    text = "provider: ssh\nssh: {inventory: .}\nregistries: {hosts: {skip_verify: true}}"
    foreign({"project/hosts": INVENTORY, "project/lab.yaml": text})
    plan = run("-f", "project/lab.yaml", "--allow-external", "--json")
    assert [node["host"] for node in plan["nodes"]] == ["one", "two", "three"]
    assert "skip_verify" not in str(plan["notes"])


def test_dry_run_evaluates_ordinary_templates_without_consent(run, foreign):
    file = foreign(variable(
        'net: 192.0.2\nnode_address: "{{ net }}.{{ groups.all.index(inventory_hostname) + 7 }}"\n'
        "ansible_private_key_file: \"{{ lookup('ansible.builtin.env', 'HOME') }}/key\"\n"
        "ansible_ssh_common_args: -oForwardAgent=no -i /Files/key"
    ))  # fmt: skip
    assert run("-f", file, "--json")["nodes"][0]["addresses"] == ["192.0.2.7"]


@pytest.fixture
def existing():
    topology = plans.plan("3-master")
    pki.Store(lab.save(topology) / "pki")
    lab.mark_ready(topology)
    return topology


@pytest.mark.parametrize("system", ["Linux", "Darwin"])
def test_dry_run_describes_a_new_lab_without_docker(run, monkeypatch, system):
    monkeypatch.setattr(platform, "system", lambda: system)
    text = run("3-master-1-worker", "--set", "network.nodes=10.77.0.0/24")
    rows = [line.split() for line in text.splitlines()]
    assert ["m2", "control-plane,etcd", "10.77.0.12", "3-master-1-worker-m2"] in rows
    assert ["lb1", "load-balancer", "10.77.0.6", "3-master-1-worker-lb1"] in rows
    assert "Wait until the cluster is ready" in text
    assert not paths.state_dir().exists()


def test_dry_run_lists_only_the_create_steps_that_apply_in_their_order(run):
    plain, with_addon = run("--json")["steps"], run("--json", "--addon", "metrics")["steps"]
    assert plain == [step.name for step in sequences.CREATE if step.name in plain]
    assert "Start stopped nodes" not in plain
    assert {*with_addon} - {*plain} == {"Fetch add-on images", "Install add-ons"}
    assert run("--json", "--nodes-only")["steps"][-1] == "Prepare the nodes"


def test_dry_run_describes_a_kind_configuration(run, tmp_path):
    (tmp_path / "kind.yaml").write_text(
        "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
        "nodes: [{role: control-plane}, {role: worker}]\n"
    )
    nodes = run("--json", "-f", tmp_path / "kind.yaml")["nodes"]
    assert [node["roles"] for node in nodes] == [["control-plane", "etcd"], ["worker"]]


def test_dry_run_shows_node_names_and_addresses_from_an_inventory(run, tmp_path):
    (tmp_path / "hosts.ini").write_text(INVENTORY)
    plan = run("--json", "--inventory", tmp_path / "hosts.ini")
    assert (plan["name"], plan["provider"]) == ("1-master-2-worker", "ssh")
    assert [(n["host"], n["name"], n["addresses"]) for n in plan["nodes"]] == [
        ("one", "cp", ["192.0.2.1"]),
        ("two", "", ["192.0.2.2"]),
        ("three", "", []),
    ]


def test_dry_run_avoids_the_subnets_of_other_labs(run, existing):
    (node,) = run("1-node", "--json")["nodes"]
    assert node["addresses"] != [existing.masters[0].address]


def test_dry_run_describes_the_changes_to_an_existing_lab(run, existing):
    unchanged = run("3-master", "--json")
    assert (unchanged["new"], unchanged["changes"]) == (False, [])
    assert "Find and repair manual changes" in unchanged["steps"]
    assert unchanged["nodes"][1]["addresses"] == [existing.masters[0].address]
    text = run("3-master", "--set", "extra_args.kubelet.v=4", "--addon", "metrics")
    assert "extra_args.kubelet.v: (unset) -> 4" in text
    assert 'addons: [] -> ["metrics"]' in text


@pytest.mark.usefixtures("existing")
def test_dry_run_rejects_a_change_that_create_would_reject(run):
    assert "differs in cni" in run("3-master", "--cni", "none", code=2)


@pytest.mark.usefixtures("existing")
def test_dry_run_does_not_list_the_pre_upgrade_version_as_a_change(run):
    plan = run("3-master", "--kubernetes", "1.36", "--json")
    assert plan["changes"] == []
    assert "only if the lab was created with it" in plan["notes"][-1]


def test_dry_run_does_not_look_up_an_unpinned_patch_release(run):
    plan = run("1-node", "--kubernetes", "1.36.1", "--json")
    assert plan["kubernetes"] == "v1.36.1"
    assert "can be downloaded was not checked" in plan["notes"][-1]


def test_dry_run_lists_exactly_the_settings_that_differ_from_the_defaults(run):
    assert run("--json")["settings"] == []
    options = ("--set", "api_port=6443", "--set", "pki.extra_sans=api.test")
    assert sorted(run("--json", *options)["settings"]) == [
        "api_port: 0 -> 6443",
        'pki.extra_sans: [] -> ["api.test"]',
    ]


def test_dry_run_does_not_show_a_shared_ssh_address_as_a_node_address(run, tmp_path):
    inventory = tmp_path / "hosts.ini"
    inventory.write_text(
        "[masters]\none ansible_host=192.0.2.1 ansible_port=2201\n"
        "[workers]\ntwo ansible_host=192.0.2.1 ansible_port=2202\n"
    )
    nodes = run("--json", "--inventory", inventory)["nodes"]
    assert [node["addresses"] for node in nodes] == [[], []]
