"""Tests the manifests, keys and settings that a node of a copy gets."""

import base64
import tomllib

import pytest
import yaml

from labtool.diagnosis.facts.manifests import manifest_flags
from labtool.errors import LabtoolError
from labtool.rehearsal.copy import containerd, images, kubelet, static_pods
from labtool.rehearsal.copy.node_files import Changes
from tests.helpers.copies import (
    API_MANIFEST,
    KUBELET_CONFIG,
    MASTER,
    WORKER,
    add_flag,
    edit_file,
    pair_of,
    recorded,
)

KEY = static_pods.new_encryption_key()
ENCRYPTION, PKI = "/etc/kubernetes/enc/enc.yaml", "/etc/kubernetes/pki"
OVERRIDES = "/etc/kubernetes/kubelet.conf.d/zz-labtool-copy.conf"
UNIT = "/etc/systemd/system/kubelet.service.d/90-labtool-copy.conf"
INSTANCE = "/var/lib/kubelet/instance-config.yaml"


def control_plane(original):
    changes = Changes()
    static_pods.add(pair_of(original), changes, KEY)
    return changes


def with_input(flag, kind, text=""):
    """Return a cluster whose API server reads another file, and the path of that."""
    original, path = recorded(), f"{PKI}/extra"
    add_flag(original, f"--{flag}={path}")
    original.setup.nodes[MASTER].inputs["kube-apiserver"][path] = {"kind": kind, "text": text}
    return original, path


def test_manifest_keeps_manual_flags_and_gets_the_copys_address():
    original = recorded()
    files = control_plane(original).files
    flags = manifest_flags(files[API_MANIFEST])
    assert flags["oidc-client-id"] == "k8s"
    assert flags["advertise-address"] == pair_of(original).node.address
    assert not any(original.topology.node(MASTER).address in text for text in files.values())
    assert "level: Metadata" in files["/etc/kubernetes/audit/policy.yaml"]


def test_encryption_gets_a_new_key_at_the_files_path_on_the_node():
    config = yaml.safe_load(control_plane(recorded()).files[ENCRYPTION])
    keys = [{"name": "key1", "secret": KEY}]
    assert config["resources"][0]["providers"] == [{"aescbc": {"keys": keys}}, {"identity": {}}]
    assert len(base64.b64decode(KEY)) == 32
    assert static_pods.new_encryption_key() != KEY


def test_kms_becomes_a_local_key_and_is_listed():
    resources = [{"resources": ["secrets"], "providers": [{"kms": {"name": "vault"}}]}]
    text = yaml.safe_dump({"kind": "EncryptionConfiguration", "resources": resources})
    original, path = with_input("encryption-provider-config", "configuration", text)
    changes = control_plane(original)
    providers = yaml.safe_load(changes.files[path])["resources"][0]["providers"]
    assert [next(iter(provider)) for provider in providers] == ["aescbc", "identity"]
    assert f"{path} has a local key in place of the KMS" in changes.differences


def test_token_file_is_empty_and_listed():
    changes = control_plane(recorded())
    assert changes.files[f"{PKI}/tokens.csv"] == ""
    assert changes.differences == [f"{PKI}/tokens.csv is empty, as it may hold credentials"]


@pytest.mark.parametrize(
    ("flag", "kind", "own"),
    [
        ("service-account-key-file", "public key", "sa.pub"),
        ("kubelet-certificate-authority", "certificate", "ca.crt"),
        ("tls-sni-cert-key", "key", "apiserver.key"),
    ],
)
def test_key_or_ca_is_replaced_with_the_copys_own(flag, kind, own):
    original, path = with_input(flag, kind)
    changes = control_plane(original)
    assert path not in changes.files
    assert [f"{PKI}/{own}", path] in [command[-2:] for command in changes.commands]


def test_webhooks_kubeconfig_has_no_credentials():
    original, path = with_input("audit-webhook-config-file", "kubeconfig", "https://example.test")
    config = yaml.safe_load(control_plane(original).files[path])
    assert [user["user"] for user in config["users"]] == [{}]


def test_unreachable_authorization_webhook_does_not_deny_requests():
    authorizers = [{"type": "Webhook", "webhook": {"failurePolicy": "Deny"}}, {"type": "RBAC"}]
    text = yaml.safe_dump({"kind": "AuthorizationConfiguration", "authorizers": authorizers})
    original, path = with_input("authorization-config", "configuration", text)
    assert "Deny" not in control_plane(original).files[path]


def test_isolated_copy_does_not_have_to_pull_images():
    original = recorded()
    edit_file(
        original, MASTER, API_MANIFEST, "=NodeRestriction", "=NodeRestriction,AlwaysPullImages"
    )
    plugins = manifest_flags(control_plane(original).files[API_MANIFEST])[
        "enable-admission-plugins"
    ]
    assert "NodeRestriction" in plugins
    assert "AlwaysPullImages" not in plugins


def test_other_static_pod_is_listed_but_not_copied():
    original, path = recorded(), "/etc/kubernetes/manifests/kube-vip.yaml"
    original.setup.nodes[MASTER].files[path] = "kind: Pod\n"
    changes = control_plane(original)
    assert path not in changes.files
    assert f"the static pod {path} is not copied" in changes.differences


def test_invalid_manifest_is_an_error_that_names_it():
    original = recorded()
    original.setup.nodes[MASTER].files[API_MANIFEST] = "spec: ["
    with pytest.raises(LabtoolError, match=f"cannot copy {API_MANIFEST} of cp-a"):
        control_plane(original)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("etcd:3", "docker.io/library/etcd:3"),
        ("a/b:1", "docker.io/a/b:1"),
        ("r:50/b:1", "r:50/b:1"),
    ],
)
def test_image_gets_the_name_that_the_kubelet_looks_for(name, expected):
    assert images.qualified(images.without_digest(f"{name}@sha256:00")) == expected


def worker_kubelet(original, *, signed=False):
    changes = Changes()
    kubelet.add(pair_of(original, WORKER), changes, needs_signed_certificate=signed)
    return changes


def extra_arguments(text):
    original = recorded()
    original.setup.nodes[WORKER].files["/etc/default/kubelet"] = f'KUBELET_EXTRA_ARGS="{text}"\n'
    return worker_kubelet(original).files["/etc/default/kubelet"].split('"')[1].split()


def test_kubelet_keeps_its_flags_except_those_of_the_real_host():
    flags = extra_arguments("--v=2 --root-dir /data --cloud-provider=external --max-pods=9")
    assert flags == ["--v=2", "--root-dir=/var/lib/kubelet", "--cloud-provider=", "--max-pods=9"]


@pytest.mark.parametrize("flag", ["--system-reserved=memory=64Gi", "--image-gc-high-threshold=70"])
def test_kubelet_flag_that_depends_on_the_hosts_size_is_reset(flag):
    assert flag not in extra_arguments(flag)


def test_kubelets_file_is_kept_and_a_listed_drop_in_resets_the_hosts_settings():
    original = recorded()
    own = original.setup.nodes[WORKER]
    own.files[KUBELET_CONFIG] += "cpuManagerPolicy: static\n"
    changes = worker_kubelet(original, signed=True)
    assert changes.files[KUBELET_CONFIG] == own.files[KUBELET_CONFIG]
    overrides = yaml.safe_load(changes.files[OVERRIDES])
    assert (overrides["cpuManagerPolicy"], overrides["serverTLSBootstrap"]) == (None, True)
    assert "cpuManagerPolicy, serverTLSBootstrap" in changes.differences[0]


def test_kubelets_unit_quotes_what_systemd_would_interpret():
    original = recorded()
    original.setup.nodes[WORKER].kubelet["template"] = ["$ARGS", '--a=5% "b"\nUser=x']
    lines = worker_kubelet(original).files[UNIT].splitlines()
    assert lines[-1] == r'ExecStart=/usr/local/bin/kubelet $ARGS "--a=5%% \"b\" User=x"'


def test_kubeadm_will_write_the_runtime_endpoint_that_the_copy_has():
    original = recorded()
    for path in (KUBELET_CONFIG, INSTANCE):
        edit_file(original, WORKER, path, "containerd/containerd.sock", "crio/crio.sock")
    files = pair_of(original).built.files | worker_kubelet(original).files
    config, instance = (yaml.safe_load(files[path]) for path in (KUBELET_CONFIG, INSTANCE))
    assert config["containerRuntimeEndpoint"] == instance["containerRuntimeEndpoint"]


def runtime(text):
    """Return the drop-ins and the differences for a configuration of containerd."""
    original, changes = recorded(), Changes()
    original.setup.nodes[WORKER].files["/etc/containerd/config.toml"] = text
    containerd.add(pair_of(original, WORKER), changes)
    return [tomllib.loads(text) for text in changes.files.values()], changes.differences


def test_containerd_gets_its_cri_settings_but_no_path_registry_or_runtime():
    drop_ins, differences = runtime("""
        version = 2
        root = "/data/containerd"
        [plugins."io.containerd.grpc.v1.cri"]
        max_concurrent_downloads = 7
        sandbox_image = "pause:3.8"
        cdi_spec_dirs = ["/etc/cdi"]
        registry.configs."example.test".auth.username = "robot"
        containerd.runtimes.runc.options.SystemdCgroup = true
    """)
    cri = {"io.containerd.grpc.v1.cri": {"max_concurrent_downloads": 7}}
    assert drop_ins == [{"version": 2, "plugins": cri}]
    assert differences == [
        "containerd keeps the lab's cdi_spec_dirs, registry, root, runtimes, sandbox_image"
    ]


def test_containerd_is_left_alone_if_it_has_the_labs_settings():
    assert runtime(recorded().setup.nodes[MASTER].files["/etc/containerd/config.toml"]) == ([], [])


def test_containerd_gets_no_plugin_name_of_version_1():
    drop_ins, _ = runtime("[plugins.cri]\nmax_concurrent_downloads = 7\n")
    assert not any("cri" in drop_in["plugins"] for drop_in in drop_ins)


def test_etcd_is_not_restarted_for_the_order_of_its_initial_members():
    original, path = recorded(), "/etc/kubernetes/manifests/etcd.yaml"
    flag, other = "--initial-cluster=", "other=https://192.0.2.9:2380"
    pair = pair_of(original)
    own = manifest_flags(pair.original.files[path])["initial-cluster"]
    pair.built.files[path] = pair.translate(
        pair.original.files[path].replace(f"{flag}{own}", f"{flag}{own},{other}")
    )
    pair.original.files[path] = pair.original.files[path].replace(flag, f"{flag}{other},")
    changes = Changes()
    static_pods.add(pair, changes, KEY)
    assert "etcd" not in changes.static_pods
