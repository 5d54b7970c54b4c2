"""Tests for reading a user's own add-on directory, and for what a lab derives from it."""

from __future__ import annotations

import json
import os
import random
from dataclasses import replace

import pytest

from labtool import cli
from labtool.errors import SpecError
from labtool.model.plan.topology import Topology
from labtool.model.spec import addon_directory, lab_yaml
from labtool.provision.ansible import inventory
from labtool.verify import check_registry
from tests.helpers.plans import plan

WEB = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  template:
    spec:
      initContainers: [{name: first, image: "redis:alpine"}]
      containers: [{name: web, image: quay.io/team/web}]
"""
MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: page}\n"
IMAGES = ("docker.io/library/redis:alpine", "quay.io/team/web:latest")


@pytest.fixture
def shop(tmp_path):
    write(tmp_path / "shop", {"addon.yaml": "", "manifests/web.yaml": WEB})
    return tmp_path / "shop"


def write(directory, files):
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content.encode() if isinstance(content, str) else content)


def read(directory):
    (add_on,) = addon_directory.read_all(["metrics", str(directory)])
    return add_on


def with_add_on(directory):
    record = read(directory).record.model_dump(mode="json")
    return replace(plan("1-master-1-worker"), own_addons={record["name"]: record})


def test_images_objects_and_readiness_are_derived_from_the_manifests(shop):
    job = {"jobTemplate": {"spec": {"template": {"spec": {"containers": [{"image": "job:1"}]}}}}}
    cron = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "c"}, "spec": job}
    policy = (
        "apiVersion: kyverno.io/v1\nkind: Policy\nmetadata: {name: p, namespace: other}\n"
        "spec: {containers: [{image: '!*:latest'}], message: '{{ request.object }}', enum: [=]}\n"
    )
    files = {
        "addon.yaml": "namespace: shop\nimages: [extra]",
        "manifests/more/list.json": json.dumps({"kind": "List", "items": [cron]}, indent="\t"),
        "manifests/policy.yml": f"---\n# empty\n---\n{policy}",
    }
    write(shop, files)
    add_on = read(shop)
    extra = {"docker.io/library/extra:latest", "docker.io/library/job:1"}
    assert set(add_on.record.images) == {*IMAGES, *extra}
    assert add_on.record.objects == (
        ("batch/v1", "CronJob", "shop", "c"),
        ("kyverno.io/v1", "Policy", "other", "p"),
        ("apps/v1", "Deployment", "shop", "web"),
    )
    assert "--namespace=shop deployment/web" in add_on.record.checks["READY"].run
    assert add_on.files["manifests/policy.yml"] == files["manifests/policy.yml"].encode()
    assert add_on.warnings == ()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_saved_on_windows_give_the_same_record(shop, encoding):
    files = {"addon.yaml": "checks:\n  A:\n    claim: a\n    run: |\n      true\n      true\n"}
    write(shop, files)
    expected = read(shop).record
    files["manifests/web.yaml"] = WEB
    write(shop, {name: t.replace("\n", "\r\n").encode(encoding) for name, t in files.items()})
    write(shop, {"manifests/._web.yaml": b"\0\5", "manifests/.DS_Store": b"\0"})
    assert (read(shop).record, read(shop).warnings) == (expected, ())


def test_unused_files_and_images_pinned_by_digest_are_reported(shop):
    pinned = WEB.replace("team/web", "team/web@sha256:0")
    write(
        shop, {"checks.py": "", "a.yaml": MAP, "manifests/b.txt": "", "manifests/web.yaml": pinned}
    )
    add_on = read(shop)
    assert add_on.record.images == IMAGES[:1]
    for name in ("checks.py", "a.yaml", "b.txt", "web@sha256:0"):
        assert sum(name in warning for warning in add_on.warnings) == 1


@pytest.mark.parametrize(
    ("file", "content", "cause"),
    [
        ("addon.yaml", "descripton: x", "1:1: descripton: unknown field; did you mean description"),
        ("addon.yaml", "parts: {}", "parts: unknown field"),
        ("addon.yaml", "version: 1\nversion: 2", "2:1: version: duplicate key"),
        ("addon.yaml", "- a", "must be a mapping"),
        ("addon.yaml", "name: metrics", "name of a built-in add-on"),
        ("addon.yaml", "name: cka", "name of a built-in add-on"),
        ("addon.yaml", "name: ../up", "lowercase letters"),
        ("addon.yaml", 'description: "\\e[2J"', "without control characters"),
        ("addon.yaml", "images: [app.tar]", "is an archive"),
        ("addon.yaml", "checks: {A: {claim: a}}", "checks.A.run: Field required"),
        ("addon.yaml", "checks: {A: {claim: a, run: b, outptu: c}}", "checks.A.outptu: unknown"),
        ("addon.yaml", "checks: {a-b: {claim: a, run: b}}", "checks.a-b"),
        ("manifests/a.yaml.j2", MAP, "only plain manifests"),
        ("manifests/kustomization.yaml", "resources: []", "only plain manifests"),
        ("manifests/a.yaml", "kind: {{ .Values.kind }}", "1:8"),
        ("manifests/a.yaml", "kind: !!python/object/apply:os.getpid []", "constructor"),
        ("manifests/a.yaml", "replicas: 3", "apiVersion is missing"),
        ("manifests/a.yaml", MAP.replace("name", "generateName"), "metadata.name is missing"),
        ("manifests/a.yaml", WEB.replace("team/web", "Team Web"), "invalid image name"),
        ("manifests/a.yaml", b"kind: \xe9", "not valid UTF-8"),
        pytest.param("manifests/a.yaml", b" " * (17 << 20), "larger than 16 MiB", id="large"),
    ],
)
def test_error_names_the_file_and_the_cause(shop, file, content, cause):
    write(shop, {file: content})
    with pytest.raises(SpecError) as error:
        read(shop)
    assert str(shop / file) in error.value.what
    assert cause in error.value.cause


@pytest.mark.parametrize("name", ["manifests/link.yaml", "manifests/directory", "addon.yaml"])
def test_nothing_is_read_through_a_link_out_of_the_directory(shop, tmp_path, name):
    write(tmp_path, {"private/file.yaml": MAP})
    (shop / name).unlink(missing_ok=True)
    if name.endswith(".yaml"):
        (shop / name).symlink_to(tmp_path / "private/file.yaml")
        with pytest.raises(SpecError, match="outside the add-on"):
            read(shop)
    else:
        (shop / name).symlink_to(tmp_path / "private")
        assert list(read(shop).files) == ["manifests/web.yaml"]
        assert name in read(shop).warnings[0]


def test_pipe_empty_add_on_and_duplicate_name_are_rejected(shop, tmp_path):
    write(tmp_path / "other", {"addon.yaml": "name: shop"})
    with pytest.raises(SpecError, match="no Kubernetes objects in manifests/"):
        read(tmp_path / "other")
    write(tmp_path / "other", {"manifests/a.yaml": MAP})
    with pytest.raises(SpecError, match="another add-on is also named shop"):
        addon_directory.read_all([str(shop), str(tmp_path / "other")])
    os.mkfifo(shop / "manifests/pipe.yaml")
    with pytest.raises(SpecError, match="not a regular file"):
        read(shop)


def test_mutated_files_are_read_or_rejected_with_a_message(shop):
    generator, outcomes = random.Random(0), set()  # noqa: S311 - a reproducible test
    declaration = "name: shop\nimages: [a]\nchecks: {A: {claim: a, run: b, every_node: true}}\n"
    originals = {"addon.yaml": declaration, "manifests/web.yaml": WEB}
    for _ in range(300):
        name, original = generator.choice(list(originals.items()))
        words = original.split(" ")
        words[generator.randrange(len(words))] = generator.choice(
            ["[]", "{}", "null", "1", "true:", "*a", "'", "[1]:", "{a: b}\n", "\n---\n", "items:"]
        )
        write(shop, originals | {name: " ".join(words)})
        try:
            outcomes.add(read(shop).record.name == "shop")
        except SpecError:
            outcomes.add(None)
    assert outcomes >= {True, None}


def test_lab_yaml_resolves_directories_relative_to_itself(tmp_path):
    write(tmp_path / "a, b", {"My_Shop/addon.yaml": "", "lab.yaml": "addons: [Metrics, ./My_Shop]"})
    spec = lab_yaml.load(tmp_path / "a, b/lab.yaml")
    assert spec.addons == ("metrics", str(tmp_path / "a, b/My_Shop"))
    assert lab_yaml.build(spec.model_dump(mode="json")).addons == spec.addons
    with pytest.raises(
        SpecError, match=r"absent is not an add-on directory: it has no addon\.yaml"
    ):
        lab_yaml.build({"addons": ["metrics,./absent"]})


def test_lab_preloads_the_images_and_passes_nothing_else_to_ansible(shop, tmp_path):
    write(shop, {"addon.yaml": "description: '{{ marker }}'"})
    lab = with_add_on(shop)
    assert Topology.from_dict(json.loads(lab.as_json())).own_addons == lab.own_addons
    assert lab.immutable_fields() == replace(lab, own_addons={}).immutable_fields()
    variables = inventory.lab_variable(lab, tmp_path)
    assert variables["spec"]["images"] == list(IMAGES)
    assert variables["image_resolver"]
    assert "marker" not in str(inventory.build(lab, tmp_path))


def test_checks_cannot_take_the_id_of_a_built_in_check(shop):
    check = "{claim: a, run: b, every_node: true}"
    write(shop, {"addon.yaml": f"name: etcd\nchecks: {{HEALTH: {check}}}"})
    lab = with_add_on(shop)
    rows = check_registry.select(check_registry.rows(lab), ["addon-etcd"])
    assert [row.id.removeprefix("V-ADDON-ETCD-") for row in rows] == [
        "READY[m1]",
        "HEALTH[m1]",
        "HEALTH[w1]",
    ]


def test_dry_run_shows_the_add_on(shop, capsys):
    assert cli.run(["create", "1-node", "--addons", f"metrics,{shop}", "--dry-run"]) == 0
    assert "Add-ons: metrics, shop" in capsys.readouterr().out
