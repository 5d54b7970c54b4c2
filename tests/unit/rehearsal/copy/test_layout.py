"""Tests which nodes and network settings a copy gets, and how its names are translated."""

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import LabtoolError, UsageError
from labtool.model.spec.topology_name import NODES_MAX
from labtool.rehearsal.copy import layout
from labtool.rehearsal.copy.translation import Translation
from tests.helpers.copies import (
    KUBELET_CONFIG,
    MASTER,
    WORKER,
    copy_of,
    edit_file,
    edit_stored,
    layout_of,
    recorded,
    with_workers,
)

CONTROLLERS = "/etc/kubernetes/manifests/kube-controller-manager.yaml"


def test_copy_is_an_isolated_stock_lab_with_the_originals_names_and_cidrs():
    original = recorded()
    edit_stored(original, "10.244.0.0/16", "10.32.0.0/16")
    edit_file(original, MASTER, CONTROLLERS, "10.244.0.0/16", "10.32.0.0/16")
    plan = layout_of(original)
    assert plan.originals == {MASTER: (MASTER,), WORKER: (WORKER,)}
    network = plan.spec.network
    assert (plan.spec.stock, network.isolated, network.allow) == (True, True, ())
    assert (network.pods, network.services) == ("10.32.0.0/16", "10.96.0.0/12")
    assert plan.differences == ()


def test_workers_that_differ_only_in_their_identity_share_one_copy():
    original = with_workers(recorded(), "node-2")
    for node in original.topology.workers:
        own = original.setup.nodes[node.name]
        own.kubelet["arguments"].append(f"--hostname-override={node.name}")
        own.files[KUBELET_CONFIG] += f"address: {node.address}\n"
    original.setup.find("nodes", "node-2")["metadata"]["labels"]["rack"] = "unselected"
    plan = layout_of(original)
    assert plan.originals[WORKER] == (WORKER, "node-2")
    assert plan.differences == ("node-1 also stands for node-2, with the same configuration",)


def test_workers_with_another_setting_flag_taint_or_selected_label_are_distinct():
    original = with_workers(recorded(), "setting", "flag", "taint", "label")
    setup = original.setup
    edit_file(original, "setting", KUBELET_CONFIG, "maxPods: 150", "maxPods: 50")
    setup.nodes["flag"].kubelet["arguments"].append("--max-open-files=5")
    setup.find("nodes", "taint")["spec"]["taints"] = [{"key": "gpu", "effect": "NoSchedule"}]
    setup.find("nodes", "label")["metadata"]["labels"]["disk"] = "ssd"
    pod = setup.find("deployments", "web", "shop")["spec"]["template"]["spec"]
    pod["nodeSelector"] = {"disk": "ssd"}
    assert set(layout_of(original).originals) == set(setup.nodes)


def test_workers_beyond_the_size_of_a_lab_are_listed():
    names = [f"pool-{number}" for number in range(NODES_MAX - 1)]
    original = with_workers(recorded(), *names)
    for name in names:
        original.setup.nodes[name].kubelet["arguments"].append(f"--lock-file=/run/{name}.lock")
    plan = layout_of(original)
    assert len(plan.originals) == NODES_MAX
    assert plan.differences[0].startswith(f"{names[-1]}: not copied")


@pytest.mark.parametrize(
    ("name", "expected"),
    [("gpu.example.test", "gpu"), ("node-1.example.test", "w2"), ("192.0.2.9", "w2"), ("m1", "w2")],
)
def test_node_gets_its_short_name_or_else_a_default_one(name, expected):
    original = with_workers(recorded(), name)
    original.setup.nodes[name].kubelet["arguments"].append("--v=9")
    assert layout_of(original).originals[expected] == (name,)


@pytest.mark.parametrize("name", [MASTER, WORKER])
def test_unreadable_node_of_the_inventory_is_an_error(name):
    original = recorded()
    del original.setup.nodes[name]
    original.setup.unread[name] = "connection refused"
    with pytest.raises(LabtoolError, match=f"{name} could not be read") as error:
        layout_of(original)
    assert "connection refused" in error.value.cause


def test_worker_that_the_inventory_omits_is_listed():
    original = recorded()
    del original.setup.nodes[WORKER]
    nodes = original.topology.node(MASTER), original.topology.node(WORKER)
    topology = replace(original.topology, nodes=(nodes[0], replace(nodes[1], machine="node/a")))
    plan = layout_of(replace(original, topology=topology))
    assert list(plan.originals) == [MASTER]
    assert plan.differences == ("node-1: not in the inventory, and so not copied",)


def with_external_etcd(*hosts, flags=()):
    original = recorded()
    original.setup.nodes[MASTER].etcd["arguments"] = ["--name=cp-a", *flags]
    urls = ", ".join(f"'https://{host}:2379'" for host in hosts)
    local = "  local:\n    dataDir: /var/lib/etcd\n"
    edit_stored(original, local, f"  external:\n    endpoints: [{urls}]\n")
    return original


@pytest.mark.parametrize(
    "cidr", ["172.30.1.11", "172.30.1.0/24", "0.0.0.0/0", "10.244.3.4", "10.96.0.1", "192.0.2.7"]
)
def test_allowing_a_part_of_the_original_is_rejected(cidr):
    with pytest.raises(UsageError, match="cannot allow"):
        layout_of(with_external_etcd("192.0.2.7"), cidr)


def test_allowing_an_address_in_the_api_servers_certificate_is_rejected():
    original = recorded()
    edit_stored(original, "apiServer: {}", "apiServer: {certSANs: [api.example.test, 192.0.2.50]}")
    with pytest.raises(UsageError, match="cannot allow"):
        layout_of(original, "192.0.2.50")


def test_another_address_can_be_allowed():
    assert layout_of(recorded(), "192.0.2.7").spec.network.allow == ("192.0.2.7/32",)


def test_pod_cidr_of_the_controller_manager_matches_the_copys_nodes():
    original = recorded()
    edit_stored(original, "  podSubnet: 10.244.0.0/16\n", "")
    edit_file(original, MASTER, CONTROLLERS, "10.244.0.0/16", "10.32.0.0/16")
    copy, translate = copy_of(original)
    assert translate("10.32.0.0/16") == copy.pod_cidr


def test_external_etcd_gets_the_originals_tuning_but_not_its_identity():
    original = with_external_etcd("192.0.2.7", flags=["--snapshot-count=5", "--key-file=/a.key"])
    assert layout_of(original).spec.extra_args.etcd == {"snapshot-count": "5"}


def test_flag_of_an_external_etcd_that_a_lab_rejects_is_listed():
    original = with_external_etcd("192.0.2.7", flags=["--feature-gates=InitialCorruptCheck=true"])
    assert "feature-gates" in " ".join(layout_of(original).differences)


def test_etcd_on_a_control_plane_host_is_translated_apart_from_that_host():
    copy, translate = copy_of(with_external_etcd("172.30.1.11"))
    etcd, master = copy.etcd_nodes[0].address, copy.masters[0].address
    text = translate("https://172.30.1.11:2379 https://172.30.1.11:6443")
    assert text == f"https://{etcd}:2379 https://{master}:6443"


def test_translation_replaces_the_socket_of_another_runtime():
    _, translate = copy_of(recorded())
    assert translate("unix:///var/run/crio/crio.sock").endswith("/containerd/containerd.sock")


WORDS = ("a", "a-1", "a.example.test", "10.0.0.1", "10.0.0.11", "110.0.0.1", "b")


@settings(derandomize=True, deadline=None, max_examples=50)
@given(
    st.dictionaries(st.sampled_from(WORDS), st.sampled_from(WORDS)),
    st.lists(st.sampled_from(WORDS)),
    st.sampled_from(' ,=:/"\n'),
)
def test_translation_replaces_each_whole_word_once(pairs, words, separator):
    text, expected = separator.join(words), separator.join(pairs.get(w, w) for w in words)
    assert Translation(pairs)(text) == expected
    assert Translation(pairs).data({"key": [text]}) == {"key": [expected]}


@pytest.mark.parametrize(
    ("hosts", "topology", "blank"),
    [
        (["cp-b.example.test", "192.0.2.9"], "3-master-1-worker", ("cp-b", "m3")),
        (["cp-b"], "1-master-1-worker", ()),
    ],
)
def test_copy_has_the_blank_hosts_that_fit_an_odd_control_plane(hosts, topology, blank):
    original = recorded()
    plan = layout.plan(original, "copy", original.topology.versions.kubernetes, (), hosts)
    assert (plan.spec.topology, plan.blank) == (topology, blank)
    assert plan.originals.keys() == {MASTER, WORKER}
