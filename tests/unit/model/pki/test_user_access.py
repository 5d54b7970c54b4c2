"""Tests which nodes get SSH keys and a kubeconfig for the user."""

import subprocess

from labtool.model import pki
from labtool.model.pki import user_access
from labtool.model.plan.component_types import Role
from labtool.provision.ansible import inventory
from tests.helpers.plans import plan

KEY, KUBECONFIG = "/etc/ssh/labtool/id_ed25519", "/root/.kube/config"
HOST_KEY, KNOWN_HOSTS = "/etc/ssh/ssh_host_ed25519_key", "/etc/ssh/labtool/known_hosts"


def files(state, node, **spec):
    topology = plan("3-master-1-worker")
    lab = inventory.lab_variable(topology, state)
    lab["spec"] |= spec
    node_files = pki.node_files(pki.Store(state), lab, inventory.node_variable(topology.node(node)))
    return {file.path: file for file in node_files}


def test_ssh_keys_are_shared_within_a_lab_only(tmp_path):
    key = files(tmp_path / "a", "m1")[KEY]
    assert key == files(tmp_path / "a", "lb1")[KEY]
    assert key != files(tmp_path / "b", "m1")[KEY]


def test_user_private_keys_on_nodes_are_readable_by_root_only(tmp_path):
    assert {f.mode for f in files(tmp_path, "w1").values() if b"PRIVATE" in f.content} == {0o600}


def test_user_kubeconfig_is_never_overwritten_and_exists_only_on_kubernetes_nodes(tmp_path):
    assert files(tmp_path, "w1")[KUBECONFIG].once
    assert KUBECONFIG not in files(tmp_path, "lb1")


def test_ssh_hosts_get_no_user_credentials(tmp_path):
    paths = files(tmp_path, "m1", provider="ssh")
    assert all(path.startswith(("/etc/kubernetes/", "/var/lib/kubelet/")) for path in paths)


def test_blank_nodes_get_only_ssh_keys(tmp_path):
    assert {path.split("/")[2] for path in files(tmp_path, "m1", blank=True)} == {"ssh"}


def test_each_node_has_its_own_host_key_that_the_other_nodes_trust(tmp_path):
    m1, w1 = files(tmp_path, "m1"), files(tmp_path, "w1")
    assert m1[HOST_KEY] != w1[HOST_KEY]
    assert m1[KNOWN_HOSTS] == w1[KNOWN_HOSTS]
    assert files(tmp_path, "w1") == w1

    def ssh_keygen(option, content):
        argv = ["ssh-keygen", option, "-f", "-"]
        return subprocess.run(argv, input=content, capture_output=True, check=True).stdout.split()

    authority = ssh_keygen("-l", m1[KNOWN_HOSTS].content.split(maxsplit=2)[2])[1]
    fingerprint = ssh_keygen("-l", w1[f"{HOST_KEY}.pub"].content)[1]
    certificate = ssh_keygen("-L", w1[f"{HOST_KEY}-cert.pub"].content)
    assert {authority, fingerprint, b"w1", b"forever"} <= set(certificate)
    assert b"m1" not in certificate


def test_lab_from_an_earlier_release_keeps_its_host_key(tmp_path):
    files(tmp_path, "m1")
    for suffix in ("", ".pub"):
        (tmp_path / f"ssh/host_key_m1{suffix}").rename(tmp_path / f"ssh/host_key{suffix}")
    added_node = files(tmp_path, "w1")
    assert added_node[HOST_KEY].content == (tmp_path / "ssh/host_key").read_bytes()
    assert added_node[KNOWN_HOSTS].content.endswith(added_node[f"{HOST_KEY}.pub"].content)


def test_host_certificate_of_a_load_balancer_names_the_virtual_ip():
    lab = {"name": "lab", "endpoint": "172.30.0.5:6443"}
    node = {"name": "lb1", "role": Role.LOAD_BALANCER.value, "addresses": ["172.30.0.6"]}
    assert b"172.30.0.5" in user_access._principals(lab, node)
