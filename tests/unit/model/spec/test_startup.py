"""Tests that `create` names the settings with which a component cannot start, and no others."""

import json
import random

import pytest
import yaml

from labtool.cli import launcher
from labtool.model import render
from labtool.model.spec import removed, versions
from labtool.paths import asset
from labtool.provision.ansible import inventory
from tests.helpers.plans import plan

KIND = {"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4"}
OIDC = {"oidc-issuer-url": "https://127.0.0.1:9", "oidc-client-id": "lab"}
LOCAL_CAS = "/usr/local/share/ca-certificates"
MASK = "node-cidr-mask-size"


def apiserver(flags, **fields):
    return {"extra_args": {"apiserver": flags}, **fields}


def manager(flags, **fields):
    return {"extra_args": {"controller_manager": flags}, **fields}


def volume(path):
    return {"apiserver": [{"name": "own", "host_path": path, "mount_path": path}]}


@pytest.fixture
def create(tmp_path, capsys):
    """Return a function that runs `create --dry-run -f`, and returns its output."""

    def dry_run(document, code=0):
        file = tmp_path / "lab.yaml"
        file.write_text(yaml.safe_dump(document))
        assert launcher.run(["create", "--dry-run", "--json", "-f", str(file)]) == code
        output = capsys.readouterr()
        return output.out, " ".join(output.err.split())

    return dry_run


def test_removed_api_is_rejected(create):
    apis = {"scheduling.k8s.io/v1alpha2": "true", "api/beta": "true"}
    _, err = create(KIND | {"runtimeConfig": apis}, 2)
    assert "the API scheduling.k8s.io/v1alpha2 does not exist" in err
    assert "api/beta" not in err


def rejected_apis(entries, version):
    problems = removed.problems(apiserver({"runtime-config": ",".join(entries)}), version)
    return [problem.split()[2] for problem in problems]


@pytest.mark.parametrize("version", versions.RELEASES)
def test_only_unregistered_apis_are_rejected(version):
    valid = ["api/all=true", "api/legacy", "v1=true", "api/v1/pods", "batch/v1/jobs=false"]
    valid += ["extensions/v1beta1=true", "apiextensions.k8s.io/v1"]
    invalid = ["settings.k8s.io/v1alpha1=true", "batch/v2alpha1/cronjobs=false", "batch", "/"]
    generator = random.Random(1)  # noqa: S311 - a seeded test
    for _ in range(20):
        entries = generator.sample(valid + invalid, generator.randint(1, 6))
        expected = [entry.partition("=")[0] for entry in entries if entry in invalid]
        assert rejected_apis(entries, version) == expected


def test_apis_of_a_later_version_are_accepted():
    assert rejected_apis(["new.k8s.io/v1"], "v1.99.0") == []


def test_unknown_gates_and_plugins_are_named(create):
    plugins = {"enable-admission-plugins": "NodeRestriction,AlwaysPullImage"}
    _, err = create(apiserver(plugins, feature_gates={"NoSuchGate": True, "AllBeta": True}))
    assert "feature gate NoSuchGate is not known" in err
    assert "did you mean AlwaysPullImages?" in err
    assert err.count("is not known") == 2


def test_node_mask_that_exceeds_the_pod_cidr_is_rejected(create):
    document = {
        "apiVersion": "kubeadm.k8s.io/v1beta3",
        "kind": "ClusterConfiguration",
        "networking": {"podSubnet": "10.50.0.0/19"},
        "controllerManager": {"extraArgs": {MASK: "16"}},
    }
    assert "does not fit into the pod CIDR 10.50.0.0/19; use 21 or more" in create(document, 2)[1]


REJECTED = {
    "use 18 or more": manager({MASK: 17}),
    "is 32": manager({MASK: 33}),
    "is 72": manager({f"{MASK}-ipv6": 80}, network={"family": "ipv6"}),
    f"use --{MASK}-ipv4": manager({MASK: 24}, network={"family": "dual"}),
    "no ipv6 pod CIDR": manager({f"{MASK}-ipv6": 64}),
    "/etc/dex2/ca.crt is not mounted": apiserver(
        OIDC | {"oidc-ca-file": "/etc/dex2/ca.crt"}, extra_volumes=volume("/etc/dex")
    ),
    "/b is not mounted": apiserver({"service-account-key-file": ["/etc/kubernetes/pki/a", "/b"]}),
    "extra_volumes.scheduler": {"extra_args": {"scheduler": {"config": "/etc/kubernetes/pki/a"}}},
    "requires --oidc-issuer-url": apiserver({"oidc-client-id": "lab"}),
    "must start with https": apiserver(OIDC | {"oidc-issuer-url": "http://127.0.0.1:9"}),
    "conflicts with --authentication-config": apiserver(
        OIDC | {"authentication-config": "/dev/null"}
    ),
    "unknown mode rbac": apiserver({"authorization-mode": "Node,rbac"}),
    "Webhook requires": apiserver({"authorization-mode": "Node,RBAC,Webhook"}),
    "requires ABAC": apiserver({"authorization-policy-file": "/etc/kubernetes/pki/a"}),
    "both enabled and disabled": apiserver(
        {"enable-admission-plugins": "Priority", "disable-admission-plugins": "Priority"}
    ),
    "(80) must be less than": {"kubelet_config": {"imageGCHighThresholdPercent": 70}},
    "evictionSoftGracePeriod": {"kubelet_config": {"evictionSoft": {"memory.available": "1Gi"}}},
    "serializeImagePulls: false": {
        "kubelet_config": {"maxParallelImagePulls": 2, "serializeImagePulls": True}
    },
}


@pytest.mark.parametrize("message", REJECTED)
def test_setting_that_cannot_start_is_rejected(create, message):
    assert message in create(REJECTED[message], 2)[1]


@pytest.mark.parametrize(
    "fields",
    [
        manager({MASK: 18}),
        manager({MASK: 0}),
        manager({MASK: 16}, topology="1-node"),
        manager({MASK: 16}, cni="none"),
        manager({MASK: 8, "allocate-node-cidrs": False}, cni="none"),
        manager({MASK: 8, "controllers": "*,-nodeipam"}, cni="none"),
        manager({f"{MASK}-ipv4": 25}, network={"family": "dual"}),
        apiserver(OIDC | {"oidc-ca-file": "/etc/ssl/certs/dex/ca.pem"}),
        apiserver(OIDC | {"oidc-ca-file": "/etc/dex/ca.crt"}, extra_volumes=volume("/etc/dex")),
        apiserver({"token-auth-file": "/dev/null", "audit-log-path": "/var/log/audit.log"}),
        {"kubelet_config": {"maxParallelImagePulls": 2}},
        {
            "kubelet_config": {"imageGCHighThresholdPercent": 70},
            "extra_args": {"kubelet": {"image-gc-low-threshold": 60}},
        },
    ],
)
def test_setting_that_can_start_is_accepted(create, fields):
    assert json.loads(create(fields)[0])["new"]


def test_override_may_mount_any_file(create, tmp_path):
    (tmp_path / "mine/control_plane").mkdir(parents=True)
    assert json.loads(create(apiserver({"token-auth-file": "/a"}, overrides="./mine"))[0])["new"]


def mount_paths(tmp_path, fields, component="apiserver"):
    topology = plan("1-node", **fields)
    context = {
        **yaml.safe_load((asset("roles") / "control_plane/defaults/main.yml").read_text()),
        "lab": inventory.lab_variable(topology, tmp_path),
        "node": inventory.node_variable(topology.masters[0]),
        "secrets": {"encryption_key": "a2V5", "added_encryption": None},
    }
    name = f"kube-{component.replace('_', '-')}.yaml"
    files = render.render_tree("control_plane", context)
    pod = yaml.safe_load(next(file.content for file in files if file.path.endswith(name)))
    return [mount["mountPath"] for mount in pod["spec"]["containers"][0]["volumeMounts"]]


@pytest.mark.parametrize(
    "directory",
    [
        LOCAL_CAS,
        "/usr/share/ca-certificates",
        "/etc/ca-certificates",
        "/etc/pki/ca-trust",
        "/etc/pki/tls/certs",
    ],
)
def test_ca_directory_of_a_flag_is_mounted_as_with_kubeadm(create, tmp_path, directory):
    fields = apiserver(OIDC | {"oidc-ca-file": f"{directory}/company.crt"})
    create(fields)
    assert mount_paths(tmp_path, fields) == [*mount_paths(tmp_path, {}), directory]


def test_ca_directory_with_a_host_mount_is_mounted_only_if_a_file_could_refer_to_it(tmp_path):
    mounts = {"mounts": [f"{tmp_path}:{LOCAL_CAS}/company"]}
    assert LOCAL_CAS not in mount_paths(tmp_path, mounts)
    flags = {"audit-webhook-config-file": "/etc/kubernetes/pki/webhook.conf"}
    assert LOCAL_CAS in mount_paths(tmp_path, apiserver(flags, **mounts))


@pytest.mark.parametrize("path", [f"{LOCAL_CAS}/a.crt", LOCAL_CAS, "/usr/local/share"])
def test_lab_with_its_own_volume_for_a_ca_keeps_its_mounts(tmp_path, path):
    fields = apiserver(OIDC | {"oidc-ca-file": f"{LOCAL_CAS}/a.crt"}, extra_volumes=volume(path))
    assert mount_paths(tmp_path, fields) == [*mount_paths(tmp_path, {}), path]


@pytest.mark.parametrize("component", ["apiserver", "controller_manager", "scheduler"])
def test_file_in_any_built_in_volume_is_accepted(create, tmp_path, component):
    for path in mount_paths(tmp_path, {}, component):
        assert json.loads(create({"extra_args": {component: {"client-ca-file": path}}})[0])["new"]
