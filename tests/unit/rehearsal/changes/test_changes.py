"""The planned changes of a recorded cluster, and what keeps labtool from printing one."""

import json
import subprocess

import pytest

from labtool import cli
from labtool.diagnosis import guard
from labtool.diagnosis.discovery.hosts import ClusterHost
from labtool.diagnosis.guard.situation import Situation
from labtool.diagnosis.plans.effects import Effect, Proposal, Purpose, Target, Verb
from labtool.diagnosis.saved import storage
from labtool.errors import LabtoolError
from labtool.model.pki import x509_info
from labtool.model.plan.components import Role
from labtool.rehearsal import original
from labtool.rehearsal.changes import certificates, endpoint, nodes, runbook
from tests.helpers.checkout import ROOT
from tests.helpers.originals import MASTER, WORKER, Cluster

ENDPOINT = "api.example.test:6443"
SCHEDULER = "/etc/kubernetes/manifests/kube-scheduler.yaml"


@pytest.fixture
def cluster():
    return Cluster()


def plan(cluster, planner, *arguments):
    result = runbook.write(cluster.original(), {}, lambda own: planner(own, *arguments))
    for stage in result.stages:
        subprocess.run(["bash", "-n"], input=stage.script, text=True, check=True)
    return result


def refusal(cluster, planner, *arguments):
    with pytest.raises(LabtoolError) as error:
        plan(cluster, planner, *arguments)
    return str(error.value)


def blank_host(cluster, hostname="CP-B"):
    subnet = cluster.original().topology.masters[0].address.rpartition(".")[0]
    facts = {"hostname": hostname, "addresses": ["192.0.2.9", "fd00::9", f"{subnet}.99"]}
    with cluster.stored() as stored:
        stored["controlPlaneEndpoint"] = ENDPOINT
    return ClusterHost("new", "new", {Role.MASTER}, facts)


def edit_scheduler(cluster, *, is_loaded):
    facts = cluster.facts[MASTER]
    file = facts["files"][SCHEDULER]
    file["text"] = file["text"].replace("- kube-scheduler\n", "- kube-scheduler\n    - --v=3\n")
    if not is_loaded:
        file["modified"] = facts["time"]


def test_renewal_restarts_everything_but_etcd(cluster):
    (stage,) = plan(cluster, certificates.renewal).stages
    assert stage.script.count("kubeadm certs renew ") == 11
    assert "component=kube-apiserver" in stage.script
    assert "component=etcd" not in stage.script


def test_renewal_loads_no_other_edit(cluster):
    edit_scheduler(cluster, is_loaded=False)
    assert "kube-scheduler" in refusal(cluster, certificates.renewal)


def test_renewal_needs_the_key_of_the_ca(cluster):
    cluster.facts[MASTER]["certificates"]["/etc/kubernetes/pki/etcd/ca.crt"]["key_matches"] = None
    assert "no valid etcd/ca.crt with its key" in refusal(cluster, certificates.renewal)


def test_cluster_with_a_fault_gets_no_plan(cluster):
    cluster.facts[MASTER]["components"]["kube-scheduler"] |= {
        "process": None,
        "containers": [],
        "health": None,
    }
    assert "has a fault: kube-scheduler" in refusal(cluster, certificates.new_name, "a.test")


def test_refusal_while_clients_reconnect_to_the_api_asks_for_another_check():
    file = ROOT / "tests/released/0.7/state/labs/e2e-c8ac-master-copy/copy/original.json.gz"
    restarted = original.from_file(storage.read(file), file.name)
    with pytest.raises(LabtoolError, match="the API server started 16 s ago") as error:
        runbook.write(restarted, {}, certificates.renewal)
    assert "has a fault" not in str(error.value)


def test_new_name_keeps_the_stored_ones(cluster):
    with cluster.stored() as stored:
        stored["apiServer"] = {"certSANs": ["old.test"]}
    store, replace = plan(cluster, certificates.new_name, "new.test").stages
    assert '["old.test", "new.test"]' in store.script
    assert "crictl" not in replace.script


def test_endpoint_is_tested_from_every_node_before_it_is_stored(cluster):
    *_, objects, master, worker = plan(cluster, endpoint.change, ENDPOINT).stages
    tests, _, _ = objects.script.partition("controlPlaneEndpoint")
    assert tests.count(f"--server=https://{ENDPOINT}") >= 2
    assert ":10256/" in objects.script.partition("rollout restart")[2]
    assert (master.title, worker.title) == (f"Change {MASTER}", f"Change {WORKER}")
    assert "scheduler.conf" not in master.script
    assert "systemctl restart kubelet" in worker.script


def test_new_node_gets_the_shared_keys_but_no_credential_of_another_node(cluster):
    (stage,) = plan(cluster, nodes.addition, [blank_host(cluster)]).stages
    assert stage.title.startswith("Join cp-b with")
    assert stage.title.endswith(".99")
    (sending,) = (line for line in stage.script.splitlines() if line.startswith("tar -ch"))
    sent = {name.removeprefix("etc/kubernetes/pki/") for name in sending.split(" -- ")[1].split()}
    cas = {f"{ca}.{kind}" for ca in ("ca", "front-proxy-ca", "etcd/ca") for kind in ("crt", "key")}
    assert sent == {*cas, "sa.key", "sa.pub"}


def test_new_node_needs_every_setting_in_kubeadms_configuration(cluster):
    host = blank_host(cluster)
    edit_scheduler(cluster, is_loaded=True)
    assert f"--v in {SCHEDULER}" in refusal(cluster, nodes.addition, [host])
    with cluster.stored() as stored:
        stored["scheduler"] = {"extraArgs": [{"name": "v", "value": "3"}]}
    cluster.document["observation"]["api"]["stored"]["cluster"]["scheduler"] = stored["scheduler"]
    assert plan(cluster, nodes.addition, [host]).stages


def test_new_node_needs_every_volume_in_kubeadms_configuration(cluster):
    with cluster.manifest("kube-apiserver") as pod:
        pod["spec"]["volumes"].append({"name": "keys", "hostPath": {"path": "/srv/keys"}})
    assert "volume keys of kube-apiserver" in refusal(
        cluster, nodes.addition, [blank_host(cluster)]
    )


def test_new_node_gets_no_patch_with_the_address_of_another(cluster):
    address = cluster.original().topology.masters[0].address
    cluster.nodes[MASTER]["patches"] = {"/patches/etcd.yaml": f"--listen=http://{address}:2381"}
    assert "/patches/etcd.yaml has the" in refusal(cluster, nodes.addition, [blank_host(cluster)])


def test_new_node_takes_no_address_that_may_float(cluster):
    host = blank_host(cluster)
    own = host.facts["addresses"][-1]
    host.facts["addresses"].append(own.replace(".99", ".10"))
    assert "set its ansible_host" in refusal(cluster, nodes.addition, [host])
    host = ClusterHost(host.name, own, host.roles, host.facts)
    assert plan(cluster, nodes.addition, [host]).stages[0].title.endswith(own)


def test_name_that_was_added_by_hand_is_stored_for_new_nodes(cluster, monkeypatch):
    names, added = x509_info.names, {"kubernetes.default.example.test"}
    monkeypatch.setattr(x509_info, "names", lambda certificate: names(certificate) | added)
    store, *_, join = plan(cluster, nodes.addition, [blank_host(cluster)]).stages
    assert '{"certSANs": ["kubernetes.default.example.test"]}' in store.script
    assert join.title.startswith("Join")


def test_endpoint_needs_every_node_in_the_inventory(cluster):
    del cluster.facts[WORKER]
    assert WORKER in refusal(cluster, endpoint.change, ENDPOINT)


@pytest.mark.parametrize("was_restarted", [True, False])
def test_kubelet_restarts_until_it_has_loaded_the_endpoint(cluster, was_restarted):
    facts = cluster.facts[WORKER]
    kubeconfig = facts["kubeconfigs"]["/etc/kubernetes/kubelet.conf"]
    kubeconfig |= {
        "servers": [f"https://{ENDPOINT}"],
        "modified": 0 if was_restarted else facts["time"],
    }
    titles = [stage.title for stage in plan(cluster, endpoint.change, ENDPOINT).stages]
    assert (f"Change {WORKER}" not in titles) == was_restarted


def test_new_node_takes_no_name_of_another(cluster):
    assert "two hosts" in refusal(cluster, nodes.addition, [blank_host(cluster, WORKER)])


@pytest.mark.parametrize(("name", "reason"), [(MASTER, "is Ready"), (WORKER, "is neither")])
def test_only_a_dead_control_plane_node_is_removed(cluster, name, reason):
    assert reason in refusal(cluster, nodes.removal, name)


@pytest.mark.parametrize(
    ("serving", "running", "reason"),
    [("ab", "ab", ""), ("ab", "abc", "still runs"), ("a", "a", "too few")],
)
def test_member_is_removed_only_if_it_is_down_and_the_rest_work(serving, running, reason):
    known = Situation(
        voters=frozenset("abc"),
        serving=frozenset(serving),
        running=frozenset(running),
        drained=frozenset("c"),
    )
    removal = Proposal([Effect(Verb.DELETE, Target.ETCD_MEMBER, "etcd", "c")], Purpose.PLANNED)
    objection = guard.objection(removal, known)
    assert reason in objection
    assert bool(objection) == bool(reason)


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["add-name", "https://a.test"], "neither a DNS name nor an IP address"),
        (["add-name", "10.0.0.256"], "neither a DNS name nor an IP address"),
        (["add-name", "$(id)"], "neither a DNS name nor an IP address"),
        (["set-endpoint", "a.test"], "write HOST:PORT"),
        (["set-endpoint", "a.test:70000"], "write HOST:PORT"),
        (["remove-node", "copy", "m2", "m3"], "takes one node"),
    ],
)
def test_wrong_argument_is_rejected_before_any_connection(capsys, arguments, error):
    with pytest.raises(SystemExit, match="2"):
        cli.main(["plan", *arguments])
    assert error in capsys.readouterr().err


@pytest.fixture
def kube_vip(cluster):
    """The manifest of a kube-vip that serves the address 192.0.2.5."""
    path = "/etc/kubernetes/manifests/kube-vip.yaml"
    settings = {"address": "192.0.2.5", "vip_arp": "true", "cp_enable": "true"}
    env = [{"name": name, "value": value} for name, value in settings.items()]
    container = {"name": "kube-vip", "image": "kube-vip", "env": env}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "kube-vip"}}
    file = {"text": json.dumps(pod | {"spec": {"containers": [container]}})}
    cluster.facts[MASTER]["files"][path] = cluster.facts[MASTER]["files"][SCHEDULER] | file
    cluster.document["topology"]["spec"]["layouts"][MASTER]["kube_vip"] = path
    return path


def test_new_node_starts_kube_vip_after_it_has_joined(cluster, kube_vip):
    (stage,) = plan(cluster, nodes.addition, [blank_host(cluster)]).stages
    assert f"cp $backup{kube_vip} {kube_vip}" in stage.script.partition("kubeadm join")[2]


@pytest.mark.usefixtures("kube_vip")
def test_host_that_kept_the_virtual_ip_does_not_join(cluster):
    host = blank_host(cluster)
    host.facts["addresses"].append("192.0.2.5")
    assert "still has the virtual IP" in refusal(cluster, nodes.addition, [host])


def test_node_that_has_just_failed_is_not_to_be_drained(cluster):
    del cluster.facts[MASTER]
    assert "if it has just failed, wait" in refusal(cluster, nodes.removal, MASTER)
