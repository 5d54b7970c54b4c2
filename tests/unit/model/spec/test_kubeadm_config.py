"""`create -f` with a kubeadm or k3d configuration, and settings that Kubernetes has removed."""

import json
import shlex
from pathlib import Path

import click
import pytest
import yaml
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from labtool import cli
from labtool.cli.commands import create
from labtool.console import Console
from labtool.errors import SpecError, UsageError
from labtool.model.spec import lab_yaml, removed
from labtool.model.spec.kind_kubeadm import KINDS
from labtool.model.spec.versions import DEFAULT
from labtool.model.state import lab
from labtool.operations.upgrade import plan as upgrade_plan
from tests.helpers.plans import plan

SECRET = "q7w8e9.r1t2y3u4i5o6p7a8"
OIDC = {"oidc-issuer-url": "https://id.example.test", "oidc-client-id": "lab"}


def cluster(**fields):
    return {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration", **fields}


def api(flags, **fields):
    return cluster(apiServer={"extraArgs": flags}, **fields)


def kubelet(**fields):
    return {"kind": "KubeletConfiguration", **fields}


def succeed(*arguments):
    with pytest.raises(SystemExit, match=r"^0$"):
        cli.main(list(arguments))


@pytest.fixture
def load(tmp_path, capsys):
    """Return a function that translates documents into a spec and its warnings."""

    def run(*documents, confirm=False, encoding="utf-8", **overrides):
        text = yaml.safe_dump_all(documents) + "---\n"
        (tmp_path / "in.yaml").write_text(text, encoding=encoding, newline="\r\n")
        spec = lab_yaml.load(tmp_path / "in.yaml", overrides, Console(), confirm=lambda _: confirm)
        return spec, " ".join(capsys.readouterr().err.split())

    return run


@pytest.fixture
def dry_run(tmp_path, capsys):
    def run(document, *options):
        (tmp_path / "in.yaml").write_text(yaml.safe_dump(document))
        succeed("create", "-f", str(tmp_path / "in.yaml"), "--dry-run", *options)
        out, err = capsys.readouterr()
        return out, " ".join(err.split())

    return run


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("flags", [{"event-ttl": "3h"}, [{"name": "event-ttl", "value": "3h"}]])
@pytest.mark.parametrize("dumped", [False, True])
def test_kubeadm_settings_are_applied(load, encoding, flags, dumped):
    cidrs = {"podSubnet": "10.200.0.1/16,fd01::/56", "dnsDomain": "own.test"}
    documents = [
        api(
            flags, networking=cidrs, kubernetesVersion="stable-1.36", encryptionAlgorithm="RSA-2048"
        ),
        kubelet(maxPods=60, logging={"flushFrequency": 5000}, featureGates={"One": True}),
        {
            "kind": "KubeProxyConfiguration",
            "mode": "",
            "ipvs": {"scheduler": "", "strictARP": True},
        },
    ]
    if dumped:
        maps = [{"kind": "ConfigMap", "data": {"key": yaml.safe_dump(d)}} for d in documents]
        documents = [{"kind": "List", "items": maps}]
    expected = {
        "kubernetes": "v1.36",
        "proxy_mode": "iptables",
        "network": {"family": "dual", "pods": "10.200.0.0/16,fd01::/56", "domain": "own.test"},
        "pki": {"algorithm": "rsa"},
        "extra_args": {"apiserver": {"event-ttl": "3h"}},
        "kubelet_config": {"maxPods": 60, "logging": {"flushFrequency": "5000ns"}},
        "kube_proxy_config": {"ipvs": {"strictARP": True}},
        "feature_gates": {"One": True},
    }
    spec, warnings = load(*documents, encoding=encoding)
    assert (spec.model_dump(), warnings) == (lab_yaml.build(expected).model_dump(), "")


@pytest.mark.parametrize(
    ("document", "listed"),
    [
        ({"kind": "InitConfiguration", "bootstrapTokens": [{"token": SECRET}]}, "bootstrapTokens"),
        ({"kind": "InitConfiguration", "certificateKey": SECRET}, "own: certificateKey"),
        ({"kind": "InitConfiguration", "token": SECRET}, "unsupported: token"),
        ({"kind": "JoinConfiguration", "controlPlane": {"certificateKey": SECRET}}, "controlPlane"),
        ({"kind": "JoinConfiguration", "discovery": {"tlsBootstrapToken": SECRET}}, "no such node"),
        ({"kind": "Secret", "stringData": {"token": SECRET}}, "kind Secret"),
        (cluster(controlPlaneEndpoint="real.test:443"), "its own controlPlaneEndpoint"),
        (cluster(apiServer={"certSANs": ["real.test"]}), "own: apiServer.certSANs"),
        (cluster(imageRepository="real.test"), "imageRepository"),
        (cluster(networking={"podSubnet": "10.1.0.0/24"}), "too small"),
        (cluster(etcd={"local": {"extraArgs": {"feature-gates": "A=true"}}}), "--feature-gates"),
        (cluster(proxy={"disabled": True}), "without --cni none"),
        (api({"etcd-servers": "https://real.test:2379"}), "own: apiserver --etcd-servers"),
        (api({"bind-address": "192.0.2.7"}), "own: apiserver --bind-address"),
        (api({"audit-log-path": "/etc/kubernetes/audit/log"}), "--audit-log-path"),
        (api({"authorization-mode": "Webhook"}), "without --authorization-webhook-config-file"),
        (api({"audit-policy-file": "/etc/own.yaml"}), "until you copy own.yaml"),
        (cluster(scheduler={"extraVolumes": [{"name": "a", "mountPath": "/a"}]}), "extraVolumes a"),
        (api(OIDC, controlPlaneEndpoint="id.example.test:6443"), "never applied"),
        (api(OIDC | {"oidc-ca-file": "/etc/ca.pem"}), "without apiserver --oidc-ca-file"),
        (api({"service-account-issuer": f"https://a:{SECRET}@b.test"}), "never applied"),
        (kubelet(clusterDNS=["169.254.25.10"]), "own: clusterDNS"),
        (kubelet(systemReservedCgroup="/a"), "real hosts: systemReservedCgroup"),
        ({"kind": "KubeProxyConfiguration", "conntrack": {"min": 9}}, "conntrack.min"),
    ],
)
def test_settings_of_the_real_cluster_are_listed_and_not_applied(load, document, listed):
    spec, warnings = load(cluster(), document, confirm=True)
    assert spec.model_dump() == lab_yaml.build({"proxy_mode": "iptables"}).model_dump()
    assert listed in warnings
    assert SECRET not in warnings


@pytest.fixture
def rehearse(tmp_path, capsys):
    """Return a function that gives the settings and warnings for an edited real dump."""

    def run(old="", new=""):
        dump = Path(__file__).with_name("untouched_kubeadm_cluster.yaml").read_text()
        assert old in dump
        (file := tmp_path / "cluster.yaml").write_text(dump.replace(old, new, 1))
        succeed("create", "-f", str(file), "--kubernetes", DEFAULT, "--dry-run", "--json")
        out, err = capsys.readouterr()
        return [line.partition(": ")[0] for line in json.loads(out)["settings"]], err

    return run


KUBEADM_DIFFERS_IN = ["proxy_mode", "network.services", "pki.algorithm"]


@pytest.mark.parametrize("endpoint", ["", "controlPlaneEndpoint: 192.0.2.6:6443\n      "])
def test_untouched_cluster_has_no_warning_and_only_kubeadms_real_differences(rehearse, endpoint):
    settings, err = rehearse("dns: {}", f"{endpoint}dns: {{}}")
    assert settings == KUBEADM_DIFFERS_IN
    assert "warning" not in err


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [
        ("syncFrequency: 0s", "syncFrequency: 5s", "kubelet_config.syncFrequency"),
        ("mode: Webhook", "mode: AlwaysAllow", "kubelet_config.authorization.mode"),
        ("masqueradeBit: null", "masqueradeBit: 0", "kube_proxy_config.iptables.masqueradeBit"),
        ("- 10.96.0.10", "- 169.254.25.10", "clusterDNS"),
        ("cgroupDriver: systemd", "cgroupDriver: cgroupfs", "cgroupDriver"),
        ("Period: 8760h0m0s", "Period: 24h0m0s", "certificateValidityPeriod"),
    ],
)
def test_each_change_to_an_untouched_cluster_is_applied_or_reported(rehearse, old, new, name):
    settings, err = rehearse(old, new)
    assert name in settings or name in err
    assert len(settings) + err.count("warning") == len(KUBEADM_DIFFERS_IN) + 1


def test_flags_that_only_resemble_files_or_addresses_are_applied(load):
    flags = {"runtime-config": "api/all=true", "api-audiences": "https://kubernetes.default.svc,a"}
    assert load(api(flags))[0].extra_args.apiserver == flags


def test_cidr_that_overlaps_a_host_route_is_replaced(tmp_path):
    cidrs = {"podSubnet": "192.168.0.0/16", "serviceSubnet": "10.5.0.0/16"}
    (tmp_path / "in.yaml").write_text(yaml.safe_dump(cluster(networking=cidrs)))
    network = lab_yaml.load(tmp_path / "in.yaml", routes=["192.168.1.0/24"]).network
    assert (network.pods, network.services) == ("10.244.0.0/16", "10.5.0.0/16")


def test_registrations_apply_to_the_nodes_that_would_read_them(load):
    def labelled(kind, label, **fields):
        flags = {"node-labels": f"from={label}", "read-only-port": "0"}
        return {
            "kind": f"{kind}Configuration",
            "nodeRegistration": {"kubeletExtraArgs": flags},
            **fields,
        }

    documents = labelled("Init", "a"), labelled("Join", "b", controlPlane={}), labelled("Join", "c")
    spec, _ = load(*documents, topology="3-master-1-worker")
    labels = {name: node.labels["from"] for name, node in spec.nodes.items()}
    assert labels == {"m1": "a", "m2": "b", "m3": "b", "w1": "c"}
    assert spec.extra_args.kubelet == {"read-only-port": "0"}


def test_external_etcd_requires_a_topology_with_etcd_nodes(load):
    document = cluster(etcd={"external": {"endpoints": ["https://real.test:2379"] * 3}})
    with pytest.raises(SpecError, match=r"\d+:\d+: .*use the topology 1-master-2-worker-3-etcd"):
        load(document, topology="1-master-2-worker")
    spec, warnings = load(document, topology="1-master-3-etcd")
    assert "real.test" not in spec.model_dump_json()
    assert "own: etcd.external" in warnings


def test_file_of_a_flag_is_mounted_from_beside_the_configuration(load, tmp_path):
    flags = {f"{name}-file": f"/etc/{name}" for name in ("audit-policy", "audit-webhook-config")}
    (tmp_path / "audit-policy").write_text("rules: []")
    (tmp_path / "audit-webhook-config").write_text("server: https://hook.test")
    spec, warnings = load(api(flags))
    assert spec.extra_args.apiserver == {"audit-policy-file": "/etc/kubernetes/files/audit-policy"}
    assert [mount.host_path for mount in spec.mounts] == [str(tmp_path / "audit-policy")]
    assert [v.mount_path for v in spec.extra_volumes.apiserver] == ["/etc/kubernetes/files"]
    assert "outside the lab: apiserver --audit-webhook-config-file" in warnings
    assert len(load(api(flags), confirm=True)[0].mounts) == 2
    assert "never applied" in load(api(flags, controlPlaneEndpoint="hook.test"), confirm=True)[1]
    (tmp_path / "audit-webhook-config").write_text("client-key: /etc/key")
    assert "refers to other files" in load(api(flags), confirm=True)[1]


def test_external_settings_need_the_option_without_a_terminal(dry_run):
    out, err = dry_run(api(OIDC))
    assert "oidc" not in out
    assert "without --allow-external" in err
    assert "id.example.test" in dry_run(api(OIDC), "--allow-external")[0]


@pytest.mark.parametrize("answer", [False, True])
def test_external_settings_are_confirmed_on_a_terminal(tmp_path, monkeypatch, capsys, answer):
    (tmp_path / "in.yaml").write_text(yaml.safe_dump(kubelet(tracing={"endpoint": "t.test:4317"})))
    monkeypatch.setattr(Console, "interactive", True)
    monkeypatch.setattr(click, "confirm", lambda *_, **__: answer)
    options = create.command.make_context("create", ["-f", str(tmp_path / "in.yaml")]).params
    assert bool(create.spec_from_options(options, Console()).kubelet_config) is answer
    assert "tracing.endpoint=t.test:4317" in capsys.readouterr().err


@pytest.mark.parametrize(
    "document",
    [
        {"feature_gates": {"SidecarContainers": True}},
        {
            "kind": "Cluster",
            "apiVersion": "kind.x-k8s.io/v1alpha4",
            "featureGates": {"SidecarContainers": True},
        },
        api({"feature-gates": "SidecarContainers=true"}),
    ],
)
def test_dry_run_rejects_a_gate_that_the_version_has_removed(dry_run, document, tmp_path, capsys):
    out, err = dry_run(document, "--kubernetes=v1.36")
    assert ("SidecarContainers" in out, err) == (True, "")
    arguments = ["create", "-f", str(tmp_path / "in.yaml"), "--dry-run", "--kubernetes=v1.37"]
    assert cli.run(arguments) == 2
    assert "SidecarContainers was removed in Kubernetes v1.37" in capsys.readouterr().err


def test_removed_flag_is_rejected_even_if_the_lab_would_ignore_it(load):
    with pytest.raises(SpecError, match=r"--cloud-provider was removed in Kubernetes v1\.33"):
        load(api({"cloud-provider": "aws"}))


def test_existing_lab_accepts_the_gates_of_its_own_version():
    def spec_of(name):
        arguments = ["--name", name, "--set", "feature_gates.SidecarContainers=true"]
        return create.spec_from_options(create.command.make_context("create", arguments).params)

    lab.save(plan("1-node", kubernetes="v1.36"))
    assert spec_of("1-node").feature_gates == {"SidecarContainers": True}
    with pytest.raises(UsageError, match="does not start with these settings"):
        spec_of("new")


def test_removed_flags_and_admission_plugins_are_rejected_by_component():
    flags = {
        "apiserver": {
            "logtostderr": True,
            "enable-admission-plugins": "PodSecurityPolicy,Priority",
        },
        "etcd": {"experimental-enable-lease-checkpoint": True},
        "scheduler": {"port": 0},
        "kubelet": {"port": 10250},
    }
    nodes = {"m1": {"kubelet_args": {"pod-infra-container-image": "a"}}}
    spec = lab_yaml.build({"extra_args": flags, "nodes": nodes}).model_dump(mode="json")
    problems = removed.problems(spec, "v1.37.3")
    assert [line.partition(" was ")[0].partition(" became ")[0] for line in problems] == [
        "etcd --experimental-enable-lease-checkpoint",
        "apiserver --logtostderr",
        "scheduler --port",
        "kubelet --pod-infra-container-image",
        "the admission plugin PodSecurityPolicy",
    ]
    assert len(removed.problems(spec, "v1.34.4")) == 3


def test_upgrade_is_rejected_if_the_new_version_has_removed_a_setting():
    topology = plan("1-node", kubernetes="v1.36", feature_gates={"SidecarContainers": True})
    with pytest.raises(UsageError, match="does not start with these settings") as error:
        upgrade_plan.target(topology, "v1.37", Console())
    assert "SidecarContainers was removed" in error.value.cause


def test_k3d_configuration_gets_a_command_that_works(load, tmp_path, capsys):
    document = {
        "apiVersion": "k3d.io/v1alpha5",
        "kind": "Simple",
        "metadata": {"name": "My_App"},
        "agents": 2,
        "image": "rancher/k3s:v1.36.1-k3s1",
        "ports": [{"port": "0.0.0.0:8080:80"}, {"port": "53:53/udp"}],
        "volumes": [{"volume": f"{tmp_path}:/data"}],
        "token": SECRET,
    }
    with pytest.raises(UsageError, match="is a k3d configuration") as error:
        load(document)
    assert error.value.cause == "this command has no equivalent of token"
    succeed(*shlex.split(error.value.next_step)[1:], "--dry-run", "--json")
    result = json.loads(capsys.readouterr().out)
    assert (result["name"], result["topology"]) == ("my-app", "1-master-2-worker")
    assert (result["kubernetes"][:5], len(result["ports"])) == ("v1.36", 2)


@pytest.mark.parametrize(
    "document",
    [{"name": "a"}, {"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4", "name": "a"}],
)
def test_other_files_may_end_in_a_separator_but_have_one_document(load, document):
    assert load(document)[0].name == "a"
    with pytest.raises(SpecError, match="found another document"):
        load(document, document)


def test_obsolete_kubeadm_format_is_named(load):
    with pytest.raises(SpecError, match="v1beta3 or v1beta4"):
        load({"apiVersion": "kubeadm.k8s.io/v1alpha1", "kind": "MasterConfiguration"})


def test_oversized_kubeadm_configuration_is_rejected(load):
    with pytest.raises(SpecError, match="larger than 256 KiB"):
        load(cluster(clusterName="a" * 300_000))


_WORDS = st.sampled_from([
    "apiServer", "extraArgs", "extraVolumes", "nodeRegistration", "kubeletExtraArgs", "taints",
    "name", "value", "register-with-taints", "feature-gates", "mode", "etcd", "data",
    "external", "endpoints", "networking", "podSubnet", "10.0.0.0/8", "skipPhases", "proxy",
    "kubernetesVersion", "audit-policy-file", "/", "tracing", "endpoint", "items", "logging",
    "", "local", "featureGates",
    "authorization-mode", "Webhook", "encryptionAlgorithm", "cluster-cidr", "controllerManager",
])  # fmt: skip
_VALUES = st.recursive(
    _WORDS | st.none() | st.booleans(),
    lambda values: st.lists(values, max_size=2) | st.dictionaries(_WORDS, values, max_size=3),
    max_leaves=6,
)
_KINDS = st.sampled_from([*KINDS, "ConfigMap", "List"])


@seed(73)
@settings(max_examples=150, deadline=None, database=None)
@given(st.lists(st.tuples(_KINDS, st.dictionaries(_WORDS, _VALUES, max_size=3)), max_size=3))
def test_any_documents_give_a_spec_or_an_error_without_the_token(tmp_path_factory, documents):
    file = tmp_path_factory.getbasetemp() / "any.yaml"
    secrets = {"bootstrapTokens": [{"token": SECRET}], "certificateKey": SECRET}
    values = [cluster(), *({"kind": kind, **fields, **secrets} for kind, fields in documents)]
    file.write_text(yaml.safe_dump_all(values))
    try:
        outcome = lab_yaml.load(file, confirm=lambda _: True).model_dump_json()
    except SpecError as error:
        outcome = str(error)
    assert SECRET not in outcome


def test_linked_audit_policy_requires_confirmation_of_its_real_path(load, tmp_path):
    (target := tmp_path / "elsewhere/notes").parent.mkdir()
    target.write_text("kind: Policy")
    (tmp_path / "audit.yaml").symlink_to(target)
    spec, warnings = load(api({"audit-policy-file": "/etc/kubernetes/audit.yaml"}))
    assert not spec.mounts
    assert f"--allow-external, because audit.yaml is a link to '{target}'" in warnings
    spec = lab_yaml.load(tmp_path / "in.yaml", confirm=lambda asked: str(target) in asked[0])
    assert [mount.host_path for mount in spec.mounts] == [str(target)]


@pytest.mark.parametrize(
    "text",
    [
        "mounts: ['data:/mnt/data']",
        (
            "{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, nodes: [{role: control-plane,"
            " extraMounts: [{hostPath: data, containerPath: /mnt/data}]}]}"
        ),
    ],
    ids=["lab.yaml", "kind"],
)
def test_create_shows_the_real_path_of_a_mount(text, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "private").mkdir()
    (tmp_path / "data").symlink_to("private")
    (tmp_path / "in.yaml").write_text(text)
    options = create.command.make_context("create", ["-f", "in.yaml"]).params
    create.spec_from_options(options, Console())
    assert f"access to '{tmp_path}/private'" in " ".join(capsys.readouterr().err.split())
