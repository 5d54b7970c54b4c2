"""Tests which nodes get SSH keys and a kubeconfig for the user."""

from labtool.model import pki
from labtool.provision.ansible import inventory
from tests.helpers.plans import plan

KEY, KUBECONFIG = "/etc/ssh/labtool/id_ed25519", "/root/.kube/config"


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
