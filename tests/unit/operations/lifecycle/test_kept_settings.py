"""`create` on an existing lab changes only the settings that it names."""

import json
import random

import pytest
import yaml

from labtool import cli, paths
from labtool.model.plan.planning import with_addons
from labtool.model.state import lab
from tests.helpers.plans import plan

SETTINGS = {
    "extra_args": {"apiserver": {"v": "4", "event-ttl": "2h"}, "etcd": {"log-level": "warn"}},
    "ports": ["18080:30080"],
    "pki": {"extra_sans": ["a.test"], "algorithm": "rsa"},
    "feature_gates": {"HPAScaleToZero": True},
    "kubelet_config": {"maxPods": 40, "evictionHard": {"memory.available": "1Mi"}},
    "nodes": {"m1": {"labels": {"example.test/a": "b", "c": "d"}}},
    "registries": {"reg.test:5000": {"plain_http": True}},
    "images": ["a.io/a:1"],
    "patience": 2,
    "network": {"pods": "10.50.0.0/16"},
}


def store(topology="1-node", **fields):
    planned = plan(topology, **fields)
    lab.save(planned)
    (paths.private_dir(lab.state(planned) / "pki") / "ca.key").touch()
    lab.mark_ready(planned)
    return planned


@pytest.fixture
def create(capsys, tmp_path):
    """Return a function that gives the plan of `create` for lab 1-node, or else its error."""

    def dry_run(*options, file=None, code=0):
        if file:
            (tmp_path / "lab.yaml").write_text(yaml.safe_dump(file))
            options = ("-f", str(tmp_path / "lab.yaml"), *options)
        actual = cli.run(["create", "--name", "1-node", "--dry-run", "--json", *options])
        output = capsys.readouterr()
        assert actual == code, output.err
        return " ".join(output.err.split()) if code else json.loads(output.out)

    return dry_run


def changed(planned):
    return [line.partition(": ")[0] for line in planned["changes"]]


@pytest.mark.parametrize(
    "fields",
    [
        SETTINGS,
        {"stock": True, "ports": ["18080:30080"]},
        {"blank": True},
        {"cni": "calico", "calico": {"routing": "bgp"}, "runtime": "cri-o"},
        {"cni": "none", "proxy_mode": "none", "network": {"family": "dual"}},
        {"node_names": {"m1": "solo"}, "nodes": {"m1": {"labels": {"a": "b"}}}},
        {"vm": "all", "patience": 10},
        {"limits": {"memory": 2048}, "kubernetes": "v1.36"},
    ],
)
def test_plain_create_changes_nothing(create, fields):
    store(**fields)
    assert create()["changes"] == []


def test_kept_settings_are_named_without_their_values(create):
    store(extra_args={"apiserver": {"v": "4", "event-ttl": "2h"}}, ports=["18080:30080"])
    note = create("--set", "extra_args.apiserver.v=5")["notes"][-1]
    assert note.startswith("Keeping the stored settings ports, extra_args.apiserver.event-ttl. ")


@pytest.mark.parametrize(
    ("options", "changes"),
    [
        (["--set", "extra_args.apiserver.v=5"], ["extra_args.apiserver.v: 4 -> 5"]),
        (["--set", "kubelet_config.podPidsLimit=9"], ["kubelet_config.podPidsLimit: (unset) -> 9"]),
        (["--set", "patience=1"], ["patience: 2 -> 1"]),
        (["--set", "pki.extra_sans=b.test"], ['pki.extra_sans: ["a.test"] -> ["b.test"]']),
        (
            ["--image", "a.io/b:1"],
            ['images: ["a.io/a:1"] -> ["a.io/a:1", "a.io/b:1"]'],
        ),
        (
            ["--unset", "images", "--image", "a.io/b:1"],
            ['images: ["a.io/a:1"] -> ["a.io/b:1"]'],
        ),
        (["--unset", "extra_args.apiserver.v"], ["extra_args.apiserver.v: 4 -> (unset)"]),
        (["--unset", "pki.extra_sans"], ['pki.extra_sans: ["a.test"] -> []']),
        (["--unset", "extra_args.scheduler.v"], []),
        (
            ["--unset", "nodes.m1.labels.example.test/a"],
            ["nodes.m1.labels.example.test/a: b -> (unset)"],
        ),
    ],
)
def test_option_changes_only_what_it_names(create, options, changes):
    store(**SETTINGS)
    assert create(*options)["changes"] == changes


def test_unset_changes_only_the_fields_that_it_names(create):
    store(**SETTINGS)
    fields = sorted(SETTINGS.keys() - {"pki", "network"})
    generator = random.Random(1)  # noqa: S311 - a seeded test
    for _ in range(10):
        names = generator.sample(fields, generator.randint(1, 4))
        planned = create(*(f"--unset={name}" for name in names))
        assert {name.partition(".")[0] for name in changed(planned)} == set(names)


def test_file_clears_a_mapping_only_if_it_is_empty_or_unset(create):
    store(**SETTINGS)
    assert changed(create(file={"extra_args": None, "pki": {}, "nodes": {"m1": None}})) == []
    assert changed(create(file={"feature_gates": {}})) == ["feature_gates.HPAScaleToZero"]
    assert changed(create(file={"unset": ["ports"]})) == ["ports"]


def test_kind_file_keeps_the_settings_that_it_lacks(create):
    store(proxy_mode="iptables", **SETTINGS)
    patch = "kind: InitConfiguration\nnodeRegistration: {kubeletExtraArgs: {v: 3}}"
    file = {"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4"}
    planned = create(file=file | {"kubeadmConfigPatches": [patch]})
    assert changed(planned) == ["extra_args.kubelet.v"]


def test_default_name_of_a_renamed_node_refers_to_its_stored_settings(create):
    store(node_names={"m1": "solo"}, nodes={"m1": {"labels": {"a": "b"}}})
    assert changed(create("--set", "nodes.m1.labels.c=d")) == ["nodes.solo.labels.c"]


@pytest.mark.parametrize(
    "name", ["cni", "pki", "extra_args.api_server", "ports.0", "typo", "addons"]
)
def test_unset_rejects_a_name_that_is_not_a_changeable_setting(create, name):
    store(**SETTINGS)
    assert f"cannot unset {name}" in create("--unset", name, code=2)


def test_request_is_validated_together_with_the_stored_settings(create):
    store(stock=True)
    assert "stock cannot be combined with extra_args" in create("--set=extra_args.etcd.a=1", code=2)
    store(runtime="cri-o")
    assert "differs in runtime" in create("--runtime=containerd", code=2)


def test_missing_stored_directory_stops_create_until_it_is_unset(create, tmp_path):
    (directory := tmp_path / "templates").mkdir()
    store(overrides=str(directory))
    directory.rmdir()
    assert "--unset NAME" in create(code=2)
    assert changed(create("--unset", "overrides")) == ["overrides"]


def test_stored_login_is_not_sent_to_another_proxy(create, tmp_path):
    paths.write_private(login := tmp_path / "login.yaml", b"username: a\npassword: b\n")
    store(proxy={"https": "http://proxy.test", "credentials": str(login)})
    other = {"proxy": {"https": "http://other.test"}}
    assert "has credentials for another proxy" in create(file=other, code=2)
    assert changed(create("--unset=proxy.credentials", file=other)) == [
        "proxy.https",
        "proxy.credentials",
    ]


def test_addons_are_only_added(create):
    lab.save(with_addons(store(), {"registry"}))
    assert create("--addon", "metrics")["addons"] == ["registry", "metrics"]
    assert create(file={"addons": []})["addons"] == ["registry"]
