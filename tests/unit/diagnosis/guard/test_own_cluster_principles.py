"""The repairs that only a lab gets, and those that a user's own cluster gets too."""

from dataclasses import replace

import pytest

from labtool.diagnosis import guard
from labtool.diagnosis.guard.situation import Situation
from labtool.diagnosis.plans.effects import Effect, Proposal, Target, Verb
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording

NODES = frozenset({"m1", "m2", "m3"})
OWN = Situation(NODES, NODES, NODES, NODES, NODES, running=NODES)
MANIFEST = "/etc/kubernetes/manifests/kube-scheduler.yaml"
MOUNTS = "volumeMounts:\n- mountPath: /etc/ssl"
DNS_SERVICE = "service/kube-system/kube-dns"


def edit(before, after):
    texts = f"a: 1\n{before}\nz: 1\n", f"a: 1\n{after}\nz: 1\n"
    return Effect(Verb.CHANGE, Target.FILE, MANIFEST, "m1", "", *texts)


def restart(name):
    return Effect(Verb.RESTART, Target.COMPONENT, name, "m1")


def accepts(*effects, situation=OWN, **evidence):
    return not guard.objection(Proposal(effects, **evidence), situation)


ADDRESS = edit("- --master-endpoint=10.0.0.9", "- --master-endpoint=10.0.0.1")


@pytest.mark.parametrize(
    "effects",
    [
        [Effect(Verb.CHANGE, Target.FIREWALL, "iptables -A INPUT -j DROP", "m1")],
        [Effect(Verb.CHANGE, Target.STATE, "42", "m1", "process", "STOP", "CONT")],
        [Effect(Verb.CREATE, Target.OBJECT, "serviceaccount/kube-system/coredns")],
        [Effect(Verb.CHANGE, Target.OBJECT, "clusterrole/system:coredns")],
        [Effect(Verb.DELETE, Target.OBJECT, "apiservice/v1beta1.metrics.k8s.io")],
        [Effect(Verb.CREATE, Target.FILE, MANIFEST, "m1")],
        [Effect(Verb.DELETE, Target.FILE, "/var/lib/kubelet/cpu_manager_state", "m1")],
        [Effect(Verb.SEND, Target.FILE, "/opt/cni/bin/bridge", "w1", to="m1")],
        [
            Effect(
                Verb.CHANGE,
                Target.OBJECT,
                DNS_SERVICE,
                "",
                "spec.clusterIP",
                "10.0.0.1",
                "10.0.0.2",
            )
        ],
        [edit("- --node-monitor-grace-period=5s", "")],
        [restart("flannel")],
        [ADDRESS, restart("etcd")],
    ],
    ids=lambda effects: f"{effects[-1].verb} {effects[-1].name}",
)
def test_plan_is_accepted_only_in_a_lab(effects):
    assert accepts(*effects, situation=replace(OWN, is_lab=True), is_proven=True)
    assert not accepts(*effects, is_proven=True)


def test_stopped_unit_is_not_started_with_a_correction():
    known = replace(OWN, healthy={("m1", MANIFEST): ADDRESS.after})
    stopped = replace(known, stopped=frozenset({("m1", "kubelet")}))
    assert accepts(ADDRESS, restart("kubelet"), situation=known)
    assert not accepts(ADDRESS, restart("kubelet"), situation=stopped)


def test_address_needs_a_baseline():
    assert not accepts(ADDRESS, restart("kube-scheduler"))


def test_baseline_allows_the_return_to_its_value():
    period = edit("- --node-monitor-grace-period=5s", "")
    service = Effect(
        Verb.CHANGE, Target.OBJECT, DNS_SERVICE, "", "spec.clusterIP", "10.0.0.1", "10.0.0.2"
    )
    healthy = {("m1", MANIFEST): period.after, ("spec.clusterIP", DNS_SERVICE): "10.0.0.2"}
    for effect in (period, service):
        assert accepts(effect, situation=replace(OWN, healthy=healthy), is_proven=True)


@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        (edit("- --prot=0", "- --port=0"), "unknown flag: --prot"),
        (edit("\t- --v=2", "- --v=2"), ""),
        (edit(MOUNTS, f"{MOUNTS}\n- mountPath: /etc/own.yaml"), "open /etc/own.yaml: no such file"),
    ],
)
def test_plain_accident_needs_no_baseline(change, refusal):
    assert accepts(change, restart("kube-scheduler"), refusal=refusal)


@pytest.mark.parametrize("name", ["apiserver-cert-lacks-lb", "kubelet-client-cert-expired"])
def test_wrong_certificate_keeps_its_commands(name):
    recording = Recording.load(DIRECTORY / f"kubeadm-{name}{SUFFIX}")
    assert recording.diagnoses()["status"].causes[0].repair.script


def test_decision_names_every_restart_that_the_repair_needs():
    proposal = Proposal([restart("containerd"), restart("calico-node")])
    assert "of containerd and then of calico-node should" in guard.objection(proposal, OWN)
