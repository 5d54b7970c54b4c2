"""Tests building parts from source: the environment, errors, interruption and locking."""

from __future__ import annotations

import dataclasses
import json
import threading
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from labtool import cli
from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.model.spec.versions import Versions
from labtool.provision import artifacts
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import ArtifactPart, Binary, parts
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.digests import rootfs_entry
from labtool.provision.artifacts.node import debian
from labtool.provision.host import packages

QUIET = Console(quiet=True)
FakeGo = Callable[..., None]
# Creates a file named after each package, like `go build -o DIR/`.
BUILDS = """
for package in "$@"; do
  case $package in -*) continue ;; esac
  name=${package##*/}; [ "$name" != v3 ] || { name=${package%/v3}; name=${name##*/}; }
  echo "$package" >&2; echo program >"$out/$name"
done
"""


def part(versions: Versions, name: str) -> ArtifactPart:
    """Return the part with this name."""
    (match,) = [candidate for candidate in parts(versions) if candidate.name == name]
    return match


def test_build_stores_renamed_binaries_and_manifest(fake_go: FakeGo, versions: Versions) -> None:
    fake_go(BUILDS)
    builder.build(part(versions, "etcd"), QUIET, "build etcd", 10)
    entry = builder.entry(part(versions, "etcd"))
    assert entry.present
    assert {path.name for path in entry.path.iterdir()} == {
        "etcd",
        "etcdctl",
        "etcdutl",
        "manifest.json",
    }
    manifest = entry.manifest()
    assert manifest["version"] == versions.etcd
    assert "go1.99.0" in str(manifest["compiler"])
    sums = manifest["sha256"]
    assert isinstance(sums, dict)
    assert set(sums) == {"etcd", "etcdctl", "etcdutl"}


def test_build_joins_files_of_a_yaml_only_component_into_one_manifest(
    fake_go: FakeGo, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake_go("exit 1")
    directory = tmp_path / "config"
    directory.mkdir()
    (directory / "b.yaml").write_text("---\nkind: B\n", encoding="utf-8")
    (directory / "a.yaml").write_text("kind: A\n\n", encoding="utf-8")
    (directory / "notes.txt").write_text("no object", encoding="utf-8")
    monkeypatch.setattr(builder, "_download_module", lambda _: tmp_path)
    files = (Binary("all.yaml", "config"),)
    part = ArtifactPart("kinds", "v1", "metrics-server", "example/kinds", files, 1, compiler="copy")
    builder.build(part, QUIET, "copy kinds", 1)
    manifest = (builder.entry(part).path / "all.yaml").read_text(encoding="utf-8")
    assert manifest == "kind: A\n---\nkind: B\n"


def test_build_error_has_component_name_and_compiler_errors_only(
    fake_go: FakeGo, versions: Versions
) -> None:
    output = ("go: downloading example/b v1", "net/http", "x.go:7:2: undefined: nonsense")
    fake_go("".join(f"echo '{line}' >&2; " for line in output) + "exit 1")
    with pytest.raises(ArtifactError) as caught:
        builder.build(part(versions, "coredns"), QUIET, "build coredns", 10)
    assert caught.value.what == f"failed to build coredns {versions.coredns}"
    assert caught.value.cause == "x.go:7:2: undefined: nonsense"
    assert "labtool artifacts build" in caught.value.next_step


def test_build_error_names_required_debian_packages(fake_go: FakeGo, versions: Versions) -> None:
    fake_go("echo 'Package libseccomp was not found' >&2; exit 1")
    with pytest.raises(ArtifactError, match="libseccomp-dev"):
        builder.build(part(versions, "runc"), QUIET, "build runc", 10)


def test_failed_build_leaves_no_cache_entry(fake_go: FakeGo, versions: Versions) -> None:
    fake_go('echo half >"$out/crictl"; exit 1')
    with pytest.raises(ArtifactError):
        builder.build(part(versions, "crictl"), QUIET, "build crictl", 10)
    assert not builder.entry(part(versions, "crictl")).present
    assert list(store.parts_dir().iterdir()) == []


def test_compiler_check_suggests_packages_if_gcc_is_missing(
    fake_go: FakeGo, versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake_go(BUILDS)
    monkeypatch.setattr(builder.shutil, "which", lambda name: "/x" if name == "go" else None)
    with pytest.raises(ArtifactError, match=r"runc .*missing: gcc, libseccomp-dev") as caught:
        builder.check_compilers([part(versions, "runc"), part(versions, "coredns")])
    command = "apt-get install -y gcc libc6-dev libseccomp-dev pkg-config"
    assert caught.value.next_step == packages.as_root(command)


def test_build_environment_drops_user_go_flags_but_keeps_proxy(
    monkeypatch: pytest.MonkeyPatch, versions: Versions
) -> None:
    """The user's flags would produce different binaries under the same cache key."""
    monkeypatch.setenv("GOFLAGS", "-race")
    monkeypatch.setenv("GOOS", "plan9")
    monkeypatch.setenv("GOPROXY", "https://proxy.example")
    env = builder.go_environment(part(versions, "coredns"))
    assert env["GOFLAGS"] == "-mod=readonly -buildvcs=false"
    assert "GOOS" not in env
    assert env["GOPROXY"] == "https://proxy.example"
    assert env["CGO_ENABLED"] == "0"
    assert builder.go_environment(part(versions, "runc"))["CGO_ENABLED"] == "1"


@pytest.fixture
def few_parts(monkeypatch: pytest.MonkeyPatch, versions: Versions) -> list[ArtifactPart]:
    """Reduce the release to three parts, and cache an empty root file system."""
    few = [part(versions, name) for name in ("etcd", "coredns", "crictl")]
    monkeypatch.setattr(missing_parts, "parts", lambda _: few)
    entry = rootfs_entry()

    def fill(directory: Path) -> dict[str, object]:
        (directory / debian.ROOTFS).write_text("")
        return {}

    entry.create(fill)
    return few


def test_build_resumes_after_failure_without_rebuilding_finished_binaries(
    fake_go: FakeGo, versions: Versions, few_parts: list[ArtifactPart]
) -> None:
    fake_go('case "$*" in *etcd*) exit 1 ;; esac' + BUILDS)
    with pytest.raises(ArtifactError, match="etcd"):
        artifacts.build_parts(versions, QUIET)
    # The quickest part is built first.
    assert [builder.entry(item).present for item in few_parts] == [False, False, True]
    before = builder.entry(few_parts[2]).manifest()
    fake_go('case "$*" in *cri-tools*) exit 1 ;; esac' + BUILDS)
    artifacts.build_parts(versions, QUIET)
    assert all(builder.entry(item).present for item in few_parts)
    assert builder.entry(few_parts[2]).manifest() == before


def test_build_command_builds_binaries_even_if_node_image_exists(
    fake_go: FakeGo, few_parts: list[ArtifactPart], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another user may have built the image, and `labtool etcd snapshot` still needs etcdutl."""
    fake_go(BUILDS)
    monkeypatch.setattr(missing_parts.engines, "image_exists", lambda _: True)
    assert cli.run(["artifacts", "build"]) == 0
    assert all(builder.entry(item).present for item in few_parts)


def test_interrupted_build_kills_compiler_and_leaves_no_files(
    fake_go: FakeGo, versions: Versions, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    fake_go(f"echo $$ >{tmp_path}/pid; exec sleep 60")
    monkeypatch.setattr(builder, "_progress", _interrupt)
    started = time.monotonic()
    with pytest.raises(KeyboardInterrupt):
        builder.build(part(versions, "crictl"), QUIET, "build crictl", 10)
    assert time.monotonic() - started < 10
    assert not (Path("/proc") / (tmp_path / "pid").read_text().strip()).exists()
    assert list(store.parts_dir().iterdir()) == []


def _interrupt(*_: object) -> str:
    raise KeyboardInterrupt


def test_next_build_removes_leftovers_of_killed_build(
    fake_go: FakeGo, versions: Versions, few_parts: list[ArtifactPart]
) -> None:
    leftover = store.parts_dir() / ".etcd-abc"
    leftover.mkdir()
    (leftover / "etcd").write_text("half")
    fake_go(BUILDS)
    artifacts.build_parts(versions, QUIET)
    assert builder.entry(few_parts[0]).present
    assert not leftover.exists()


def test_concurrent_builds_wait_for_the_lock_and_build_each_component_once(
    fake_go: FakeGo,
    versions: Versions,
    few_parts: list[ArtifactPart],
    capsys: pytest.CaptureFixture[str],
) -> None:
    fake_go(f"echo x >>{store.parts_dir().parent}/calls; sleep 0.3" + BUILDS)
    threads = [
        threading.Thread(target=artifacts.build_parts, args=(versions, Console())) for _ in "12"
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert "Wait for another labtool" in capsys.readouterr().err
    calls = (store.parts_dir().parent / "calls").read_text().split()
    assert len(calls) == len(few_parts)


def test_cached_binaries_need_no_go_compiler(
    fake_go: FakeGo,
    versions: Versions,
    few_parts: list[ArtifactPart],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fake_go(BUILDS)
    artifacts.build_parts(versions, QUIET)
    monkeypatch.setenv("PATH", "/nowhere")
    artifacts.build_parts(versions, QUIET)
    assert few_parts


def test_changed_build_input_changes_cache_path(versions: Versions) -> None:
    coredns = part(versions, "coredns")
    assert builder.entry(coredns).path != builder.entry(dataclasses.replace(coredns, tags="x")).path


def test_binary_cache_entry_without_manifest_counts_as_missing(versions: Versions) -> None:
    """Such an entry can result from an incomplete copy of the cache."""
    entry = builder.entry(part(versions, "coredns"))
    entry.path.mkdir(parents=True)
    (entry.path / "coredns").write_text("half")
    assert not entry.present
    (entry.path / "manifest.json").write_text(json.dumps({}))
    assert entry.present
