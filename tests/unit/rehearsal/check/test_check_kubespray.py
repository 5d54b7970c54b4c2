"""The upgrade check of a cluster whose installer manages CoreDNS or kubeadm's configuration."""

import copy
import re
from dataclasses import replace

import pytest

from labtool.console import Console
from labtool.model.spec import versions
from labtool.rehearsal import check
from labtool.rehearsal.check import add_ons, edits, forecast, kubelet
from labtool.rehearsal.check.differences import Difference
from labtool.rehearsal.check.edits import Place
from labtool.rehearsal.check.result import Severity
from labtool.rehearsal.check.step import Source
from labtool.verdict import Verdict
from tests.helpers.originals import MASTER, Cluster

TARGET = versions.pinned("1.37")
LOST = [Difference(("a",), 1, 2)]


@pytest.fixture
def cluster():
    return Cluster()


@pytest.fixture
def run(cluster, monkeypatch):
    """Run the check with these findings in place of those of the binaries."""

    def result(findings=(), *, by_kubespray=True):
        original = cluster.original()
        spec = original.topology.spec
        layouts = {MASTER: {"by_kubespray": by_kubespray, "local_api": "127.0.0.1:6443"}}
        discovered = replace(spec.discovered, layouts=layouts)
        topology = replace(original.topology, spec=replace(spec, discovered=discovered))
        monkeypatch.setattr(check.kubespray, "common_api", lambda _: "127.0.0.1:6443")
        monkeypatch.setattr(check.cluster, "health", lambda _: ())
        monkeypatch.setattr(check.cluster.summary, "failed_observations", lambda *_: ())
        monkeypatch.setattr(forecast, "outcomes", lambda *_: list(findings))
        return check.run(replace(original, topology=topology), TARGET, Console(quiet=True))

    return result


def test_configuration_that_kubespray_generates_is_not_observed(run):
    result = run()
    assert (result.findings, result.verdict) == ((), Verdict.NOT_OBSERVED)
    assert run(by_kubespray=False).verdict is Verdict.HEALTHY


@pytest.mark.parametrize(
    ("dns", "ids"),
    [
        ({"disabled": True, "imageRepository": "mirror.test", "imageTag": "v1.0.0"}, []),
        ({"imageRepository": "registry.k8s.io/coredns"}, []),
        ({"imageRepository": "mirror.test"}, ["upgrade-image-repository"]),
        ({"imageTag": "v1.0.0"}, ["upgrade-image-pinned"]),
    ],
)
def test_image_of_coredns_matters_only_if_kubeadm_installs_another(cluster, run, dns, ids):
    with cluster.stored() as stored:
        stored["dns"] = dns
    assert [finding.id for finding in run(by_kubespray=False).findings] == ids


@pytest.mark.parametrize(
    ("server", "by_kubespray", "advice"),
    [
        ("127.0.0.1:6443", True, []),
        ("127.0.0.1:6443", False, ["controlPlaneEndpoint"]),
        ("lb.test:6443", True, ["kube_apiserver_cluster_internal_endpoint"]),
    ],
)
def test_server_of_kube_proxy_is_lost_unless_kubespray_sets_it_again(
    cluster, run, server, by_kubespray, advice
):
    actual = cluster.find("configmaps", "kube-proxy")
    after = copy.deepcopy(actual)
    actual["data"]["kubeconfig.conf"] = f"clusters: [cluster: {{server: 'https://{server}'}}]"
    lost = add_ons._proxy_server(Place("", "", "", object=add_ons.PROXY_CONFIG), actual, after)
    blockers = run(lost, by_kubespray=by_kubespray).blockers
    assert [finding.advice.split()[1] for finding in blockers] == advice


@pytest.mark.parametrize(("name", "count"), [("etcd0+merge.yaml", 0), ("etcd.yaml", 1)])
def test_only_a_patch_that_kubespray_did_not_write_is_reported(cluster, run, name, count):
    cluster.nodes[MASTER]["patches"] = {f"/etc/kubernetes/patches/{name}": "{}"}
    advice = [finding.advice for finding in run().findings]
    assert advice == count * ["move those settings to kubeadm_patches in Kubespray's inventory"]


def advised_findings(cluster):
    """Yield a finding for each kind of advice about kubeadm's configuration."""
    setup = cluster.original().setup
    place = Place("", "kube-scheduler", "", MASTER)
    yield from place.patched(LOST, "json", [])
    yield from place.added(LOST, edits.STORED)
    yield from edits.image(place, {"image": "mirror.test/a"}, {"image": "registry.k8s.io/a"})
    yield from add_ons._absent(place, "kube-proxy")
    pod = edits.StaticPod(setup, MASTER, "kube-scheduler", {}, {})
    yield from edits._for_configuration(pod, [Difference(("--v",), ["2"], None)], [])
    node = replace(setup.nodes[MASTER], host={"has_swap": True})
    yield from kubelet.host_settings(MASTER, node, {}, TARGET.kubernetes)
    for name in (edits.KUBEADM_CONFIG, kubelet.KUBELET_CONFIG, add_ons.PROXY_CONFIG):
        advice = f"remove --a{Source('', object=name).advice}"
        yield check.Finding("upgrade-rejects-setting", Severity.BLOCKER, "", advice)


def test_advice_names_the_inventory_instead_of_what_kubespray_overwrites(cluster, run):
    for finding in advised_findings(cluster):
        (adapted,) = run([finding]).findings
        assert "inventory" in adapted.advice
        assert not re.search(r"ConfigMap|--patches", adapted.advice)
        assert replace(adapted, advice=finding.advice) == finding
        assert run([finding], by_kubespray=False).findings == (finding,)


def test_missing_kube_proxy_is_reported_as_an_installation():
    (finding,) = add_ons._absent(Place("", "", ""), "kube-proxy")
    assert finding.what.startswith("kubeadm upgrade will install kube-proxy")
    assert finding.snippet == "proxy:\n  disabled: true\n"


def test_pod_without_a_controller_is_deleted_instead_of_blocking_the_drain(cluster, run):
    running = {"spec": {"nodeName": MASTER}, "status": {"phase": "Running"}}
    cluster.add("pods", "debug", "default", metadata={"ownerReferences": []}, **running)
    assert len(run(by_kubespray=False).blockers) == 1
    result = run()
    assert not result.blockers
    assert [f.what for f in result.findings] == [
        "Kubespray's drain will delete pods without a controller: default/debug"
    ]
