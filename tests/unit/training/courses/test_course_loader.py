"""Tests loading scenarios and courses in Killercoda's format, and deriving their lab."""

from __future__ import annotations

import json
import os
import random
import shutil
import time
from dataclasses import replace
from pathlib import Path

import pytest

from labtool.cli import launcher
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.training.courses import (
    assets,
    catalog,
    files,
    lab_config,
    loader,
    needs,
    terminal_text,
)
from labtool.training.courses.model import CourseError

EXAMPLE = Path(__file__).parent / "example"
BACKEND = {"imageid": "kubernetes-kubeadm-1node"}


def write(directory, details=None, contents=(), **index):
    directory.mkdir(parents=True, exist_ok=True)
    index = {"backend": BACKEND, "details": details or {}, **index}
    for name, text in {"index.json": json.dumps(index), **dict(contents)}.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


def asset(file, target="/t", **more):
    return {"assets": {"host01": [{"file": file, "target": target, **more}]}}


def test_example_has_its_pages_scripts_and_assets():
    shop = loader.load(EXAMPLE / "shop/index.json")
    assert [page.name for page in shop.pages] == ["intro", "1", "2", "3", "finish"]
    assert [page.name for page in shop.graded_steps] == ["1", "3"]
    assert shop.page("2").background.file == "2/setup.sh"
    assert [(a.host, a.target, a.chmod) for a in shop.assets] == [
        (0, "/root/manifests/till.yaml", ""),
        (0, "/usr/local/bin/greet", "+x"),
        (1, "/opt/shop/greet", "0700"),
    ]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_byte_order_marks_and_crlf_give_the_same_scenario(tmp_path, encoding):
    copy = shutil.copytree(EXAMPLE / "shop", tmp_path / "shop")
    for file in (path for path in copy.rglob("*") if path.is_file()):
        file.write_bytes(file.read_text().replace("\n", "\r\n").encode(encoding))
    clean, loaded = loader.load(EXAMPLE / "shop"), loader.load(copy)
    assert replace(loaded, id=clean.id, directory=clean.directory) == clean
    assert assets.read(copy, loaded.assets[1]) == (EXAMPLE / "shop/assets/greet").read_bytes()
    assert needs.scan(loaded) == needs.scan(clean)


@pytest.mark.parametrize(
    ("image_id", "nodes"),
    [
        ("kubernetes-kubeadm-1node-4GB", 1),
        ("kubernetes-k3s-1node", 1),
        ("kubernetes-kubeadm-2nodes-rapid", 2),
        ("kubernetes-cluster-running:1.21", 2),
    ],
)
def test_image_id_selects_the_number_of_nodes(tmp_path, image_id, nodes):
    assert loader.load(write(tmp_path, backend={"imageid": image_id})).nodes == nodes


@pytest.mark.parametrize(
    ("index", "message"),
    [
        ('{"title": "a"\n]', "invalid JSON at line 2, column 1"),
        ("[]", "expected a JSON object"),
        ("[" * 100_000, "too deeply nested"),
        (" " * (2 << 20), "larger than 1 MiB"),
        ("{}", "backend.imageid is missing"),
        ({"backend": {"imageid": "ubuntu"}}, "unsupported image ID 'ubuntu'"),
        ({"details": {"steps": [{"verify": "gone.sh"}]}}, "gone.sh does not exist"),
        ({"details": {"steps": [{"text": "."}]}}, "is not a regular file"),
        ({"details": {"steps": [{"text": "x" * 5000}]}}, "does not exist"),
        ({"details": {"steps": [{"text": ["a"]}]}}, r"steps\[0\].text: expected a string"),
        ({"details": {"steps": [{}] * 201}}, "more than 200 entries"),
        ({"details": asset("gone.yaml")}, "assets/gone.yaml does not exist"),
        ({"details": asset("*", chmod="+x; id")}, "invalid mode"),
        ({"details": asset("*", "/a\nb")}, "invalid directory"),
    ],
    ids=lambda value: value[:30] if isinstance(value, str) else "",
)
def test_error_names_the_file_and_the_cause(tmp_path, index, message):
    text = index if isinstance(index, str) else json.dumps({"backend": BACKEND, **index})
    (tmp_path / "index.json").write_text(text)
    with pytest.raises(CourseError, match=message) as error:
        loader.load(tmp_path)
    assert error.value.what.startswith(f"{tmp_path}/index.json: ")


@pytest.mark.parametrize(
    "details",
    [
        *({"steps": [{key: "../secret"}]} for key in ("text", "verify", "background", "code")),
        {"intro": {"text": "assets/link"}},
        {"intro": {"text": "SECRET"}},
        *map(
            asset,
            ("../../secret", "../secret", "SECRET", "link", "*", "up/secret", "up", "../../*"),
        ),
    ],
    ids=str,
)
def test_paths_and_links_cannot_leave_the_scenario(tmp_path, details):
    (tmp_path / "secret").write_text("private")
    details = json.loads(json.dumps(details).replace("SECRET", str(tmp_path / "secret")))
    directory = write(tmp_path / "s", details, {"assets/a": ""})
    (directory / "assets/link").symlink_to(tmp_path / "secret")
    (directory / "assets/up").symlink_to(tmp_path)
    with pytest.raises(CourseError, match="leads out of"):
        loader.load(directory)


def test_pipes_link_loops_and_large_assets_are_rejected_quickly(tmp_path):
    directory = write(tmp_path, asset("**"), {"assets/a": ""})
    os.mkfifo(directory / "assets/pipe")
    with pytest.raises(CourseError, match="pipe is not a regular file"):
        loader.load(directory)
    (directory / "assets/pipe").unlink()
    os.truncate(directory / "assets/a", assets.MAX_BYTES + 1)
    with pytest.raises(CourseError, match="exceed the limit"):
        loader.load(directory)
    os.truncate(directory / "assets/a", 0)
    (directory / "assets/loop").symlink_to(".")
    with pytest.raises(CourseError):
        loader.load(directory)


@pytest.mark.parametrize(
    ("pattern", "targets"),
    [
        ("a.txt", "a.txt"),
        ("assets/a.txt", "a.txt"),
        ("*.txt", "a.txt"),
        ("*", "a.txt d/b.json d/e/c.json"),
        ("**/*.json", "d/b.json d/e/c.json"),
        ("d/*/*.json", "d/e/c.json"),
        ("d/e", "e/c.json"),
        ("d/b.json", "b.json d/b.json"),
    ],
)
def test_asset_patterns(tmp_path, pattern, targets):
    contents = dict.fromkeys(("assets/a.txt", "assets/d/b.json", "assets/d/e/c.json"), "")
    loaded = loader.load(write(tmp_path, asset(pattern, "~/x"), contents))
    assert [a.target for a in loaded.assets] == [f"/root/x/{name}" for name in targets.split()]


@pytest.mark.parametrize("target", ["/my app", "/my  app", "/my\u00a0app", "/my\u3000app"])
def test_asset_target_keeps_its_spaces(tmp_path, target):
    loaded = loader.load(write(tmp_path, asset("a", target), {"assets/a": ""}))
    assert [a.target for a in loaded.assets] == [f"{target}/a"]


@pytest.mark.parametrize("character", "\t\r\0\x1b\u2028\u2029\u202e", ids=ord)
def test_asset_target_cannot_contain_a_control_character(tmp_path, character):
    directory = write(tmp_path, asset("a", f"/my{character}app"), {"assets/a": ""})
    with pytest.raises(CourseError, match="invalid directory"):
        loader.load(directory)


def test_asset_entries_without_effect_are_reported(tmp_path):
    details = {"assets": {"host01": [{"file": "*.none", "target": "/"}], "host09": []}}
    first, second = loader.load(write(tmp_path, details)).warnings
    assert "'*.none' matches no file" in first
    assert "host09: unknown host" in second


def test_structure_orders_and_hides_scenarios_and_a_broken_one_hides_nothing(tmp_path):
    for name in ("a", "hidden", "part/y", "part/x"):
        write(tmp_path / "course" / name, title=name)
    write(tmp_path / "course/broken", contents={"index.json": "{"})
    write(tmp_path / "outside")
    paths = ["part", "broken", "gone", "../outside", ".", "a"]
    items = [{"path": path, "title": "New"} for path in paths]
    (tmp_path / "course/structure.json").write_text(json.dumps({"items": items}))
    course = catalog.load(tmp_path / "course")
    assert [entry.title for entry in course.entries if entry.scenario] == [
        "part/x",
        "part/y",
        "New",
    ]
    errors = [entry.error.what for entry in course.entries if entry.error]
    expected = ("broken/index.json: invalid JSON", "gone/index.json", "leads out of")
    assert all(text in error for text, error in zip(expected, errors, strict=True))


def test_directory_without_scenarios_is_an_error(tmp_path):
    with pytest.raises(UsageError, match="no scenario found"):
        catalog.load(tmp_path)


def test_id_survives_moving_the_repository(tmp_path):
    for parent in ("old", "new"):
        (tmp_path / parent / "repo/.git").mkdir(parents=True)
        assert loader.load(write(tmp_path / parent / "repo/part/a")).id == "repo/part/a"


ODD_VALUES = [
    *(None, True, 0, 1.5, [], [[]], {}, {"text": {}}, "", ".", "..", "/", "*", "**/..", "~", "\0"),
    *("\ud800", "\x1b[2J", "../../secret", "../secret", "assets", "1/text.md", "[", "a" * 300),
]


def mutate(value, rng):
    if rng.random() < 0.04:
        return rng.choice(ODD_VALUES)
    if isinstance(value, dict):
        return {key: mutate(item, rng) for key, item in value.items() if rng.random() > 0.02}
    return [mutate(item, rng) for item in value] if isinstance(value, list) else value


def test_any_index_loads_inside_its_directory_or_fails_with_a_course_error(tmp_path):
    (tmp_path / "secret").write_text("private")
    shop = shutil.copytree(EXAMPLE / "shop", tmp_path / "shop")
    original, rng, loaded = json.loads((shop / "index.json").read_text()), random.Random(46), 0  # noqa: S311
    for _ in range(600):
        (shop / "index.json").write_text(json.dumps(mutate(original, rng)))
        (entry,) = catalog.load(shop).entries
        if entry.error:
            assert str(shop) in entry.error.what
            assert files.printable(entry.error.what) == entry.error.what
            continue
        loaded += 1
        assert files.printable(entry.title) == entry.title
        assert all("private" not in page.text for page in entry.scenario.pages)
        for item in entry.scenario.assets:
            assert (shop / item.file).resolve().is_relative_to(shop)
            assert item.target.startswith("/")
    assert 100 < loaded < 500


def scan(tmp_path, script="", text=""):
    details = {"steps": [{"text": "t.md", "background": "s.sh"}]}
    return needs.scan(loader.load(write(tmp_path, details, {"t.md": text, "s.sh": script})))


def test_needs_lists_images_from_manifests_commands_and_prose(tmp_path):
    script = """
      - image: "quay.io/a/b:1"   # pinned
    k run a --image=nginx:1.25 --image=$IMAGE --image=app:$TAG
    k set image deploy/a a=httpd:2
    # image: commented
    """
    found = scan(tmp_path, script, "Use the image `redis:7`, or the `alpine` image.")
    library = [
        f"docker.io/library/{n}" for n in ("alpine:latest", "httpd:2", "nginx:1.25", "redis:7")
    ]
    assert found.images == (*library, "quay.io/a/b:1")


def test_needs_lists_versioned_images_in_prose_but_not_ports(tmp_path):
    text = "Update to `nginx:1.28`. Use the `httpd`{{copy}} image. Open `web:80` or `10.0.0.1:80`."
    expected = ("docker.io/library/httpd:latest", "docker.io/library/nginx:1.28")
    assert scan(tmp_path, text=text).images == expected


def test_needs_ignores_cluster_urls_and_links_in_prose(tmp_path):
    script = """
    curl http://web.shop.svc.cluster.local http://web.shop http://localhost:80
    kubectl apply -f \\
      https://files.course.org/a.yaml
    sudo apt-get install -y podman && helm version | jq .
    """
    found = scan(tmp_path, script, "See kubectl at https://docs.course.org. To make it, go on.")
    assert found.downloads == ("apt-get install podman", "files.course.org")
    assert found.programs == ("helm", "jq")


def test_terminal_text_keeps_commands_and_placeholders_and_collapses_solutions():
    markdown = (
        "# Task\nRun `k logs <pod>`{{exec}} for <name>.<br>\n\n\n{{TRAFFIC_HOST1_80}}\n"
        "<details><summary>Hint</summary>\n\n```yaml{2}\na: <b>\n\n  c: {{ d }}\n```{{copy}}\n"
        "</details>\nEnd &amp; done"
    )
    text, collapsed = terminal_text.render(markdown, ["10.0.0.1"])
    assert collapsed == 1
    assert [line for line in text.plain.splitlines() if line] == [
        "# Task", "Run `k logs <pod>` for <name>.", "http://10.0.0.1:80", "▸ Hint", "End & done",
    ]  # fmt: skip
    assert "\na: <b>\n\n  c: {{ d }}\n" in terminal_text.render(markdown, [], expand=True)[0].plain


def test_terminal_text_never_contains_control_characters():
    rng = random.Random(46)  # noqa: S311
    pieces = [
        *("\x1b", "[2J", "]0;x", "\x07", "\x9b", "\r", "\u202e", "&#27;", "&#x202e;", "\n", "`"),
        *("```", "<details>", "</details>", "<summary>", "<a href='", "'>", "{{exec}}", "a"),
    ]
    for _ in range(1000):
        markdown = "".join(rng.choices(pieces, k=20))
        text = terminal_text.render(markdown, [], expand=rng.random() < 0.5)[0].plain
        assert text.replace("\n", "").isprintable(), repr(markdown)


@pytest.mark.parametrize(
    "piece", [" ", "`", "<a ", "image: ", "set image ", "\\\n", "\x1b]", "https://a."]
)
def test_repetitive_text_is_processed_quickly(tmp_path, piece):
    text, started = "mage curl " + piece * (200_000 // len(piece)), time.process_time()
    scan(tmp_path, text, text)
    terminal_text.render(text, [])
    assert time.process_time() - started < 5


def test_create_for_derives_the_lab_and_options_override_it(capsys):
    def dry_run(*args):
        assert launcher.run(["create", "--dry-run", "--for", *map(str, args)]) == 0
        return capsys.readouterr().out

    output = dry_run(EXAMPLE)
    assert all(t in output for t in ("node01", "stock: false -> true", "labtool-example-till"))
    assert "Add-ons: storage\n" in output
    assert "Would create lab 1-node" in dry_run(EXAMPLE / "hang")
    output = dry_run(EXAMPLE, "3-master-2-worker", "--addon", "metrics,storage")
    assert all(t in output for t in ("controlplane", "m3", "Add-ons: storage, metrics\n"))


def test_unavailable_images_are_warnings_and_a_dead_registry_is_tried_once(
    tmp_path, monkeypatch, capsys
):
    names = "have", "new", "typo", "dead.test/a", "dead.test/b"
    write(tmp_path, {"intro": {"text": "t"}}, {"t": " ".join(f"--image={n}" for n in names)})
    tried = []

    def pull(images, _console):
        tried.extend(images)
        if "new" not in images[0]:
            raise LabtoolError("failed", cause="dial tcp" if "dead" in images[0] else "not found")

    monkeypatch.setattr(lab_config.image_load, "pull", pull)
    monkeypatch.setattr(lab_config.image_load, "is_local", lambda image: "have" in image)
    available = lab_config.obtain_images(catalog.load(tmp_path), Console())
    assert available == ["docker.io/library/have:latest", "docker.io/library/new:latest"]
    assert "dead.test/b:latest" not in tried
    warnings = capsys.readouterr().err
    assert all(name in warnings for name in names[2:])


def test_scenarios_below_another_scenario_are_listed(tmp_path):
    write(tmp_path, contents={"assets/index.json": "[]", "broken/index.json": "[]"})
    write(write(tmp_path / "pods") / "more")
    entries = [(entry.path, bool(entry.scenario)) for entry in catalog.load(tmp_path).entries]
    assert entries == [(".", True), ("broken", False), ("pods", True), ("pods/more", True)]
